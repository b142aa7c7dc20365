//! A replica as the contact of clients: what it executes, stores, repeats and drops.

mod envelopes;
mod idempotency;
mod stale;

use std::collections::VecDeque;
use std::sync::Arc;

use smr_consensus::{Config as OrderingConfig, Entry, EntryBody, ProtocolName};
use smr_crypto::{IdentityKey, Verifier};
use smr_exec::{CommandFault, CommandOutcome, SlotWork};
use smr_replica::ConnectionId;
use smr_replica::effect::Observation;
use smr_replica::status::{Flaw, Halt};
use smr_replica::{
    Config, Effect, Event, FirstConfiguration, Genesis, Input, NewRights, Replica, Right, Rights, Snapshot,
    Timer,
};
use smr_state::{Chunk, Section, Taken};
use smr_wire::client::{BadCertificate, CommandId, EXPIRED, NO_RIGHTS, TimedCommand};
use smr_wire::frames::Accepts;

use crate::common::runtime::Runtime;
use smr_wire::{
    Access, Call, Command, Hint, Outcome, Refusal, ReplicaId, Reply, Request, RequestNumber, SessionId, Slot,
    Timestamp,
};

/// A service with one replica. Its application answers each command with `reply_bytes` bytes.
struct Bench {
    replica: Replica,
    clock: Timestamp,
    client: IdentityKey,
    reply_bytes: usize,
    /// Slots that wait while the test holds up execution.
    held: Option<VecDeque<SlotWork>>,
    /// Whether the runtime answers [`Effect::Checkpoint`] at once.
    checkpoints: bool,
    stable: Vec<Slot>,
    replies: Vec<Reply>,
    hints: Vec<(Option<CommandId>, Hint)>,
}

impl Bench {
    fn new(config: Config) -> Bench {
        Bench::under(ProtocolName::Solo, config)
    }

    fn under(protocol: ProtocolName, config: Config) -> Bench {
        let first = FirstConfiguration::clone(&crate::common::genesis(protocol, 0));
        let genesis = Genesis::new(FirstConfiguration { config, ..first });
        genesis.validate().expect("valid");
        let (incarnation, verifier) = (genesis.members[0].incarnation, Arc::new(Verifier::new(8)));
        let secrets = crate::common::secrets(0);
        let replica = Replica::new(Arc::new(genesis), ReplicaId(0), secrets, incarnation, verifier);
        let mut bench = Bench {
            replica,
            clock: Timestamp(1000),
            client: crate::common::key(50),
            reply_bytes: 1,
            held: None,
            checkpoints: true,
            stable: Vec::new(),
            replies: Vec::new(),
            hints: Vec::new(),
        };
        bench.handle(Event::Start);
        assert!(bench.replica.endpoint_certificate().is_some(), "a lone replica has its key at once");
        bench
    }

    fn executed(&self, work: &SlotWork) -> Event {
        let answer = |mark: &[u8]| CommandOutcome::Answer(mark.repeat(self.reply_bytes));
        let outcomes = work.commands.iter().map(|command| Some(answer(&command.command))).collect();
        Event::Executed {
            slot: work.slot,
            outcomes,
            late: Vec::new(),
            results: vec![],
            words: vec![],
            end: None,
        }
    }

    /// Whether a new client trusts the contact.
    fn is_trusted(&self) -> Result<(), BadCertificate> {
        let certificate = self.replica.endpoint_certificate().expect("there is one");
        let (_, key) = self.replica.group_key().expect("there is a key");
        let channel = certificate.endpoints.contacts[0].key;
        certificate.check(certificate.endpoints.service, &key.service_key, &channel, self.clock)
    }

    fn execute_held(&mut self) {
        while let Some(work) = self.held.as_mut().and_then(VecDeque::pop_front) {
            let event = self.executed(&work);
            self.handle(event);
        }
        self.held = None;
    }

