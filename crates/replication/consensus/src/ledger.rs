//! The decided prefix, the open slots above it, and the log below it, for every voting engine.
//!
//! ```text
//!   log base           executed            decided           vote limit         end of the window
//!      |------- log of decided slots ---------|---- open slots ----|---- votes stored only ---|
//! ```

use smr_wire::Slot;

use crate::batch::Batch;
use crate::checkpoint::CheckpointCertificate;
use crate::config::Config;
use crate::log::DecidedLog;
use crate::protocol::Barrier;
use crate::record::Seal;
use crate::window::Window;

/// Longest log of a lagging replica that has not heard of the others' checkpoints, in multiples of
/// `log_slots_max`. It needs two: the others decide at most one above their stable checkpoint, and keep one
/// below it.
const LOGS_MAX: u64 = 4;

/// Slots that one extension adds to a full log. Requests of clients fill them too, so more would use up the
/// reserve sooner.
const EXTENSION_SLOTS: u64 = 2;

/// The slots of a replica: open ones with state `P`, decided ones with certificates `C`.
#[derive(Clone, Debug)]
pub struct Ledger<P, C> {
    /// Slots above the decided prefix. The replica votes in the lower half, and stores the votes of others in
    /// both.
    pub window: Window<P>,
    pub log: DecidedLog<C>,
    /// The last stable checkpoint. It may lie above the decided prefix.
    stable: Option<CheckpointCertificate>,
    /// The stable checkpoint before `stable`, but at most `log_slots_max` below it. The log is kept above
    /// this slot, so that a replica that lags a little need not fetch a snapshot.
    stable_before: Slot,
    executed: Slot,
    settled: Slot,
    /// The log has room up to this slot, even without a further checkpoint.
    extended: Slot,
    /// The end of this configuration, once it is known.
    barrier: Option<Barrier>,
    /// The seal of this configuration, if its trusted cores are gone.
    sealed: Option<Seal>,
    window_slots: u64,
    log_slots_max: u64,
    backlog_slots_max: u64,
}

impl<P: Default, C> Ledger<P, C> {
    pub fn new(config: &Config) -> Ledger<P, C> {
        Ledger {
            window: Window::new(2 * config.window_slots),
            log: DecidedLog::default(),
            stable: None,
            stable_before: Slot(0),
            executed: Slot(0),
            settled: Slot(0),
            extended: Slot(0),
            barrier: None,
            sealed: None,
            window_slots: config.window_slots,
            log_slots_max: config.log_slots_max,
            backlog_slots_max: config.backlog_slots_max,
        }
    }

    /// The last slot of the decided prefix.
    pub fn decided(&self) -> Slot {
        self.window.decided()
    }

    /// The last slot in which this replica may vote. It has four limits:
    ///
    /// - The window bounds view changes: a replica that votes in a slot has decided everything a window below
    ///   it.
    /// - The log waits for the next checkpoint.
    /// - The barrier is the last slot of the configuration, so every quorum belongs to a single one.
    /// - Execution reveals the barrier, which lies a backlog and a window above the command that sets it. A
    ///   restarted replica may know many decisions that it has not executed, and must not vote past a barrier
    ///   among them.
    pub fn vote_limit(&self) -> Slot {
        let in_window = self.decided().plus(self.window_slots);
        let in_window = in_window.min(self.executed.plus(self.backlog_slots_max + self.window_slots));
        let in_log = self.stable_slot().plus(self.log_slots_max);
        let limit = in_window.min(in_log.max(self.extended));
        self.barrier.map_or(limit, |barrier| limit.min(barrier.slot))
    }

    /// Makes room for the next slots, up to half a log beyond a full one. The store has room for two logs.
    pub fn extend(&mut self) {
        let last = self.stable_slot().plus(self.log_slots_max + self.log_slots_max / 2);
        self.extended = self.decided().plus(EXTENSION_SLOTS).min(last);
    }

    pub fn set_barrier(&mut self, barrier: Barrier) {
        self.barrier = Some(barrier);
    }

    /// Whether only system commands may be proposed in `slot`.
    pub fn is_reserved(&self, slot: Slot) -> bool {
        self.barrier.is_some_and(|barrier| barrier.reserves(slot))
    }

    /// Seals the configuration: no further slot above that of `seal` is decided.
    pub fn seal(&mut self, seal: Seal) {
        self.sealed = Some(Seal { slot: seal.slot.max(self.decided()), ..seal });
    }

    /// The seal of this configuration, if there is one.
    pub fn sealed(&self) -> Option<Seal> {
        self.sealed
    }

    /// Whether an empty batch may go into `slot`, to reach the end of the configuration soon. Reserved slots
    /// stay free until a state with all requests is certified.
    pub fn may_fill(&self, slot: Slot) -> bool {
        let is_certified = |barrier: Barrier| self.stable_slot() >= barrier.requests;
        self.barrier
            .is_some_and(|barrier| slot <= barrier.slot && (!barrier.reserves(slot) || is_certified(barrier)))
    }

