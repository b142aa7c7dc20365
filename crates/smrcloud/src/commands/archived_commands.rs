//! `smrcloud archive --commands`: finds the slot of a wrong command.

use std::ops::ControlFlow;
use std::process::ExitCode;

use clap::Args;
use smr_archive::{Archive, Until};
use smr_recovery::point_in_time::{ArchivedCommand, Listed, Selection, in_local_zone, list_commands};
use smr_text::untrusted::one_line;
use smr_wire::Timestamp;

use crate::archive_access::point;
use crate::output::{self, Output, Trouble};

#[derive(Args)]
pub(crate) struct Listing {
    /// List the archived commands of a period: time, slot, caller and verb.
    #[arg(long)]
    commands: bool,
    /// The beginning of that period, as for `restore --until`. By default, it is an hour long.
    #[arg(long, value_name = "TIME|SLOT", requires = "commands", value_parser = point)]
    since: Option<Until>,
    /// Its end, instead of that of the archive.
    #[arg(long, value_name = "TIME|SLOT", requires = "commands", value_parser = point)]
    until: Option<Until>,
    /// List only commands with this text in their verb or their arguments.
    #[arg(long, value_name = "TEXT", requires = "commands")]
    containing: Option<String>,
}

impl Listing {
    pub(crate) fn is_asked(&self) -> bool {
        self.commands
    }

    pub(crate) fn run(&self, archive: &Archive, output: Output) -> Result<ExitCode, Trouble> {
        let (until, containing) =
            (self.until.unwrap_or(Until::End), self.containing.clone().unwrap_or_default());
        output.progress(&row(["time", "slot", "caller", "verb"]))?;
        let mut first = None;
        let listed =
            list_commands(
                archive,
                &Selection { since: self.since, until, containing },
                |listed| match listed {
                    Listed::Gap(why) => {
                        output.warning(&why);
                        ControlFlow::Continue(())
                    }
                    Listed::Command(command) => {
                        first.get_or_insert(command.point.slot);
                        match output::stream(&line(&command, output)) {
                            Ok(flow) => flow.map_break(Ok),
                            Err(unwritten) => ControlFlow::Break(Err(unwritten)),
                        }
                    }
                },
            );
        listed.map_err(Trouble::new)?.break_value().transpose()?;
        output.note(&match first {
            None => "No archived command fits. `--since` reaches further back.".to_owned(),
            Some(slot) => {
                let before = slot.minus(1);
                match archive.timeline().map_err(Trouble::new)?.route(Until::Slot(before)) {
                    Ok(_) => format!("`restore --until {before}` returns to just before the first of these."),
                    Err(why) => format!("The state before the first of these cannot be restored: {why}."),
                }
            }
        });
        Ok(ExitCode::SUCCESS)
    }
}

fn line(command: &ArchivedCommand, output: Output) -> String {
    if output.json {
        return serde_json::to_string(command).expect("plain data");
    }
    let ArchivedCommand { point, caller, verb } = command;
    row([&in_local_zone(Timestamp(point.time_ms)), &point.slot.to_string(), caller, &one_line(verb)])
}

fn row([time, slot, caller, verb]: [&str; 4]) -> String {
    format!("{time:29} {slot:>11}  {caller:16.16}  {verb}")
}