    fn ask(&mut self, call: Call) {
        let service = self.replica.system().endpoints.as_ref().expect("there is a key").service;
        let request = Request::sign(&self.client, service, call);
        let entry = Entry::new(EntryBody::Client(request));
        self.handle(Event::Request { connection: ConnectionId(1), entry, accepts: Accepts::ServiceKey });
    }

    fn open(&mut self) -> SessionId {
        self.ask(Call::Open { nonce: 1, window: 64 });
        match self.replies.pop().expect("an answer").outcome {
            Outcome::Opened(session) => session,
            other => panic!("not opened: {other:?}"),
        }
    }

    fn command(&mut self, session: SessionId, numbers: std::ops::RangeInclusive<u64>) {
        let command =
            |number| Command { number: RequestNumber(number), bytes: number.to_le_bytes()[..1].to_vec() };
        let commands = numbers.map(command).collect();
        self.ask(Call::Commands { session, access: Access::Ordered, commands });
    }

    fn answered(&mut self) -> Vec<(u64, Slot, Outcome)> {
        let read = |reply: Reply| {
            let slot = reply.proof.slot();
            (reply.about.number.0, slot, reply.outcome)
        };
        std::mem::take(&mut self.replies).into_iter().map(read).collect()
    }
}

impl Runtime for Bench {
    fn clock_and_replica(&mut self) -> (Timestamp, &mut Replica) {
        (self.clock, &mut self.replica)
    }

    fn carry_out(&mut self, effect: Effect) -> Option<Event> {
        match effect {
            Effect::Execute(work) => match &mut self.held {
                Some(held) => {
                    held.push_back(work);
                    None
                }
                None => Some(self.executed(&work)),
            },
            Effect::Checkpoint { slot, .. } => self.checkpoints.then(|| checkpointed(slot)),
            Effect::Chunk { slot, turn, system, application } => {
                let state = Ok(Snapshot::new(&system, application.sections().expect("sound")));
                Some(Event::Snapshot { slot, turn, state })
            }
            Effect::Keep { certificate, .. } => Some(Event::Kept(certificate.checkpoint.slot)),
            Effect::Sign { statement, digest, share } => {
                Some(Event::Signed { statement, digest, share: share.sign(&digest) })
            }
            Effect::Combine { statement, digest, shares, key, .. } => {
                let signature = key.combine_verified(&digest, &shares).expect("good shares").signature;
                Some(Event::Combined { statement, digest, signature: Some(signature), culprits: Vec::new() })
            }
            Effect::Read { slot, requests, commands } => {
                Some(Event::Read { slot, requests, answers: vec![Vec::new(); commands.len()] })
            }
            Effect::Reply { reply, .. } => {
                self.replies.push(reply);
                None
            }
            Effect::Hint { about, hint, .. } => {
                self.hints.push((about, hint));
                None
            }
            Effect::Report(Observation::Stable(slot)) => {
                self.stable.push(slot);
                None
            }
            _ => None,
        }
    }
}

fn checkpointed(slot: Slot) -> Event {
    Event::Checkpointed { slot, state: Ok(Taken::Whole(Section::of_all(&[Chunk::new(vec![7; 5000])]))) }
}

/// Limits with room for the replies of about four slots with 3 KiB each.
fn cramped() -> Config {
    Config {
        reply_bytes_max: 4 << 10,
        slot_reply_bytes_max: 8 << 10,
        blocks_bytes_max: 16 << 10,
        session_reply_bytes_max: 1 << 20,
        checkpoint_slots: 4,
        ..Config::default()
    }
}

#[test]
fn a_reply_that_was_given_up_is_ordered_and_certified_again_and_a_kept_one_is_sent_as_it_was() {
    let mut bench = Bench::new(cramped());
    bench.reply_bytes = 3 << 10;
    let session = bench.open();
    (1..=10).for_each(|number| bench.command(session, number..=number));
    let first = bench.answered();
    assert_eq!(first.len(), 10);
    bench.command(session, 10..=10);
    assert_eq!(bench.answered(), [first[9].clone()]);
    bench.command(session, 1..=1);
    let again = bench.answered();
    assert_eq!((again.len(), &again[0].2), (1, &first[0].2));
    assert!(again[0].1 > first[9].1, "in a later slot than all");
}

