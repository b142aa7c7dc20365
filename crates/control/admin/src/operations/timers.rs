//! Lists, retries, cancels and parks timers.

use schemars::{Schema, SchemaGenerator};
use smr_exec::host::timers::{TimerAction, TimerStateKind};
use smr_offer_state::{Answer, Role};
use smr_records::recovery::HELD_REASON;
use smr_recovery::timers::{self, ListedTimer, TimerGroup, TimerReport, TimerRequest};
use smr_text::layout::{fitted, table};
use smr_text::time::span;
use smr_text::untrusted::one_line;

use super::inspect::OFFERED_ITEMS_MAX;
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Most characters of a name, verb or command, so that a timer takes one line.
const CELL_CHARS_MAX: usize = 25;

impl Request for TimerRequest {
    const NAME: &'static str = "timers";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Order;
    const IS_HEAVY: bool = true;

    fn only_reads(&self) -> bool {
        self.action.is_none()
    }

    fn purpose(&self) -> String {
        format!("{} the timers of", if self.action.is_some() { "change" } else { "read" })
    }

    fn report_schema(schemas: &mut SchemaGenerator) -> Schema {
        schemas.subschema_for::<TimerReport>()
    }
}

impl Operation for TimerRequest {
    type Report = TimerReport;

    async fn perform(&self, service: &Service<'_>) -> Result<TimerReport, Error> {
        let most = if service.customer.is_some() { OFFERED_ITEMS_MAX } else { usize::MAX };
        let request = TimerRequest { limit: self.limit.map(|limit| limit.min(most)), ..self.clone() };
        let on_read = |read| service.follower.count(read, None, "timers are read");
        on_read(0);
        timers::run(service.dir, &service.record()?, service.provider, &request, on_read)
            .await
            .map_err(Error::failed)
    }

    fn answer(&self, service: &Service<'_>, report: &TimerReport) -> Answer {
        let text = match self.action {
            None => render(&service.name(), report),
            Some(TimerAction::Retry) => outcome(report, "scheduled again"),
            Some(TimerAction::Cancel) => outcome(report, "cancelled"),
            Some(TimerAction::Park) => outcome(report, "parked"),
            Some(_) => outcome(report, "changed"),
        };
        Answer::new(report, text)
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
    let parked = || groups.iter().filter(|group| group.state == TimerStateKind::Parked);
    let is_held = |group: &TimerGroup| group.reason.as_deref() == Some(HELD_REASON);
    if parked().any(is_held) {
        parts.push(format!("`smrcloud resume {service}` starts the timers that a restore holds."));
    }
    if !parked().all(is_held) {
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
