//! A clock and a lock around [`Usage`], and the users behind the keys that sign.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use smr_crypto::PublicKey;
use smr_wire::Outcome;
use smr_wire::web::{Content, Sender, Standing};

use super::limits::{BLOCK_BYTES, Limits, Party, Resource, Usage};
use super::recent::Recent;
use crate::envelopes::Exchange;
use crate::error::Error;

/// Clones share the counts.
#[derive(Clone)]
pub(super) struct Meter(Arc<Mutex<Counts>>);

struct Counts {
    usage: Usage,
    users: Recent<PublicKey, Party>,
    began: Instant,
}

impl Meter {
    pub(super) fn new(limits: Limits) -> Meter {
        let counts = Counts { usage: Usage::new(limits), users: Recent::default(), began: Instant::now() };
        Meter(Arc::new(Mutex::new(counts)))
    }

    pub(super) fn take(&self, party: Party, resource: Resource) -> Result<Permit, Error> {
        let mut counts = self.counts();
        let now = counts.began.elapsed();
        counts.usage.take(party, resource, now)?;
        Ok(Permit { meter: self.clone(), party, resource })
    }

    /// For a caller that has shown to have the private `key`. A call beyond the user's limit does not count
    /// for the service.
    pub(super) fn call(&self, key: PublicKey) -> Result<Vec<Permit>, Error> {
        let user = self.counts().users.get(key).copied();
        let mut permits = vec![self.take(user.unwrap_or(Party::User(key)), Resource::Call)?];
        match user {
            Some(_) => permits.push(self.take(Party::All, Resource::Call)?),
            None => permits.extend(self.call_of_stranger()?),
        }
        Ok(permits)
    }

    /// For a caller that is not known to be a user. Any key can claim to have a login.
    pub(super) fn call_of_stranger(&self) -> Result<[Permit; 2], Error> {
        Ok([self.take(Party::Strangers, Resource::Call)?, self.take(Party::All, Resource::Call)?])
    }

    pub(super) fn stream(&self, address: Party, key: PublicKey) -> Result<[Permit; 2], Error> {
        Ok([self.take(address, Resource::Stream)?, self.take(self.user(key), Resource::Stream)?])
    }

    pub(super) fn bytes(&self, address: Party, length: usize) -> Result<Vec<Permit>, Error> {
        (0..length / BLOCK_BYTES).map(|_| self.take(address, Resource::Block)).collect()
    }

    /// Learns the user of a key from its standing, or from the answer to a call that it has one.
    pub(super) fn note(&self, Exchange { envelope, bound, .. }: &Exchange) {
        let (Sender::Login(key) | Sender::ApiKey(key), Outcome::Answer(reply)) =
            (envelope.sender, &bound.outcome)
        else {
            return;
        };
        if matches!(envelope.content, Content::Call { .. }) {
            self.counts().users.get_or(key, || Party::User(key));
        } else if let Ok(Standing { user: Some(user), .. }) = borsh::from_slice(reply) {
            *self.counts().users.get_or(key, || Party::User(key)) = Party::User(user.identity.id().0);
        }
    }

    fn user(&self, key: PublicKey) -> Party {
        self.counts().users.get(key).map_or(Party::User(key), |user| *user)
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts until it is dropped.
pub(super) struct Permit {
    meter: Meter,
    party: Party,
    resource: Resource,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.meter.counts().usage.release(self.party, self.resource);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::public::limits::STRANGER_CALLS_MAX;

    #[test]
    fn strangers_leave_room_for_a_known_user() {
        let key = |number: u32| PublicKey(smr_crypto::Digest::plain(&[&number.to_le_bytes()]).0);
        for (limits, admitted) in [
            (Limits::default(), STRANGER_CALLS_MAX as usize),
            (Limits { service_rate: 8, ..Limits::default() }, 12),
        ] {
            let meter = Meter::new(limits);
            meter.counts().users.get_or(key(0), || Party::User(key(0)));
            let held = Vec::from_iter((1..2000).map_while(|number| meter.call(key(number)).ok()));
            assert!((admitted..admitted + 4).contains(&held.len()), "{}", held.len());
            assert!(meter.call(key(0)).is_ok());
        }
    }
}
