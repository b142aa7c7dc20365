//! Blocks of replies. A Merkle tree covers all replies of a slot. The replicas sign its root with their
//! reply keys, and the contact passes on f+1 signatures. On [`demand`], the [`signers`] of a block also
//! compute shares, and the contact combines f+1 of them into the signature of the service.
//!
//! ```text
//!   decided -> executed: leaves, root, statement -> own share, others' shares -> combined -> replies sent
//! ```
//!
//! The contact does not check that signature: the client does, and says so if it is wrong. Then the contact
//! checks the shares, finds the bad one, and sends the reply again.

pub mod demand;
mod places;
pub mod quota;
pub mod signers;
pub mod waiting;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::threshold::{ServiceSignature, SignatureShare};
use smr_crypto::{Digest, Signature, merkle};
use smr_wire::client::CommandId;
use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply};
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::web::Bound;
use smr_wire::{ClientId, Epoch, Outcome, Refusal, ReplicaId, Reply, ReplyProof, ServiceId, Slot, Timestamp};

use self::places::Places;
use self::waiting::Waiting;
use crate::state::sessions::{Key, bytes_of};
use crate::state::web::Question;

/// A statement for the service to sign. Statements of one kind are ordered by age.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub enum Statement {
    /// The block of replies of a slot.
    Block(Slot),
    /// The contacts of an epoch, issued at an agreed time.
    Endpoints(Epoch, Timestamp),
    /// So many reply keys of an epoch.
    ReplyKeys(Epoch, u16),
}

/// A reply of a block, or the command that will have one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub client: ClientId,
    pub about: CommandId,
    pub state: MemberState,
    /// The slot that decided the command, and its position there, if the application executed it.
    pub ran: Option<(Slot, u32)>,
}

/// Progress of a command whose reply belongs to a block.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemberState {
    /// The command is being executed. The number is its position among the commands of the slot.
    Running(usize),
    /// The same while the state exceeds its limit, so that the host may refuse the command.
    RunningOverLimit(usize),
    /// The command was admitted before, and its stored outcome is repeated.
    Repeat,
    /// The command exceeds the size limit.
    TooLarge,
    /// The deadline of the command had passed.
    Expired,
    /// The client has no rights.
    Unlisted,
    /// The command runs in a later slot.
    Carried,
    /// The command was admitted, and gets this fault without running.
    Stopped(String),
    Ended(Outcome),
}

impl MemberState {
    /// The position among the commands of the slot, if it runs there.
    pub(crate) fn position(&self) -> Option<usize> {
        match self {
            MemberState::Running(position) | MemberState::RunningOverLimit(position) => Some(*position),
            _ => None,
        }
    }
}

/// Bytes that a reply takes in memory besides its outcome: ids, leaf, path and map entries.
const MEMBER_BYTES: u64 = 384;

/// Bytes of the latest blocks that stay however old they are.
const UNEXPIRING_BYTES: u64 = 16 << 20;

/// The replies of a block that answer an envelope, by their index.
pub type Questions = BTreeMap<usize, Question>;

/// The replies of a slot after all its commands have ended.
#[derive(Clone, Debug)]
pub struct Block {
    members: Vec<Member>,
    questions: Questions,
    bytes: u64,
    tree: merkle::Tree,
    proof: Option<BlockProof>,
    cosignatures: Option<Cosignatures>,
    /// Ends of periods at which a client was waiting for a proof.
    periods_awaited: u32,
    /// Whether the signature is checked here, because a client found one wrong, or does not check it itself.
    is_checked: bool,
    /// The period of [`Blocks`] in which the block was added.
    period: u64,
}

/// Proof of the replies in a block.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BlockProof {
    Signed(ServiceSignature),
    /// Under crash faults, clients trust the channel of their contact.
    Channel,
}

/// Proof of the replies in a block for clients that accept reply keys. The signatures are valid.
#[derive(Clone, Debug)]
pub struct Cosignatures {
    pub certificate: Arc<ReplyKeyCertificate>,
    pub signatures: Vec<(ReplicaId, Signature)>,
}

