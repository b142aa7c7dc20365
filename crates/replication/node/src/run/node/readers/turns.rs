//! Keeps long reads from starving short ones. A pure value.
//!
//! A verb counts as quick from a read that has ended soon, until one that has not. Only a few reads of each
//! other verb run at a time. The rest wait here, and so occupy no process or thread.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

const QUICK: Duration = Duration::from_millis(500);

/// Most verbs that count as quick. A program without declared commands may have any number.
const QUICK_VERBS_MAX: usize = 1024;

pub(super) struct Turns<K, R> {
    quick: BTreeSet<String>,
    running: BTreeMap<K, (String, Instant)>,
    /// No queue is empty.
    waiting: BTreeMap<String, VecDeque<(K, R)>>,
}

impl<K: Ord + Copy, R> Turns<K, R> {
    pub(super) fn new() -> Turns<K, R> {
        Turns { quick: BTreeSet::new(), running: BTreeMap::new(), waiting: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, verb: String, key: K, read: R) {
        self.waiting.entry(verb).or_default().push_back((key, read));
    }

    /// The reads that begin `now`. A verb that is not quick has at most `running_max`.
    pub(super) fn begin(&mut self, now: Instant, running_max: usize) -> Vec<(K, R)> {
        let mut begun = Vec::new();
        self.waiting.retain(|verb, waiting| {
            let running = || self.running.values().filter(|(other, _)| other == verb).count();
            let count =
                if self.quick.contains(verb) { usize::MAX } else { running_max.saturating_sub(running()) };
            for (key, read) in waiting.drain(..count.min(waiting.len())) {
                self.running.insert(key, (verb.clone(), now));
                begun.push((key, read));
            }
            !waiting.is_empty()
        });
        begun
    }

    pub(super) fn end(&mut self, key: &K, now: Instant) {
        let Some((verb, began)) = self.running.remove(key) else { return };
        if now >= began + QUICK {
            self.quick.remove(&verb);
        } else if self.quick.len() < QUICK_VERBS_MAX {
            self.quick.insert(verb);
        }
    }

    /// Drops the reads that wait with the verb of a running one, and returns their keys.
    pub(super) fn drop_behind(&mut self, key: &K) -> Vec<K> {
        let waiting = self.running.get(key).and_then(|(verb, _)| self.waiting.remove(verb));
        waiting.into_iter().flatten().map(|(key, _)| key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_reads_run_one_by_one_and_short_ones_pass_them() {
        let (mut turns, start) = (Turns::new(), Instant::now());
        let begin =
            |turns: &mut Turns<u8, ()>, now| Vec::from_iter(turns.begin(now, 1).into_iter().map(|it| it.0));
        (1..=3).for_each(|key| turns.add("report".into(), key, ()));
        (11..=13).for_each(|key| turns.add("get".into(), key, ()));
        assert_eq!(begin(&mut turns, start), [11, 1]);
        turns.end(&11, start);
        assert_eq!(begin(&mut turns, start), [12, 13]);
        turns.end(&1, start + QUICK);
        assert_eq!(begin(&mut turns, start + QUICK), [2]);
        assert_eq!(turns.drop_behind(&2), [3]);
    }
}
