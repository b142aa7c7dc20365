//! Changed messages that pass all checks, for running replicas. A replica must not panic, halt, send
//! undecodable messages, or execute other commands than the others. One faulty replica signs the changed
//! messages with its own key.
//!
//! Under crash faults, replicas believe each other. There a changed message may change what they execute.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use smr_consensus::ProtocolName;
use smr_consensus::trusted_core::SoftwareCore;
use smr_exec::{CommandOutcome, SlotWork};
use smr_replica::effect::Observation;
use smr_replica::message::PeerMessage;
use smr_replica::{Effect, Event, Halt, Incoming, Input, Message, Phase, Replica, Timer};
use smr_sim::adversary::mutation::sign_again;
use smr_sim::trace::Said;
use smr_sim::world::World;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, Timestamp};
use smr_wire_fuzz::{Dice, Encoding, runs};

use crate::corpus::{self, Corpus, Run, STEPS, world};
use crate::kinds::Kinds;
use crate::{alone, measured, rare};

/// Number of changed messages for each copied replica in a normal run.
const EXECUTIONS: u64 = 2_000;

/// Number of messages that a copy receives before it is replaced. About half of them are original messages.
const STREAK: u64 = 200;

/// Maximum number of effects of one message. Each open slot may lead to a vote, a repetition, a proposal and
/// a decision.
const EFFECTS_MAX: usize = 400;

/// Maximum bytes of a message; see `Limits::for_config` in `smr-node`.
const FRAME_BYTES_MAX: usize = 8 << 20;

/// Maximum memory of a step. An offered state may have a million chunks, each with an entry.
const MEMORY_MAX: usize = 32 << 20;

/// Interval of the check for new copies, in steps.
const STRIDE: u64 = 50;

/// Number of copies in each phase of a replica: key generation, normal operation, view change, and lagging.
const COPIES_MAX: usize = 4;

/// Minimum number of steps between two copies in normal operation. The other phases are short.
const APART: u64 = 1_500;

/// Minimum number of phases with copies. In groups of three, view changes are short, because two replicas
/// suffice to begin a view.
const fn phases_min(protocol: ProtocolName) -> usize {
    if matches!(protocol, ProtocolName::Pbft) { 4 } else { 3 }
}

/// Number of messages of each kind from which changes take fields: the first ones, and as many around the
/// time of a copy.
const OF_KIND_MAX: usize = 40;
const NEAR: usize = 150;

/// A run, with copies of its replicas at several moments.
struct Recorded {
    world: World,
    /// Messages, each with its sender and receiver.
    said: Vec<(usize, usize, Encoding)>,
    kinds: Vec<Vec<Encoding>>,
    stages: Vec<Stage>,
    /// The commands of each slot that a copy has executed.
    executed: BTreeMap<Slot, SlotWork>,
    /// The faulty replica, which is the last one.
    faulty: usize,
}

/// A copy of a replica at one moment.
struct Stage {
    steps: u64,
    target: usize,
    phase: Phase,
    replica: Replica,
    core: Option<SoftwareCore>,
    clock: Timestamp,
    /// Number of earlier messages in the run.
    before: usize,
}

/// A running copy of a replica, with its trusted core.
struct Copied {
    replica: Replica,
    core: Option<SoftwareCore>,
    timers: Vec<Timer>,
}

/// The statistics of the changed messages.
struct Tally {
    lies: runs::Counted,
    refused: u64,
    effects: u64,
}

impl Recorded {
    fn new(run: Run) -> Recorded {
        let (mut world, protocol) = (world(run), run.protocol);
        let faulty = usize::from(protocol.profile().replicas(1)) - 1;
        let mut stages: Vec<Stage> = Vec::new();
        while world.happened() < STEPS {
            world.run(u64::MAX, world.happened() + STRIDE).expect("a run in which nobody lies");
            // Backups come first. A copied primary would propose other batches than those for which the
            // others voted.
            for target in world.survivors().into_iter().rev().filter(|machine| *machine != faulty) {
                let (replica, phase) = (world.replica(target), world.status(target).phase);
                // The state of the application is not copied, so no command may be running.
                let is_idle = replica.status().executed == replica.system().slot && world.core_rests(target);
                let steps = world.happened();
                let alike: Vec<u64> =
                    stages.iter().filter(|stage| stage.phase == phase).map(|stage| stage.steps).collect();
                let is_apart = phase != Phase::Ready || alike.last().is_none_or(|last| last + APART <= steps);
                if is_idle && is_apart && alike.len() < COPIES_MAX {
                    let (replica, core, clock) =
                        (replica.clone(), world.core(target).cloned(), world.clock());
                    stages.push(Stage {
                        steps,
                        target,
                        phase,
                        replica,
                        core,
                        clock,
                        before: between(&world).count(),
                    });
                    break;
                }
            }
        }
        let phases: BTreeSet<String> = stages.iter().map(|stage| format!("{:?}", stage.phase)).collect();
        assert!(phases.len() >= phases_min(protocol), "only these phases occurred: {phases:?}");
        let said = between(&world).map(|(from, to, message)| (from, to, Encoding::of(message))).collect();
        let kinds = by_kind(&world, run);
        Recorded { world, said, kinds, stages, executed: BTreeMap::new(), faulty }
    }