impl Block {
    /// Creates the block from commands that have all ended.
    pub fn close(members: Vec<Member>, questions: Questions) -> Block {
        let leaf = |(index, member): (usize, &Member)| match questions.get(&index) {
            Some(question) if Bound::covers(member.outcome()) => {
                Bound::leaf(&question.digest, member.outcome())
            }
            _ => Reply::leaf(&member.client, &member.about, member.outcome()),
        };
        let leaves = members.iter().enumerate().map(leaf).collect();
        let bytes = members.iter().map(|member| MEMBER_BYTES + bytes_of(member.outcome())).sum();
        let tree = merkle::Tree::new(leaves);
        Block {
            members,
            questions,
            bytes,
            tree,
            proof: None,
            cosignatures: None,
            periods_awaited: 0,
            is_checked: false,
            period: 0,
        }
    }

    /// Whether an envelope asks for the signature of the service.
    pub(crate) fn wants_proof(&self) -> bool {
        self.questions.values().any(|question| question.wants_proof)
    }

    pub fn root(&self) -> Digest {
        self.tree.root()
    }

    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The digest that the service signs for this block of `slot`.
    pub fn statement(&self, service: &ServiceId, slot: Slot) -> Digest {
        let count = u32::try_from(self.members.len()).expect("a batch has fewer entries");
        Reply::block_statement(service, slot, &self.root(), count)
    }

    /// The reply at index `member` with its proof, or `None` while there is no proof.
    pub fn reply(&self, slot: Slot, member: usize) -> Option<Reply> {
        let proof = match self.proof? {
            BlockProof::Signed(signature) => {
                ReplyProof::Certified { slot, path: self.tree.path(member), signature }
            }
            BlockProof::Channel => ReplyProof::Channel { slot },
        };
        let Member { about, .. } = self.members[member];
        let outcome = self.members[member].outcome().clone();
        Some(Reply { about, outcome, proof })
    }

    /// The same with the signatures of reply keys, and their certificate.
    pub fn cosigned_reply(
        &self,
        slot: Slot,
        member: usize,
    ) -> Option<(CosignedReply, Arc<ReplyKeyCertificate>)> {
        let Cosignatures { certificate, signatures } = self.cosignatures.clone()?;
        let proof = CosignedProof::Block(Branch { slot, path: self.tree.path(member), signatures });
        let member = &self.members[member];
        Some((CosignedReply { about: member.about, outcome: member.outcome().clone(), proof }, certificate))
    }

    pub fn is_cosigned(&self) -> bool {
        self.cosignatures.is_some()
    }

    pub fn periods_awaited(&self) -> u32 {
        self.periods_awaited
    }
}

impl Member {
    /// The outcome of the command.
    ///
    /// # Panics
    /// If the command has not ended. A block is closed only after all its commands have.
    pub fn outcome(&self) -> &Outcome {
        match &self.state {
            MemberState::Ended(outcome) => outcome,
            MemberState::Running(_)
            | MemberState::RunningOverLimit(_)
            | MemberState::Repeat
            | MemberState::TooLarge
            | MemberState::Expired
            | MemberState::Carried
            | MemberState::Stopped(_)
            | MemberState::Unlisted => unreachable!("a closed block's members ended"),
        }
    }
}

/// The latest blocks, with an index from commands to replies.
#[derive(Clone, Debug)]
pub struct Blocks {
    kept: u64,
    bytes_max: u64,
    bytes: u64,
    blocks: BTreeMap<Slot, Block>,
    places: Places,
    last: Slot,
    /// Highest slot whose block was dropped.
    gone: Slot,
    /// Number of calls of [`Blocks::expire`].
    period: u64,
}

impl Blocks {
    /// Stores the blocks of the last `kept` slots, but at most `bytes_max` bytes. The newest block always
    /// stays.
    pub fn new(kept: u32, bytes_max: u64) -> Blocks {
        Blocks {
            kept: u64::from(kept),
            bytes_max,
            bytes: 0,
            blocks: BTreeMap::new(),
            places: Places::default(),
            last: Slot(0),
            gone: Slot(0),
            period: 0,
        }
    }

    /// Changes the limits of [`Blocks::new`], from the next block on.
    pub fn limit(&mut self, kept: u32, bytes_max: u64) {
        (self.kept, self.bytes_max) = (kept.into(), bytes_max);
    }

