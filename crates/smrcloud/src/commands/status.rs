//! `smrcloud status`: shows the replicas of a service.

mod offered;

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use smr_admin::operations::status;
use smr_admin::{Answer, Mode};
use smr_machines::Places;
use smr_orchestrator::status::ServiceStatus;
use smr_orchestrator::{Verdict, health};
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use smr_text::layout::shaped;

use crate::administration::{Administration, Anywhere, show};
use crate::output::{Code, Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Status {
    /// The service's name; without one, all services of this user are listed.
    service: Option<String>,
    /// Fail whenever a person has to act. The exit code is 0 healthy, 10 generating its key, 11 degraded, 12
    /// stalled, 13 stopped, 14 replicas disagree, 15 out of reach, 1 unknown. A full state, failing backups,
    /// an overdue archive, a missing supervisor and events that are set aside count as degraded.
    #[arg(long, requires = "service")]
    check: bool,
}

impl Anywhere for Status {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        let Some(service) = self.service else {
            let answer = administration.offer().map_or_else(|| wait_for(list())?, offered::list)?;
            return show(&answer, Mode::View, output);
        };
        let ask = || {
            let answer = administration.submit(&service, &status::Status {}, output)?;
            let document: Value = serde_json::from_str(&answer.document).map_err(Trouble::new)?;
            Ok((answer, Verdict::deserialize(&document["check"]["verdict"]).map_err(Trouble::new)?))
        };
        let (answer, verdict) =
            administration.offer().map_or_else(ask, |offer| offered::status(offer, &service, ask))?;
        // The verdict decides the exit code.
        let _ = show(&answer, Mode::View, output)?;
        let (code, health_code) = codes(verdict);
        Ok(ExitCode::from(if self.check { health_code } else { code }))
    }
}

/// Does not wait for the lookup of a name that was given up.
fn wait_for<T>(work: impl Future<Output = T>) -> Result<T, Trouble> {
    let runtime = services::runtime()?;
    let done = runtime.block_on(work);
    runtime.shutdown_background();
    Ok(done)
}

/// The exit codes without and with `--check`. The first has the meanings that all commands share; a stalled
/// service counts as success there, because commands may wait for a moment in a healthy service. Except for
/// 0, the second differs from all of [`Code`].
fn codes(verdict: Verdict) -> (u8, u8) {
    match verdict {
        Verdict::Healthy => (0, 0),
        Verdict::Forming => (0, 10),
        Verdict::Degraded => (0, 11),
        Verdict::Stalled => (0, 12),
        Verdict::Stopped => (Code::Failed as u8, 13),
        Verdict::Split => (Code::Wrong as u8, 14),
        Verdict::Unknown => (Code::Failed as u8, 15),
    }
}

#[derive(Serialize)]
struct Entry {
    /// The service's name.
    name: String,
    /// `None` if the stored files of the service are unusable.
    verdict: Option<Verdict>,
    /// The state in a sentence.
    summary: String,
    /// The addresses of its replicas.
    endpoints: Vec<String>,
}

const LOOKS_MAX: usize = 16;

/// All services of this user, by name.
async fn list() -> Result<Answer, Trouble> {
    let home = services::home()?;
    let names = home.services().map_err(Trouble::new)?;
    let mut services = Vec::new();
    for some in names.chunks(LOOKS_MAX) {
        let looks: Vec<_> =
            some.iter().map(|name| tokio::spawn(entry(home.clone(), home.service(name)))).collect();
        for look in looks {
            services.push(look.await.map_err(Trouble::new)?);
        }
    }
    Ok(Answer::new(&BTreeMap::from([("services", &services)]), shaped(&listed(&services))))
}

/// The state of one service. An error becomes its summary, so that the other services are still shown.
async fn entry(home: Home, dir: ServiceDir) -> Entry {
    let name = dir.name().as_str().to_owned();
    let unknown = |summary| Entry { name: name.clone(), verdict: None, summary, endpoints: Vec::new() };
    let record = match dir.record() {
        Ok(Some(record)) => record,
        Ok(None) => return unknown("nothing is known of it but its directory".to_owned()),
        Err(error) => return unknown(error.to_string()),
    };
    match health(&dir, &record, &Places::new(home), services::ASK_TIMEOUT).await {
        Ok(health) => {
            let endpoints = health.replicas.iter().filter_map(|replica| replica.address.clone()).collect();
            let check = ServiceStatus::read(&dir, health, &record).check;
            Entry { name, verdict: Some(check.verdict), summary: check.summary, endpoints }
        }
        Err(error) => unknown(error.to_string()),
    }
}

fn listed(services: &[Entry]) -> String {
    if services.is_empty() {
        return "there are no services here; `smrcloud up FILE` deploys one".to_owned();
    }
    let width = services.iter().map(|entry| entry.name.len()).max().unwrap_or_default();
    let line = |entry: &Entry| {
        let endpoints = entry.endpoints.join("  ");
        let endpoints =
            if endpoints.is_empty() { endpoints } else { format!("\n{:width$}  {endpoints}", "") };
        format!("{:<width$}  {}{endpoints}", entry.name, entry.summary)
    };
    services.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_wait_fail_a_check_and_not_a_look() {
        assert_eq!(codes(Verdict::Stalled), (0, 12));
        assert_eq!(codes(Verdict::Stopped), (1, 13));
    }
}
