//! The keys, batches and messages of a small case.
//!
//! Messages are created from their contents at each delivery. Signatures are deterministic, and all quorums
//! of votes make equivalent certificates, so nothing is lost.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use smr_consensus::pbft::{ChangeOutline, Decision, Message, NewView, Pbft, PrefixProof, ViewChange};
use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
use smr_consensus::sync::SyncMessage;
use smr_consensus::verified::Rules;
use smr_consensus::view_change_votes::ViewChangeVote;
use smr_consensus::{Batch, Config, Entry, EntryBody, Group, LocalReplica};
use smr_crypto::{Digest, IdentityKey, Verifier};
use smr_wire::client::{Access, Call, Command, FaultModel};
use smr_wire::{
    ConfigurationNumber, ReplicaId, Request, RequestNumber, ServiceId, SessionId, Slot, Timestamp, View,
};

/// The bounds of a case. Apart from them, the network may lose, repeat and delay all messages.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    /// The faulty one of the four replicas.
    pub(crate) faulty: u16,
    /// Number of slots.
    pub(crate) slots: u64,
    /// Number of views.
    pub(crate) views: u64,
    /// Number of slots above the decided prefix in which a replica votes (alpha).
    pub(crate) window: u64,
    /// A deliberate mistake, which the model must find.
    pub(crate) mistake: Option<Mistake>,
}

/// Mistakes in PBFT, simulated between the model and the replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mistake {
    /// A quorum has one vote too few.
    QuorumOfTwo,
    /// View changes omit the prepared batches.
    ForgetsPrepared,
    /// Votes of two views count together.
    MixesViews,
    /// Replicas do not check the proposals of a primary against the beginning of its view.
    ForgetsBeginning,
}

const SIZE: u16 = 4;
const START: Timestamp = Timestamp(1_700_000_000_000);

/// Keys, limits and batches of a case.
#[derive(Debug)]
pub(crate) struct Kit {
    pub(crate) case: Case,
    pub(crate) group: Arc<Group>,
    pub(crate) config: Config,
    keys: Vec<Arc<IdentityKey>>,
    verifier: Arc<Verifier>,
    batches: Mutex<BTreeMap<Digest, Batch>>,
    /// Two different batches that a faulty primary may propose in any slot.
    pub(crate) choices: Vec<Digest>,
}

impl Kit {
    pub(crate) fn new(case: Case) -> Kit {
        let verifier = Arc::new(Verifier::simulated([1; 32]));
        let keys: Vec<Arc<IdentityKey>> = (0..SIZE)
            .map(|id| [u8::try_from(id + 1).unwrap(); 32])
            .map(|seed| Arc::new(IdentityKey::from_seed(&seed).known_to(verifier.clone())))
            .collect();
        let group = Group {
            service: ServiceId(Digest::default()),
            configuration: ConfigurationNumber(0),
            model: FaultModel::Byzantine,
            faults: 1,
            keys: keys.iter().map(|key| key.public()).collect(),
            incarnations: Vec::new(),
            opening: None,
        };
        let config = Config {
            window_slots: case.window,
            pipeline_slots: case.window,
            batch_entries_max: 1,
            // Without checkpoints, the log cannot grow further, which bounds the model.
            log_slots_max: case.slots,
            ..Config::default()
        };
        let mut kit = Kit {
            case,
            group: Arc::new(group),
            config,
            keys,
            verifier,
            batches: Mutex::default(),
            choices: Vec::new(),
        };
        kit.choices = [kit.entry(0), kit.entry(1)].map(|e| kit.know(&Batch::new(START, vec![e]))).into();
        kit.know(&Batch::nil());
        kit
    }

    /// The entry with this number. The number of entries exceeds the number of slots, so one always waits.
    pub(crate) fn entry(&self, number: u64) -> Entry {
        let commands = vec![Command { number: RequestNumber(number + 1), bytes: Vec::new() }];
        let call = Call::Commands { session: SessionId(1), access: Access::Ordered, commands };
        let client = IdentityKey::from_seed(&[99; 32]).known_to(self.verifier.clone());
        Entry::new(EntryBody::Client(Request::sign(&client, self.group.service, call)))
    }

    /// The clock of a replica. All clocks differ, so that different replicas never propose equal batches.
    pub(crate) fn clock(&self, id: ReplicaId) -> Timestamp {
        START.plus_ms(id.0.into())
    }

    pub(crate) fn pbft(&self, id: ReplicaId) -> Pbft {
        Pbft::new(self.local(id), self.config.clone())
    }