    /// Adds the block of `slot`, the newest slot so far, and drops old ones. Returns the commands whose
    /// replies were dropped with them.
    pub fn add(&mut self, slot: Slot, block: Block) -> Vec<Key> {
        for (index, member) in block.members.iter().enumerate() {
            // `Stale` means that the session no longer stores the reply. An earlier block may still have it.
            let is_less = *member.outcome() == Outcome::Refused(Refusal::Stale);
            let key = (member.client, member.about);
            if !(is_less && self.places.get(&key).is_some()) {
                self.places.insert(&key, (slot, index));
            }
        }
        self.bytes += block.bytes;
        self.blocks.insert(slot, Block { period: self.period, ..block });
        self.last = slot;
        let (old, bytes_max) = (slot.minus(self.kept), self.bytes_max);
        self.drop_while(|oldest, _, bytes| oldest <= old || (bytes > bytes_max && oldest < slot))
    }

    /// Ends a period. Beyond `UNEXPIRING_BYTES`, drops the oldest blocks while `has_expired` holds for
    /// their replies and their age in periods. Returns the commands as [`Blocks::add`] does.
    pub fn expire(&mut self, has_expired: impl Fn(&[Member], u64) -> bool) -> Vec<Key> {
        self.period += 1;
        let now = self.period;
        self.drop_while(|_, block, bytes| {
            bytes > UNEXPIRING_BYTES && has_expired(&block.members, now - block.period)
        })
    }

    /// `is_dropped` gets the oldest block with its slot, and the bytes of all blocks.
    fn drop_while(&mut self, is_dropped: impl Fn(Slot, &Block, u64) -> bool) -> Vec<Key> {
        let mut lost = Vec::new();
        while let Some(oldest) =
            self.blocks.first_entry().filter(|oldest| is_dropped(*oldest.key(), oldest.get(), self.bytes))
        {
            let (slot, block) = oldest.remove_entry();
            self.bytes -= block.bytes;
            self.gone = slot;
            let keys = block.members.iter().map(|member| (member.client, member.about));
            lost.extend(keys.filter(|key| self.places.remove(key, slot)));
        }
        lost
    }

    pub fn get(&self, slot: Slot) -> Option<&Block> {
        self.blocks.get(&slot)
    }

    /// The slots of all stored blocks with replies.
    pub fn slots(&self) -> impl Iterator<Item = Slot> + '_ {
        self.blocks.iter().filter(|(_, block)| !block.members.is_empty()).map(|(slot, _)| *slot)
    }

    /// Slot and index of the reply to a command.
    pub fn find(&self, key: &Key) -> Option<(Slot, usize)> {
        self.places.get(key)
    }

    /// The `waiting` commands whose latest reply is in the block of `slot`.
    pub fn answered_by<'a>(&'a self, slot: Slot, waiting: &'a Waiting) -> impl Iterator<Item = Key> + 'a {
        let members = self.blocks.get(&slot).map_or(&[][..], Block::members);
        members.iter().enumerate().filter_map(move |(index, member)| {
            let key = (member.client, member.about);
            (waiting.contains(&key) && self.find(&key) == Some((slot, index))).then_some(key)
        })
    }

    /// Whether shares for `slot` may still be needed: its block is stored, or will be soon.
    pub fn wants(&self, slot: Slot) -> bool {
        slot > self.oldest() && slot <= self.last.plus(self.kept)
    }

    /// The slot below the oldest stored block.
    pub fn oldest(&self) -> Slot {
        self.last.minus(self.kept).max(self.gone)
    }

    /// Adds the proof to the block of `slot`.
    pub fn prove(&mut self, slot: Slot, proof: BlockProof) {
        if let Some(block) = self.blocks.get_mut(&slot) {
            block.proof = Some(proof);
        }
    }

    pub fn cosign(&mut self, slot: Slot, cosignatures: Cosignatures) {
        if let Some(block) = self.blocks.get_mut(&slot) {
            block.cosignatures = Some(cosignatures);
        }
    }

    /// No longer finds the reply to a command in the block of `slot`.
    pub fn give_up(&mut self, key: &Key, slot: Slot) {
        self.places.remove(key, slot);
    }

    /// Notes that a period ends while a client waits for a proof of the block of `slot`.
    pub fn note_awaited(&mut self, slot: Slot) {
        if let Some(block) = self.blocks.get_mut(&slot) {
            block.periods_awaited = block.periods_awaited.saturating_add(1);
        }
    }

    /// Whether the signature of the block of `slot` is checked here.
    pub fn is_checked(&self, slot: Slot) -> bool {
        self.blocks.get(&slot).is_some_and(|block| block.is_checked)
    }

    /// Marks the block of `slot`, so that its next signature is checked here.
    pub fn check(&mut self, slot: Slot) {
        if let Some(block) = self.blocks.get_mut(&slot) {
            block.is_checked = true;
        }
    }

    /// Drops the signature of a block, unless it was checked here. Returns whether there was one to doubt.
    pub fn doubt(&mut self, slot: Slot) -> bool {
        let block = self.blocks.get_mut(&slot).filter(|block| !block.is_checked);
        let block = block.filter(|block| matches!(block.proof, Some(BlockProof::Signed(_))));
        block.map(|block| (block.proof, block.is_checked) = (None, true)).is_some()
    }

    pub fn is_proven(&self, slot: Slot) -> bool {
        self.blocks.get(&slot).is_some_and(|block| block.proof.is_some())
    }

    /// Drops all blocks, since another state is installed after `slot`.
    pub fn reset(&mut self, slot: Slot) {
        self.blocks.clear();
        self.places = Places::default();
        self.bytes = 0;
        self.last = slot;
        self.gone = slot;
    }
}

