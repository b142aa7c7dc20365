//! Passes votes, messages and replica states to the checks of the invariants of `lanes`.

use smr_consensus::lanes::{Certificate, Outline};
use smr_consensus::quorum::Ballot;
use smr_consensus::registry::{Began, Proof};
use smr_consensus::trusted_core::{Item, Register};
use smr_consensus::verified::Rules;
use smr_consensus::{Group, Message as Ordering, Protocol as _, Record, Written};
use smr_replica::message::PeerMessage;
use smr_replica::{Effect, Message};
use smr_wire::client::FaultModel;

use super::World;
use crate::check::lanes::{Voter, Watch, Watches};
use crate::observe::Violation;

impl World {
    /// Checks a replica after a step, before its effects are executed. The state does not count while it
    /// depends on a promise that is not durable; `promises` says whether this step adds one.
    pub(super) fn look_before(&mut self, machine: usize, promises: bool) -> Option<Outline> {
        let is_correct = self.is_correct(machine);
        let replica = &self.machines[machine].replica;
        let lanes = replica.engine().lanes()?;
        // The service may have begun with another engine.
        self.watch.get_or_insert_with(|| {
            Watches::new(lanes, replica.group().clone(), self.genesis.config.consensus.clone())
        });
        // A replica that is about to join votes in no configuration. It may have joined in this very step.
        if !self.machines[machine].known.later.is_empty() && !replica.known_replicas().later.is_empty() {
            return None;
        }
        // A faulty replica may be the first one in a configuration, and its trusted core votes there.
        let decided = replica.engine().status().decided;
        let entered =
            self.watch.as_mut().map_or(Ok(()), |watch| watch.enters(lanes, replica.group(), decided));
        let disk = self.machines[machine].disk.as_ref();
        let settled = disk.is_none_or(|disk| disk.is_settled() && !promises);
        let settled = settled || !replica.group().is_bound_by_disk();
        let outline = (is_correct && settled).then(|| lanes.outline());
        let configurations = &replica.system().configurations;
        let (barrier, configuration) = (configurations.barrier(), configurations.number());
        self.fail(entered);
        if let Some((watches, barrier)) = self.watch.as_mut().zip(barrier.filter(|_| is_correct)) {
            let ends = watches.ends(configuration, barrier.slot);
            self.fail(ends);
        }
        let (outline, who) = (outline?, self.machines[machine].local.me);
        self.watched(machine, |watch, _| watch.knows(who, &outline));
        Some(outline)
    }

    /// Checks a replica after its effects, when its trusted core has answered.
    pub(super) fn look_after(&mut self, machine: usize, outline: Option<Outline>) {
        let Some(outline) = outline.filter(|_| self.machines[machine].replica.votes()) else { return };
        let who = self.machines[machine].local.me;
        let core = self.core(machine).map(|core| core.registers().clone());
        // A disk that was set back has lost votes.
        if !self.machines[machine].is_set_back {
            self.watched(machine, |watch, _| watch.answers(who, &outline, core.as_ref()));
        }
    }

    /// Checks the votes of a trusted core after its possible use.
    pub(super) fn watch_core(&mut self, machine: usize) {
        let Some(core) = self.core(machine) else { return };
        let (who, registers, voter) =
            (self.machines[machine].local.me, core.registers().clone(), self.voter(machine));
        let watch = self.watch.as_mut().map(|watches| watches.of(registers.configuration()));
        let seen = watch.map_or(Ok(()), |watch| watch.core(who, voter, &registers));
        self.fail(seen);
    }

    /// Checks a replica after a completed disk operation, because more of its state is durable now.
    pub(super) fn look_again(&mut self, machine: usize) {
        let outline = self.look_before(machine, false);
        self.look_after(machine, outline);
    }

    /// Checks a vote that is not durable yet.
    pub(super) fn watch_vote_under_way(&mut self, machine: usize, ballot: Ballot) {
        if self.machines[machine].model() != FaultModel::Crash {
            return;
        }
        let (who, decided) =
            (self.machines[machine].local.me, self.replica(machine).engine().status().decided);
        self.watched(machine, |watch, _| watch.stays_within(who, decided, ballot.slot));
    }

