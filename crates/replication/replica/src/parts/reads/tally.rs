//! Counts the signatures on the answers to one request, and decides when the contact stops waiting.
//!
//! The contact's own run is the measure of time: a peer is late only once that run has ended.
//! So a long read never looks like a slow peer.

use smr_crypto::{Digest, Signature, merkle};
use smr_wire::cosigned::Branch;
use smr_wire::{Outcome, ReplicaId, RequestNumber, Slot};

use crate::state::sessions::Key;

/// Runs of this length cost more than the pause before a client repeats a command, in ms.
const LONG_MS: u64 = 20;

#[derive(Clone, Debug)]
pub(super) struct Tally {
    /// The commands without a proof, in the order of their numbers.
    commands: Vec<Command>,
    /// Whether all replicas are asked. Otherwise just as many as must sign.
    has_asked_all: bool,
    /// Whether other commands of the request have their proof.
    has_proven: bool,
    /// Whether a command has hung or ended its process here.
    has_failed: bool,
    /// Time in which own runs were open.
    ran_ms: u64,
    /// Time spent waiting for peers, since the last of them were asked or an own run ended.
    waited_ms: u64,
}

impl Tally {
    pub(super) fn new(keys: Vec<Key>) -> Tally {
        let command = |key| Command { key, own: Own::Running, votes: Vec::new() };
        let commands = keys.into_iter().map(command).collect();
        Tally {
            commands,
            has_asked_all: false,
            has_proven: false,
            has_failed: false,
            ran_ms: 0,
            waited_ms: 0,
        }
    }

    pub(super) fn unproven(&self) -> Vec<Key> {
        self.commands.iter().map(|command| command.key).collect()
    }

    pub(super) fn has_asked_all(&self) -> bool {
        self.has_asked_all
    }

    pub(super) fn note_all_asked(&mut self) {
        (self.has_asked_all, self.waited_ms) = (true, 0);
    }

    /// Notes that a command has joined a run of this age. Its peers may have to begin again.
    pub(super) fn note_joined(&mut self, ran_ms: u64) {
        self.ran_ms = self.ran_ms.max(ran_ms);
    }

    pub(super) fn note_failure(&mut self) {
        self.has_failed = true;
    }

    pub(super) fn note_own(&mut self, number: RequestNumber, own: Own) {
        if let Some(index) = self.index_of(number) {
            (self.commands[index].own, self.waited_ms) = (own, 0);
        }
    }

    pub(super) fn awaits(&self, number: RequestNumber, signer: ReplicaId) -> bool {
        self.index_of(number).is_some_and(|index| self.commands[index].awaits(signer))
    }

    /// Counts the first word of `signer` on a command: its verified signature, or `None` if it declines.
    pub(super) fn add(&mut self, number: RequestNumber, signer: ReplicaId, vote: Option<Vote>) {
        if let Some(index) = self.index_of(number).filter(|index| self.commands[*index].awaits(signer)) {
            self.commands[index].votes.push((signer, vote));
        }
    }

    /// Removes the commands whose own answer has the `needed` signatures.
    pub(super) fn take_proven(&mut self, needed: usize) -> Vec<Proven> {
        let proven = self.commands.extract_if(.., |command| command.equal() >= needed);
        let proven = Vec::from_iter(proven.filter_map(|command| command.into_proven(needed)));
        self.has_proven |= !proven.is_empty();
        proven
    }

    pub(super) fn pass(&mut self, span_ms: u64) {
        let is_running = self.is_running();
        self.ran_ms += if is_running { span_ms } else { 0 };
        self.waited_ms += if !is_running || self.answered().next().is_some() { span_ms } else { 0 };
    }

