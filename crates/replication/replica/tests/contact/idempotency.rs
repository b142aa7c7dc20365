//! Commands with idempotency keys in a whole replica.

use smr_exec::LateOutcome;
use smr_wire::idempotency::{Acknowledgement, IdempotencyKey, KEYS_FULL, KeyHeader, freed};

use super::*;

impl Bench {
    /// A service with two sessions of one client.
    fn with_sessions(config: Config) -> (Bench, [SessionId; 2]) {
        let mut bench = Bench::new(config);
        let first = bench.open();
        bench.ask(Call::Open { nonce: 2, window: 64 });
        let Some(Outcome::Opened(second)) = bench.outcomes().pop() else { panic!("no session") };
        (bench, [first, second])
    }

    fn once(&mut self, session: SessionId, number: u64, key: &str) {
        let header =
            KeyHeader { deadline_ms: 60_000, ..KeyHeader::new(IdempotencyKey::of(key.as_bytes()), 0) };
        self.keyed(session, number, header.before(b"x"));
    }

    fn keyed(&mut self, session: SessionId, number: u64, bytes: Vec<u8>) {
        let command = Command { number: RequestNumber(number), bytes };
        let commands = vec![TimedCommand::with_key(command)];
        self.ask(Call::TimedCommands { session, access: Access::Ordered, commands });
    }

    /// Ends the one slot that is held, with the outcome of its command and of a woken one.
    fn end_held(&mut self, own: Option<CommandOutcome>, late: Option<LateOutcome>) -> Slot {
        let slot = self.held.take().and_then(|mut held| held.pop_front()).expect("a slot").slot;
        let (outcomes, late) = (vec![own], late.into_iter().collect());
        self.handle(Event::Executed { slot, outcomes, late, results: vec![], words: vec![], end: None });
        slot
    }
}

#[test]
fn a_repeat_joins_a_waiting_command_whose_session_is_closed() {
    let paid = (CommandOutcome::Answer(b"paid".to_vec()), Some(Outcome::Answer(b"paid".to_vec())));
    for (outcome, repeated) in [paid, (CommandOutcome::Fault(CommandFault::Expired), None)] {
        let (mut bench, [first, second]) = Bench::with_sessions(Config::default());
        bench.held = Some(VecDeque::new());
        bench.once(first, 1, "a");
        let slot = bench.end_held(None, None);
        bench.ask(Call::Close { session: first });
        (0..2).for_each(|_| bench.once(second, 1, "a"));
        assert_eq!(bench.outcomes(), []);
        bench.held = Some(VecDeque::new());
        bench.command(second, 2..=2);
        bench
            .end_held(Some(CommandOutcome::Answer(vec![])), Some(LateOutcome { slot, position: 0, outcome }));
        let expected = repeated.unwrap_or(freed(CommandId { session: first, number: RequestNumber(1) }));
        let joined = bench
            .replies
            .iter()
            .find(|reply| reply.about == CommandId { session: second, number: RequestNumber(1) });
        assert_eq!(joined.map(|reply| &reply.outcome), Some(&expected));
    }
}

#[test]
fn a_refusal_for_lack_of_room_brings_the_checkpoint_that_frees_it() {
    let config = Config { idempotency_bytes_max: 1024, idempotency_ms: 1000, ..Config::default() };
    let (mut bench, [session, _]) = Bench::with_sessions(config);
    let (ran, full) = (Outcome::Answer(b"x".to_vec()), Outcome::Fault(KEYS_FULL.into()));
    (1..).zip(["a", "b", "c"]).for_each(|(number, key)| bench.once(session, number, key));
    assert_eq!(bench.outcomes(), [ran.clone(), ran.clone(), full.clone()]);
    bench.clock = bench.clock.plus_ms(5000);
    (4..=5).for_each(|number| bench.once(session, number, "c"));
    assert_eq!(bench.outcomes(), [full, ran]);
}

#[test]
fn an_acknowledgement_never_runs_and_frees_room() {
    let ran = Outcome::Answer(b"x".to_vec());
    let mut bench = Bench::new(Config { idempotency_bytes_max: 1024, ..Config::default() });
    let session = bench.open();
    bench.once(session, 1, "a");
    let done = smr_wire::encode(&Acknowledgement { key: IdempotencyKey::of(b"a"), kept_ms: 1000 });
    bench.keyed(session, 2, KeyHeader::acknowledging().before(&done));
    bench.once(session, 3, "b");
    assert_eq!(bench.outcomes(), [ran.clone(), Outcome::Fault(EXPIRED.into()), ran.clone()]);
    bench.clock = bench.clock.plus_ms(5000);
    (4..=5).for_each(|number| bench.once(session, number, "c"));
    assert_eq!(bench.outcomes().last(), Some(&ran));
}