    /// A copy receives its original messages in order, with changed messages in between.
    fn streak(&mut self, stage: usize, dice: &mut Dice, tally: &mut Tally) {
        let Stage { target, ref replica, ref core, clock, before, .. } = self.stages[stage];
        let mut copy = Copied { replica: replica.clone(), core: core.clone(), timers: Vec::new() };
        let mut next = before;
        let near = before.saturating_sub(NEAR)..(before + NEAR).min(self.said.len());
        let near: Vec<Encoding> = self.said[near].iter().map(|(.., encoding)| encoding.clone()).collect();
        for _ in 0..STREAK {
            let event = match dice.below(20) {
                0 if !copy.timers.is_empty() => {
                    let place = dice.below(copy.timers.len());
                    Event::Timer(copy.timers.swap_remove(place))
                }
                0..10 => {
                    let to_it = |(_, to, _): &&(usize, usize, Encoding)| *to == target;
                    let Some((from, _, encoding)) = self.said[next..].iter().find(to_it) else { continue };
                    let Some(true_one) = self.checked(*from, decode(encoding.bytes())) else { continue };
                    next += 1 + self.said[next..].iter().position(|one| one.1 == target).expect("just found");
                    true_one
                }
                _ => {
                    tally.lies.one();
                    let Some(lie) = self.lie(&near, dice) else {
                        tally.refused += 1;
                        continue;
                    };
                    lie
                }
            };
            self.step(&mut copy, clock, event, tally);
            if let Some(Halt::SetBack(slot)) = copy.replica.halted() {
                // The copy is older than a true vote of the original, like a disk that was set back.
                assert!(self.has_voted(target, *slot), "a lie about slot {slot} stops replica {target}");
                break;
            }
        }
    }

    /// Whether the replica has voted for the checkpoint after `slot` in the recorded run.
    fn has_voted(&self, replica: usize, slot: Slot) -> bool {
        let own = self.said.iter().filter(|(from, ..)| *from == replica);
        own.filter_map(|(.., encoding)| decode(encoding.bytes())).any(|message| {
            matches!(
                message,
                Message::Peer(PeerMessage::CheckpointVote { checkpoint, .. }) if checkpoint.slot == slot
            )
        })
    }

    /// A changed message of any replica, signed by the faulty one. `None` if the checks refuse it.
    fn lie(&self, near: &[Encoding], dice: &mut Dice) -> Option<Event> {
        let encoding = match dice.below(3) {
            0 => dice.pick(near)?,
            _ => dice.pick(dice.clone().pick(&self.kinds)?)?,
        };
        let changed = encoding.wild(near, dice, |bytes| decode(bytes).is_some());
        self.checked(self.faulty, Some(sign_again(self.world.local(self.faulty), decode(&changed)?)))
    }

    fn checked(&self, from: usize, message: Option<Message>) -> Option<Event> {
        let rules = self.world.rules(from);
        let said = (rules.group.configuration, message?);
        Incoming::check(ReplicaId::at(from), rules.group.keys[from], said, &rules, &[]).ok().map(Event::Peer)
    }

