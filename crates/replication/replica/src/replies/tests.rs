use super::*;
use smr_crypto::PublicKey;
use smr_wire::reply_keys::ReplyKeys;
use smr_wire::{RequestNumber, SessionId};

fn enough(replicas: usize) -> Enough {
    Enough { agree: replicas, shares: 2 }
}

const SHARE: SignatureShare = SignatureShare([0; 96]);
const DIGEST: Digest = Digest([0; 32]);

#[test]
fn blocks_expire_oldest_first_and_the_latest_bytes_stay() {
    let mut blocks = Blocks::new(100, 1 << 30);
    let large =
        |number| Member { state: MemberState::Ended(Outcome::Answer(vec![0; 5 << 20])), ..member(number) };
    (1..=6).for_each(|slot| drop(blocks.add(Slot(slot), closed(vec![large(slot)]))));
    assert_eq!(blocks.expire(|_, age| age > 1), []);
    assert_eq!(blocks.expire(|members, age| age > 1 && members[0].about.number.0 != 2), [key(1)]);
    assert_eq!((blocks.expire(|_, _| true), blocks.oldest()), (vec![key(2), key(3)], Slot(3)));
}

fn closed(members: Vec<Member>) -> Block {
    Block::close(members, Questions::new())
}

fn member(number: u64) -> Member {
    Member {
        client: ClientId(PublicKey([1; 32])),
        about: CommandId { session: SessionId(1), number: RequestNumber(number) },
        state: MemberState::Ended(Outcome::Answer(vec![1])),
        ran: None,
    }
}

#[test]
fn a_reply_leads_to_the_statement_that_was_signed() {
    let service = ServiceId(Digest::of("TEST", &[]));
    let mut blocks = Blocks::new(16, 1 << 20);
    blocks.add(Slot(3), closed((1..=5).map(member).collect()));
    assert_eq!(blocks.get(Slot(3)).and_then(|b| b.reply(Slot(3), 0)), None, "not signed yet");
    assert!(!blocks.is_proven(Slot(3)));
    let signature = ServiceSignature([7; 96]);
    blocks.prove(Slot(3), BlockProof::Signed(signature));
    assert!(blocks.is_proven(Slot(3)) && !blocks.is_proven(Slot(4)));
    let block = blocks.get(Slot(3)).expect("kept");
    for index in 0..5 {
        let reply = block.reply(Slot(3), index).expect("signed");
        let statement = reply.statement(&service, &member(1).client);
        assert_eq!(statement, Some((block.statement(&service, Slot(3)), signature)));
    }
}

#[test]
fn old_blocks_go_and_the_latest_place_of_a_reply_stays() {
    let mut blocks = Blocks::new(16, 1 << 20);
    blocks.add(Slot(1), closed(vec![member(1), member(2)]));
    blocks.add(Slot(17), closed(vec![member(1)]));
    assert!(blocks.get(Slot(1)).is_none());
    assert_eq!(blocks.find(&key(1)), Some((Slot(17), 0)));
    assert_eq!(blocks.find(&key(2)), None);
}

fn key(number: u64) -> Key {
    (member(number).client, member(number).about)
}

fn with(number: u64, outcome: Outcome) -> Member {
    Member { state: MemberState::Ended(outcome), ..member(number) }
}

#[test]
fn blocks_of_large_replies_go_oldest_first_when_they_are_too_many_bytes() {
    let mut blocks = Blocks::new(1000, 4 << 20);
    for slot in 1..=100 {
        let large = with(slot, Outcome::Answer(vec![0; 1 << 20]));
        let lost = blocks.add(Slot(slot), closed(vec![large]));
        assert_eq!(lost.as_slice(), if slot > 3 { vec![key(slot - 3)] } else { vec![] });
        assert!(blocks.bytes <= 4 << 20);
    }
    let found = (1..=100).filter_map(|number| blocks.find(&key(number))).count();
    assert_eq!((blocks.blocks.len(), found, blocks.oldest()), (3, 3, Slot(97)));
    assert!(!blocks.wants(Slot(97)) && blocks.wants(Slot(98)));
    let huge = with(101, Outcome::Answer(vec![0; 8 << 20]));
    assert_eq!(blocks.add(Slot(101), closed(vec![huge])).len(), 3);
    assert_eq!(blocks.find(&key(101)), Some((Slot(101), 0)), "the last one stays");
}

#[test]
fn blocks_may_fill_their_room_to_the_last_byte() {
    let mut blocks = Blocks::new(1000, 4 * (MEMBER_BYTES + 1));
    let lost: Vec<usize> =
        (1..=5).map(|slot| blocks.add(Slot(slot), closed(vec![member(slot)])).len()).collect();
    assert_eq!(lost, [0, 0, 0, 0, 1]);
}

