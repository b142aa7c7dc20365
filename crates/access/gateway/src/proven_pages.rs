//! The last proven reads of a stream. All followers share them, so an event costs the service one signature.

use std::collections::VecDeque;

use axum::body::Bytes;
use smr_wire::stream::Cursor;
use tokio::time::Instant;

/// Most bytes of the texts.
const BYTES_MAX: usize = 2 << 20;

#[derive(Default)]
pub(crate) struct ProvenPages {
    pages: VecDeque<ProvenPage>,
    bytes: usize,
    /// The last event of the pages that have given way.
    dropped: u64,
    /// The earliest time for the next read.
    pub(crate) due: Option<Instant>,
}

#[derive(Clone)]
pub(crate) struct ProvenPage {
    /// The number of the event before its first one.
    pub(crate) after: u64,
    /// The position after its last event.
    pub(crate) end: Cursor,
    /// As a server-sent event.
    pub(crate) text: Bytes,
}

impl ProvenPages {
    /// The newest page that has the event after the one with this number.
    pub(crate) fn continuing(&self, number: u64) -> Option<&ProvenPage> {
        self.pages.iter().rev().find(|page| (page.after..page.end.number).contains(&number))
    }

    /// Whether a follower at this number lags. Its reads would push out the pages of the others.
    pub(crate) fn has_passed(&self, number: u64) -> bool {
        number < self.dropped
    }

    pub(crate) fn add(&mut self, page: ProvenPage) {
        self.bytes += page.text.len();
        self.pages.push_back(page);
        while let Some(oldest) = self.pages.pop_front_if(|_| self.bytes > BYTES_MAX) {
            self.bytes -= oldest.text.len();
            self.dropped = self.dropped.max(oldest.end.number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_gets_a_page_without_a_gap_unless_it_lags() {
        let mut pages = ProvenPages::default();
        for (after, number) in [(0, 2), (2, 4), (5, 6)] {
            let end = Cursor { number, ..Cursor::default() };
            pages.add(ProvenPage { after, end, text: vec![0; BYTES_MAX / 2].into() });
        }
        let next = [1, 2, 3, 4, 5, 6].map(|number| pages.continuing(number).map(|page| page.after));
        assert_eq!(next, [None, Some(2), Some(2), None, Some(5), None]);
        assert!(pages.has_passed(1) && !pages.has_passed(2));
    }
}
