//! The gateway's sessions with the service, and the ways in which a command gets there.

use std::hash::BuildHasher;
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use smr_client::connect::BadClient;
use smr_client::outcome::Route;
use smr_client::{Client, Failure, Proven, Unknown};
use smr_crypto::IdentityKey;
use smr_wire::client::SESSION_KEPT_MS;
use smr_wire::frames::Accepts;
use smr_wire::idempotency::KeyHeader;
use smr_wire::{Descriptor, Refusal, ReplyProof};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::keys::Key;
use crate::windows::{SESSIONS, WINDOW};

/// Exceeds the longest deadline by more than twice the largest `skew_max_ms`. Each is an hour.
const OUTLASTS_ANY_CALL: Duration = Duration::from_hours(4);

/// All sessions but the first open at their first use. Gateways with one client key share its sessions.
pub(crate) struct Sessions {
    descriptor: Descriptor,
    /// The last one is for streams, so that no waiting command stops its window.
    clients: [OnceLock<Client>; SESSIONS + 1],
    stale: OnceLock<Client>,
    /// The contact of the first session. It is random, so that gateways differ in it.
    rotation: u64,
    /// A copy of the client key for each client that has not connected yet.
    spare_keys: Mutex<Vec<IdentityKey>>,
    /// Time for which the service is to keep idempotency keys, unless its own setting holds.
    pub(crate) kept: Option<Duration>,
    /// A client takes one call at a time for a number, and several repeats may want its proof.
    proving: tokio::sync::Mutex<()>,
}

/// The terms of one call.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    pub(crate) limit: Duration,
    pub(crate) accepts: Accepts,
}

/// The end of an attempt at a command.
#[derive(Clone, Debug)]
pub(crate) struct Ended {
    pub(crate) outcome: Result<Proven, Failure>,
    /// The idempotency key of the command.
    pub(crate) key: Option<Key>,
    /// Known only for the first attempt with a key.
    pub(crate) route: Route,
}

impl Sessions {
    pub(crate) fn connect(
        descriptor: Descriptor,
        key: impl Fn() -> IdentityKey,
    ) -> Result<Sessions, BadClient> {
        let clients: [OnceLock<Client>; SESSIONS + 1] = Default::default();
        let rotation = std::hash::RandomState::new().hash_one(()) >> 1;
        let first = connect(&descriptor, key(), rotation)?;
        clients[0].get_or_init(|| first);
        let spare_keys = Mutex::new((0..=SESSIONS).map(|_| key()).collect());
        let stale = OnceLock::new();
        Ok(Sessions { descriptor, clients, stale, rotation, spare_keys, kept: None, proving: ().into() })
    }

    pub(crate) fn client(&self, session: usize) -> &Client {
        self.clients[session].get_or_init(|| {
            connect(&self.descriptor, self.spare_key(), self.rotation + session as u64)
                .expect("the first session connected")
        })
    }

    pub(crate) fn for_stale_reads(&self) -> &Client {
        self.stale.get_or_init(|| {
            Client::connect_for_stale_reads(self.descriptor.clone(), self.spare_key())
                .expect("the first session connected")
        })
    }

    fn spare_key(&self) -> IdentityKey {
        self.spare_keys.lock().expect("nothing panics under this lock").pop().expect("each client has one")
    }

    /// The client of `session`, for a call that `accepts` these keys.
    pub(crate) fn accepting(&self, session: usize, accepts: Accepts) -> Client {
        match accepts {
            Accepts::ReplyKeys => self.client(session).without_proofs(),
            Accepts::ServiceKey => self.client(session).clone(),
        }
    }

    /// Sends a command, with its key if it has one.
    pub(crate) async fn call(
        &self,
        session: usize,
        key: Option<Key>,
        command: Vec<u8>,
        Terms { limit, accepts }: Terms,
    ) -> Ended {
        let (client, began) = (self.accepting(session, accepts), Instant::now());
        let Some(key) = key else { return Ended::without_key(client.call_within(command, limit).await) };
        let routed = client.call_once_routed(key, self.kept, command.clone(), limit).await;
        let route = routed.as_ref().map_or(Route::Unknown, |(_, route)| *route);
        let ended = Ended { outcome: routed.map(|(proven, _)| proven), key: Some(key), route };
        match ended.outcome {
            Err(Failure::Refused(Refusal::SessionGone)) if may_repeat(began.elapsed(), self.kept) => {
                self.ask_again(session, ended, command, Terms { limit, accepts }.since(began)).await
            }
            _ => ended,
        }
    }

