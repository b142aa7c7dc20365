//! Invariants that the simulation checks after each event, such as agreement, at most once, and equal
//! digests. A violation ends the run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use smr_consensus::pbft::ViewChange;
use smr_consensus::quorum::{Ballot, Phase};
use smr_consensus::{Config, EngineStatus};
use smr_crypto::Digest;
use smr_exec::host::tentative::SlotMode;
use smr_exec::{HostCommand, SlotWork};
use smr_replica::sessions::Key;
use smr_wire::client::{CommandId, Outcome};
use smr_wire::{ClientId, ConfigurationNumber, SessionId, Slot, Timestamp, View};

use crate::reply::AnyReply;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Violation {
    /// Two correct replicas execute different commands in a slot.
    #[error("agreement: replica {replica} executes something else in slot {slot} than another correct one")]
    Agreement { replica: usize, slot: Slot },
    /// A correct replica executes a slot twice or skips one.
    #[error("order: replica {replica} executes slot {slot} after slot {after}")]
    Order {
        replica: usize,
        slot: Slot,
        /// The previously executed slot.
        after: Slot,
    },
    /// Two programs execute the commands of a slot, so their answers could differ.
    #[error("one program: replica {replica} executes slot {slot}, which another program has executed")]
    TwoPrograms { replica: usize, slot: Slot },
    /// A command is executed twice.
    #[error("at most once: slot {slot} executes {command:?} again")]
    Twice { slot: Slot, command: String },
    /// A command is executed although its client was promised that it would not be.
    #[error("deadline: slot {slot} executes {command:?} after the end of its call")]
    Late { slot: Slot, command: String },
    /// Two correct replicas have different digests after the same slot.
    #[error("state: replica {replica} has another digest after slot {slot} than another correct one")]
    State { replica: usize, slot: Slot },
    /// A correct replica reports that its own state is wrong.
    #[error("state: replica {replica}'s own is wrong")]
    Flawed { replica: usize },
    /// A replica sends answers although it knows that its state is wrong.
    #[error("silence: replica {replica} answers, though it knows that its own state is wrong")]
    Silence { replica: usize },
    /// See [`smr_replica::Replica::check_invariants`].
    #[error("replica: replica {replica} breaks the invariant that {invariant}")]
    Replica { replica: usize, invariant: &'static str },
    /// An assertion of the product has failed.
    #[error("assertion: {0}")]
    Assertion(String),
    /// The agreed time decreases.
    #[error("time: it runs backwards in slot {slot}")]
    Time { slot: Slot },
    /// A correct replica signs two different votes in the same phase, view and slot.
    #[error("one vote: replica {replica} votes for two batches in one step, view and slot: {ballot:?}")]
    TwoVotes { replica: usize, ballot: Ballot },
    /// A correct replica leaves its view without a view-change vote of a correct one.
    #[error("views: replica {replica} leaves for view {to}, but correct replicas want {wanted} at most")]
    Views {
        replica: usize,
        to: View,
        /// The highest view for which a correct replica has voted.
        wanted: View,
    },
    /// A correct replica has voted for a checkpoint, but after a crash it lacks decisions below it.
    #[error("kept: replica {replica} voted for the state after slot {voted}, and comes back with {decided}")]
    Lost {
        replica: usize,
        voted: Slot,
        /// The decided prefix on its disk.
        decided: Slot,
    },
    /// A correct replica exceeds a limit.
    #[error("limits: replica {replica} has decided up to {decided}, but {limit} allows {most}")]
    Limit {
        replica: usize,
        decided: Slot,
        limit: &'static str,
        /// The highest allowed slot.
        most: Slot,
    },
    /// A correct replica was treated as faulty, lost its share of the service key, received an invalid state
    /// or sent an unprovable reply.
    #[error("wronged: replica {replica} {wrong}")]
    Wronged {
        replica: usize,
        /// The violation, as text.
        wrong: &'static str,
    },
    #[error("{invariant}: {what}")]
    Lanes {
        invariant: Invariant,
        /// The violation, with its slot or view.
        what: String,
    },
    /// The service has certified two answers to one command.
    #[error("one answer: client {client} gets another one, certified in slot {slot}")]
    TwoAnswers { client: usize, slot: Slot },
    /// Two openings get one id, so a command of one session can pass for a repeat in the other.
    #[error("sessions: client {client} gets the id {session}, which another session has had")]
    SessionReused { client: usize, session: SessionId },
    /// A replica answers a read from a state that lacks a command with an earlier answer.
    #[error("reads: replica {replica} reads after slot {slot}, though slot {answered} was answered before")]
    StaleRead { replica: usize, slot: Slot, answered: Slot },
    /// The history of the clients is not linearizable.
    #[error("linearizability: {0}")]
    Linearizability(String),
    /// The history of the bank is impossible.
    #[error("bank: {0}")]
    Bank(String),
    /// A command or a recovery did not finish in time after the last fault.
    #[error("liveness: {0}")]
    Liveness(String),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Invariant {
    /// I1: all certificates for a slot have the same batch.
    Agreement,
    /// I2: at most one batch is valid in a slot of a view, and correct replicas vote for no other.
    Proposal,
    /// I3: after a decision, only the decided batch is valid in the slot in later views.
    Lock,
    /// I4: a correct replica votes at most a window above its decided prefix.
    Window,
    /// I5: the registers of a correct replica contain its last vote in each open slot, and its view changes
    /// are accepted.
    Lanes,
    /// I6: replicas in one view agree on the proposer of each slot.
    Schedule,
    /// I7: a view begins in one way, and excludes at most f replicas.
    View,
    /// I8: above the last slot of a configuration, correct replicas do not vote, and nothing is decided.
    Configuration,
    /// I10: a replica forgets no decision and no stable checkpoint.
    State,
    /// I11: the memory of a replica is bounded.
    Memory,
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Invariant::Agreement => "I1 agreement",
            Invariant::Proposal => "I2 proposal",
            Invariant::Lock => "I3 lock",
            Invariant::Window => "I4 window",
            Invariant::Lanes => "I5 lanes",
            Invariant::Schedule => "I6 schedule",
            Invariant::View => "I7 view",
            Invariant::Configuration => "I8 configuration",
            Invariant::State => "I10 state",
            Invariant::Memory => "I11 memory",
        })
    }
}

