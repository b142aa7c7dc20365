//! The part of an outline that all voting engines share. See `outline` of each engine.

use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

use super::{EngineState, VotingEngine};

/// The shared state without votes, with outlines `O` of open slots and `D` of decisions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BasisOutline<O, D> {
    pub view: View,
    pub installed: bool,
    /// Open slots with any state, in order.
    pub places: Vec<(Slot, O)>,
    pub log: Vec<D>,
    pub log_base: Slot,
    /// The last stable checkpoint and the one before.
    pub stable: (Slot, Slot),
    /// The last executed slot, and the last one with signed replies.
    pub executed: (Slot, Slot),
    /// Waiting entries, oldest first, and whether each is in an open proposal.
    pub waiting: Vec<(Digest, bool)>,
    /// The lowest view that each replica accepts, by its view-change vote.
    pub view_votes: Vec<(ReplicaId, View)>,
}

impl<E: VotingEngine> EngineState<E> {
    /// The shared part as plain data. The functions make the outlines of open slots and of decisions.
    pub fn outline<O: Default + PartialEq, D>(
        &self,
        place: impl Fn(&E::OpenSlot) -> O,
        decided: impl Fn(&E::Certificate) -> D,
    ) -> BasisOutline<O, D> {
        // All fields are named, so a new field does not compile until it is added here or left out on
        // purpose.
        let EngineState {
            local: _,
            config: _,
            clock: _,
            effects: _,
            view,
            installed,
            ledger,
            pool,
            view_change_votes,
            backoff: _,
            catch_up: _,
            request_timer: _,
            distance: _,
            opens_for_full_batch: _,
            gathering: _,
            spacing: _,
            presence: _,
            absences: _,
            consents: _,
            turnaround: _,
            gathered: _,
            decided_at_tick: _,
        } = self;
        let places = ledger.window.iter().map(|(slot, state)| (slot, place(state)));
        let log = &ledger.log;
        BasisOutline {
            view: *view,
            installed: *installed,
            places: places.filter(|(_, outline)| *outline != O::default()).collect(),
            log: log.after(log.base()).map(|(_, (_, certificate))| decided(certificate)).collect(),
            log_base: log.base(),
            stable: ledger.checkpoints(),
            executed: (ledger.executed(), ledger.settled()),
            waiting: pool.outline(),
            view_votes: view_change_votes.view_votes().collect(),
        }
    }
}
