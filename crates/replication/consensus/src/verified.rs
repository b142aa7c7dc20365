//! Messages enter an engine only as `Verified<M>`, and only a check against the group makes one.

use smr_crypto::{Digest, Signature, Verifier};
use smr_wire::{ConfigurationNumber, ReplicaId};

use crate::batch::BatchLimits;
use crate::config::Config;
use crate::group::Group;
use crate::refused::Refused;

/// A message with valid signatures and limits for the current configuration, and the member that sent it over
/// its authenticated channel.
#[derive(Clone, Debug)]
pub struct Verified<M> {
    from: ReplicaId,
    configuration: ConfigurationNumber,
    message: M,
}

impl<M: Verify> Verified<M> {
    /// Checks `message` from `from`. This verifies signatures, so it is slow. It may run on any thread.
    pub fn check(from: ReplicaId, message: M, rules: &Rules<'_>) -> Result<Verified<M>, Refused> {
        if !rules.group.contains(from) {
            return Err(Refused::Stranger);
        }
        message.verify(from, rules)?;
        Ok(Verified { from, configuration: rules.group.configuration, message })
    }
}

impl<M> Verified<M> {
    /// The configuration for which the message was checked.
    pub fn configuration(&self) -> ConfigurationNumber {
        self.configuration
    }

    pub fn sender(&self) -> ReplicaId {
        self.from
    }

    pub fn message(&self) -> &M {
        &self.message
    }

    pub fn into_parts(self) -> (ReplicaId, M) {
        (self.from, self.message)
    }

    /// Converts the message to another type that holds the same content, as between an engine's messages and
    /// the registry's. Private to the crate, because the result is not checked again.
    pub(crate) fn rewrap<N>(self, wrap: impl FnOnce(M) -> Option<N>) -> Option<Verified<N>> {
        let (from, configuration) = (self.from, self.configuration);
        wrap(self.message).map(|message| Verified { from, configuration, message })
    }
}

/// The facts that a message is checked against.
#[derive(Clone, Copy, Debug)]
pub struct Rules<'a> {
    pub group: &'a Group,
    pub config: &'a Config,
    pub verifier: &'a Verifier,
}

impl Rules<'_> {
    pub fn batch_limits(&self) -> BatchLimits {
        self.config.batch_limits()
    }

    /// Checks that `author` signed `statement`.
    pub fn signed(
        &self,
        author: ReplicaId,
        statement: &Digest,
        signature: &Signature,
    ) -> Result<(), Refused> {
        let is_signed = self.group.signed_by(author, statement, signature, self.verifier);
        if is_signed { Ok(()) } else { Err(Refused::Signature) }
    }
}

pub trait Verify {
    /// Checks signatures, certificates and limits.
    fn verify(&self, from: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused>;

    /// Whether the answer may be much larger than the message. That includes `SyncMessage::Status`: a replica
    /// that reports a missed view is sent its beginning. Correct replicas repeat such messages.
    fn asks_for_much(&self) -> bool;
}
