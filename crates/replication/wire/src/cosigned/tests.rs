use smr_crypto::threshold::ServiceSignature;
use smr_crypto::{IdentityKey, Verifier};

use super::*;
use crate::frames::{Accepts, ClientFrame, ContactFrame};
use crate::reply_keys::ReplyKeyCertificate;
use crate::{Call, Epoch, FromContact, ServiceId, ToContact, decode, encode};

const SERVICE: ServiceId = ServiceId(Digest([1; 32]));
const LEAF: Digest = Digest([2; 32]);

fn key(signer: u8) -> IdentityKey {
    IdentityKey::from_seed(&[signer; 32])
}

/// Replica 3 has no key yet.
fn certificate(epoch: u32) -> ReplyKeyCertificate {
    let keys = (0..4).map(|signer| (signer < 3).then(|| key(signer).public())).collect();
    let keys =
        ReplyKeys { service: SERVICE, epoch: Epoch(epoch), write_threshold: 2, read_threshold: 3, keys };
    ReplyKeyCertificate { keys, signature: ServiceSignature([0; 96]) }
}

/// Each slot has another tree.
fn branch(slot: u8, signers: &[u8], statement: impl Fn(Slot, &Digest) -> Digest) -> Branch {
    let (tree, slot) = (merkle::Tree::new(vec![LEAF, merkle::leaf(&[slot])]), Slot(slot.into()));
    let sign = |&signer: &u8| (ReplicaId(signer.into()), key(signer).sign(&statement(slot, &tree.root())));
    Branch { slot, path: tree.path(0), signatures: signers.iter().map(sign).collect() }
}

fn block(epoch: u32, signers: &[u8]) -> Branch {
    branch(7, signers, |slot, root| {
        ReplyKeys::block_statement(Epoch(epoch), &Reply::block_statement(&SERVICE, slot, root, 2))
    })
}

fn reads(slot: u8, signers: &[u8]) -> Branch {
    branch(slot, signers, |slot, root| certificate(1).keys.read_statement(slot, root, 2))
}

fn verify(proof: &CosignedProof) -> Result<bool, BadProof> {
    let keys = certificate(1).check(SERVICE, |_, _| true).unwrap();
    Ok(Verifier::new(0).verify_all(&proof.claims(&keys, LEAF, &mut merkle::Climber::default())?))
}

fn request(nonce: u64) -> Request {
    Request::sign(&key(9), SERVICE, Call::Open { nonce, window: 1 })
}

#[test]
fn a_block_takes_f_plus_one_distinct_signers_of_one_certificate() {
    let of = |epoch, signers: &[u8]| verify(&CosignedProof::Block(block(epoch, signers)));
    assert_eq!(of(1, &[2, 0]), Ok(true));
    assert_eq!(of(2, &[2, 0]), Ok(false));
    assert_eq!(of(1, &[2]), Err(BadProof::TooFewSigners));
    assert_eq!(of(1, &[2, 2]), Err(BadProof::RepeatedSigner));
    assert_eq!(of(1, &[2, 3]), Err(BadProof::UnknownSigner));
    assert_eq!(of(1, &[2, 200]), Err(BadProof::UnknownSigner));
}

#[test]
fn a_read_takes_two_f_plus_one_distinct_signers_whose_roots_may_differ() {
    let of = |others: &[u8]| CosignedProof::Read(vec![reads(200, &[0]), reads(7, others), reads(0, &[])]);
    assert_eq!((verify(&of(&[1, 2])), of(&[1, 2]).slot()), (Ok(true), Slot(7)));
    assert_eq!(verify(&of(&[1])), Err(BadProof::TooFewSigners));
    assert_eq!(verify(&of(&[1, 0])), Err(BadProof::RepeatedSigner));
}

#[test]
fn signatures_on_reads_and_on_blocks_do_not_pass_for_each_other() {
    assert_eq!(verify(&CosignedProof::Block(reads(7, &[0, 1]))), Ok(false));
    assert_eq!(verify(&CosignedProof::Read(vec![block(1, &[0, 1, 2])])), Ok(false));
}

#[test]
fn the_leaf_of_a_read_covers_both_the_call_and_its_signature() {
    let mixed = Request { signature: request(2).signature, ..request(1) };
    let leaf = |request| ReadRequest::of(&request).leaf(RequestNumber(1), &Outcome::Answer(Vec::new()));
    assert_eq!(BTreeSet::from([request(1), request(2), mixed].map(leaf)).len(), 3);
}

#[test]
fn a_certificate_needs_the_signature_of_its_service_and_distinct_keys() {
    assert_eq!(certificate(1).check(SERVICE, |_, _| false), None);
    assert_eq!(certificate(1).check(ServiceId(LEAF), |_, _| true), None);
    let mut copied = certificate(1);
    copied.keys.keys[3] = copied.keys.keys[0];
    assert_eq!(copied.check(SERVICE, |_, _| true), None);
}

#[test]
fn frames_read_back_and_those_of_earlier_protocols_keep_their_bytes() {
    let [basic, cosignable] =
        [Accepts::ServiceKey, Accepts::ReplyKeys].map(|it| ClientFrame::request(request(1), it));
    assert_eq!(encode(&basic), encode(&ToContact::Request(request(1))));
    for frame in [basic, cosignable] {
        assert_eq!(decode(&encode(&frame), 1 << 16), Ok(frame));
    }
    let addresses = FromContact::Addresses(Vec::new());
    assert_eq!(encode(&ContactFrame::from(addresses.clone())), encode(&addresses));
    let proof = CosignedProof::Block(block(1, &[0]));
    let reply = CosignedReply { about: CommandId::opening(1), outcome: Outcome::Answer(vec![1]), proof };
    for frame in [addresses.into(), ContactFrame::ReplyKeys(certificate(1)), ContactFrame::Cosigned(reply)] {
        assert_eq!(decode(&encode(&frame), 1 << 16), Ok(frame));
    }
}
