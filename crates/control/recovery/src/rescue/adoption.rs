//! Gives all replicas of a running service the state of one; see [`smr_replica::adoption`].

use std::time::Duration;

use serde::Serialize;
use smr_machines::Provider;
use smr_node::clock;
use smr_node::operator::Client;
use smr_orchestrator::reports::reached;
use smr_orchestrator::{ASK_TIMEOUT, ask_all, can_be_source, check_current};
use smr_plan::ServiceName;
use smr_records::blueprint::needed;
use smr_records::record::Record;
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::Adopt;
use smr_replica::vitals::RiskKind;
use smr_wire::{ReplicaId, Slot};
use tokio::time::{Instant, sleep};

/// How long further checkpoints take the same replica's state. A corrected release needs some.
pub const TERM_MINUTES: u64 = 10;

/// Without the time for the transfer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Hashing and fetching on slow machines.
const FETCHED_BYTES_PER_S: u64 = 5 << 20;

const POLL: Duration = Duration::from_millis(100);

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Adopted {
    pub name: ServiceName,
    pub replica: ReplicaId,
    /// A checkpoint with its state, which n-f replicas have reached.
    pub slot: Slot,
}

/// Returns once n-f replicas have the state of `source`.
///
/// # Errors
/// [`AdoptionError`].
pub async fn adopt(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    source: ReplicaId,
) -> Result<Adopted, AdoptionError> {
    check_current(service, record, provider).await?;
    let (adopted, has_quarantines) = order(service, record, source).await?;
    // Correct commands have differed until the state arrived. Each order ends all quarantines. If this one
    // fails, they expire by themselves.
    let repeated = if has_quarantines { order(service, record, source).await.ok() } else { None };
    Ok(repeated.map_or(adopted, |(again, _)| again))
}

/// Also returns whether a verb is in quarantine afterwards.
async fn order(
    service: &ServiceDir,
    record: &Record,
    source: ReplicaId,
) -> Result<(Adopted, bool), AdoptionError> {
    let (order, timeout) = signed(service, record, source).await?;
    let (name, began) = (service.name().clone(), Instant::now());
    let needed = needed(&record.blueprint);
    while began.elapsed() < timeout {
        let question = move |mut client: Client| async move {
            client.submit(order).await?;
            let status = client.status().await?;
            let vitals = &status.vitals;
            let (number, slot) = vitals.adoption;
            let has_state = number >= order.number && status.stable >= slot;
            Ok(has_state.then(|| (status.stable, vitals.shows(RiskKind::VerbQuarantined))))
        };
        let answers = ask_all(service, record, ASK_TIMEOUT, |_| true, question).await?;
        let (stable, quarantines): (Vec<Slot>, Vec<bool>) =
            answers.into_iter().filter_map(|(_, answer)| answer.ok()?).unzip();
        if let Some(slot) = reached(stable, needed - 1) {
            return Ok((Adopted { name, replica: source, slot }, quarantines.contains(&true)));
        }
        sleep(POLL).await;
    }
    Err(AdoptionError::Unfinished { name, replica: source })
}

/// The order, and the time that it may take. The report of the source counts alone: the administrator trusts
/// it, and outvoted replicas know no recent slot.
async fn signed(
    service: &ServiceDir,
    record: &Record,
    replica: ReplicaId,
) -> Result<(Adopt, Duration), AdoptionError> {
    let name = || service.name().clone();
    let unfit = |why: String| AdoptionError::Unfit { name: name(), replica, why };
    let question = |mut client: Client| async move { client.status().await };
    let answer = ask_all(service, record, ASK_TIMEOUT, |other| other == replica, question).await?.pop();
    let (_, answer) = answer.ok_or_else(|| unfit("the service has no such replica".to_owned()))?;
    let status = answer.map_err(|error| unfit(format!("it does not answer ({error})")))?;
    let vitals = &status.vitals;
    if !can_be_source(status.phase) {
        return Err(unfit("it is being repaired or readmitted".to_owned()));
    }
    let ((key, id), (last, _)) = (service.signer(record)?, vitals.adoption);
    let until = clock().max(vitals.agreed_time).plus_ms(TERM_MINUTES * 60_000);
    let timeout = TIMEOUT + Duration::from_secs(vitals.state_bytes / FETCHED_BYTES_PER_S);
    Ok((Adopt::sign(&key, id, last.saturating_add(1), replica, until), timeout))
}

#[derive(Debug, thiserror::Error)]
pub enum AdoptionError {
    #[error(
        "the state of replica {replica} cannot be adopted: {why}. `smrcloud status {name}` lists the others. If \
         none can be, type `smrcloud rescue {name} --stalled`"
    )]
    Unfit { name: ServiceName, replica: ReplicaId, why: String },
    #[error(
        "too few replicas have taken the state of replica {replica} so far. If `smrcloud status {name}` shows that \
         enough run, the log has no slot left for the order: type `smrcloud rescue {name} --stalled`"
    )]
    Unfinished { name: ServiceName, replica: ReplicaId },
    #[error(transparent)]
    Service(#[from] ServiceError),
}
