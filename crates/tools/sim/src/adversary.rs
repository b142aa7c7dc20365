//! Misdeeds of faulty replicas. Each one runs the correct replica and changes its messages. It signs with its
//! own keys only, so it can do exactly what a compromised machine can do.

mod alarms;
mod confirmation;
mod cosigning;
mod dealing;
mod floods;
pub(crate) mod forger;
mod lanes;
mod loot;
pub mod mutation;
mod ordering;
mod replies;
mod script;

use std::collections::BTreeMap;
use std::sync::Arc;

use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::lanes::{Certificate, Endorsement, Message as Lanes};
use smr_consensus::pbft;
use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
use smr_consensus::sync::SyncMessage;
use smr_consensus::trusted_core::SoftwareCore;
use smr_consensus::view_change_votes::ViewChangeVote;
use smr_consensus::{Batch, Entry, Group, LocalReplica, Message as Ordering};
use smr_crypto::threshold::SignatureShare;
use smr_crypto::{Digest, IdentityKey, Verifier, dkg, merkle};
use smr_exec::CommandOutcome;
use smr_replica::message::PeerMessage;
use smr_replica::system::{SYSTEM_COMMAND_BYTES_MAX, SystemCommand};
use smr_replica::{Message, ReadmissionCertificate};
use smr_state::Chunk;
use smr_wire::client::FaultModel;
use smr_wire::{
    Access, Call, Command, ConfigurationNumber, Outcome, ReplicaId, Request, RequestNumber, SessionId, Slot,
    Timestamp, View,
};

use crate::reply::AnyReply;
use crate::rng::Rng;
use forger::Forger;
pub use forger::Forgery;
pub use loot::Padding;
use mutation::{Audience, Mutation};
use ordering::shows_decision;
pub use replies::lie;
use replies::{BAD_SHARE, bad_chunks, bad_leaves};
pub(crate) use script::Twist;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Misdeed {
    /// Sends nothing from a random time on.
    StaySilent,
    /// Sends different proposals and votes to each half of the other replicas.
    Equivocate,
    /// Votes for batches without a proposal, or with invalid signatures. Sends wrong states to lagging
    /// replicas.
    CorruptVotes,
    /// Repeats old messages.
    Replay,
    /// Signs wrong outcomes, and sends clients replies that do not match their proofs.
    LieInReplies,
    /// Deals invalid shares of the service key. If its trusted core deals, the host interferes with the
    /// dealing.
    DealBadShares,
    /// Hides decisions: sends no commit votes, no decisions and no batches. Its view changes are correct.
    KeepDecisions,
    /// Claims to be far ahead and to have pruned requested slots, and repeats the new-view messages of others
    /// as its own.
    LieAboutProgress,
    /// Forwards old client requests and old session openings again.
    ReplayRequests,
    /// Forwards junk, oversized entries, and more than the group can order, from invented clients and from
    /// itself.
    FloodForwards,
    /// As primary of a view above 0, proposes other batches than the beginning of the view requires, equally
    /// to all. Also sends commit votes for them at once.
    ContradictBeginnings,
    /// Follows the protocol, except where a script demands a misdeed.
    FollowScript,
    /// Sends decisions without a proposal, with forged certificates.
    ForgeCertificates,
    /// Votes for the next view all the time.
    BlamePrimaries,
    /// Omits some of its commit votes, and some of the prepared batches in its view changes.
    HideClaims,
    /// Changes one field in some of its messages, equally for all receivers.
    Mutate,
    /// Like [`Misdeed::Mutate`], but only some receivers get the changed message.
    MutateForSome,
    /// Delays its proposals, but not until the view-change timeout of the others expires.
    Dawdle,
    /// Follows the protocol, but bits of its application's state flip in memory.
    FailMemory,
    /// Orders a readmission certificate for a trusted core that it has made itself, signed with its own key.
    NameACore,
    /// Claims that commands had other results, and asks for one checkpoint after another.
    RaiseAlarms,
    /// Sends its subscribers no events.
    WithholdPushes,
    /// Drops and forges pushes, and repeats all that it has ever had.
    MeddleWithPushes,
    /// Forges, echoes and withholds the results of open slots. Orders false doubts and confirmations.
    ForgeResults,
    /// While a slot is open, wastes further ones, and omits the doubts and confirmations of
    /// others.
    WasteSlots,
    /// Sends its peers wrong and copied signatures of reply keys. As contact, it invents outcomes and pads
    /// its own signature to a proof.
    ForgeSignatures,
    /// Signs wrong answers to reads, and repeats old ones. As contact, it gathers proofs for stale answers.
    ForgeReads,
    /// Leaves f correct replicas out of the ordering. It signs no reply, so other contacts need these
    /// replicas.
    WithholdProposals,
}