/// Signature shares by statement and replica, at most one of each replica. After an invalid share, a
/// replica's shares are ignored until its state is known to be right.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    shares: BTreeMap<Statement, BTreeMap<ReplicaId, Share>>,
    combining: Option<Statement>,
    faulty: Vec<ReplicaId>,
    /// Shares of replaced members. They still count, but prove nothing against the successors.
    inherited: Vec<(Statement, ReplicaId)>,
}

/// A share, with the digest that it covers.
#[derive(Clone, Copy, Debug)]
struct Share {
    digest: Digest,
    /// `None` if the author only agrees on the digest.
    share: Option<SignatureShare>,
    /// Made with the reply key of the author, and not verified.
    signature: Option<Signature>,
}

/// What a signature on a statement takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Enough {
    /// Replicas that agree on the digest.
    pub agree: usize,
    /// Replicas whose shares are combined.
    pub shares: usize,
}

impl Shares {
    /// Adds a share. Only the first one of a replica for a statement and digest counts.
    pub fn add(&mut self, statement: Statement, author: ReplicaId, digest: Digest, share: SignatureShare) {
        if self.faulty.contains(&author) {
            return;
        }
        self.note(statement, author, Share { digest, share: Some(share), signature: None });
    }

    /// Notes that `author` agrees on the digest of a statement, although it has no share for it.
    pub fn agree(&mut self, statement: Statement, author: ReplicaId, digest: Digest) {
        self.note(statement, author, Share { digest, share: None, signature: None });
    }

    /// Notes that `author` agrees on the digest of a block, with the signature of its reply key.
    pub fn cosign(&mut self, slot: Slot, author: ReplicaId, digest: Digest, signature: Signature) {
        let said = Share { digest, share: None, signature: Some(signature) };
        self.note(Statement::Block(slot), author, said);
    }

    /// The signatures of reply keys on this digest of a block.
    pub fn signatures(&self, slot: Slot, digest: Digest) -> impl Iterator<Item = (ReplicaId, Signature)> {
        let all = self.shares.get(&Statement::Block(slot)).into_iter().flatten();
        all.filter(move |(_, said)| said.digest == digest)
            .filter_map(|(author, said)| Some((*author, said.signature?)))
    }

    pub fn drop_signature(&mut self, slot: Slot, author: ReplicaId) {
        if let Some(said) = self.shares.get_mut(&Statement::Block(slot)).and_then(|all| all.get_mut(&author))
        {
            said.signature = None;
        }
    }

    fn note(&mut self, statement: Statement, author: ReplicaId, share: Share) {
        let known = self.shares.entry(statement).or_default().entry(author).or_insert(share);
        if known.digest != share.digest {
            *known = share;
        } else {
            known.share = known.share.or(share.share);
            known.signature = known.signature.or(share.signature);
        }
    }

    /// Whether the share of `author` on a statement has come, whatever it covers.
    pub fn has(&self, statement: Statement, author: ReplicaId) -> bool {
        let said = self.shares.get(&statement).and_then(|shares| shares.get(&author));
        said.is_some_and(|said| said.share.is_some())
    }

    /// Number of shares on a statement.
    pub fn count(&self, statement: Statement) -> usize {
        let shares = self.shares.get(&statement);
        shares.map_or(0, |shares| shares.values().filter(|share| share.share.is_some()).count())
    }

