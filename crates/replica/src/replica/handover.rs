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
use smr_crypto::threshold::{GroupKey, KeyShare};
use smr_wire::Slot;
use smr_wire::client::Contact;

use super::Replica;
use crate::interface::effect::Effect;
use crate::interface::message::{Incoming, PeerMessage};
use crate::interface::status::Halt;
use crate::membership::pairing::{Inherited, Pairing};
use crate::state::snapshot::Snapshot;

/// The part of this replica in a planned replacement.
#[derive(Clone, Debug, Default)]
pub(super) enum Handover {
    #[default]
    None,
    /// With the slot of the successor's first copy, once it has one.
    Leaver(Pairing, Option<Slot>),
    Successor(Pairing, Copying),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Copying {
    inherited: Inherited,
    /// Unchecked, until the replica has a state.
    share: Option<Arc<KeyShare>>,
    /// The slot of the last copy, which may not be stored yet.
    fetched: Slot,
}

impl Handover {
    pub(super) fn partner(&self) -> Option<&Contact> {
        match self {
            Handover::None => None,
            Handover::Leaver(pairing, _) => Some(&pairing.successor),
            Handover::Successor(pairing, _) => Some(&pairing.leaver),
        }
    }

    pub(super) fn report(&self) -> (Option<Pairing>, Inherited) {
        match self {
            Handover::None => (None, Inherited::default()),
            Handover::Leaver(pairing, _) => (Some(pairing.clone()), Inherited::default()),
            Handover::Successor(pairing, copying) => (Some(pairing.clone()), copying.inherited),
        }
    }

    /// Gives up the leaver's share. Returns it if it is the one with this index in `key`.
    pub(super) fn take_share(&mut self, index: u16, key: &GroupKey) -> Option<Arc<KeyShare>> {
        let Handover::Successor(_, copying) = self else { return None };
        let public = key.share_keys.get(usize::from(index));
        copying.share.take().filter(|share| share.index() == index && public == Some(&share.public()))
    }

    /// A member that enters another configuration was not replaced. Its next share is for no successor.
    pub(super) fn stay(&mut self) {
        if let Handover::Leaver(..) = self {
            *self = Handover::None;
        }
    }
}

impl Replica {
    pub(super) fn on_paired(&mut self, pairing: Pairing) {
        let own = self.known_replicas().contacts.get(self.local.me.index()).map(|contact| contact.key);
        let is_current = pairing.configuration == self.local.group.configuration;
        self.handover = match std::mem::take(&mut self.handover) {
            _ if own == Some(pairing.leaver.key) && is_current => Handover::Leaver(pairing, None),
            before if own != Some(pairing.successor.key) || !self.makes_shares() => before,
            Handover::Successor(before, mut copying) => {
                // The members may have new shares by now.
                copying.inherited.has_share &= before.configuration == pairing.configuration;
                Handover::Successor(pairing, copying)
            }
            Handover::None | Handover::Leaver(..) => Handover::Successor(pairing, Copying::default()),
        };
        self.regroup();
        self.tick_handover();
    }

    /// Handles a message from the other replica with this number.
    pub(super) fn on_partner(&mut self, incoming: Incoming) {
        use PeerMessage as M;
        let Incoming::Peer(message) = incoming else { return };
        let (me, message) = message.into_parts();
        let knows_end = self.system.configurations.barrier().is_some() || self.is_at_the_end();
        match (&mut self.handover, message) {
            (Handover::Leaver(..), M::KeyShareQuery) => {
                if let Some(share) = self.keys.present().and_then(|held| held.share.clone()) {
                    self.send(me, M::KeyShare(PresentShare(share)));
                }
            }
            (Handover::Leaver(_, first @ None), M::StateQuery { above, begun }) if above > Slot(0) => {
                *first = Some(above);
                self.make_second_checkpoint(above);
                self.on_peer(me, M::StateQuery { above, begun });
            }
            // The others have closed their links before this replica had their last votes.
            (Handover::Leaver(pairing, _), M::Moved(opening))
                if knows_end && opening.checkpoint.slot >= self.system.slot && self.halted.is_none() =>
            {
                let next = pairing.configuration.next();
                self.halt(Halt::Left(next));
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
            ) => self.on_peer(me, message),
            (Handover::Successor(_, copying), M::KeyShare(PresentShare(share))) => {
                (copying.share, copying.inherited.has_share) = (Some(share), true);
                self.inherit_late();
            }
            (Handover::Successor(..), M::Moved(_)) => self.seek_copy(),
            _ => {}
        }
    }

