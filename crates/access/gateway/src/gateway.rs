//! Calls, whichever protocol brought them. Each attempt at a command is a task of its own, so its outcome is
//! stored even if the caller hangs up.

use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use axum::http::HeaderValue;
use serde::Serialize;
use smr_builtins::usage::Usage;
use smr_client::connect::BadClient;
use smr_client::outcome::Route;
use smr_client::{Client, Failure, Proven};
use smr_crypto::{Digest, IdentityKey};
use smr_wire::answer::{Decoded, decode};
use smr_wire::client::ProofKind;
use smr_wire::frames::Accepts;
use smr_wire::idempotency::Acknowledgement;
use smr_wire::web::Sealed;
use smr_wire::{ClientId, Descriptor};
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

use crate::budget::Budget;
use crate::error::{Code, Error};
use crate::feed::Feeds;
use crate::keys::{Key, KeyLimits, Keys};
use crate::proof::Proof;
use crate::receipts::{Receipts, receipt};
use crate::refusal_statuses::RefusalStatuses;
use crate::sessions::{Ended, Sessions, Terms, suits};
use crate::windows::{Lane, Place, SESSIONS, Windows};
use crate::words::{command_of, for_any_application};

/// The deadline of a call that names none.
pub const DEADLINE: Duration = Duration::from_secs(30);

pub(crate) const DEADLINE_MAX: Duration = Duration::from_secs(3600);

pub(crate) const FULL: &str = "commands in progress leave no room for this one; call later";

/// One client of a service, which calls for all callers of [`serve`](crate::serve).
pub struct Gateway {
    pub(crate) config: Config,
    pub(crate) client: ClientId,
    pub(crate) bodies: Budget,
    pub(crate) feeds: Feeds,
    pub(crate) sessions: Sessions,
    /// The last known `command_bytes_max`.
    pub(crate) limit: AtomicU32,
    /// How far the time of envelopes is ahead of this machine's clock, in ms, as far as it is known.
    pub(crate) lead_ms: AtomicI64,
    /// The lock lets one thread at a time read the source.
    source: tokio::sync::Mutex<Option<Source>>,
    state: Mutex<State>,
    began: Instant,
}

