//! Changed frames of contacts for a client. It must not panic, and must not accept an answer that the service
//! did not sign.

use std::sync::{Arc, LazyLock};

use smr_client::{Config, ContactId, Effect, Event, Invocation, ProofCheck, Ticket};
use smr_crypto::threshold::ServiceSignature;
use smr_crypto::{Claim, Digest, IdentityKey, Verifier, merkle};
use smr_wire::client::{CommandId, ProofKind};
use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply, ReadRequest};
use smr_wire::frames::ContactFrame;
use smr_wire::reply_keys::{ReplyKeyCertificate, ReplyKeys};
use smr_wire::{
    Call, Epoch, FromContact, Outcome, ReplicaId, Reply, ReplyProof, Request, ServiceId, SessionId, Slot,
    Timestamp, ToContact,
};
use smr_wire_fuzz::{Dice, Encoding, runs};

use crate::alone;
use crate::corpus::Corpus;

/// Number of frames in a normal run.
const EXECUTIONS: u64 = 20_000;

/// Number of frames that one client receives.
const STREAK: usize = 60;

/// Maximum number of effects of one frame: a few for each call.
const EFFECTS_MAX: usize = 5 * STREAK;

static VERIFIER: LazyLock<Arc<Verifier>> = LazyLock::new(|| Arc::new(Verifier::simulated([3; 32])));

static REPLY_KEYS: LazyLock<[IdentityKey; 3]> =
    LazyLock::new(|| [4, 5, 6].map(|seed| IdentityKey::from_seed(&[seed; 32]).known_to(VERIFIER.clone())));

/// The simulated service. Only this file creates its signatures.
struct Service;

impl Service {
    fn sign(statement: &Digest) -> ServiceSignature {
        let mut bytes = [0; 96];
        bytes[..32].copy_from_slice(&Digest::of("SERVICE", &[&statement.0]).0);
        ServiceSignature(bytes)
    }

    fn certificate() -> ReplyKeyCertificate {
        let keys = REPLY_KEYS.iter().map(|key| Some(key.public())).collect();
        let keys =
            ReplyKeys { service: service(), epoch: Epoch(1), write_threshold: 2, read_threshold: 3, keys };
        ReplyKeyCertificate { signature: Service::sign(&keys.statement()), keys }
    }

    /// The three kinds of proof take turns.
    fn reply(request: &Request, about: CommandId, outcome: Outcome) -> ContactFrame {
        let tree = merkle::Tree::new(vec![Reply::leaf(&request.client, &about, &outcome)]);
        let (slot, keys) = (Slot(about.number.0), Service::certificate().keys);
        let block = Reply::block_statement(&keys.service, slot, &tree.root(), 1);
        let branch = |statement: Digest| {
            let signatures =
                (0..).map(ReplicaId).zip(REPLY_KEYS.iter().map(|key| key.sign(&statement))).collect();
            Branch { slot, path: tree.path(0), signatures }
        };
        let proof = match (about.number.0 % 3, &outcome) {
            (0, _) => CosignedProof::Block(branch(ReplyKeys::block_statement(keys.epoch, &block))),
            (1, Outcome::Answer(_)) => {
                let reads = merkle::Tree::new(vec![ReadRequest::of(request).leaf(about.number, &outcome)]);
                CosignedProof::Read(vec![branch(keys.read_statement(slot, &reads.root(), 1))])
            }
            _ => {
                let proof =
                    ReplyProof::Certified { slot, path: tree.path(0), signature: Service::sign(&block) };
                return FromContact::Reply(Reply { about, outcome, proof }).into();
            }
        };
        ContactFrame::Cosigned(CosignedReply { about, outcome, proof })
    }
}

impl ProofCheck for Service {
    fn verify(&self, statement: &Digest, signature: &ServiceSignature) -> bool {
        Service::sign(statement) == *signature
    }

    fn verify_claims(&self, claims: &[Claim]) -> bool {
        VERIFIER.verify_all(claims)
    }
}

fn service() -> ServiceId {
    ServiceId(Digest::of("TEST", &[b"service"]))
}

struct Client {
    invocation: Invocation,
    clock: Timestamp,
    /// Valid replies to the client's requests.
    replies: Vec<ContactFrame>,
    tickets: u64,
    answered: u64,
}

