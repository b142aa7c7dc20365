mod ahead;
mod certificates;
mod forged;
mod restarts;
mod views;

use std::cell::RefCell;
use std::sync::Arc;

use smr_crypto::dkg::DealingSeed;
use smr_crypto::{IdentityKey, Verifier};
use smr_wire::{ConfigurationNumber, ServiceId};

use super::*;
use crate::batch::Entry;
use crate::checkpoint::{Checkpoint, CheckpointCertificate};
use crate::group::Group;
use crate::pool::tests::entry;
use crate::protocol::{Barrier, EngineEffects, EngineEvent, EngineInput, EngineTimer, Protocol};
use crate::trusted_core::{Item, SoftwareCore};
use crate::verified::{Rules, Verified};

/// Three replicas with trusted cores.
pub(crate) fn group_of_three() -> Arc<Group> {
    group(FaultModel::Hybrid)
}

fn key(seed: usize) -> Arc<IdentityKey> {
    Arc::new(IdentityKey::from_seed(&[u8::try_from(seed).expect("small"); 32]))
}

fn group(model: FaultModel) -> Arc<Group> {
    let keys = |first: usize| (first..first + 3).map(|seed| key(seed).public()).collect();
    let incarnations = if model == FaultModel::Hybrid { keys(11) } else { Vec::new() };
    let service = ServiceId(Digest::default());
    Arc::new(Group {
        service,
        configuration: ConfigurationNumber(0),
        model,
        faults: 1,
        keys: keys(1),
        incarnations,
        opening: None,
    })
}

/// All four protocols.
const FAMILY: [(FaultModel, Schedule); 4] = [
    (FaultModel::Crash, Schedule::Stable),
    (FaultModel::Crash, Schedule::Rotating),
    (FaultModel::Hybrid, Schedule::Stable),
    (FaultModel::Hybrid, Schedule::Rotating),
];

const PAXOS: (FaultModel, Schedule) = FAMILY[0];
const MINBFT: (FaultModel, Schedule) = FAMILY[2];

/// Three replicas with cores, and a network that delivers messages in order. Replicas in `cut` are isolated.
struct Net {
    group: Arc<Group>,
    replicas: Vec<Lanes>,
    cores: Vec<SoftwareCore>,
    queue: VecDeque<(ReplicaId, ReplicaId, Message)>,
    timers: BTreeMap<(ReplicaId, EngineTimer), u64>,
    decided: Vec<Vec<(Slot, Batch)>>,
    records: Vec<Vec<RecordOf<Lanes>>>,
    reports: Vec<(ReplicaId, EngineObservation)>,
    cut: Vec<ReplicaId>,
    /// A replica whose proposals are this many ms late, and its proposals on the way.
    slow: Option<(ReplicaId, u64)>,
    late: VecDeque<(u64, ReplicaId, ReplicaId, Message)>,
    config: Config,
    verifier: Arc<Verifier>,
    clock: Timestamp,
    /// A replica whose core does not answer, and the requests to that core.
    frozen_core: Option<ReplicaId>,
    owed: Vec<Operation>,
}

impl Net {
    fn new(kind: (FaultModel, Schedule)) -> Net {
        Net::with_window(kind, 8)
    }

    fn with_window((model, schedule): (FaultModel, Schedule), window_slots: u64) -> Net {
        let pipeline_slots = window_slots.min(2);
        let config = Config { window_slots, pipeline_slots, ..Config::default() };
        let group = group(model);
        config.validate().expect("a valid configuration");
        let verifier = Arc::new(Verifier::new(10_000));
        let local =
            |me: usize| LocalReplica::new(group.clone(), ReplicaId::at(me), key(me + 1), verifier.clone());
        let core = |me: usize| {
            SoftwareCore::new(
                group.clone(),
                window_slots,
                ReplicaId::at(me),
                key(me + 11),
                DealingSeed([0; 32]),
            )
        };
        let mut net = Net {
            replicas: (0..3).map(|me| Lanes::new(schedule, local(me), config.clone())).collect(),
            cores: (0..3).map(core).collect(),
            group: group.clone(),
            queue: VecDeque::new(),
            timers: BTreeMap::new(),
            decided: vec![Vec::new(); 3],
            records: vec![Vec::new(); 3],
            reports: Vec::new(),
            cut: Vec::new(),
            slow: None,
            late: VecDeque::new(),
            frozen_core: None,
            owed: Vec::new(),
            config,
            verifier,
            clock: Timestamp(1_000_000),
        };
        (0..3).for_each(|me| net.step(ReplicaId(me), EngineEvent::Start));
        net
    }

