//! The part of `smrcloud status` that comes from the ledger of an offer.

use serde_json::{Value, json};
use smr_admin::Answer;
use smr_offer::LEADER_RISKS;
use smr_offer::documents::{Details, LEDGER_RISK};
use smr_offer_state::commands::Summary;
use smr_offer_state::{Promise, Replica, Risk, Room, State, Status};
use smr_orchestrator::Verdict;
use smr_text::layout::{fitted, table};
use smr_text::time::span;

use super::super::backups::archive_in_words;
use super::super::size::{bytes_in_words, cores_in_words};
use crate::administration::{path, with_fields};
use crate::offer::Offer;
use crate::output::Trouble;

/// An older status shows that no server leads, so it says nothing about the service.
const STATUS_MS_MAX: u64 = 60_000;

pub(super) fn list(offer: &Offer) -> Result<Answer, Trouble> {
    let services: Vec<Summary> = offer.get("services")?;
    let text = match services.is_empty() {
        true => "there are no services here; `smrcloud up FILE --at URL` deploys one".to_owned(),
        false => table(["service", "state"], services.iter().map(|it| [it.name.to_string(), state(it)])),
    };
    Ok(Answer::new(&json!({ "services": services }), text))
}

/// Adds the facts of the ledger to those that `ask` gets from the replicas. The leader's last report stands
/// in for the latter if the token may only view, the service has no replicas, or the server is too old.
pub(super) fn status(
    offer: &Offer,
    service: &str,
    ask: impl FnOnce() -> Result<(Answer, Verdict), Trouble>,
) -> Result<(Answer, Verdict), Trouble> {
    let details: Details = offer.get(&path(service, "")?)?;
    let (answer, verdict) = ask().unwrap_or_else(|_| {
        let current = details.status.as_ref().filter(|status| age_ms(status) < STATUS_MS_MAX);
        let verdict = current.and_then(|status| serde_json::from_value(json!(status.verdict)).ok());
        (Answer::new(&json!({}), words(&details)), verdict.unwrap_or(Verdict::Unknown))
    });
    let text = format!("{}\n\n{}", answer.text, remarks(&details));
    let mut answer = with_fields(Answer { text, ..answer }, &details);
    let mut risks = details.status.iter().flat_map(|status| &status.risks);
    if verdict != Verdict::Healthy || !risks.any(is_of_leader) {
        return Ok((answer, verdict));
    }
    let mut document: Value = serde_json::from_str(&answer.document).map_err(Trouble::new)?;
    document["check"]["verdict"] = json!(Verdict::Degraded);
    answer.document = format!("{document:#}");
    Ok((answer, Verdict::Degraded))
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

/// What only the offer knows.
fn remarks(Details { service, status, url, archive, .. }: &Details) -> String {
    let Room { millicores, memory_bytes, .. } = service.reserved;
    let reserved =
        format!("It reserves {} cores and {}.", cores_in_words(millicores), bytes_in_words(memory_bytes));
    let operation = service.operation.map(|id| format!("The operation {id} is under way."));
    let obstacle = status.as_ref().and_then(|status| status.obstacle.as_ref());
    let obstacle = obstacle.map(|why| format!("The provider drains one of its places, but {why}."));
    let risks = status.iter().flat_map(|status| &status.risks).filter(|risk| is_of_offer(risk));
    let risks = risks.map(|risk| format!("{} {}", risk.cause, risk.cure));
    let url = url.iter().map(|url| format!("Its URL is {url}"));
    let archive = archive.iter().map(|archive| format!("Its archive {}", archive_in_words(archive)));
    fitted(
        &Vec::from_iter(url.chain([reserved]).chain(archive).chain(operation).chain(obstacle).chain(risks))
            .join("\n"),
    )
}

fn is_of_offer(risk: &Risk) -> bool {
    risk.kind == LEDGER_RISK || is_of_leader(risk)
}

fn is_of_leader(risk: &Risk) -> bool {
    LEADER_RISKS.contains(&risk.kind.as_str())
}

fn words(Details { service, status, .. }: &Details) -> String {
    let head = fitted(&format!("{}: {}", service.name, state(service)));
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
    ];
    let risks = status.risks.iter().filter(|risk| !is_of_offer(risk));
    let risks = risks.map(|risk| fitted(&format!("{} {}", risk.cause, risk.cure)));
    parts.into_iter().flatten().chain(risks).collect::<Vec<_>>().join("\n\n")
}

fn age_ms(status: &Status) -> u64 {
    smr_node::clock().0.saturating_sub(status.observed_ms)
}