    /// Number of slots above the decided prefix in which this replica may vote.
    pub fn window_slots(&self) -> u64 {
        self.window_slots
    }

    pub fn stable(&self) -> Option<&CheckpointCertificate> {
        self.stable.as_ref()
    }

    /// The slot of the last stable checkpoint, and that of the one before.
    pub fn checkpoints(&self) -> (Slot, Slot) {
        (self.stable_slot(), self.stable_before)
    }

    /// The last executed slot.
    pub fn executed(&self) -> Slot {
        self.executed
    }

    /// The last slot up to which all replies are signed and sent.
    pub fn settled(&self) -> Slot {
        self.settled
    }

    pub fn note_executed(&mut self, slot: Slot) {
        self.executed = self.executed.max(slot);
    }

    pub fn note_settled(&mut self, slot: Slot) {
        self.settled = self.settled.max(slot);
    }

    /// Whether one more slot may be decided: the log has room, execution keeps up, and the configuration goes
    /// on.
    pub fn has_room(&self) -> bool {
        let barrier = self.barrier.map(|barrier| barrier.slot);
        let end = barrier.into_iter().chain(self.sealed.map(|seal| seal.slot)).min();
        if end.is_some_and(|end| self.decided() >= end) {
            return false;
        }
        if self.decided().since(self.log.base()) >= LOGS_MAX * self.log_slots_max {
            return false;
        }
        self.decided().since(self.executed) < self.backlog_slots_max
    }

    /// Whether execution keeps up well enough for a proposal in `slot`.
    pub fn may_propose(&self, slot: Slot) -> bool {
        slot <= self.vote_limit() && slot <= self.executed.plus(self.backlog_slots_max)
    }

    /// Number of slots from `slot` on that can be proposed while execution stands still.
    pub fn slots_left(&self, slot: Slot) -> u64 {
        let last = self.executed.plus(self.backlog_slots_max);
        self.barrier.map_or(last, |barrier| last.min(barrier.slot)).next().since(slot)
    }

    /// Number of slots whose replies are not signed yet, if `proposed` is the last proposed slot.
    pub fn open(&self, proposed: Slot) -> u64 {
        proposed.since(self.settled.min(self.decided()))
    }

    /// Moves the prefix over the next slot, which is decided. Returns that slot.
    pub fn push(&mut self, batch: Batch, certificate: C) -> Slot {
        self.window.advance();
        self.log.push(self.decided(), batch, certificate);
        self.decided()
    }

    /// Notes a stable checkpoint, and prunes the log below the one before. Returns whether the checkpoint is
    /// new. A lagging replica also notes checkpoints above its decided prefix. Otherwise its log would grow
    /// for as long as it lags, although the others have those states.
    pub fn stabilise(&mut self, certificate: CheckpointCertificate) -> bool {
        let slot = certificate.checkpoint.slot;
        let is_news = slot > self.stable_slot();
        if is_news {
            self.stable_before = self.stable_slot().max(slot.minus(self.log_slots_max));
            self.stable = Some(certificate);
            self.log.prune(self.stable_before.min(self.decided()));
        }
        is_news
    }

    /// Replaces missed decisions by a certified snapshot. Returns whether the prefix moved.
    pub fn install(&mut self, certificate: CheckpointCertificate) -> bool {
        let slot = certificate.checkpoint.slot;
        self.note_executed(slot);
        self.note_settled(slot);
        let moves = slot > self.decided();
        if moves {
            self.window.skip_to(slot);
            self.log.prune(slot);
            if slot > self.stable_slot() {
                self.stable_before = slot;
                self.stable = Some(certificate);
            }
        } else {
            self.stabilise(certificate);
        }
        moves
    }

