use smr_consensus::ProtocolName;
use smr_crypto::{Digest, PublicKey};
use smr_wire::client::CommandId;
use smr_wire::idempotency::{IdempotencyKey, KEPT_MS_MAX, KEY_PURGED, KeyHeader};
use smr_wire::{ClientId, Outcome, Refusal, RequestNumber, SessionId};

use super::*;
use crate::common::genesis;
use crate::state::idempotency::{Keyed, Resolution};
use crate::state::sessions::{Opening, Verdict};
use crate::state::snapshot::Snapshot;
use crate::state::system::state_size::StateSize;

const CLIENT: ClientId = ClientId(PublicKey([1; 32]));
const SESSION: SessionId = SessionId(1);
const PERIOD_MS: u64 = 100_000;

struct Bench {
    state: SystemState,
    config: Config,
}

fn keyed(number: u64) -> (KeyHeader, Keyed) {
    let key = IdempotencyKey::of(&number.to_le_bytes());
    let about = CommandId { session: SESSION, number: RequestNumber(number) };
    (KeyHeader::new(key, 0), Keyed::new(CLIENT, about, key, b"get"))
}

fn secret() -> Outcome {
    Outcome::Answer(b"secret".to_vec())
}

fn purged() -> [Outcome; 2] {
    [Outcome::Refused(Refusal::Stale), Outcome::Fault(KEY_PURGED.into())]
}

impl Bench {
    fn new() -> Bench {
        let first = SystemState::new(&genesis(ProtocolName::Pbft, 1));
        let mut state = SystemState { time: Timestamp(1), ..first };
        let config = Config { erasure_ms: 3 * PERIOD_MS, ..Config::default() };
        state
            .sessions
            .open(CLIENT, Opening { nonce: 1, window: 8, fresh: SESSION }, state.place(), &config)
            .unwrap();
        Bench { state, config }
    }

    fn admit(&mut self, number: u64) -> Verdict {
        self.state.sessions.admit(CLIENT, SESSION, RequestNumber(number), self.state.place(), &self.config)
    }

    fn call(&mut self, number: u64) {
        assert_eq!(self.admit(number), Verdict::Run);
        let (Bench { state, config }, (_, keyed)) = (self, keyed(number));
        state.note_change();
        state.idempotency.begin(keyed, KEPT_MS_MAX, config);
        state.idempotency.end(keyed.id().1, &secret(), state.time, config);
        state.sessions.ended(SESSION, RequestNumber(number), &secret(), config);
    }

    /// The outcomes from the session and from the key.
    fn repeat(&mut self, number: u64) -> [Outcome; 2] {
        let (state, (header, keyed)) = (&mut self.state, keyed(number));
        let finding = state.idempotency.find(CLIENT, &header, state.time, &self.config);
        let Resolution::Copy(outcome) = state.idempotency.resolve(&keyed, finding, state.time) else {
            panic!("the key is free");
        };
        [state.sessions.outcome(SESSION, RequestNumber(number)), outcome]
    }

    fn checkpoint_after(&mut self, ms: u64) {
        let state = &mut self.state;
        state.begin_slot(state.slot.next(), &Digest::default(), state.time.plus_ms(ms));
        state.size = StateSize::new(state, 0);
        state.idempotency.seal(state.slot, state.time);
        state.advance_purge(&self.config);
    }

    fn asks(&mut self, need: Need) -> bool {
        self.state.grants_checkpoint(self.state.slot, need, &self.config)
    }
}

#[test]
fn an_order_drops_only_the_replies_that_no_client_repeats_any_more() {
    let mut bench = Bench::new();
    bench.call(2);
    bench.state.purging.order = 7;
    bench.checkpoint_after(0);
    bench.call(1);
    bench.checkpoint_after(bench.config.session_owed_ms() - 1);
    assert_eq!((bench.repeat(2), bench.state.purging.scrubbed.order), ([secret(), secret()], 0));
    (bench.state, _) = Snapshot::new(&bench.state, Vec::new()).read().unwrap();
    bench.checkpoint_after(1);
    assert_eq!(bench.state.purging.scrubbed, Scrubbed { slot: Slot(3), order: 7, order_slot: Slot(3) });
    assert_eq!((bench.repeat(2), bench.admit(2)), (purged(), Verdict::Repeat));
    assert_eq!(bench.repeat(1), [secret(), secret()]);
}

#[test]
fn the_reply_of_a_key_outlasts_one_periodic_purge_and_then_the_service_rests() {
    assert!(Config::default().erasure_ms / 3 >= KEPT_MS_MAX);
    let mut bench = Bench::new();
    bench.call(1);
    bench.checkpoint_after(PERIOD_MS - 1);
    assert_eq!(bench.repeat(1), [secret(), secret()]);
    bench.checkpoint_after(1);
    assert_eq!(bench.repeat(1), [Outcome::Refused(Refusal::Stale), secret()]);
    bench.checkpoint_after(PERIOD_MS);
    assert_eq!((bench.repeat(1), bench.state.purging.due(&bench.config)), (purged(), None));
    assert_eq!(bench.state.purging.scrubbed.order_slot, Slot(0));
}

#[test]
fn many_keys_are_scrubbed_over_several_checkpoints() {
    let mut bench = Bench::new();
    for numbers in [1..20_000, 20_000..20_001] {
        numbers.for_each(|number| bench.call(number));
        bench.checkpoint_after(bench.config.session_owed_ms());
    }
    bench.state.purging.order = 1;
    bench.checkpoint_after(0);
    assert!(bench.state.purging.scrubbed.order == 0 && bench.asks(Need::State));
    bench.checkpoint_after(0);
    assert_eq!([1, 19_999, 20_000].map(|number| bench.repeat(number)), [purged(), purged(), purged()]);
}

#[test]
fn a_faulty_replica_gets_few_checkpoints() {
    let mut bench = Bench::new();
    bench.state.time = Timestamp(IDLE_MS);
    assert!(!bench.asks(Need::State) && !bench.asks(Need::Files));
    bench.state.purging.order = 1;
    bench.checkpoint_after(0);
    assert_eq!((0..1000).filter(|_| bench.asks(Need::Files)).count(), usize::from(PROMPT_CHECKPOINTS));
    bench.state.time = bench.state.time.plus_ms(IDLE_MS);
    assert!(!bench.asks(Need::State) && bench.asks(Need::Files));
}