#[test]
fn a_reply_without_room_stays_a_fault_when_the_command_is_repeated() {
    let mut bench = Bench::new(Config { checkpoint_slots: 64, ..cramped() });
    let session = bench.open();
    bench.held = Some(VecDeque::new());
    bench.command(session, 1..=2);
    let crowded_out = CommandOutcome::Fault(CommandFault::CrowdedOut);
    let outcomes = vec![Some(crowded_out), Some(CommandOutcome::Answer(b"2".to_vec()))];
    let next = |bench: &mut Bench| bench.held.as_mut().expect("held").pop_front().expect("a slot");
    let slot = next(&mut bench).slot;
    bench.handle(Event::Executed {
        slot,
        outcomes,
        late: Vec::new(),
        results: vec![],
        words: vec![],
        end: None,
    });
    let first = bench.answered();
    assert!(matches!(&first[0].2, Outcome::Fault(why) if why.contains("has had its effect")), "{first:?}");
    // Later blocks push out the first one, so that the repeated request is ordered.
    bench.reply_bytes = 3 << 10;
    for number in 3..=8 {
        bench.command(session, number..=number);
        let work = next(&mut bench);
        let event = bench.executed(&work);
        bench.handle(event);
    }
    bench.answered();
    bench.command(session, 1..=2);
    let SlotWork { slot, commands, .. } = next(&mut bench);
    assert_eq!(commands, [], "they are not executed again");
    bench.handle(Event::Executed {
        slot,
        outcomes: Vec::new(),
        late: Vec::new(),
        results: vec![],
        words: vec![],
        end: None,
    });
    let outcomes = |answers: Vec<(u64, Slot, Outcome)>| answers.into_iter().map(|answer| answer.2);
    assert!(outcomes(bench.answered()).eq(outcomes(first)));
}

#[test]
fn repeated_replies_of_one_slot_have_no_more_room_than_others() {
    let mut bench = Bench::new(cramped());
    bench.reply_bytes = 3 << 10;
    let session = bench.open();
    (1..=10).for_each(|number| bench.command(session, number..=number));
    assert_eq!(bench.answered().len(), 10);
    bench.command(session, 1..=4);
    let answers = bench.answered();
    let kept = answers.iter().filter(|(_, _, outcome)| matches!(outcome, Outcome::Answer(_))).count();
    assert_eq!((answers.len(), kept), (4, 2));
}

#[test]
fn requests_without_room_are_answered_busy() {
    let consensus = OrderingConfig {
        pool_entries_max: 1,
        backlog_slots_max: 1,
        pipeline_slots: 1,
        ..OrderingConfig::default()
    };
    let mut bench = Bench::new(Config { consensus, waiting_max: 3, ..Config::default() });
    let session = bench.open();
    bench.held = Some(VecDeque::new());
    for number in 1..=20 {
        bench.command(session, number..=number);
    }
    let about = |number| Some(CommandId { session, number: RequestNumber(number) });
    let busy: Vec<_> = (3..=20).map(|number| (about(number), Hint::Busy)).collect();
    assert_eq!(bench.hints, busy, "each by name");
    bench.execute_held();
    assert_eq!(bench.answered().len(), 2);
    bench.hints.clear();
    bench.command(session, 3..=5);
    assert_eq!((bench.answered().len(), bench.hints.len()), (3, 0), "there is room for three that wait");
}

