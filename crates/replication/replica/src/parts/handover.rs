//! A planned replacement. The *leaver* votes up to the barrier, and its *successor* after it. So their number
//! always stands for a replica with the state and a share, and the service survives f other failures.
//!
//! ```text
//!   paired --> the successor gets the leaver's share, and copies each stable checkpoint
//!   order --> barrier: the leaver halts, and still serves its state and its log
//!   the successor fetches the last changes, votes, and deals the leaver's share --> resharing ends
//! ```
//!
//! - Each knows the other as the peer with its own number. No vote passes that link.
//! - The successor believes nothing: states are certified, and a share has a public key.
//! - The share stays in memory, and is erased with the others of its epoch. Until then both replicas count as
//!   one member: an intruder in either has that share.

use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::trusted_core::PresentShare;
use smr_crypto::PublicKey;
use smr_crypto::threshold::{GroupKey, KeyShare};
use smr_genesis::membership::pairing::{Inherited, Pairing};
use smr_wire::client::Contact;
use smr_wire::{ConfigurationNumber, Slot};

use super::context::Context;
use super::health::Health;
use super::keys::Keys;
use crate::checkpoints::transfer::Transfer;
use crate::interface::message::{Incoming, PeerMessage};
use crate::state::snapshot::Snapshot;

/// The part of this replica in a planned replacement.
#[derive(Clone, Debug, Default)]
pub(crate) enum Handover {
    #[default]
    None,
    /// With the slot of the successor's first copy, once it has one.
    Leaver(Pairing, Option<Slot>),
    Successor(Pairing, Copying),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Copying {
    inherited: Inherited,
    /// Unchecked, until the replica has a state.
    share: Option<Arc<KeyShare>>,
    /// The slot of the last copy, which may not be stored yet.
    fetched: Slot,
}

impl Handover {
    pub(crate) fn partner(&self) -> Option<&Contact> {
        match self {
            Handover::None => None,
            Handover::Leaver(pairing, _) => Some(&pairing.successor),
            Handover::Successor(pairing, _) => Some(&pairing.leaver),
        }
    }

    pub(crate) fn report(&self) -> (Option<Pairing>, Inherited) {
        match self {
            Handover::None => (None, Inherited::default()),
            Handover::Leaver(pairing, _) => (Some(pairing.clone()), Inherited::default()),
            Handover::Successor(pairing, copying) => (Some(pairing.clone()), copying.inherited),
        }
    }

    /// Gives up the leaver's share. Returns it if it is the one with this index in `key`.
    pub(crate) fn take_share(&mut self, index: u16, key: &GroupKey) -> Option<Arc<KeyShare>> {
        let Handover::Successor(_, copying) = self else { return None };
        let public = key.share_keys.get(usize::from(index));
        copying.share.take().filter(|share| share.index() == index && public == Some(&share.public()))
    }

    /// A member that enters another configuration was not replaced. Its next share is for no successor.
    pub(crate) fn stay(&mut self) {
        if let Handover::Leaver(..) = self {
            *self = Handover::None;
        }
    }

    /// The slot of the last copy, while this replica is a successor without a state.
    pub(crate) fn copied(&self, keys: &Keys) -> Option<Slot> {
        match self {
            Handover::Successor(_, copying) if keys.present().is_none() => Some(copying.fetched),
            _ => None,
        }
    }

    /// Whether a fetched state is from before the configuration of this successor.
    pub(crate) fn is_copy(&self, image: &Snapshot, keys: &Keys, cx: &Context) -> bool {
        let (me, identity) = (cx.local.me, cx.secrets.identity.public());
        self.copied(keys).is_some()
            && image.read().is_ok_and(|(system, _)| !system.configurations.current().names(me, &identity))
    }

    /// Takes the role that `pairing` gives to the channel key `own`.
    pub(crate) fn pair(&mut self, pairing: Pairing, own: Option<PublicKey>, keys: &Keys, cx: &Context) {
        let is_current = pairing.configuration == cx.local.group.configuration;
        *self = match std::mem::take(&mut *self) {
            _ if own == Some(pairing.leaver.key) && is_current => Handover::Leaver(pairing, None),
            before if own != Some(pairing.successor.key) || !keys.makes_shares(cx) => before,
            Handover::Successor(before, mut copying) => {
                // The members may have new shares by now.
                copying.inherited.has_share &= before.configuration == pairing.configuration;
                Handover::Successor(pairing, copying)
            }
            Handover::None | Handover::Leaver(..) => Handover::Successor(pairing, Copying::default()),
        };
    }

