use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use smr_crypto::{Digest, IdentityKey, Verifier};
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Slot, Timestamp, View};

use super::*;
use crate::batch::{Entry, EntryBody, SystemEntry};
use crate::checkpoint::{Checkpoint, CheckpointCertificate};
use crate::group::Group;
use crate::kept::KEPT_BATCHES_MAX;
use crate::pool::tests::entry;
use crate::protocol::{
    Barrier, EngineEffect, EngineEffects, EngineEvent, EngineInput, EngineObservation, EngineTimer, Protocol,
};
use crate::quorum::{Ballot, Phase};
use crate::verified::{Rules, Verified, Verify as _};
use crate::view_change_votes::ViewChangeVote;

mod reads;
mod restarts;
mod views;
mod voting;

pub(crate) fn group_of_four() -> (Arc<Group>, Vec<Arc<IdentityKey>>) {
    let keys: Vec<_> = (1..=4).map(|seed| Arc::new(IdentityKey::from_seed(&[seed; 32]))).collect();
    let group = Group {
        service: ServiceId(Digest::default()),
        configuration: ConfigurationNumber(0),
        model: FaultModel::Byzantine,
        faults: 1,
        keys: keys.iter().map(|key| key.public()).collect(),
        incarnations: Vec::new(),
        opening: None,
    };
    (Arc::new(group), keys)
}

/// One of the four replicas.
pub(crate) fn local(me: u16) -> LocalReplica {
    let (group, keys) = group_of_four();
    LocalReplica::new(group, ReplicaId(me), keys[usize::from(me)].clone(), Arc::new(Verifier::new(100)))
}

/// Four replicas, and a network that delivers messages in order. Replicas in `cut` are isolated.
struct Net {
    replicas: Vec<Pbft>,
    queue: VecDeque<(ReplicaId, ReplicaId, Message)>,
    timers: BTreeMap<(ReplicaId, EngineTimer), u64>,
    decided: Vec<Vec<(Slot, Batch)>>,
    records: Vec<Vec<RecordOf<Pbft>>>,
    reports: Vec<(ReplicaId, EngineObservation)>,
    cut: Vec<ReplicaId>,
    config: Config,
    verifier: Verifier,
    clock: Timestamp,
}

impl Net {
    fn new(config: Config) -> Net {
        config.validate().expect("a valid configuration");
        let mut net = Net {
            replicas: (0..4).map(|me| Pbft::new(local(me), config.clone())).collect(),
            queue: VecDeque::new(),
            timers: BTreeMap::new(),
            decided: vec![Vec::new(); 4],
            records: vec![Vec::new(); 4],
            reports: Vec::new(),
            cut: Vec::new(),
            config,
            verifier: Verifier::new(10_000),
            clock: Timestamp(1_000_000),
        };
        (0..4).for_each(|me| net.step(ReplicaId(me), EngineEvent::Start));
        net
    }

    fn step(&mut self, me: ReplicaId, event: EngineEvent<Message>) {
        let mut effects = EngineEffects::default();
        self.replicas[me.index()].step(EngineInput { clock: self.clock, event }, &mut effects);
        let mut executed = None;
        for effect in effects.drain() {
            match effect {
                EngineEffect::Send { to, message } => self.queue.push_back((me, to, message)),
                EngineEffect::Broadcast(message) => {
                    let others = (0..4).map(ReplicaId).filter(|to| *to != me);
                    others.for_each(|to| self.queue.push_back((me, to, message.clone())));
                }
                EngineEffect::Decide { slot, batch } => {
                    self.decided[me.index()].push((slot, batch));
                    executed = Some(slot);
                }
                EngineEffect::Arm { timer, after_ms } => {
                    self.timers.insert((me, timer), self.clock.0 + after_ms);
                }
                EngineEffect::Disarm(timer) => {
                    self.timers.remove(&(me, timer));
                }
                EngineEffect::Report(observation) => self.reports.push((me, observation)),
                EngineEffect::Persist(record) => self.records[me.index()].push(record),
                EngineEffect::Attest(_) | EngineEffect::Offered { .. } | EngineEffect::NeedState { .. } => {}
            }
        }
        if let Some(slot) = executed {
            self.step(me, EngineEvent::Executed(slot));
            self.step(me, EngineEvent::Settled(slot));
        }
    }

