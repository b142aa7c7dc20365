//! The one interface through which a command reaches a service: on this machine, or with `--at` over HTTP.

mod http;
mod local;

use std::path::PathBuf;
use std::process::ExitCode;

use serde_json::Value;
use smr_admin::{Answer, AnyRequest, Mode};
use smr_orchestrator::logs::Line;
use smr_wire::ReplicaId;
use tempfile::NamedTempFile;

pub(crate) use self::http::{follow, follow_at, path, with_fields};
pub(crate) use self::local::{Local, Quiet, Terminal};
use crate::offer::Offer;
use crate::output::{Code, Output, Trouble, Unwritten, print};

pub(crate) trait Administration {
    /// Submits a request, and shows its progress until it has ended.
    fn submit(&self, service: &str, request: &dyn AnyRequest, output: Output) -> Result<Answer, Trouble>;

    /// The logs of one replica, or of all.
    fn logs(&self, service: &str, replica: Option<ReplicaId>) -> Result<Box<dyn Logs + '_>, Trouble>;

    fn releases(&self, service: &str) -> Result<Releases, Trouble>;

    /// Completes the arguments of a client, which calls the replicas itself. `service` may name the returned
    /// file afterwards.
    fn connect(
        &self,
        service: &mut String,
        key: &mut Option<PathBuf>,
    ) -> Result<Option<NamedTempFile>, Trouble>;

    /// For the commands that upload, download, or read what only an offer keeps.
    fn offer(&self) -> Option<&Offer>;
}

/// A command that takes `--at`.
pub(crate) trait Anywhere {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble>;
}

pub(crate) trait Logs {
    /// The last of the lines that no earlier call has seen, and the replicas that are out of reach.
    fn read(&mut self, lines_max: usize) -> Result<(Vec<Line>, Vec<ReplicaId>), Trouble>;

    /// Pauses before the next call. Returns false if the service is gone.
    fn wait(&self) -> bool;
}

pub(crate) struct Releases {
    /// The current one first. Each has at least the fields of a [`smr_offer_state::Release`].
    pub(crate) kept: Value,
    pub(crate) is_stopped: bool,
    /// Whether the replicas may run a release that no running command will record.
    pub(crate) is_staged: bool,
}

impl dyn Administration + '_ {
    /// Submits a request, and prints its answer.
    pub(crate) fn run(
        &self,
        service: &str,
        request: &dyn AnyRequest,
        output: Output,
    ) -> Result<ExitCode, Trouble> {
        show(&self.submit(service, request, output)?, request.mode(), output)
    }
}

pub(crate) fn show(answer: &Answer, mode: Mode, output: Output) -> Result<ExitCode, Trouble> {
    let written = print(if output.json { &answer.document } else { &answer.text });
    answer.warnings.iter().for_each(|warning| output.warning(warning));
    let lost = |lost: Unwritten| match mode {
        Mode::View => lost.into(),
        Mode::Order | Mode::Change => lost.but(answer.text.trim().split("\n\n").next().unwrap_or_default()),
    };
    match &answer.shortfall {
        Some(shortfall) => Err(Trouble::new(shortfall)),
        None => written.map(|()| ExitCode::SUCCESS).map_err(lost),
    }
}

impl From<smr_admin::Error> for Trouble {
    fn from(error: smr_admin::Error) -> Trouble {
        let code =
            if matches!(error, smr_admin::Error::Arguments { .. }) { Code::Arguments } else { Code::Failed };
        error.help().into_iter().fold(Trouble::new(&error).code(code), Trouble::help)
    }
}

/// Refuses the first flag that is set, for a command with `--at`.
pub(crate) fn refuse_flags<const N: usize>(flags: [(&str, bool); N]) -> Result<(), Trouble> {
    flags.into_iter().find(|(_, is_set)| *is_set).map_or(Ok(()), |(flag, _)| Err(not_offered(flag)))
}

pub(crate) fn not_offered(what: &str) -> Trouble {
    Trouble::new(format!("{what} does not work with --at")).code(Code::Arguments)
}
