use super::*;
use smr_consensus::checkpoint::Checkpoint;

const ME: ReplicaId = ReplicaId(0);

/// A state with `count` chunks.
fn state(count: u32) -> Snapshot {
    let chunks: Vec<Chunk> = (0..count).map(|index| Chunk::new(index.to_le_bytes().to_vec())).collect();
    Snapshot::of_sections(Section::of_all(&chunks))
}

fn offer(slot: u64, state: &Snapshot) -> Offer {
    let checkpoint = Checkpoint { slot: Slot(slot), digest: state.digest() };
    let certificate = CheckpointCertificate { checkpoint, votes: Vec::new() };
    Offer { certificate, count: state.count(), root: state.root() }
}

/// A transfer of `state` from three peers.
fn begun(state: &Snapshot) -> Transfer {
    let mut transfer = Transfer::default();
    assert!(transfer.want(Slot(3)) && !transfer.want(Slot(3)));
    let first = transfer.seek(ME, 4, 1, Slot(3));
    assert!(matches!(first[..], [(ReplicaId(1), PeerMessage::StateQuery { begun: None, .. })]));
    assert!(!transfer.offered(ReplicaId(2), Slot(3), offer(8, state)), "was not asked");
    assert!(transfer.offered(ReplicaId(1), Slot(3), offer(8, state)));
    let others = transfer.seek(ME, 4, 1, Slot(3));
    let asks = |(_, message): &(_, PeerMessage)| {
        matches!(message, PeerMessage::StateQuery { begun: Some(Slot(8)), .. })
    };
    assert!(others.iter().all(asks) && others.len() == 2);
    for peer in [2, 3].map(ReplicaId) {
        assert!(!transfer.offered(peer, Slot(3), offer(8, state)), "no new goal");
    }
    transfer
}

/// Lets the transfer handle the answer of a correct peer.
fn answer(state: &Snapshot, transfer: &mut Transfer, from: ReplicaId, query: &PeerMessage) -> bool {
    match query {
        PeerMessage::LeavesQuery { slot, block } => {
            let (leaves, path) = state.leaves(*block).unwrap();
            transfer.received_leaves(from, *slot, leaves, &path)
        }
        PeerMessage::ListsQuery { slot, sections } => transfer.received_lists(
            from,
            *slot,
            sections.iter().map(|section| list(state, *section)).collect(),
        ),
        PeerMessage::ChunksQuery { slot, places } => {
            let chunk = |place: &u32| (*place, state.chunk(*place).unwrap().clone());
            transfer.received(from, *slot, places.iter().map(chunk).collect())
        }
        other => panic!("{other:?}"),
    }
}

fn list(state: &Snapshot, section: u32) -> (u32, Vec<Digest>) {
    (section, state.sections()[section as usize].chunks().iter().map(Chunk::digest).collect())
}

/// Answers all questions until the next ones ask for chunks.
fn named(state: &Snapshot, transfer: &mut Transfer) -> Vec<(ReplicaId, PeerMessage)> {
    loop {
        while transfer.has_to_look() {
            transfer.look_at_hand();
        }
        let asks = transfer.ask();
        if asks.iter().all(|(_, ask)| matches!(ask, PeerMessage::ChunksQuery { .. })) {
            return asks;
        }
        for (peer, query) in asks {
            assert!(answer(state, transfer, peer, &query));
        }
    }
}

#[test]
fn all_sources_are_asked_at_once_and_the_state_is_the_certified_one() {
    let state = state(5000);
    let mut transfer = begun(&state);
    let (mut asked, mut done) = (BTreeMap::new(), None);
    while done.is_none() {
        let asks = transfer.ask();
        assert!(!asks.is_empty(), "it stands still at {:?}", transfer.progress());
        for (peer, query) in asks {
            *asked.entry(peer).or_insert(0) += 1;
            assert!(answer(&state, &mut transfer, peer, &query));
        }
        done = transfer.complete();
    }
    let (certificate, fetched) = done.unwrap();
    assert_eq!((certificate.checkpoint.slot, fetched.digest()), (Slot(8), state.digest()));
    assert!(asked.len() == 3 && asked.values().all(|count| *count > 20), "{asked:?}");
}