    fn step(&mut self, me: ReplicaId, event: EngineEvent<Message>) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let mut effects = EngineEffects::default();
            self.replicas[me.index()].step(EngineInput { clock: self.clock, event }, &mut effects);
            for effect in effects.drain() {
                match effect {
                    EngineEffect::Send { to, message } => self.queue.push_back((me, to, message)),
                    EngineEffect::Broadcast(message) => {
                        let others = (0..3).map(ReplicaId).filter(|to| *to != me);
                        others.for_each(|to| self.queue.push_back((me, to, message.clone())));
                    }
                    EngineEffect::Decide { slot, batch } => {
                        self.decided[me.index()].push((slot, batch));
                        events.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
                    }
                    EngineEffect::Attest(operation) if self.frozen_core == Some(me) => {
                        self.owed.push(operation);
                    }
                    EngineEffect::Attest(operation) => {
                        events.push_back(EngineEvent::Attested(self.cores[me.index()].attest(&operation)));
                    }
                    EngineEffect::Arm { timer, after_ms } => {
                        self.timers.insert((me, timer), self.clock.0 + after_ms);
                    }
                    EngineEffect::Disarm(timer) => {
                        self.timers.remove(&(me, timer));
                    }
                    EngineEffect::Report(observation) => self.reports.push((me, observation)),
                    EngineEffect::Persist(record) => self.records[me.index()].push(record),
                    EngineEffect::Offered { .. } | EngineEffect::NeedState { .. } => {}
                }
            }
        }
    }

    fn deliver_all(&mut self) {
        self.deliver_if(|_, _| true);
    }

    /// Delivers the messages for which `passes` is true, and loses the others.
    fn deliver_if(&mut self, passes: impl Fn(ReplicaId, &Message) -> bool) {
        while let Some((from, to, message)) = self.queue.pop_front() {
            let proposes = matches!(&message, Message::Endorse { batches, .. } if !batches.is_empty());
            if let Some((_, ms)) = self.slow.filter(|(slow, _)| *slow == from && proposes) {
                self.late.push_back((self.clock.0 + ms, from, to, message));
            } else if !self.cut.contains(&from) && !self.cut.contains(&to) && passes(to, &message) {
                self.deliver(from, to, &message);
            }
        }
    }

    fn deliver(&mut self, from: ReplicaId, to: ReplicaId, message: &Message) {
        let bytes = smr_wire::encode(message);
        let message = smr_wire::decode(&bytes, 1 << 24).expect("reads back");
        let checked =
            Verified::check(from, message, &self.rules()).expect("a correct replica's messages pass");
        self.step(to, EngineEvent::Message(checked));
    }

    fn rules(&self) -> Rules<'_> {
        Rules { group: &self.group, config: &self.config, verifier: &self.verifier }
    }

    /// Delivers the messages for which `is_held` is false, and returns the others with their receivers.
    fn hold(&mut self, is_held: impl Fn(&Message) -> bool) -> Vec<(ReplicaId, Message)> {
        let held = RefCell::new(Vec::new());
        self.deliver_if(|to, message| {
            held.borrow_mut().extend(is_held(message).then(|| (to, message.clone())));
            !is_held(message)
        });
        held.into_inner()
    }

    /// A new engine of `me` that has read these records, and their decisions.
    fn resumed(
        &self,
        me: usize,
        records: Vec<RecordOf<Lanes>>,
    ) -> Result<(Lanes, Vec<(Slot, Batch)>), Unfit> {
        let Lanes { schedule, state, .. } = &self.replicas[me];
        let local = LocalReplica::new(self.group.clone(), state.local.me, key(me + 1), self.verifier.clone());
        let mut replica = Lanes::new(*schedule, local, self.config.clone());
        let decided = replica.resume(None, records)?;
        Ok((replica, decided))
    }

    /// Starts a replica again with these records. All messages on the way are lost.
    fn restart(&mut self, me: usize, records: Vec<RecordOf<Lanes>>) {
        (self.replicas[me], self.decided[me]) = self.resumed(me, records).unwrap();
        self.queue.clear();
        self.step(ReplicaId::at(me), EngineEvent::Start);
    }

    /// The certificate that a view has begun in this way.
    fn certify(&self, beginning: Beginning) -> ViewCertificate {
        let statement = ViewCertificate::statement(beginning.view, &beginning.digest(), &self.group);
        let votes = [1, 2].map(|me| (ReplicaId::at(me), key(me + 1).sign(&statement))).to_vec();
        ViewCertificate { beginning, votes }
    }

    /// Lets `ms` of time pass, fires timers, and delivers the messages that follow.
    fn pass(&mut self, ms: u64) {
        let until = self.clock.0 + ms;
        loop {
            let timer = self.timers.iter().map(|(key, due)| (*due, *key)).min();
            let late = self.late.front().map_or(u64::MAX, |(due, ..)| *due);
            if late <= until && timer.is_none_or(|(due, _)| late <= due) {
                let (due, from, to, message) = self.late.pop_front().expect("just seen");
                self.clock = Timestamp(due.max(self.clock.0));
                self.deliver(from, to, &message);
                self.deliver_all();
                continue;
            }
            let Some((due, key)) = timer.filter(|(due, _)| *due <= until) else { break };
            self.clock = Timestamp(due.max(self.clock.0));
            self.timers.remove(&key);
            self.step(key.0, EngineEvent::Timer(key.1));
            self.deliver_all();
        }
        self.clock = Timestamp(until);
    }

    fn offer(&mut self, to: u16, entry: Entry) {
        self.step(ReplicaId(to), EngineEvent::Offer(entry));
        self.deliver_all();
    }

    fn entries(&self, me: usize) -> Vec<Digest> {
        let mut seen = std::collections::BTreeSet::new();
        let all = self.decided[me].iter().flat_map(|(_, batch)| batch.entries().iter().map(Entry::digest));
        all.filter(|digest| seen.insert(*digest)).collect()
    }

    fn assert_agreement(&self) {
        for (i, a) in self.decided.iter().enumerate() {
            for b in &self.decided[i + 1..] {
                for ((slot, x), (other, y)) in a.iter().zip(b) {
                    assert_eq!((slot, x.digest()), (other, y.digest()));
                }
            }
        }
    }
}

