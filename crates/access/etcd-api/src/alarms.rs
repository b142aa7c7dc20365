//! Alarms, and the health that follows from them. The store keeps those that callers activate. NOSPACE also
//! shows while the service refuses writes for its quota.

use std::time::Duration;

use smr_etcd_store::{Alarm, AlarmKind, Command, Refusal, Upkeep};
use smr_proto::etcd::alarm_request::Action;
use smr_proto::etcd::{AlarmMember, AlarmRequest, AlarmResponse, AlarmType};
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use crate::store::Store;
use crate::{failure, members};

/// Time in which a healthy service answers.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for which all callers share a probe of the quota. Each probe takes a slot.
const PROBE_VALID: Duration = Duration::from_secs(1);

/// After so long, the previous result stands.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn answer(store: &Store, request: AlarmRequest) -> Result<AlarmResponse, Status> {
    match request.action() {
        Action::Get => store.demand_user().await?,
        Action::Activate | Action::Deactivate => store.demand_root().await?,
    }
    let kind = match request.alarm() {
        AlarmType::None => None,
        AlarmType::Nospace => Some(AlarmKind::NoSpace),
        AlarmType::Corrupt => Some(AlarmKind::Corrupt),
    };
    let (alarms, revision) =
        match (request.action(), kind.map(|kind| Alarm { member: request.member_id, kind })) {
            (Action::Get, _) => active(store, |it| kind.is_none() || it == request.alarm()).await?,
            (Action::Activate, Some(alarm)) => {
                (vec![shown(alarm)], store.call::<bool>(Command::Upkeep(Upkeep::Activate(alarm))).await?.1)
            }
            (Action::Deactivate, Some(alarm)) => {
                let (was_active, revision) =
                    store.call::<bool>(Command::Upkeep(Upkeep::Disarm(alarm))).await?;
                (Vec::from_iter(was_active.then(|| shown(alarm))), revision)
            }
            _ => (Vec::new(), store.call::<()>(Command::Revision).await?.1),
        };
    Ok(AlarmResponse { header: store.header(revision), alarms })
}

/// The alarms of the wanted types, and the revision.
pub(crate) async fn active(
    store: &Store,
    is_wanted: impl Fn(AlarmType) -> bool,
) -> Result<(Vec<AlarmMember>, i64), Status> {
    let (mut alarms, revision) = members::refresh(store).await?;
    let kind = AlarmKind::NoSpace;
    if is_wanted(AlarmType::Nospace) && alarms.iter().all(|it| it.kind != kind) && is_full(store).await {
        alarms.push(Alarm { member: store.membership.own.id, kind });
    }
    Ok((alarms.into_iter().map(shown).filter(|it| is_wanted(it.alarm())).collect(), revision))
}

/// Fails with the reason that `/health` gives for this query.
pub(crate) async fn health(store: &Store, query: &str) -> Result<(), String> {
    let has = |name, value| query.split('&').any(|pair| pair.split_once('=') == Some((name, value)));
    let store = if has("serializable", "true") { store.for_serializable_reads() } else { store.clone() };
    let before = store.activity();
    let answer = timeout(HEALTH_TIMEOUT, active(&store, |it| !has("exclude", it.as_str_name()))).await;
    match answer.unwrap_or_else(|_| Err(store.unanswered(before))) {
        Ok((alarms, _)) => {
            alarms.first().map_or(Ok(()), |it| Err(format!("ALARM {}", it.alarm().as_str_name())))
        }
        Err(status) => Err(status.message().to_owned()),
    }
}

/// Only a write shows it, so a gateway whose key may only read finds room.
async fn is_full(store: &Store) -> bool {
    let mut last = store.fullness.lock().await;
    let was_full = last.is_some_and(|(is_full, _)| is_full);
    if last.is_some_and(|(_, at)| at.elapsed() < PROBE_VALID) {
        return was_full;
    }
    let is_full =
        match timeout(PROBE_TIMEOUT, store.as_gateway().ask::<()>(Command::Upkeep(Upkeep::Room))).await {
            Ok(Ok(_)) => false,
            Ok(Err(status)) if status.code() != Code::Unavailable => {
                status.message() == failure::refused(Refusal::NoSpace).message()
            }
            _ => was_full,
        };
    *last = Some((is_full, Instant::now()));
    is_full
}

fn shown(Alarm { member, kind }: Alarm) -> AlarmMember {
    let alarm = if kind == AlarmKind::NoSpace { AlarmType::Nospace } else { AlarmType::Corrupt };
    AlarmMember { member_id: member, alarm: alarm.into() }
}