#[test]
fn own_valid_chunks_are_not_fetched() {
    let state = state(1000);
    let mut transfer = begun(&state);
    // The last local section has other chunks, and some of the right ones.
    let mut sections = state.sections().to_vec();
    let last: Vec<Chunk> = sections.pop().unwrap().chunks()[..30].to_vec();
    sections.push(Section::new(&[vec![Chunk::new(b"of no use".to_vec())], last].concat()));
    transfer.has_at_hand(&sections);
    let asks = named(&state, &mut transfer);
    assert_eq!(transfer.progress(), Some((15, 16)));
    let [(_, PeerMessage::ChunksQuery { places, .. })] = &asks[..] else { panic!("ten chunks") };
    assert_eq!(*places, (990..1000).collect::<Vec<u32>>());
}

#[test]
fn a_wrong_answer_is_refused_and_another_source_is_asked() {
    let sections = [3, 1].map(|count| state(count).sections()[0].clone());
    let state = Snapshot::of_sections(sections.to_vec());
    let mut transfer = begun(&state);
    let [(faulty, PeerMessage::LeavesQuery { slot, .. })] = transfer.ask()[..] else { panic!("leaves") };
    let (mut leaves, path) = state.leaves(0).unwrap();
    leaves.swap(0, 1);
    assert!(!transfer.received_leaves(ReplicaId(0), slot, leaves.clone(), &path), "was not asked");
    assert!(!transfer.received_leaves(faulty, slot, leaves, &path));
    assert!(
        !transfer.received(ReplicaId(2), slot, vec![(0, Chunk::new(vec![0; 4]))]),
        "the digests of its section are unknown"
    );
    let [(other, query)] = &transfer.ask()[..] else { panic!("the leaves, from another source") };
    assert_ne!(*other, faulty);
    assert!(answer(&state, &mut transfer, *other, query));
    let [(honest, PeerMessage::ListsQuery { .. })] = transfer.ask()[..] else { panic!("lists") };
    for lie in [Vec::new(), vec![Digest::default(); 3], vec![Digest::default(); 1 << 20]] {
        let mut transfer = transfer.clone();
        assert!(!transfer.received_lists(honest, slot, vec![(0, lie), (9, Vec::new())]));
        assert!(!transfer.sources.contains_key(&honest), "found lying");
    }
    assert!(transfer.received_lists(honest, slot, vec![list(&state, 0), list(&state, 1)]));
    let [(faulty, PeerMessage::ChunksQuery { slot, .. })] = transfer.ask()[..] else { panic!("chunks") };
    assert!(!transfer.received(
        faulty,
        slot,
        vec![(1, Chunk::new(b"a lie".to_vec())), (7, Chunk::new(Vec::new()))]
    ));
    let [(other, PeerMessage::ChunksQuery { ref places, .. })] = transfer.ask()[..] else { panic!("chunks") };
    assert_eq!((other == faulty, places.as_slice()), (false, [0, 1, 2, 64].as_slice()));
    let right = || vec![(1, state.chunk(1).unwrap().clone())];
    assert!(transfer.received(other, slot, right()));
    assert!(!transfer.received(other, slot, right()), "again");
}

#[test]
fn a_source_that_is_silent_for_a_period_is_replaced() {
    let state = state(3);
    let mut transfer = begun(&state);
    let [(silent, _)] = transfer.ask()[..] else { panic!("leaves") };
    transfer.period_passed(2);
    assert_eq!(transfer.ask(), [], "it may have been asked just before");
    transfer.period_passed(2);
    let [(other, PeerMessage::LeavesQuery { .. })] = transfer.ask()[..] else { panic!("leaves") };
    assert_ne!(other, silent);
}