    /// Asks for the outcome of a command whose `earlier` attempt [is in doubt](Ended::is_in_doubt): first
    /// under its number, and under its key if the session has lost it.
    pub(crate) async fn ask_again(
        &self,
        session: usize,
        earlier: Ended,
        command: Vec<u8>,
        Terms { limit, accepts }: Terms,
    ) -> Ended {
        let (client, began, Ended { mut outcome, key, .. }) =
            (self.accepting(session, accepts), Instant::now(), earlier);
        if let Err(Failure::Unknown(unknown)) = outcome {
            outcome = client.ask_again_within(*unknown, limit).await;
        }
        if let Some(key) = key.filter(|_| is_lost(&outcome)) {
            match client
                .call_once_within(key, self.kept, command, limit.saturating_sub(began.elapsed()))
                .await
            {
                // That says nothing about the earlier attempt.
                Err(failure) if !failure.may_have_executed() => {}
                later => outcome = later,
            }
        }
        Ended { outcome, key, route: Route::Unknown }
    }

    /// The outcome of an `earlier` attempt for a repeat. If that needs a proof which the attempt did not ask
    /// for, the service is asked under the number of the command, so no write runs again.
    pub(crate) async fn outcome_for(
        &self,
        session: usize,
        earlier: Ended,
        command: Vec<u8>,
        Terms { limit, accepts }: Terms,
    ) -> Result<Proven, Failure> {
        let first = earlier.outcome?;
        if suits(&first, accepts) {
            return Ok(first);
        }
        let kept_ms = self.kept.map_or(0, |kept| u64::try_from(kept.as_millis()).unwrap_or(u64::MAX));
        let command = earlier.key.map(|key| KeyHeader::new(key, kept_ms).before(&command)).unwrap_or(command);
        let numbered = Unknown { session: first.session, number: first.number, command, last: None };
        let proven = timeout(limit, async {
            let _turn = self.proving.lock().await;
            self.client(session).ask_again_within(numbered, limit).await
        });
        // A failure could promise that the command did not run.
        Ok(proven.await.ok().and_then(Result::ok).unwrap_or(first))
    }

    /// Gives each session back when its calls have ended.
    pub(crate) async fn close(&self) {
        let open = self.clients.iter().filter_map(OnceLock::get).cloned();
        open.map(|client| async move { client.close().await }).collect::<JoinSet<()>>().join_all().await;
    }
}

impl Terms {
    /// With the time that is left of a call which `began` then.
    pub(crate) fn since(self, began: Instant) -> Terms {
        Terms { limit: self.limit.saturating_sub(began.elapsed()), ..self }
    }
}

impl Ended {
    pub(crate) fn without_key(outcome: Result<Proven, Failure>) -> Ended {
        Ended { outcome, key: None, route: Route::Unknown }
    }

    /// Whether the service may know more about the command.
    pub(crate) fn is_in_doubt(&self) -> bool {
        matches!(self.outcome, Err(Failure::Unknown(_))) || (self.key.is_some() && is_lost(&self.outcome))
    }

    /// Whether the service's outcome for a `repeat` shows that it still has this command.
    pub(crate) fn is_confirmed_by(&self, repeat: &Result<Proven, Failure>) -> bool {
        match (&self.outcome, repeat) {
            // The service has the key, and had no room for the reply.
            (_, Err(Failure::Refused(Refusal::Stale))) => true,
            (Ok(first), Ok(repeat)) => first.outcome == repeat.outcome,
            (first, repeat) => first == repeat,
        }
    }
}

/// Whether a call with a key may continue in a new session. Either it has not run its command, since the
/// service would still have its session, or the key of that run outlasts the call.
pub(crate) fn may_repeat(after: Duration, kept: Option<Duration>) -> bool {
    after < Duration::from_millis(SESSION_KEPT_MS) || kept >= Some(OUTLASTS_ANY_CALL)
}

/// Whether an answer has the proof that a call needs.
pub(crate) fn suits(answer: &Proven, accepts: Accepts) -> bool {
    accepts == Accepts::ReplyKeys || matches!(answer.proof, ReplyProof::Certified { .. })
}

pub(crate) fn is_lost<T>(outcome: &Result<T, Failure>) -> bool {
    matches!(outcome, Err(Failure::Refused(Refusal::SessionGone | Refusal::Stale)))
}

fn connect(descriptor: &Descriptor, key: IdentityKey, contact: u64) -> Result<Client, BadClient> {
    let settings = smr_client::Config { window: WINDOW, ..smr_client::Config::default() };
    Client::connect_preferring(descriptor.clone(), key, settings, contact)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_may_have_run_is_repeated_only_if_its_key_cannot_expire() {
        let kept = [None, Some(Duration::from_hours(3)), Some(Duration::from_hours(24))];
        let after = |seconds| kept.map(|kept| may_repeat(Duration::from_secs(seconds), kept));
        assert_eq!((after(4), after(5)), ([true; 3], [false, false, true]));
    }
}