    pub(super) fn next(&self, limits: &Limits) -> Next {
        if self.commands.is_empty() {
            return Next::Done;
        }
        let is_disputed = self.answered().any(|command| command.unequal() > 0);
        if !self.has_asked_all && (is_disputed || self.waited_ms > limits.late_ms + self.ran_ms / 2) {
            return Next::AskAll;
        }
        // The peer that could settle a dispute may be down, and writes cause disputes all the time.
        let limit_ms = if is_disputed { limits.late_ms } else { limits.missing_ms };
        if self.is_running() {
            Next::Wait
        } else if self.answered().all(|command| command.unequal() > limits.spare) {
            Next::GiveUp
        } else if self.waited_ms > limit_ms + 2 * self.ran_ms {
            Next::TimeOut
        } else {
            Next::Wait
        }
    }

    /// A trial asks only whether the signers respond in time. It may never get a proof: the log has the same
    /// request, and signers decline an idempotency key that the log has taken.
    pub(super) fn next_of_trial(&self, limits: &Limits) -> Next {
        if self.commands.iter().all(|command| command.votes.len() >= limits.needed) {
            Next::AllPresent
        } else if !self.is_running() && self.waited_ms > limits.missing_ms + 2 * self.ran_ms {
            Next::TimeOut
        } else {
            Next::Wait
        }
    }

    /// Whether the log may get the request. It would also run the commands that have their proof.
    pub(super) fn fits_log(&self) -> bool {
        let is_wasteful = self.has_proven && self.ran_ms >= LONG_MS;
        !self.has_failed
            && !is_wasteful
            && !self.commands.iter().any(|it| matches!(it.own, Own::Running | Own::NeedsRepeat))
    }

    fn is_running(&self) -> bool {
        self.commands.iter().any(|command| command.own == Own::Running)
    }

    fn answered(&self) -> impl Iterator<Item = &Command> {
        self.commands.iter().filter(|command| matches!(command.own, Own::Answered { .. }))
    }

    fn index_of(&self, number: RequestNumber) -> Option<usize> {
        self.commands.binary_search_by_key(&number, |command| command.key.1.number).ok()
    }
}

/// The contact's own run of a command. Peers send only digests, so no other answer can get a proof.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Own {
    Running,
    Answered { outcome: Outcome, leaf: Digest },
    NeedsLog,
    NeedsRepeat,
}

#[derive(Clone, Debug)]
pub(super) struct Vote {
    pub(super) leaf: Digest,
    pub(super) slot: Slot,
    pub(super) path: merkle::Path,
    pub(super) signature: Signature,
}

pub(super) struct Proven {
    pub(super) key: Key,
    pub(super) outcome: Outcome,
    pub(super) branches: Vec<Branch>,
}

pub(super) struct Limits {
    /// Replicas that must sign.
    pub(super) needed: usize,
    /// Replicas with a certified key, beyond those.
    pub(super) spare: usize,
    /// Wait after which the other peers are asked.
    pub(super) late_ms: u64,
    /// Wait after which the contact expects no further signature.
    pub(super) missing_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Next {
    Wait,
    AskAll,
    Done,
    /// Enough replicas have signed or declined a trial.
    AllPresent,
    /// No remaining command can get a proof.
    GiveUp,
    TimeOut,
}

#[derive(Clone, Debug)]
struct Command {
    key: Key,
    own: Own,
    /// In the order of their arrival.
    votes: Vec<(ReplicaId, Option<Vote>)>,
}

impl Command {
    fn awaits(&self, signer: ReplicaId) -> bool {
        self.votes.iter().all(|(voter, _)| *voter != signer)
    }

    fn equal(&self) -> usize {
        let Own::Answered { leaf, .. } = &self.own else { return 0 };
        self.votes.iter().filter(|(_, vote)| vote.as_ref().is_some_and(|vote| vote.leaf == *leaf)).count()
    }

    fn unequal(&self) -> usize {
        self.votes.len() - self.equal()
    }

