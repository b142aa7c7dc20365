//! Decides when the next program has caught up with the writes of the current one. The switch takes about as
//! long as a further pass.

use std::time::Duration;

const SHORT: Duration = Duration::from_millis(40);

/// So many passes in a row that do not get shorter show that waiting is of no use.
const FRUITLESS_MAX: u32 = 5;

#[derive(Default)]
pub(super) struct Passes {
    shortest: Option<Duration>,
    fruitless: u32,
}

impl Passes {
    /// Counts a pass. One that `is_whole` has seen all rows.
    pub(super) fn has_caught_up(&mut self, took: Duration, is_whole: bool) -> bool {
        if self.shortest.is_none_or(|shortest| took < shortest * 9 / 10) {
            (self.shortest, self.fruitless) = (Some(took), 0);
        } else {
            self.fruitless += 1;
        }
        (is_whole && took <= SHORT) || self.fruitless >= FRUITLESS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_continue_until_one_is_short_or_they_stop_shrinking() {
        let last = |times_ms: &[u64], is_whole| {
            let mut passes = Passes::default();
            times_ms.iter().position(|ms| passes.has_caught_up(Duration::from_millis(*ms), is_whole))
        };
        assert_eq!(last(&[9000, 900, 950, 90, 9], true), Some(4));
        assert_eq!(last(&[900; 9], true), Some(5));
        assert_eq!(last(&[1; 9], false), Some(5));
    }
}
