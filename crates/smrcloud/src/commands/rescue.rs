//! `smrcloud rescue`: reports what is left of a service that lost more replicas than it survives, and
//! continues it after a confirmation.

mod ledger;
mod running;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::{rescue, supervise};
use smr_admin::{Error, Mode, Service};
use smr_orchestrator::salvage::execution::Log;
use smr_plan::Durability;
use smr_records::options::DeployOptions;
use smr_records::statement::Statement;
use smr_recovery::rescue::Report;
use smr_text::layout::fitted;
use smr_text::untrusted::one_line;
use smr_wire::{Descriptor, ReplicaId};
use tokio::sync::oneshot;

use super::{plan, transfer_words};
use crate::administration::{Terminal, show};
use crate::input;
use crate::output::{Output, Trouble, ask};
use crate::services;
use crate::stop::Stop;

const STATEMENT_BYTES_MAX: usize = 4 << 20;

#[derive(Args)]
pub(crate) struct Rescue {
    /// The service's name. With --check, a file with its descriptor.
    pub(super) service: String,
    /// Continue the service without a question.
    #[arg(long)]
    pub(super) yes: bool,
    /// Count this replica as lost, for example because its machine is gone. If certificates contradict each
    /// other, it decides which ones to believe.
    #[arg(long, value_name = "REPLICA", num_args = 1..)]
    pub(super) without: Vec<u16>,
    /// Give up all commands above the last checkpoint, because the program cannot execute them.
    #[arg(long)]
    pub(super) from_checkpoint: bool,
    /// Continue though the commands above the last checkpoint get other results than clients received.
    /// It also gives one state to replicas whose states differ, though none is lost.
    #[arg(long, conflicts_with = "from_checkpoint")]
    pub(super) accept_replay: bool,
    /// Give all replicas of the running service the state of this one, because their states differ.
    #[arg(long, value_name = "REPLICA", conflicts_with_all = ["without", "from_checkpoint", "accept_replay", "new_key", "to", "check"])]
    pub(super) adopt: Option<u16>,
    /// Stop a service that its program has stalled, and continue as with --accept-replay, under this
    /// release of SMRCloud.
    #[arg(long, conflicts_with_all = ["adopt", "from_checkpoint", "check"])]
    pub(super) stalled: bool,
    /// Make a new service key, though enough shares of the old one are left.
    #[arg(long)]
    pub(super) new_key: bool,
    /// Continue at the places of this description, instead of the previous ones. The ledger of an offer also
    /// takes a file of places.
    #[arg(long, value_name = "DESCRIPTION")]
    pub(super) to: Option<PathBuf>,
    /// Only check the statement in this file, by which a rescued service names its new key.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["yes", "without", "from_checkpoint", "accept_replay", "new_key", "to"])]
    pub(super) check: Option<PathBuf>,
}

