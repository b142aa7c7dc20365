//! The settings of a host.

/// Settings of a host. `scheduler`, `reply_bytes_max` and `slot_reply_bytes_max` must be equal on all
/// replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HostConfig {
    /// The scheduler. Its `backlog_max` is ignored, because the execution queue limits the backlog.
    pub scheduler: smr_scheduler::Config,
    /// Maximum number of running commands besides spawned ones; later ones wait in the execution queue. Each
    /// needs memory for its future. At least `primaries` of the scheduler, at most 1,048,576.
    pub commands_max: u32,
    /// Maximum number of operations without a report; the host refuses more. At least 1. A larger value needs
    /// memory for the commands of more slots.
    pub queue_slots_max: u32,
    /// Maximum bytes of a reply. A longer one becomes
    /// [`CommandFault::ReplyTooLong`](super::CommandFault::ReplyTooLong).
    pub reply_bytes_max: u32,
    /// Maximum bytes of all replies of a slot. Beyond it, atomic commands wait for a later slot. Otherwise
    /// the largest replies become [`CommandFault::CrowdedOut`](super::CommandFault::CrowdedOut). Each slot
    /// without a report may need this much memory.
    pub slot_reply_bytes_max: u32,
}

impl HostConfig {
    /// Default settings with this scheduler.
    #[must_use]
    pub const fn new(scheduler: smr_scheduler::Config) -> HostConfig {
        HostConfig {
            scheduler,
            commands_max: 1 << 14,
            queue_slots_max: 1024,
            reply_bytes_max: 1 << 20,
            slot_reply_bytes_max: 16 << 20,
        }
    }

    /// The effective settings of the scheduler, if all settings are valid.
    pub(super) fn validate(&self) -> Result<smr_scheduler::Config, BadHostConfig> {
        self.scheduler.validate()?;
        let least = self.scheduler.primaries;
        if !(least..=1 << 20).contains(&self.commands_max) {
            return Err(BadHostConfig::Commands { commands_max: self.commands_max, least });
        }
        if self.queue_slots_max == 0 {
            return Err(BadHostConfig::Queue);
        }
        // At least one command enters between two fill markers, and at most one suspension is pending, so
        // this suffices.
        Ok(smr_scheduler::Config { backlog_max: 2 * self.commands_max + 4, ..self.scheduler })
    }
}

/// A setting that is out of range.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadHostConfig {
    /// A setting of the scheduler.
    #[error(transparent)]
    Scheduler(#[from] smr_scheduler::BadConfig),
    /// With fewer commands, a round of the scheduler could never be complete. With more, memory could run
    /// out.
    #[error("commands_max is {commands_max}, but must be between {least} and 1048576")]
    Commands {
        /// The given value.
        commands_max: u32,
        /// The setting `primaries` of the scheduler, or `tasks_max` for an atomic application.
        least: u32,
    },
    /// The host could accept no operation.
    #[error("queue_slots_max is 0, but must be at least 1")]
    Queue,
}
