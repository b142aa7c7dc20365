//! The runtime of the client: sockets, TLS and timers around an [`Invocation`], which makes all decisions.
//!
//! ```text
//!   Client::call -> mailbox -> engine task: Invocation::step -> effects
//!                                 ^  |
//!                 frames, breaks  |  v  frames
//!                              link task per contact: TCP, TLS, Hello, Welcome, certificate
//! ```
#![expect(
    clippy::disallowed_methods,
    reason = "this module is the edge of the client, and reads the clocks for it"
)]

mod book;
mod clock;
mod discovery;
mod engine;
mod link;
mod streams;
#[cfg(test)]
mod tests;
mod worker;

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

pub use smr_transport::{frame, tls};

use smr_crypto::IdentityKey;
use smr_crypto::threshold::ServiceKey;
use smr_text::untrusted::one_line;
use smr_wire::Hint;
use smr_wire::client::{Descriptor, ProofKind};
use smr_wire::frames::Accepts;
use smr_wire::idempotency::{Acknowledgement, IdempotencyKey, KeyHeader};
use smr_wire::web::{Bound, Sealed};
use tokio::sync::{mpsc, oneshot, watch};

use self::engine::{Engine, Mail};
pub use self::streams::{StreamFailure, Subscription};
pub use self::worker::Worker;
use crate::config::{BadConfig, Config};
use crate::invocation::{Invocation, Report};
use crate::outcome::{Certified, Failure, Proven, Route, Unknown};
use crate::proof::{ProofCheck, ServiceProofs};

/// Largest number of calls in the mailbox. Further callers wait, and their deadline starts later.
const MAIL_MAX: usize = 1024;

/// Number of signed statements that the clients of [`Client::connect`] remember, about 250 bytes each.
const PROOFS_REMEMBERED: usize = 4096;

/// A client of one service. Clones share a session, and one connection to each contact.
///
/// Concurrent calls take effect in any order. Await a write before a call that has to see it.
#[derive(Clone, Debug)]
pub struct Client {
    mail: mpsc::Sender<Mail>,
    stats: watch::Receiver<Stats>,
    /// The time limit of calls that name none.
    limit: Duration,
    /// For the calls that return a [`Proven`].
    accepts: Accepts,
}