impl Rescue {
    pub(super) fn request(&self) -> smr_offer_state::Rescue {
        let &Rescue { yes: confirm, from_checkpoint, accept_replay, new_key, .. } = self;
        smr_offer_state::Rescue {
            confirm,
            without: self.without.clone(),
            from_checkpoint,
            accept_replay,
            new_key,
        }
    }

    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        if let Some(file) = &self.check {
            return check(Path::new(&self.service), file, output);
        }
        if let Some(replica) = self.adopt {
            return self.adopt_state(ReplicaId(replica), output);
        }
        if let Ok(name) = services::name(&self.service) {
            rescue::undo_unrecorded(&services::home()?.service(&name))?;
        }
        let (service, record) = services::service(&self.service)?;
        let (home, provider, runtime) =
            (services::home()?, transfer_words::places(output)?, services::runtime()?);
        let base = std::env::current_dir().map_err(Trouble::new)?;
        let is_ledger = ledger::is_it(&record.blueprint);
        let options = DeployOptions {
            is_supervised: !is_ledger,
            environment: Some(record.environment),
            ..services::options(base)?
        };
        let at_places = |file| match is_ledger {
            true => ledger::at_places(file, &record.blueprint),
            false => plan::for_recovery(file, plan::read(file)?, &record.blueprint, output),
        };
        let mut choices = rescue::choices(&self.request(), self.to.as_deref().map(at_places).transpose()?);
        let follower = &Terminal::new(output);
        let on = Service {
            home: &home,
            dir: &service,
            provider: &provider,
            options: &options,
            customer: None,
            follower,
        };
        if self.stalled {
            choices.log = Log::Accepted;
            self.consent_to_stop(&record.blueprint, output)?;
            output.progress(&format!("stopping {}, and executing its log", service.name()))?;
            runtime.block_on(rescue::stop_stalled(&on, &choices))?;
        }
        let stop = runtime.block_on(async { Stop::listen_also_for_hangup() });
        let since = if self.stalled { " since the service was stopped" } else { "" };
        let interrupted = || Trouble::new(format!("it was interrupted, and nothing was changed{since}"));
        let examined = runtime.block_on(stop.unless_asked(rescue::examine(&on, &choices)));
        let (examined, found) = examined.ok_or_else(interrupted)??;
        let report = examined.report.clone();
        let is_possible = examined.check();
        // The consent to the stop covers no loss of replicas, and no unannounced loss of the key.
        let is_in_memory = record.blueprint.durability == Durability::Memory;
        let is_announced = report.judgement.lost.is_empty() && (report.key == choices.key || is_in_memory);
        if self.yes || (self.stalled && is_announced) {
            output.progress(&fitted(&found.text))?;
            is_possible.map_err(Error::from)?;
        } else {
            output.result(&report, |_| fitted(&found.text))?;
            let is_wanted = || runtime.block_on(stop.unless_asked(is_wanted(&report, self.stalled, output)));
            if is_possible.is_err() || !is_wanted().ok_or_else(interrupted)? {
                if self.stalled {
                    let name = &report.name;
                    let next = match is_in_memory {
                        true => {
                            format!(
                                "its state stays on disk for another try, until `smrcloud down {name} --erase`"
                            )
                        }
                        false => format!("`smrcloud up {name}` starts it as it was"),
                    };
                    return Err(Trouble::new(format!("{name} is stopped, and was not rescued; {next}")));
                }
                return Ok(ExitCode::SUCCESS);
            }
        }
        // From here on, a closed terminal does not count.
        runtime.block_on(async { follower.stop() });
        if stop.is_asked() {
            return Err(interrupted());
        }
        let done = runtime.block_on(rescue::complete(&on, examined))?;
        if is_ledger {
            output.note(ledger::NEXT);
        }
        supervise::ensure(&on)?;
        show(&done.answer(&on), Mode::Change, output)
    }
}

/// Whether the user confirms the rescue on a terminal.
async fn is_wanted(report: &Report, is_stalled: bool, output: Output) -> bool {
    if !output.is_interactive() {
        let (unchanged, flags) =
            if is_stalled { ("", "--stalled --yes") } else { ("Nothing was changed. ", "--yes") };
        output
            .note(&format!("\n{unchanged}`smrcloud rescue {} {flags}` continues the service.", report.name));
        return false;
    }
    let question =
        "\nType the name of the service to continue it with this state, or anything else to leave it:";
    // A read cannot be cancelled, and a runtime would wait for its own thread.
    let (typed, answer) = oneshot::channel();
    std::thread::spawn(move || typed.send(ask(&fitted(question))));
    matches!(answer.await, Ok(Ok(answer)) if answer.trim() == report.name.as_str())
}

/// Checks a statement for a client that knows the old service.
fn check(descriptor: &Path, file: &Path, output: Output) -> Result<ExitCode, Trouble> {
    fn read<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, Trouble> {
        let text = input::text(path, STATEMENT_BYTES_MAX).map_err(Trouble::new)?;
        serde_json::from_str(&text)
            .map_err(|error| Trouble::new(format!("{}: {}", path.display(), one_line(&error.to_string()))))
    }
    let (known, statement) = (read::<Descriptor>(descriptor)?, read::<Statement>(file)?);
    let wrong = |error| Trouble::new(error).code(crate::output::Code::Wrong);
    statement.check(&known).map_err(wrong)?;
    output.result(&statement, |statement| words(statement, &known.name))?;
    Ok(ExitCode::SUCCESS)
}

fn words(statement: &Statement, name: &str) -> String {
    fitted(&format!(
        "The administrator of {name} has signed this: the service ended after slot {}, because {}.\nIts state continues under the \
         service key {}",
        statement.slot, statement.reason, statement.next.service_key
    ))
}