#[test]
fn a_stale_refusal_does_not_replace_a_stored_reply() {
    let mut blocks = Blocks::new(16, 1 << 20);
    let stale = || with(1, Outcome::Refused(Refusal::Stale));
    blocks.add(Slot(1), closed(vec![member(1)]));
    blocks.add(Slot(2), closed(vec![stale(), member(2)]));
    assert_eq!(blocks.find(&key(1)), Some((Slot(1), 0)));
    let mut waiting = Waiting::default();
    [1, 2].into_iter().for_each(|number| {
        waiting.add(key(number), crate::ConnectionId(1), smr_wire::frames::Accepts::ServiceKey);
    });
    assert_eq!(blocks.answered_by(Slot(2), &waiting).collect::<Vec<_>>(), [key(2)]);
    blocks.add(Slot(17), closed(vec![stale()]));
    assert_eq!(blocks.add(Slot(18), closed(vec![])), [key(2)]);
}

#[test]
fn an_author_of_a_bad_share_is_reported_once_and_then_ignored() {
    let mut shares = Shares::default();
    let statement = Statement::Block(Slot(1));
    for author in 0..3 {
        shares.add(statement, ReplicaId(author), DIGEST, SHARE);
    }
    assert_eq!(shares.begin(statement, Digest::default(), enough(2)).map(|s| s.len()), Some(3));
    assert_eq!(shares.begin(statement, Digest::default(), enough(2)), None, "one at a time");
    assert_eq!(shares.combined(&[ReplicaId(1)]), [ReplicaId(1)]);
    assert_eq!(shares.combined(&[ReplicaId(1)]), []);
    shares.add(statement, ReplicaId(1), DIGEST, SHARE);
    assert_eq!(shares.begin(statement, Digest::default(), enough(2)).map(|s| s.len()), Some(2));
}

#[test]
fn shares_on_old_blocks_and_replaced_certificates_are_dropped() {
    let endpoints = |issued| Statement::Endpoints(Epoch(1), Timestamp(issued));
    let all = [3, 4, 5].map(|slot| Statement::Block(Slot(slot))).into_iter().chain([1, 2, 3].map(endpoints));
    let mut shares = Shares::default();
    all.clone().for_each(|statement| shares.add(statement, ReplicaId(1), DIGEST, SHARE));
    shares.prune(Slot(2));
    assert!(all.clone().all(|statement| shares.of(statement, ReplicaId(1), Digest::default()).is_some()));
    shares.prune(Slot(4));
    shares.prune_certificates(endpoints(0)..endpoints(2));
    let kept: Vec<Statement> =
        all.filter(|statement| shares.of(*statement, ReplicaId(1), Digest::default()).is_some()).collect();
    assert_eq!(kept, [Statement::Block(Slot(5)), endpoints(2), endpoints(3)]);
}

#[test]
fn only_shares_on_the_same_digest_are_combined_and_a_later_digest_replaces_the_first() {
    let (one, other) = (Digest::of("TEST", &[&[1]]), Digest::of("TEST", &[&[2]]));
    let (mut shares, statement) = (Shares::default(), Statement::Block(Slot(1)));
    for (author, digest) in [(0, one), (1, other), (2, one)] {
        shares.add(statement, ReplicaId(author), digest, SHARE);
    }
    assert_eq!(shares.begin(statement, one, enough(3)), None);
    shares.add(statement, ReplicaId(1), one, SHARE);
    assert_eq!(shares.of(statement, ReplicaId(1), other), None);
    assert_eq!(shares.begin(statement, one, enough(3)).map(|shares| shares.len()), Some(3));
}

#[test]
fn the_age_of_a_block_counts_from_its_addition() {
    let mut blocks = Blocks::new(100, 1 << 30);
    blocks.expire(|_, _| true);
    blocks.add(Slot(1), closed(vec![with(1, Outcome::Answer(vec![0; 16 << 20]))]));
    assert_eq!([(); 2].map(|()| blocks.expire(|_, age| age > 1).len()), [0, 1]);
}

#[test]
fn a_signature_can_be_doubted_once_and_only_until_it_is_checked() {
    let mut blocks = Blocks::new(16, 1 << 20);
    let (slots, signed) = ([1, 2].map(Slot), BlockProof::Signed(ServiceSignature([7; 96])));
    for slot in slots {
        blocks.add(slot, closed(vec![member(slot.0)]));
        blocks.prove(slot, signed);
    }
    blocks.check(Slot(2));
    assert_eq!(slots.map(|slot| blocks.is_checked(slot)), [false, true]);
    assert_eq!(
        slots.map(|slot| (blocks.doubt(slot), blocks.is_proven(slot))),
        [(true, false), (false, true)]
    );
    blocks.prove(Slot(1), signed);
    assert!(!blocks.doubt(Slot(1)));
}

