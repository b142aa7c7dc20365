use smr_crypto::PublicKey;
use smr_wire::{RequestNumber, SessionId};

use super::*;

const KEPT_MS: u64 = 1000;

const STALE: Outcome = Outcome::Refused(Refusal::Stale);

fn id(number: u64) -> CommandId {
    CommandId { session: SessionId(1), number: RequestNumber(number) }
}

fn answer(bytes: usize) -> Outcome {
    Outcome::Answer(vec![7; bytes])
}

fn refused(why: &str) -> Resolution {
    Resolution::Refused(Outcome::Fault(why.into()))
}

#[derive(Clone)]
struct Bench {
    keys: IdempotencyKeys,
    config: Config,
    client: ClientId,
    now: Timestamp,
    kept_ms: u64,
    replaces: CommandId,
    /// The number of the last command.
    number: u64,
}

impl Bench {
    fn with_room(idempotency_bytes_max: u64) -> Bench {
        Bench {
            keys: IdempotencyKeys::default(),
            config: Config { idempotency_bytes_max, idempotency_ms: KEPT_MS, ..Config::default() },
            client: ClientId(PublicKey([1; 32])),
            now: Timestamp(5),
            kept_ms: 0,
            replaces: CommandId::opening(0),
            number: 0,
        }
    }

    fn new() -> Bench {
        Bench::with_room(1 << 30)
    }

    fn admit(&mut self, key: u64, command: &str) -> (Keyed, Finding) {
        self.number += 1;
        let header = KeyHeader {
            replaces: self.replaces,
            ..KeyHeader::new(IdempotencyKey::of(&key.to_le_bytes()), 0)
        };
        let keyed = Keyed::new(self.client, id(self.number), header.key, command.as_bytes());
        let finding = self.keys.find(self.client, &header, self.now, &self.config);
        if finding == Finding::Free {
            self.keys.begin(keyed, self.kept_ms, &self.config);
        }
        (keyed, finding)
    }

    fn end(&mut self, number: u64, outcome: &Outcome) -> Vec<Keyed> {
        self.keys.end(id(number), outcome, self.now, &self.config)
    }

    /// Whether the key was free. Then its command has this outcome.
    fn runs(&mut self, key: u64, outcome: &Outcome) -> bool {
        let is_free = self.admit(key, "pay").1 == Finding::Free;
        self.end(self.number, outcome);
        is_free
    }

    fn repeat(&mut self, key: u64, command: &str) -> Resolution {
        let (keyed, finding) = self.admit(key, command);
        self.keys.resolve(&keyed, finding, self.now)
    }

    /// Takes a checkpoint. Returns a replica that has restored it.
    fn checkpoint(&mut self) -> Bench {
        self.keys.seal(Slot(self.number), self.now);
        let mut chunks = Section::flat(&self.keys.clone().sections());
        chunks.push(Chunk::new(b"application".to_vec()));
        let (keys, others) = IdempotencyKeys::read(&chunks).expect("keys");
        assert_eq!((&keys, others.len()), (&self.keys, 1));
        assert_eq!(keys.journal.usage(), self.keys.journal.usage());
        assert!(IdempotencyKeys::read(&chunks[..chunks.len() - 2]).is_err());
        Bench { keys, ..self.clone() }
    }
}

#[test]
fn a_repeat_gets_the_outcome_and_another_command_a_refusal_also_after_a_checkpoint() {
    let mut bench = Bench::new();
    // The second reply spans several chunks, and the third lies behind it.
    let outcomes = [Outcome::Fault("it panicked".into()), answer(200_000), answer(1)];
    (1..).zip(&outcomes).for_each(|(key, outcome)| assert!(bench.runs(key, outcome)));
    for mut bench in [bench.clone(), bench.checkpoint(), bench] {
        for (key, outcome) in (1..).zip(&outcomes) {
            assert_eq!(bench.repeat(key, "pay"), Resolution::Copy(outcome.clone()));
            assert_eq!(bench.repeat(key, "other"), refused(KEY_REUSED));
        }
        bench.client = ClientId(PublicKey([2; 32]));
        assert!(bench.runs(1, &answer(1)), "each client has keys of its own");
    }
}

