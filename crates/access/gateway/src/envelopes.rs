//! The way of an envelope to the service. It bypasses the table of keys, which knows no users.

use std::time::{Duration, SystemTime};

use smr_client::Failure;
use smr_crypto::IdentityKey;
use smr_crypto::threshold::ServiceKey;
use smr_transport::tls::system_seed;
use smr_wire::idempotency::freed_by;
use smr_wire::web::{Bound, Content, Denial, Envelope, Reason, Sealed, Sender};
use smr_wire::{Outcome, Refusal, ServiceId, Timestamp, encoded_len};
use tokio::time::{Instant, sleep};

use crate::error::{Code, Error};
use crate::gateway::{FULL, Gateway};
use crate::proof::Proof;
use crate::sessions::{is_lost, may_repeat};
use crate::windows::Place;

/// Longest time for which an envelope is sent again. The service accepts five minutes.
pub(crate) const LIFE_MAX: Duration = Duration::from_secs(120);

/// Time by which the agreed time may lie ahead of the gateway's clock. It lengthens the time of each key.
const SKEW: Duration = Duration::from_secs(10);

/// The pause before a repeat doubles between these two.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// An envelope with its outcome.
pub struct Exchange {
    pub(crate) envelope: Envelope,
    pub(crate) bound: Bound,
    /// Whether an earlier copy of the call may have run.
    pub(crate) is_repeat: bool,
}

impl Exchange {
    /// For an envelope that was sent once.
    #[must_use]
    pub fn new(envelope: Envelope, bound: Bound) -> Exchange {
        Exchange { envelope, bound, is_repeat: false }
    }

    /// `None` unless the envelope has asked for it.
    #[must_use]
    pub fn proof(&self, key: ServiceKey) -> Option<Proof> {
        self.envelope.wants_proof.then(|| Proof::bound(key, &self.envelope, &self.bound))?
    }

    /// The bytes that the application returned.
    ///
    /// # Errors
    /// The failure that a call without an envelope would have.
    pub fn answer(self) -> Result<Vec<u8>, Failure> {
        match self.bound.outcome {
            Outcome::Answer(reply) => Ok(reply),
            Outcome::Fault(text) => Err(Failure::of_fault(text)),
            other => Err(Failure::Fault(format!("{other:?} is no outcome of an envelope"))),
        }
    }

    pub(crate) fn denial(&self) -> Option<Reason> {
        Denial::of(&self.bound.outcome).map(|denial| denial.reason)
    }

    pub(crate) fn reply(self) -> Result<Vec<u8>, Error> {
        let is_repeat = self.is_repeat;
        let reply = match Denial::of(&self.bound.outcome) {
            Some(denial) => Err(denial.into()),
            None if freed_by(&self.bound.outcome).is_some() => Err(Error::from(&Failure::Expired)),
            None => self.answer().map_err(|failure| Error::from(&failure)),
        };
        reply.map_err(|error| if is_repeat { in_doubt(error) } else { error })
    }
}

impl Gateway {
    /// Sends an envelope unchanged, and again if its session has lost it or could not be opened.
    pub(crate) async fn relay(&self, sealed: Sealed, until: Instant) -> Result<Exchange, Error> {
        if let Content::Call { command, .. } = &sealed.envelope.content {
            self.check_size(command.len(), None).await?;
        }
        let (mut is_repeat, mut pauses) = (false, Pauses::until(until));
        let began = Instant::now();
        // Only the key of a signed envelope is sure to outlast all its copies.
        let is_repeatable = || match sealed.envelope.sender {
            Sender::Client => has_key(&sealed.envelope) && may_repeat(began.elapsed(), self.sessions.kept),
            _ => true,
        };
        let error = loop {
            let Some(place) = self.state().windows.take_for(&sealed.envelope) else {
                break Code::Busy.because(FULL);
            };
            let outcome = Taken { gateway: self, place }.send(&sealed, until).await;
            let is_lost = is_lost(&outcome) && is_repeatable();
            is_repeat |= is_lost && has_key(&sealed.envelope);
            match outcome {
                Ok(bound) => {
                    self.room_for_reply(encoded_len(&bound.outcome), left(until)).await?;
                    return Ok(Exchange { envelope: sealed.envelope, bound, is_repeat });
                }
                Err(failure) => {
                    let may_pass = is_lost || failure == Failure::Refused(Refusal::Full);
                    if !may_pass || !pauses.wait().await {
                        break Error::from(&failure);
                    }
                }
            }
        };
        Err(if is_repeat { in_doubt(error) } else { error })
    }

