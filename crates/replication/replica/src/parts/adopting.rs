//! This replica's part in an [adoption](crate::adoption).
//!
//! ```text
//!   source: votes --> others: endorse that vote, to the source alone --> source: certifies, and stores
//!     --> others: learn the certificate, and fetch the state if theirs differs
//! ```
//!
//! Only the source has n-f votes, and it shows the certificate once that is on its disk. So a slot has one,
//! even if the source restarts and votes for another state.

use std::collections::BTreeMap;

use smr_exec::host::HostState;
use smr_state::PageReader;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot};

use super::context::Context;
use super::view::View;
use crate::interface::message::PeerMessage;
use crate::interface::vitals::HASHED_BYTES_PER_MS;
use crate::state::system::SystemCommand;

/// How long a replica waits for missing votes or for the source before it offers its own state, in ms.
const WAIT_MS: u64 = 3000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Adopting {
    /// The checkpoints with a source, from the stable one on.
    sources: BTreeMap<Slot, ReplicaId>,
    /// The slots of the last adoption and of the stable checkpoint, and the time waited since they changed.
    waited: ((Slot, Slot), u64),
    /// Unknown until it matters, because the answer costs a read of a snapshot.
    has_own_snapshot: Option<bool>,
}

impl Adopting {
    pub(crate) fn note_checkpoint(&mut self, slot: Slot, source: Option<ReplicaId>) {
        self.sources.extend(source.map(|source| (slot, source)));
    }

    pub(crate) fn has_source(&self, slot: Slot) -> bool {
        self.sources.contains_key(&slot)
    }

    /// Whether this replica votes for its own state after `slot`. A source that has lost its disk may have
    /// certified another one.
    pub(crate) fn votes_for_own(&self, slot: Slot, cx: &Context) -> bool {
        let remembers = cx.local.votes || !cx.local.group.is_bound_by_disk();
        self.sources.get(&slot).is_none_or(|source| *source == cx.local.me && remembers)
    }

    /// Whether the answer to `message` may show a certificate that a restart would lose. Peers repeat it.
    pub(crate) fn withholds_answer(&self, message: &PeerMessage, view: &View) -> bool {
        use PeerMessage::{CheckpointVote, HistoryQuery, StateQuery};
        let (stable, kept) = (view.checkpoints.stable(), view.storage.kept());
        // A replica that has left stores nothing more.
        let is_unstored = kept < stable && !view.health.is_halted() && self.has_source(stable);
        is_unstored && matches!(message, CheckpointVote { .. } | HistoryQuery { .. } | StateQuery { .. })
    }

    /// Offers to be the source if a checkpoint fails because of the program's own snapshot.
    pub(crate) fn offers_own_state(&mut self, view: &View, cx: &mut Context) -> bool {
        let (last, me) = (cx.system.adoption.slot, cx.local.me);
        let is_able = cx.local.group.model == FaultModel::Crash
            && cx.confirms()
            && cx.local.votes
            && !view.confirming.is_outvoted()
            && view.transfer.progress().is_none();
        let fails = |slot: &Slot| match self.sources.get(slot) {
            Some(source) => *source != me,
            None => view.checkpoints.is_disputed(*slot),
        };
        let failing = view.checkpoints.unstable().filter(|slot| is_able && *slot >= last).find(fails);
        let (now, (before, waited_ms)) = ((last, view.checkpoints.stable()), self.waited);
        let waited_ms = if failing.is_some() && now == before { waited_ms + cx.config.repeat_ms } else { 0 };
        self.waited = (now, waited_ms);
        let Some(slot) = failing else { return false };
        let is_hopeless = view.checkpoints.is_split(slot, &cx.local.group)
            || waited_ms >= WAIT_MS + cx.system.size.bytes() / HASHED_BYTES_PER_MS;
        let offers = is_hopeless && self.has_own_snapshot(slot, view);
        if offers {
            view.slots.offer_system(&SystemCommand::Adopt { last }, cx);
        }
        offers
    }

    /// Collections with confirmed changes differ only after a fault of memory, which must not spread.
    fn has_own_snapshot(&mut self, slot: Slot, view: &View) -> bool {
        self.has_own_snapshot = self.has_own_snapshot.or_else(|| {
            let (_, chunks) = view.checkpoints.image(slot)?.read().ok()?;
            Some(PageReader::begin(HostState::read(&chunks).ok()?.1).is_none())
        });
        self.has_own_snapshot == Some(true)
    }

    pub(crate) fn forget_stable_sources(&mut self, view: &View) {
        let stable = view.checkpoints.stable();
        self.sources.retain(|slot, _| *slot >= stable);
    }

    /// The unstable checkpoints with a source that this replica has reached.
    pub(crate) fn awaited_sources(&self, view: &View, cx: &Context) -> Vec<(Slot, ReplicaId)> {
        let later = self.sources.range(view.checkpoints.stable().next()..);
        let reached = later.filter(|(slot, _)| **slot <= cx.system.size.slot());
        reached.map(|(slot, source)| (*slot, *source)).collect()
    }
}
