//! Small changes to messages: one field gets another value, and the replica signs the message again with its
//! own key. The encoding determines the fields, so this covers every message of every protocol without
//! further code.
//!
//! Source: Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms" (ByzzFuzz), OOPSLA
//! 2023, doi:10.1145/3586053. Deviations:
//!
//! - The fields come from the encoding, not from a list for each protocol.
//! - Votes inside certificates and view changes are signed again too.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::consents::Consents;
use smr_consensus::decision::Decision;
use smr_consensus::lanes::Message as Lanes;
use smr_consensus::lanes::beginning::ViewCertificate;
use smr_consensus::pbft::{Message as Pbft, NewView, PrefixProof, ViewChange};
use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
use smr_consensus::sync::SyncMessage;
use smr_consensus::view_change_votes::ViewChangeVote;
use smr_consensus::{Batch, Entry, LocalReplica, Message as Ordering};
use smr_crypto::{Digest, Signature};
use smr_replica::Message;
use smr_replica::message::{Offer, PeerMessage};
use smr_wire::{ReplicaId, Timestamp};
use smr_wire_fuzz::{Dice, Encoding};

use crate::reply::AnyReply;
use crate::rng::Rng;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    All,
    /// Some receivers get the original message.
    Some,
}

/// Number of old messages from which changes take fields.
const REMEMBERED_MAX: usize = 64;

/// The state of [`super::Misdeed::Mutate`].
#[derive(Clone, Debug)]
pub struct Mutation {
    pub(super) local: LocalReplica,
    /// Seeds the changes. Equal messages at the same time get equal changes, so that all receivers see one
    /// false statement.
    secret: u64,
    /// Probability of a change in 1/1000. With a small one, the replica still takes part in the protocol.
    per_mille: u64,
    remembered: Vec<Encoding>,
    next: usize,
}

impl Mutation {
    pub fn new(local: LocalReplica, rng: &mut Rng) -> Mutation {
        let per_mille = *rng.pick(&[20, 100, 400]);
        Mutation { local, secret: rng.draw(), per_mille, remembered: Vec::new(), next: 0 }
    }

    /// The message that it sends to `to` instead of `message`.
    pub fn alter(
        &mut self,
        to: ReplicaId,
        message: Message,
        now: Timestamp,
        audience: Audience,
    ) -> Vec<Message> {
        let encoding = Encoding::of(&message);
        let mut dice = self.dice(encoding.bytes(), now);
        self.remember(&encoding);
        if !dice.chance(self.per_mille) {
            return vec![message];
        }
        let hears_it = dice.draw() >> (to.0 % 64) & 1 == 1;
        if audience == Audience::Some && !hears_it {
            return vec![message];
        }
        let reads = |bytes: &[u8]| smr_wire::decode::<Message>(bytes, bytes.len()).is_ok();
        let Some(bytes) = encoding.small(&self.remembered, &mut dice, reads) else { return vec![message] };
        let changed = smr_wire::decode(&bytes, bytes.len()).expect("it was just read");
        // Some changed messages keep their old signature.
        vec![if dice.chance(900) { sign_again(&self.local, changed) } else { changed }]
    }

    /// The reply that it sends to a client instead of `reply`.
    pub fn reply(&self, reply: AnyReply, now: Timestamp) -> AnyReply {
        match reply {
            AnyReply::Basic(reply) => AnyReply::Basic(self.changed(reply, now)),
            AnyReply::Cosigned { certificates, reply } => {
                let change = |certificate| Arc::new(self.changed(Arc::unwrap_or_clone(certificate), now));
                let certificates = certificates.into_iter().map(change).collect();
                AnyReply::Cosigned { certificates, reply: self.changed(reply, now) }
            }
        }
    }

