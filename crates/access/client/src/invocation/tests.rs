mod contacts;
mod cosigned;
mod deadlines;
mod distance;
mod keyed;
mod sessions;

use super::*;
use crate::outcome::{Certified, Lie};
use smr_crypto::threshold::ServiceSignature;
use smr_crypto::{Digest, Verifier, merkle};
use smr_wire::client::{EXPIRED, FromContact, NO_RIGHTS, ProofKind, READS_ONLY, SESSION_KEPT_MS, STATE_FULL};
use smr_wire::stream::Push;
use smr_wire::{Hint, Outcome, Refusal, Reply, ReplyProof, Slot};

/// Stands for the key of the service: a signature is a digest that only this file computes.
struct Fake;

impl Fake {
    fn sign(statement: &Digest) -> ServiceSignature {
        let mut bytes = [0; 96];
        bytes[..32].copy_from_slice(&Digest::of("FAKE", &[&statement.0]).0);
        ServiceSignature(bytes)
    }
}

impl ProofCheck for Fake {
    fn verify(&self, statement: &Digest, signature: &ServiceSignature) -> bool {
        Fake::sign(statement) == *signature
    }
}

fn service() -> ServiceId {
    ServiceId(Digest::of("TEST", &[b"service"]))
}

/// The replies of a block, with valid proofs.
fn block(client: ClientId, slot: u64, outcomes: &[(CommandId, Outcome)]) -> Vec<FromContact> {
    let leaves = outcomes.iter().map(|(about, outcome)| Reply::leaf(&client, about, outcome)).collect();
    let tree = merkle::Tree::new(leaves);
    let count = u32::try_from(outcomes.len()).unwrap();
    let signature = Fake::sign(&Reply::block_statement(&service(), Slot(slot), &tree.root(), count));
    let reply = |(at, (about, outcome)): (usize, &(CommandId, Outcome))| {
        let proof = ReplyProof::Certified { slot: Slot(slot), path: tree.path(at), signature };
        FromContact::Reply(Reply { about: *about, outcome: outcome.clone(), proof })
    };
    outcomes.iter().enumerate().map(reply).collect()
}

const SESSION: SessionId = SessionId(77);
const A: ContactId = ContactId(0);

fn at(number: u64) -> CommandId {
    CommandId { session: SESSION, number: RequestNumber(number) }
}

fn answer(text: &str) -> Outcome {
    Outcome::Answer(text.as_bytes().to_vec())
}

fn call(ticket: u64) -> Event {
    Event::Call { ticket: Ticket(ticket), command: vec![u8::try_from(ticket).unwrap()] }
}

/// A client with its clock, and the effects of its last step.
struct Bench {
    client: Invocation,
    clock: u64,
    armed: Option<u64>,
    effects: Vec<Effect>,
    /// The proof that replies need, according to the certificates of the contacts.
    proof: ProofKind,
    /// Whether the contacts read deadlines.
    timed: bool,
}

impl Bench {
    fn new(config: Config, contacts: u32) -> Bench {
        let key = IdentityKey::from_seed(&[1; 32]);
        let client = Invocation::new(config, service(), key, Arc::new(Fake), &[9; 32]).unwrap();
        let mut bench = Bench {
            client,
            clock: 1000,
            armed: None,
            effects: vec![],
            proof: ProofKind::Certified,
            timed: false,
        };
        bench.step([Event::Contacts((0..contacts).map(ContactId).collect())]);
        bench
    }

    /// A client with an open session. Contacts connect when asked.
    fn open(config: Config, contacts: u32) -> Bench {
        Bench::new(config, contacts).with_session()
    }

    /// The same with contacts that read deadlines.
    fn timed(config: Config, contacts: u32) -> Bench {
        Bench { timed: true, ..Bench::new(config, contacts) }.with_session()
    }

    fn with_session(self) -> Bench {
        let mut bench = self;
        bench.step([Event::Start]);
        bench.connect_all();
        let about = bench.requests().last().map(|(_, request)| opening(request)).unwrap();
        bench.certify(bench.asked(), 1, &[(about, Outcome::Opened(SESSION))]);
        assert_eq!(bench.reports(), [Report::Opened(SESSION)]);
        bench
    }

    fn step(&mut self, events: impl IntoIterator<Item = Event>) -> &[Effect] {
        self.effects.clear();
        self.client.step(Timestamp(self.clock), events, &mut self.effects);
        for effect in &self.effects {
            if let Effect::Arm { at } = effect {
                self.armed = Some(at.0);
            }
        }
        &self.effects
    }