impl Gateway {
    /// Connects in the background. `key` returns the same key for each session.
    ///
    /// # Errors
    /// The descriptor is invalid.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn connect(config: Config, key: impl Fn() -> IdentityKey) -> Result<Gateway, BadClient> {
        Ok(Gateway {
            client: ClientId(key().public()),
            sessions: Sessions::connect(config.descriptor.clone(), key)?,
            state: Mutex::new(State {
                keys: Keys::new(config.keys),
                windows: Windows::default(),
                receipts: Receipts::default(),
            }),
            began: Instant::now(),
            bodies: Budget::default(),
            feeds: Feeds::new(),
            limit: config.command_bytes_max.into(),
            lead_ms: 0.into(),
            source: None.into(),
            config,
        })
    }

    /// Lets the gateway follow the current [`Config::command_bytes_max`]. It calls `source` whenever a caller
    /// asks for the descriptor, or a command exceeds the last value. `source` may block; if it returns
    /// `None`, the last value holds.
    #[must_use]
    pub fn following(mut self, source: impl Fn() -> Option<u32> + Send + Sync + 'static) -> Gateway {
        *self.source.get_mut() = Some(Arc::new(source));
        self
    }

    /// Lets the service keep idempotency keys for [`KeyLimits::kept`] too, in place of its `idempotency_ms`.
    #[must_use]
    pub fn naming_the_time_of_keys(mut self) -> Gateway {
        self.sessions.kept = Some(self.config.keys.kept);
        self
    }

    /// The name, the key and the contacts of the service.
    pub fn descriptor(&self) -> &Descriptor {
        &self.config.descriptor
    }

    /// The current limit of the service.
    pub async fn command_bytes_max(&self) -> u32 {
        let source = self.source.lock().await;
        if let Some(source) = source.clone()
            && let Ok(Some(current)) = spawn_blocking(move || source()).await
        {
            self.limit.store(current, Ordering::Relaxed);
        }
        self.limit.load(Ordering::Relaxed)
    }

    /// Whether the service takes a command of this length.
    pub async fn takes(&self, length: usize) -> bool {
        length <= self.limit.load(Ordering::Relaxed) as usize
            || length <= self.command_bytes_max().await as usize
    }

    /// Sends a command to the service, or joins an earlier call with the same key.
    ///
    /// # Errors
    /// The [`Code`] says whether the command may have run.
    pub async fn call(self: &Arc<Self>, call: Call) -> Result<Answer, Error> {
        self.call_in(Lane::OfVerb, call).await
    }

    /// Like [`Gateway::call`], in the sessions of `lane`.
    ///
    /// # Errors
    /// The [`Code`] says whether the command may have run.
    pub async fn call_in(self: &Arc<Self>, lane: Lane, call: Call) -> Result<Answer, Error> {
        let Descriptor { service, service_key, ref proofs, ref name, .. } = self.config.descriptor;
        if call.wants_proof && proofs.contains(&ProofKind::Channel) {
            return Err(Code::Invalid.because(
                "this service gives no proofs: with `against = \"crash\"` see docs/coding/calling.md",
            ));
        }
        let (command, began) = (self.bytes_of(call.command)?, Instant::now());
        // Its reply has another leaf, and the table of keys knows no users.
        if Sealed::of(&command).is_some() {
            return Err(Code::Invalid.because("the command is an envelope; a public gateway takes those"));
        }
        self.check_size(command.len(), call.key).await?;
        let accepts = if call.wants_proof { Accepts::ServiceKey } else { Accepts::ReplyKeys };
        let terms = Terms { limit: call.deadline, accepts };
        let proven = match self.begin_or_join(lane, command, call.key, terms)? {
            Accepted::Began(mut attempt) => {
                attempt.ended().await.outcome.map_err(|failure| Error::from(&failure))
            }
            Accepted::Repeated(task) => task.await.unwrap_or_else(|_| Err(Error::from(&Failure::Abandoned))),
            Accepted::Joined(attempt, command) => self.join(attempt, command, terms).await,
        };
        let proven = proven.map_err(|error| error.in_service(name))?;
        if !suits(&proven, accepts) {
            return Err(Code::Unknown.because(
                "the command has run, but the service has not proven its reply; repeat it without `proof`",
            ));
        }
        self.room_for_reply(proven.outcome.len(), call.deadline.saturating_sub(began.elapsed())).await?;
        let proof = call.wants_proof.then(|| Proof::new(service, service_key, self.client, proven.clone()));
        Ok(Answer { reply: decode(proven.outcome), proof })
    }

    pub(crate) async fn room_for_reply(&self, bytes: usize, limit: Duration) -> Result<(), Error> {
        timeout(limit, self.bodies.room_for_reply(bytes)).await.map_err(|_| {
            Code::Unknown.because("the command has run, but unread responses leave no room for its reply")
        })
    }

    /// The client for subscriptions and consumers.
    pub fn streams(&self) -> &Client {
        self.sessions.client(SESSIONS)
    }

    /// Whether a command with this key may have run.
    pub(crate) fn knows(&self, key: Key) -> bool {
        self.state().keys.contains(key)
    }

    /// For the answer to a call with this key.
    pub(crate) fn receipt(&self, key: Key) -> Option<HeaderValue> {
        let deadline = self.state().keys.copy(key)?.deadline_in_log();
        Some(receipt(key, deadline))
    }

    pub(crate) fn acknowledge(&self, returned: Acknowledgement) {
        let mut state = self.state();
        if state.keys.copy(returned.key).is_some() {
            state.keys.forget(returned.key);
        }
        state.receipts.add(returned, self.began.elapsed());
    }

    pub(crate) fn load(&self) -> Load {
        let state = self.state();
        Load {
            calls: state.windows.pending(),
            keys_bytes: state.keys.bytes(),
            bodies_bytes: self.bodies.used(),
        }
    }

    /// Gives each session back when its calls have ended.
    pub async fn close(&self) {
        self.sessions.close().await;
    }

    /// A contact drops a request that is too large without an outcome, with all commands in it. A repeat is
    /// exempt, since its command may have run under an earlier limit.
    pub(crate) async fn check_size(&self, length: usize, key: Option<Key>) -> Result<(), Error> {
        if self.takes(length).await || key.is_some_and(|key| self.knows(key)) {
            return Ok(());
        }
        let length_max = self.limit.load(Ordering::Relaxed);
        let text = format!("the command has {length} bytes, and the service takes {length_max} at most");
        Err(Code::TooLarge.because(text))
    }

    fn bytes_of(&self, command: Command) -> Result<Vec<u8>, Error> {
        match command {
            Command::Bytes(bytes) => Ok(bytes),
            Command::Words(words) if words.is_empty() => Err(Code::Invalid.because("`words` is empty")),
            Command::Words(words) => match self.config.usages {
                Some(usages) => Ok(command_of(&words, usages)),
                None => for_any_application(&words).ok_or_else(|| {
                    Code::Invalid.because(
                        "the quoting of these words depends on the application, which the gateway's descriptor \
                         does not name; start the gateway with a new file of `smrcloud descriptor`",
                    )
                }),
            },
        }
    }

    /// Finds or begins the attempt that answers a call. One lock covers both, so a key has one at a time.
    fn begin_or_join(
        self: &Arc<Self>,
        lane: Lane,
        command: Vec<u8>,
        key: Option<Key>,
        terms: Terms,
    ) -> Result<Accepted, Error> {
        let keyed = key.map(|key| (key, Digest::of("SMRCLOUD-GATEWAY-COMMAND", &[&command])));
        let mut state = self.state();
        let earlier = keyed.map_or(Ok(None), |(key, digest)| state.keys.find(key, digest))?.cloned();
        let take_place = |state: &mut State| match lane {
            Lane::OfVerb => state.windows.take_accepting(&command, terms.accepts),
            Lane::Bulk => state.windows.take_bulk(),
        };
        let (session, work) = if let Some(earlier) = earlier {
            match &*earlier.outcome.borrow() {
                Some(ended) if ended.is_in_doubt() => (earlier.session, Work::Again(Box::new(ended.clone()))),
                Some(ended) if let Some(key) = ended.key => {
                    let place = take_place(&mut state).ok_or_else(|| Code::Unknown.because(FULL))?;
                    let repeat = Arc::clone(self).repeat(place, key, earlier.clone(), command, terms);
                    return Ok(Accepted::Repeated(tokio::spawn(repeat)));
                }
                _ => return Ok(Accepted::Joined(earlier.clone(), command)),
            }
        } else {
            let place = take_place(&mut state).ok_or_else(|| Code::Busy.because(FULL))?;
            (place.session, Work::First(place))
        };
        let (done, outcome) = watch::channel(None);
        let is_likely_read = matches!(work, Work::First(place) if place.is_read);
        let attempt = Attempt { session, outcome, deadline: terms.limit, is_likely_read };
        self.send_receipts(&mut state, &command);
        if let Some((key, digest)) = keyed {
            state.keys.begin(key, digest, attempt.clone());
        }
        let gateway = Arc::clone(self);
        tokio::spawn(async move {
            let ended = match work {
                Work::Again(earlier) => gateway.sessions.ask_again(session, *earlier, command, terms).await,
                Work::First(place) => {
                    let ended = gateway.sessions.call(session, key, command, terms).await;
                    let windows = &mut gateway.state().windows;
                    ended.outcome.iter().for_each(|proven| windows.note_reply(place, proven.proof.slot()));
                    windows.release(place);
                    ended
                }
            };
            gateway.conclude(key, ended, &done);
        });
        Ok(Accepted::Began(attempt))
    }

    /// Sends a full batch beside `command`. Only commands of the log add to a batch.
    fn send_receipts(self: &Arc<Self>, state: &mut State, command: &[u8]) {
        if let Some(batch) = state.receipts.take(self.limit.load(Ordering::Relaxed), self.began.elapsed())
            && let Some(place) = state.windows.take_beside(command)
        {
            let gateway = Arc::clone(self);
            tokio::spawn(async move {
                gateway.sessions.client(place.session).acknowledge(&batch).await;
                gateway.state().windows.release(place);
            });
        }
    }

    /// Takes the outcome of an earlier attempt.
    async fn join(&self, mut attempt: Attempt, command: Vec<u8>, terms: Terms) -> Result<Proven, Error> {
        let began = Instant::now();
        let ended = timeout(terms.limit, attempt.ended())
            .await
            .map_err(|_| Code::Unknown.because("an earlier call with this idempotency key still runs"))?;
        let outcome = self.sessions.outcome_for(attempt.session, ended, command, terms.since(began)).await;
        outcome.map_err(|failure| Error::from(&failure))
    }

    /// Sends the repeat of a call that has ended to the service. It runs if a restore has lost the call.
    async fn repeat(
        self: Arc<Self>,
        place: Place,
        key: Key,
        mut attempt: Attempt,
        command: Vec<u8>,
        terms: Terms,
    ) -> Result<Proven, Error> {
        let (first, began) = (attempt.ended().await, Instant::now());
        let (client, kept) = (self.sessions.accepting(place.session, terms.accepts), self.sessions.kept);
        let repeat = client.call_once_within(key, kept, command.clone(), terms.limit).await;
        self.state().windows.release(place);
        if first.is_confirmed_by(&repeat) {
            return match (&first.outcome, repeat) {
                (Ok(answer), Ok(proven)) if !suits(answer, terms.accepts) => Ok(proven),
                _ => {
                    let outcome =
                        self.sessions.outcome_for(attempt.session, first, command, terms.since(began));
                    outcome.await.map_err(|failure| Error::from(&failure))
                }
            };
        }
        if repeat.is_ok() {
            self.state().keys.forget_ended(key);
        }
        repeat.map_err(|failure| match Error::from(&failure) {
            // `busy` would promise that the command did not run.
            error if error.code == Code::Busy => Code::Unknown.because(error.text),
            error => error,
        })
    }

    /// Publishes an outcome under the lock, so that a repeat sees the key and its attempt in one state.
    fn conclude(&self, key: Option<Key>, ended: Ended, done: &watch::Sender<Option<Ended>>) {
        let mut state = self.state();
        if let Some(key) = key {
            match &ended.outcome {
                Err(failure) if !failure.may_have_executed() => state.keys.forget(key),
                outcome => state.keys.end(key, size_of_content(outcome), self.began.elapsed()),
            }
            if !ended.is_in_doubt() {
                state.keys.note_copy(key);
            }
        }
        done.send_replace(Some(ended));
    }

    /// The state, without the keys whose time is over.
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().expect("nothing panics under this lock");
        state.keys.expire(self.began.elapsed());
        state
    }
}