impl Client {
    /// Creates the client with `key` of the service in `descriptor`. It connects in the background. If an
    /// endpoint is a URL, the client asks it for further addresses while none of the others answers.
    ///
    /// # Errors
    /// The descriptor or a setting is invalid.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn connect(descriptor: Descriptor, key: IdentityKey, config: Config) -> Result<Client, BadClient> {
        let proofs = proofs_of_process(&descriptor.service_key);
        Client::connect_sharing(descriptor, key, config, proofs)
    }

    /// As [`Client::connect`], with a cache of verified proofs that the caller shares among clients.
    /// [`Client::connect`] shares one among all clients of the process.
    ///
    /// # Errors
    /// The descriptor or a setting is invalid.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn connect_sharing(
        descriptor: Descriptor,
        key: IdentityKey,
        config: Config,
        proofs: Arc<ServiceProofs>,
    ) -> Result<Client, BadClient> {
        Client::start(descriptor, key, config, proofs, |invocation| invocation)
    }

    /// As [`Client::connect`], but it first asks this `contact`, counted round the addresses of the service.
    ///
    /// # Errors
    /// As [`Client::connect`].
    #[doc(hidden)]
    pub fn connect_preferring(
        descriptor: Descriptor,
        key: IdentityKey,
        config: Config,
        contact: u64,
    ) -> Result<Client, BadClient> {
        let proofs = proofs_of_process(&descriptor.service_key);
        Client::start(descriptor, key, config, proofs, |invocation| invocation.preferring(contact))
    }

    /// As [`Client::connect`], but one replica answers each call alone, from a decided state of any age. It
    /// does so only for the reads at rest of a built-in application, if machines do not lie.
    ///
    /// # Errors
    /// As [`Client::connect`].
    #[doc(hidden)]
    pub fn connect_for_stale_reads(descriptor: Descriptor, key: IdentityKey) -> Result<Client, BadClient> {
        let proofs = proofs_of_process(&descriptor.service_key);
        Client::start(descriptor, key, Config::default(), proofs, Invocation::for_stale_reads)
    }

    fn start(
        descriptor: Descriptor,
        key: IdentityKey,
        config: Config,
        proofs: Arc<ServiceProofs>,
        adapt: impl FnOnce(Invocation) -> Invocation,
    ) -> Result<Client, BadClient> {
        check(&descriptor, &proofs)?;
        let seed = tls::system_seed().ok_or(BadClient::Chance)?;
        let judge: Arc<dyn ProofCheck> = Arc::<ServiceProofs>::clone(&proofs);
        let settings = config.clone();
        let invocation = adapt(Invocation::new(config, descriptor.service, key, judge, &seed)?);
        let (mail, mailbox) = mpsc::channel(MAIL_MAX);
        let (sender, stats) = watch::channel(Stats::default());
        let engine = Engine::new(invocation, descriptor, &settings, proofs, sender);
        tokio::spawn(engine.run(mailbox));
        Ok(Client {
            mail,
            stats,
            limit: Duration::from_millis(settings.deadline_ms),
            accepts: Accepts::ServiceKey,
        })
    }

    /// A clone for callers that pass no proof on. Its [`Client::call_within`] and its like are as quick as
    /// [`Client::call`]. It verifies each answer, but [`Proven::proof`] may prove nothing to others.
    #[must_use]
    pub fn without_proofs(&self) -> Client {
        Client { accepts: Accepts::ReplyKeys, ..self.clone() }
    }

    /// Executes `command` at most once, and returns the answer that the service signed. Dropping the future
    /// does not cancel the command.
    ///
    /// # Errors
    /// The reason why there is no answer. [`Failure::may_have_executed`] shows what to conclude.
    pub async fn call(&self, command: Vec<u8>) -> Result<Certified, Failure> {
        self.submit(None, command, self.limit, Accepts::ReplyKeys).await.map(|(proven, _)| proven.into())
    }

    /// As [`Client::call`], with a proof that others can verify with the service key. That takes longer,
    /// and a read takes a slot.
    ///
    /// # Errors
    /// As [`Client::call`].
    pub async fn call_proven(&self, command: Vec<u8>) -> Result<Proven, Failure> {
        self.call_within(command, self.limit).await
    }

    /// As [`Client::call_proven`], with `limit` in place of [`Config::deadline_ms`]. It is cut to the range
    /// from 1 ms to a day. Calls that wait for room in the window get it in the order of their deadlines.
    ///
    /// # Errors
    /// As [`Client::call`].
    pub async fn call_within(&self, command: Vec<u8>, limit: Duration) -> Result<Proven, Failure> {
        self.submit(None, command, limit, self.accepts).await.map(|(proven, _)| proven)
    }

    /// Sends an envelope, and returns the outcome with the proof that names it, if it wants one. A denial or
    /// fault is such an outcome too.
    ///
    /// # Errors
    /// As [`Client::call`]. An envelope with an idempotency key can be sent again after any of them.
    pub async fn relay(&self, sealed: &Sealed, limit: Duration) -> Result<Bound, Failure> {
        let (Proven { outcome, proof, .. }, _) =
            self.submit(None, sealed.command(), limit, Accepts::ReplyKeys).await?;
        let outcome = smr_wire::decode(&outcome, outcome.len()).expect("the invocation has encoded it");
        Ok(Bound { question: sealed.envelope.digest(), outcome, proof })
    }

    /// As [`Client::call`], but all calls with this idempotency `key` execute `command` at most once, also
    /// those of other processes with the same client key. A repeat gets the recorded outcome, or waits for
    /// the command. The service keeps the key for `idempotency_ms` after the command has ended.
    ///
    /// # Errors
    /// As [`Client::call`], and [`Failure::Forbidden`] if the service refuses the key. A failure says nothing
    /// about other calls with the key.
    pub async fn call_once(&self, key: IdempotencyKey, command: Vec<u8>) -> Result<Certified, Failure> {
        self.without_proofs().call_once_within(key, None, command, self.limit).await.map(Certified::from)
    }

    /// As [`Client::call_once`], with a `limit` and a proof as in [`Client::call_within`]. `kept` replaces
    /// `idempotency_ms`, and is cut to the range from 1 ms to 7 days.
    ///
    /// # Errors
    /// As [`Client::call_once`].
    pub async fn call_once_within(
        &self,
        key: IdempotencyKey,
        kept: Option<Duration>,
        command: Vec<u8>,
        limit: Duration,
    ) -> Result<Proven, Failure> {
        self.call_once_routed(key, kept, command, limit).await.map(|(proven, _)| proven)
    }

    /// As [`Client::call_once_within`], with the route. The service keeps no key of a read without a slot.
    ///
    /// # Errors
    /// As [`Client::call_once`].
    #[doc(hidden)]
    pub async fn call_once_routed(
        &self,
        key: IdempotencyKey,
        kept: Option<Duration>,
        command: Vec<u8>,
        limit: Duration,
    ) -> Result<(Proven, Route), Failure> {
        let header = KeyHeader::new(key, kept.map_or(0, |kept| ms_of(kept).max(1)));
        self.submit(Some(header), command, limit, self.accepts).await
    }

    /// Shortens the time of keys. If that fails, they keep their time.
    #[doc(hidden)]
    pub async fn acknowledge(&self, all: &[Acknowledgement]) {
        let command = all.iter().flat_map(smr_wire::encode).collect();
        let _expired =
            self.submit(Some(KeyHeader::acknowledging()), command, self.limit, Accepts::ReplyKeys).await;
    }

    async fn submit(
        &self,
        header: Option<KeyHeader>,
        command: Vec<u8>,
        limit: Duration,
        accepts: Accepts,
    ) -> Result<(Proven, Route), Failure> {
        let (header, (done, result)) = (header.map(Box::new), oneshot::channel());
        if self
            .mail
            .send(Mail::Call { header, command, limit_ms: ms_of(limit), accepts, done })
            .await
            .is_err()
        {
            return Err(Failure::Closed);
        }
        result.await.unwrap_or(Err(Failure::Abandoned))
    }

    /// Asks again for the outcome of a command, under its old number.
    ///
    /// # Errors
    /// As [`Client::call`]. If the outcome is still not known, [`Failure::Unknown`] again.
    pub async fn ask_again(&self, unknown: Unknown) -> Result<Certified, Failure> {
        self.without_proofs().ask_again_within(unknown, self.limit).await.map(Certified::from)
    }

    /// As [`Client::ask_again`], with a `limit` and a proof as in [`Client::call_within`].
    ///
    /// # Errors
    /// As [`Client::ask_again`].
    pub async fn ask_again_within(&self, unknown: Unknown, limit: Duration) -> Result<Proven, Failure> {
        let limit_ms = ms_of(limit);
        let (done, result) = oneshot::channel();
        if let Err(mpsc::error::SendError(mail)) =
            self.mail.send(Mail::Again { unknown, limit_ms, accepts: self.accepts, done }).await
        {
            let Mail::Again { unknown, .. } = mail else {
                return Err(Failure::Abandoned);
            };
            return Err(Failure::Unknown(Box::new(unknown)));
        }
        result.await.unwrap_or(Err(Failure::Abandoned)).map(|(proven, _)| proven)
    }

    /// Refuses further calls, waits until the earlier ones end, and closes all connections.
    pub async fn close(&self) {
        let (done, closed) = oneshot::channel();
        if self.mail.send(Mail::Close { done }).await.is_ok() {
            // An error means that the engine has ended already.
            let _gone = closed.await;
        }
    }

    /// Counters since the start of the client.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.stats.borrow().clone()
    }

    /// Waits until a contact answers that the service is overloaded. Calls continue. A program learns
    /// early that they may take long, and can send less.
    pub async fn busy(&self) {
        let mut stats = self.stats.clone();
        let before = stats.borrow().busy;
        if stats.wait_for(|stats| stats.busy > before).await.is_err() {
            // The client has ended, and with it all calls.
            std::future::pending::<()>().await;
        }
    }
}