/// The observed behaviour of the correct replicas.
#[derive(Clone, Debug, Default)]
pub struct Observer {
    /// The seed of each slot, and the digest of its commands.
    works: BTreeMap<Slot, (Digest, Option<Digest>)>,
    aborts: BTreeSet<Slot>,
    may_answers_change: bool,
    /// The slot in which each command was executed.
    commands: BTreeMap<(ClientId, Vec<u8>), Slot>,
    digests: BTreeMap<Slot, Digest>,
    last: BTreeMap<usize, Slot>,
    times: BTreeMap<Slot, Timestamp>,
    votes: BTreeMap<(usize, Phase, View, Slot), Digest>,
    /// The last view change that each replica of `pbft` has sent.
    view_changes: BTreeMap<usize, (ConfigurationNumber, ViewChange)>,
    /// The last checkpoint for which each replica has voted.
    voted: BTreeMap<usize, Slot>,
    /// The decided prefix of each replica after its last restart.
    found: BTreeMap<usize, Slot>,
    /// The highest stable checkpoint that a correct replica knows.
    stable: Slot,
    /// The highest view for which a correct replica has voted by itself.
    wanted: View,
    /// The last slot with commands or timers.
    last_command: Slot,
    /// The certified outcome of each command.
    answers: BTreeMap<(usize, CommandId), Outcome>,
    /// The client and the opening of each session, also in histories that a restore has lost.
    sessions: BTreeMap<SessionId, (usize, CommandId)>,
    /// The sessions that their clients have asked to close.
    closed: BTreeSet<SessionId>,
    /// The highest slot of a reply.
    answered: Slot,
    /// The value of `answered` when each read first reached a contact.
    reads: BTreeMap<Key, Slot>,
}