/// The service behind a gateway, and the gateway's settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// The service.
    pub descriptor: Descriptor,
    /// The size of the largest command that the service takes.
    pub command_bytes_max: u32,
    /// The usages of its application; see [`command_of`]. `None` if the application is not known.
    pub usages: Option<&'static [Usage]>,
    /// Limits of idempotency keys.
    pub keys: KeyLimits,
    /// The HTTP statuses of refusals.
    pub refusal_statuses: RefusalStatuses,
}

/// The request of one caller.
#[derive(Debug)]
pub struct Call {
    /// The command to execute.
    pub command: Command,
    /// A repeat with this idempotency key does not run again.
    pub key: Option<Key>,
    /// The time for which the caller waits.
    pub deadline: Duration,
    /// Whether the answer needs a [`Proof`].
    pub wants_proof: bool,
}

/// A command in one of the forms that callers send.
#[derive(PartialEq, Eq, Debug)]
pub enum Command {
    /// As the application receives it.
    Bytes(Vec<u8>),
    /// As arguments of a shell.
    Words(Vec<String>),
}

/// The verified result of a [`Call`].
pub struct Answer {
    /// The result or the refusal of the application.
    pub reply: Decoded,
    /// Present if the call asked for it.
    pub proof: Option<Proof>,
}

