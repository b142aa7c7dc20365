//! An offline replica whose log arrives in parts, and continues beyond the slot at which it stops. It needs
//! no member's keys, and has no ordering.
//!
//! ```text
//!   state | admitted ... | decided, and read for verdicts ... last | read for verdicts only ...
//!                                                                 \-- checkpoint
//! ```
//!
//! It stays in one configuration. The state at a barrier begins another such replica.

use std::collections::BTreeSet;

use smr_crypto::Digest;
use smr_wire::Slot;

use super::context::Context;
use super::view::View;
use crate::ended::EndedSlot;
use crate::state::programs::Cancelled;

/// Bytes of batches that are read ahead, beside those between two checkpoints. Clients repeat their requests
/// while a verdict is due.
const AHEAD_BYTES: u64 = 64 << 20;

#[derive(Clone, Debug, Default)]
pub(crate) struct Streaming {
    stream: Option<Stream>,
}

impl Streaming {
    /// Whether a verdict on the slots up to the next checkpoint may lie beyond the supplied ones.
    pub(crate) fn wants_slots(&self, view: &View, cx: &Context) -> bool {
        let Some(Stream { arrived, .. }) = &self.stream else { return false };
        let batches =
            view.slots.decided().iter().map(|(_, batch)| batch).chain(arrived.iter().map(|it| &it.batch));
        let bytes_max = cx.config.checkpoint_bytes.saturating_add(AHEAD_BYTES);
        cx.offline.is_some_and(|offline| cx.system.slot < offline.last)
            && ((view.slots.decided().len() + arrived.len()) as u64) < 2 * cx.config.consensus.log_slots_max
            && batches.map(|batch| batch.bytes() as u64).sum::<u64>() < bytes_max
    }

    /// Adds the next slots of a [streaming](crate::Replica::streaming) replica.
    pub(crate) fn supply(&mut self, slots: Vec<EndedSlot>) {
        self.stream.as_mut().expect("the replica streams").arrived.extend(slots);
    }

    /// The program that a release after a stop has named, or its cancellation. It begins with the last
    /// checkpoint, as it did in the service.
    pub(crate) fn succeeding_builds<'a>(&self, view: &View, cx: &'a Context) -> Option<&'a [Digest]> {
        self.stream.as_ref().and(view.releases.other_program(cx))?;
        let (programs, checkpoint) = (&cx.system.programs, view.storage.kept());
        let owes_checkpoint = Cancelled::last(&programs.released).is_some_and(|it| it.slot > checkpoint);
        let continues =
            owes_checkpoint || view.releases.is_switching(cx) || view.releases.resting_state().is_some();
        programs.last().filter(|_| !continues).map(|last| &last.builds[..])
    }

    pub(crate) fn take_arrived(&mut self) -> Vec<EndedSlot> {
        let Some(stream) = &mut self.stream else { return Vec::new() };
        let arrived = std::mem::take(&mut stream.arrived);
        stream.answered.extend(arrived.iter().filter(|it| !it.results.is_empty()).map(|it| it.slot));
        arrived
    }

    pub(crate) fn is_streaming(&self) -> bool {
        self.stream.is_some()
    }

    pub(crate) fn begin_stream(&mut self) {
        self.stream = Some(Stream::default());
    }

    pub(crate) fn forget_answered(&mut self, last: Slot) {
        if let Some(stream) = &mut self.stream {
            stream.answered.retain(|answered| *answered > last);
        }
    }

    pub(crate) fn answered_slots(&self) -> Option<&BTreeSet<Slot>> {
        self.stream.as_ref().map(|stream| &stream.answered)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Stream {
    /// The next step reads them.
    arrived: Vec<EndedSlot>,
    /// The slots above the last checkpoint that have results, and so were not aborted.
    answered: BTreeSet<Slot>,
}
