//! Resuming after a crash from stored records.
//!
//! If trusted cores remember the votes, a core starts empty with its replica. Such a replica restores its
//! decisions, but no votes. It does not vote until a configuration names its new core.

use std::sync::Arc;

use smr_wire::View;
use smr_wire::client::FaultModel;

use super::beginning::{Ground, ViewCertificate};
use super::{Endorsement, Lanes};
use crate::batch::Batch;
use crate::record::{FOREIGN, Record, Unfit, Vote};
use crate::state::{OpenSlot as _, RecordOf};
use crate::trusted_core::{Item, Operation};

impl Lanes {
    pub(super) fn take_up(&mut self, record: RecordOf<Lanes>) -> Result<(), Unfit> {
        match record {
            Record::Sealed(seal) if self.state.local.group.model == FaultModel::Hybrid => {
                self.state.ledger.seal(seal);
                self.state.local.votes = false;
            }
            _ if !self.state.local.group.is_bound_by_disk() => {}
            Record::Entered { view, view_votes } => {
                self.state.resume_view_votes(view_votes);
                self.resume_on_the_way(view);
            }
            Record::Begins(view) if view <= self.registers.begun() => {}
            Record::Begins(view) => {
                self.raise_floor(view);
                let digest = smr_crypto::Digest::default();
                self.registers.apply(&Operation::Begin { view, digest }).map_err(|_| CORE)?;
            }
            Record::ProposesAhead(view) => self.ahead.resume(view),
            Record::Began(certificate) => self.resume_in(certificate),
            Record::Voted(vote) => return self.resume_voted(*vote),
            Record::Held { slot, batch } => {
                if let Some(place) = self.state.ledger.window.entry(slot) {
                    place.fetched.push(batch);
                }
            }
            Record::Prepared(_)
            | Record::Sealed(_)
            | Record::Reached(_)
            | Record::Executed(_)
            | Record::Retracted { .. }
            | Record::Decided { .. } => {
                return Err(FOREIGN);
            }
        }
        Ok(())
    }

    fn resume_on_the_way(&mut self, view: View) {
        // Standing records are written again from time to time.
        if view <= self.state.view {
            return;
        }
        self.raise_floor(view);
        (self.state.view, self.state.installed) = (view, false);
    }

    fn resume_in(&mut self, certificate: ViewCertificate) {
        let view = certificate.beginning.view;
        if self.state.has_begun(view) {
            self.begun.insert(view, certificate);
            return;
        }
        self.raise_floor(view);
        (self.state.view, self.state.installed) = (view, true);
        self.beginning = certificate.beginning.clone();
        self.begun.insert(view, certificate);
        self.proposed = self.beginning.bound();
        self.seen = self.beginning.bound();
    }

    fn raise_floor(&mut self, view: View) {
        if self.registers.floor() < view {
            let left = self.registers.apply(&Operation::Leave { to: view });
            assert!(left.is_ok(), "the new floor is higher, as checked above");
        }
    }

    fn resume_voted(&mut self, vote: Vote<Ground>) -> Result<(), Unfit> {
        let Vote { ballot, batch, ground } = vote;
        let (me, view) = (self.state.local.me, ballot.view);
        let item = Item { slot: ballot.slot, digest: ballot.digest };
        if item.slot <= self.decided() {
            return Ok(());
        }
        // A replica enters a view before it votes there. The record of that may be deleted already, and its
        // replacement comes later.
        self.raise_floor(view);
        self.registers.apply(&Operation::Endorse { view, items: vec![item] }).map_err(|_| CORE)?;
        let Some(place) = self.state.ledger.window.entry(item.slot) else {
            return Err(Unfit("a vote lies beyond the window"));
        };
        let ground = match ground {
            Ground::Proposed(by, proposal) => Some((by, proposal)),
            Ground::Recovered => None,
        };
        place.accept(view, batch, ground.clone());
        let is_ours = ground.as_ref().is_some_and(|(by, _)| *by == me);
        place.is_ours = is_ours.then_some(view);
        place.ours = Some((view, ground));
        let endorsement = Arc::new(Endorsement { view, items: vec![item], signature: None });
        place.votes.add(me, view, item.digest, endorsement);
        Ok(())
    }

    /// Stores the batches that the next view's beginning names, unless they are stored with a vote. So upon
    /// f+1 acknowledgements, at least one correct replica has each batch for ever.
    pub(super) fn write_down_what_it_names(&mut self) {
        let decided = self.decided();
        let named = self.new_view.iter().flat_map(|(_, beginning)| beginning.items());
        for Item { slot, digest } in named.filter(|item| item.slot > decided) {
            let place = self.state.ledger.window.get(slot);
            let is_kept = place.is_some_and(|place| place.voted_for(&digest));
            if self.state.local.group.is_bound_by_disk()
                && !is_kept
                && digest != Batch::nil().digest()
                && let Some(batch) = self.state.body(slot, &digest)
            {
                self.state.effects.persist(Record::Held { slot, batch });
            }
        }
    }
}

const CORE: Unfit = Unfit("a vote or view that goes back behind another");
