//! A whole replica behind a gateway that does not follow the rules.

use smr_exec::{HostCommand, LateOutcome};
use smr_replica::NewPolicy;
use smr_replica::orders::time::SetTime;
use smr_wire::idempotency::{IdempotencyKey, KEY_REUSED, freed_by};
use smr_wire::web::{
    Bound, Content, Denial, Envelope, Identity, LIFE_MS_MAX, Once, Reason, Sealed, Sender, Standing, Visitor,
    sign_in_nonce,
};
use smr_wire::{ReplyProof, ServiceId};
use smr_wire_fuzz::{Dice, Encoding, runs};

use super::*;
use crate::common::{ADMINISTRATOR, key, provider};

/// The seeds of the keys of two browsers.
const ANN: u8 = 70;
const BOB: u8 = 71;

struct Gateway {
    bench: Bench,
    service: ServiceId,
    session: SessionId,
    number: u64,
}

impl Gateway {
    /// Both users have signed in.
    fn new(config: Config) -> Gateway {
        let mut bench = Bench::under(ProtocolName::Paxos, config);
        let (service, administrator) = (bench.replica.group().service, key(ADMINISTRATOR));
        let rights = Rights { order: 1, clients: Some([(bench.client.public(), Right::Relay)].into()) };
        bench.handle(Event::Order(NewRights::sign(&administrator, service, rights).into()));
        let policy = Some(provider::policy(provider::keys(&[1])));
        bench.handle(Event::Order(NewPolicy::sign(&administrator, service, 1, policy).into()));
        let mut gateway = Gateway { session: bench.open(), bench, service, number: 0 };
        for user in [ANN, BOB] {
            let sealed = gateway.envelope(user, Content::SignIn(gateway.token(user))).seal(&key(user));
            assert!(matches!(gateway.relay(&sealed), Outcome::Answer(_)));
        }
        gateway
    }

    fn token(&self, user: u8) -> String {
        let nonce = sign_in_nonce(self.service, key(user).public());
        provider::token(1, &provider::claims(&user.to_string(), &nonce, self.bench.clock))
    }

    fn envelope(&self, user: u8, content: Content) -> Envelope {
        let (sender, nonce) = (Sender::Login(key(user).public()), u128::from(self.number).to_le_bytes());
        let not_after = self.bench.clock.plus_ms(60_000);
        Envelope { service: self.service, sender, nonce, not_after, wants_proof: true, content }
    }

    fn call(&self, user: u8, once: Option<Once>, command: &str) -> Sealed {
        self.envelope(user, Content::Call { once, command: command.into() }).seal(&key(user))
    }

    fn send(&mut self, bytes: Vec<u8>) -> Option<Reply> {
        self.number += 1;
        let commands = vec![Command { number: RequestNumber(self.number), bytes }];
        self.bench.ask(Call::Commands { session: self.session, access: Access::Ordered, commands });
        self.bench.replies.pop()
    }

    /// Whether a browser takes the reply for the answer to its envelope.
    fn proves(&self, reply: &Reply, sealed: &Sealed) -> bool {
        let Reply { outcome, proof, .. } = reply.clone();
        let (_, key) = self.bench.replica.group_key().expect("there is a key");
        Bound { question: sealed.envelope.digest(), outcome, proof }.verify(&self.service, &key.service_key)
    }

    fn relay(&mut self, sealed: &Sealed) -> Outcome {
        let reply = self.send(sealed.command()).expect("a reply");
        assert!(self.proves(&reply, sealed), "{reply:?}");
        reply.outcome
    }

    fn denial(&mut self, sealed: &Sealed) -> Option<Reason> {
        Denial::of(&self.relay(sealed)).map(|denial| denial.reason)
    }

    /// Sends a command, and returns its slot, which has yet to end.
    fn hold(&mut self, bytes: Vec<u8>) -> SlotWork {
        self.bench.held = Some(VecDeque::new());
        self.send(bytes);
        self.bench.held.take().and_then(|mut held| held.pop_front()).expect("a slot")
    }

    fn end(&mut self, slot: Slot, own: Option<CommandOutcome>, late: Vec<LateOutcome>) {
        self.bench.handle(Event::Executed {
            slot,
            outcomes: vec![own],
            late,
            results: vec![],
            words: vec![],
            end: None,
        });
    }

