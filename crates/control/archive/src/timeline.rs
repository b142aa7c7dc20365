//! Decides which points an archive can restore, and from which objects.

use std::fmt;

use serde::{Deserialize, Serialize};
use smr_text::time::utc;
use smr_wire::{Slot, Timestamp};

use crate::names::{Base, Piece, Point};

/// The bases and the log of an archive.
#[derive(Clone, Debug)]
pub struct Timeline {
    /// By slot.
    bases: Vec<Base>,
    /// By first slot.
    pieces: Vec<Piece>,
}

/// Each slot from one point to another can be restored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Span {
    /// A base.
    pub from: Point,
    /// The last slot that follows it without a gap.
    pub to: Point,
}

/// The target of a restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Until {
    /// The last slot in the archive.
    End,
    /// The last slot up to this agreed time. An idle service has no slots, so it may be after the end.
    Time(Timestamp),
    /// This slot.
    Slot(Slot),
}

/// The objects that lead to a target.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Route {
    /// The last base up to the target.
    pub base: Base,
    /// All of the log that follows it without a gap, also beyond the target. Pieces may overlap.
    pub pieces: Vec<Piece>,
}

/// A target outside all [spans](Span), with the nearest points that can be restored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub struct Unreachable {
    /// The end of the previous span.
    pub before: Option<Point>,
    /// The beginning of the next one.
    pub after: Option<Point>,
}

impl Until {
    /// Whether the restored state includes `point`.
    #[must_use]
    pub fn includes(self, point: Point) -> bool {
        match self {
            Until::End => true,
            Until::Time(time) => point.time <= time,
            Until::Slot(slot) => point.slot <= slot,
        }
    }
}

impl Route {
    fn end(&self) -> Point {
        self.pieces.last().map_or(self.base.point, |piece| piece.last)
    }
}

impl Timeline {
    pub(crate) fn new(mut bases: Vec<Base>, mut pieces: Vec<Piece>) -> Timeline {
        bases.sort_unstable();
        pieces.sort_unstable_by_key(|piece| piece.first.slot);
        Timeline { bases, pieces }
    }

    /// Oldest first.
    #[must_use]
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for base in &self.bases {
            if spans.last().is_none_or(|span| span.to.slot < base.point.slot) {
                spans.push(Span { from: base.point, to: self.follow(*base).end() });
            }
        }
        spans
    }

    /// # Errors
    /// The target is before the first base or in a gap of the log, or it is a slot after the end.
    pub fn route(&self, until: Until) -> Result<Route, Unreachable> {
        let after = self.bases.first().map(|base| base.point);
        self.routes(until).next().unwrap_or(Err(Unreachable { before: None, after }))
    }

    /// The route from each base up to the target, newest first. An earlier one helps if a base is damaged.
    pub fn routes(&self, until: Until) -> impl Iterator<Item = Result<Route, Unreachable>> {
        self.bases.iter().rev().filter(move |base| until.includes(base.point)).map(move |base| {
            let route = self.follow(*base);
            let end = route.end();
            let after = self.bases.iter().map(|base| base.point).find(|point| point.slot > end.slot);
            let is_last = after.is_none() && self.pieces.iter().all(|piece| piece.last.slot <= end.slot);
            let arrives = match until {
                Until::End => is_last,
                Until::Time(time) => is_last || time <= end.time,
                Until::Slot(slot) => slot <= end.slot,
            };
            if arrives { Ok(route) } else { Err(Unreachable { before: Some(end), after }) }
        })
    }

    fn follow(&self, base: Base) -> Route {
        let mut route = Route { base, pieces: Vec::new() };
        for piece in &self.pieces {
            if (piece.first.slot..=piece.last.slot).contains(&route.end().slot.next()) {
                route.pieces.push(*piece);
            }
        }
        route
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03}Z (slot {})", utc(self.time).replace(' ', "T"), self.time.0 % 1000, self.slot)
    }
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.before, self.after) {
            (None, None) => write!(f, "the archive has no complete state yet"),
            (None, Some(after)) => write!(f, "the archive begins only at {after}"),
            (Some(before), None) => write!(f, "the log in the archive is complete only up to {before}"),
            (Some(before), Some(after)) => write!(f, "the archive has no log between {before} and {after}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(slot: u64) -> Point {
        Point { slot: Slot(slot), time: Timestamp(slot * 10) }
    }

    fn timeline(bases: &[u64], pieces: &[(u64, u64)]) -> Timeline {
        let bases = bases.iter().map(|slot| Base::new(at(*slot), Timestamp(0)));
        let pieces = pieces.iter().map(|(first, last)| Piece::new(at(*first), at(*last), 1));
        Timeline::new(bases.collect(), pieces.collect())
    }

    #[test]
    fn a_target_is_reached_from_the_last_base_before_it_or_not_at_all() {
        let timeline = timeline(&[30, 5, 12], &[(3, 8), (7, 14), (9, 10), (15, 20), (28, 33)]);
        let spans = [Span { from: at(5), to: at(20) }, Span { from: at(30), to: at(33) }];
        assert_eq!(timeline.spans(), spans);
        let route = |until| timeline.route(until).map(|it| (it.base.point.slot.0, it.pieces.len()));
        let time = |ms| route(Until::Time(Timestamp(ms)));
        assert_eq!([50, 119, 120, 200, 999].map(time), [(5, 3), (5, 3), (12, 2), (12, 2), (30, 1)].map(Ok));
        assert_eq!(time(49), Err(Unreachable { before: None, after: Some(at(5)) }));
        assert_eq!(time(290), Err(Unreachable { before: Some(at(20)), after: Some(at(30)) }));
        assert_eq!(route(Until::Slot(Slot(34))), Err(Unreachable { before: Some(at(33)), after: None }));
    }

    #[test]
    fn a_missing_piece_is_not_taken_for_the_end() {
        let timeline = timeline(&[5], &[(6, 8), (11, 12)]);
        for until in [Until::End, Until::Time(Timestamp(81))] {
            assert_eq!(timeline.route(until), Err(Unreachable { before: Some(at(8)), after: None }));
        }
    }

    #[test]
    fn an_earlier_base_stands_in_only_if_the_log_connects_it() {
        let timeline = timeline(&[1, 5, 9], &[(2, 3), (6, 9)]);
        assert_eq!(Vec::from_iter(timeline.routes(Until::End).map(|it| it.is_ok())), [true, true, false]);
    }
}
