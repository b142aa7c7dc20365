//! `smrcloud down`: stops a service, or deletes it.

use std::fmt::Display;
use std::io::{IsTerminal, stderr, stdin};
use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::down;
pub(crate) use smr_admin::operations::down::{STOP_TIMEOUT, words};
use smr_admin::{Answer, Error, Mode, Operation, Service};
use smr_offer::documents::Details;
use smr_orchestrator::running;
use smr_plan::{Durability, ServiceName};
use smr_records::options::Losses;
use smr_text::layout::fitted;
use ureq::http::Method;

use crate::administration::{Administration, Anywhere, Local, follow, path, show, with_fields};
use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble, ask};
use crate::services;

const BACK_UP_FIRST: &str = "type `smrcloud backup` first, and leave the flag out";

#[derive(Args)]
pub(crate) struct Down {
    /// The service's name.
    service: String,
    /// Delete everything about it: its state, its keys, its logs. At a terminal, the command asks first.
    #[arg(long)]
    erase: bool,
    /// With --at: take a backup first, which the offer keeps for seven days. If that fails, nothing is
    /// erased.
    #[arg(long, requires = "erase")]
    keep_backup: bool,
    /// Give up machines that are out of reach, though the service could continue there. Use this only if
    /// they are lost for good.
    #[arg(long)]
    abandon: bool,
    /// Do not ask before the state is deleted: by --erase, or by stopping a service with durability =
    /// "memory".
    #[arg(long)]
    yes: bool,
}

impl Anywhere for Down {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        let answer = match administration.offer() {
            Some(offer) => self.ask(offer, output)?,
            None => self.perform(output)?,
        };
        show(&answer, Mode::Change, output)
    }
}

impl Down {
    fn ask(&self, offer: &Offer, output: Output) -> Result<Answer, Trouble> {
        if self.asks_before_erasing() {
            // A wrong name is an error, and no question.
            offer.get::<Details>(&path(&self.service, "")?)?;
            self.confirm_erasure()?;
        }
        let (method, route) = match (self.erase, self.keep_backup) {
            (true, true) => (&Method::POST, "/backup-and-remove"),
            (true, false) => (&Method::DELETE, ""),
            (false, _) => (&Method::POST, "/stop"),
        };
        let route = path(&self.service, &format!("{route}?abandon={}", self.abandon))?;
        let (operation, mut answer) = follow(offer, offer.ask(method, &route, &Payload::Nothing)?, output)?;
        if let Some(id) = operation.backup {
            answer.text =
                format!("{}\nFor seven days, `smrcloud restore {id}` with --at brings it back.", answer.text);
        }
        Ok(with_fields(answer, &operation))
    }

    fn perform(&self, output: Output) -> Result<Answer, Trouble> {
        if self.keep_backup {
            return Err(Trouble::new("--keep-backup needs --at").help(BACK_UP_FIRST));
        }
        let name = services::name(&self.service)?;
        let dir = services::home()?.service(&name);
        if self.asks_before_erasing() && (dir.path().exists() || dir.has_earlier()) {
            self.confirm_erasure()?;
        }
        let losses = if self.abandon { Losses::Allowed } else { Losses::Refused };
        let down = down::Down { losses, ..if self.erase { down::Down::ERASE } else { down::Down::STOP } };
        Ok(Local::on(&dir, &services::options(".")?, output, async |service| {
            if !self.erase && !self.yes && deletes_state(service).await && !is_wanted(&name, output) {
                return Err(Error::failed(format!("{name} was left as it is")));
            }
            down.run(service).await
        })??)
    }

    /// A pipe for the result, or `--json`, does not show that no person types.
    fn asks_before_erasing(&self) -> bool {
        self.erase && !self.yes && stdin().is_terminal() && stderr().is_terminal()
    }

    fn confirm_erasure(&self) -> Result<(), Trouble> {
        let name = &self.service;
        let remains = match self.keep_backup {
            true => "The offer keeps a backup for seven days.",
            false => "Only a backup or an archive can bring them back.",
        };
        if agrees(&format!("This deletes the state and the keys of {name}. {remains}"), "Erase it") {
            return Ok(());
        }
        Err(Trouble::new(format!("{name} was left as it is")).help("answer `y`, or add --yes"))
    }
}

/// An error with advice, if there is any.
pub(crate) fn trouble(error: impl Display, help: Option<String>) -> Trouble {
    let trouble = Trouble::new(error);
    match help {
        Some(help) => trouble.help(help),
        None => trouble,
    }
}

/// Whether stopping the service deletes its state. Errors of reading the record are ignored here, because
/// stopping the service reports them.
async fn deletes_state(service: &Service<'_>) -> bool {
    let Ok(record) = service.record() else { return false };
    record.blueprint.durability == Durability::Memory && !running(service.provider, &record).await.is_empty()
}

/// Warns that the state is about to be deleted. On a terminal, the user decides.
fn is_wanted(name: &ServiceName, output: Output) -> bool {
    let warning = format!("{name} keeps its state in memory only: what it stores is deleted when it stops.");
    if !output.is_interactive() {
        output.note(&warning);
        return true;
    }
    agrees(&warning, "Stop it")
}

/// The end of the input counts as no.
fn agrees(warning: &str, action: &str) -> bool {
    let question = fitted(&format!("{warning}\n{action} (`--yes` answers this beforehand)? [y/N]"));
    ask(&question).is_ok_and(|answer| matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