#[test]
fn repeats_join_a_waiting_command_which_keeps_its_key_for_however_long() {
    let mut bench = Bench::new();
    bench.admit(1, "pay");
    (0..JOINED_MAX).for_each(|_| assert_eq!(bench.repeat(1, "pay"), Resolution::Joined { displaced: None }));
    bench.now = Timestamp(9 * KEPT_MS);
    let mut bench = bench.checkpoint();
    assert_eq!(bench.repeat(1, "pay"), Resolution::Joined { displaced: Some(id(2)) });
    assert_eq!(bench.repeat(1, "other"), refused(KEY_REUSED));
    let joined = bench.end(1, &answer(1));
    assert_eq!(joined.len(), JOINED_MAX);
    assert_eq!(
        bench.keys.resolve(&joined[0], Finding::Attempt(id(1)), bench.now),
        Resolution::Copy(answer(1))
    );
}

#[test]
fn a_command_that_did_not_run_frees_its_key_for_one_successor() {
    for why in [EXPIRED, READS_ONLY, STATE_FULL] {
        let mut bench = Bench::new();
        assert!(bench.runs(1, &Outcome::Fault(why.into())));
        assert!(bench.clone().checkpoint().runs(1, &answer(1)));
        assert_eq!(bench.repeat(1, "other"), Resolution::Refused(freed(id(1))));
        bench.replaces = id(1);
        assert!(bench.runs(1, &answer(1)));
        assert_eq!(bench.repeat(1, "pay"), Resolution::Copy(answer(1)));
        assert_eq!(bench.checkpoint().repeat(1, "pay"), Resolution::Copy(answer(1)));
    }
}

#[test]
fn admission_does_not_depend_on_how_far_execution_is() {
    let mut ahead = Bench::with_room(8 * KEY_BYTES);
    let mut behind = ahead.clone();
    let outcomes = [Outcome::Fault(EXPIRED.into()), answer(1000)];
    for (key, outcome) in [1, 2, 1, 2, 3, 4, 5].into_iter().zip(outcomes.iter().cycle()) {
        assert_eq!(ahead.admit(key, "pay"), behind.admit(key, "pay"));
        ahead.end(ahead.number, outcome);
    }
    (1..=7).zip(outcomes.iter().cycle()).for_each(|(number, outcome)| drop(behind.end(number, outcome)));
    assert_eq!(ahead.keys, behind.keys);
}

#[test]
fn a_key_is_kept_for_its_time_and_can_then_be_used_again() {
    let mut bench = Bench::new();
    bench.runs(1, &answer(1));
    bench.now = Timestamp(50);
    bench.runs(2, &answer(1));
    let mut unsealed = bench.clone();
    bench.checkpoint();
    (bench.now, unsealed.now) = (Timestamp(4 + KEPT_MS), Timestamp(5 + KEPT_MS));
    assert_eq!(bench.repeat(1, "pay"), Resolution::Copy(answer(1)));
    assert_eq!(unsealed.repeat(1, "pay"), Resolution::Refused(freed(id(1))));
    bench.now = unsealed.now;
    assert!(bench.runs(1, &answer(2)));
    for now in [bench.now, Timestamp(50 + KEPT_MS)] {
        bench.now = now;
        assert_eq!(
            [bench.checkpoint().repeat(1, "pay"), bench.repeat(1, "pay")],
            [0; 2].map(|_| Resolution::Copy(answer(2)))
        );
    }
    assert_eq!(bench.keys.journal.usage().total(), KEY_BYTES + 2);
}

