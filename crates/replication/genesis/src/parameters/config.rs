//! Limits and timeouts of a replica. [`super::settings`] lists which of them may change.

use smr_consensus::config::BadConfig;
use smr_exec::HostConfig;
pub use smr_exec::Strategy;
use smr_wire::client::SESSION_KEPT_MS;
use smr_wire::idempotency::KEPT_MS_MAX;

use crate::parameters::scheduling::Scheduling;

/// Most bytes of a command in a new service, and in the test kits.
pub const COMMAND_BYTES_MAX: u32 = 256 << 10;

/// Most bytes of a reply in a new service, and in the test kits.
pub const REPLY_BYTES_MAX: u32 = 512 << 10;

/// Time for which a command may compute or sleep, in ms, unless the setting `command_ms` names another.
pub const ENDLESS_MS: u64 = 5000;

/// Time without a slot after which a durable service takes a checkpoint, in ms of agreed time. A shorter one
/// costs more checkpoints if commands are rare.
pub const IDLE_MS: u64 = 5000;

/// Most bytes of replies that all sessions together store. They are part of every checkpoint.
pub const SESSIONS_BYTES_MAX: u64 = 1 << 30;

/// Plain data. [`Config::validate`] checks the ranges.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Settings of the ordering.
    pub consensus: smr_consensus::Config,
    /// Most slots between two checkpoints (K). Fewer slots make a shorter log and more pauses.
    pub checkpoint_slots: u64,
    /// Most bytes of batches between two checkpoints (M), so that the log stays short with large batches. A
    /// replica keeps up to three times as many in memory, and the previous version of each page that they
    /// change.
    pub checkpoint_bytes: u64,
    /// The time at which a checkpoint creates the chunks of the application's state.
    pub checkpoints: Strategy,
    /// Most bytes of chunks in one answer of a state transfer, 1 KiB..=1 MiB. A larger chunk is sent alone.
    pub answer_bytes: u32,
    /// Longest time, in ms, for which a replica keeps an older snapshot because a peer fetches it. It costs
    /// memory for one more snapshot, and for f more if peers are faulty.
    pub image_pin_ms: u64,
    /// Period of a state transfer, in ms. A source that leaves a question unanswered for a whole period is
    /// dropped.
    pub transfer_ms: u64,
    /// Most bytes of the application's state, or 0 for no limit. While the last checkpoint has more, a
    /// command gets a certified refusal unless it only reads or frees space.
    pub state_bytes_max: u64,
    /// Most bytes of the state's pages that a replica keeps in memory. It reads the others from its disk. 0
    /// stands for up to a third of the memory that the replica can get.
    pub cache_bytes: u64,
    /// Most bytes of a command. Larger ones get a certified refusal.
    pub command_bytes_max: u32,
    /// Most bytes of a reply. Larger ones become a certified fault.
    pub reply_bytes_max: u32,
    /// Most bytes of a request. The contact rejects larger ones before they are ordered.
    pub request_bytes_max: u32,
    /// Most sessions of the service. Beyond that, a new session replaces an idle one.
    pub sessions_max: u32,
    /// Most sessions of one client. Beyond that, a new session replaces an idle one of the same client.
    pub client_sessions_max: u32,
    /// Time after its last command for which a session counts as in use, in ms of agreed time. While all
    /// sessions are in use, new ones are refused.
    ///
    /// The service answers repeats of a command for at least this time. So it must not be below the time for
    /// which clients repeat, 30 s by default. It must also exceed the largest jump of agreed time, twice
    /// `skew_max_ms`, by [`SESSION_KEPT_MS`].
    pub session_idle_ms: u64,
    /// Most bytes of replies that a session stores for repeated requests. Larger replies are not stored. The
    /// limit is lower if all sessions together would exceed [`SESSIONS_BYTES_MAX`].
    pub session_reply_bytes_max: u32,
    /// Time for which an idempotency key is kept after its command has ended, in ms of agreed time, unless
    /// the call names another one. A longer time fills the room sooner. 1 s to 7 days.
    pub idempotency_ms: u64,
    /// Room for idempotency keys. A key counts for 256 bytes and its reply. A client gets a certified refusal
    /// for a new key while it holds more than is free, so one client takes at most half.
    pub idempotency_bytes_max: u64,
    /// Time after which a deleted value is in no file of a replica and in no new backup, in ms of agreed
    /// time. The service purges itself after each third of it in which it has changed, and idempotency keys
    /// keep their replies for at least a third. 2 min to 10 years.
    pub erasure_ms: u64,
    /// Most bytes of replies in a slot, and of repeated replies as much again. Beyond that, atomic commands
    /// run in a later slot, and the largest other replies become certified faults. At least
    /// `reply_bytes_max`.
    pub slot_reply_bytes_max: u32,
    /// Most blocks of replies that a replica stores for repeated requests.
    pub blocks_kept: u32,
    /// Most bytes of these blocks. Beyond that, the replica drops the oldest ones, but never the newest.
    /// Beyond 16 MiB, a block also expires after 3 s, or after `session_idle_ms` if it has the only copy of a
    /// reply.
    pub blocks_bytes_max: u64,
    /// Most commands of clients that wait for a reply at one contact.
    pub waiting_max: u32,
    /// Time after which replicas repeat unfinished exchanges (shares, votes, key generation), in ms.
    pub repeat_ms: u64,
    /// Time for which key generation waits for late participants once enough have confirmed, in ms. It does
    /// not apply if trusted cores deal, since no replica confirms then.
    pub ceremony_ms: u64,
    /// Time for which an endpoint certificate is valid, in ms of agreed time. It is renewed after half of it.
    pub endpoints_valid_ms: u64,
    /// 1 if clients need signatures on each reply, even if the protocol assumes that
    /// machines only crash. 0 if they then believe each replica.
    pub certified_replies: u32,
    /// 1 if replicas answer only after the log has confirmed that their results are equal. It costs a round
    /// of ordering, and a mistake of the program then has no effect. 0 if they answer at once, as only
    /// those of a built-in application do. Users cannot set it.
    pub confirm: u32,
    /// Time for which a command may compute or sleep under `confirm`, in ms. Waits for a core or a lock do
    /// not count. All commands wait this long for one that hangs. 200 ms to 1 h. 0 stands for 5 s.
    pub command_ms: u64,
    /// Number of processes that execute the commands of an atomic application in another language, 1 to 64.
    /// Reads on a snapshot get as many of their own. Each needs its memory, and helps only with a free core.
    pub processes: u32,
    /// 1 if the reads of an atomic application go through the log, so that replicas compare their replies. 0
    /// if they run on a snapshot.
    pub ordered_reads: u32,
    /// 1 if the primary of distant replicas moves toward the load. 0 if it stays until it fails.
    pub primary_moves: u32,
}