/// The misdeeds that campaigns draw. Only the last one needs a trusted core.
pub const MISDEEDS: &[Misdeed] = &[
    Misdeed::StaySilent,
    Misdeed::Equivocate,
    Misdeed::CorruptVotes,
    Misdeed::Replay,
    Misdeed::LieInReplies,
    Misdeed::DealBadShares,
    Misdeed::KeepDecisions,
    Misdeed::LieAboutProgress,
    Misdeed::ReplayRequests,
    Misdeed::FloodForwards,
    Misdeed::ContradictBeginnings,
    Misdeed::ForgeCertificates,
    Misdeed::BlamePrimaries,
    Misdeed::HideClaims,
    Misdeed::Mutate,
    Misdeed::MutateForSome,
    Misdeed::Dawdle,
    Misdeed::FailMemory,
    Misdeed::ForgeSignatures,
    Misdeed::ForgeReads,
    Misdeed::WithholdProposals,
    Misdeed::NameACore,
];

impl Misdeed {
    pub fn within(model: FaultModel) -> &'static [Misdeed] {
        match model {
            FaultModel::Crash => &[Misdeed::StaySilent, Misdeed::Dawdle],
            FaultModel::Byzantine => MISDEEDS.split_last().map_or(&[], |(_, others)| others),
            FaultModel::Hybrid => MISDEEDS,
        }
    }

    pub const fn name(self) -> &'static str {
        match self {
            Misdeed::StaySilent => "stay-silent",
            Misdeed::Equivocate => "equivocate",
            Misdeed::CorruptVotes => "corrupt-votes",
            Misdeed::Replay => "replay",
            Misdeed::LieInReplies => "lie-in-replies",
            Misdeed::DealBadShares => "deal-bad-shares",
            Misdeed::KeepDecisions => "keep-decisions",
            Misdeed::LieAboutProgress => "lie-about-progress",
            Misdeed::ReplayRequests => "replay-requests",
            Misdeed::FloodForwards => "flood-forwards",
            Misdeed::ContradictBeginnings => "contradict-beginnings",
            Misdeed::FollowScript => "follow-script",
            Misdeed::ForgeCertificates => "forge-certificates",
            Misdeed::BlamePrimaries => "blame-primaries",
            Misdeed::HideClaims => "hide-claims",
            Misdeed::Mutate => "mutate",
            Misdeed::MutateForSome => "mutate-for-some",
            Misdeed::Dawdle => "dawdle",
            Misdeed::FailMemory => "fail-memory",
            Misdeed::NameACore => "name-a-core",
            Misdeed::RaiseAlarms => "raise-alarms",
            Misdeed::WithholdPushes => "withhold-pushes",
            Misdeed::MeddleWithPushes => "meddle-with-pushes",
            Misdeed::ForgeResults => "forge-results",
            Misdeed::WasteSlots => "waste-slots",
            Misdeed::ForgeSignatures => "forge-signatures",
            Misdeed::ForgeReads => "forge-reads",
            Misdeed::WithholdProposals => "withhold-proposals",
        }
    }
}

/// Maximum number of old messages that a faulty replica keeps.
const REMEMBERED_MAX: usize = 200;

const ACCOMPLICES: usize = 3;

/// Bytes of a command that every correct replica refuses.
const OVERSIZED: usize = 2 << 20;

/// Duration of a flood. Clients must get replies during it, but it must end, because finally all correct
/// replicas must reach the same slot.
const FLOOD_MS: u64 = 20_000;

/// Delay of a slow primary's proposals. It is below the view-change timeout of simulated replicas.
const LATE_US_MIN: u64 = 50_000;
const LATE_US_MAX: u64 = 140_000;