#[test]
fn a_command_that_waited_and_was_woken_is_answered_whichever_slot_ends_first() {
    let mut bench = Bench::new(cramped());
    let session = bench.open();
    bench.held = Some(VecDeque::new());
    bench.command(session, 1..=2);
    bench.command(session, 3..=4);
    let mut next = || bench.held.as_mut().expect("held").pop_front().expect("two slots").slot;
    let (first, second) = (next(), next());
    let answer = |text: &str| CommandOutcome::Answer(text.into());
    let late = |slot, position, text: &str| smr_exec::LateOutcome { slot, position, outcome: answer(text) };
    // The first command of each slot waits, and both are woken in the first slot.
    let woken = vec![late(first, 0, "1"), late(second, 0, "3")];
    bench.handle(Event::Executed {
        slot: first,
        outcomes: vec![None, Some(answer("2"))],
        late: woken,
        results: vec![],
        words: vec![],
        end: None,
    });
    bench.handle(Event::Executed {
        slot: second,
        outcomes: vec![None, Some(answer("4"))],
        late: vec![],
        results: vec![],
        words: vec![],
        end: None,
    });
    assert_eq!(bench.answered().len(), 4);
    assert!(bench.replica.system().parked.is_empty());
}

#[test]
fn a_command_above_the_limit_ends_as_refused_and_its_repeat_too() {
    let mut bench = Bench::new(Config { command_bytes_max: 8, ..Config::default() });
    let session = bench.open();
    let sized = |number, bytes| Command { number: RequestNumber(number), bytes: vec![1; bytes] };
    let request = |commands: Vec<Command>| Call::Commands { session, access: Access::Ordered, commands };
    bench.ask(request(vec![sized(1, 7), sized(2, 8), sized(3, 9)]));
    let answers: Vec<_> =
        bench.answered().into_iter().map(|(number, _, outcome)| (number, outcome)).collect();
    let refused = Outcome::Refused(Refusal::TooLarge);
    assert_eq!(answers[2], (3, refused.clone()));
    assert!(answers[..2].iter().all(|(_, outcome)| matches!(outcome, Outcome::Answer(_))), "{answers:?}");
    bench.ask(request(vec![sized(3, 1), sized(4, 1)]));
    let again = bench.answered();
    assert_eq!((again.len(), &again[0].2), (2, &refused), "its number is used up");
}

#[test]
fn nothing_is_admitted_until_the_state_of_a_checkpoint_is_taken() {
    let mut bench = Bench::new(cramped());
    let session = bench.open();
    bench.checkpoints = false;
    (1..=6).for_each(|number| bench.command(session, number..=number));
    let last = |bench: &mut Bench| bench.answered().last().map(|(_, slot, _)| *slot);
    let checkpoint = last(&mut bench).expect("up to the checkpoint they are answered");
    assert!(checkpoint.0.is_multiple_of(4), "{checkpoint}");
    bench.handle(checkpointed(checkpoint.minus(4)));
    assert_eq!(last(&mut bench), None, "that is another state");
    bench.checkpoints = true;
    bench.handle(checkpointed(checkpoint));
    assert!(last(&mut bench) > Some(checkpoint));
    assert!(bench.stable.contains(&checkpoint));
}

#[test]
fn new_clients_trust_a_contact_that_was_idle_for_years() {
    let mut bench = Bench::new(Config::default());
    for day in 1..=1000 {
        bench.clock = Timestamp(day * 86_400_000);
        bench.handle(Event::Timer(Timer::Repeat));
        assert_eq!(bench.is_trusted(), Ok(()), "on day {day}");
    }
    let slots = bench.replica.system().slot.0;
    assert!(slots < 30, "a renewal every 46 days took {slots} slots");
}

#[test]
fn a_service_that_was_stopped_until_its_contacts_certificate_had_expired_is_trusted_soon_after() {
    let mut bench = Bench::new(Config::default());
    bench.clock = Timestamp(100 * 86_400_000);
    assert_eq!(bench.is_trusted(), Err(BadCertificate::Expired));
    bench.handle(Event::Timer(Timer::Repeat));
    assert_eq!(bench.is_trusted(), Ok(()));
}

#[test]
fn every_checkpoint_becomes_stable_once() {
    let mut bench = Bench::new(cramped());
    let session = bench.open();
    (1..=20).for_each(|number| bench.command(session, number..=number));
    let last = bench.replica.system().slot;
    let due: Vec<Slot> = (1..=last.0).filter(|slot| slot.is_multiple_of(4)).map(Slot).collect();
    assert_eq!(bench.stable, due);
}