impl Observer {
    /// Checks the commands that a correct replica executes in a slot.
    ///
    /// # Errors
    /// The violated property.
    pub fn executes(&mut self, replica: usize, work: &SlotWork, mode: SlotMode) -> Result<(), Violation> {
        let slot = work.slot;
        let after = self.last.insert(replica, slot).unwrap_or_default();
        if slot != after.next() {
            return Err(Violation::Order { replica, slot, after });
        }
        if work.timers || !work.commands.is_empty() {
            self.last_command = self.last_command.max(slot);
        }
        // A replica that knows of the abort of a slot executes it without its commands.
        let commands: Vec<_> = work.commands.iter().map(|c| (c.caller, &c.command)).collect();
        let commands = (mode != SlotMode::Idle).then(|| Digest::of_value("SIM-WORK", &commands));
        let (seed, known) = self.works.entry(slot).or_insert((work.seed, None));
        let time = *self.times.entry(slot).or_insert(work.time);
        if (*seed, time) != (work.seed, work.time)
            || commands.is_some_and(|own| *known.get_or_insert(own) != own)
        {
            return Err(Violation::Agreement { replica, slot });
        }
        if self.times.get(&slot.minus(1)).is_some_and(|before| time < *before) {
            return Err(Violation::Time { slot });
        }
        let mut here = BTreeSet::new();
        // Equal commands mean a repeated execution. Only an abort allows one.
        for HostCommand { caller, command } in work.commands.iter().filter(|c| is_unique(c)) {
            let last = self.commands.entry((*caller, command.clone())).or_insert(slot);
            let between = slot.min(*last)..slot.max(*last);
            *last = between.end;
            let is_allowed = between.is_empty() || self.aborts.range(between).next().is_some();
            if !(is_allowed && here.insert((caller, command))) {
                return Err(Violation::Twice {
                    slot,
                    command: String::from_utf8_lossy(command).into_owned(),
                });
            }
        }
        Ok(())
    }

    /// Records that `slot` has aborted the open ones.
    pub fn aborts(&mut self, slot: Slot) {
        self.aborts.insert(slot);
    }

    /// The number of such slots.
    pub fn aborted(&self) -> usize {
        self.aborts.len()
    }

    /// Records that the backlog of a replica may count from `admitted`, to make room for a confirmation.
    pub fn may_make_room(&mut self, replica: usize, admitted: Slot) {
        let found = self.found.entry(replica).or_default();
        *found = admitted.max(*found);
    }

    /// Records that the administrator accepts other answers than clients have had.
    pub fn gives_up_answers(&mut self) {
        self.may_answers_change = true;
    }

    /// The last slot in which a correct replica has executed a command.
    pub fn last_command(&self) -> Slot {
        self.last_command
    }

    /// The last slot in which a correct replica has begun a `put`.
    pub fn last_put(&self) -> Slot {
        let puts = self.commands.iter().filter(|((_, command), _)| command.starts_with(b"put "));
        puts.map(|(_, slot)| *slot).max().unwrap_or_default()
    }

    /// Records that the administrator ends a configuration with `slot`. Only replicas that did not seal it
    /// may have executed later slots. These executions do not count.
    pub fn restarts(&mut self, slot: Slot) {
        let end = slot.next();
        self.works.split_off(&end);
        self.times.split_off(&end);
        self.aborts.split_off(&end);
        self.digests.split_off(&end);
        self.commands.retain(|_, at| *at <= slot);
        self.answered = self.answered.min(slot);
    }

    /// Records that all replicas begin again with the state after `slot`. Later commands are lost, and may be
    /// executed again with other outcomes.
    pub fn restores(&mut self, slot: Slot) {
        self.commands.retain(|_, at| *at <= slot);
        self.answers.clear();
        self.voted.clear();
        self.view_changes.clear();
    }

    /// Records that the service will decide the slots after `slot` once more.
    pub fn reuses_slots_after(&mut self, slot: Slot) {
        self.restarts(slot);
        self.votes.clear();
        self.reads.values_mut().for_each(|answered| *answered = slot.min(*answered));
    }

    /// Records that a correct replica has restored the state after `slot`.
    pub fn installs(&mut self, replica: usize, slot: Slot) {
        self.last.insert(replica, slot);
    }

    /// Records that a correct replica has restarted with this decided prefix. It executes its log again, or
    /// restores a state.
    pub fn returns(&mut self, replica: usize, decided: Slot) {
        self.last.remove(&replica);
        self.found.insert(replica, decided);
    }

    /// Records that a replica sends its vote for the checkpoint at `slot`.
    pub fn votes_for_state(&mut self, replica: usize, slot: Slot) {
        let last = self.voted.entry(replica).or_default();
        *last = slot.max(*last);
    }

    /// Records that the disk of a replica has lost its votes.
    pub fn forgets(&mut self, replica: usize) {
        self.voted.remove(&replica);
        self.view_changes.remove(&replica);
    }