    /// Connects every channel that the client asks for, and keeps the effects of that.
    fn connect_all(&mut self) {
        loop {
            let wanted = self.effects.iter().find_map(|effect| match effect {
                Effect::Connect(contact) => Some(*contact),
                _ => None,
            });
            let Some(contact) = wanted else { return };
            let mut before = std::mem::take(&mut self.effects);
            before.retain(|effect| *effect != Effect::Connect(contact));
            if self.timed {
                self.step([Event::ReadsDeadlines(contact)]);
            }
            self.step([Event::Connected(contact, self.proof)]);
            before.append(&mut self.effects);
            self.effects = before;
        }
    }

    /// Advances the clock to the armed timer, and fires it.
    fn tick(&mut self) {
        let armed = self.armed.take().unwrap();
        self.clock = self.clock.max(armed);
        self.step([Event::Timer]);
    }

    /// Advances the clock by `ms` with all timers and connections, and collects the effects.
    fn pass(&mut self, ms: u64) {
        let end = self.clock + ms;
        let mut all = Vec::new();
        while self.armed.is_some_and(|at| at <= end) {
            self.tick();
            self.connect_all();
            all.append(&mut self.effects);
        }
        self.clock = end;
        self.effects = all;
    }

    fn certify(&mut self, contact: ContactId, slot: u64, outcomes: &[(CommandId, Outcome)]) {
        let frames = block(self.client.client(), slot, outcomes);
        self.say(contact, frames);
    }

    fn say(&mut self, contact: ContactId, frames: Vec<FromContact>) {
        self.step(frames.into_iter().map(|frame| Event::Frame { contact, frame: frame.into() }));
    }

    fn requests(&self) -> Vec<(ContactId, Request)> {
        let sent = self.effects.iter().filter_map(|effect| match effect {
            Effect::Send { contact, frame: ToContact::Request(request) } => Some((*contact, request.clone())),
            _ => None,
        });
        sent.collect()
    }

    /// The contact that has the oldest request.
    fn asked(&self) -> ContactId {
        self.client.exchanges.values().next().unwrap().contact.unwrap()
    }

    /// Results of calls, with the proofs replaced as by [`certified`].
    fn done(&self) -> Vec<(u64, Result<Certified, Failure>)> {
        let done = self.effects.iter().filter_map(|effect| match effect {
            Effect::Done { ticket, result } => Some((ticket.0, result.clone())),
            _ => None,
        });
        done.collect()
    }

    fn reports(&self) -> Vec<Report> {
        let reports = self.effects.iter().filter_map(|effect| match effect {
            Effect::Report(report) => Some(report.clone()),
            _ => None,
        });
        reports.collect()
    }
}

fn opening(request: &Request) -> CommandId {
    match &request.call {
        Call::Open { nonce, .. } => CommandId::opening(*nonce),
        _ => panic!("not an opening: {request:?}"),
    }
}

fn numbers(request: &Request) -> Vec<u64> {
    let numbers: Vec<u64> = request.call.commands().map(|(_, command)| command.number.0).collect();
    assert!(!numbers.is_empty(), "no commands: {request:?}");
    numbers
}

fn certified(text: &str, slot: u64, number: u64) -> Result<Certified, Failure> {
    Ok(Certified { outcome: text.as_bytes().to_vec(), slot: Slot(slot), number: RequestNumber(number) })
}

/// A command with an unknown outcome, from an earlier run of this client.
fn unknown(session: SessionId, number: u64) -> Unknown {
    Unknown { session, number: RequestNumber(number), command: vec![1], last: None }
}

#[test]
fn an_answer_comes_with_the_proof_that_was_verified() {
    let mut bench = Bench::open(Config::default(), 1);
    bench.step([call(1)]);
    let frames = block(bench.client.client(), 5, &[(at(1), answer("a"))]);
    bench.say(bench.asked(), frames.clone());
    let FromContact::Reply(reply) = &frames[0] else { panic!("a block has replies") };
    assert_eq!(bench.client.take_proof(Ticket(1)), Some((SESSION, reply.proof.clone())));
}

#[test]
fn commands_of_one_moment_travel_under_one_signature() {
    let mut bench = Bench::open(Config::default(), 4);
    bench.step([call(1), call(2), call(3)]);
    let requests = bench.requests();
    assert_eq!(requests.len(), 1);
    assert_eq!(requests[0].1.check(service(), &Verifier::new(1)), Ok(()));
    assert_eq!(numbers(&requests[0].1), [1, 2, 3]);
    bench.step([call(4)]);
    assert_eq!(numbers(&bench.requests()[0].1), [4]);
}