#[test]
fn a_key_for_days_holds_no_room_of_those_for_seconds() {
    let mut bench = Bench::new();
    bench.runs(1, &answer(0));
    bench.kept_ms = u64::MAX;
    bench.runs(2, &answer(0));
    let left = [0, KEPT_MS, KEPT_MS_MAX].map(|passed| {
        bench.now = Timestamp(5 + passed);
        bench.checkpoint().keys.journal.usage().total() / KEY_BYTES
    });
    assert_eq!(left, [2, 1, 0]);
}

#[test]
fn a_full_room_refuses_new_keys_evicts_none_and_leaves_room_for_other_clients() {
    let mut bench = Bench::with_room(16 * KEY_BYTES);
    let fill = |bench: &mut Bench, client| {
        bench.client = ClientId(PublicKey([client; 32]));
        (0..).take_while(|key| bench.runs(*key, &answer(0))).count()
    };
    assert_eq!([3, 2].map(|client| fill(&mut bench, client)), [8, 4]);
    let mut bench = bench.checkpoint();
    assert_eq!(bench.repeat(9, "pay"), refused(KEYS_FULL));
    assert_eq!(bench.repeat(0, "pay"), Resolution::Copy(answer(0)));
    assert_eq!(fill(&mut bench, 1), 2);
    bench.now = Timestamp(5 + KEPT_MS);
    assert_eq!(fill(&mut bench.checkpoint(), 1), 8);
}

#[test]
fn a_large_reply_without_room_is_dropped_and_its_key_stays() {
    let mut bench = Bench::with_room(10_000);
    (1..).zip([6000, 6000, 256]).for_each(|(key, bytes)| assert!(bench.runs(key, &answer(bytes))));
    let mut bench = bench.checkpoint();
    let repeats = [1, 2, 3].map(|key| bench.repeat(key, "pay"));
    assert_eq!(
        repeats,
        [Resolution::Copy(answer(6000)), Resolution::Copy(STALE), Resolution::Copy(answer(256))]
    );
    assert_eq!(bench.repeat(4, "pay"), refused(KEYS_FULL), "the checkpoint has counted the replies");
}

#[test]
fn a_checkpoint_encodes_only_new_keys() {
    let mut bench = Bench::new();
    (0..5000).for_each(|key| assert!(bench.runs(key, &answer(1))));
    bench.checkpoint();
    let before = Section::flat(&bench.keys.clone().sections());
    bench.runs(5000, &answer(1));
    bench.checkpoint();
    let after = bench.keys.clone().sections();
    let new =
        Section::flat(&after).into_iter().filter(|chunk| !before.iter().any(|earlier| earlier.is(chunk)));
    assert!(new.map(|chunk| chunk.size()).sum::<usize>() < 256);
    assert_eq!(after.len(), 4);
}

#[test]
fn an_acknowledgement_shortens_only_the_key_of_its_client_whose_command_has_ended() {
    let mut bench = Bench::new();
    assert!((1..=4).all(|key| bench.runs(key, &answer(1))));
    bench.admit(5, "pay");
    let (own, other) = (bench.client, ClientId(PublicKey([2; 32])));
    for (client, key, kept_ms) in [(own, 1_u64, 100), (other, 2, 100), (own, 3, u32::MAX), (own, 5, 0)] {
        let key = IdempotencyKey::of(&key.to_le_bytes());
        bench.keys.acknowledge(client, Acknowledgement { key, kept_ms });
    }
    bench = bench.checkpoint();
    bench.end(5, &answer(1));
    let after = |ms| {
        let mut later = Bench { now: bench.now.plus_ms(ms), ..bench.clone() }.checkpoint();
        let stored = later.keys.journal.usage().total() / KEY_BYTES;
        (Vec::from_iter((1..=5).filter(|key| later.runs(*key, &answer(1)))), stored)
    };
    assert_eq!([99, 100, KEPT_MS].map(after), [(vec![], 5), (vec![1], 4), (vec![1, 2, 3, 4, 5], 0)]);
}
