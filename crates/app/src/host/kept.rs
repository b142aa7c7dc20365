//! The state of the host itself, which forms the first chunks of a checkpoint.
//!
//! ```text
//!   host: one or more pieces | the application's chunks
//!   \_ `Kept`, then the times of the waiting commands, if they have any
//! ```

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};

use super::pending::PendingCommand;
use super::timers::{Timed, Timers};
use super::times;
use crate::application::RestoreError;
use crate::state::Chunk;

/// The state of a host without its application. Equal on every replica. Creating it costs only references.
#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct Kept {
    /// Digest of all lock grants since the previous checkpoint, so that checkpoint votes detect replicas with
    /// different schedules. 0 from release 0.2.0 on, which compares results instead.
    pub(super) trace: u64,
    /// Commands that wait on a condition, in the order in which they run again.
    pub(super) waiting: Vec<Arc<PendingCommand>>,
    /// Delayed commands.
    pub(super) timed: Arc<Timed>,
}

impl Kept {
    pub(super) fn new(trace: u64, waiting: Vec<Arc<PendingCommand>>, timers: &Timers) -> Kept {
        Kept { trace, waiting, timed: timers.cut() }
    }

    pub(super) fn chunks(&self) -> Vec<Chunk> {
        let mut bytes = borsh::to_vec(self).expect("writing to memory cannot fail");
        times::write(&self.waiting, &mut bytes);
        Chunk::before_others(&bytes)
    }

    /// Decodes the state of the host, and returns the chunks of the application.
    pub(super) fn read(chunks: &[Chunk]) -> Result<(Kept, &[Chunk]), RestoreError> {
        let wrong = || RestoreError::new("it does not begin with what a host keeps");
        let (bytes, application) = Chunk::split_others(chunks).ok_or_else(wrong)?;
        let read = || {
            let mut rest = &bytes[..];
            let mut kept = Kept::deserialize(&mut rest)?;
            times::read(rest, &mut kept.waiting)?;
            Ok(kept)
        };
        let kept = read().map_err(|error: std::io::Error| RestoreError::new(error.to_string()))?;
        Ok((kept, application))
    }

    /// Restores the delayed commands, and returns the commands that wait on a condition.
    pub(super) fn take_over(self, timers: &Timers) -> Vec<Arc<PendingCommand>> {
        timers.replace(Arc::unwrap_or_clone(self.timed));
        self.waiting
    }
}

/// The state in `chunks` without the commands that wait on a condition. Their clients belong to a service
/// that has ended.
///
/// # Errors
/// The chunks are no state of a host and its application.
pub fn without_waiting(chunks: &[Chunk]) -> Result<Vec<Chunk>, RestoreError> {
    let (Kept { timed, .. }, application) = Kept::read(chunks)?;
    let kept = Kept { trace: 0, waiting: Vec::new(), timed };
    Ok([kept.chunks(), application.to_vec()].concat())
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, PublicKey};
    use smr_wire::{ClientId, Slot, Timestamp};

    use super::*;
    use crate::application::Place;

    #[test]
    fn delayed_commands_and_the_application_stay_when_waiting_commands_are_dropped() {
        let place = Place { slot: Slot(1), position: 0, path: Vec::new(), history: Digest::default() };
        let caller = ClientId(PublicKey([7; 32]));
        let timed: Timed = [((Timestamp(5), place.clone()), (caller, b"later".as_slice().into()))].into();
        let waiting = PendingCommand::child(place, caller, b"waits".to_vec());
        let kept = Kept { trace: 7, waiting: vec![Arc::new(waiting)], timed: Arc::new(timed.clone()) };
        let own = Chunk::new(b"own".to_vec());
        let without = without_waiting(&[kept.chunks(), vec![own.clone()]].concat()).expect("a state");
        let (kept, application) = Kept::read(&without).expect("a state");
        assert_eq!((kept.waiting.len(), &*kept.timed, application), (0, &timed, &[own][..]));
        assert!(without_waiting(&[]).is_err());
    }
}
