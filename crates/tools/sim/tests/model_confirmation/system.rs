//! A state of the whole service, the effect of each step, and the properties.

use super::case::{Broken, Case, Limit, Program, Violation};
use super::log::{FORGED, HANG, Log, PLAIN, SLOTS_MAX, Tasks, Value, Verdict};
use super::replica::Replica;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct System {
    pub(super) log: Log,
    /// With trusted cores, the third is away from the start and has sent nothing.
    pub(super) replicas: [Replica; 3],
    pub(super) restarts: u8,
    /// An aborted slot with n-f equal results, if the rules let its `Confirm` count.
    pub(super) stale: Option<(Tasks, Value)>,
    /// The results of the odd task on which answers rest.
    answered: Value,
}

/// A `usize` is the index of a replica.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Start(Tasks),
    Confirm {
        slot: u8,
        digest: Value,
    },
    ConfirmAborted(Tasks, Value),
    Abort(Verdict),
    Checkpoint,
    /// Entries without effect use up all slots before a barrier or the end of the log's room.
    Fill,
    Execute(usize, Value),
    /// Stores a certified state, its own or a fetched one.
    Store {
        replica: usize,
        slots: u8,
        state: Value,
    },
    Restart(usize),
    LoseDisk(usize),
    Leave(usize),
}

impl System {
    pub(super) fn new(case: &Case) -> System {
        let replicas =
            [0, 1, 2].map(|index| Replica { is_away: index >= case.correct(), ..Replica::default() });
        System { log: Log::new(case), replicas, restarts: 0, stale: None, answered: 0 }
    }

    /// Equal for states that differ only in the order of the replicas.
    pub(super) fn sorted(mut self) -> System {
        self.replicas.sort_unstable();
        self
    }