#[test]
fn replies_in_any_order_settle_each_call_once() {
    let mut bench = Bench::open(Config::default(), 4);
    bench.step([call(1), call(2)]);
    let contact = bench.asked();
    let frames = block(bench.client.client(), 5, &[(at(1), answer("a")), (at(2), answer("b"))]);
    bench.say(contact, vec![frames[1].clone(), frames[0].clone(), frames[1].clone()]);
    assert_eq!(bench.done(), [(2, certified("b", 5, 2)), (1, certified("a", 5, 1))]);
    assert_eq!(bench.reports(), [Report::Surplus(contact)]);
    assert!(bench.client.is_idle());
}

#[test]
fn under_crash_faults_the_channel_of_a_contact_is_proof_enough() {
    let mut bench = Bench::new(Config::default(), 2);
    bench.proof = ProofKind::Channel;
    bench.step([Event::Start]);
    bench.connect_all();
    let said = |about, outcome| {
        FromContact::Reply(Reply { about, outcome, proof: ReplyProof::Channel { slot: Slot(3) } })
    };
    let about = bench.requests().last().map(|(_, request)| opening(request)).unwrap();
    bench.say(bench.asked(), vec![said(about, Outcome::Opened(SESSION))]);
    assert_eq!(bench.reports(), [Report::Opened(SESSION)]);
    bench.step([call(1)]);
    bench.say(bench.asked(), vec![said(at(1), answer("a"))]);
    assert_eq!(bench.done(), [(1, certified("a", 3, 1))]);
}

#[test]
fn calls_before_the_session_is_open_wait_for_it() {
    let mut bench = Bench::new(Config::default(), 1);
    bench.step([call(1), call(2)]);
    assert_eq!(bench.effects[0], Effect::Connect(A));
    bench.connect_all();
    let about = opening(&bench.requests()[0].1);
    bench.certify(A, 3, &[(about, Outcome::Opened(SESSION))]);
    assert_eq!(numbers(&bench.requests()[0].1), [1, 2]);
}

/// A change that a Byzantine contact makes to a valid reply.
type Tamper = fn(&mut Reply);

fn parts(reply: &mut Reply) -> (&mut Slot, &mut merkle::Path, &mut ServiceSignature) {
    let ReplyProof::Certified { slot, path, signature } = &mut reply.proof else { panic!("made so above") };
    (slot, path, signature)
}

#[test]
fn an_altered_reply_is_refused_and_the_request_goes_to_another_contact() {
    let tampers: [(Tamper, Lie); 8] = [
        (|reply| reply.outcome = answer("forged"), Lie::Signature),
        (|reply| reply.about = at(2), Lie::Signature),
        (|reply| reply.about = at(3), Lie::NeverAsked),
        (|reply| reply.about = at(9), Lie::NeverAsked),
        (|reply| parts(reply).1.siblings.clear(), Lie::Path),
        (|reply| parts(reply).2.0[3] ^= 1, Lie::Signature),
        (|reply| *parts(reply).0 = Slot(6), Lie::Signature),
        (|reply| reply.proof = ReplyProof::Channel { slot: Slot(5) }, Lie::Unproven),
    ];
    for (tamper, lie) in tampers {
        let mut bench = Bench::open(Config::default(), 4);
        bench.step([call(1), call(2)]);
        let liar = bench.asked();
        let mut frames = block(bench.client.client(), 5, &[(at(1), answer("a")), (at(2), answer("b"))]);
        let FromContact::Reply(reply) = &mut frames[0] else { unreachable!() };
        tamper(reply);
        bench.say(liar, vec![frames[0].clone()]);
        assert_eq!(bench.reports(), [Report::Lie { contact: liar, lie }]);
        assert!(bench.effects.contains(&Effect::Disconnect(liar)));
        bench.connect_all();
        let requests = bench.requests();
        assert_eq!(numbers(&requests[0].1), [1, 2]);
        assert_ne!(requests[0].0, liar);
        bench.certify(liar, 5, &[(at(1), answer("late"))]);
        assert_eq!(bench.done(), [], "replies of a faulty contact are ignored");
        bench.certify(requests[0].0, 5, &[(at(1), answer("a"))]);
        assert_eq!(bench.done(), [(1, certified("a", 5, 1))]);
    }
}

