//! Votes of `lanes`, and the certificates made of them.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, Signature};
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, View};

use crate::decision::{self, Decides};
use crate::refused::Refused;
use crate::trusted_core::{ITEMS_MAX, Item, Scope};
use crate::verified::Rules;

/// Votes of one replica in one view, with one signature of its core. A certificate contains the whole
/// endorsement, even if it needs one vote only.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Endorsement {
    pub view: View,
    /// In ascending order of slots; at most [`ITEMS_MAX`].
    pub items: Vec<Item>,
    /// The core's signature. `None` if machines may only crash, because the channel proves enough then.
    pub signature: Option<Signature>,
}

impl Endorsement {
    /// Whether it contains a vote for `digest` in `slot`.
    pub fn covers(&self, slot: Slot, digest: &Digest) -> bool {
        self.items.iter().any(|item| item.slot == slot && item.digest == *digest)
    }

    /// Checks that it comes from `author`.
    pub fn check(&self, author: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused> {
        let ascending = self.items.windows(2).all(|pair| pair[0].slot < pair[1].slot);
        if self.items.is_empty() || self.items.len() > ITEMS_MAX || !ascending {
            return Err(Refused::Shape);
        }
        match (&self.signature, rules.group.model) {
            (None, FaultModel::Crash) => Ok(()),
            (Some(signature), FaultModel::Hybrid) => {
                let scope = scope(author, rules);
                check_core(&scope, &scope.endorse(self.view, &self.items), signature, rules)
            }
            _ => Err(Refused::Signature),
        }
    }
}

/// The context in the statements of `author`'s core.
pub(super) fn scope<'a>(author: ReplicaId, rules: &Rules<'a>) -> Scope<'a> {
    Scope { group: rules.group, window_slots: rules.config.window_slots, replica: author }
}

/// Checks the signature of the core of `scope`.
pub(super) fn check_core(
    scope: &Scope<'_>,
    statement: &Digest,
    signature: &Signature,
    rules: &Rules<'_>,
) -> Result<(), Refused> {
    let signed = scope.key().is_some_and(|key| rules.verifier.verify(key, statement, signature));
    if signed { Ok(()) } else { Err(Refused::Signature) }
}

/// A quorum of votes for one batch in one slot and view, which decides the slot.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Certificate {
    pub view: View,
    pub item: Item,
    /// Exactly a quorum, in ascending order of author.
    pub votes: Vec<(ReplicaId, Arc<Endorsement>)>,
}

impl Decides for Certificate {
    fn slot(&self) -> Slot {
        self.item.slot
    }

    fn digest(&self) -> Digest {
        self.item.digest
    }

    fn check_decides(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let distinct = self.votes.windows(2).all(|pair| pair[0].0 < pair[1].0);
        let for_it = self.votes.iter().all(|(author, vote)| {
            rules.group.contains(*author)
                && vote.view == self.view
                && vote.covers(self.item.slot, &self.item.digest)
        });
        if self.votes.len() != rules.group.quorum() || !distinct || !for_it {
            return Err(Refused::Certificate);
        }
        self.votes.iter().try_for_each(|(author, vote)| vote.check(*author, rules))
    }
}

pub type Decision = decision::Decision<Certificate>;

/// Proves that all slots up to one are decided.
pub type PrefixProof = decision::PrefixProof<Certificate>;
