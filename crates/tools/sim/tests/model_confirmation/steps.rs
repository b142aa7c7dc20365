//! The steps that are possible in a state.

use super::case::{Broken, Case, Faults, Program};
use super::log::{FIRST_RESULT, HANG, Tasks, Value, Verdict};
use super::replica::Replica;
use super::system::{Step, System, each};

/// Each step, and whether it is *reliable*: the present correct replicas can take it with their current
/// states. It needs no fault, no liar, no early timeout and no message from before a restart.
pub(super) type Steps = Vec<(Step, bool)>;

impl System {
    pub(super) fn steps(&self, case: &Case) -> Steps {
        let mut steps = Steps::with_capacity(32);
        if !self.log.is_full {
            self.entries(case, &mut steps);
        }
        for (index, replica) in self.replicas.iter().enumerate().filter(|(_, replica)| !replica.is_away) {
            if replica.can_execute(case, &self.log) {
                self.executions(case, index, &mut steps);
            }
            if self.restarts < case.restarts && replica.executed > replica.stored {
                steps.push((Step::Restart(index), false));
            }
            if self.restarts < case.restarts && replica.stored > 0 {
                steps.push((Step::LoseDisk(index), false));
            }
            if case.faults == Faults::Crash && self.present().count() > case.quorum() {
                steps.push((Step::Leave(index), false));
            }
        }
        self.checkpoints().for_each(|slots| self.stores(case, slots, &mut steps));
        steps
    }

    fn entries(&self, case: &Case, steps: &mut Steps) {
        let log = &self.log;
        steps.push((Step::Fill, false));
        steps.extend(log.batches(case).map(|tasks| (Step::Start(tasks), true)));
        for slot in log.confirmed..log.started {
            let agreed = self.agreed(case, slot);
            let digests = each(self.confirmable(case, slot))
                .filter(|digest| log.is_extended_by(*digest) || case.breaks(Broken::ConfirmOfAnotherChain));
            steps.extend(digests.map(|digest| (Step::Confirm { slot, digest }, digest == agreed)));
        }
        if let Some(tasks) = log.first_open() {
            self.aborts(case, tasks, steps);
        } else {
            steps.push((Step::Checkpoint, true));
            steps.extend(self.stale.map(|(tasks, digest)| (Step::ConfirmAborted(tasks, digest), false)));
        }
    }

    /// The digest that n-f correct replicas hold now, or 0.
    fn agreed(&self, case: &Case, slot: u8) -> Value {
        let log = &self.log;
        self.backed(case.quorum(), |replica| {
            if replica.is_outvoted(case, log) { 0 } else { replica.digest(case, log, slot) }
        })
    }

    /// Timeouts can expire at any time, so n-f doubts without an observation are always possible.
    fn aborts(&self, case: &Case, tasks: Tasks, steps: &mut Steps) {
        let log = &self.log;
        let doubts = |replica: &&Replica| replica.executed > log.confirmed || replica.is_outvoted(case, log);
        let is_due = self.present().filter(doubts).count() >= case.quorum();
        steps.push((Step::Abort(Verdict::Unobserved), is_due && self.agreed(case, log.confirmed) == 0));

        let observers = (0..self.replicas.len()).filter(|index| self.can_observe(case, *index)).count();
        if observers + case.liars() + usize::from(case.breaks(Broken::TooFewObservations)) >= case.quorum() {
            steps.push((Step::Abort(Verdict::Mistake), false));
            if tasks & (1 << case.odd_task) != 0 {
                steps.push((Step::Abort(Verdict::Suspect(1 << case.odd_task)), false));
            }
        }
    }

    /// Whether the replica can have observed a mistake in the first open slot, also before a restart.
    fn can_observe(&self, case: &Case, index: usize) -> bool {
        let compared = |index: usize| {
            each(self.replicas[index].results[usize::from(self.log.confirmed)]).filter(|digest| {
                self.log.is_extended_by(*digest) || case.breaks(Broken::ObservationOfAnotherChain)
            })
        };
        compared(index).any(|own| {
            let peers = (0..self.replicas.len()).filter(|peer| *peer != index);
            let differing = peers.filter(|peer| compared(*peer).any(|other| other != own && other != HANG));
            own == HANG || differing.count() + case.liars() >= case.witnesses()
        })
    }

    fn executions(&self, case: &Case, index: usize, steps: &mut Steps) {
        let replica = &self.replicas[index];
        if replica.value != 0 || !self.log.has_odd(case, replica.executed + 1) {
            steps.push((Step::Execute(index, replica.value), !replica.is_outvoted(case, &self.log)));
            return;
        }
        let values = match case.program {
            Program::Correct => FIRST_RESULT,
            Program::Differs => self.unused_value(),
            Program::Lucky => FIRST_RESULT | (FIRST_RESULT << 1),
            Program::Hangs => HANG,
            Program::SometimesHangs => FIRST_RESULT | HANG,
        };
        steps.extend(each(values).map(|value| (Step::Execute(index, value), true)));
    }

    fn unused_value(&self) -> Value {
        let used =
            self.backed(1, |replica| replica.results.iter().fold(replica.value, |all, sent| all | sent));
        1 << (used | self.log.values | (FIRST_RESULT - 1)).trailing_ones()
    }

    fn stores(&self, case: &Case, slots: u8, steps: &mut Steps) {
        let log = &self.log;
        for state in each(self.certifiable(case, slots)) {
            let votes = |replica: &Replica| replica.vote(case, log, slots) == state;
            let holders = self.present().filter(|replica| votes(replica)).count();
            if holders + case.liars() == 0 {
                continue;
            }
            let is_endorsed = holders >= case.witnesses() && !case.breaks(Broken::NoEndorsement);
            let signs =
                |replica: &&Replica| votes(replica) || (is_endorsed && replica.is_outvoted(case, log));
            let is_reliable = self.present().filter(signs).count() >= case.quorum()
                || self.present().any(|replica| replica.stored == slots && votes(replica));
            for (index, replica) in self.replicas.iter().enumerate() {
                if !replica.is_away && replica.stored < slots {
                    steps.push((Step::Store { replica: index, slots, state }, is_reliable));
                }
            }
        }
    }
}
