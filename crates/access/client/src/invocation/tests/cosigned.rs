//! Replies under reply keys, and the requests that ask for them.

use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply, ReadRequest};
use smr_wire::frames::ContactFrame;
use smr_wire::idempotency::IdempotencyKey;
use smr_wire::reply_keys::{ReplyKeyCertificate, ReplyKeys};
use smr_wire::{Epoch, ReplicaId};

use super::*;

const SLOT: Slot = Slot(5);

fn reply_key(replica: u8) -> IdentityKey {
    IdentityKey::from_seed(&[20 + replica; 32])
}

fn certificate(epoch: Epoch) -> ReplyKeyCertificate {
    let keys = (0..4).map(|replica| Some(reply_key(replica).public())).collect();
    let keys = ReplyKeys { service: service(), epoch, write_threshold: 2, read_threshold: 3, keys };
    ReplyKeyCertificate { signature: Fake::sign(&keys.statement()), keys }
}

fn branch(leaf: Digest, signers: u8, statement: impl Fn(&Digest) -> Digest) -> Branch {
    let tree = merkle::Tree::new(vec![leaf]);
    let sign = |replica: u8| (ReplicaId(replica.into()), reply_key(replica).sign(&statement(&tree.root())));
    Branch { slot: SLOT, path: tree.path(0), signatures: (0..signers).map(sign).collect() }
}

/// The answer "a" from the log.
fn written(request: &Request, number: u64, signers: u8) -> ContactFrame {
    let branch = branch(Reply::leaf(&request.client, &at(number), &answer("a")), signers, |root| {
        ReplyKeys::block_statement(Epoch(1), &Reply::block_statement(&service(), SLOT, root, 1))
    });
    let proof = CosignedProof::Block(branch);
    ContactFrame::Cosigned(CosignedReply { about: at(number), outcome: answer("a"), proof })
}

/// The answer "a" without a slot.
fn read(request: &Request, number: u64, signers: u8) -> ContactFrame {
    let leaf = ReadRequest::of(request).leaf(RequestNumber(number), &answer("a"));
    let branch = branch(leaf, signers, |root| certificate(Epoch(1)).keys.read_statement(SLOT, root, 1));
    let proof = CosignedProof::Read(vec![branch]);
    ContactFrame::Cosigned(CosignedReply { about: at(number), outcome: answer("a"), proof })
}

fn calling(command: &str, accepts: Accepts) -> Event {
    Event::CallWithin { ticket: Ticket(1), header: None, command: command.into(), limit_ms: 2000, accepts }
}

impl Bench {
    /// A client whose only contact has shown the reply keys of epoch 1.
    fn cosigning() -> Bench {
        let mut bench = Bench::timed(Config::default(), 1);
        bench.step([Event::KnowsChannel { contact: A, channel: None }, Event::Cosigns(A)]);
        bench.hear(ContactFrame::ReplyKeys(certificate(Epoch(1))));
        bench
    }

    fn hear(&mut self, frame: ContactFrame) {
        self.step([Event::Frame { contact: A, frame }]);
    }

    /// The requests for commands of one moment.
    fn send(&mut self, commands: &[&str]) -> Vec<Request> {
        self.step(commands.iter().map(|command| calling(command, Accepts::ReplyKeys)));
        self.requests().into_iter().map(|(_, request)| request).collect()
    }

    /// The keys that each request of the last step accepts.
    fn accepted(&self) -> Vec<Accepts> {
        let frame = |(contact, request)| self.client.frame_for(contact, ToContact::Request(request));
        self.requests().into_iter().map(|request| frame(request).into_parts().1).collect()
    }

    fn has_found(&self, lie: Lie) -> bool {
        self.done().is_empty() && self.reports() == [Report::Lie { contact: A, lie }]
    }
}

#[test]
fn a_reply_from_the_log_needs_two_of_four_reply_keys_and_a_read_three() {
    for (reply, threshold) in [written, read].into_iter().zip([2, 3]) {
        let mut bench = Bench::cosigning();
        let request = bench.send(&["get a", "get b"]).remove(0);
        bench.hear(reply(&request, 1, threshold));
        assert_eq!(bench.done(), [(1, certified("a", SLOT.0, 1))]);
        bench.hear(reply(&request, 2, threshold - 1));
        assert!(bench.has_found(Lie::Signature));
    }
}

#[test]
fn reply_keys_count_only_under_the_last_valid_certificate_of_their_channel() {
    let mut bench = Bench::cosigning();
    let request = bench.send(&["put"]).remove(0);
    bench.hear(ContactFrame::ReplyKeys(certificate(Epoch(2))));
    bench.hear(written(&request, 1, 2));
    assert!(bench.has_found(Lie::Signature));

    let (mut bench, mut forged) = (Bench::cosigning(), certificate(Epoch(1)));
    forged.keys.write_threshold = 1;
    bench.hear(ContactFrame::ReplyKeys(forged));
    assert!(bench.has_found(Lie::Signature));
}

#[test]
fn the_next_channel_to_a_contact_may_speak_an_earlier_protocol() {
    let mut bench = Bench::cosigning();
    let request = bench.send(&["put"]).remove(0);
    bench.step([Event::Disconnected { contact: A, why: String::new() }]);
    bench.pass(200);
    assert_eq!(bench.accepted(), [Accepts::ServiceKey]);
    bench.hear(written(&request, 1, 2));
    assert!(bench.has_found(Lie::Unproven));
}