impl Default for Config {
    /// Values for machines in one building.
    fn default() -> Config {
        Config {
            consensus: smr_consensus::Config::default(),
            checkpoint_slots: 512,
            checkpoint_bytes: 32 << 20,
            checkpoints: Strategy::Rolling,
            answer_bytes: 256 << 10,
            image_pin_ms: 300_000,
            transfer_ms: 1000,
            state_bytes_max: 0,
            cache_bytes: 0,
            command_bytes_max: COMMAND_BYTES_MAX,
            reply_bytes_max: REPLY_BYTES_MAX,
            request_bytes_max: 512 << 10,
            sessions_max: 4096,
            client_sessions_max: 16,
            session_idle_ms: 30_000,
            session_reply_bytes_max: 64 << 10,
            idempotency_ms: 300_000,
            idempotency_bytes_max: 256 << 20,
            erasure_ms: 30 * 86_400_000,
            slot_reply_bytes_max: 16 << 20,
            blocks_kept: 2048,
            blocks_bytes_max: 256 << 20,
            waiting_max: 16_384,
            repeat_ms: 300,
            ceremony_ms: 2000,
            endpoints_valid_ms: 90 * 24 * 3_600_000,
            certified_replies: 0,
            confirm: 0,
            command_ms: 0,
            processes: 1,
            ordered_reads: 0,
            primary_moves: 1,
        }
    }
}

impl Config {
    /// The settings of a host with these limits and this scheduler.
    ///
    /// # Panics
    /// If the scheduler is not valid.
    pub fn host_config(&self, scheduling: &Scheduling) -> HostConfig {
        let scheduler = scheduling.config().expect("it was validated");
        let Config { reply_bytes_max, slot_reply_bytes_max, .. } = *self;
        HostConfig { reply_bytes_max, slot_reply_bytes_max, ..HostConfig::new(scheduler) }
    }

    /// Most bytes of replies that one session stores.
    pub fn session_reply_bytes(&self) -> u64 {
        u64::from(self.session_reply_bytes_max).min(SESSIONS_BYTES_MAX / u64::from(self.sessions_max))
    }

    /// Time after a command for which a client may count on its session, in ms of agreed time. It is
    /// [`SESSION_KEPT_MS`] of true time. Agreed time may be late by the skew at one command, and early at the
    /// next.
    pub fn session_kept_ms(&self) -> u64 {
        2 * self.consensus.skew_max_ms + SESSION_KEPT_MS
    }