/// Reason why a client cannot be created.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadClient {
    /// A setting is outside its limits.
    #[error(transparent)]
    Config(#[from] BadConfig),
    /// The descriptor has no addresses.
    #[error("the descriptor of `{}` names no address of the service", one_line(name))]
    NoEndpoints {
        /// Name of the service.
        name: String,
    },
    /// The descriptor does not allow certified replies.
    #[error(
        "the descriptor of `{}` does not allow certified replies, the only kind this client verifies",
        one_line(name)
    )]
    NoProofs {
        /// Name of the service.
        name: String,
    },
    /// The shared proofs belong to another service key than the descriptor.
    #[error("the shared proofs are of another service key than the descriptor of `{}` names", one_line(name))]
    OtherKey {
        /// Name of the service.
        name: String,
    },
    /// The operating system returned no random bytes.
    #[error("cannot read random bytes from the operating system")]
    Chance,
}

/// Counters of a client, for monitoring.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Stats {
    /// Sessions opened.
    pub opened: u64,
    /// Sessions that the service dropped.
    pub sessions_gone: u64,
    /// Requests sent again.
    pub resent: u64,
    /// Hints of contacts.
    pub hints: u64,
    /// Hints that the service is overloaded, included in `hints`.
    pub busy: u64,
    /// Replies without a valid proof.
    pub lies: u64,
    /// Connections that failed.
    pub lost: u64,
    /// Frames that belong to no open request.
    pub surplus: u64,
    /// Reason why the last connection failed, for people.
    pub last_lost: Option<String>,
}