#[test]
fn a_replica_whose_memory_failed_before_a_snapshot_was_written_stops_answering() {
    let mut bench = Bench::new(cramped());
    let session = bench.open();
    (1..=8).for_each(|number| bench.command(session, number..=number));
    assert_eq!(bench.answered().len(), 8);
    let slot = bench.stable[0];
    bench.handle(Event::NotKept { slot, why: "a chunk is not what it was".into() });
    let halted = bench.replica.halted();
    assert!(
        matches!(halted, Some(Halt::Alone(Flaw::NoState(flawed, _))) if *flawed == slot),
        "{halted:?}: there is no other"
    );
    bench.command(session, 9..=9);
    assert_eq!(bench.answered(), []);
}

#[test]
fn a_state_that_is_cut_into_chunks_late_gets_no_vote_once_its_checkpoint_is_stable() {
    let mut bench = Bench::new(cramped());
    let session = bench.open();
    (1..=20).for_each(|number| bench.command(session, number..=number));
    for (slot, votes) in [(4, false), (bench.replica.system().slot.0 + 4, true)] {
        let state = Ok(Snapshot::new(bench.replica.system(), Vec::new()));
        let snapshot = Event::Snapshot { slot: Slot(slot), turn: 0, state };
        let mut effects = Vec::new();
        bench.replica.step(Input { clock: Timestamp(1000), event: snapshot }, &mut effects);
        assert_eq!(!effects.is_empty(), votes, "slot {slot}: {effects:?}");
    }
}

#[test]
fn a_repeat_of_a_command_that_waits_is_answered_when_that_was_woken() {
    // The bench would take a checkpoint while it holds slots.
    let mut bench = Bench::new(Config { checkpoint_slots: 16, ..cramped() });
    let session = bench.open();
    bench.held = Some(VecDeque::new());
    bench.command(session, 1..=1);
    bench.command(session, 1..=2);
    let mut next = || bench.held.as_mut().expect("held").pop_front().expect("two slots").slot;
    let (first, second) = (next(), next());
    let answer = |text: &str| CommandOutcome::Answer(text.into());
    bench.handle(Event::Executed {
        slot: first,
        outcomes: vec![None],
        late: vec![],
        results: vec![],
        words: vec![],
        end: None,
    });
    bench.handle(Event::Executed {
        slot: second,
        outcomes: vec![Some(answer("2"))],
        late: vec![],
        results: vec![],
        words: vec![],
        end: None,
    });
    let outcome = |text: &str| Outcome::Answer(text.into());
    assert_eq!(bench.answered(), [(2, second, outcome("2"))], "1 waits");
    bench.command(session, 3..=3);
    let third = bench.held.as_mut().expect("held").pop_front().expect("the third").slot;
    let woken = vec![smr_exec::LateOutcome { slot: first, position: 0, outcome: answer("1") }];
    bench.handle(Event::Executed {
        slot: third,
        outcomes: vec![Some(answer("3"))],
        late: woken,
        results: vec![],
        words: vec![],
        end: None,
    });
    let mut answers = bench.answered();
    answers.sort_by_key(|(number, ..)| *number);
    assert_eq!(answers, [(1, third, outcome("1")), (3, third, outcome("3"))]);
}

#[test]
fn a_session_is_closed_without_an_answer() {
    let mut bench = Bench::new(Config::default());
    let session = bench.open();
    let slot = bench.replica.status().decided;
    bench.ask(Call::Close { session: SessionId(session.0 + 1) });
    assert_eq!(bench.replica.status().decided, slot, "a session that is not open takes no slot");
    bench.ask(Call::Close { session });
    assert_eq!((bench.replica.status().sessions, bench.replies.len(), bench.hints.len()), (0, 0, 0));
    bench.command(session, 1..=1);
    assert!(matches!(bench.answered()[..], [(1, _, Outcome::Refused(Refusal::SessionGone))]));
}