    /// Time after a command for which its session answers repeats of it, in ms of agreed time, even if a new
    /// session took its place. Clients repeat a command until their deadline, which `session_idle_ms` covers.
    pub fn session_owed_ms(&self) -> u64 {
        self.session_kept_ms().max(self.session_idle_ms)
    }

    /// Checks the ranges, and that the values fit together.
    pub fn validate(&self) -> Result<(), BadConfig> {
        self.consensus.validate()?;
        let within = BadConfig::within;
        // Ordering stops at `log_slots_max` until a checkpoint is stable, so one must be due before that.
        within("checkpoint_slots", self.checkpoint_slots, 1, self.consensus.log_slots_max / 2)?;
        within("checkpoint_bytes", self.checkpoint_bytes, 1, 1 << 40)?;
        within("answer_bytes", self.answer_bytes.into(), 1 << 10, 1 << 20)?;
        within("image_pin_ms", self.image_pin_ms, self.repeat_ms, 86_400_000)?;
        within("transfer_ms", self.transfer_ms, 1, 3_600_000)?;
        within(
            "request_bytes_max",
            self.request_bytes_max.into(),
            1024,
            self.consensus.batch_bytes_max.into(),
        )?;
        within("command_bytes_max", self.command_bytes_max.into(), 1, self.request_bytes_max.into())?;
        within("state_bytes_max", self.state_bytes_max, 0, 1 << 50)?;
        within("cache_bytes", self.cache_bytes, 0, 1 << 50)?;
        within("reply_bytes_max", self.reply_bytes_max.into(), 1, 16 << 20)?;
        within("sessions_max", self.sessions_max.into(), 1, 1 << 20)?;
        within("client_sessions_max", self.client_sessions_max.into(), 1, self.sessions_max.into())?;
        within("session_idle_ms", self.session_idle_ms, self.session_kept_ms(), 86_400_000)?;
        within("session_reply_bytes_max", self.session_reply_bytes_max.into(), 0, 64 << 20)?;
        within("idempotency_ms", self.idempotency_ms, 1000, KEPT_MS_MAX)?;
        within("idempotency_bytes_max", self.idempotency_bytes_max, 1 << 10, 1 << 36)?;
        within("erasure_ms", self.erasure_ms, 120_000, 3653 * 86_400_000)?;
        let reply = u64::from(self.reply_bytes_max);
        within("slot_reply_bytes_max", self.slot_reply_bytes_max.into(), reply, 1 << 30)?;
        within("blocks_bytes_max", self.blocks_bytes_max, self.slot_reply_bytes_max.into(), 1 << 40)?;
        // A client can repeat its request for all slots that may be executing at once.
        let backlog = self.consensus.backlog_slots_max;
        within("blocks_kept", self.blocks_kept.into(), 2 * backlog, 1 << 20)?;
        within("waiting_max", self.waiting_max.into(), 1, 1 << 20)?;
        within("repeat_ms", self.repeat_ms, 1, 3_600_000)?;
        within("ceremony_ms", self.ceremony_ms, 1, 3_600_000)?;
        within("endpoints_valid_ms", self.endpoints_valid_ms, 3_600_000, u64::MAX / 4)?;
        if self.command_ms > 0 {
            within("command_ms", self.command_ms, 200, 3_600_000)?;
        }
        within("processes", self.processes.into(), 1, 64)?;
        within("ordered_reads", self.ordered_reads.into(), 0, 1)?;
        within("primary_moves", self.primary_moves.into(), 0, 1)?;
        within("confirm", self.confirm.into(), 0, 1)?;
        within("certified_replies", self.certified_replies.into(), 0, 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_valid_and_checkpoints_fit_into_the_log() {
        assert_eq!(Config::default().validate(), Ok(()));
        let rare = Config { checkpoint_slots: 1 << 20, ..Config::default() };
        assert_eq!(rare.validate().map_err(|bad| bad.field), Err("checkpoint_slots"));
    }

    #[test]
    fn a_session_is_kept_for_as_long_as_clients_rely_on_it_however_far_clocks_are_apart() {
        let with = |session_idle_ms| Config { session_idle_ms, ..Config::default() }.validate();
        let least = 2 * Config::default().consensus.skew_max_ms + SESSION_KEPT_MS;
        assert_eq!(with(least), Ok(()));
        assert_eq!(with(least - 1).map_err(|bad| (bad.field, bad.low)), Err(("session_idle_ms", least)));
    }
}