impl Stats {
    fn count(&mut self, report: Report) {
        match report {
            Report::Opened(_) => self.opened += 1,
            Report::SessionGone(_) => self.sessions_gone += 1,
            Report::Resent { .. } => self.resent += 1,
            Report::Hint { hint, .. } => {
                self.hints += 1;
                self.busy += u64::from(hint == Hint::Busy);
            }
            Report::Lie { .. } => self.lies += 1,
            Report::Surplus(_) => self.surplus += 1,
            Report::Lost { why, .. } => {
                self.lost += 1;
                self.last_lost = Some(why);
            }
        }
    }
}

/// The proofs that all clients of a service in this process share, while one of them exists. So its endpoint
/// certificate is verified once, and a block of replies costs one pairing.
fn proofs_of_process(key: &ServiceKey) -> Arc<ServiceProofs> {
    static PROOFS: Mutex<Vec<Weak<ServiceProofs>>> = Mutex::new(Vec::new());
    let mut all = PROOFS.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|proofs| proofs.strong_count() > 0);
    if let Some(known) = all.iter().filter_map(Weak::upgrade).find(|proofs| proofs.key() == key) {
        return known;
    }
    let fresh = Arc::new(ServiceProofs::new(*key, PROOFS_REMEMBERED));
    all.push(Arc::downgrade(&fresh));
    fresh
}

fn ms_of(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn check(descriptor: &Descriptor, proofs: &ServiceProofs) -> Result<(), BadClient> {
    let name = || descriptor.name.clone();
    if descriptor.endpoints.is_empty() {
        return Err(BadClient::NoEndpoints { name: name() });
    }
    if !descriptor.proofs.contains(&ProofKind::Certified) {
        return Err(BadClient::NoProofs { name: name() });
    }
    if *proofs.key() != descriptor.service_key {
        return Err(BadClient::OtherKey { name: name() });
    }
    Ok(())
}