    fn changed<T: BorshSerialize + BorshDeserialize>(&self, value: T, now: Timestamp) -> T {
        let encoding = Encoding::of(&value);
        let mut dice = self.dice(encoding.bytes(), now);
        if !dice.chance(self.per_mille) {
            return value;
        }
        let reads = |bytes: &[u8]| smr_wire::decode::<T>(bytes, bytes.len()).is_ok();
        let changed = encoding.small(&[], &mut dice, reads);
        changed.map_or(value, |bytes| smr_wire::decode(&bytes, bytes.len()).expect("it was just read"))
    }

    fn dice(&self, bytes: &[u8], now: Timestamp) -> Dice {
        let digest = Digest::of_value("SIM-MUTATION", &(self.secret, now, bytes));
        let (first, _) = digest.0.split_first_chunk().expect("a digest has 32 bytes");
        Dice::new(u64::from_le_bytes(*first))
    }

    fn remember(&mut self, encoding: &Encoding) {
        if self.remembered.len() < REMEMBERED_MAX {
            self.remembered.push(encoding.clone());
        } else {
            self.remembered[self.next] = encoding.clone();
            self.next = (self.next + 1) % REMEMBERED_MAX;
        }
    }
}

/// Signs again all parts of the message that this replica has authored.
pub fn sign_again(local: &LocalReplica, message: Message) -> Message {
    let signer = Signer(local);
    match message {
        Message::Consensus(Ordering::Pbft(message)) => {
            Message::Consensus(Ordering::Pbft(signer.ordering(message)))
        }
        Message::Consensus(Ordering::Lanes(message)) => {
            Message::Consensus(Ordering::Lanes(signer.lanes(message)))
        }
        Message::Consensus(Ordering::Solo(never)) => match never {},
        Message::Peer(message) => Message::Peer(signer.peer(message)),
    }
}

struct Signer<'a>(&'a LocalReplica);