    fn runs(&self) -> u64 {
        self.bench.replica.system().commands
    }
}

fn once(key: &str) -> Once {
    Once { key: IdempotencyKey::of(key.as_bytes()), kept_until: Some(Timestamp(0)), replaces: None }
}

fn user(seed: u8) -> Visitor {
    Visitor::new(Identity::Subject { issuer: provider::ISSUER.into(), subject: seed.to_string() })
}

#[test]
fn the_host_gets_the_signer_as_the_caller_and_only_a_call_with_a_key_may_write() {
    let mut gateway = Gateway::new(Config::default());
    let (relay, claimed) = (Visitor::new(Identity::Relay), user(ANN).before(b"pay"));
    let pay = gateway.call(ANN, Some(once("a")), "pay");
    let own = Envelope { sender: Sender::Client, ..pay.envelope.clone() }.unsigned();
    for (bytes, visitor, command, may_write) in [
        (pay.command(), user(ANN), &b"pay"[..], true),
        (gateway.call(BOB, None, "pay").command(), user(BOB), b"pay", false),
        (own.command(), relay.clone(), b"pay", false),
        (claimed.clone(), relay, &claimed, false),
    ] {
        let work = gateway.hold(bytes);
        assert_eq!(work.commands, [HostCommand::of_visitor(&visitor, command)]);
        assert_eq!(work.rules.readers.is_empty(), may_write);
        gateway.end(work.slot, Some(CommandOutcome::Answer(Vec::new())), Vec::new());
    }
}

#[test]
fn a_payment_runs_once_however_long_the_gateway_repeats_it_and_keys_belong_to_their_users() {
    let mut gateway = Gateway::new(Config::default());
    let pay = gateway.call(ANN, Some(once("a")), "pay");
    let paid = gateway.relay(&pay);
    assert_eq!(gateway.relay(&gateway.call(ANN, Some(once("a")), "pay")), paid);
    assert_eq!(
        gateway.relay(&gateway.call(ANN, Some(once("a")), "other")),
        Outcome::Fault(KEY_REUSED.into())
    );
    assert_ne!(gateway.relay(&gateway.call(BOB, Some(once("a")), "pay")), paid);
    gateway.bench.clock = Timestamp(pay.envelope.not_after.0 - 1);
    assert_eq!(gateway.relay(&pay), paid);
    gateway.bench.handle(Event::TakeCheckpoint);
    while gateway.bench.stable.is_empty() {
        gateway.send(
            Envelope { wants_proof: false, ..gateway.envelope(ANN, Content::Status) }
                .seal(&key(ANN))
                .command(),
        );
    }
    assert_eq!(gateway.relay(&pay), paid);
    gateway.bench.clock = pay.envelope.not_after;
    assert_eq!((gateway.denial(&pay), gateway.runs()), (Some(Reason::Clock), 2));
}

#[test]
fn no_envelope_becomes_valid_again_when_the_time_is_set_back() {
    let mut gateway = Gateway::new(Config::default());
    let (right, anonymous) = (gateway.bench.clock, Sender::Anonymous(key(ANN).public()));
    let pay = |gateway: &Gateway, name, time: Timestamp| {
        let envelope = gateway.call(ANN, Some(once(name)), "pay").envelope;
        Envelope { sender: anonymous, not_after: time.plus_ms(60_000), ..envelope }.seal(&key(ANN))
    };
    let first = pay(&gateway, "a", right);
    assert_eq!(gateway.denial(&first), None);
    gateway.bench.clock = right.plus_ms(3_600_000);
    assert_eq!(gateway.denial(&first), Some(Reason::Clock));
    gateway.bench.clock = right.plus_ms(1);
    gateway.bench.handle(Event::Order(SetTime::sign(&key(ADMINISTRATOR), gateway.service, 1, right).into()));
    assert!(gateway.bench.replica.system().time < first.envelope.not_after);
    gateway.bench.ask(Call::Open { nonce: 2, window: 64 });
    let Outcome::Opened(session) = gateway.bench.replies.pop().unwrap().outcome else { panic!("no session") };
    gateway.session = session;
    assert_eq!(gateway.denial(&first), Some(Reason::Clock));
    let status = Envelope { sender: anonymous, ..gateway.envelope(ANN, Content::Status) }.seal(&key(ANN));
    let Outcome::Answer(standing) = gateway.relay(&status) else { panic!("no standing") };
    let Standing { time, .. } = borsh::from_slice(&standing).unwrap();
    assert_eq!((gateway.denial(&pay(&gateway, "b", time)), gateway.runs()), (None, 2));
}