#[test]
fn blocks_follow_new_limits_and_list_the_slots_with_replies() {
    let mut blocks = Blocks::new(16, 1 << 20);
    blocks.limit(3, 1 << 20);
    for (slot, members) in (1..).zip([vec![member(1)], vec![member(2)], vec![], vec![member(4)]]) {
        blocks.add(Slot(slot), closed(members));
    }
    assert_eq!(blocks.slots().collect::<Vec<_>>(), [Slot(2), Slot(4)]);
    blocks.give_up(&key(2), Slot(2));
    assert_eq!((blocks.find(&key(2)), blocks.find(&key(4))), (None, Some((Slot(4), 0))));
    (0..2).for_each(|_| blocks.note_awaited(Slot(4)));
    assert_eq!(blocks.get(Slot(4)).map(Block::periods_awaited), Some(2));
}

#[test]
fn a_cosigned_block_gives_replies_with_its_signatures() {
    let keys = ReplyKeys {
        service: ServiceId(Digest::default()),
        epoch: Epoch(1),
        write_threshold: 1,
        read_threshold: 1,
        keys: Vec::new(),
    };
    let certificate = Arc::new(ReplyKeyCertificate { keys, signature: ServiceSignature([7; 96]) });
    let (slot, signatures) = (Slot(1), vec![(ReplicaId(2), Signature([2; 64]))]);
    let mut blocks = Blocks::new(16, 1 << 20);
    blocks.add(slot, closed(vec![member(1), member(2)]));
    assert!(!blocks.blocks[&slot].is_cosigned());
    blocks.cosign(slot, Cosignatures { certificate, signatures: signatures.clone() });
    let block = &blocks.blocks[&slot];
    let (reply, _) = block.cosigned_reply(slot, 1).unwrap();
    let proof = CosignedProof::Block(Branch { slot, path: block.tree.path(1), signatures });
    assert_eq!((block.is_cosigned(), reply.about, reply.proof), (true, key(2).1, proof));
}

#[test]
fn a_replica_agrees_on_one_digest_with_a_share_a_signature_or_neither() {
    let (one, other, signature) = (Digest([1; 32]), Digest([2; 32]), Signature([3; 64]));
    let (mut shares, slot) = (Shares::default(), Slot(1));
    let (statement, all) = (Statement::Block(slot), [0, 1, 2, 3, 4].map(ReplicaId));
    shares.agree(statement, all[0], one);
    shares.cosign(slot, all[1], one, signature);
    shares.cosign(slot, all[2], other, signature);
    all[3..].iter().for_each(|author| shares.add(statement, *author, one, SHARE));
    assert_eq!(all.map(|author| shares.agrees(statement, author, one)), [true, true, false, true, true]);
    assert_eq!(all.map(|author| shares.has(statement, author)), [false, false, false, true, true]);
    assert_eq!(shares.count(statement), 2);
    assert_eq!(shares.signatures(slot, one).collect::<Vec<_>>(), [(all[1], signature)]);
    shares.drop_signature(slot, all[1]);
    assert_eq!(shares.signatures(slot, one).count(), 0);
}

#[test]
fn a_bad_share_of_a_replaced_member_proves_nothing_against_its_successor() {
    let (mut shares, statement, all) =
        (Shares::default(), Statement::Block(Slot(1)), [0, 1, 2].map(ReplicaId));
    all.into_iter().for_each(|author| shares.add(statement, author, DIGEST, SHARE));
    all[1..].iter().for_each(|author| shares.replace(*author));
    assert_eq!(all.map(|author| shares.is_inherited(statement, author)), [false, true, true]);
    shares.begin(statement, Digest::default(), enough(2)).unwrap();
    assert_eq!(shares.combined(&all[..2]), [all[0]]);
    assert_eq!(all.map(|author| shares.has(statement, author)), [false, false, true]);
}

#[test]
fn shares_count_again_once_their_author_is_forgiven_or_the_verdicts_are_forgotten() {
    let (mut shares, statement, both) = (Shares::default(), Statement::Block(Slot(1)), [0, 1].map(ReplicaId));
    let counted = |shares: &mut Shares| {
        both.into_iter().for_each(|author| shares.add(statement, author, DIGEST, SHARE));
        both.map(|author| shares.has(statement, author))
    };
    shares.combined(&both);
    shares.forgive(both[0]);
    assert_eq!(counted(&mut shares), [true, false]);
    shares.forget();
    assert_eq!((shares.count(statement), counted(&mut shares)), (0, [true, true]));
}

#[test]
fn only_an_outcome_of_an_envelope_is_bound_to_its_question() {
    let question = Question { digest: Digest([1; 32]), wants_proof: false };
    let is_bound = |member: Member| {
        Block::close(vec![member.clone()], [(0, question)].into()).root() != closed(vec![member]).root()
    };
    assert!(is_bound(member(1)) && !is_bound(with(1, Outcome::Refused(Refusal::SessionGone))));
}