#[derive(Clone, Debug)]
pub struct Adversary {
    misdeed: Misdeed,
    local: LocalReplica,
    rng: Rng,
    silent_from: Timestamp,
    tired_from: Timestamp,
    remembered: Vec<Message>,
    requests: Vec<Entry>,
    accomplices: Vec<Arc<IdentityKey>>,
    /// An oversized system command. Signing it is the slowest operation of a run, so it is made once.
    oversized: Option<Entry>,
    miscomputes: bool,
    late_us: u64,
    /// Its proposals in slots of other replicas, with the votes of its trusted core.
    out_of_turn: Vec<(Slot, Batch, Arc<Endorsement>)>,
    last_replies: BTreeMap<SessionId, AnyReply>,
    pushes: Vec<AnyReply>,
    /// Its last signature share.
    signed: Option<SignatureShare>,
    mutation: Mutation,
    /// Whether it waits for the dealing of another trusted core, to present it as its own.
    borrows: bool,
    heard: confirmation::Heard,
    pub(crate) forger: Forger,
}

impl Adversary {
    pub fn misdeed(&self) -> Misdeed {
        self.misdeed
    }

    /// Whether it keeps its promises. Then it has a disk, as correct replicas have.
    pub fn means_well(&self) -> bool {
        self.misdeed == Misdeed::FailMemory
    }

    pub fn new(
        misdeed: Misdeed,
        local: LocalReplica,
        mut rng: Rng,
        start: Timestamp,
        verifier: &Arc<Verifier>,
    ) -> Adversary {
        let silent_from = start.plus_ms(rng.within(0, 3_000));
        let mut key = || Arc::new(IdentityKey::from_seed(&rng.bytes32()).known_to(verifier.clone()));
        let accomplices = (0..ACCOMPLICES).map(|_| key()).collect();
        let mutation = Mutation::new(local.clone(), &mut rng.clone());
        let late_us = rng.clone().within(LATE_US_MIN, LATE_US_MAX);
        let forgeries = match misdeed {
            Misdeed::ForgeSignatures => Padding::ALL.map(Forgery::Invented).to_vec(),
            Misdeed::ForgeReads => Forgery::GATHERED.to_vec(),
            _ => Vec::new(),
        };
        Adversary {
            forger: Forger::new(forgeries, rng.clone().fork()),
            misdeed,
            local,
            rng,
            silent_from,
            tired_from: start.plus_ms(FLOOD_MS),
            remembered: Vec::new(),
            requests: Vec::new(),
            accomplices,
            oversized: None,
            miscomputes: false,
            late_us,
            out_of_turn: Vec::new(),
            last_replies: BTreeMap::new(),
            pushes: Vec::new(),
            signed: None,
            mutation,
            borrows: false,
            heard: confirmation::Heard::default(),
        }
    }

    /// Signs for this group from now on. Its members would refuse a lie that is signed for an earlier one.
    pub(crate) fn enter(&mut self, group: &Arc<Group>) {
        self.local.group = group.clone();
        self.mutation.local.group = group.clone();
    }

    /// Sets the end of its flood, if its misdeed is one.
    pub(crate) fn flood_until(&mut self, end: Timestamp) {
        self.tired_from = end;
    }

    pub fn late_us(&self, message: &Message) -> u64 {
        let proposes = match message {
            Message::Consensus(Ordering::Pbft(message)) => matches!(message, pbft::Message::Proposal { .. }),
            Message::Consensus(Ordering::Lanes(
                Lanes::Endorse { batches, .. } | Lanes::Propose { batches, .. },
            )) => !batches.is_empty(),
            _ => false,
        };
        if proposes && self.misdeed == Misdeed::Dawdle { self.late_us } else { 0 }
    }

