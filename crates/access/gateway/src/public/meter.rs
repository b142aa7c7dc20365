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
    pub(super) fn call(&self, key: PublicKey) -> Result<[Permit; 2], Error> {
        Ok([self.take(self.user(key), Resource::Call)?, self.take(Party::All, Resource::Call)?])
    }

    pub(super) fn stream(&self, address: Party, key: PublicKey) -> Result<[Permit; 2], Error> {
        Ok([self.take(address, Resource::Stream)?, self.take(self.user(key), Resource::Stream)?])
    }

    pub(super) fn bytes(&self, address: Party, length: usize) -> Result<Vec<Permit>, Error> {
        (0..length / BLOCK_BYTES).map(|_| self.take(address, Resource::Block)).collect()
    }

    /// Learns the user of a key from its standing.
    pub(super) fn note(&self, Exchange { envelope, bound, .. }: &Exchange) {
        if !matches!(envelope.content, Content::Call { .. })
            && let Sender::Login(key) | Sender::ApiKey(key) = envelope.sender
            && let Outcome::Answer(reply) = &bound.outcome
            && let Ok(Standing { user: Some(user), .. }) = borsh::from_slice(reply)
        {
            self.counts().users.get_or(key, || Party::User(user.identity.id().0));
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
