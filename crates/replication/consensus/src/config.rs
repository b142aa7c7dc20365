//! Limits and timeouts of the ordering. `smr_replica::settings` lists which of them may change.

use crate::batch::{BATCH_ENTRIES_MAX, BatchLimits, SYSTEM_ENTRY_BYTES_MAX};

/// Plain data. [`Config::validate`] checks the ranges.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Slots above the decided prefix in which a replica votes (alpha). A larger window hides longer delays,
    /// and costs memory and larger view changes. 1..=1024.
    pub window_slots: u64,
    /// Open slots beyond which a primary lets the next batch grow. A slot is open from its proposal until its
    /// replies are signed. More open slots keep distant replicas busy; fewer make larger batches, hence fewer
    /// signatures. While slots take less than 50 ms, there is one at a time; under the scheduler `auto`, a
    /// full batch opens another. Unless it is set, it grows with the distance, up to 8. 1..=`window_slots`.
    pub pipeline_slots: u64,
    /// Most entries in a batch. 1..=[`BATCH_ENTRIES_MAX`].
    pub batch_entries_max: u32,
    /// Most bytes of entries in a batch, hence in a single entry. At least [`SYSTEM_ENTRY_BYTES_MAX`], so
    /// that key generation fits.
    pub batch_bytes_max: u32,
    /// Most entries that wait at a replica. [`crate::pool`] divides them among the replicas that forward
    /// entries. Further entries are answered `Busy`.
    pub pool_entries_max: u32,
    /// Most bytes that wait at a replica, divided in the same way. Each share has room for the largest entry.
    pub pool_bytes_max: u32,
    /// Most slots of log above the last stable checkpoint. Beyond that, ordering waits for the next
    /// checkpoint.
    pub log_slots_max: u64,
    /// Most decided slots that may wait for execution. A replica that executes more slowly than the others
    /// decide falls behind by this many slots, and then catches up.
    pub backlog_slots_max: u64,
    /// The request timeout, in ms: the length of a period. An entry that waits for a second period is shown
    /// to all replicas; in its third, the replica votes for the next view. A silent primary has one period,
    /// and at least 400 ms. Doubles with each failed view. Unless it is set, it grows with the distance, up
    /// to 5 s.
    pub patience_ms: u64,
    /// First deadline for the primary of a new view, in ms. Doubles with each failed view. Unless it is set,
    /// it grows with the distance, up to 10 s.
    pub new_view_ms: u64,
    /// Time between two status messages of a replica, in ms.
    pub status_ms: u64,
    /// Slots for which a slow replica gets no turns, if replicas propose in turn. Doubles with each further
    /// exclusion.
    pub exclusion_slots: u64,
    /// If replicas propose in turn, a proposal that took no longer than this, in ms, is never slow, however
    /// quick the others are. For a primary that proposes all slots, half of it applies. Unless it is set, it
    /// grows with the distance, up to 5 s.
    pub slow_turn_ms: u64,
    /// Largest difference between a proposal's time and a replica's clock, in ms. Services of the built-in
    /// `etcd` have 2 s.
    pub skew_max_ms: u64,
    /// Most bytes of decided batches in one answer to a lagging replica. An answer has at least one batch.
    pub fetch_bytes_max: u32,
}

impl Default for Config {
    /// Settings for machines in one building.
    fn default() -> Config {
        Config {
            window_slots: 16,
            pipeline_slots: 2,
            batch_entries_max: 1024,
            batch_bytes_max: 1 << 20,
            pool_entries_max: 16_384,
            pool_bytes_max: 64 << 20,
            log_slots_max: 2048,
            backlog_slots_max: 16,
            patience_ms: 500,
            new_view_ms: 1000,
            status_ms: 200,
            exclusion_slots: 256,
            slow_turn_ms: 100,
            skew_max_ms: 10_000,
            fetch_bytes_max: 4 << 20,
        }
    }
}

impl Config {
    pub fn batch_limits(&self) -> BatchLimits {
        BatchLimits { entries_max: self.batch_entries_max as usize, bytes_max: self.batch_bytes_max as usize }
    }

    /// Open slots beyond which even a system command waits.
    pub fn urgent_slots(&self) -> u64 {
        2 * self.pipeline_slots
    }

    /// Checks every range.
    pub fn validate(&self) -> Result<(), BadConfig> {
        let within = BadConfig::within;
        within("window_slots", self.window_slots, 1, 1024)?;
        within("pipeline_slots", self.pipeline_slots, 1, self.window_slots)?;
        within("batch_entries_max", self.batch_entries_max.into(), 1, BATCH_ENTRIES_MAX as u64)?;
        let least = SYSTEM_ENTRY_BYTES_MAX as u64;
        within("batch_bytes_max", self.batch_bytes_max.into(), least, 64 << 20)?;
        within("pool_entries_max", self.pool_entries_max.into(), 1, 1 << 20)?;
        within("pool_bytes_max", self.pool_bytes_max.into(), self.batch_bytes_max.into(), 1 << 31)?;
        within("log_slots_max", self.log_slots_max, 2 * self.window_slots, 1 << 20)?;
        within("backlog_slots_max", self.backlog_slots_max, 1, self.log_slots_max)?;
        within("patience_ms", self.patience_ms, 1, 3_600_000)?;
        within("new_view_ms", self.new_view_ms, 1, 3_600_000)?;
        within("status_ms", self.status_ms, 1, 3_600_000)?;
        within("exclusion_slots", self.exclusion_slots, 1, 1 << 20)?;
        within("slow_turn_ms", self.slow_turn_ms, 1, 3_600_000)?;
        within("skew_max_ms", self.skew_max_ms, 1, 3_600_000)?;
        within("fetch_bytes_max", self.fetch_bytes_max.into(), 1024, 64 << 20)
    }
}

/// The values that a replica derives while it runs. The numbers replace those of its [`Config`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tuning {
    pub patience_ms: u64,
    pub new_view_ms: u64,
    pub slow_turn_ms: u64,
    pub pipeline_slots: u64,
    /// Whether near replicas, which keep one slot open, open another one for a full batch.
    pub opens_for_full_batch: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{field} is {value}, but must be {low} to {high}")]
pub struct BadConfig {
    pub field: &'static str,
    pub value: u64,
    pub low: u64,
    pub high: u64,
}

impl BadConfig {
    /// Checks the range of a setting.
    pub fn within(field: &'static str, value: u64, low: u64, high: u64) -> Result<(), BadConfig> {
        if (low..=high).contains(&value) { Ok(()) } else { Err(BadConfig { field, value, low, high }) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_valid_and_a_pipeline_wider_than_the_window_is_not() {
        assert_eq!(Config::default().validate(), Ok(()));
        let wide = Config { pipeline_slots: 17, ..Config::default() };
        assert_eq!(wide.validate().map_err(|bad| bad.field), Err("pipeline_slots"));
    }
}