#[test]
fn an_entry_offered_anywhere_is_decided_everywhere() {
    for kind in FAMILY {
        let mut net = Net::new(kind);
        for (to, number) in [(0, 1), (1, 2), (2, 3), (0, 4), (1, 5)] {
            net.offer(to, entry(u8::try_from(to).expect("small") + 1, number));
        }
        for me in 0..3 {
            assert_eq!(net.entries(me).len(), 5, "{kind:?}, replica {me}: {:?}", net.decided[me]);
        }
        net.assert_agreement();
        assert!(net.replicas.iter().all(|replica| replica.status().view == View(0)), "{kind:?}");
    }
}

#[test]
fn a_window_of_one_slot_is_enough_wherever_something_waits() {
    for kind in FAMILY {
        let mut net = Net::with_window(kind, 1);
        for (to, number) in [(0, 1), (1, 2), (2, 3), (0, 4), (0, 5), (2, 6)] {
            net.offer(to, entry(u8::try_from(to).expect("small") + 1, number));
            assert!((0..3).all(|me| net.entries(me).len() as u64 == number), "{kind:?}: {number}");
        }
        assert!(net.replicas.iter().all(|replica| replica.status().view == View(0)), "{kind:?}");
        net.assert_agreement();
    }
}

#[test]
fn a_primary_that_is_about_to_end_is_replaced_only_if_it_is_the_one_proposer() {
    for kind @ (_, schedule) in FAMILY {
        let mut net = Net::new(kind);
        net.deliver_all();
        net.step(ReplicaId(1), EngineEvent::Resign);
        assert!(net.queue.is_empty(), "{kind:?}: it is a backup, or one proposer of three");
        net.step(ReplicaId(0), EngineEvent::Resign);
        net.deliver_all();
        let view = View(u64::from(schedule == Schedule::Stable));
        assert!(net.replicas.iter().all(|replica| replica.status().view == view), "{kind:?}");
    }
}