    fn step(&mut self, copy: &mut Copied, clock: Timestamp, event: Event, tally: &mut Tally) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let mut effects = Vec::new();
            let ((), memory) = measured(|| copy.replica.step(Input { clock, event }, &mut effects));
            assert!(memory <= MEMORY_MAX, "a step takes {memory} bytes of memory");
            assert!(effects.len() <= EFFECTS_MAX, "{} effects follow", effects.len());
            tally.effects += effects.len() as u64;
            for effect in effects {
                events.extend(self.done(effect, copy));
            }
        }
    }

    /// Executes an effect of the copy, and returns the resulting event.
    fn done(&mut self, effect: Effect, copy: &mut Copied) -> Option<Event> {
        let timers = &mut copy.timers;
        match effect {
            Effect::Attest(operation) => {
                let core = copy.core.as_mut().expect("only protocols with a core ask it");
                return Some(Event::Attested(core.attest(&operation)));
            }
            Effect::Deal(attempt) => {
                let core = copy.core.as_mut().expect("only protocols with a core have it deal");
                return Some(Event::Dealt(core.deal(&attempt).map(Box::new)));
            }
            Effect::Send { message, .. } | Effect::Broadcast(message) => {
                let bytes = smr_wire::encode(&message);
                assert!(bytes.len() <= FRAME_BYTES_MAX, "a message of {} bytes", bytes.len());
                assert!(decode(&bytes).as_ref() == Some(&message), "undecodable message: {message:?}");
            }
            Effect::Arm { timer, .. } => {
                timers.retain(|other| *other != timer);
                timers.push(timer);
            }
            Effect::Disarm(timer) => timers.retain(|other| *other != timer),
            Effect::Execute(work) => {
                let (slot, commands) = (work.slot, work.commands.len());
                let known = self.executed.entry(slot).or_insert_with(|| work.clone());
                let is_same = known.seed == work.seed && known.commands == work.commands;
                let believes = self.world.setting().protocol.profile().model == FaultModel::Crash;
                assert!(is_same || believes, "slot {slot} twice");
                let outcomes = vec![Some(CommandOutcome::Answer(b"x".to_vec())); commands];
                return Some(Event::Executed {
                    slot,
                    outcomes,
                    late: Vec::new(),
                    end: None,
                    results: vec![1; commands],
                    words: Vec::new(),
                });
            }
            // `streak` checks this reason.
            Effect::Report(Observation::Halted(Halt::SetBack(_))) => {}
            Effect::Report(Observation::Halted(why)) => panic!("it halts: {why}"),
            _ => {}
        }
        None
    }
}

/// Messages of each kind, except those of another engine. Those that the run lacks come from other runs.
fn by_kind(world: &World, run: Run) -> Vec<Vec<Encoding>> {
    let own = between(world).flat_map(|(.., message)| rare::messages(message, world.genesis()));
    let others = Corpus::recorded().between.iter().filter_map(|encoding| decode(encoding.bytes()));
    let mut kinds: BTreeMap<String, Vec<Encoding>> = BTreeMap::new();
    for message in own.chain(others.filter(|message| run.lacks.contains(&message.kind().as_str()))) {
        let known = kinds.entry(message.kind()).or_default();
        if known.len() < OF_KIND_MAX {
            known.push(Encoding::of(&message));
        }
    }
    let other_engine = if run.protocol == ProtocolName::Pbft { "lanes" } else { "pbft" };
    let mut missing = Message::kinds();
    missing.retain(|kind| !kinds.contains_key(kind) && !kind.starts_with(other_engine));
    assert!(missing.is_empty(), "the run of {} lacks {missing:?}", run.protocol);
    kinds.into_values().collect()
}

fn between(world: &World) -> impl Iterator<Item = (usize, usize, &Message)> {
    world.trace.said().iter().filter_map(|said| match said {
        Said::Between { from, to, message } => Some((*from, *to, message)),
        Said::ToContact(_) | Said::FromContact(_) | Said::State(_) | Said::Session(_) => None,
    })
}

fn decode(bytes: &[u8]) -> Option<Message> {
    smr_wire::decode(bytes, bytes.len()).ok()
}

#[test]
fn no_message_that_passes_the_checks_stops_a_replica_or_parts_it_from_others() {
    [corpus::PBFT, corpus::MINBFT, corpus::EBAWA].into_iter().for_each(lie_to);
}

#[test]
fn no_message_that_passes_the_checks_makes_a_replica_of_paxos_panic() {
    lie_to(corpus::PAXOS);
}

fn lie_to(run: Run) {
    let _alone = alone();
    let (mut recorded, protocol) = (Recorded::new(run), run.protocol.to_string());
    let mut dice = Dice::new(runs::seed());
    let mut all = 0;
    for stage in 0..recorded.stages.len() {
        let Stage { steps, target, phase, .. } = recorded.stages[stage];
        let mut tally = Tally { lies: runs::Counted::new("lies to replicas"), refused: 0, effects: 0 };
        while tally.lies.executions() < runs::executions(EXECUTIONS) {
            recorded.streak(stage, &mut dice, &mut tally);
        }
        let Tally { lies, refused, effects } = tally;
        let lies = lies.executions();
        println!(
            "{protocol}, replica {target}, {phase:?} after {steps} steps: {lies} lies, {refused} refused, {effects} effects"
        );
        assert!(refused * 100 / lies < 90, "the checks refused {refused} of {lies} messages");
        all += lies;
    }
    let slots = recorded.executed.len();
    println!("{protocol}: {all} lies, {slots} slots executed meanwhile");
    // Each copy continues up to the next checkpoint, since none is taken of its state.
    assert!(slots >= 3, "only {slots} slots were executed, so replicas did not continue");
}
