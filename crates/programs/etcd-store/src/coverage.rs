//! The keys that permissions cover together. A range may reach over several that touch or overlap.

use crate::span::Span;

/// Sorted ranges with gaps between them.
pub(crate) struct Coverage(Vec<(Vec<u8>, End)>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum End {
    Before(Vec<u8>),
    Open,
}

impl Coverage {
    pub(crate) fn of(spans: impl Iterator<Item = Span>) -> Coverage {
        let mut ranges = Vec::from_iter(spans.map(|span| (span.key.clone(), End::of(&span))));
        ranges.sort();
        ranges.dedup_by(|(key, end), (_, earlier)| {
            let touches = !matches!(earlier, End::Before(gap) if gap < key);
            if touches && end > earlier {
                std::mem::swap(end, earlier);
            }
            touches
        });
        Coverage(ranges)
    }

    /// A span that ends before its first key counts as that key.
    pub(crate) fn includes(&self, span: &Span) -> bool {
        self.reach(&span.key).is_some_and(|end| *end >= End::of(span))
    }

    /// The end of the range that has `key`.
    pub(crate) fn reach(&self, key: &[u8]) -> Option<&End> {
        let (_, end) = self.0[..self.0.partition_point(|(first, _)| first[..] <= *key)].last()?;
        (!matches!(end, End::Before(gap) if gap[..] <= *key)).then_some(end)
    }
}

impl End {
    fn of(span: &Span) -> End {
        match span.end[..] {
            [] => End::Before([&span.key[..], &[0]].concat()),
            [0] => End::Open,
            _ => End::Before(span.end.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_covered_only_without_a_gap() {
        let span = |(key, end): (&str, &str)| Span { key: key.into(), end: end.into() };
        let granted = [("x", "\0"), ("e", ""), ("b", "e"), ("c", "d"), ("e\0", "g"), ("h", ""), ("y", "z")];
        let coverage = Coverage::of(granted.into_iter().map(span));
        for inside in [("b", "g"), ("h", ""), ("h", "h\0"), ("z", "\0"), ("c", "a")] {
            assert!(coverage.includes(&span(inside)), "{inside:?}");
        }
        for outside in [("a", "c"), ("g", ""), ("b", "g\0"), ("h", "i"), ("b", "\0"), ("g", "c")] {
            assert!(!coverage.includes(&span(outside)), "{outside:?}");
        }
    }
}