impl Client {
    fn new(seed: u64) -> Client {
        let key = IdentityKey::from_seed(&[1; 32]);
        let mut chance = [0; 32];
        chance[..8].copy_from_slice(&seed.to_le_bytes());
        let invocation = Invocation::new(Config::default(), service(), key, Arc::new(Service), &chance);
        let invocation = invocation.expect("the default settings are valid");
        let mut client =
            Client { invocation, clock: Timestamp(1), replies: Vec::new(), tickets: 0, answered: 0 };
        client.step(Event::Contacts((0..3).map(ContactId).collect()));
        client.step(Event::Start);
        client
    }

    fn call(&mut self) {
        self.tickets += 1;
        let (ticket, command) = (Ticket(self.tickets), self.tickets.to_le_bytes().to_vec());
        self.step(Event::Call { ticket, command });
    }

    fn step(&mut self, event: Event) {
        let mut events = vec![event];
        while let Some(event) = events.pop() {
            let mut effects = Vec::new();
            self.invocation.step(self.clock, [event], &mut effects);
            assert!(effects.len() <= EFFECTS_MAX, "{} effects follow", effects.len());
            for effect in effects {
                match effect {
                    Effect::Connect(contact) => events.extend([
                        Event::Frame { contact, frame: ContactFrame::ReplyKeys(Service::certificate()) },
                        Event::Connected(contact, ProofKind::Certified),
                        Event::Cosigns(contact),
                    ]),
                    Effect::Send { frame: ToContact::Request(request), .. } => self.serve(&request),
                    Effect::Done { ticket, result } => self.done(ticket, result.ok().map(|one| one.outcome)),
                    _ => {}
                }
            }
        }
    }

    /// Answers each command with its own bytes, which are the number of its ticket.
    fn serve(&mut self, request: &Request) {
        let reply = |about, outcome| Service::reply(request, about, outcome);
        match &request.call {
            Call::Open { nonce, .. } => {
                self.replies.push(reply(CommandId::opening(*nonce), Outcome::Opened(SessionId(7))));
            }
            Call::Close { .. } => {}
            call => self.replies.extend(call.commands().map(|(session, command)| {
                let about = CommandId { session, number: command.number };
                reply(about, Outcome::Answer(command.bytes.clone()))
            })),
        }
        assert!(self.replies.len() < 10_000, "the client sends requests without end");
    }

    fn done(&mut self, ticket: Ticket, answer: Option<Vec<u8>>) {
        if let Some(answer) = answer {
            assert!(answer == ticket.0.to_le_bytes(), "{ticket:?} got {answer:02x?}");
            self.answered += 1;
        }
    }
}

#[test]
fn no_frame_makes_a_client_panic_or_accept_an_unsigned_reply() {
    let _alone = alone();
    let corpus = &Corpus::recorded().from_contact;
    let mut dice = Dice::new(runs::seed());
    let mut counted = runs::Counted::new("frames of contacts");
    let (mut read, mut answered) = (0u64, 0u64);
    while counted.executions() < runs::executions(EXECUTIONS) {
        let mut client = Client::new(dice.draw());
        for _ in 0..STREAK {
            client.call();
            let own = dice.pick(&client.replies).map(Encoding::of);
            let encoding = own.as_ref().filter(|_| dice.draw() % 10 < 8);
            let encoding = encoding.or_else(|| dice.pick(corpus)).expect("some").clone();
            let reads = |bytes: &[u8]| smr_wire::decode::<ContactFrame>(bytes, bytes.len()).is_ok();
            // One of eight frames stays unchanged, so that the client makes progress.
            let bytes = match dice.below(8) {
                0 => encoding.bytes().to_vec(),
                _ => encoding.wild(corpus, &mut dice, reads),
            };
            counted.one();
            if let Ok(frame) = smr_wire::decode::<ContactFrame>(&bytes, bytes.len()) {
                read += 1;
                let contact = ContactId(u32::try_from(dice.below(4)).expect("few"));
                client.step(Event::Frame { contact, frame });
            }
            client.clock = client.clock.plus_ms(dice.draw() % 200);
            client.step(Event::Timer);
        }
        answered += client.answered;
    }
    let executions = counted.executions();
    println!("clients: {executions} frames, {read} read, {answered} calls answered");
    assert!(read > executions / 4 && answered > executions / 200, "{read} read, {answered} answered");
}