    /// Records that a replica sends its view change.
    pub fn changes_view(&mut self, replica: usize, configuration: ConfigurationNumber, change: &ViewChange) {
        let last = self.view_changes.get(&replica).map(|(number, last)| (*number, last.to));
        if last < Some((configuration, change.to)) {
            self.view_changes.insert(replica, (configuration, change.clone()));
        }
    }

    /// Checks the decided prefix on the disk of a correct replica after a crash.
    ///
    /// # Errors
    /// [`Violation::Lost`].
    pub fn finds(&self, replica: usize, decided: Slot) -> Result<(), Violation> {
        let voted = self.voted.get(&replica).copied().unwrap_or_default();
        if voted <= decided { Ok(()) } else { Err(Violation::Lost { replica, voted, decided }) }
    }

    /// Checks the digest of a correct replica after `slot`.
    ///
    /// # Errors
    /// [`Violation::State`].
    pub fn stands(&mut self, replica: usize, slot: Slot, digest: Digest) -> Result<(), Violation> {
        let first = *self.digests.entry(slot).or_insert(digest);
        if first == digest { Ok(()) } else { Err(Violation::State { replica, slot }) }
    }

    /// Checks a vote of a correct replica.
    ///
    /// # Errors
    /// [`Violation::TwoVotes`], or [`Violation::Wronged`] for a new vote that its view change does not
    /// report.
    pub fn votes(
        &mut self,
        replica: usize,
        configuration: ConfigurationNumber,
        ballot: Ballot,
    ) -> Result<(), Violation> {
        let Ballot { phase, view, slot, digest } = ballot;
        // A crash can come between the record of a commit and its message, which is then sent first as a
        // repeat. That is safe if the view change reports the commit's certificate, or a later one.
        let covers = |claim: &Ballot| {
            claim.slot == slot && (claim.view > view || (claim.view, claim.digest) == (view, digest))
        };
        let claims = |change: &ViewChange| change.claims.iter().any(|claim| covers(&claim.ballot));
        let is_unclaimed = self
            .view_changes
            .get(&replica)
            .is_some_and(|(number, change)| *number == configuration && view < change.to && !claims(change));
        if is_unclaimed && !self.votes.contains_key(&(replica, phase, view, slot)) {
            return Err(Violation::Wronged { replica, wrong: "votes in a view that it has left" });
        }
        let first = *self.votes.entry((replica, phase, view, slot)).or_insert(digest);
        if first == digest { Ok(()) } else { Err(Violation::TwoVotes { replica, ballot }) }
    }

    /// Checks a reply that a correct replica sends to a client.
    ///
    /// # Errors
    /// [`Violation::TwoAnswers`] or [`Violation::SessionReused`].
    pub fn answers(&mut self, client: usize, reply: &AnyReply) -> Result<(), Violation> {
        let (about, outcome, slot) = (reply.about(), reply.outcome(), reply.slot());
        self.answered = self.answered.max(slot);
        if let Outcome::Opened(session) = *outcome
            && *self.sessions.entry(session).or_insert((client, about)) != (client, about)
        {
            return Err(Violation::SessionReused { client, session });
        }
        // A refusal says that the service does not remember the outcome.
        if !reply.is_in_signed_block() || matches!(outcome, Outcome::Refused(_)) {
            return Ok(());
        }
        let first = self.answers.entry((client, about)).or_insert_with(|| outcome.clone());
        // The service forgets a closed session, so a late copy of its opening gets another one.
        let is_reopened = matches!(
            (&*first, outcome),
            (Outcome::Opened(session), Outcome::Opened(_)) if self.closed.contains(session)
        );
        if *first == *outcome || is_reopened || self.may_answers_change {
            Ok(())
        } else {
            Err(Violation::TwoAnswers { client, slot })
        }
    }

    /// Records that the request to close a session has reached a contact.
    pub fn closes(&mut self, session: SessionId) {
        self.closed.insert(session);
    }

    /// Records that a request with reads has reached a contact.
    pub fn asks_to_read(&mut self, request: Key) {
        self.reads.entry(request).or_insert(self.answered);
    }