    fn stable_slot(&self) -> Slot {
        self.stable.as_ref().map(|c| c.checkpoint.slot).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::Checkpoint;
    use smr_crypto::Digest;

    const LOG: u64 = 8;

    fn ledger() -> Ledger<(), ()> {
        Ledger::new(&Config {
            window_slots: 4,
            log_slots_max: LOG,
            backlog_slots_max: LOG,
            ..Config::default()
        })
    }

    fn checkpoint(slot: u64) -> CheckpointCertificate {
        let checkpoint = Checkpoint { slot: Slot(slot), digest: Digest::default() };
        CheckpointCertificate { checkpoint, votes: Vec::new() }
    }

    /// Decides and executes up to `slot`, as far as there is room.
    fn decide(ledger: &mut Ledger<(), ()>, slot: u64) -> Slot {
        while ledger.decided() < Slot(slot) && ledger.has_room() {
            let decided = ledger.push(Batch::nil(), ());
            ledger.note_executed(decided);
        }
        ledger.decided()
    }

    #[test]
    fn a_full_log_is_extended_in_steps_and_by_half_its_length_at_most() {
        let (mut ledger, mut limits) = (ledger(), Vec::new());
        for decided in [LOG, LOG + 2, LOG + 4] {
            assert_eq!(decide(&mut ledger, decided), ledger.vote_limit());
            (0..3).for_each(|_| ledger.extend());
            limits.push(ledger.vote_limit().0 - LOG);
        }
        assert_eq!(limits, [2, 4, 4]);
    }

    #[test]
    fn the_log_of_a_lagging_replica_ends_one_length_below_the_latest_checkpoint() {
        let mut ledger = ledger();
        for ahead in (0..20).map(|step| 20 + 4 * step) {
            assert_eq!(decide(&mut ledger, ahead - 6), Slot(ahead - 6));
            assert!(ledger.stabilise(checkpoint(ahead)));
            assert!(ledger.log.base() >= Slot(ahead - LOG), "{}", ledger.log.base());
        }
        ledger.stabilise(checkpoint(1000));
        assert_eq!((ledger.log.base(), ledger.log.after(Slot(0)).count()), (ledger.decided(), 0));
        let next = ledger.decided().0 + 1;
        assert_eq!(decide(&mut ledger, next), Slot(next), "the replica decides further slots");
    }

    #[test]
    fn a_replica_without_new_checkpoints_takes_decisions_up_to_a_limit() {
        let mut ledger = ledger();
        assert_eq!(decide(&mut ledger, 1000), Slot(LOGS_MAX * LOG));
        assert!(ledger.stabilise(checkpoint(LOGS_MAX * LOG)));
        assert!(ledger.has_room());
    }

    #[test]
    fn a_restarted_replica_with_unexecuted_decisions_votes_no_further_than_before() {
        let config =
            Config { window_slots: 4, log_slots_max: 100, backlog_slots_max: LOG, ..Config::default() };
        let mut ledger = Ledger::<(), ()>::new(&config);
        ledger.install(checkpoint(20));
        let known = (0..LOG + 4).map(|_| ledger.push(Batch::nil(), ())).last();
        assert_eq!((known, ledger.vote_limit()), (Some(Slot(20 + LOG + 4)), Slot(20 + LOG + 4)));
        ledger.note_executed(Slot(24));
        assert_eq!(ledger.vote_limit(), Slot(24 + LOG + 4));
        ledger.note_executed(ledger.decided());
        assert_eq!(ledger.vote_limit(), ledger.decided().plus(4));
    }

    #[test]
    fn reserved_slots_are_filled_when_a_state_with_all_requests_is_certified() {
        let mut ledger = ledger();
        assert!(!ledger.may_fill(Slot(1)), "the configuration does not end");
        ledger.set_barrier(Barrier { slot: Slot(6), requests: Slot(4) });
        let filled = |ledger: &Ledger<(), ()>| (1..9).filter(|slot| ledger.may_fill(Slot(*slot))).count();
        assert_eq!((filled(&ledger), ledger.is_reserved(Slot(4))), (4, false));
        ledger.stabilise(checkpoint(3));
        assert_eq!((filled(&ledger), ledger.is_reserved(Slot(5))), (4, true));
        for slot in [4, 5] {
            ledger.stabilise(checkpoint(slot));
            assert_eq!((filled(&ledger), ledger.stable()), (6, Some(&checkpoint(slot))));
        }
    }

    #[test]
    fn the_slots_that_are_left_end_with_the_backlog_or_at_an_earlier_barrier() {
        let mut ledger = ledger();
        decide(&mut ledger, 2);
        let left =
            |ledger: &Ledger<(), ()>| [3, 6, 7, 2 + LOG, 3 + LOG].map(|at| ledger.slots_left(Slot(at)));
        assert_eq!(left(&ledger), [8, 5, 4, 1, 0]);
        ledger.set_barrier(Barrier { slot: Slot(6), requests: Slot(4) });
        assert_eq!(left(&ledger), [4, 1, 0, 0, 0]);
    }

    #[test]
    fn a_state_that_arrives_after_its_decisions_also_makes_room_in_the_log() {
        let mut ledger = ledger();
        decide(&mut ledger, LOG);
        assert!(!ledger.install(checkpoint(3)));
        assert_eq!(ledger.vote_limit(), Slot(3 + LOG));
    }

    #[test]
    fn a_checkpoint_that_is_known_outlasts_a_state_below_it() {
        let mut ledger = ledger();
        ledger.stabilise(checkpoint(20));
        assert!(ledger.install(checkpoint(16)));
        assert_eq!((ledger.checkpoints().0, ledger.decided()), (Slot(20), Slot(16)));
        assert!(ledger.install(checkpoint(24)));
        assert_eq!(ledger.checkpoints(), (Slot(24), Slot(24)));
    }

    #[test]
    fn proposals_run_ahead_of_execution_by_the_backlog() {
        let ledger: Ledger<(), ()> = Ledger::new(&Config { backlog_slots_max: 2, ..Config::default() });
        assert_eq!([2, 3].map(|slot| ledger.may_propose(Slot(slot))), [true, false]);
    }
}
