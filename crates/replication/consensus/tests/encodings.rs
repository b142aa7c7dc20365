//! Pins the encodings of consensus messages, records and signed statements. See `encodings.txt`.

use std::path::Path;
use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::consents::Consents;
use smr_consensus::lanes::beginning::{self, Beginning, Ground, ViewCertificate};
use smr_consensus::lanes::schedule::Exclusion;
use smr_consensus::lanes::{self, Endorsement, Message as Lanes};
use smr_consensus::pbft::{Decision, Message as Pbft, NewView, PrefixProof, ViewChange};
use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
use smr_consensus::record::{Results, Seal, Vote};
use smr_consensus::registry::{Began, Ground as Allowed, PROTOCOLS, Proof};
use smr_consensus::sync::SyncMessage;
use smr_consensus::trusted_core::{Item, Register, Scope};
use smr_consensus::view_change_votes::ViewChangeVote;
use smr_consensus::{Batch, Entry, EntryBody, Group, LocalReplica, Message, Record, SystemEntry, Written};
use smr_crypto::{Digest, IdentityKey, Verifier};
use smr_wire::client::FaultModel;
use smr_wire::{Call, ConfigurationNumber, ReplicaId, Request, ServiceId, Slot, Timestamp, View};
use smr_wire_fuzz::pins::Pins;

fn hash(bytes: &[u8]) -> String {
    Digest::plain(&[bytes]).to_string()
}

fn members() -> Vec<LocalReplica> {
    let keys: Vec<_> = (1..=4).map(|seed| Arc::new(IdentityKey::from_seed(&[seed; 32]))).collect();
    let group = Arc::new(Group {
        service: ServiceId(Digest::of("PIN", &[b"service"])),
        configuration: ConfigurationNumber(0),
        model: FaultModel::Byzantine,
        faults: 1,
        keys: keys.iter().map(|key| key.public()).collect(),
        incarnations: Vec::new(),
        opening: None,
    });
    let local = |(index, key)| {
        LocalReplica::new(group.clone(), ReplicaId::at(index), key, Arc::new(Verifier::new(0)))
    };
    keys.into_iter().enumerate().map(local).collect()
}