impl Bench {
    /// Sends commands with this deadline, in ms since the opening of the session.
    fn timed(&mut self, session: SessionId, numbers: std::ops::RangeInclusive<u64>, deadline_ms: u64) {
        let command = |number| Command { number: RequestNumber(number), bytes: vec![7] };
        let commands = numbers.map(|number| TimedCommand { command: command(number), deadline_ms }).collect();
        self.ask(Call::TimedCommands { session, access: Access::Ordered, commands });
    }

    fn outcomes(&mut self) -> Vec<Outcome> {
        self.answered().into_iter().map(|(.., outcome)| outcome).collect()
    }
}

#[test]
fn a_command_in_a_slot_after_its_deadline_is_not_executed_and_repeats_keep_their_outcomes() {
    let mut bench = Bench::new(Config::default());
    bench.clock = Timestamp(10_000);
    let session = bench.open();
    let (expired, done) = (Outcome::Fault(EXPIRED.into()), Outcome::Answer(vec![7]));
    bench.clock = Timestamp(10_999);
    bench.timed(session, 1..=1, 1_000);
    bench.clock = Timestamp(11_000);
    bench.timed(session, 2..=2, 1_000);
    assert_eq!(bench.outcomes(), [done.clone(), expired.clone()]);
    // Another copy of a command may have another deadline.
    bench.timed(session, 1..=3, 500);
    assert_eq!(bench.outcomes(), [done.clone(), expired.clone(), expired.clone()]);
    bench.timed(session, 2..=4, 5_000);
    assert_eq!(bench.outcomes(), [expired.clone(), expired, done]);
    bench.command(session, 5..=5);
    assert_eq!(bench.outcomes(), [Outcome::Answer(vec![5])], "a client need not send deadlines");
}

impl Bench {
    /// The administrator gives the client this right, and no other client any.
    fn restrict(&mut self, order: u32, right: Option<Right>) {
        let service = self.replica.system().endpoints.as_ref().expect("there is a key").service;
        let clients = right.map(|right| (self.client.public(), right)).into_iter().collect();
        let rights = Rights { order, clients: Some(clients) };
        let administrator = crate::common::key(crate::common::ADMINISTRATOR);
        self.handle(Event::Order(NewRights::sign(&administrator, service, rights).into()));
    }
}

#[test]
fn a_revoked_client_gets_earlier_answers_again_and_none_of_its_new_commands_ever_runs() {
    let mut bench = Bench::new(Config::default());
    let session = bench.open();
    bench.command(session, 1..=1);
    let (one, refused) = (Outcome::Answer(vec![1]), Outcome::Fault(NO_RIGHTS.into()));
    assert_eq!(bench.outcomes(), std::slice::from_ref(&one));

    bench.restrict(1, None);
    assert_eq!(bench.replica.status().rights.order, 1);
    bench.command(session, 1..=2);
    assert_eq!(bench.outcomes(), [one.clone(), refused.clone()]);
    bench.ask(Call::Open { nonce: 2, window: 64 });
    assert_eq!(bench.outcomes(), std::slice::from_ref(&refused));

    bench.restrict(2, Some(Right::All));
    bench.command(session, 1..=3);
    assert_eq!(
        bench.outcomes(),
        [one, refused, Outcome::Answer(vec![3])],
        "the client knows that 2 never ran"
    );
}

#[test]
fn the_application_learns_which_commands_may_only_read() {
    let mut bench = Bench::new(Config::default());
    let session = bench.open();
    for (order, right, readers) in [(1, Right::Read, vec![0, 1]), (2, Right::All, vec![])] {
        bench.restrict(order, Some(right));
        bench.held = Some(VecDeque::new());
        let first = u64::from(order) * 2;
        bench.command(session, first..=first + 1);
        let held = bench.held.as_ref().expect("it was set");
        let work = held.iter().find(|work| !work.commands.is_empty()).expect("the commands are decided");
        assert!(work.rules.readers.iter().eq(&readers), "{right:?}");
        bench.execute_held();
    }
}