#[test]
fn a_signed_reply_of_the_wrong_kind_is_refused() {
    let mut bench = Bench::open(Config::default(), 2);
    bench.step([call(1)]);
    let contact = bench.asked();
    bench.certify(contact, 5, &[(at(1), Outcome::Opened(SessionId(9)))]);
    assert_eq!(bench.reports(), [Report::Lie { contact, lie: Lie::Kind }]);
}

#[test]
fn numbers_stay_within_the_window_of_the_oldest_that_is_asked() {
    let mut bench = Bench::open(Config { window: 3, ..Config::default() }, 1);
    bench.step((1..=6).map(call));
    assert_eq!(numbers(&bench.requests()[0].1), [1, 2, 3]);
    bench.certify(A, 5, &[(at(2), answer("")), (at(3), answer(""))]);
    assert_eq!(bench.requests(), [], "1 would fall below the service's floor");
    bench.certify(A, 6, &[(at(1), answer(""))]);
    assert_eq!(numbers(&bench.requests()[0].1), [4, 5, 6]);
}

#[test]
fn requests_keep_their_limits_and_the_queue_its_own() {
    let config = Config {
        request_bytes_max: 1024,
        calls_waiting_max: 4,
        waiting_bytes_max: 1024,
        ..Config::default()
    };
    let bytes_max = exchange::command_bytes_max(&config);
    let mut bench = Bench::open(config, 1);
    let sized = |ticket, bytes| Event::Call { ticket: Ticket(ticket), command: vec![0; bytes] };
    let small = (2..=5).map(|ticket| sized(ticket, 0));
    bench.step([sized(1, bytes_max)].into_iter().chain(small).chain([sized(6, bytes_max + 1)]));
    let requests = bench.requests();
    assert_eq!(
        requests.iter().map(|(_, request)| numbers(request)).collect::<Vec<_>>(),
        [vec![1], vec![2, 3, 4]]
    );
    assert!(requests.iter().all(|(_, request)| smr_wire::encode(request).len() <= 1024));
    assert_eq!(
        bench.done(),
        [
            (5, Err(Failure::Overloaded { waiting: 4, bytes: bytes_max as u64 })),
            (6, Err(Failure::TooLarge { bytes: bytes_max as u64 + 1, bytes_max: bytes_max as u64 })),
        ]
    );
    bench.step([sized(7, bytes_max)]);
    assert_eq!(numbers(&bench.requests()[0].1), [5], "what has a number waits no more");
}

#[test]
fn a_call_that_is_given_up_leaves_as_much_room_as_it_took() {
    let config =
        Config { request_bytes_max: 1024, waiting_bytes_max: 1024, deadline_ms: 100, ..Config::default() };
    let mut bench = Bench::new(config, 0);
    let sized = |ticket, bytes| Event::Call { ticket: Ticket(ticket), command: vec![0; bytes] };
    bench.step([sized(1, 600)]);
    bench.clock += 50;
    bench.step([sized(2, 300)]);
    bench.clock += 50;
    bench.step([Event::Timer]);
    assert_eq!(bench.done().len(), 1);
    bench.step([sized(3, 700), sized(4, 100)]);
    assert_eq!(bench.done(), [(4, Err(Failure::Overloaded { waiting: 2, bytes: 1000 }))]);
}

/// A service behind contacts that lose, delay, repeat and falsify replies, as the seed decides.
struct Unreliable {
    chance: Chance,
    slot: u64,
}

impl Unreliable {
    fn reply(&mut self, client: ClientId, request: &Request) -> Vec<FromContact> {
        assert_eq!(request.check(service(), &Verifier::new(1)), Ok(()));
        self.slot += 1;
        let outcomes: Vec<(CommandId, Outcome)> = match &request.call {
            Call::Open { nonce, .. } => vec![(CommandId::opening(*nonce), Outcome::Opened(SESSION))],
            Call::Close { .. } => return Vec::new(),
            call => call
                .commands()
                .map(|(session, command)| {
                    let about = CommandId { session, number: command.number };
                    (about, Outcome::Answer(command.bytes.clone()))
                })
                .collect(),
        };
        let mut frames = block(client, self.slot, &outcomes);
        match self.chance.below(6) {
            0 => frames.clear(),
            1 => frames.extend(frames.clone()),
            2 => {
                if let Some(FromContact::Reply(reply)) = frames.first_mut() {
                    reply.outcome = answer("false");
                }
            }
            3 => frames = vec![FromContact::Hint { about: None, hint: Hint::NotReady }],
            _ => frames.reverse(),
        }
        frames
    }
}