#[derive(Serialize)]
pub(crate) struct Load {
    calls: usize,
    keys_bytes: usize,
    bodies_bytes: usize,
}

type Source = Arc<dyn Fn() -> Option<u32> + Send + Sync>;

pub(crate) struct State {
    keys: Keys<Attempt>,
    pub(crate) windows: Windows,
    receipts: Receipts,
}

enum Accepted {
    /// The attempt ends by the caller's deadline.
    Began(Attempt),
    /// The attempt has the deadline of an earlier caller, or has ended. A proof may need the command again.
    Joined(Attempt, Vec<u8>),
    /// An earlier attempt has ended, and the service is asked whether it still has the command.
    Repeated(JoinHandle<Result<Proven, Error>>),
}

enum Work {
    First(Place),
    /// The command keeps its number or has ended, so it needs no place.
    Again(Box<Ended>),
}

#[derive(Clone)]
struct Attempt {
    session: usize,
    outcome: watch::Receiver<Option<Ended>>,
    /// For its [`receipt`].
    deadline: Duration,
    /// The guess for a reply that does not show its route.
    is_likely_read: bool,
}

impl Attempt {
    /// The deadline, if the log may have the key.
    fn deadline_in_log(&self) -> Option<Duration> {
        let route = self.outcome.borrow().as_ref().map_or(Route::Unknown, |ended| ended.route);
        match route {
            Route::Log => Some(self.deadline),
            Route::WithoutSlot => None,
            Route::Unknown => (!self.is_likely_read).then_some(self.deadline),
        }
    }

    async fn ended(&mut self) -> Ended {
        let ended = self.outcome.wait_for(Option::is_some).await.ok().and_then(|ended| ended.clone());
        ended.unwrap_or_else(|| Ended::without_key(Err(Failure::Abandoned)))
    }
}

fn size_of_content(outcome: &Result<Proven, Failure>) -> usize {
    match outcome {
        Ok(proven) => proven.outcome.len(),
        Err(Failure::Unknown(unknown)) => unknown.command.len(),
        Err(Failure::Fault(text)) => text.len(),
        Err(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_follows_the_proven_route_and_otherwise_the_guess() {
        let is_in_log = |route, is_likely_read| {
            let ended = Ended { route, ..Ended::without_key(Err(Failure::Abandoned)) };
            let outcome = watch::channel(Some(ended)).1;
            Attempt { session: 0, outcome, deadline: DEADLINE, is_likely_read }.deadline_in_log().is_some()
        };
        assert!(is_in_log(Route::Log, true) && !is_in_log(Route::WithoutSlot, false));
        assert!(is_in_log(Route::Unknown, false) && !is_in_log(Route::Unknown, true));
    }
}