    /// The messages that it sends to `to` instead of `message`. Its trusted core, if it has one, signs what
    /// the protocol allows.
    pub fn alter(
        &mut self,
        to: ReplicaId,
        message: Message,
        now: Timestamp,
        core: Option<&mut SoftwareCore>,
    ) -> Vec<Message> {
        match self.misdeed {
            Misdeed::StaySilent if now >= self.silent_from => Vec::new(),
            Misdeed::Replay => self.replay(message),
            Misdeed::Mutate => self.mutation.alter(to, message, now, Audience::All),
            Misdeed::MutateForSome => self.mutation.alter(to, message, now, Audience::Some),
            Misdeed::LieInReplies => vec![self.lie_in_share(message)],
            Misdeed::DealBadShares => vec![self.spoil(message)],
            Misdeed::RaiseAlarms => self.raise_alarm(message),
            Misdeed::ForgeResults => self.forge_result(to, message).into_iter().collect(),
            Misdeed::ForgeSignatures => self.forge_signature(message),
            Misdeed::ForgeReads => self.forge_leaves(message),
            Misdeed::WithholdProposals if self.withholds(to, &message) => Vec::new(),
            Misdeed::ReplayRequests => {
                self.hear(&message);
                vec![message]
            }
            Misdeed::StaySilent
            | Misdeed::FloodForwards
            | Misdeed::FollowScript
            | Misdeed::Dawdle
            | Misdeed::WasteSlots
            | Misdeed::WithholdProposals
            | Misdeed::FailMemory
            | Misdeed::NameACore => vec![message],
            _ => match message {
                Message::Consensus(Ordering::Lanes(message)) => {
                    let said = self.alter_lanes(to, message, now, core);
                    said.into_iter().map(|message| Message::Consensus(Ordering::Lanes(message))).collect()
                }
                message => self.alter_pbft(to, message, now),
            },
        }
    }

    /// The part of [`Adversary::alter`] for `pbft`, and for the messages outside of ordering.
    fn alter_pbft(&mut self, to: ReplicaId, message: Message, now: Timestamp) -> Vec<Message> {
        match self.misdeed {
            Misdeed::Equivocate => self.equivocate(to, message),
            Misdeed::CorruptVotes => vec![self.corrupt(message)],
            Misdeed::KeepDecisions if shows_decision(&message) => Vec::new(),
            Misdeed::LieAboutProgress => self.lie_about_progress(message),
            Misdeed::ContradictBeginnings => self.contradict(message),
            Misdeed::ForgeCertificates => self.forge(to, message, now),
            Misdeed::BlamePrimaries => self.blame(message),
            Misdeed::HideClaims => self.hide(message).into_iter().collect(),
            _ => vec![message],
        }
    }

    fn forward(&self, entries: Vec<Entry>) -> Message {
        self.sync(SyncMessage::Forward(entries))
    }

    fn sync(&self, said: SyncMessage<Certificate>) -> Message {
        if self.local.group.model != FaultModel::Byzantine {
            return Message::Consensus(Ordering::Lanes(Lanes::SyncMessage(said)));
        }
        let said = match said {
            SyncMessage::Forward(entries) => SyncMessage::Forward(entries),
            SyncMessage::ViewChangeVotes(view_votes) => SyncMessage::ViewChangeVotes(view_votes),
            SyncMessage::Status { view, installed, decided } => {
                SyncMessage::Status { view, installed, decided }
            }
            SyncMessage::Fetch { after } => SyncMessage::Fetch { after },
            SyncMessage::Decided(_) => unreachable!("decisions differ between engines"),
            SyncMessage::Pruned(certificate) => SyncMessage::Pruned(certificate),
            SyncMessage::Resigns(view) => SyncMessage::Resigns(view),
            SyncMessage::Misses(peer) => SyncMessage::Misses(peer),
            SyncMessage::Consents(consents) => SyncMessage::Consents(consents),
            SyncMessage::FetchBody { slot, digest } => SyncMessage::FetchBody { slot, digest },
            SyncMessage::Body { slot, batch } => SyncMessage::Body { slot, batch },
        };
        Message::Consensus(Ordering::Pbft(pbft::Message::SyncMessage(said)))
    }

    fn replay(&mut self, message: Message) -> Vec<Message> {
        let old = (!self.remembered.is_empty() && self.rng.chance(300))
            .then(|| self.rng.pick(&self.remembered).clone());
        if self.remembered.len() < REMEMBERED_MAX {
            self.remembered.push(message.clone());
        } else {
            let place = self.rng.within(0, REMEMBERED_MAX as u64 - 1);
            self.remembered[usize::try_from(place).expect("an index")] = message.clone();
        }
        std::iter::once(message).chain(old).collect()
    }
}
