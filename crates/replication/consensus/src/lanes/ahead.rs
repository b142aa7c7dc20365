//! A primary of `paxos` proposes ahead of its disk, so that a slot waits for one sync and not for two in a
//! row.
//!
//! ```text
//!   primary  --Propose--> all    sync --Endorse--> all
//!   backup                       sync --Endorse--> primary
//! ```
//!
//! `Propose` is no vote, so each vote of a quorum is on a disk. But after a crash, the primary may
//! not know its last proposals, and could make another one for the same slot and view. So:
//!
//! 1. Before its first such proposal in a view, the primary stores [`Record::ProposesAhead`].
//! 2. Upon resuming from that record, it proposes nothing more in the view, and resigns.
//!
//! Source: Ongaro, Consensus: Bridging Theory and Practice, 2014, section 10.2.1. A leader of Raft never
//! resumes its term.

use std::sync::Arc;

use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, View};

use super::schedule::Schedule;
use super::{Endorsement, Lanes, Message};
use crate::batch::Batch;
use crate::record::Record;
use crate::trusted_core::Item;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Ahead {
    /// Whether all replicas know `Propose`, and votes wait for a disk.
    is_allowed: bool,
    /// The last view for which [`Record::ProposesAhead`] is stored.
    stored: Option<View>,
    /// The last view whose record the replica found when it resumed.
    forgotten: Option<View>,
}

impl Ahead {
    pub(super) fn allow(&mut self) {
        self.is_allowed = true;
    }

    pub(super) fn resume(&mut self, view: View) {
        self.stored = self.stored.max(Some(view));
        self.forgotten = self.stored;
    }

    /// Whether the replica may have made proposals in `view` that it does not know.
    pub(super) fn has_forgotten(&self, view: View) -> bool {
        self.forgotten == Some(view)
    }

    /// The view of the record that has to outlast older records.
    pub(super) fn stored(&self) -> Option<View> {
        self.stored
    }
}

impl Lanes {
    pub(super) fn is_paxos(&self) -> bool {
        self.schedule == Schedule::Stable && self.state.local.group.model == FaultModel::Crash
    }

    /// Whether proposals leave before the votes for them.
    pub(super) fn proposes_ahead(&self) -> bool {
        self.ahead.is_allowed && self.is_paxos()
    }

    /// Sends proposals. The votes for them must be stored afterwards, since a message waits for all earlier
    /// promises.
    pub(super) fn send_ahead(&mut self, batches: Vec<(Slot, Batch)>) {
        let view = self.state.view;
        if self.ahead.stored.replace(view) != Some(view) {
            self.state.effects.persist(Record::ProposesAhead(view));
        }
        self.state.effects.broadcast(Message::Propose { view, batches });
    }

    pub(super) fn on_propose(&mut self, from: ReplicaId, view: View, batches: Vec<(Slot, Batch)>) {
        for (slot, batch) in batches {
            // The ground of this replica's vote. It does not count as a vote of the proposer.
            let items = vec![Item { slot, digest: batch.digest() }];
            let ground = Arc::new(Endorsement { view, items, signature: None });
            self.on_proposal(from, &ground, slot, batch);
        }
    }
}