    /// Seals an envelope, with the `key` of its sender, and sends it until its outcome is final.
    pub(crate) async fn ask(
        &self,
        mut envelope: Envelope,
        key: Option<&IdentityKey>,
        until: Instant,
    ) -> Result<Exchange, Error> {
        let (mut is_repeat, mut pauses) = (false, Pauses::until(until));
        loop {
            let sealed = match key {
                Some(key) => envelope.seal(key),
                None => envelope.unsigned(),
            };
            let relayed = self.relay(sealed, until).await;
            let mut exchange = relayed.map_err(|error| if is_repeat { in_doubt(error) } else { error })?;
            let (freed, is_early) =
                (freed_by(&exchange.bound.outcome), exchange.denial() == Some(Reason::Later));
            is_repeat |= exchange.is_repeat || (is_early && has_key(&exchange.envelope));
            exchange.is_repeat = is_repeat;
            if !(is_early || freed.is_some()) || !pauses.wait().await {
                return Ok(exchange);
            }
            envelope = exchange.envelope;
            if let Content::Call { once: Some(once), .. } = &mut envelope.content {
                once.replaces = freed.or(once.replaces);
            }
        }
    }
}

/// The envelope in which a client sends `command` with its own rights, and asks for a proof.
#[must_use]
pub fn client_question(service: ServiceId, command: Vec<u8>) -> Envelope {
    let content = Content::Call { once: None, command };
    Envelope { wants_proof: true, ..question(service, Sender::Client, content, Instant::now()) }
}

/// A new envelope for a call that ends at `until`.
pub(crate) fn question(service: ServiceId, sender: Sender, content: Content, until: Instant) -> Envelope {
    let nonce = *random().first_chunk().expect("a seed is longer");
    let not_after = from_now(left(until).min(LIFE_MAX) + SKEW);
    Envelope { service, sender, nonce, not_after, wants_proof: false, content }
}

pub(crate) fn random() -> [u8; 32] {
    system_seed().expect("the system has given random bytes to the client")
}

pub(crate) fn from_now(time: Duration) -> Timestamp {
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + time;
    Timestamp(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

pub(crate) fn left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

/// Hanging up does not cancel a command, so it must not free the places of the call either.
pub(crate) async fn detached<T: Send + 'static>(
    call: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    tokio::spawn(call).await.unwrap_or_else(|_| Err(Error::from(&Failure::Abandoned)))
}

/// A place in a window, until it is dropped.
struct Taken<'a> {
    gateway: &'a Gateway,
    place: Place,
}

impl Taken<'_> {
    async fn send(self, sealed: &Sealed, until: Instant) -> Result<Bound, Failure> {
        let bound = self.gateway.sessions.client(self.place.session).relay(sealed, left(until)).await?;
        // A contact may refuse without a slot, which does not make the verb a read.
        if matches!((&sealed.envelope.content, &bound.outcome), (Content::Call { .. }, Outcome::Answer(_))) {
            self.gateway.state().windows.note_reply(self.place, bound.proof.slot());
        }
        Ok(bound)
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.gateway.state().windows.release(self.place);
    }
}

struct Pauses {
    next: Duration,
    until: Instant,
}

impl Pauses {
    /// A repeat after [`LIFE_MAX`] could find its key expired.
    fn until(until: Instant) -> Pauses {
        Pauses { next: PAUSE_MIN, until: until.min(Instant::now() + LIFE_MAX) }
    }

    /// Returns `false` at once if no time would remain for a repeat.
    async fn wait(&mut self) -> bool {
        let has_time = self.next * 2 < left(self.until);
        if has_time {
            sleep(self.next).await;
            self.next = PAUSE_MAX.min(self.next * 2);
        }
        has_time
    }
}

fn has_key(envelope: &Envelope) -> bool {
    matches!(envelope.content, Content::Call { once: Some(_), .. })
}

/// Most codes promise that the command did not run, which holds only for the last copy.
fn in_doubt(error: Error) -> Error {
    if matches!(error.code, Code::Fault | Code::KeyReused) {
        error
    } else {
        Code::Unknown.because(error.text)
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;
    use smr_wire::client::EXPIRED;
    use smr_wire::{ReplyProof, Slot};

    use super::*;

    #[test]
    fn the_refusal_of_a_repeat_does_not_promise_that_the_call_has_not_run() {
        let envelope = client_question(ServiceId(Digest::default()), Vec::new());
        for (outcome, codes) in [
            (Outcome::Fault(EXPIRED.into()), [Code::Expired, Code::Unknown]),
            (Reason::SignedOut.because("").into(), [Code::Unauthorized, Code::Unknown]),
            (Reason::Lost.because("").into(), [Code::Unknown; 2]),
            (Outcome::Fault("it panicked".into()), [Code::Fault; 2]),
        ] {
            let bound =
                Bound { question: envelope.digest(), outcome, proof: ReplyProof::Channel { slot: Slot(1) } };
            let reply =
                |is_repeat| Exchange { envelope: envelope.clone(), bound: bound.clone(), is_repeat }.reply();
            assert_eq!([false, true].map(|is_repeat| reply(is_repeat).unwrap_err().code), codes);
        }
    }
}