    /// Handles a message of the partner, as far as the handover alone can.
    pub(crate) fn hear(
        &mut self,
        incoming: Incoming,
        health: &Health,
        keys: &Keys,
        cx: &mut Context,
    ) -> Option<Reaction> {
        use PeerMessage as M;
        let Incoming::Peer(message) = incoming else { return None };
        let (me, message) = message.into_parts();
        let knows_end = cx.system.configurations.barrier().is_some() || cx.is_at_the_end();
        match (&mut *self, message) {
            (Handover::Leaver(..), M::KeyShareQuery) => {
                if let Some(share) = keys.present().and_then(|held| held.share.clone()) {
                    cx.send(me, M::KeyShare(PresentShare(share)));
                }
            }
            (Handover::Leaver(_, first @ None), M::StateQuery { above, begun }) if above > Slot(0) => {
                *first = Some(above);
                return Some(Reaction::FirstQuery { above, begun });
            }
            // The others have closed their links before this replica had their last votes.
            (Handover::Leaver(pairing, _), M::Moved(opening))
                if knows_end && opening.checkpoint.slot >= cx.system.slot && !health.is_halted() =>
            {
                return Some(Reaction::Leave(pairing.configuration.next()));
            }
            (
                Handover::Leaver(..),
                message @ (M::StateQuery { .. }
                | M::LeavesQuery { .. }
                | M::ListsQuery { .. }
                | M::ChunksQuery { .. }),
            )
            | (
                Handover::Successor(..),
                message @ (M::StateOffer(_) | M::Leaves { .. } | M::Lists { .. } | M::Chunks { .. }),
            ) => return Some(Reaction::Forward(message)),
            (Handover::Successor(_, copying), M::KeyShare(PresentShare(share))) => {
                (copying.share, copying.inherited.has_share) = (Some(share), true);
                return Some(Reaction::Inherit);
            }
            (Handover::Successor(..), M::Moved(_)) => return Some(Reaction::SeekCopy),
            _ => {}
        }
        None
    }

    /// Notes the progress, and asks for the share again. Returns whether this replica is a successor.
    pub(crate) fn continue_inheriting(&mut self, transfer: &Transfer, cx: &mut Context) -> bool {
        let me = cx.local.me;
        let Handover::Successor(_, copying) = &mut *self else { return false };
        let (sections, _) = transfer.progress().unwrap_or_default();
        copying.inherited.sections = copying.inherited.sections.max(sections);
        if !copying.inherited.has_share {
            cx.send(me, PeerMessage::KeyShareQuery);
        }
        true
    }

    pub(crate) fn end_handover(&mut self) {
        *self = Handover::None;
    }

    pub(crate) fn note_copy(&mut self, certificate: &CheckpointCertificate, image: &Snapshot) {
        if let Handover::Successor(_, copying) = &mut *self {
            copying.fetched = certificate.checkpoint.slot;
            copying.inherited.is_large = image.bytes() > Inherited::SMALL_BYTES_MAX;
        }
    }

    /// Returns whether the snapshot after `slot` is the copy that was fetched last.
    pub(crate) fn count_copy(&mut self, slot: Slot) -> bool {
        if let Handover::Successor(_, Copying { inherited, fetched, .. }) = &mut *self
            && *fetched == slot
        {
            *inherited = Inherited { copies: inherited.copies + 1, slot, sections: 0, ..*inherited };
            return true;
        }
        false
    }

    /// Forgets the copy that was fetched last, and returns the slot of the one on disk.
    pub(crate) fn drop_copy(&mut self) -> Option<Slot> {
        let Handover::Successor(_, copying) = &mut *self else { return None };
        copying.fetched = copying.inherited.slot;
        Some(copying.fetched)
    }
}

/// What a message of the partner requires of the replica.
pub(crate) enum Reaction {
    /// Handle it like the message of a peer.
    Forward(PeerMessage),
    /// Answer the successor's first query for a state later than its copy.
    FirstQuery { above: Slot, begun: Option<Slot> },
    /// Halt: the successor has entered this configuration.
    Leave(ConfigurationNumber),
    /// Take the leaver's share.
    Inherit,
    /// Fetch a later state from the leaver.
    SeekCopy,
}