    fn deliver_all(&mut self) {
        while let Some((from, to, message)) = self.queue.pop_front() {
            if !self.cut.contains(&from) && !self.cut.contains(&to) {
                self.deliver(from, to, &message);
            }
        }
    }

    fn deliver(&mut self, from: ReplicaId, to: ReplicaId, message: &Message) {
        let (group, _) = group_of_four();
        let bytes = smr_wire::encode(message);
        let message = smr_wire::decode(&bytes, 1 << 24).expect("reads back");
        let rules = Rules { group: &group, config: &self.config, verifier: &self.verifier };
        let checked = Verified::check(from, message, &rules).expect("a correct replica's messages pass");
        self.step(to, EngineEvent::Message(checked));
    }

    /// Lets `ms` of time pass, fires timers, and delivers the messages that follow.
    fn pass(&mut self, ms: u64) {
        let until = self.clock.0 + ms;
        while let Some((due, key)) =
            self.timers.iter().map(|(key, due)| (*due, *key)).min().filter(|(d, _)| *d <= until)
        {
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
        self.decided[me].iter().flat_map(|(_, batch)| batch.entries().iter().map(Entry::digest)).collect()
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
    let mut net = Net::new(Config::default());
    net.offer(0, entry(1, 1));
    net.offer(2, entry(1, 2));
    for me in 0..4 {
        assert_eq!(net.entries(me), [entry(1, 1).digest(), entry(1, 2).digest()]);
    }
    net.assert_agreement();
}

#[test]
fn a_dead_primary_is_replaced_and_nothing_offered_is_lost() {
    let mut net = Net::new(Config::default());
    net.offer(1, entry(1, 1));
    net.cut.push(ReplicaId(0));
    net.offer(1, entry(1, 2));
    net.pass(10_000);
    for me in 1..4 {
        assert_eq!(net.entries(me), [entry(1, 1).digest(), entry(1, 2).digest()]);
        assert_eq!(net.replicas[me].status().view, View(1));
    }
    net.cut.clear();
    net.pass(2_000);
    assert_eq!(net.entries(0).len(), 2, "the old primary catches up");
    net.offer(0, entry(1, 3));
    assert!((0..4).all(|me| net.entries(me).len() == 3));
    net.assert_agreement();
}

#[test]
fn a_replica_without_votes_follows_and_its_entries_are_ordered() {
    let mut net = Net::new(Config::default());
    // Replica 0 is the primary, so the others have to move to the next view without it.
    net.replicas[0].state.local.votes = false;
    net.offer(1, entry(1, 1));
    net.offer(0, entry(2, 1));
    net.pass(20_000);
    let wanted = [entry(1, 1).digest(), entry(2, 1).digest()];
    assert!((0..4).all(|me| wanted.iter().all(|entry| net.entries(me).contains(entry))));
    for (slot, _) in &net.decided[0] {
        let (_, certificate) = net.replicas[1].state.ledger.log.get(*slot).expect("the log has the slot");
        assert!(certificate.votes.iter().all(|(author, _)| *author != ReplicaId(0)), "a vote in {slot}");
    }
    net.assert_agreement();
}

#[test]
fn a_batch_that_was_prepared_survives_the_view_change() {
    let mut net = Net::new(Config::default());
    // Only commit votes are lost. So the batch is prepared everywhere, and decided nowhere.
    net.step(ReplicaId(0), EngineEvent::Offer(entry(1, 1)));
    while let Some((from, to, message)) = net.queue.pop_front() {
        if !matches!(&message, Message::Vote { ballot, .. } if ballot.phase == crate::quorum::Phase::Commit) {
            net.deliver(from, to, &message);
        }
    }
    assert!(net.decided.iter().all(Vec::is_empty));
    net.cut.push(ReplicaId(0));
    net.pass(20_000);
    for me in 1..4 {
        assert_eq!(net.entries(me), [entry(1, 1).digest()]);
    }
    net.assert_agreement();
}

impl Pbft {
    fn vote_for_next_view(&mut self) {
        let to = self.state.vote_for_next_view("for a test");
        to.into_iter().for_each(|to| self.leave(to));
    }
}

impl Net {
    /// Delivers the messages for which `passes` is true, and loses the others.
    fn deliver_if(&mut self, passes: impl Fn(ReplicaId, &Message) -> bool) {
        while let Some((from, to, message)) = self.queue.pop_front() {
            if passes(to, &message) {
                self.deliver(from, to, &message);
            }
        }
    }

    fn vote_for_next_view(&mut self, me: usize) {
        self.replicas[me].vote_for_next_view();
        for effect in self.replicas[me].state.effects.drain() {
            if let EngineEffect::Broadcast(message) = effect {
                let others = (0..4).map(ReplicaId).filter(|to| to.index() != me);
                others.for_each(|to| self.queue.push_back((ReplicaId::at(me), to, message.clone())));
            }
        }
    }
}

fn is_commit(message: &Message) -> bool {
    matches!(message, Message::Vote { ballot, .. } if ballot.phase == crate::quorum::Phase::Commit)
}

#[test]
fn a_decision_that_one_replica_keeps_to_itself_is_made_by_the_others_without_it() {
    let mut net = Net::new(Config::default());
    let keeper = ReplicaId(3);
    net.step(ReplicaId(0), EngineEvent::Offer(entry(1, 1)));
    net.deliver_if(|to, message| to == keeper || !is_commit(message));
    assert_eq!(net.decided.iter().map(Vec::len).collect::<Vec<_>>(), [0, 0, 0, 1]);
    // The replica with the decision takes part in the view change, and is silent afterwards.
    net.cut.push(ReplicaId(0));
    (1..3).for_each(|me| net.vote_for_next_view(me));
    net.deliver_all();
    assert!(
        (1..4).all(|me| net.replicas[me].status().view == View(1) && net.replicas[me].status().installed)
    );
    net.cut = vec![keeper];
    net.pass(2_000);
    assert!((0..3).all(|me| net.entries(me) == [entry(1, 1).digest()]), "{:?}", net.decided);
    assert!((0..3).all(|me| net.replicas[me].status().view == View(1)), "without a further view");
    net.assert_agreement();
}

#[test]
fn a_primary_that_is_about_to_end_is_replaced_at_once() {
    let mut net = Net::new(Config::default());
    net.step(ReplicaId(2), EngineEvent::Resign);
    net.deliver_all();
    assert!(net.replicas.iter().all(|replica| replica.status().view == View(0)), "it is not the primary");
    net.step(ReplicaId(0), EngineEvent::Resign);
    assert!(net.replicas[0].status().awaits_view);
    net.deliver_all();
    for replica in &net.replicas {
        let status = replica.status();
        assert!(status.view == View(1) && status.installed && !status.awaits_view);
    }
}

#[test]
fn a_primary_that_all_but_f_prefer_takes_over_with_the_same_timeouts() {
    let mut net = Net::new(Config::default());
    for (me, view) in [(0, View(0)), (1, View(0)), (3, View(3))] {
        net.step(ReplicaId(me), EngineEvent::Prefer(ReplicaId(3)));
        net.deliver_all();
        for replica in &net.replicas {
            let status = replica.status();
            assert_eq!((status.view, status.awaits_view, replica.state.backoff.scale(1)), (view, false, 1));
        }
    }
}

#[test]
fn a_consent_that_reaches_one_replica_leaves_no_lone_vote() {
    let mut net = Net::new(Config::default());
    net.cut = vec![ReplicaId(3)];
    (0..2).for_each(|me| net.step(ReplicaId(me), EngineEvent::Prefer(ReplicaId(2))));
    net.deliver_all();
    let consent = SyncMessage::Consents(crate::consents::Consents::sign(&local(3), View(2)));
    net.deliver(ReplicaId(3), ReplicaId(0), &consent.into());
    net.deliver_all();
    assert!(net.replicas[..3].iter().all(|it| it.status().view == View(2) && !it.status().awaits_view));
}

#[test]
fn only_its_primary_says_how_a_view_begins() {
    let mut net = Net::new(Config::default());
    net.offer(0, entry(1, 1));
    (0..2).for_each(|me| net.vote_for_next_view(me));
    net.deliver_all();
    let (group, _) = group_of_four();
    let rules = Rules { group: &group, config: &net.config, verifier: &net.verifier };
    let new_view = net.replicas[2].new_view.clone().expect("view 1 has begun");
    let relayed = Message::NewView(new_view.clone());
    assert!(Verified::check(ReplicaId(2), relayed, &rules).is_ok(), "any replica may pass it on");
    let forged = Message::NewView(NewView::sign(&local(2), new_view.view, new_view.changes));
    assert!(Verified::check(ReplicaId(2), forged, &rules).is_err(), "the same beginning by a backup");
}

#[test]
fn a_batch_that_was_voted_for_is_kept_though_a_later_view_proposes_another() {
    let mut net = Net::new(Config::default());
    let (first, second) =
        (Batch::new(net.clock, vec![entry(1, 1)]), Batch::new(net.clock, vec![entry(1, 2)]));
    let place = net.replicas[1].state.ledger.window.entry(Slot(1)).expect("inside");
    place.accept(View(0), first.clone());
    place.prepare_sent = Some(View(0));
    for view in 1..=20 {
        let batch = if view % 2 == 1 { &second } else { &first };
        place.accept(View(view), batch.clone());
        place.prepare_sent = Some(View(view));
    }
    assert_eq!(place.body(&first.digest()), Some(first));
    assert_eq!(place.body(&second.digest()), Some(second));
    for view in 21..60 {
        place.accept(View(view), Batch::new(Timestamp(view), vec![]));
        place.prepare_sent = Some(View(view));
    }
    assert_eq!(place.voted.iter().count(), KEPT_BATCHES_MAX);
}

fn decision(slot: u64) -> Decision {
    decision_of(View(0), slot)
}

fn decision_of(view: View, slot: u64) -> Decision {
    let batch = Batch::new(Timestamp(slot), vec![entry(1, slot)]);
    let ballot = Ballot { phase: Phase::Commit, view, slot: Slot(slot), digest: batch.digest() };
    let votes = (0..3).map(|i| (ReplicaId(i), local(i).sign(&ballot.statement(&local(i).group)))).collect();
    Decision { batch, certificate: QuorumCertificate { ballot, votes } }
}

/// A single replica, and the effects of its last events.
struct Alone(Pbft, EngineEffects<Message, RecordOf<Pbft>>);

type Effect = EngineEffect<Message, RecordOf<Pbft>>;

impl Alone {
    fn new() -> Alone {
        Alone(Pbft::new(local(1), Config::default()), EngineEffects::default())
    }

    fn step(&mut self, event: EngineEvent<Message>) {
        self.0.step(EngineInput { clock: Timestamp(1_000_000), event }, &mut self.1);
    }

    fn decides(&mut self, slot: u64) {
        std::mem::swap(&mut self.0.state.effects, &mut self.1);
        on_sync(&mut self.0, ReplicaId(0), SyncMessage::Decided(vec![decision(slot)]));
        std::mem::swap(&mut self.0.state.effects, &mut self.1);
    }

    fn time_out(&mut self, periods: usize) {
        (0..periods).for_each(|_| self.step(EngineEvent::Timer(EngineTimer::Request)));
    }

    fn wants_next_view(&self) -> bool {
        self.0.state.view_change_votes.view_vote_of(ReplicaId(1)) > View(0)
    }
}

const TUNING: crate::Tuning = crate::Tuning {
    patience_ms: 900,
    new_view_ms: 1800,
    slow_turn_ms: 100,
    pipeline_slots: 2,
    opens_for_full_batch: false,
};

#[test]
fn a_tuned_timeout_begins_with_the_next_period() {
    let mut net = Net::new(Config::default());
    net.cut.push(ReplicaId(0));
    net.offer(1, entry(1, 1));
    let (began, timer) = (net.clock.0, (ReplicaId(1), EngineTimer::Request));
    net.pass(400);
    net.step(ReplicaId(1), EngineEvent::Tune(TUNING));
    assert_eq!(net.timers[&timer], began + 500);
    net.pass(100);
    assert_eq!(net.timers[&timer], began + 500 + 900);
}

#[test]
fn near_replicas_open_a_second_slot_only_for_a_full_batch_and_only_if_tuned_so() {
    for (opens_for_full_batch, waiting, proposals) in
        [(true, 3, 1), (true, 4, 2), (true, 9, 2), (false, 9, 1)]
    {
        let (mut net, primary) =
            (Net::new(Config { batch_entries_max: 4, ..Config::default() }), ReplicaId(0));
        net.step(primary, EngineEvent::Tune(crate::Tuning { opens_for_full_batch, ..TUNING }));
        // The first slot takes 1 ms, which shows that the replicas are near.
        net.step(primary, EngineEvent::Offer(entry(1, 1)));
        net.clock = net.clock.plus_ms(1);
        net.deliver_all();
        (0..=waiting).for_each(|number| net.step(primary, EngineEvent::Offer(entry(2, number))));
        let open = net.replicas[0]
            .state
            .ledger
            .window
            .iter()
            .filter(|(_, slot)| crate::state::OpenSlot::stands(*slot, View(0)));
        assert_eq!(open.count(), proposals, "{opens_for_full_batch}, {waiting} entries wait");
    }
}

#[test]
fn a_slow_application_is_no_reason_to_vote_for_the_next_view() {
    let mut replica = Alone::new();
    (1..=3).for_each(|slot| replica.decides(slot));
    replica.step(EngineEvent::Offer(entry(2, 1)));
    replica.time_out(20);
    assert!(!replica.wants_next_view(), "three slots still execute");
    replica.step(EngineEvent::Executed(Slot(3)));
    replica.time_out(4);
    assert!(replica.wants_next_view(), "execution is idle, and no entry is ordered");
}

#[test]
fn the_decided_prefix_runs_ahead_of_execution_by_the_backlog_and_no_further() {
    let mut replica = Alone::with(Config { backlog_slots_max: 2, ..Config::default() });
    (1..=4).for_each(|slot| replica.decides(slot));
    assert_eq!(replica.0.decided(), Slot(2));
    replica.step(EngineEvent::Executed(Slot(1)));
    assert_eq!(replica.0.decided(), Slot(3));
}

#[test]
fn a_primary_that_orders_one_slot_a_period_is_voted_out_for_entries_that_it_passes_over() {
    let mut replica = Alone::new();
    replica.step(EngineEvent::Offer(entry(2, 1)));
    for slot in 1..=30 {
        replica.decides(slot);
        replica.step(EngineEvent::Executed(Slot(slot - 1)));
        replica.time_out(1);
    }
    assert!(replica.wants_next_view());
}

#[test]
fn a_primary_that_orders_no_fill_marker_for_a_starving_application_is_voted_out() {
    let mut replica = Alone::new();
    replica.decides(1);
    let fill = crate::batch::SystemEntry::sign(&local(1), vec![1]);
    replica.step(EngineEvent::Offer(Entry::new(crate::batch::EntryBody::System(fill))));
    replica.time_out(4);
    assert!(replica.wants_next_view(), "slot 1 would execute for ever");
}

#[test]
fn a_primary_that_orders_nothing_of_a_crowded_queue_is_voted_out() {
    let mut replica = Alone::new();
    (0..300).for_each(|number| replica.step(EngineEvent::Offer(entry(3, 1000 + number))));
    for slot in 1..=8 {
        replica.decides(slot);
        replica.step(EngineEvent::Executed(Slot(slot)));
        replica.time_out(1);
    }
    assert!(replica.wants_next_view());
}

#[test]
fn one_replica_alone_cannot_change_the_view() {
    let mut net = Net::new(Config::default());
    net.replicas[3].vote_for_next_view();
    net.replicas[3].state.effects.drain().for_each(drop);
    net.pass(5_000);
    assert!(net.replicas.iter().all(|r| r.status().view == View(0)));
}

#[test]
fn a_replica_repeats_the_votes_on_which_it_left_a_view() {
    let mut net = Net::new(Config::default());
    let faulty = ReplicaId(3);
    net.deliver(
        faulty,
        ReplicaId(1),
        &Message::SyncMessage(SyncMessage::ViewChangeVotes(vec![ViewChangeVote::sign(&local(3), View(1))])),
    );
    net.vote_for_next_view(1);
    assert!(!net.replicas[1].status().installed, "two view-change votes of four");
    net.queue.clear();
    net.cut = vec![faulty];
    net.pass(5_000);
    for (me, replica) in net.replicas[..3].iter().enumerate() {
        let status = replica.status();
        assert!(status.installed && status.view == View(1), "replica {me}: {status:?}");
    }
}

#[test]
fn two_dead_replicas_stop_progress_and_their_return_resumes_it() {
    let mut net = Net::new(Config::default());
    net.cut = vec![ReplicaId(2), ReplicaId(3)];
    net.offer(0, entry(1, 1));
    net.pass(30_000);
    assert!(net.decided.iter().all(Vec::is_empty));
    net.cut.clear();
    net.pass(5_000);
    for me in 0..4 {
        assert_eq!(net.entries(me), [entry(1, 1).digest()]);
    }
    net.assert_agreement();
}

#[test]
fn a_primary_that_proposes_two_batches_is_seen_and_replaced() {
    let mut net = Net::new(Config::default());
    let primary = local(0);
    for (to, number) in [(1, 1), (2, 2), (3, 2)] {
        let batch = Batch::new(net.clock, vec![entry(1, number)]);
        let ballot = ordering::prepare(View(0), Slot(1), &batch);
        let signature = primary.sign(&ballot.statement(&primary.group));
        let proposal = Message::Proposal { view: View(0), slot: Slot(1), batch, signature };
        net.deliver(ReplicaId(0), ReplicaId(to), &proposal);
        if to == 3 {
            net.deliver(ReplicaId(0), ReplicaId(1), &proposal);
        }
    }
    net.cut.push(ReplicaId(0));
    net.deliver_all();
    net.pass(20_000);
    assert!(
        net.reports
            .iter()
            .any(|(_, seen)| matches!(seen, EngineObservation::Equivocation { by: ReplicaId(0), .. }))
    );
    assert!((1..4).all(|me| net.replicas[me].status().view >= View(1)));
    net.offer(1, entry(1, 7));
    net.pass(10_000);
    assert!((1..4).all(|me| net.entries(me).contains(&entry(1, 7).digest())));
    net.assert_agreement();
}

#[test]
fn a_proposal_from_another_time_gets_no_vote() {
    let mut net = Net::new(Config::default());
    net.deliver_all();
    let late = Batch::new(net.clock.plus_ms(60_000), vec![entry(1, 1)]);
    let primary = local(0);
    let ballot = ordering::prepare(View(0), Slot(1), &late);
    let signature = primary.sign(&ballot.statement(&primary.group));
    net.deliver(
        ReplicaId(0),
        ReplicaId(1),
        &Message::Proposal { view: View(0), slot: Slot(1), batch: late, signature },
    );
    assert!(net.queue.is_empty());
    assert!(net.reports.iter().any(|(_, seen)| matches!(seen, EngineObservation::Skewed { .. })));
}

#[test]
fn a_replica_cut_off_for_long_catches_up_by_decisions_alone() {
    let mut net = Net::new(Config { window_slots: 4, ..Config::default() });
    net.cut.push(ReplicaId(3));
    for number in 1..=60 {
        net.offer(0, entry(1, number));
    }
    assert_eq!(net.entries(0).len(), 60);
    net.cut.clear();
    net.pass(5_000);
    assert_eq!(net.entries(3), net.entries(0));
}

#[test]
fn messages_under_the_name_of_another_replica_are_refused() {
    let (group, _) = group_of_four();
    let (verifier, config) = (Verifier::new(10), Config::default());
    let rules = Rules { group: &group, config: &config, verifier: &verifier };
    let batch = Batch::new(Timestamp(1), vec![entry(1, 1)]);
    let ballot = ordering::prepare(View(0), Slot(1), &batch);
    let forged = local(2).sign(&ballot.statement(&group));
    let proposal = Message::Proposal { view: View(0), slot: Slot(1), batch, signature: forged };
    assert!(Verified::check(ReplicaId(2), proposal.clone(), &rules).is_err(), "a backup cannot propose");
    assert!(Verified::check(ReplicaId(0), proposal, &rules).is_err(), "nor under the primary's name");
    let vote = Message::Vote { ballot, signature: forged };
    assert!(Verified::check(ReplicaId(9), vote, &rules).is_err(), "nor does a stranger vote");
}

#[test]
fn a_view_change_is_valid_if_its_author_knows_a_decision_of_the_next_view() {
    let mut net = Net::new(Config::default());
    // Slot 2 is decided in view 1, while slot 1 is not known yet.
    net.deliver(
        ReplicaId(1),
        ReplicaId(3),
        &Message::SyncMessage(SyncMessage::Decided(vec![decision_of(View(1), 2)])),
    );
    for view_votes in [1, 2] {
        let view_vote = ViewChangeVote::sign(&local(view_votes), View(1));
        net.deliver(
            ReplicaId(view_votes),
            ReplicaId(3),
            &Message::SyncMessage(SyncMessage::ViewChangeVotes(vec![view_vote])),
        );
    }
    let sent = |message: &Message| matches!(message, Message::ViewChange(change) if change.to == View(1));
    assert!(net.queue.iter().any(|(from, _, message)| *from == ReplicaId(3) && sent(message)));
    // Panics if a replica refuses the message.
    net.deliver_all();
}

#[test]
fn every_primary_fills_the_slots_up_to_a_barrier_and_none_above_it() {
    let mut net = Net::new(Config::default());
    net.offer(0, entry(1, 1));
    let barrier = Slot(90);
    let end = Barrier { slot: barrier, requests: barrier };
    (1..4).for_each(|me| net.step(ReplicaId(me), EngineEvent::Barrier(end)));
    net.cut.push(ReplicaId(0));
    net.pass(20_000);
    net.offer(1, entry(1, 2));
    net.pass(5_000);
    for me in 1..4 {
        assert_eq!(net.decided[me].last().map(|(slot, _)| *slot), Some(barrier), "replica {me}");
        assert_eq!(net.entries(me), [entry(1, 1).digest()], "later entries wait for the next configuration");
        assert_eq!(net.replicas[me].waiting(), [entry(1, 2)]);
    }
    net.assert_agreement();
}

#[test]
fn a_command_that_comes_while_slots_are_filled_goes_into_the_next_one() {
    let mut net = Net::new(Config::default());
    let end = Barrier { slot: Slot(60), requests: Slot(60) };
    (0..4).for_each(|me| net.step(ReplicaId(me), EngineEvent::Barrier(end)));
    let filled = net.replicas[0].proposed;
    assert!(filled > Slot(4) && filled < end.slot, "{filled}");
    net.step(ReplicaId(0), EngineEvent::Offer(entry(1, 1)));
    net.deliver_all();
    let place = net.decided[2].iter().find(|(_, batch)| !batch.entries().is_empty());
    assert_eq!(place.map(|(slot, _)| *slot), Some(filled.next()));
}

#[test]
fn reserved_slots_take_only_system_commands_until_a_state_with_all_requests_is_certified() {
    let mut net = Net::new(Config::default());
    let end = Barrier { slot: Slot(60), requests: Slot(40) };
    (0..4).for_each(|me| net.step(ReplicaId(me), EngineEvent::Barrier(end)));
    net.pass(1_000);
    let system = Entry::new(EntryBody::System(SystemEntry::sign(&local(1), vec![1])));
    net.offer(1, entry(1, 1));
    net.offer(1, system.clone());
    net.pass(10_000);
    let last = |net: &Net| net.decided[2].last().map(|(slot, _)| *slot);
    assert_eq!((last(&net), net.entries(2)), (Some(Slot(41)), vec![system.digest()]));
    assert_eq!(net.replicas[2].status().view, View(0), "the primary is not to blame");
    let checkpoint = Checkpoint { slot: Slot(41), digest: Digest::default() };
    let votes = (0..3).map(|me| (ReplicaId(me), local(me).sign(&checkpoint.statement(&local(me).group))));
    let certificate = CheckpointCertificate { checkpoint, votes: votes.collect() };
    (0..4).for_each(|me| net.step(ReplicaId(me), EngineEvent::Stable(certificate.clone())));
    net.pass(5_000);
    assert_eq!((last(&net), net.entries(2).len()), (Some(Slot(60)), 1));
    net.assert_agreement();
}

#[test]
fn a_lost_proposal_is_repeated_in_its_view() {
    let mut net = Net::new(Config::default());
    net.step(ReplicaId(0), EngineEvent::Offer(entry(1, 1)));
    net.queue.clear();
    net.pass(net.config.status_ms);
    assert!((0..4).all(|me| net.entries(me).len() == 1 && net.replicas[me].status().view == View(0)));
}

#[test]
fn an_answer_to_a_lagging_replica_has_the_decisions_that_fit_and_at_least_one() {
    let mut replica = Alone::new();
    (1..=3).for_each(|slot| replica.decides(slot));
    let bytes = decision(1).batch.bytes();
    let count = |bytes_max| replica.0.state.ledger.decisions_after(Slot(0), bytes_max).len();
    assert_eq!([0, 2 * bytes - 1, 2 * bytes, 9 * bytes].map(count), [1, 1, 2, 3]);
}

#[test]
fn a_replica_without_votes_serves_its_decisions_and_asks_for_a_state_if_the_others_are_pruned() {
    let mut replica = Alone::new();
    replica.decides(1);
    replica.0.state.local.votes = false;
    let message = SyncMessage::Decided(vec![decision(1)]).into();
    let fetch: Message = SyncMessage::Fetch { after: Slot(0) }.into();
    assert!(fetch.asks_for_much() && !Message::asks_for_much(&message));
    assert!(replica.hears(2, fetch).contains(&EngineEffect::Send { to: ReplicaId(2), message }));

    let checkpoint = Checkpoint { slot: Slot(50), digest: Digest::default() };
    replica.hears(2, SyncMessage::Status { view: View(0), installed: true, decided: checkpoint.slot }.into());
    (0..2).for_each(|_| replica.step(EngineEvent::Timer(EngineTimer::Status)));
    let votes =
        (0..3).map(|i| (ReplicaId(i), local(i).sign(&checkpoint.statement(&local(i).group)))).collect();
    let effects = replica.hears(2, SyncMessage::Pruned(CheckpointCertificate { checkpoint, votes }).into());
    assert!(effects.contains(&EngineEffect::NeedState { base: checkpoint.slot }));
}

#[test]
fn a_backup_forwards_its_entries_again_when_it_first_hears_the_primary() {
    let mut replica = Alone::new();
    replica.step(EngineEvent::Offer(entry(1, 1)));
    let status = SyncMessage::Status { view: View(0), installed: true, decided: Slot(0) };
    let forward =
        EngineEffect::Send { to: ReplicaId(0), message: SyncMessage::Forward(vec![entry(1, 1)]).into() };
    let forwards = [2, 0, 0].map(|from| replica.hears(from, status.clone().into()).contains(&forward));
    assert_eq!(forwards, [false, true, false]);
    let passed_on = replica.hears(2, SyncMessage::Forward(vec![entry(1, 1)]).into());
    assert!(!passed_on.iter().any(|it| matches!(it, EngineEffect::Send { .. })), "it had that entry");
}

#[test]
fn tuning_changes_each_setting_that_it_names() {
    let mut replica = Alone::new();
    replica.step(EngineEvent::Tune(crate::Tuning { slow_turn_ms: 7, pipeline_slots: 3, ..TUNING }));
    let Config { patience_ms, new_view_ms, slow_turn_ms, pipeline_slots, .. } = replica.0.state.config;
    assert_eq!((patience_ms, new_view_ms, slow_turn_ms, pipeline_slots), (900, 1800, 7, 3));
}