impl Signer<'_> {
    fn ordering(&self, message: Pbft) -> Pbft {
        match message {
            Pbft::Proposal { view, slot, batch, .. } => {
                let batch = self.batch(&batch);
                let ballot = Ballot { phase: Phase::Prepare, view, slot, digest: batch.digest() };
                Pbft::Proposal { view, slot, batch, signature: self.ballot(&ballot) }
            }
            Pbft::Vote { ballot, .. } => Pbft::Vote { ballot, signature: self.ballot(&ballot) },
            Pbft::ViewChange(change) => Pbft::ViewChange(self.view_change(change)),
            Pbft::NewView(NewView { view, changes, .. }) => {
                let changes = changes.into_iter().map(|change| self.view_change(change)).collect();
                Pbft::NewView(NewView::sign(self.0, view, changes))
            }
            Pbft::SyncMessage(sync) => Pbft::SyncMessage(self.sync(sync, |vote| self.certificate(vote))),
        }
    }

    fn sync<C>(&self, message: SyncMessage<C>, certificate: impl Fn(C) -> C) -> SyncMessage<C> {
        match message {
            SyncMessage::Forward(entries) => SyncMessage::Forward(self.entries(&entries)),
            SyncMessage::ViewChangeVotes(suspects) => SyncMessage::ViewChangeVotes(self.view_votes(suspects)),
            SyncMessage::Decided(decisions) => {
                let again = |said: Decision<C>| Decision {
                    batch: self.batch(&said.batch),
                    certificate: certificate(said.certificate),
                };
                SyncMessage::Decided(decisions.into_iter().map(again).collect())
            }
            SyncMessage::Body { slot, batch } => SyncMessage::Body { slot, batch: self.batch(&batch) },
            SyncMessage::Pruned(certificate) => SyncMessage::Pruned(self.checkpoint(certificate)),
            SyncMessage::Consents(consents) => SyncMessage::Consents(Consents::sign(self.0, consents.view)),
            unsigned @ (SyncMessage::Status { .. }
            | SyncMessage::Fetch { .. }
            | SyncMessage::Resigns(_)
            | SyncMessage::Misses(_)
            | SyncMessage::FetchBody { .. }) => unsigned,
        }
    }

    /// Votes of a trusted core keep their signature, because the core signs nothing twice.
    fn lanes(&self, message: Lanes) -> Lanes {
        match message {
            Lanes::ViewChange(change) if self.is_own(change.author) => {
                Lanes::ViewChange(Box::new(change.signed(self.0)))
            }
            Lanes::Acknowledge { view, digest, .. } => {
                let statement = ViewCertificate::statement(view, &digest, &self.0.group);
                Lanes::Acknowledge { view, digest, signature: self.0.sign(&statement) }
            }
            Lanes::SyncMessage(sync) => Lanes::SyncMessage(self.sync(sync, |votes| votes)),
            other => other,
        }
    }

    fn view_votes(&self, suspects: Vec<ViewChangeVote>) -> Vec<ViewChangeVote> {
        let again = |said: ViewChangeVote| if self.is_own(said.author) { self.view_vote(said) } else { said };
        suspects.into_iter().map(again).collect()
    }

    fn peer(&self, message: PeerMessage) -> PeerMessage {
        match message {
            PeerMessage::CheckpointVote { checkpoint, .. } => {
                let signature = self.0.sign(&checkpoint.statement(&self.0.group));
                PeerMessage::CheckpointVote { checkpoint, signature }
            }
            PeerMessage::Stable(certificate) => PeerMessage::Stable(self.checkpoint(certificate)),
            PeerMessage::StateOffer(offer) => {
                let certificate = self.checkpoint(offer.certificate);
                PeerMessage::StateOffer(Offer { certificate, ..offer })
            }
            unsigned => unsigned,
        }
    }

    fn is_own(&self, author: ReplicaId) -> bool {
        author == self.0.me
    }

    fn ballot(&self, ballot: &Ballot) -> Signature {
        self.0.sign(&ballot.statement(&self.0.group))
    }

    fn view_vote(&self, said: ViewChangeVote) -> ViewChangeVote {
        ViewChangeVote::sign(self.0, said.wants)
    }

    fn view_change(&self, change: ViewChange) -> ViewChange {
        if !self.is_own(change.author) {
            return change;
        }
        let ViewChange { to, decided, proof: PrefixProof { checkpoint, commits }, claims, .. } = change;
        let all = |list: Vec<QuorumCertificate>| list.into_iter().map(|one| self.certificate(one)).collect();
        let checkpoint = checkpoint.map(|certificate| self.checkpoint(certificate));
        ViewChange::sign(self.0, to, decided, PrefixProof { checkpoint, commits: all(commits) }, all(claims))
    }

    fn certificate(&self, certificate: QuorumCertificate) -> QuorumCertificate {
        let QuorumCertificate { ballot, votes } = certificate;
        QuorumCertificate { ballot, votes: self.votes(votes, || self.ballot(&ballot)) }
    }

    fn checkpoint(&self, certificate: CheckpointCertificate) -> CheckpointCertificate {
        let CheckpointCertificate { checkpoint, votes } = certificate;
        let sign = || self.0.sign(&checkpoint.statement(&self.0.group));
        CheckpointCertificate { checkpoint, votes: self.votes(votes, sign) }
    }

    fn votes(
        &self,
        votes: Vec<(ReplicaId, Signature)>,
        sign: impl Fn() -> Signature,
    ) -> Vec<(ReplicaId, Signature)> {
        let again = |(author, signature)| (author, if self.is_own(author) { sign() } else { signature });
        votes.into_iter().map(again).collect()
    }

    fn batch(&self, batch: &Batch) -> Batch {
        Batch::new(batch.time(), self.entries(batch.entries()))
    }

    fn entries(&self, entries: &[Entry]) -> Vec<Entry> {
        entries.iter().map(|entry| self.entry(entry)).collect()
    }

    fn entry(&self, entry: &Entry) -> Entry {
        match entry.body() {
            EntryBody::System(SystemEntry { author, payload, .. }) if self.is_own(*author) => {
                Entry::new(EntryBody::System(SystemEntry::sign(self.0, payload.clone())))
            }
            EntryBody::System(_) | EntryBody::Client(_) => entry.clone(),
        }
    }
}