#[test]
fn a_dead_replica_is_passed_over_and_nothing_offered_is_lost() {
    for kind in FAMILY {
        for dead in 0..3 {
            let mut net = Net::new(kind);
            net.offer(1, entry(1, 1));
            net.cut = vec![ReplicaId(dead)];
            let alive: Vec<u16> = (0..3).filter(|me| *me != dead).collect();
            for (number, me) in (2..).zip(alive.iter().cycle().take(20)) {
                net.offer(*me, entry(u8::try_from(*me).expect("small") + 1, number));
            }
            net.pass(20_000);
            for me in &alive {
                let found = net.entries(usize::from(*me)).len();
                assert_eq!(found, 21, "{kind:?}, {dead} is dead, replica {me}: {:?}", net.reports);
            }
            net.cut.clear();
            net.pass(5_000);
            assert_eq!(net.entries(usize::from(dead)).len(), 21, "{kind:?}: {dead} is back");
            net.assert_agreement();
        }
    }
}

#[test]
fn a_stopped_replica_loses_its_turns_and_gets_them_back() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Rotating));
    net.config.exclusion_slots = 8;
    for replica in &mut net.replicas {
        replica.state.config.exclusion_slots = 8;
    }
    net.cut = vec![ReplicaId(2)];
    for number in 1..=3 {
        net.offer(0, entry(1, number));
    }
    net.pass(20_000);
    let (view, out) = (net.replicas[0].state.view, net.replicas[0].beginning.excluded.clone());
    assert!(view > View(0) && out.iter().any(|e| e.replica == ReplicaId(2)), "{view}: {out:?}");
    assert_eq!(net.entries(0).len(), 3);
    // Replica 2 is back. It proposes again after its exclusion, without another view.
    net.cut.clear();
    net.pass(5_000);
    let until = out.iter().map(|e| e.until).max().expect("one is out");
    let mut number = 4;
    while net.replicas[0].decided() < until {
        net.offer(0, entry(1, number));
        number += 1;
    }
    net.offer(2, entry(3, 1));
    net.pass(5_000);
    assert!((0..3).all(|me| net.entries(me).contains(&entry(3, 1).digest())));
    assert!(net.replicas.iter().all(|replica| replica.state.view == view), "no replica left {view}");
    net.assert_agreement();
}

/// Offers an entry to each replica in every round, and one more to one of them. That one has to wait for the
/// turns of the others.
fn offer_all(net: &mut Net, rounds: std::ops::Range<u64>) {
    for number in rounds {
        let more = u16::try_from(number % 3).expect("small");
        for (to, number) in [(0, 2 * number), (1, 2 * number), (2, 2 * number), (more, 2 * number + 1)] {
            net.offer(to, entry(u8::try_from(to).expect("small") + 1, number));
        }
        net.pass(200);
    }
}

#[test]
fn a_slow_replica_alone_loses_its_turns_and_gets_them_back() {
    for model in [FaultModel::Crash, FaultModel::Hybrid] {
        let mut net = Net::new((model, Schedule::Rotating));
        net.slow = Some((ReplicaId(2), 150));
        offer_all(&mut net, 1..12);
        let (view, out) = (net.replicas[0].state.view, net.replicas[0].beginning.excluded.clone());
        assert_eq!(out.iter().map(|e| e.replica).collect::<Vec<_>>(), [ReplicaId(2)], "{view}");
        assert!(net.replicas.iter().all(|replica| replica.beginning.excluded == out), "the same with all");
        let limits = ("the request timer did not expire", net.config.patience_ms > 150);
        assert!(limits.1 && view == View(1), "{limits:?}, {view}");
        // No replica waits for it now.
        let before = net.decided[0].len();
        net.offer(0, entry(9, 1));
        assert!(net.decided[0].len() > before && net.late.is_empty());
        // It is quick again, and gets its turns back.
        net.slow = None;
        let until = out.iter().map(|e| e.until).max().expect("one is out");
        let mut number = 12;
        while net.replicas[0].decided() < until.plus(20) {
            offer_all(&mut net, number..number + 1);
            number += 1;
        }
        let (last, leader) = (net.replicas[0].decided(), |slot| net.replicas[0].leader(slot));
        assert!(until.up_to(last).any(|slot| leader(slot) == ReplicaId(2)), "{model:?}");
        assert!(net.replicas.iter().all(|replica| replica.state.view == view), "no replica left {view}");
        net.assert_agreement();
    }
}