#[test]
fn encodings_are_unchanged() {
    let mut pins = Pins::new();
    let members = members();
    let (local, group) = (&members[0], &members[0].group);
    let call = Call::Open { nonce: 5, window: 8 };
    let client =
        Entry::new(EntryBody::Client(Request::sign(&IdentityKey::from_seed(&[9; 32]), group.service, call)));
    let system = Entry::new(EntryBody::System(SystemEntry::sign(local, vec![1, 2, 3])));
    let entries = vec![client, system];
    let batch = Batch::new(Timestamp(77), entries.clone());
    entries.iter().enumerate().for_each(|(place, entry)| {
        pins.add(&format!("entry-{place}"), entry, hash);
        pins.add(&format!("entry-{place}.digest"), &entry.digest(), hash);
    });
    pins.add("batch", &batch, hash);
    pins.add("batch.digest", &batch.digest(), hash);
    pins.add("batch.nil.digest", &Batch::nil().digest(), hash);

    let votes = |statement: &Digest| -> Vec<_> {
        members[..3].iter().map(|local| (local.me, local.sign(statement))).collect()
    };
    let ballot = |phase| Ballot { phase, view: View(2), slot: Slot(3), digest: batch.digest() };
    let certificate = |phase| {
        let ballot = ballot(phase);
        QuorumCertificate { ballot, votes: votes(&ballot.statement(group)) }
    };
    let checkpoint = Checkpoint { slot: Slot(2), digest: Digest::of("PIN", &[b"state"]) };
    let stable = CheckpointCertificate { checkpoint, votes: votes(&checkpoint.statement(group)) };
    let proof = PrefixProof { checkpoint: Some(stable.clone()), commits: vec![certificate(Phase::Commit)] };
    let change = |local: &LocalReplica| {
        ViewChange::sign(local, View(4), Slot(3), proof.clone(), vec![certificate(Phase::Prepare)])
    };
    let prepare = ballot(Phase::Prepare);
    let signature = local.sign(&prepare.statement(group));
    let decision = Decision { batch: batch.clone(), certificate: certificate(Phase::Commit) };
    let messages = [
        ("forward", Pbft::SyncMessage(SyncMessage::Forward(entries))),
        ("proposal", Pbft::Proposal { view: View(2), slot: Slot(3), batch: batch.clone(), signature }),
        ("vote.prepare", Pbft::Vote { ballot: prepare, signature }),
        ("vote.commit", Pbft::Vote { ballot: ballot(Phase::Commit), signature }),
        (
            "suspects",
            Pbft::SyncMessage(SyncMessage::ViewChangeVotes(
                members.iter().map(|local| ViewChangeVote::sign(local, View(4))).collect(),
            )),
        ),
        ("view-change", Pbft::ViewChange(change(local))),
        ("new-view", Pbft::NewView(NewView::sign(local, View(4), members[..3].iter().map(change).collect()))),
        (
            "status",
            Pbft::SyncMessage(SyncMessage::Status { view: View(2), installed: true, decided: Slot(3) }),
        ),
        ("fetch", Pbft::SyncMessage(SyncMessage::Fetch { after: Slot(3) })),
        ("decided", Pbft::SyncMessage(SyncMessage::Decided(vec![decision]))),
        ("pruned", Pbft::SyncMessage(SyncMessage::Pruned(stable.clone()))),
        ("fetch-body", Pbft::SyncMessage(SyncMessage::FetchBody { slot: Slot(3), digest: batch.digest() })),
        ("body", Pbft::SyncMessage(SyncMessage::Body { slot: Slot(3), batch: batch.clone() })),
        ("resigns", Pbft::SyncMessage(SyncMessage::Resigns(View(2)))),
        ("misses", Pbft::SyncMessage(SyncMessage::Misses(ReplicaId(2)))),
        ("consents", Pbft::SyncMessage(SyncMessage::Consents(Consents::sign(&members[1], View(2))))),
    ];
    for (name, message) in messages {
        pins.add(&format!("pbft.{name}"), &Message::Pbft(message), hash);
    }
    let vote = Vote { ballot: prepare, batch: batch.clone(), ground: Allowed::Pbft(()) };
    let new_view = NewView::sign(local, View(4), members[..3].iter().map(change).collect());
    let records = [
        (
            "entered",
            Record::Entered { view: View(4), view_votes: vec![ViewChangeVote::sign(local, View(4))] },
        ),
        ("begins", Record::Begins(View(4))),
        ("began", Record::Began(Began::Pbft(new_view))),
        ("voted", Record::Voted(Box::new(vote))),
        ("prepared", Record::Prepared(certificate(Phase::Prepare))),
        ("held", Record::Held { slot: Slot(3), batch: batch.clone() }),
        (
            "ceased",
            Record::Sealed(Seal {
                configuration: ConfigurationNumber(2),
                slot: Slot(3),
                order: Some(batch.digest()),
            }),
        ),
        ("proposes-ahead", Record::ProposesAhead(View(4))),
        ("reached", Record::Reached(Slot(3))),
        (
            "executed",
            Record::Executed(Results { slot: Slot(3), history: 4, program: 5, commands: vec![6, 7] }),
        ),
        ("retracted", Record::Retracted { first: Slot(3), last: Slot(4) }),
        ("decided", decided(Proof::Pbft(certificate(Phase::Commit)), None)),
        ("decided.alone", decided(Proof::Solo(()), Some(&batch))),
    ];
    for (name, record) in records {
        let written = Written { configuration: ConfigurationNumber(2), record };
        pins.add(&format!("record.{name}"), &written, hash);
    }
    pins.add("statement.ballot", &prepare.statement(group), hash);
    pins.add("statement.checkpoint", &checkpoint.statement(group), hash);
    for protocol in PROTOCOLS {
        pins.add(&format!("protocol.{protocol}"), protocol, hash);
    }
    lanes(&mut pins, local, batch, stable);
    pins.compare(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encodings.txt"));
}

fn decided(proof: Proof, batch: Option<&Batch>) -> Record {
    Record::Decided { slot: Slot(3), proof, batch: batch.cloned() }
}

/// The messages of `lanes`, and the statements that its cores sign.
fn lanes(pins: &mut Pins, local: &LocalReplica, batch: Batch, stable: CheckpointCertificate) {
    let item = Item { slot: Slot(3), digest: batch.digest() };
    let scope = Scope { group: &local.group, window_slots: 8, replica: local.me };
    let kept = [None, Some(Register { view: View(2), item })];
    pins.add("core.endorse", &scope.endorse(View(2), &[item]), hash);
    pins.add("core.leave", &scope.leave(View(4), &kept), hash);
    pins.add("core.begin", &scope.begin(View(4), &item.digest), hash);

    let signature = local.sign(&scope.endorse(View(2), &[item]));
    let vote = Arc::new(Endorsement { view: View(2), items: vec![item], signature: Some(signature) });
    let unsigned = Endorsement { signature: None, ..Endorsement::clone(&vote) };
    let certificate = lanes::Certificate {
        view: View(2),
        item,
        votes: vec![(local.me, vote.clone()), (ReplicaId(1), vote.clone())],
    };
    let out = Exclusion { replica: ReplicaId(2), until: Slot(99), again: 1 };
    let beginning =
        Beginning { view: View(4), decided: Slot(2), digests: vec![item.digest], excluded: vec![out] };
    pins.add("lanes.beginning.digest", &beginning.digest(), hash);
    let begun = ViewCertificate { beginning: beginning.clone(), votes: vec![(local.me, signature)] };
    let change = beginning::ViewChange {
        author: local.me,
        to: View(4),
        lanes: kept.to_vec(),
        report: signature,
        blames: Some(ReplicaId(1)),
        decided: Slot(2),
        proof: lanes::PrefixProof { checkpoint: Some(stable.clone()), commits: vec![certificate.clone()] },
        grounds: vec![Ground::Proposed(local.me, vote.clone()), Ground::Recovered],
        views: vec![begun.clone()],
        signature,
    }
    .signed(local);
    let new_view =
        beginning::NewView { view: View(4), changes: vec![change.clone()], attestation: signature };
    let digest = beginning.digest();
    let ballot = Ballot { phase: Phase::Commit, view: View(2), slot: Slot(3), digest: item.digest };
    let ground = Allowed::Lanes(Ground::Proposed(local.me, vote.clone()));
    let voted = Vote { ballot, batch: batch.clone(), ground };
    let records = [
        ("began", Record::Began(Began::Lanes(begun.clone()))),
        ("voted", Record::Voted(Box::new(voted))),
        ("decided", decided(Proof::Lanes(certificate.clone()), Some(&batch))),
    ];
    for (name, record) in records {
        pins.add(&format!("lanes.record.{name}"), &record, hash);
    }
    let messages = [
        ("endorse", Lanes::Endorse { endorsement: vote, batches: vec![(Slot(3), batch.clone())] }),
        ("endorse.unsigned", Lanes::Endorse { endorsement: Arc::new(unsigned), batches: Vec::new() }),
        ("view-change", Lanes::ViewChange(Box::new(change))),
        ("new-view", Lanes::NewView(new_view)),
        ("acknowledge", Lanes::Acknowledge { view: View(4), digest, signature }),
        ("begun", Lanes::Begun(begun)),
        ("propose", Lanes::Propose { view: View(2), batches: vec![(Slot(3), batch.clone())] }),
        ("nudge", Lanes::Nudge { slot: Slot(3) }),
        (
            "status",
            Lanes::SyncMessage(SyncMessage::Status { view: View(4), installed: false, decided: Slot(2) }),
        ),
        ("decided", Lanes::SyncMessage(SyncMessage::Decided(vec![lanes::Decision { batch, certificate }]))),
        ("pruned", Lanes::SyncMessage(SyncMessage::Pruned(stable))),
    ];
    for (name, message) in messages {
        pins.add(&format!("lanes.{name}"), &Message::Lanes(message), hash);
    }
}