    pub(crate) fn rules(&self) -> Rules<'_> {
        Rules { group: &self.group, config: &self.config, verifier: &self.verifier }
    }

    pub(crate) fn faulty(&self) -> ReplicaId {
        ReplicaId(self.case.faulty)
    }

    pub(crate) fn correct(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        let faulty = self.faulty();
        self.group.members().filter(move |id| *id != faulty)
    }

    /// Two correct replicas that are never primary, if they exist. They are interchangeable.
    pub(crate) fn twins(&self) -> Option<[ReplicaId; 2]> {
        let views = self.case.views;
        let primary = |id: &ReplicaId| (0..views).any(|view| self.group.primary_of(View(view)) == *id);
        let twins: Vec<ReplicaId> = self.correct().filter(|id| !primary(id)).collect();
        twins.try_into().ok()
    }

    /// Stores a batch by its digest.
    pub(crate) fn know(&self, batch: &Batch) -> Digest {
        self.batches.lock().unwrap().insert(batch.digest(), batch.clone());
        batch.digest()
    }

    pub(crate) fn batch(&self, digest: &Digest) -> Batch {
        self.batches.lock().unwrap()[digest].clone()
    }

    fn local(&self, id: ReplicaId) -> LocalReplica {
        LocalReplica::new(self.group.clone(), id, self.keys[id.index()].clone(), self.verifier.clone())
    }

    pub(crate) fn proposal(&self, view: View, slot: Slot, digest: Digest) -> (ReplicaId, Message) {
        let primary = self.group.primary_of(view);
        let ballot = Ballot { phase: Phase::Prepare, view, slot, digest };
        let signature = self.local(primary).sign(&ballot.statement(&self.group));
        (primary, Message::Proposal { view, slot, batch: self.batch(&digest), signature })
    }

    pub(crate) fn vote(&self, author: ReplicaId, ballot: Ballot) -> (ReplicaId, Message) {
        let signature = self.local(author).sign(&ballot.statement(&self.group));
        (author, Message::Vote { ballot, signature })
    }

    pub(crate) fn view_vote(&self, author: ReplicaId, wants: View) -> (ReplicaId, Message) {
        (
            author,
            Message::SyncMessage(SyncMessage::ViewChangeVotes(vec![ViewChangeVote::sign(
                &self.local(author),
                wants,
            )])),
        )
    }

    pub(crate) fn view_change(&self, change: &ChangeOutline) -> (ReplicaId, Message) {
        (change.author, Message::ViewChange(self.change(change)))
    }

    pub(crate) fn new_view(&self, view: View, changes: &[ChangeOutline]) -> (ReplicaId, Message) {
        let primary = self.group.primary_of(view);
        let mut changes: Vec<ViewChange> = changes.iter().map(|change| self.change(change)).collect();
        if self.case.mistake == Some(Mistake::ForgetsBeginning) {
            changes.iter_mut().for_each(|c| {
                *c = ViewChange::sign(&self.local(c.author), c.to, c.decided, c.proof.clone(), Vec::new());
            });
        }
        (primary, Message::NewView(NewView::sign(&self.local(primary), view, changes)))
    }

    pub(crate) fn decision(&self, ballot: Ballot) -> (ReplicaId, Message) {
        let decision = Decision { batch: self.batch(&ballot.digest), certificate: self.certificate(&ballot) };
        (self.faulty(), Message::SyncMessage(SyncMessage::Decided(vec![decision])))
    }

    pub(crate) fn body(&self, slot: Slot, digest: Digest) -> (ReplicaId, Message) {
        (self.faulty(), Message::SyncMessage(SyncMessage::Body { slot, batch: self.batch(&digest) }))
    }

    fn change(&self, change: &ChangeOutline) -> ViewChange {
        let certificates = |list: &[Ballot]| list.iter().map(|ballot| self.certificate(ballot)).collect();
        let proof = PrefixProof { checkpoint: None, commits: certificates(&change.commits) };
        let forgets = self.case.mistake == Some(Mistake::ForgetsPrepared) && change.author != self.faulty();
        let claims = if forgets { Vec::new() } else { certificates(&change.claims) };
        ViewChange::sign(&self.local(change.author), change.to, change.decided, proof, claims)
    }

    fn certificate(&self, ballot: &Ballot) -> QuorumCertificate {
        let statement = ballot.statement(&self.group);
        let voters = self.group.members().take(self.group.quorum());
        let votes = voters.map(|id| (id, self.local(id).sign(&statement))).collect();
        QuorumCertificate { ballot: *ballot, votes }
    }
}