#[test]
fn a_slow_coordinator_that_blames_another_is_blamed_by_the_next() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Rotating));
    net.config.exclusion_slots = 8;
    net.replicas.iter_mut().for_each(|replica| replica.state.config.exclusion_slots = 8);
    net.slow = Some((ReplicaId(1), 150));
    let mut last_blamed = BTreeMap::new();
    for number in 1..30 {
        net.replicas[1].pace.accuse(ReplicaId(0));
        offer_all(&mut net, number..number + 1);
        let replica = &net.replicas[0];
        let last = replica.beginning.excluded.last().map(|e| e.replica);
        last_blamed.insert(replica.beginning.view, last);
    }
    assert!(last_blamed.len() > 2, "there are views beside those of replica 1: {last_blamed:?}");
    for (view, last) in &last_blamed {
        let expected = match view.0 {
            0 => None,
            // In its own views it blames any replica.
            own if own % 3 == 1 => *last,
            _ => Some(ReplicaId(1)),
        };
        assert_eq!(*last, expected, "{last_blamed:?}");
    }
    net.assert_agreement();
}

#[test]
fn entries_in_slots_that_an_installed_state_skips_are_proposed_again() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Rotating));
    let own = entry(1, 1);
    net.step(ReplicaId(0), EngineEvent::Offer(own.clone()));
    net.queue.clear();
    let checkpoint = Checkpoint { slot: Slot(12), digest: Digest::default() };
    net.step(ReplicaId(0), EngineEvent::Installed(CheckpointCertificate { checkpoint, votes: Vec::new() }));
    let again = net.queue.iter().any(|(from, _, message)| {
        let Message::Endorse { batches, .. } = message else { return false };
        *from == ReplicaId(0)
            && batches.iter().any(|(slot, batch)| *slot > Slot(12) && batch.entries().contains(&own))
    });
    assert!(again, "{:?}", net.queue);
}

#[test]
fn a_batch_of_a_time_to_come_that_one_core_alone_voted_for_binds_no_view() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Stable));
    let ahead = net.clock.plus_ms(1_000_000);
    let batch = Batch::new(ahead, vec![entry(9, 9)]);
    let item = crate::trusted_core::Item { slot: Slot(1), digest: batch.digest() };
    let operation = Operation::Endorse { view: View(0), items: vec![item] };
    let signature = net.cores[0].attest(&operation).ok();
    let vote = Arc::new(Endorsement { view: View(0), items: vec![item], signature });
    let proposal = Message::Endorse { endorsement: vote.clone(), batches: vec![(Slot(1), batch.clone())] };
    (1..3).for_each(|to| net.deliver(ReplicaId(0), ReplicaId(to), &proposal));
    net.deliver_all();
    assert!(
        net.reports.iter().all(|(_, seen)| matches!(seen, EngineObservation::Skewed { .. })),
        "no other replica votes"
    );
    // Its host leaves with that vote and a valid proof for it, and serves the batch.
    let lanes = {
        let mut registers = Registers::new(ConfigurationNumber(0), 8);
        registers.apply(&operation).expect("the core's first vote");
        registers.lanes().to_vec()
    };
    let local = net.replicas[0].state.local.clone();
    let change = ViewChange {
        author: ReplicaId(0),
        to: View(1),
        blames: None,
        lanes,
        report: net.cores[0].attest(&Operation::Leave { to: View(1) }).expect("a later view"),
        decided: Slot(0),
        proof: PrefixProof::default(),
        grounds: vec![beginning::Ground::Proposed(ReplicaId(0), vote)],
        views: Vec::new(),
        signature: Signature([0; 64]),
    };
    let change = Message::ViewChange(Box::new(change.signed(&local)));
    net.cut = vec![ReplicaId(0)];
    for to in 1..3 {
        net.step(ReplicaId(to), EngineEvent::Offer(entry(1, 1)));
        net.deliver(ReplicaId(0), ReplicaId(to), &change);
        net.deliver(
            ReplicaId(0),
            ReplicaId(to),
            &Message::SyncMessage(SyncMessage::Body { slot: Slot(1), batch: batch.clone() }),
        );
    }
    net.pass(20_000);
    assert_eq!(net.entries(1), [entry(1, 1).digest()]);
    assert!(net.decided.iter().flatten().all(|(_, decided)| decided.time() < ahead));
    net.assert_agreement();
}