#[test]
fn chunks_that_an_answer_left_out_are_requested_again() {
    let state = state(100);
    let mut transfer = begun(&state);
    let asks = named(&state, &mut transfer);
    let [(peer, PeerMessage::ChunksQuery { slot, .. }), (_, PeerMessage::ChunksQuery { .. })] = asks[..]
    else {
        panic!("{asks:?}")
    };
    assert!(transfer.received(peer, slot, vec![(0, state.chunk(0).unwrap().clone())]));
    let [(_, PeerMessage::ChunksQuery { places, .. })] = &transfer.ask()[..] else { panic!("the rest") };
    assert_eq!(*places, (1..64).collect::<Vec<u32>>());
}

#[test]
fn a_source_that_answers_slowly_does_not_delay_the_end() {
    let state = state(64);
    let mut transfer = begun(&state);
    let mut asks = named(&state, &mut transfer);
    let (mut asked, mut slow) = (0, None);
    while transfer.complete().is_none() {
        asks.extend(transfer.ask());
        for (peer, query) in std::mem::take(&mut asks) {
            asked += 1;
            match query {
                // The first source sends only one chunk for each question.
                PeerMessage::ChunksQuery { slot, places } if *slow.get_or_insert(peer) == peer => {
                    let chunk = state.chunk(places[0]).unwrap().clone();
                    assert!(transfer.received(peer, slot, vec![(places[0], chunk)]));
                }
                query => assert!(answer(&state, &mut transfer, peer, &query)),
            }
        }
    }
    assert_eq!(asked, 2, "the rest is asked of another one");
}

#[test]
fn a_state_that_only_one_serves_is_given_up_for_a_newer_one_and_nothing_is_lost() {
    let (old, new) = (state(10), state(12));
    let mut transfer = Transfer::default();
    transfer.want(Slot(3));
    transfer.seek(ME, 4, 1, Slot(3));
    assert!(transfer.offered(ReplicaId(1), Slot(3), offer(8, &old)));
    for (peer, query) in named(&old, &mut transfer) {
        answer(&old, &mut transfer, peer, &query);
    }
    transfer.goal.as_mut().unwrap().missing += 1;
    transfer.period_passed(2);
    assert!(transfer.goal.is_some(), "there is nothing better");
    assert!(!transfer.offered(ReplicaId(2), Slot(3), offer(9, &new)), "not yet");
    transfer.period_passed(2);
    let [(next, _)] = transfer.seek(ME, 4, 1, Slot(3))[..] else { panic!("one is asked") };
    assert_eq!(next, ReplicaId(2));
    assert!(transfer.offered(next, Slot(3), offer(9, &new)));
    let asks = named(&new, &mut transfer);
    let [(_, PeerMessage::ChunksQuery { places, .. })] = &asks[..] else { panic!("what is new") };
    assert_eq!(*places, [10, 11]);
}

#[test]
fn a_new_transfer_reuses_fetched_chunks_that_are_still_valid() {
    let (old, new) = (state(10), state(12));
    let mut transfer = begun(&old);
    let [(peer, PeerMessage::ChunksQuery { slot, .. })] = named(&old, &mut transfer)[..] else {
        panic!("chunks")
    };
    let chunk = |place: u32| (place, old.chunk(place).unwrap().clone());
    assert!(transfer.received(peer, slot, (0..7).map(chunk).collect()));
    let Part::Listed { chunks, .. } = &mut transfer.goal.as_mut().unwrap().sections[0] else {
        panic!("three are missing")
    };
    chunks[2] = chunks[2].as_ref().map(|chunk| chunk.flipped(1));
    transfer.begin_again(Slot(9));
    assert_eq!((transfer.progress(), transfer.wanted()), (None, Some(Slot(9))));
    let [(next, _)] = transfer.seek(ME, 4, 1, Slot(8))[..] else { panic!("one is asked") };
    assert!(transfer.offered(next, Slot(8), offer(9, &new)));
    let asks = named(&new, &mut transfer);
    let [(_, PeerMessage::ChunksQuery { places, .. })] = &asks[..] else { panic!("what is missing") };
    assert_eq!(*places, [7, 8, 9, 10, 11, 2], "the bad one is found last");
}

