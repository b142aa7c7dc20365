//! Reads the log of an archive in order, and checks that it continues the history of a state.

use std::thread;

use smr_archive::{Archive, Piece, Point, Route, Until};
use smr_crypto::Digest;
use smr_replica::ended::EndedSlot;
use smr_replica::system::history_after;
use smr_wire::Slot;

use super::Unrecovered;

/// A day has thousands of small pieces, so several are fetched at once.
const PARALLEL_MAX: usize = 16;
const PARALLEL_BYTES_MAX: u64 = 16 << 20;

/// Pieces beyond the target that are read for verdicts. They cover minutes, and a verdict takes seconds.
const BEYOND_MAX: usize = 128;

/// The slots after a state.
pub(super) struct Log<'a> {
    archive: &'a Archive,
    pieces: Box<dyn Iterator<Item = Fetched> + 'a>,
    chain: Chain,
    target: Slot,
}

type Fetched = (Piece, Result<Vec<EndedSlot>, Unrecovered>);

/// The end of a verified history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Chain {
    pub(super) end: Point,
    pub(super) history: Digest,
}

impl<'a> Log<'a> {
    pub(super) fn after(chain: Chain, archive: &'a Archive, route: &'a Route, target: Slot) -> Log<'a> {
        let up_to = |slot| route.pieces.partition_point(|piece| piece.last.slot <= slot);
        let pieces = &route.pieces[up_to(chain.end.slot)..route.pieces.len().min(up_to(target) + BEYOND_MAX)];
        Log { archive, pieces: Box::new(fetched(archive, pieces)), chain, target }
    }

    /// The next slots, or none at the end. Damage beyond the target ends the log.
    pub(super) fn read(&mut self) -> Result<Vec<EndedSlot>, Unrecovered> {
        let Some((piece, slots)) = self.pieces.next() else { return Ok(Vec::new()) };
        match slots.and_then(|slots| self.chain.extend(slots)) {
            Err(why) if why.is_damage() && self.chain.end.slot >= self.target => Ok(Vec::new()),
            read => read.map_err(|why| why.between(self.archive, self.chain.end, piece.last.slot)),
        }
    }
}

impl Chain {
    /// Verifies and returns those `slots` that are new.
    fn extend(&mut self, mut slots: Vec<EndedSlot>) -> Result<Vec<EndedSlot>, Unrecovered> {
        slots.retain(|ended| ended.slot > self.end.slot);
        *self = slots.iter().try_fold(*self, |Chain { end, history }, ended| {
            let slot = end.slot.next();
            let history = history_after(&history, slot, &ended.batch.digest());
            let continues = (ended.slot, ended.history) == (slot, history);
            continues.then_some(Chain { end: point_of(ended), history }).ok_or(Unrecovered::Forked(slot))
        })?;
        Ok(slots)
    }
}

/// The last slot of the route that `until` includes.
pub(super) fn target(archive: &Archive, route: &Route, until: Until) -> Result<Point, Unrecovered> {
    let base = route.base.point;
    // The agreed time may have been set back within a piece.
    let last =
        route.pieces.iter().rposition(|piece| until.includes(piece.first) || until.includes(piece.last));
    let Some(index) = last else { return Ok(base) };
    let (piece, before) =
        (&route.pieces[index], route.pieces[..index].last().map_or(base, |piece| piece.last));
    if until.includes(piece.last) {
        return Ok(piece.last);
    }
    if until == Until::Slot(before.slot) {
        return Ok(before);
    }
    let slots = fetch(archive, piece).map_err(|why| why.between(archive, before, piece.last.slot))?;
    Ok(slots
        .iter()
        .map(point_of)
        .rfind(|point| point.slot > base.slot && until.includes(*point))
        .unwrap_or(base))
}

pub(super) fn point_of(ended: &EndedSlot) -> Point {
    Point { slot: ended.slot, time: ended.time }
}

/// Each piece with its slots, in bounded memory.
pub(super) fn fetched(archive: &Archive, mut pieces: &[Piece]) -> impl Iterator<Item = Fetched> {
    let groups = std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = pieces.iter().take(PARALLEL_MAX).take_while(|piece| {
            bytes += piece.bytes;
            bytes <= PARALLEL_BYTES_MAX
        });
        let count = fitting.count().max(1);
        pieces.split_off(..count)
    });
    groups.flat_map(move |group| {
        thread::scope(|scope| {
            let fetching = Vec::from_iter(
                group.iter().map(|piece| scope.spawn(move || (*piece, fetch(archive, piece)))),
            );
            Vec::from_iter(fetching.into_iter().map(|thread| thread.join().expect("fetching does not panic")))
        })
    })
}

fn fetch(archive: &Archive, piece: &Piece) -> Result<Vec<EndedSlot>, Unrecovered> {
    let slots = EndedSlot::decode_all(&archive.log(piece)?).ok();
    slots
        .filter(|slots| slots.last().map(point_of) == Some(piece.last))
        .ok_or(Unrecovered::Forked(piece.first.slot))
}

#[cfg(test)]
mod tests {
    use smr_consensus::Batch;
    use smr_wire::Timestamp;

    use super::*;

    const START: Chain = Chain { end: Point { slot: Slot(0), time: Timestamp(0) }, history: Digest([0; 32]) };

    /// Slots from 1 on, with these times.
    fn log(times: [u64; 3]) -> Vec<EndedSlot> {
        let mut history = START.history;
        let ended = |(slot, time)| {
            let batch = Batch::new(time, Vec::new());
            history = history_after(&history, slot, &batch.digest());
            EndedSlot { slot, time, history, batch, results: Vec::new() }
        };
        (1..).map(Slot).zip(times.map(Timestamp)).map(ended).collect()
    }

    #[test]
    fn pieces_may_overlap_but_neither_skip_a_slot_nor_come_from_another_history() {
        let (own, other, mut chain) = (log([5, 6, 7]), log([4, 6, 7]), START);
        assert_eq!(chain.extend(own[..1].to_vec()).unwrap(), own[..1]);
        for wrong in [&own[2..], &other[1..]] {
            assert!(matches!(chain.extend(wrong.to_vec()), Err(Unrecovered::Forked(Slot(2)))));
        }
        assert_eq!(chain.extend(own.clone()).unwrap(), own[1..]);
        assert_eq!(chain.end, point_of(&own[2]));
    }
}
