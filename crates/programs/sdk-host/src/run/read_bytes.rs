//! Bounds what runs read, each alone and all together.
//!
//! The host keeps all that a run has read until the run ends. So a run that reads much needs one of a few
//! places, and waits for it without holding the bytes. A command of the log gets its place as a key lock, so
//! all replicas grant it alike. Reads on snapshots have places of their own in each replica.

use std::time::Duration;

use smr_exec::Context;
use smr_state::hosting::Transaction;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::broken::Broken;
use crate::limits::{READ_BYTES_MAX, READ_PLACES, SMALL_READ_BYTES};

/// What an entry counts beside its key and value. It is fixed, since all replicas must count alike.
pub(super) const ENTRY_BYTES: usize = 48;

static ON_SNAPSHOTS: [Semaphore; 2] =
    [Semaphore::const_new(READ_PLACES[0].0 as usize), Semaphore::const_new(READ_PLACES[1].0 as usize)];

/// What a run has read so far.
pub(super) struct ReadBytes {
    pub(super) bytes: usize,
    /// What its place allows.
    pub(super) bytes_max: usize,
    place: Option<SemaphorePermit<'static>>,
    /// For places on snapshots.
    pub(super) waited: Duration,
}

impl ReadBytes {
    /// Only a transaction can wait for a place: it is undone if that closes a cycle of waits.
    pub(super) fn new() -> ReadBytes {
        let bytes_max = if Transaction::current().is_some() { SMALL_READ_BYTES } else { READ_BYTES_MAX };
        ReadBytes { bytes: 0, bytes_max, place: None, waited: Duration::ZERO }
    }

    /// Counts an entry of this many bytes.
    pub(super) fn add(&mut self, bytes: usize) -> Result<(), Broken> {
        self.bytes += ENTRY_BYTES + bytes;
        if self.bytes <= self.bytes_max { Ok(()) } else { Err(Broken::ReadTooMuch) }
    }

    /// Waits for the next larger place.
    pub(super) async fn widen(&mut self, ctx: &Context) -> Result<(), Broken> {
        let larger = (0..).zip(READ_PLACES).find(|(_, (_, bytes_max))| *bytes_max > self.bytes_max);
        let (size, (places, bytes_max)): (u8, _) = larger.ok_or(Broken::ReadTooMuch)?;
        if ctx.reading().is_some() {
            self.wait_on_snapshot(size).await;
        } else if let Some(transaction) = Transaction::current() {
            let place = ctx.place();
            let number = place.path.iter().fold(place.position, |sum, part| sum.wrapping_add(*part));
            transaction.take_place(&[size, number.to_le_bytes()[0] % places]).await;
        }
        self.bytes_max = bytes_max;
        Ok(())
    }

    async fn wait_on_snapshot(&mut self, size: u8) {
        // A read that holds little must not keep a smaller place from others while it waits.
        self.place.take_if(|_| self.bytes <= SMALL_READ_BYTES);
        let began = Instant::now();
        self.place = ON_SNAPSHOTS[usize::from(size)].acquire().await.ok();
        self.waited += began.elapsed();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{self, Waker};

    use super::*;

    fn is_ready(work: impl Future) -> bool {
        pin!(work).poll(&mut task::Context::from_waker(Waker::noop())).is_ready()
    }

    #[tokio::test]
    async fn long_reads_take_turns_and_leave_the_places_of_shorter_ones_free() {
        let [(medium, _), (large, _)] = READ_PLACES;
        let enters = |size| {
            let mut read = ReadBytes::new();
            is_ready(read.wait_on_snapshot(size)).then_some(read)
        };
        let mut long = Vec::from_iter((0..64).filter_map(|_| enters(1)));
        let mut waiting = enters(0).unwrap();
        assert!(long.len() == usize::from(large) && !is_ready(waiting.wait_on_snapshot(1)));
        assert_eq!(Vec::from_iter((0..64).filter_map(|_| enters(0))).len(), usize::from(medium));
        long.pop();
        assert!(is_ready(waiting.wait_on_snapshot(1)));
    }
}