#[test]
fn a_new_goal_does_not_hash_the_own_state_again() {
    let state = state(640);
    let mut transfer = begun(&state);
    transfer.has_at_hand(state.sections());
    let offered_again = |transfer: &mut Transfer, slot| {
        let [(source, _)] = transfer.seek(ME, 4, 1, Slot(3))[..] else { panic!("one is asked") };
        assert!(transfer.offered(source, Slot(3), offer(slot, &state)));
        let [(peer, ref query)] = transfer.ask()[..] else { panic!("leaves") };
        assert!(answer(&state, transfer, peer, query));
    };
    let [(peer, ref query)] = transfer.ask()[..] else { panic!("leaves") };
    assert!(answer(&state, &mut transfer, peer, query) && transfer.has_to_look());
    transfer.look_at_hand();
    assert_eq!(transfer.progress(), Some((10, 10)));
    transfer.give_up();
    offered_again(&mut transfer, 9);
    assert_eq!((transfer.progress(), transfer.has_to_look()), (Some((10, 10)), false));

    transfer.begin_again(Slot(4));
    offered_again(&mut transfer, 10);
    assert!(transfer.has_to_look(), "memory may have failed since");
}

#[test]
fn an_offer_of_no_use_is_not_taken_up() {
    let state = state(1);
    let mut transfer = Transfer::default();
    assert!(!transfer.offered(ReplicaId(1), Slot(7), offer(8, &state)), "nothing wanted");
    transfer.want(Slot(8));
    let [(source, _)] = transfer.seek(ME, 4, 1, Slot(8))[..] else { panic!("one is asked") };
    assert!(!transfer.offered(source, Slot(8), offer(8, &state)), "not above what we have");
    let none = Offer { count: 0, ..offer(9, &state) };
    assert!(!transfer.offered(source, Slot(8), none), "no chunks");
    transfer.finish();
    transfer.want(Slot(8));
    let [(next, _)] = transfer.seek(ME, 4, 1, Slot(8))[..] else { panic!("one is asked") };
    assert_ne!(next, source, "the next one's turn");
}

#[test]
fn the_first_of_several_asked_peers_to_offer_a_state_serves_it() {
    let state = state(1);
    let mut transfer = Transfer::default();
    transfer.want(Slot(3));
    let asked = |transfer: &mut Transfer| -> Vec<ReplicaId> {
        transfer.seek(ME, 4, 2, Slot(3)).into_iter().map(|(peer, _)| peer).collect()
    };
    assert_eq!(asked(&mut transfer), [1, 2].map(ReplicaId));
    assert_eq!(asked(&mut transfer), [3, 1].map(ReplicaId), "the next ones in turn");
    assert!(!transfer.offered(ReplicaId(2), Slot(3), offer(8, &state)), "was not asked this time");
    assert!(transfer.offered(ReplicaId(1), Slot(3), offer(8, &state)), "need not wait for 3");
}

#[test]
fn a_peer_that_is_first_to_offer_a_state_and_does_not_serve_it_holds_up_only_once() {
    let state = state(1);
    let mut transfer = Transfer::default();
    transfer.want(Slot(3));
    let (silent, other) = (ReplicaId(1), ReplicaId(2));
    assert_eq!(transfer.seek(ME, 3, 2, Slot(3)).len(), 2);
    assert!(transfer.offered(silent, Slot(3), offer(8, &state)));
    assert_eq!(transfer.ask().len(), 1);
    transfer.period_passed(2);
    transfer.period_passed(2);
    let asked: Vec<ReplicaId> = transfer.seek(ME, 3, 2, Slot(3)).into_iter().map(|(peer, _)| peer).collect();
    assert_eq!(asked, [other]);
    assert!(!transfer.offered(silent, Slot(3), offer(8, &state)));
    assert!(transfer.offered(other, Slot(3), offer(9, &state)));
}