    /// Checks that a replica may answer such a request from its state after `slot`.
    ///
    /// # Errors
    /// [`Violation::StaleRead`].
    pub fn reads(&self, replica: usize, request: &Key, slot: Slot) -> Result<(), Violation> {
        let answered = self.reads[request];
        if answered <= slot { Ok(()) } else { Err(Violation::StaleRead { replica, slot, answered }) }
    }

    /// Records that a correct replica votes to replace the primary of `view`.
    pub fn suspects(&mut self, view: View) {
        self.wanted = self.wanted.max(view.next());
    }

    /// Records that a correct replica would rather have the primary of `view`.
    pub fn consents(&mut self, view: View) {
        self.wanted = self.wanted.max(view);
    }

    /// Checks that a correct replica may leave its view.
    ///
    /// # Errors
    /// [`Violation::Views`].
    pub fn leaves(&self, replica: usize, to: View) -> Result<(), Violation> {
        let wanted = self.wanted;
        if to <= wanted { Ok(()) } else { Err(Violation::Views { replica, to, wanted }) }
    }

    /// Checks the limits of a correct replica, which knows a stable checkpoint at `stable`. A decision needs
    /// votes of correct replicas. Each of them knows a checkpoint that is at most the length of a log behind.
    ///
    /// # Errors
    /// [`Violation::Limit`].
    pub fn keeps(
        &mut self,
        replica: usize,
        &EngineStatus { stable, decided, .. }: &EngineStatus,
        executed: Slot,
        config: &Config,
    ) -> Result<(), Violation> {
        self.stable = self.stable.max(stable);
        let found = self.found.get(&replica).copied().unwrap_or_default();
        let limits = [
            ("the log", self.stable.plus(config.log_slots_max)),
            ("the backlog", executed.max(found).plus(config.backlog_slots_max)),
        ];
        match limits.into_iter().find(|(_, most)| decided > *most) {
            Some((limit, most)) => Err(Violation::Limit { replica, decided, limit, most }),
            None => Ok(()),
        }
    }

    /// The number of slots that a correct replica has executed.
    pub fn slots(&self) -> u64 {
        self.works.keys().next_back().map_or(0, |slot| slot.0)
    }

    /// The number of executed writes.
    pub fn commands(&self) -> usize {
        self.commands.len()
    }
}

/// Whether a client gives this command only once: simulated clients never repeat a written value, a
/// deposited amount or an atomic transfer.
pub(crate) fn is_unique(HostCommand { command, .. }: &HostCommand) -> bool {
    let verbs: [&[u8]; 4] = [b"put ", b"cas ", b"deposit ", b"move "];
    verbs.iter().any(|verb| command.starts_with(verb))
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::PublicKey;
    use smr_exec::SlotRules;

    fn work(slot: u64, text: &str) -> SlotWork {
        let caller = ClientId(PublicKey([1; 32]));
        let commands = vec![HostCommand { caller, command: text.as_bytes().to_vec() }];
        SlotWork {
            slot: Slot(slot),
            time: Timestamp(slot),
            seed: Digest::default(),
            commands,
            timers: false,
            fill: false,
            rules: SlotRules::default(),
        }
    }

    #[test]
    fn each_violation_is_seen() {
        let mut observer = Observer::default();
        assert_eq!(observer.executes(0, &work(1, "put k a"), SlotMode::Final), Ok(()));
        assert_eq!(observer.executes(1, &work(1, "put k a"), SlotMode::Final), Ok(()));
        assert!(matches!(
            observer.executes(2, &work(1, "b"), SlotMode::Final),
            Err(Violation::Agreement { .. })
        ));
        assert!(matches!(observer.executes(0, &work(3, "c"), SlotMode::Final), Err(Violation::Order { .. })));
        assert!(matches!(
            observer.executes(1, &work(2, "put k a"), SlotMode::Final),
            Err(Violation::Twice { .. })
        ));
        assert_eq!(observer.stands(0, Slot(1), Digest::default()), Ok(()));
        let other = Digest::of("T", &[]);
        assert!(matches!(observer.stands(1, Slot(1), other), Err(Violation::State { .. })));
        [3, 2].into_iter().for_each(|slot| observer.votes_for_state(1, Slot(slot)));
        assert_eq!((observer.finds(0, Slot(0)), observer.finds(1, Slot(3))), (Ok(()), Ok(())));
        assert!(matches!(observer.finds(1, Slot(2)), Err(Violation::Lost { .. })));
    }
}