#[test]
fn a_call_ends_once_and_with_its_own_answer_despite_faulty_contacts() {
    for seed in 0..150u8 {
        let config = Config { window: 4, avoid_ms: 300, ..Config::default() };
        let mut bench = Bench::new(config, 3);
        let mut world = Unreliable { chance: Chance::new(&[seed; 32]), slot: 0 };
        let (mut done, mut called) = (BTreeMap::new(), 0u64);
        for _ in 0..4000 {
            if called < 20 && world.chance.below(3) == 0 {
                called += 1;
                bench.step([call(called)]);
            } else if bench.armed.is_some() {
                bench.tick();
            }
            let mut effects = std::mem::take(&mut bench.effects);
            while !effects.is_empty() {
                let effect = effects.remove(0);
                let events: Vec<Event> = match effect {
                    Effect::Connect(contact) if world.chance.below(4) == 0 => {
                        vec![Event::Disconnected { contact, why: "refused".into() }]
                    }
                    Effect::Connect(contact) => vec![Event::Connected(contact, ProofKind::Certified)],
                    Effect::Send { contact, frame: ToContact::Request(request) } => {
                        bench.clock += world.chance.below(50);
                        let frames = world.reply(bench.client.client(), &request);
                        frames
                            .into_iter()
                            .map(|frame| Event::Frame { contact, frame: frame.into() })
                            .collect()
                    }
                    Effect::Done { ticket, result } => {
                        assert!(done.insert(ticket.0, result).is_none(), "{ticket:?} is done twice");
                        continue;
                    }
                    _ => continue,
                };
                bench.step(events);
                effects.append(&mut bench.effects);
            }
            if done.len() == 20 {
                break;
            }
        }
        assert_eq!(done.len(), 20, "seed {seed}: some calls never end");
        for (ticket, result) in done {
            match result {
                Ok(certified) => assert_eq!(u64::from(certified.outcome[0]), ticket),
                Err(failure) => assert!(matches!(failure, Failure::Unknown(_)), "{failure}"),
            }
        }
        assert!(bench.client.is_idle() && bench.client.asked.is_empty() && bench.client.exchanges.is_empty());
    }
}

#[test]
fn a_client_learns_for_certain_what_it_may_not_do() {
    let refused = |why: &'static str| [(1, Err(Failure::Forbidden { why }))];
    let paused = format!("{}any reason", smr_wire::client::TRY_LATER);
    let exact = [NO_RIGHTS, READS_ONLY, STATE_FULL].map(|why| (why, why));
    for (text, why) in exact.into_iter().chain([(paused.as_str(), crate::UNAVAILABLE)]) {
        let mut bench = Bench::open(Config::default(), 1);
        bench.step([call(1)]);
        bench.certify(bench.asked(), 5, &[(at(1), Outcome::Fault(text.into()))]);
        assert_eq!(bench.done(), refused(why));
    }
    // Without a session, the command is never sent.
    let mut bench = Bench::new(Config::default(), 1);
    bench.step([Event::Start, call(1)]);
    bench.connect_all();
    let about = bench.requests().last().map(|(_, request)| opening(request)).unwrap();
    bench.certify(bench.asked(), 1, &[(about, Outcome::Fault(NO_RIGHTS.into()))]);
    assert_eq!(bench.done(), refused(NO_RIGHTS));
    assert!(!Failure::Forbidden { why: NO_RIGHTS }.may_have_executed());
}

#[test]
fn a_step_takes_plain_events() {
    let (mut bench, mut effects) = (Bench::new(Config::default(), 1), Vec::new());
    bench.client.step(Timestamp(bench.clock), [call(1)], &mut effects);
    assert_eq!(effects[0], Effect::Connect(A));
}

#[test]
fn stale_reads_leave_one_in_a_request_and_one_window_at_a_time() {
    let mut bench = Bench::new(Config { window: 3, ..Config::default() }, 1);
    bench.client = bench.client.for_stale_reads();
    bench.step((1..=5).map(call));
    bench.connect_all();
    let sent: Vec<Vec<u64>> = bench.requests().iter().map(|(_, request)| numbers(request)).collect();
    assert_eq!(sent, [[1], [2], [3]]);
}

#[test]
fn a_push_under_the_service_key_is_verified_and_handed_over() {
    let mut bench = Bench::open(Config::default(), 1);
    let push = Push { stream: "news".into(), events: Vec::new(), last: 7 };
    let pushed = (Push::about(Slot(5)), Outcome::Answer(borsh::to_vec(&push).unwrap()));
    bench.say(A, block(Push::CLIENT, 5, &[pushed]));
    assert_eq!(bench.client.take_pushes(), [push]);
}
