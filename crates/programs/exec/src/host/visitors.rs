//! The host's rules for visitors from the web: their waits, and their requests for streams. The crate
//! `smr-schema` decides which verbs they reach.

use smr_scheduler::{WaitQuota, set_wait_quota};
use smr_state::State;
use smr_wire::stream::{self, StreamError, Verb};
use smr_wire::web::{Identity, Visitor};
use smr_wire::{ClientId, delivery};

use crate::application::Context;

/// Most waiting commands of one user.
const USER_WAITING_MAX: u32 = 16;

/// Anonymous visitors share one quota, because a new key costs them nothing.
const ANONYMOUS: WaitQuota = WaitQuota { owner: 0, waiting_max: 128 };

/// For the waits that the host imposes.
const IMPOSED: WaitQuota = WaitQuota { owner: 1, waiting_max: u32::MAX };

/// Runs a `wait` that the program has not asked for, and that therefore must not fail at a visitor's quota.
pub(super) async fn beside_own_quota(context: &Context, wait: impl Future<Output = ()>) {
    let Some(visitor) = context.visitor() else { return wait.await };
    set_wait_quota(IMPOSED);
    wait.await;
    set_wait_quota(wait_quota(visitor, context.caller()));
}

/// The quota of the visitor with this `id`.
pub(super) fn wait_quota(visitor: &Visitor, id: ClientId) -> WaitQuota {
    let owner = u64::from_le_bytes(*id.0.0.first_chunk().expect("an id has 32 bytes"));
    if visitor.is_user() { WaitQuota { owner, waiting_max: USER_WAITING_MAX } } else { ANONYMOUS }
}

/// The reply, if `command` is a request for a stream that the visitor may not make.
pub(super) fn stream_refusal(state: Option<&State>, visitor: &Visitor, command: &[u8]) -> Option<Vec<u8>> {
    if delivery::Request::of(command).is_some() {
        return Some(delivery::Answer::Refused(StreamError::NoSuchStream).reply());
    }
    let stream::Request { stream, verb } = stream::Request::of(command)?;
    let error = match (verb, state.and_then(|state| state.allow_of(&stream))) {
        // A gateway reads once for all followers. Each has passed this check with a read of its own.
        (Verb::Read(_), Some(_)) if visitor.identity == Identity::Relay => return None,
        (Verb::Read(_), Some(allow)) => StreamError::Invalid(allow.check(visitor).err()?.to_owned()),
        _ => StreamError::NoSuchStream,
    };
    Some(stream::Answer::Refused(error).reply())
}