#[test]
fn a_read_is_proven_for_each_copy_of_its_request_that_was_sent() {
    let mut bench = Bench::cosigning();
    let whole = bench.send(&["get a", "get b", "get c"]).remove(0);
    bench.hear(read(&whole, 1, 3));
    bench.pass(600);
    let (_, rest) = bench.requests().remove(0);
    for (number, request) in [(2, whole), (3, rest)] {
        bench.hear(read(&request, number, 3));
        assert_eq!(bench.done(), [(1, certified("a", SLOT.0, number))]);
    }
}

#[test]
fn answers_to_a_request_that_a_contact_could_predict_prove_nothing() {
    for channel in [None, Some(Digest::default())] {
        let mut bench = Bench::cosigning();
        bench.step([Event::KnowsChannel { contact: A, channel }]);
        let Request { client, call, .. } = bench.send(&["get a"]).remove(0);
        bench.hear(read(&Request::unsigned(client, service(), call), 1, 3));
        assert!(bench.has_found(Lie::Signature));
    }
}

#[test]
fn a_late_read_for_an_earlier_call_with_the_same_number_is_no_lie() {
    let mut bench = Bench::cosigning();
    let earlier = bench.send(&["get a"]).remove(0);
    bench.pass(2000);
    let (_, Err(Failure::Unknown(unknown))) = bench.done().remove(0) else { panic!("no reply has come") };
    bench.step([Event::Again { ticket: Ticket(1), unknown: *unknown }]);
    bench.hear(read(&earlier, 1, 3));
    assert_eq!((bench.done(), bench.reports()), (vec![], vec![Report::Surplus(A)]));
}

#[test]
fn a_call_that_needs_the_service_key_has_its_own_request_and_takes_no_other_proof() {
    let (mut bench, needs) = (Bench::cosigning(), [Accepts::ServiceKey, Accepts::ReplyKeys]);
    bench.step(needs.map(|accepts| calling("put", accepts)));
    assert_eq!(bench.accepted(), needs);
    let (_, request) = bench.requests().remove(0);
    bench.hear(written(&request, 1, 2));
    assert_eq!(bench.done(), []);
    bench.certify(A, SLOT.0, &[(at(1), answer("a")), (at(2), answer("a"))]);
    assert_eq!(bench.done().len(), 2);
}

#[test]
fn reads_leave_apart_and_writes_keep_their_order_and_soon_share_a_request() {
    let mut bench = Bench::cosigning();
    for expected in ["g p g c p", "gg p c p", "gg p c p", "gg pcp"] {
        let mut shapes = Vec::new();
        for request in bench.send(&["get a", "put a", "get b", "cas a", "put b"]) {
            let initials = String::from_iter(request.call.contents().map(|command| char::from(command[0])));
            let reply = if initials.starts_with('g') { read } else { written };
            numbers(&request).into_iter().for_each(|number| bench.hear(reply(&request, number, 3)));
            shapes.push(initials);
        }
        assert_eq!(shapes.join(" "), expected);
    }
}

#[test]
fn an_answer_shows_whether_its_command_took_a_slot() {
    for (reply, expected) in [written, read].into_iter().zip([Route::Log, Route::WithoutSlot]) {
        let mut bench = Bench::cosigning();
        let request = bench.send(&["get a"]).remove(0);
        bench.hear(reply(&request, 1, 3));
        assert_eq!(bench.client.take_routed(Ticket(1)).map(|(.., route)| route), Some(expected));
    }
}

#[test]
fn acknowledgements_are_no_verbs_and_share_a_request() {
    let mut bench = Bench::cosigning();
    let commands = [b"a", b"b"].map(|key| KeyHeader::acknowledging().before(key));
    bench.step(commands.map(|command| Event::Call { ticket: Ticket(1), command }));
    assert_eq!(bench.requests().len(), 1);
}

#[test]
fn a_path_that_does_not_fit_its_tree_is_a_lie() {
    let mut bench = Bench::cosigning();
    let request = bench.send(&["put"]).remove(0);
    let ContactFrame::Cosigned(mut reply) = written(&request, 1, 2) else { unreachable!() };
    let CosignedProof::Block(branch) = &mut reply.proof else { unreachable!() };
    branch.path.siblings.push(Digest::default());
    bench.hear(ContactFrame::Cosigned(reply));
    assert!(bench.has_found(Lie::Path));
}

#[test]
fn a_channel_of_an_earlier_protocol_brings_no_reply_keys_and_nothing_under_them() {
    let request = Bench::cosigning().send(&["put"]).remove(0);
    for frame in [ContactFrame::ReplyKeys(certificate(Epoch(1))), written(&request, 1, 2)] {
        let mut bench = Bench::timed(Config::default(), 1);
        bench.hear(frame);
        assert!(bench.has_found(Lie::Unproven));
    }
}

#[test]
fn a_command_that_is_asked_for_again_may_need_the_service_key() {
    let (mut bench, accepts) = (Bench::cosigning(), Accepts::ServiceKey);
    bench.step([Event::AgainWithin {
        ticket: Ticket(1),
        unknown: unknown(SESSION, 5),
        limit_ms: 2000,
        accepts,
    }]);
    assert_eq!(bench.accepted(), [accepts]);
}

#[test]
fn commands_with_a_header_are_separated_by_their_verbs() {
    let (mut bench, header) = (Bench::cosigning(), KeyHeader::new(IdempotencyKey::of(b"a"), 0));
    let commands = [b"get a", b"put a"].map(|command| header.before(command));
    bench.step(commands.map(|command| Event::Call { ticket: Ticket(1), command }));
    assert_eq!(bench.requests().len(), 2);
}
