//! The side of the operator protocol for supervisors of zones. A supervisor shows the grant for its key
//! first. Then it may ask for the status of this replica and readmit it, and nothing else.

use std::sync::Arc;

use smr_crypto::PublicKey;
use smr_replica::vitals::Vitals;
use smr_replica::{Event, ZoneGrant, ZoneReadmission};
use smr_transport::frame::read_frame;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::{Answer, Ask, Asker, NodeStatus, converse, send, status, turn_away};
use crate::clock::clock;
use crate::runtime::{Control, Runtime};

/// Reads the grant with which a connection of `key` begins.
///
/// # Errors
/// The reason for the other side why the key has no rights here.
pub(crate) async fn granted<S: AsyncRead + Unpin>(
    runtime: &Runtime,
    stream: &mut S,
    key: Option<PublicKey>,
) -> Result<ZoneGrant, String> {
    let first = timeout(runtime.limits.arrival, read_frame(stream, runtime.limits.operator_frame_bytes_max));
    match first.await {
        Ok(Ok(Some(bytes))) => match serde_json::from_slice(&bytes) {
            Ok(Ask::Zone(grant)) if key == Some(grant.key) => check(runtime, &grant).map(|()| *grant),
            Ok(Ask::Zone(_)) => Err("the grant is for another key".to_owned()),
            _ => Err(STRANGER.to_owned()),
        },
        _ => Err(STRANGER.to_owned()),
    }
}

const STRANGER: &str = "this is not the administrator's key of the service";

fn check(runtime: &Runtime, grant: &ZoneGrant) -> Result<(), String> {
    let administrator = &runtime.known().administrator;
    grant
        .check(runtime.service, administrator, &runtime.identity.public(), clock())
        .map_err(|bad| bad.to_string())
}

/// Serves the supervisor with this grant.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    runtime: Arc<Runtime>,
    mut stream: S,
    grant: ZoneGrant,
) {
    let (Ok(_place), Ok(_permit)) = (runtime.zones.try_acquire(), runtime.operators.try_acquire()) else {
        runtime.metrics.counters.connections_refused.one();
        return turn_away(stream, "too many supervisors are connected; try again later").await;
    };
    if send(&mut stream, &Answer::Granted, None).await.is_ok() {
        converse(&runtime, stream, &Asker::Zone(grant)).await;
    }
}

/// `None` if the replica is ending.
pub(super) async fn answer(runtime: &Runtime, grant: &ZoneGrant, ask: Ask) -> Option<Answer> {
    // The grant may have ended since the connection began.
    if let Err(bad) = check(runtime, grant) {
        return Some(Answer::Refused(bad));
    }
    Some(match ask {
        Ask::Status => {
            Answer::Status(Box::new(NodeStatus { vitals: Vitals::default(), ..status(runtime).await? }))
        }
        Ask::Readmit(readmission) => {
            let readmission = ZoneReadmission { readmission, grant: grant.clone() };
            let event = Event::ReadmittedInZone(Box::new(readmission));
            runtime.control.send(Control::Step(event)).await.ok()?;
            Answer::Readmitted
        }
        _ => Answer::Refused("only the administrator may do that".to_owned()),
    })
}
