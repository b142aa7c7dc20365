//! The cost of operations in messages and bytes between replicas, and processor time.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;

use super::chance::float;

/// Counters of the replicas, by replica number. `None` for a replica that did not answer.
#[derive(Clone, Debug)]
pub struct Counted(pub Vec<Option<Counts>>);

/// Counters of one replica since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Messages sent to other replicas.
    pub messages: u64,
    /// Bytes of these messages.
    pub bytes: u64,
    /// Processor time.
    pub cpu_us: u64,
}

impl Counts {
    /// The increase since `before`. `None` if the replica was restarted in between.
    fn since(self, before: Counts) -> Option<Counts> {
        Some(Counts {
            messages: self.messages.checked_sub(before.messages)?,
            bytes: self.bytes.checked_sub(before.bytes)?,
            cpu_us: self.cpu_us.checked_sub(before.cpu_us)?,
        })
    }
}

/// Average cost of an operation, over all replicas that answered before and after the run.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub(crate) struct Cost {
    /// Number of these replicas.
    replicas: usize,
    /// Number of all replicas.
    of: usize,
    /// Messages between replicas.
    messages: f64,
    /// Bytes of these messages, before encryption.
    bytes: f64,
    /// Processor time.
    cpu_ms: f64,
}

impl Cost {
    /// The cost of each operation between two sets of counters. `None` without operations, or if no replica
    /// answered both times.
    pub(crate) fn between(before: &Counted, after: &Counted, operations: u64) -> Option<Cost> {
        let both =
            before.0.iter().zip(&after.0).filter_map(|(before, after)| after.as_ref()?.since((*before)?));
        let both: Vec<Counts> = both.collect();
        if both.is_empty() || operations == 0 {
            return None;
        }
        let each = |count: fn(&Counts) -> u64| float(both.iter().map(count).sum()) / float(operations);
        Some(Cost {
            replicas: both.len(),
            of: after.0.len(),
            messages: each(|counts| counts.messages),
            bytes: each(|counts| counts.bytes),
            cpu_ms: each(|counts| counts.cpu_us) / 1000.0,
        })
    }

    pub(crate) fn render(&self) -> String {
        let who = match self.of - self.replicas {
            0 if self.of == 1 => "the one replica".to_owned(),
            0 => format!("all {} replicas", self.of),
            1 => format!("{} of {} replicas (one did not say)", self.replicas, self.of),
            silent => format!("{} of {} replicas ({silent} did not say)", self.replicas, self.of),
        };
        format!(
            "per operation, in {who}:\n{:.1} messages and {:.0} bytes between them, {:.2} ms of processor time",
            self.messages, self.bytes, self.cpu_ms
        )
    }
}

/// Processor time of this process since its start.
pub(crate) fn own_cpu() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_counts_are_subtracted_and_an_ended_replica_is_left_out() {
        let one = Counts { messages: 100, bytes: 1000, cpu_us: 5_000 };
        let grown = Counts { messages: 160, bytes: 4000, cpu_us: 25_000 };
        let (before, after) = (Counted(vec![Some(one); 3]), Counted(vec![Some(grown); 3]));
        let cost = Cost::between(&before, &after, 10).expect("the same replicas");
        assert_eq!(cost, Cost { replicas: 3, of: 3, messages: 18.0, bytes: 900.0, cpu_ms: 6.0 });
        assert!(
            cost.render().starts_with("per operation, in all 3 replicas:\n18.0 messages"),
            "{}",
            cost.render()
        );

        let restarted = Counts { messages: 7, ..grown };
        for changed in [None, Some(restarted)] {
            let after = Counted(vec![Some(grown), changed, Some(grown)]);
            let cost = Cost::between(&before, &after, 10).expect("two of them");
            assert_eq!(cost, Cost { replicas: 2, of: 3, messages: 12.0, bytes: 600.0, cpu_ms: 4.0 });
            assert!(cost.render().starts_with("per operation, in 2 of 3 replicas (one did not say):\n12.0"));
        }
        assert_eq!(Cost::between(&before, &Counted(vec![None; 3]), 10), None);
        assert_eq!(Cost::between(&before, &after, 0), None);
    }
}
