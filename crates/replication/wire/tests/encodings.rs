//! Encodings and signed statements of client messages must not change; `encodings.txt` holds their digests.

use std::path::Path;

use smr_crypto::threshold::{ServiceKey, ServiceSignature};
use smr_crypto::{Digest, IdentityKey, PublicKey, merkle};
use smr_wire::client::{
    CommandId, Contact, Descriptor, EXPIRED, EndpointCertificate, Endpoints, FaultModel, ProofKind,
    TimedCommand, WIRE_VERSION,
};
use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply, ReadRequest};
use smr_wire::frames::{ClientFrame, ContactFrame};
use smr_wire::idempotency::{IdempotencyKey, KEY_REUSED, KEYS_FULL, KeyHeader, freed};
use smr_wire::reply_keys::{ReplyKeyCertificate, ReplyKeys};
use smr_wire::{
    Access, Call, ClientId, Command, Epoch, FromContact, Hint, Outcome, Refusal, ReplicaId, Reply,
    ReplyProof, Request, RequestNumber, ServiceId, SessionId, Slot, Timestamp, ToContact,
};
use smr_wire_fuzz::pins::Pins;

fn hash(bytes: &[u8]) -> String {
    Digest::plain(&[bytes]).to_string()
}

fn service() -> ServiceId {
    ServiceId(Digest::of("PIN", &[b"service"]))
}

