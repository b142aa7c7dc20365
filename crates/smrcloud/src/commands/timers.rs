//! `smrcloud timers`: lists, retries, cancels and parks the timers of a service.

use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use smr_app::host::timers::{TimerAction, TimerStateKind};
use smr_cloud::timers::{self, ListedTimer, TimerGroup, TimerReport, TimerRequest};
use smr_cloud::words::span;
use smr_transport::untrusted::one_line;

use crate::output::{Code, Output, Trouble, fitted, table};
use crate::services;

/// Most characters of a name, verb or command, so that a timer takes one line.
const CELL_CHARS_MAX: usize = 25;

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
    /// Allow an action without any condition.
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

impl Timers {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.run_with(output, |service, request| {
            let ((dir, record), provider) = (services::service(service)?, services::places()?);
            let bar = output.bar(None, "{spinner} {elapsed} the replicas have read {pos} timers");
            let run = timers::run(&dir, &record, &provider, request, |read| bar.set_position(read));
            let report = services::runtime()?.block_on(run);
            bar.finish_and_clear();
            report.map_err(Trouble::new)
        })
    }

    pub(super) fn run_with(
        self,
        output: Output,
        send: impl FnOnce(&str, &TimerRequest) -> Result<TimerReport, Trouble>,
    ) -> Result<ExitCode, Trouble> {
        let Timers { service, action, name, prefix, verb: verbs, parked, waiting, all, limit } = self;
        let (action, done) = match action {
            Action::List => None,
            Action::Retry => Some((TimerAction::Retry, "scheduled again")),
            Action::Cancel => Some((TimerAction::Cancel, "cancelled")),
            Action::Park => Some((TimerAction::Park, "parked")),
        }
        .unzip();
        let (prefix, limit) = (prefix.unwrap_or_default(), Some(limit));
        let request = TimerRequest { action, name, prefix, verbs, parked, waiting, all, limit };
        request.change().map_err(|why| {
            Trouble::new(why)
                .help("add --name, --prefix, --verb, --parked, --waiting or --all")
                .code(Code::Arguments)
        })?;
        let report = send(&service, &request)?;
        match done.map(|done| outcome(&report, done)) {
            Some(done) => output.result(&report, |_| done.clone()).map_err(|lost| lost.but(done))?,
            None => output.result(&report, |report| render(&service, report))?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn outcome(report: &TimerReport, done: &str) -> String {
    match (report.unlisted, report.unfinished) {
        (false, _) => format!("{} {done}", counted(report.total)),
        (true, false) => format!("the timers are {done}; a stalled service cannot count them"),
        (true, true) => format!("the log has the order: no timer starts before these are {done}"),
    }
}

fn render(service: &str, TimerReport { time_ms, total, groups, timers, .. }: &TimerReport) -> String {
    if *total == 0 {
        return counted(0);
    }
    let group = |TimerGroup { state, verb, reason, count }: &TimerGroup| {
        [
            state.name().to_owned(),
            count.to_string(),
            cell(verb),
            one_line(reason.as_deref().unwrap_or_default()),
        ]
    };
    let timer = |ListedTimer { name, state, due_ms, command, .. }: &ListedTimer| {
        let distance = span(due_ms.abs_diff(*time_ms));
        let due = if due_ms > time_ms { format!("in {distance}") } else { format!("{distance} ago") };
        [cell(name.as_deref().unwrap_or("(no name)")), state.name().to_owned(), due, cell(command)]
    };
    let mut parts = vec![table(["state", "timers", "verb", "reason"], groups.iter().map(group))];
    if !timers.is_empty() {
        parts.push(table(["timer", "state", "due", "command"], timers.iter().map(timer)));
    }
    if (timers.len() as u64) < *total {
        parts.push(format!("{} of {}; --limit shows more", timers.len(), counted(*total)));
    }
    if groups.iter().any(|group| group.state == TimerStateKind::Parked) {
        parts.push(fitted(&format!(
            "`smrcloud logs {service}` has the tracebacks. Once the cause is fixed:\n  \
             smrcloud timers {service} retry --parked --verb VERB"
        )));
    }
    parts.join("\n\n")
}

fn counted(total: u64) -> String {
    match total {
        0 => "no timers".to_owned(),
        1 => "1 timer".to_owned(),
        _ => format!("{total} timers"),
    }
}

fn cell(text: &str) -> String {
    let line = one_line(text);
    if line.chars().count() <= CELL_CHARS_MAX {
        return line;
    }
    line.chars().take(CELL_CHARS_MAX - 3).chain("...".chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_and_hostile_timers_fit_a_terminal() {
        let (long, state) = ("\u{1b}[2J\n".repeat(99), TimerStateKind::Scheduled);
        let group = TimerGroup { state, verb: long.clone(), reason: Some("why ".repeat(40)), count: 100_000 };
        let timer = ListedTimer { name: Some(long.clone()), state, reason: None, due_ms: 0, command: long };
        let report = TimerReport {
            slot: 1,
            time_ms: 1 << 40,
            total: 100_000,
            groups: vec![group],
            timers: vec![timer],
            ..TimerReport::default()
        };
        let text = render("s", &report);
        assert!(text.lines().all(|line| line.chars().count() <= 80 && !line.contains('\u{1b}')), "{text}");
        assert!(text.ends_with("1 of 100000 timers; --limit shows more"));
    }
}