    /// Checks a durable record. Without trusted cores, the votes are the records on disk.
    pub(super) fn watch_record(&mut self, machine: usize, written: &Written) {
        self.watch_certificate(machine, written);
        if self.machines[machine].model() != FaultModel::Crash {
            return;
        }
        let (who, voter) = (self.machines[machine].local.me, self.voter(machine));
        let is_correct = self.is_correct(machine);
        let Some(watches) = &mut self.watch else { return };
        // Another engine may have written it.
        let Some(watch) = watches.get(written.configuration) else { return };
        let seen = match &written.record {
            Record::Voted(vote) => {
                let item = Item { slot: vote.ballot.slot, digest: vote.ballot.digest };
                watch.votes(who, voter, Register { view: vote.ballot.view, item })
            }
            Record::Began(Began::Lanes(certificate)) => watch.begins(who, &certificate.beginning),
            Record::Decided { proof: Proof::Lanes(Certificate { view, item, .. }), .. } if is_correct => {
                watch.keeps(who, Register { view: *view, item: *item })
            }
            _ => return,
        };
        self.fail(seen);
    }

    /// Checks that a correct replica of `pbft` keeps no certificate that others would refuse.
    fn watch_certificate(&mut self, machine: usize, written: &Written) {
        let (Record::Prepared(certificate) | Record::Decided { proof: Proof::Pbft(certificate), .. }) =
            &written.record
        else {
            return;
        };
        let rules = self.rules(machine);
        let is_current = written.configuration == rules.group.configuration;
        if is_current && self.is_correct(machine) && certificate.check(&rules).is_err() {
            let wrong = "keeps a certificate with a wrong signature";
            self.fail(Err(Violation::Wronged { replica: machine, wrong }));
        }
    }

    /// Checks a message to all other replicas.
    pub(super) fn watch_word(&mut self, machine: usize, message: &Message) {
        let Message::Consensus(Ordering::Lanes(message)) = message else { return };
        let who = self.machines[machine].local.me;
        // A message may have waited for the disk while its replica entered the next configuration.
        let says_in = self.machines[machine].says_in;
        let said_in = self.watch.as_mut().and_then(|all| Some(all.get(says_in)?.group().clone()));
        if let Some(group) = said_in.filter(|_| self.is_correct(machine)) {
            self.watched_in(&group, |watch, rules| watch.says(who, message, rules));
        }
    }

    /// Checks a read index in the step that makes it. When it leaves, later votes may be on the disk.
    pub(super) fn watch_read_index(&mut self, machine: usize, effect: &Effect) {
        if let Effect::Send { message: Message::Peer(PeerMessage::ReadIndex { slot, .. }), .. } = effect
            && self.is_correct(machine)
            && !self.machines[machine].is_set_back
        {
            let (who, view) = (self.machines[machine].local.me, self.status(machine).view);
            self.watched(machine, |watch, _| watch.reports_read_index(who, view, *slot));
        }
    }

    /// Records a message of a faulty replica.
    pub(super) fn watch_lie(&mut self, machine: usize, message: &Message) {
        let Message::Consensus(Ordering::Lanes(message)) = message else { return };
        let who = self.machines[machine].local.me;
        self.watched(machine, |watch, rules| watch.hears(who, message, rules));
    }

    fn voter(&self, machine: usize) -> Voter {
        if self.is_correct(machine) {
            Voter::Correct(self.replica(machine).engine().status().decided)
        } else {
            Voter::Faulty
        }
    }

    /// Calls the checks of the configuration of a machine.
    fn watched(
        &mut self,
        machine: usize,
        look: impl FnOnce(&mut Watch, &Rules<'_>) -> Result<(), Violation>,
    ) {
        let group = self.machines[machine].replica.group().clone();
        self.watched_in(&group, look);
    }

    /// Calls the checks of a configuration.
    fn watched_in(
        &mut self,
        group: &Group,
        look: impl FnOnce(&mut Watch, &Rules<'_>) -> Result<(), Violation>,
    ) {
        let Some(watches) = &mut self.watch else { return };
        let rules = Rules { group, config: &self.genesis.config.consensus, verifier: &self.verifier };
        // A faulty replica may speak as in an earlier configuration, of another engine.
        let Some(watch) = watches.get(group.configuration) else { return };
        let seen = look(watch, &rules);
        self.fail(seen);
    }
}