#[test]
fn views_that_exclude_one_replica_after_the_other_leave_a_proposer() {
    let mut net = Net::new(FAMILY[3]);
    let all = [0, 1, 2].map(ReplicaId);
    let nobody: Vec<schedule::Exclusion> = Vec::new();
    let excluded = all.iter().fold(nobody, |before, id| schedule::exclude(&before, *id, Slot(1), 4, 1));
    for view in [View(3), View(4)] {
        let digests = vec![Digest::of("T", &[b"a batch that nobody has"])];
        let beginning = Beginning { view, decided: Slot(0), digests, excluded: excluded.clone() };
        net.deliver(ReplicaId(1), ReplicaId(0), &Message::Begun(net.certify(beginning)));
        assert_eq!(net.replicas[0].status().view, view);
    }
}

#[test]
fn slots_up_to_a_barrier_are_filled_and_none_is_decided_above_it() {
    for kind in FAMILY {
        let mut net = Net::new(kind);
        net.offer(0, entry(1, 1));
        let barrier = Slot(90);
        net.cut.push(ReplicaId(1));
        let end = Barrier { slot: barrier, requests: barrier };
        [0, 2].into_iter().for_each(|me| net.step(ReplicaId(me), EngineEvent::Barrier(end)));
        net.pass(20_000);
        net.offer(0, entry(1, 2));
        net.pass(5_000);
        for me in [0, 2] {
            let last = net.decided[me].last().map(|(slot, _)| *slot);
            assert_eq!(last, Some(barrier), "{kind:?}, replica {me}");
            assert_eq!(net.entries(me), [entry(1, 1).digest()], "{kind:?}: the rest waits");
            assert!(net.replicas[me].waiting().contains(&entry(1, 2)), "{kind:?}, replica {me}");
        }
        net.assert_agreement();
    }
}

#[test]
fn a_replica_without_votes_follows_and_its_entries_are_ordered() {
    for schedule in [Schedule::Stable, Schedule::Rotating] {
        let mut net = Net::new((FaultModel::Hybrid, schedule));
        net.replicas[1].state.local.votes = false;
        for number in 1..4 {
            net.offer(0, entry(1, number));
        }
        net.offer(1, entry(2, 1));
        net.pass(20_000);
        assert_eq!(
            net.cores[1].registers(),
            &Registers::new(ConfigurationNumber(0), net.config.window_slots)
        );
        for me in 0..3 {
            assert_eq!(net.entries(me).len(), 4, "{schedule:?}, replica {me}");
        }
        net.assert_agreement();
    }
}

#[test]
fn a_core_in_a_new_configuration_has_no_votes_and_never_returns_to_an_earlier_one() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Stable));
    net.offer(0, entry(1, 1));
    let core = &mut net.cores[0];
    assert!(core.registers().lanes().iter().any(Option::is_some));
    assert!(core.attest(&Operation::Advance { to: ConfigurationNumber(2) }).is_ok());
    assert_eq!(core.registers(), &Registers::new(ConfigurationNumber(2), net.config.window_slots));
    assert_eq!(core.registers().configuration(), ConfigurationNumber(2));
    for to in [0, 1, 2] {
        let again = core.attest(&Operation::Advance { to: ConfigurationNumber(to) });
        assert_eq!(again, Err(Refusal::Configuration), "to {to}");
    }
    // Its statements are valid in that configuration only.
    let item = Item { slot: Slot(1), digest: Digest::default() };
    let operation = Operation::Endorse { view: View(0), items: vec![item] };
    let signature = core.attest(&operation).expect("the first vote in this configuration");
    let valid = |group: &Group| {
        let scope = Scope { group, window_slots: net.config.window_slots, replica: ReplicaId(0) };
        let statement = scope.endorse(View(0), &[item]);
        scope.key().is_some_and(|key| net.verifier.verify(key, &statement, &signature))
    };
    let renewed = net.group.renewed(ConfigurationNumber(2), net.group.incarnations.clone());
    assert!(valid(&renewed) && !valid(&net.group));
}

