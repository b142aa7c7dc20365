//! `smrcloud down`: stops a service, or deletes it.

use std::fmt::Display;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use smr_cloud::provider::{Ending, Left};
use smr_cloud::{Home, Losses, Provider, RecordStore, Removed, remove, running};
use smr_plan::{Durability, ServiceName};

use crate::output::{Output, Trouble, ask, fitted};
use crate::services;
use smr_cloud::words::listed;

/// Time limit for replicas to stop in order.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Args)]
pub(crate) struct Down {
    /// The service's name.
    pub(super) service: String,
    /// Delete everything about it: its state, its keys, its logs.
    #[arg(long)]
    pub(super) erase: bool,
    /// Give up machines that are out of reach, though the service could continue there. Use this only if
    /// they are lost for good.
    #[arg(long)]
    pub(super) abandon: bool,
    /// Do not ask before the state of a service with durability = "memory" is deleted.
    #[arg(long)]
    yes: bool,
}

impl Down {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (home, name) = (services::home()?, services::name(&self.service)?);
        let (runtime, provider) = (services::runtime()?, services::places()?);
        let losses = if self.abandon { Losses::Allowed } else { Losses::Refused };
        let is_answered = self.erase || self.yes;
        let deletes_state = || runtime.block_on(deletes_state(&home, &name, &provider));
        if !is_answered && deletes_state() && !is_wanted(&name, output) {
            return Err(Trouble::new(format!("{name} was left as it is")));
        }
        let removing = runtime.block_on(remove(&home, &name, &provider, STOP_TIMEOUT, self.erase, losses));
        let removed = removing.map_err(|error| trouble(&error, error.help()))?;
        let written = output.result(&removed, words);
        if !self.abandon {
            reached_all(&removed)?;
        }
        written.map_err(|lost| lost.but(format!("{name} is down")))?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Fails if replicas stay on machines that are out of reach.
pub(super) fn reached_all(removed: &Removed) -> Result<(), Trouble> {
    if removed.left.is_empty() {
        return Ok(());
    }
    let replicas = listed(removed.left.iter().map(|left| &left.replica));
    let undone = if removed.kept.is_none() { "erased" } else { "stopped" };
    Err(Trouble::new(format!("these replicas are out of reach, and were not {undone}: {replicas}")))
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
async fn deletes_state(home: &Home, name: &ServiceName, provider: &dyn Provider) -> bool {
    let Ok(Some(record)) = home.service(name).record() else { return false };
    record.blueprint.durability == Durability::Memory && !running(provider, &record).await.is_empty()
}

/// Warns that the state is about to be deleted. On a terminal, the user decides.
fn is_wanted(name: &ServiceName, output: Output) -> bool {
    let warning = format!("{name} keeps its state in memory only: what it stores is deleted when it stops.");
    if !output.is_interactive() {
        output.note(&warning);
        return true;
    }
    let question = fitted(&format!("{warning}\nStop it (`--yes` answers this beforehand)? [y/N]"));
    ask(&question).is_ok_and(|answer| matches!(answer.trim(), "y" | "Y" | "yes"))
}

pub(crate) fn words(removed: &Removed) -> String {
    let ended =
        removed.endings.iter().filter(|ending| matches!(ending, Ending::Asked | Ending::Forced)).count();
    let data = match &removed.kept {
        None => "their data is removed".to_owned(),
        Some(dir) => format!(
            "what it has on disk stays in {}. `smrcloud up` with its description continues it; `smrcloud down {} --erase` \
             removes it",
            dir.display(),
            removed.name
        ),
    };
    let left = removed.left.iter().map(|Left { replica, place, what }| {
        let then = match &removed.kept {
            None => "Remove it by hand",
            Some(_) => "Repeat this",
        };
        format!("\n{place} is out of reach, so {what} of replica {replica} stays. {then} once the machine is back.")
    });
    let disks = removed.disks.iter().map(|disk| {
        let (dir, replica) = (disk.dir.display(), disk.replica);
        format!("\n{dir} stays, with the keys and data of replica {replica}. Delete it yourself.")
    });
    let lost: String = left.chain(disks).collect();
    format!("{} is down: replicas ended: {ended}; {data}{lost}", removed.name)
}