    pub(super) fn present(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| !replica.is_away)
    }

    /// The values that `needed` correct replicas have sent. If none is needed, a liar can forge one.
    pub(super) fn backed(&self, needed: usize, sent: impl Fn(&Replica) -> Value) -> Value {
        let [a, b, c] = self.replicas.each_ref().map(sent);
        [a | b | c | FORGED, a | b | c, (a & b) | (a & c) | (b & c), a & b & c][needed] & !HANG
    }

    /// The digests for which a `Confirm` can exist.
    pub(super) fn confirmable(&self, case: &Case, slot: u8) -> Value {
        let needed = case.quorum() - case.liars() - usize::from(case.breaks(Broken::TooFewResults));
        self.backed(needed, |replica| replica.results[usize::from(slot)])
    }

    /// The states for which a certificate can exist. Any replica can be overdue, and so endorse.
    pub(super) fn certifiable(&self, case: &Case, slots: u8) -> Value {
        let needed = match case.broken {
            Some(Broken::NoEndorsement) => case.quorum(),
            Some(Broken::EndorsementOfOneVote) => 1,
            _ => case.witnesses(),
        };
        self.backed(needed - case.liars(), |replica| replica.votes[usize::from(slots)])
    }

    pub(super) fn checkpoints(&self) -> impl Iterator<Item = u8> {
        (1..=self.log.confirmed).filter(|slots| self.log.has_checkpoint(*slots))
    }

    pub(super) fn after(mut self, case: &Case, step: Step) -> System {
        match step {
            Step::Start(tasks) => self.log.start(case, tasks),
            Step::Confirm { slot, digest } => self.log.confirm(slot, digest),
            Step::ConfirmAborted(tasks, digest) => {
                self.stale = None;
                self.log.open(tasks);
                self.log.confirm(self.log.confirmed, digest);
            }
            Step::Abort(verdict) => self.abort(case, verdict),
            Step::Checkpoint => self.log.checkpoint(),
            Step::Fill => {
                self.log.is_full = true;
                if self.log.first_open().is_none() || !case.breaks(Broken::NoAbortInLastSlot) {
                    self.abort(case, Verdict::LastSlot);
                }
            }
            Step::Execute(replica, value) => {
                self.replicas[replica].executed += 1;
                self.replicas[replica].value = value;
            }
            Step::Store { replica, slots, state } => {
                let replica = &mut self.replicas[replica];
                if replica.state(case, &self.log, slots) != state {
                    (replica.executed, replica.value) = (slots, state & !PLAIN);
                }
                replica.stored = slots;
            }
            Step::Restart(replica) => self.restart(case, replica, self.replicas[replica].stored),
            Step::LoseDisk(replica) => self.restart(case, replica, 0),
            Step::Leave(replica) => {
                let Replica { results, votes, .. } = self.replicas[replica];
                self.replicas[replica] = Replica { is_away: true, results, votes, ..Replica::default() };
            }
        }
        self.log.is_full &= !self.is_stored();
        self.send(case);
        self
    }

    fn restart(&mut self, case: &Case, replica: usize, stored: u8) {
        self.restarts += 1;
        self.replicas[replica].stored = stored;
        self.replicas[replica].return_to(case, &self.log, stored);
    }

    fn abort(&mut self, case: &Case, verdict: Verdict) {
        if case.breaks(Broken::ConfirmOfAbortedSlot) {
            self.stale = self.log.first_open().zip(each(self.confirmable(case, self.log.confirmed)).next());
        }
        self.log.abort(verdict);
        for replica in &mut self.replicas {
            replica.return_to(case, &self.log, self.log.confirmed);
            replica.results = [0; SLOTS_MAX];
        }
    }

    /// Results, votes and answers leave as early as the rules allow. They arrive at any later time, or never.
    fn send(&mut self, case: &Case) {
        let log = &self.log;
        let ended = if case.breaks(Broken::ReplyBeforeConfirmation) { log.started } else { log.confirmed };
        for replica in &mut self.replicas {
            replica.results[..usize::from(log.confirmed)].fill(0);
            for slot in log.confirmed..replica.executed {
                replica.results[usize::from(slot)] |= replica.digest(case, log, slot);
            }
            for slots in (1..=replica.executed).filter(|slots| log.has_checkpoint(*slots)) {
                replica.votes[usize::from(slots)] |= replica.vote(case, log, slots);
            }
            if log.has_odd(case, ended) && !replica.is_outvoted(case, log) {
                self.answered |= replica.value & !HANG;
            }
        }
    }

    fn is_stored(&self) -> bool {
        self.present().all(|replica| replica.stored == self.log.started)
    }

    /// Each task is confirmed or judged, and each present replica stores a checkpoint after all slots.
    pub(super) fn is_goal(&self) -> bool {
        self.log.queue == 0 && self.is_stored()
    }

    pub(super) fn limit(&self, case: &Case) -> Option<Limit> {
        let is_on_disk = self.present().any(|replica| self.log.has_odd(case, replica.stored));
        match self.present().filter(|replica| !replica.differs(&self.log)).count() {
            _ if is_on_disk || case.program == Program::Correct => None,
            0 => Some(Limit::AcceptReplay),
            holders => (holders < case.witnesses()).then_some(Limit::Adopt),
        }
    }

    pub(super) fn violations(&self, case: &Case) -> impl Iterator<Item = Violation> {
        let log = &self.log;
        let confirmed = &log.slots[..usize::from(log.confirmed)];
        let effects = confirmed.iter().fold(0, |all, tasks| all | tasks);
        let certified = || self.checkpoints().map(|slots| self.certifiable(case, slots));
        let values = certified().fold(log.values | self.answered, |all, states| all | states) & !PLAIN;
        let is_undone = !log.has_odd(case, log.started);
        let guilty = if case.program == Program::Correct { 0 } else { 1 << case.odd_task };
        [
            (Violation::AnswerContradicted, self.answered != 0 && (values.count_ones() > 1 || is_undone)),
            (Violation::EffectTwice, confirmed.iter().sum::<Tasks>() != effects),
            (Violation::EffectOfCulprit, effects & (log.culprits | log.refused) != 0),
            (Violation::Planted, values & FORGED != 0),
            (Violation::TwoCertificates, certified().any(|states| states.count_ones() > 1)),
            (Violation::CorrectTaskBlamed, log.culprits & !guilty != 0),
        ]
        .into_iter()
        .filter_map(|(violation, occurs)| occurs.then_some(violation))
    }
}

/// The members of a set.
pub(super) fn each(values: Value) -> impl Iterator<Item = Value> {
    (0..Value::BITS - values.leading_zeros()).map(|bit| 1 << bit).filter(move |value| values & value != 0)
}