#[test]
fn a_core_that_does_not_answer_is_not_asked_without_end_and_resumes_when_it_does() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Stable));
    let (frozen, window) = (ReplicaId(1), net.config.window_slots);
    net.frozen_core = Some(frozen);
    for number in 1..=3 * window {
        net.offer(0, entry(1, number));
    }
    assert_eq!(net.decided[0].len() as u64, 3 * window, "two others are a quorum");
    assert!(!net.owed.is_empty() && net.owed.len() as u64 <= window, "{} questions", net.owed.len());
    // The core answers all requests late, and then gets new ones.
    net.frozen_core = None;
    for operation in std::mem::take(&mut net.owed) {
        let answer = net.cores[1].attest(&operation);
        assert!(answer.is_ok(), "{operation:?}");
        net.step(frozen, EngineEvent::Attested(answer));
    }
    net.pass(2_000);
    net.cut.push(ReplicaId(2));
    net.offer(0, entry(2, 1));
    net.pass(2_000);
    assert_eq!(net.entries(1).last(), Some(&entry(2, 1).digest()), "the vote of the slow core counts");
    net.assert_agreement();
}

#[test]
fn strikes_against_a_slow_replica_end_with_the_view() {
    let mut net = Net::new((FaultModel::Hybrid, Schedule::Rotating));
    net.replicas.iter_mut().for_each(|replica| replica.pace.accuse(ReplicaId(2)));
    offer_all(&mut net, 1..2);
    assert_eq!(net.replicas[0].state.view, View(1), "the replicas left because of the strikes");
    assert!(net.replicas.iter().all(|replica| replica.pace.slow().is_none()));
    offer_all(&mut net, 2..9);
    assert!(net.replicas.iter().all(|replica| replica.state.view == View(1)), "the replicas stay");
    net.assert_agreement();
}

#[test]
fn a_late_vote_of_a_slow_core_does_not_justify_a_proposal_of_a_later_view() {
    let mut net = Net::with_window((FaultModel::Hybrid, Schedule::Stable), 2);
    let (slow, next) = (ReplicaId(0), ReplicaId(1));
    net.frozen_core = Some(slow);
    for number in 1..=2 {
        net.step(slow, EngineEvent::Offer(entry(1, number)));
    }
    // The others left without the slow replica. Of the proposals in their view, only the second reaches it.
    let begun = Message::Begun(net.certify(Beginning { view: View(1), ..Beginning::default() }));
    (0..3).for_each(|to| net.deliver(next, ReplicaId(to), &begun));
    for number in 1..=2 {
        net.step(next, EngineEvent::Offer(entry(2, number)));
    }
    let is_second =
        |message: &Message| matches!(message, Message::Endorse { batches, .. } if batches[0].0 == Slot(2));
    net.deliver_if(|to, message| to == slow && is_second(message));
    // Its core answers in the order of the requests: first the votes in the earlier view.
    while !net.owed.is_empty() {
        let operation = net.owed.remove(0);
        let answer = net.cores[slow.index()].attest(&operation);
        net.step(slow, EngineEvent::Attested(answer));
    }
    let voted = net.cores[slow.index()].registers().lanes()[0].expect("the core has voted in slot 2");
    assert_eq!((voted.view, voted.item.slot), (View(1), Slot(2)));
    // The next view begins only if the view change proves that this vote was allowed.
    net.queue.clear();
    net.frozen_core = None;
    net.cut = vec![next];
    net.pass(20_000);
    for me in [0, 2] {
        assert!(net.entries(me).contains(&entry(2, 2).digest()), "replica {me}: {:?}", net.reports);
    }
    net.assert_agreement();
}