    fn into_proven(self, needed: usize) -> Option<Proven> {
        let Own::Answered { outcome, leaf } = self.own else { return None };
        let votes = self.votes.into_iter().filter_map(|(signer, vote)| Some((signer, vote?)));
        let mut branches = Vec::<Branch>::new();
        for (signer, Vote { slot, path, signature, .. }) in votes.filter(|it| it.1.leaf == leaf).take(needed)
        {
            match branches.iter_mut().find(|branch| branch.slot == slot && branch.path == path) {
                Some(branch) => branch.signatures.push((signer, signature)),
                None => branches.push(Branch { slot, path, signatures: vec![(signer, signature)] }),
            }
        }
        Some(Proven { key: self.key, outcome, branches })
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, PublicKey, Signature, merkle};
    use smr_wire::client::CommandId;
    use smr_wire::{ClientId, Outcome, ReplicaId, RequestNumber, Slot};

    use super::{Limits, Next, Own, Tally, Vote};

    const LIMITS: Limits = Limits { needed: 3, spare: 1, late_ms: 10, missing_ms: 300 };

    /// The contact has the answer 7 to the first of these commands.
    fn tally(commands: u64) -> Tally {
        let key = |number| (ClientId(PublicKey([1; 32])), CommandId::opening(number));
        let mut tally = Tally::new((1..=commands).map(key).collect());
        let own = Own::Answered { outcome: Outcome::Answer(vec![7]), leaf: Digest([7; 32]) };
        tally.note_own(RequestNumber(1), own);
        tally
    }

    fn sign(tally: &mut Tally, answers: &[(u16, u8)]) {
        for &(signer, answer) in answers {
            let leaf = Digest([answer; 32]);
            let (path, signature) = (merkle::Tree::new(vec![leaf]).path(0), Signature([0; 64]));
            tally.add(
                RequestNumber(1),
                ReplicaId(signer),
                Some(Vote { leaf, slot: Slot(1), path, signature }),
            );
        }
    }

    #[test]
    fn a_signer_counts_once_and_the_spare_one_outvotes_a_different_answer() {
        let mut tally = tally(1);
        sign(&mut tally, &[(0, 7), (1, 7), (1, 7), (2, 8), (2, 7)]);
        assert!(tally.take_proven(3).is_empty());
        assert_eq!(tally.next(&LIMITS), Next::AskAll);
        tally.note_all_asked();
        assert_eq!(tally.next(&LIMITS), Next::Wait);
        sign(&mut tally, &[(3, 7)]);
        let signers = Vec::from_iter(tally.take_proven(3)[0].branches[0].signatures.iter().map(|it| it.0.0));
        assert_eq!((signers, tally.next(&LIMITS)), (vec![0, 1, 3], Next::Done));
    }

    #[test]
    fn a_dispute_waits_only_briefly_for_the_last_peer() {
        let mut tally = tally(1);
        tally.note_all_asked();
        tally.pass(15);
        assert_eq!(tally.next(&LIMITS), Next::Wait);
        sign(&mut tally, &[(0, 7), (1, 7), (2, 8)]);
        assert!(tally.next(&LIMITS) == Next::TimeOut && tally.fits_log());
    }

    #[test]
    fn a_declined_trial_waits_for_the_word_of_each_signer_but_not_for_ever() {
        let mut tally = tally(1);
        tally.note_own(RequestNumber(1), Own::NeedsLog);
        (0..2).for_each(|signer| tally.add(RequestNumber(1), ReplicaId(signer), None));
        assert_eq!(tally.next_of_trial(&LIMITS), Next::Wait);
        let mut late = tally.clone();
        late.pass(LIMITS.missing_ms + 1);
        assert_eq!(late.next_of_trial(&LIMITS), Next::TimeOut);
        sign(&mut tally, &[(2, 8)]);
        assert_eq!(tally.next_of_trial(&LIMITS), Next::AllPresent);
    }

    #[test]
    fn a_different_answer_takes_no_endless_command_to_the_log() {
        let mut tally = tally(2);
        tally.note_all_asked();
        sign(&mut tally, &[(1, 8), (2, 9)]);
        tally.pass(10_000);
        assert_eq!(tally.next(&LIMITS), Next::Wait);
        assert!(!tally.fits_log());
        tally.note_failure();
        tally.note_own(RequestNumber(2), Own::NeedsLog);
        assert!(!tally.fits_log());
    }
}
