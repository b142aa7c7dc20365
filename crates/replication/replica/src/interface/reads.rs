//! What a contact and its peers exchange for reads without a slot, where machines may lie.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::verified::Rules;
use smr_consensus::{Entry, Refused};
use smr_crypto::{Digest, Signature, merkle};
use smr_wire::cosigned::ReadRequest;
use smr_wire::{ConfigurationNumber, ReplicaId, Request, RequestNumber, SessionId, Slot};

use crate::replies::waiting::ConnectionId;

/// Most commands in a batch, and most tickets in an answer.
pub const COMMANDS_MAX: usize = 1024;

/// Most bytes of a command that needs no slot. With `waiting_max`, it limits the memory of waiting reads.
pub(crate) const READ_BYTES_MAX: u32 = 4 << 10;

/// Whether the client asks for the state of its contact, without a quorum. Such a request passes the limits
/// of waiting ones, so it has one short command. Any other counts as a request of an unknown session.
#[must_use]
pub fn is_stale_read(request: &Request) -> bool {
    let mut commands = request.call.commands();
    let (Some((session, command)), None) = (commands.next(), commands.next()) else { return false };
    session.0 >> 56 == SessionId::STALE_MARK && command.bytes.len() <= READ_BYTES_MAX as usize
}

/// Requests whose answers the receiver is asked to sign.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ReadBatch {
    pub configuration: ConfigurationNumber,
    /// The contact's read index. Signers wait for it too, so that most of them read the same state and time.
    pub floor: Slot,
    /// Whether the check of this message verifies the signatures of the clients. Otherwise a signer answers
    /// only the reads at rest of a built-in application.
    pub is_verified: bool,
    /// Each with the contact's number for it.
    pub requests: Vec<(u64, Entry)>,
}

impl ReadBatch {
    pub(crate) fn verify(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let entries = || self.requests.iter().map(|(_, entry)| entry);
        if entries().map(Entry::commands).sum::<u64>() > COMMANDS_MAX as u64
            || entries().map(Entry::bytes).sum::<usize>() > rules.batch_limits().bytes_max
        {
            return Err(Refused::BatchLimit);
        }
        if entries().any(|entry| entry.commands() == 0) {
            return Err(Refused::Shape);
        }
        if !self.is_verified {
            return entries().try_for_each(|entry| entry.check_form(rules.group));
        }
        let claims = entries().map(|entry| entry.claim(rules.group)).collect::<Result<Vec<_>, _>>()?;
        if rules.verifier.verify_all(&claims) { Ok(()) } else { Err(Refused::Signature) }
    }
}

/// The digests of the sender's answers from the state after `slot`. They may belong to several batches.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ReadLeaves {
    pub slot: Slot,
    pub leaves: Vec<(Ticket, Digest)>,
    /// Of the sender's reply key, over the root of their [`tree`].
    pub signature: Signature,
}

pub fn tree(leaves: &[(Ticket, Digest)]) -> merkle::Tree {
    merkle::Tree::new(leaves.iter().map(|(_, leaf)| *leaf).collect())
}

/// Names a command among those of a contact.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Ticket {
    pub request: u64,
    pub command: RequestNumber,
}

pub(crate) fn check_count<T>(tickets: &[T]) -> Result<(), Refused> {
    if (1..=COMMANDS_MAX).contains(&tickets.len()) { Ok(()) } else { Err(Refused::Shape) }
}

/// The party that waits for the answers to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Asker {
    /// It believes this replica.
    Client(ConnectionId),
    /// It gathers signatures, and may be this replica.
    Contact(Asked),
}

impl Asker {
    pub fn contact(&self) -> Option<ReplicaId> {
        if let Asker::Contact(asked) = self { Some(asked.contact) } else { None }
    }
}

/// A request of a [`ReadBatch`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Asked {
    pub(crate) contact: ReplicaId,
    pub(crate) configuration: ConfigurationNumber,
    pub(crate) number: u64,
    pub(crate) digest: ReadRequest,
}

impl Asked {
    pub(crate) fn ticket(&self, command: RequestNumber) -> Ticket {
        Ticket { request: self.number, command }
    }
}