#[test]
fn denials_are_proven_and_run_nothing() {
    let mut gateway = Gateway::new(Config::default());
    let Sealed { envelope, signature } = gateway.call(ANN, Some(once("a")), "pay");
    let late = gateway.bench.clock.plus_ms(LIFE_MS_MAX + 1);
    let (ann, bob) = (key(ANN), Sender::Login(key(BOB).public()));
    for (sealed, reason) in [
        (Sealed { signature, envelope: Envelope { sender: bob, ..envelope.clone() } }, Reason::Invalid),
        (envelope.clone().unsigned(), Reason::Invalid),
        (Envelope { service: ServiceId(envelope.digest()), ..envelope.clone() }.seal(&ann), Reason::Invalid),
        (Envelope { not_after: late, ..envelope.clone() }.seal(&ann), Reason::Clock),
        (Envelope { sender: Sender::ApiKey(ann.public()), ..envelope.clone() }.seal(&ann), Reason::SignedOut),
        (gateway.envelope(72, Content::SignIn(gateway.token(ANN))).seal(&key(72)), Reason::Token),
        (gateway.envelope(72, Content::SignInAsBearer(gateway.token(ANN))).seal(&key(72)), Reason::Token),
        (gateway.call(72, None, "look"), Reason::SignedOut),
    ] {
        assert_eq!(gateway.denial(&sealed), Some(reason), "{sealed:?}");
    }
    gateway.relay(&gateway.envelope(ANN, Content::SignOut).seal(&ann));
    assert_eq!((gateway.denial(&envelope.seal(&ann)), gateway.runs()), (Some(Reason::SignedOut), 0));
}

#[test]
fn a_number_that_is_used_again_binds_no_answer_to_another_question() {
    let mut gateway = Gateway::new(Config::default());
    let [first, second] = [ANN, BOB].map(|user| gateway.call(user, None, "balance"));
    let slot = gateway.hold(first.command()).slot;
    gateway.number -= 1;
    gateway.bench.held = Some(VecDeque::new());
    gateway.send(second.command());
    gateway.end(slot, Some(CommandOutcome::Answer(b"7".to_vec())), Vec::new());
    gateway.bench.execute_held();
    gateway.number -= 1;
    let reply = gateway.send(second.command()).expect("the stored reply");
    assert_eq!(
        (gateway.proves(&reply, &first), gateway.proves(&reply, &second), gateway.runs()),
        (true, false, 1)
    );
}

#[test]
fn a_command_that_waits_keeps_its_question_and_only_its_signer_can_replace_it() {
    let mut gateway = Gateway::new(Config::default());
    let pay = gateway.call(ANN, Some(once("a")), "pay");
    let slot = gateway.hold(pay.command()).slot;
    gateway.end(slot, None, Vec::new());
    assert_eq!(gateway.denial(&pay), Some(Reason::Later));
    let waking = gateway.hold(b"x".to_vec()).slot;
    let expired = LateOutcome { slot, position: 0, outcome: CommandOutcome::Fault(CommandFault::Expired) };
    gateway.end(waking, Some(CommandOutcome::Answer(Vec::new())), vec![expired]);
    assert!(gateway.bench.replies.iter().any(|reply| gateway.proves(reply, &pay)));
    let replaces = freed_by(&gateway.relay(&pay));
    let again = gateway.call(ANN, Some(Once { replaces, ..once("a") }), "pay");
    assert_eq!(gateway.denial(&Sealed { signature: pay.signature, ..again.clone() }), Some(Reason::Invalid));
    let paid = Outcome::Answer(user(ANN).before(b"pay"));
    assert!([&again, &again, &pay].iter().all(|sealed| gateway.relay(sealed) == paid) && gateway.runs() == 3);
}