    /// Whether `author` agrees on this digest of a statement.
    pub fn agrees(&self, statement: Statement, author: ReplicaId, digest: Digest) -> bool {
        let said = self.shares.get(&statement).and_then(|shares| shares.get(&author));
        said.is_some_and(|said| said.digest == digest)
    }

    /// The replicas that agree on this digest of a statement, each with its share if it has signed.
    pub fn agreeing(
        &self,
        statement: Statement,
        digest: Digest,
    ) -> impl Iterator<Item = (ReplicaId, Option<&SignatureShare>)> {
        let all = self.shares.get(&statement).into_iter().flatten();
        all.filter(move |(_, said)| said.digest == digest)
            .map(|(author, said)| (*author, said.share.as_ref()))
    }

    /// The share of `author` on a statement with this digest.
    pub fn of(&self, statement: Statement, author: ReplicaId, digest: Digest) -> Option<SignatureShare> {
        let share = self.shares.get(&statement)?.get(&author)?;
        share.share.filter(|_| share.digest == digest)
    }

    /// Starts to combine the shares on a statement with this digest, and returns them. `None` if there are
    /// fewer than `enough`, or if another combination is in progress until [`Shares::combined`]. Several at a
    /// time would take all workers from the verification of requests.
    pub fn begin(
        &mut self,
        statement: Statement,
        digest: Digest,
        enough: Enough,
    ) -> Option<Vec<(u16, SignatureShare)>> {
        if self.combining.is_some() {
            return None;
        }
        let equal = || self.agreeing(statement, digest);
        let shares: Vec<_> = equal().filter_map(|(author, share)| Some((author.0, *share?))).collect();
        if equal().count() < enough.agree || shares.len() < enough.shares {
            return None;
        }
        self.combining = Some(statement);
        Some(shares)
    }

    /// Ends a combination. Returns the `culprits` with invalid shares that were not known before.
    pub fn combined(&mut self, culprits: &[ReplicaId]) -> Vec<ReplicaId> {
        let mut culprits = culprits.to_vec();
        if let Some(statement) = self.combining.take() {
            culprits.retain(|author| !self.drop_inherited(statement, *author));
        }
        let fresh: Vec<ReplicaId> = culprits.iter().copied().filter(|c| !self.faulty.contains(c)).collect();
        if fresh.is_empty() {
            return fresh;
        }
        self.faulty.extend(&fresh);
        for shares in self.shares.values_mut() {
            shares.retain(|author, _| !self.faulty.contains(author));
        }
        fresh
    }

    /// Whether the predecessor of `author` has spoken on a statement.
    pub fn is_inherited(&self, statement: Statement, author: ReplicaId) -> bool {
        self.inherited.contains(&(statement, author))
    }

    /// Drops a share if the predecessor of `author` sent it, and returns whether it did.
    fn drop_inherited(&mut self, statement: Statement, author: ReplicaId) -> bool {
        let Some(place) = self.inherited.iter().position(|entry| *entry == (statement, author)) else {
            return false;
        };
        self.inherited.swap_remove(place);
        if let Some(shares) = self.shares.get_mut(&statement) {
            shares.remove(&author);
        }
        true
    }

    /// Notes that a new member has the number `author`.
    pub fn replace(&mut self, author: ReplicaId) {
        self.forgive(author);
        self.inherited.retain(|(_, signer)| *signer != author);
        let signed = self.shares.iter().filter(|(_, shares)| shares.contains_key(&author));
        self.inherited.extend(signed.map(|(statement, _)| (*statement, author)));
    }

    /// Drops everything, since the state of this replica was wrong: so were its own shares and its verdicts
    /// on others.
    pub fn forget(&mut self) {
        self.shares.clear();
        self.faulty.clear();
    }

    /// Accepts shares of `author` again, since its state was right at a checkpoint. Its invalid shares may
    /// have come from a wrong state that it has replaced.
    pub fn forgive(&mut self, author: ReplicaId) {
        self.faulty.retain(|faulty| *faulty != author);
    }

    /// Drops the shares on the blocks up to `oldest`.
    pub fn prune(&mut self, oldest: Slot) {
        while let Some(first) = self.shares.first_entry().filter(|it| *it.key() <= Statement::Block(oldest)) {
            first.remove();
        }
    }

    /// Drops the shares on `replaced` certificates.
    pub fn prune_certificates(&mut self, replaced: Range<Statement>) {
        self.shares.retain(|statement, _| !replaced.contains(statement));
    }
}

#[cfg(test)]
mod tests;