    /// An idle service would take none; see [`Inherited::needs_second_copy`].
    fn make_second_checkpoint(&mut self, first: Slot) {
        let is_large =
            self.checkpoints.image(first).is_some_and(|it| it.bytes() > Inherited::SMALL_BYTES_MAX);
        if is_large && first == self.checkpoints.stable() {
            self.on_checkpoint_asked(self.clock);
        }
    }

    pub(super) fn tick_handover(&mut self) {
        let me = self.local.me;
        let Handover::Successor(_, copying) = &mut self.handover else { return };
        let (sections, _) = self.transfer.progress().unwrap_or_default();
        copying.inherited.sections = copying.inherited.sections.max(sections);
        if !copying.inherited.has_share {
            self.send(me, PeerMessage::KeyShareQuery);
        }
        self.seek_copy();
        self.show_opening_to_partner();
        if !self.makes_shares() {
            self.handover = Handover::None;
            self.regroup();
        }
    }

    /// Reports to the partner that the successor's configuration has begun.
    pub(super) fn show_opening_to_partner(&mut self) {
        if let Some(opening) = self.transition.opening().filter(|_| self.handover.partner().is_some()) {
            self.send(self.local.me, PeerMessage::Moved(opening.clone()));
        }
    }

    /// The slot of the last copy, while this replica is a successor without a state.
    pub(super) fn copied(&self) -> Option<Slot> {
        match &self.handover {
            Handover::Successor(_, copying) if self.keys.present().is_none() => Some(copying.fetched),
            _ => None,
        }
    }

    /// Asks for a later state, unless one is being fetched or stored.
    fn seek_copy(&mut self) {
        let (_, stored) = self.keeping.kept;
        if let Some(copied) = self.copied().filter(|copied| *copied <= stored)
            && self.restoring.is_none()
            && self.transfer.progress().is_none()
        {
            self.transfer.want(copied.next());
            self.seek_state();
        }
    }

    /// Whether a fetched state is from before the configuration of this successor.
    pub(super) fn is_copy(&self, image: &Snapshot) -> bool {
        let (me, identity) = (self.local.me, self.secrets.identity.public());
        self.copied().is_some()
            && image.read().is_ok_and(|(system, _)| !system.configurations.current().names(me, &identity))
    }

    /// Keeps a state in memory and on disk, so that only its later changes are fetched and written.
    pub(super) fn keep_copy(&mut self, certificate: CheckpointCertificate, image: Snapshot) {
        if let Handover::Successor(_, copying) = &mut self.handover {
            copying.fetched = certificate.checkpoint.slot;
            copying.inherited.is_large = image.bytes() > Inherited::SMALL_BYTES_MAX;
        }
        self.transfer.continue_from(image.sections());
        self.effects.push(Effect::Keep { certificate, image: Arc::new(image) });
    }

    pub(super) fn on_copy_kept(&mut self, slot: Slot) {
        if let Handover::Successor(_, Copying { inherited, fetched, .. }) = &mut self.handover
            && *fetched == slot
        {
            *inherited = Inherited { copies: inherited.copies + 1, slot, sections: 0, ..*inherited };
            self.seek_copy();
        }
    }

    /// Fetches the parts of a copy again that have changed in memory.
    pub(super) fn on_copy_not_kept(&mut self) {
        if let Handover::Successor(_, copying) = &mut self.handover {
            copying.fetched = copying.inherited.slot;
            self.transfer.begin_again(copying.fetched.next());
        }
    }
}