#[test]
fn anonymous_callers_share_one_room_for_keys_and_replies_are_signed_only_on_demand() {
    let mut gateway = Gateway::new(Config { idempotency_bytes_max: 64 << 10, ..Config::default() });
    let full = (100..200).position(|seed| {
        let (sender, envelope) =
            (Sender::Anonymous(key(seed).public()), gateway.call(seed, Some(once("a")), "x").envelope);
        let reply =
            gateway.send(Envelope { sender, wants_proof: false, ..envelope }.seal(&key(seed)).command());
        let Some(Reply { outcome, proof: ReplyProof::Channel { .. }, .. }) = reply else {
            panic!("{reply:?}")
        };
        Denial::of(&outcome).is_some_and(|denial| denial.reason == Reason::Limit)
    });
    assert_eq!((full, gateway.runs()), (Some(32), 32));
    assert!(matches!(gateway.relay(&gateway.call(ANN, Some(once("a")), "pay")), Outcome::Answer(_)));
}

#[test]
fn large_replies_count_against_their_user_at_once_and_an_anonymous_key_is_brief() {
    let mut gateway = Gateway::new(Config::default());
    gateway.bench.reply_bytes = (400 << 10) / user(ANN).before(b"x").len();
    let repeats = [(ANN, "a"), (ANN, "b"), (ANN, "c"), (BOB, "a")].map(|(user, key)| {
        let call = gateway.call(user, Some(once(key)), "x");
        assert_eq!(gateway.denial(&call), None);
        gateway.denial(&call)
    });
    assert_eq!(repeats, [None, None, Some(Reason::Lost), None]);
    let lasting = Once { kept_until: Some(gateway.bench.clock.plus_ms(3_600_000)), ..once("d") };
    let (sender, call) = (Sender::Anonymous(key(ANN).public()), gateway.call(ANN, Some(lasting), "x"));
    assert_eq!(gateway.denial(&Envelope { sender, ..call.envelope }.seal(&key(ANN))), Some(Reason::Invalid));
}

#[test]
fn a_wait_beyond_the_quota_frees_its_key() {
    let mut gateway = Gateway::new(Config::default());
    let pay = gateway.call(ANN, Some(once("a")), "pay");
    let slot = gateway.hold(pay.command()).slot;
    gateway.end(slot, Some(CommandOutcome::Fault(smr_scheduler::Fault::TooManyWaiting.into())), Vec::new());
    assert!(freed_by(&gateway.relay(&pay)).is_some());
}

#[test]
fn no_fuzzed_envelope_runs_as_a_user() {
    let mut gateway = Gateway::new(Config::default());
    let pay = Content::Call { once: Some(once("a")), command: b"pay".to_vec() };
    let valid = [pay, Content::SignIn(gateway.token(ANN)), Content::SignOut]
        .map(|content| Envelope { wants_proof: false, ..gateway.envelope(ANN, content) }.seal(&key(ANN)));
    let (encodings, command) = (valid.each_ref().map(Encoding::of), valid[0].command());
    let mark = command.strip_suffix(encodings[0].bytes()).expect("it ends with the envelope");
    let (mut dice, mut counted) = (Dice::new(runs::seed()), runs::Counted::new("envelopes"));
    for _ in 0..runs::executions(2_000) {
        let read = |bytes: &[u8]| Sealed::of(&[mark, bytes].concat());
        let bytes = encodings[dice.below(3)].wild(&encodings, &mut dice, |bytes| read(bytes).is_some());
        let sealed = read(&bytes);
        assert!(
            sealed.iter().all(|sealed| smr_wire::encode(sealed) == bytes),
            "one envelope has one encoding"
        );
        if sealed.as_ref().is_none_or(|sealed| !valid.contains(sealed) && sealed.claim().is_some()) {
            match gateway.send([mark, &bytes].concat()).expect("a reply").outcome {
                Outcome::Answer(echo) => assert!(Visitor::split(Identity::Relay.id(), &echo).0.is_some()),
                other => assert!(Denial::of(&other).is_some() || sealed.is_none(), "{other:?}"),
            }
        }
        counted.one();
    }
}
