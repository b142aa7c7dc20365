//! `smrcloud timers`: lists, retries, cancels and parks the timers of a service.

use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use smr_exec::host::timers::TimerAction;
use smr_recovery::timers::{self, TimerRequest};

use crate::administration::{Administration, Anywhere};
use crate::output::{Code, Output, Trouble};

#[derive(Args)]
pub(crate) struct Timers {
    /// The service's name.
    service: String,
    /// What to do with the timers.
    #[arg(value_enum, default_value = "list")]
    action: Action,
    /// Only the timer with this name.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,
    /// Only timers whose names begin with this.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    prefix: Option<String>,
    /// Only timers whose commands have this verb. It may be repeated.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    verb: Vec<String>,
    /// Only parked timers; with --waiting, both kinds.
    #[arg(long)]
    parked: bool,
    /// Only timers that wait for room, or for a paused verb.
    #[arg(long)]
    waiting: bool,
    /// Allow an action without any condition. With `cancel`, that removes every timer.
    #[arg(long)]
    all: bool,
    /// List at most so many timers. An action applies to the others too.
    #[arg(long, value_name = "N", default_value_t = timers::LIMIT)]
    limit: usize,
}

#[derive(Clone, Copy, ValueEnum)]
enum Action {
    /// Show them, the parked ones first.
    List,
    /// Schedule parked and waiting ones again, with their times.
    Retry,
    /// Remove them. Their commands never run.
    Cancel,
    /// Keep them from starting until they are retried.
    Park,
}

impl Anywhere for Timers {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        let Timers { service, action, name, prefix, verb: verbs, parked, waiting, all, limit } = self;
        let action = match action {
            Action::List => None,
            Action::Retry => Some(TimerAction::Retry),
            Action::Cancel => Some(TimerAction::Cancel),
            Action::Park => Some(TimerAction::Park),
        };
        let (prefix, limit) = (prefix.unwrap_or_default(), Some(limit));
        let request = TimerRequest { action, name, prefix, verbs, parked, waiting, all, limit };
        request.change().map_err(|why| {
            Trouble::new(why)
                .help("add --name, --prefix, --verb, --parked, --waiting or --all")
                .code(Code::Arguments)
        })?;
        administration.run(&service, &request, output)
    }
}