#[test]
fn encodings_are_unchanged() {
    let mut pins = Pins::new();
    let key = IdentityKey::from_seed(&[1; 32]);
    let client = ClientId(key.public());
    let command = |number| Command { number: RequestNumber(number), bytes: vec![7; 3] };
    let commands = vec![command(1), command(9)];
    let calls = [
        ("open", Call::Open { nonce: 5, window: 16 }),
        ("commands", Call::Commands { session: SessionId(65_536), access: Access::Ordered, commands }),
    ];
    pins.add("to.hello", &ToContact::Hello { service: service(), version: WIRE_VERSION }, hash);
    for (name, call) in calls {
        // The digest also covers the signature, so it changes with the signed statement.
        pins.add(
            &format!("to.request.{name}"),
            &ToContact::Request(Request::sign(&key, service(), call)),
            hash,
        );
    }

    let about = CommandId { session: SessionId(65_536), number: RequestNumber(9) };
    let tree = merkle::Tree::new((0..3u8).map(|leaf| merkle::leaf(&[leaf])).collect());
    let proof =
        ReplyProof::Certified { slot: Slot(4), path: tree.path(1), signature: ServiceSignature([3; 96]) };
    let refusals = [Refusal::SessionGone, Refusal::Stale, Refusal::TooLarge, Refusal::Full];
    let outcomes =
        [Outcome::Answer(b"answer".to_vec()), Outcome::Opened(SessionId(8)), Outcome::Fault("fault".into())];
    let outcomes = outcomes.into_iter().chain(refusals.map(Outcome::Refused));
    for (place, outcome) in outcomes.enumerate() {
        let leaf = Reply::leaf(&client, &about, &outcome);
        pins.add(&format!("reply.leaf-{place}"), &leaf, hash);
        let reply = Reply { about, outcome, proof: proof.clone() };
        pins.add(&format!("from.reply-{place}"), &FromContact::Reply(reply), hash);
    }
    pins.add("reply.block-statement", &Reply::block_statement(&service(), Slot(4), &tree.root(), 3), hash);

    let hints =
        [Hint::Busy, Hint::NotReady, Hint::TooLarge { bytes_max: 9 }, Hint::Unacceptable("why".into())];
    for (place, hint) in hints.into_iter().enumerate() {
        let about = (place % 2 == 0).then_some(CommandId::opening(3));
        pins.add(&format!("from.hint-{place}"), &FromContact::Hint { about, hint }, hash);
    }

    for model in [FaultModel::Crash, FaultModel::Hybrid, FaultModel::Byzantine] {
        let endpoints = Endpoints {
            service: service(),
            epoch: Epoch(1),
            contacts: vec![Contact { address: "10.0.0.1:7000".into(), key: PublicKey([5; 32]) }],
            model,
            issued: Timestamp(100),
            expires: Timestamp(200),
        };
        pins.add(&format!("endpoints.{model:?}.statement"), &endpoints.statement(), hash);
        let certificate = EndpointCertificate { endpoints, signature: ServiceSignature([4; 96]) };
        let certificate = Some(certificate);
        pins.add(
            &format!("from.welcome.{model:?}"),
            &FromContact::Welcome { version: WIRE_VERSION, certificate },
            hash,
        );
    }
    pins.add("from.welcome.none", &FromContact::Welcome { version: WIRE_VERSION, certificate: None }, hash);
    pins.add("session.opened", &SessionId::opened(Slot(3), 2), hash);

    let descriptor = serde_json::to_vec(&descriptor()).expect("plain");
    pins.add_bytes("descriptor.json", &descriptor, hash);
    let close = Request::sign(&key, service(), Call::Close { session: SessionId(65_536) });
    pins.add("to.request.close", &ToContact::Request(close), hash);
    let timed = TimedCommand { command: command(1), deadline_ms: 30_000 };
    let call =
        Call::TimedCommands { session: SessionId(65_536), access: Access::Ordered, commands: vec![timed] };
    pins.add("to.request.timed", &ToContact::Request(Request::sign(&key, service(), call)), hash);
    let expired = Outcome::Fault(EXPIRED.into());
    pins.add("reply.leaf-expired", &Reply::leaf(&client, &about, &expired), hash);
    let header =
        KeyHeader { key: IdempotencyKey::of(b"one"), deadline_ms: 30_000, kept_ms: 7, replaces: about };
    let keyed = Command { bytes: header.before(b"get k"), ..command(1) };
    pins.add("command.keyed", &TimedCommand::with_key(keyed), hash);
    let [reused, full] = [KEY_REUSED, KEYS_FULL].map(|text| Outcome::Fault(text.into()));
    pins.add("outcomes.keyed", &[reused, full, freed(about)], hash);
    let moved = Contact { address: "replica-1.example.org:7000".into(), key: PublicKey([5; 32]) };
    pins.add("from.addresses", &FromContact::Addresses(vec![moved]), hash);
    add_cosigned(&mut pins, &key, &tree);
    pins.compare(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encodings.txt"));
}

fn descriptor() -> Descriptor {
    Descriptor {
        name: "kv".into(),
        service: service(),
        service_key: ServiceKey([6; 48]),
        endpoints: vec!["10.0.0.1:7000".into()],
        proofs: vec![ProofKind::Certified],
    }
}

#[test]
fn changed_descriptors_are_refused_or_written_back_unchanged() {
    let text = serde_json::to_string(&descriptor()).expect("plain");
    let mut dice = smr_wire_fuzz::Dice::new(smr_wire_fuzz::runs::seed());
    let mut read = 0;
    let mut counted = smr_wire_fuzz::runs::Counted::new("descriptors");
    for _ in 0..smr_wire_fuzz::runs::executions(5_000) {
        counted.one();
        let changed = smr_wire_fuzz::text::change(&text, &text, &mut dice);
        let Ok(descriptor) = serde_json::from_str::<Descriptor>(&changed) else { continue };
        let again = serde_json::to_string(&descriptor).expect("plain");
        assert_eq!(serde_json::from_str::<Descriptor>(&again).ok(), Some(descriptor));
        read += 1;
    }
    assert!(read > 50, "only {read} were read");
}

fn add_cosigned(pins: &mut Pins, key: &IdentityKey, tree: &merkle::Tree) {
    let request = Request::sign(key, service(), Call::Open { nonce: 5, window: 16 });
    let (about, outcome, root) = (CommandId::opening(5), Outcome::Answer(vec![7]), tree.root());
    pins.add("cosigned.read-leaf", &ReadRequest::of(&request).leaf(about.number, &outcome), hash);
    pins.add("to.cosignable", &ClientFrame::Cosignable(request), hash);
    let (epoch, keys) = (Epoch(2), vec![None, Some(key.public())]);
    let keys = ReplyKeys { service: service(), epoch, write_threshold: 2, read_threshold: 3, keys };
    let signed =
        [keys.statement(), ReplyKeys::block_statement(epoch, &root), keys.read_statement(Slot(4), &root, 3)];
    pins.add("cosigned.statements", &signed, hash);
    let certificate = ReplyKeyCertificate { keys, signature: ServiceSignature([3; 96]) };
    pins.add("from.reply-keys", &ContactFrame::ReplyKeys(certificate), hash);
    let branch =
        Branch { slot: Slot(4), path: tree.path(1), signatures: vec![(ReplicaId(1), key.sign(&root))] };
    let proofs = [CosignedProof::Block(branch.clone()), CosignedProof::Read(vec![branch])];
    let frames =
        proofs.map(|proof| ContactFrame::Cosigned(CosignedReply { about, outcome: outcome.clone(), proof }));
    pins.add("from.cosigned", &frames, hash);
}
