//! `status`, `logs`, `releases` and `descriptor` at an offer.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;

use smr_cloud::Verdict;
use smr_cloud::words::{span, utc};
use smr_ledger::commands::Summary;
use smr_ledger::{Promise, Release, Replica, State, Status};
use smr_offer::documents::{Details, LOG_LINES_MAX, LogLine, Logs};
use smr_wire::Timestamp;

use super::super::size::{bytes_in_words, cores_in_words};
use super::super::{descriptor, logs, releases, status};
use super::{At, path};
use crate::output::{Output, Trouble, fitted, stream, table};

const LOG_POLL: Duration = Duration::from_secs(2);

/// An older status shows that no server leads, so it says nothing about the service.
const STATUS_MS_MAX: u64 = 60_000;

impl At<'_> {
    pub(super) fn status(&self, arguments: &status::Status) -> Result<ExitCode, Trouble> {
        let Some(service) = &arguments.service else {
            let services: Vec<Summary> = self.offer.get("services")?;
            self.output.result(&serde_json::json!({ "services": services }), |_| {
                match services.is_empty() {
                    true => "there are no services here; `smrcloud up FILE --at URL` deploys one".to_owned(),
                    false => table(
                        ["service", "state"],
                        services.iter().map(|it| [it.name.to_string(), state(it)]),
                    ),
                }
            })?;
            return Ok(ExitCode::SUCCESS);
        };
        let details: Details = self.offer.get(&path(service, "")?)?;
        self.output.result(&details, words)?;
        let current = details.status.filter(|status| age_ms(status) < STATUS_MS_MAX);
        let verdict = current.and_then(|status| serde_json::from_value(status.verdict.into()).ok());
        let (code, health_code) = status::codes(verdict.unwrap_or(Verdict::Unknown));
        Ok(ExitCode::from(if arguments.check { health_code } else { code }))
    }

    pub(super) fn logs(&self, arguments: &logs::Logs) -> Result<ExitCode, Trouble> {
        let replica = arguments.replica.map(|replica| format!("&replica={replica}")).unwrap_or_default();
        let read = |lines: u64| {
            self.offer.get::<Logs>(&path(&arguments.service, &format!("/logs?lines={lines}{replica}"))?)
        };
        let text = |line: &LogLine| match self.output.json {
            true => serde_json::json!(line).to_string(),
            false => format!("{}  {}", line.replica, line.line),
        };
        let (mut known, mut shown_max) = (BTreeSet::new(), arguments.lines);
        loop {
            let Logs { lines, out_of_reach } =
                read(if arguments.follow { LOG_LINES_MAX } else { arguments.lines as u64 })?;
            let news: Vec<String> = lines.iter().filter(|line| !known.contains(*line)).map(text).collect();
            let news = &news[news.len().saturating_sub(shown_max)..];
            if !news.is_empty() && stream(&news.join("\n"))?.is_break() {
                return Ok(ExitCode::SUCCESS);
            }
            match (arguments.follow, &out_of_reach[..]) {
                (true, _) => (known, shown_max) = (lines.into_iter().collect(), usize::MAX),
                (false, []) => return Ok(ExitCode::SUCCESS),
                (false, replicas) => {
                    return Err(Trouble::new(format!(
                        "the logs of these replicas are out of reach: {replicas:?}"
                    )));
                }
            }
            sleep(LOG_POLL);
        }
    }

    pub(super) fn releases(&self, arguments: &releases::Releases) -> Result<ExitCode, Trouble> {
        let Details { releases, .. } = self.offer.get(&path(&arguments.service, "")?)?;
        let row = |it: &Release| {
            let notes = it
                .runs
                .then(|| "runs".to_owned())
                .into_iter()
                .chain(it.rollback_to.map(|to| format!("rollback to {to}")));
            [
                it.number.to_string(),
                utc(Timestamp(it.time_ms)),
                format!("{:.16}", it.digest),
                Vec::from_iter(notes).join(", "),
            ]
        };
        let titles = ["release", "time (UTC)", "digest", ""];
        self.output.result(&serde_json::json!({ "releases": releases }), |_| {
            table(titles, releases.iter().map(row))
        })?;
        Ok(ExitCode::SUCCESS)
    }

    pub(super) fn descriptor(&self, arguments: &descriptor::Descriptor) -> Result<ExitCode, Trouble> {
        let route = path(&arguments.service, &format!("/descriptor?full={}", arguments.full))?;
        Output { json: true }.result(&self.offer.get::<serde_json::Value>(&route)?, |_| String::new())?;
        Ok(ExitCode::SUCCESS)
    }
}

fn state(service: &Summary) -> String {
    let state = match (service.state, &service.summary) {
        (State::Running, Some(summary)) => summary,
        (State::Running, None) => "running",
        (State::Creating, _) => "not created yet",
        (State::Stopped, _) => "stopped",
    };
    format!(
        "{state}{}",
        service.operation.map(|id| format!("; the operation {id} is under way")).unwrap_or_default()
    )
}

fn words(Details { service, status, .. }: &Details) -> String {
    let (cores, memory) =
        (cores_in_words(service.reserved.millicores), bytes_in_words(service.reserved.memory_bytes));
    let head =
        fitted(&format!("{}: {}\nit reserves {cores} cores and {memory}", service.name, state(service)));
    let Some(status) = status else { return head };
    let replica = |it: &Replica| {
        let state = format!(
            "{}{}{}",
            it.state,
            if it.primary { ", primary" } else { "" },
            it.trouble.as_ref().map(|why| format!(": {why}")).unwrap_or_default()
        );
        [it.id.to_string(), it.place.clone(), it.slot.map_or("-".to_owned(), |slot| slot.to_string()), state]
    };
    let promise = |it: &Promise| {
        let measured =
            it.measured.as_ref().map(|measured| format!(", measured {measured}")).unwrap_or_default();
        [it.promise.clone(), it.verdict.clone(), format!("{}{measured}; {}", it.promised, it.note)]
    };
    let parts = [
        Some(format!(
            "{head}\n{}, n = {}, f = {}; seen {} ago",
            status.protocol,
            status.replicas.len(),
            status.faults,
            span(age_ms(status))
        )),
        Some(table(["replica", "place", "slot", "state"], status.replicas.iter().map(replica))),
        (!status.promises.is_empty())
            .then(|| table(["promise", "verdict", ""], status.promises.iter().map(promise))),
        status
            .obstacle
            .as_ref()
            .map(|why| fitted(&format!("The provider drains one of its places, but {why}."))),
    ];
    let risks = status.risks.iter().map(|risk| fitted(&format!("{} {}", risk.cause, risk.cure)));
    parts.into_iter().flatten().chain(risks).collect::<Vec<_>>().join("\n\n")
}

fn age_ms(status: &Status) -> u64 {
    smr_node::clock().0.saturating_sub(status.observed_ms)
}
