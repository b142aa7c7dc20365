//! State transfer. A replica fetches a certified state if the others no longer store the decisions that it
//! misses, or if its own state is wrong.
//!
//! ```text
//!   a peer offers a state: the goal --> each peer that offers the same state is a source
//!   leaves of the Merkle tree, in blocks with a path to the certified root --> digests of all sections
//!   lists of the sections that differ from the local ones --> digests of all chunks
//!   missing chunks, from all sources at once
//! ```
//!
//! Each chunk is checked by its digest. So the chunks of an abandoned goal stay useful. If a source leaves a
//! question unanswered for a whole period, the question goes to others.

mod chunk_index;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_crypto::{Digest, merkle};
use smr_state::{Chunk, SECTION_CHUNKS_MAX, Section};
use smr_wire::{ReplicaId, Slot};

use self::chunk_index::ChunkIndex;
use crate::interface::message::{ASKED_MAX, Offer, PeerMessage};
use crate::state::snapshot::{BLOCK_HEIGHT, SECTIONS_MAX, Snapshot, at_place, place};

/// Most bytes of local chunks that are hashed at a time. It takes a few milliseconds.
const LOOKED_AT_BYTES: usize = 4 << 20;

/// While so many chunks are known to be missing, no further list is asked for. Each takes 52 bytes of memory.
const LISTED_AHEAD_MAX: usize = 1 << 16;

/// Most open questions to a source.
const QUESTIONS_MAX: usize = 4;

/// The state of a transfer.
#[derive(Clone, Debug, Default)]
pub struct Transfer {
    /// Decisions up to this slot are missing, and correct peers no longer store them. `None` if no state is
    /// wanted.
    wanted: Option<Slot>,
    /// The peers that were asked for a state last.
    asked: Vec<ReplicaId>,
    goal: Option<Goal>,
    /// Peers that have the goal.
    sources: BTreeMap<ReplicaId, Source>,
    /// Peers that offered a newer state instead.
    newer: BTreeMap<ReplicaId, Slot>,
    /// Peers that sent wrong data for the goal.
    faulty: BTreeSet<ReplicaId>,
    /// Peers that left a question for the goal unanswered for too long.
    late: BTreeSet<ReplicaId>,
    /// Peers whose goal was abandoned. They are asked again only if no other peer offers a state. Otherwise a
    /// faulty one that is always the first to offer, and then serves nothing, could hold this replica back.
    failed: BTreeSet<ReplicaId>,
    /// Whether no offer has come since peers were last asked.
    is_unanswered: bool,
    /// The last state that was fetched, and had another format. So have all earlier ones.
    refused: Option<Checkpoint>,
    at_hand: AtHand,
}

/// Local sections and chunks that may be reused, by digest.
#[derive(Clone, Debug, Default)]
struct AtHand {
    sections: BTreeMap<Digest, Found>,
    /// Over those sections, once a chunk was looked for.
    index: Option<ChunkIndex>,
    /// Those of incomplete sections.
    chunks: BTreeMap<Digest, Chunk>,
    /// Whether all were hashed on their arrival, and no application has used them since.
    are_fetched: bool,
}

#[derive(Clone, Debug)]
struct Found {
    section: Section,
    /// Whether the section was hashed since this transfer began. If so, it is not hashed again for the next
    /// goal. Otherwise a faulty peer could cause work by making the replica change its goal.
    is_sound: bool,
}

/// The state that is being fetched.
#[derive(Clone, Debug)]
struct Goal {
    certificate: CheckpointCertificate,
    root: Digest,
    sections: Vec<Part>,
    /// Number of incomplete sections.
    missing: u32,
    /// The next items to request: blocks of leaves, sections without a list, and places of missing chunks.
    blocks_left: VecDeque<u32>,
    lists_left: VecDeque<u32>,
    chunks_left: VecDeque<u32>,
    /// Number of missing blocks of leaves.
    blocks_missing: u32,
    /// Sections with local chunks that have not been hashed yet.
    at_hand: Vec<u32>,
}

/// A section of the wanted state, as far as it is known.
#[derive(Clone, Debug)]
enum Part {
    Unknown,
    /// The digest from the Merkle tree.
    Named(Digest),
    /// A local section with the right digest. Its memory may have changed since it was hashed.
    AtHand(Section),
    /// The digests of all chunks, and the chunks that are there. Local ones may not have been hashed yet.
    Listed {
        leaves: Vec<Digest>,
        chunks: Vec<Option<Chunk>>,
        is_looked_at: bool,
    },
    Whole(Section),
}

/// A peer that has the goal.
#[derive(Clone, Debug, Default)]
struct Source {
    questions: Vec<Question>,
    /// Number of incomplete answers.
    short: u64,
}

#[derive(Clone, Debug)]
struct Question {
    what: Asked,
    /// Whether a period has ended since the question.
    is_old: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Asked {
    Block(u32),
    Lists(Vec<u32>),
    Chunks(Vec<u32>),
}

impl Transfer {
    /// Begins a transfer, since correct peers no longer store the decisions up to `base`. Returns false if
    /// one is in progress.
    pub fn want(&mut self, base: Slot) -> bool {
        let fresh = self.wanted.is_none();
        self.wanted = Some(base);
        fresh
    }

    /// Wants a state after `from` or a later slot, since the local state may be corrupted. Local chunks are
    /// hashed again before they are reused.
    pub fn begin_again(&mut self, from: Slot) {
        self.wanted = Some(from);
        self.give_up();
        self.at_hand.sections.values_mut().for_each(|found| found.is_sound = false);
        self.at_hand.are_fetched = false;
    }

    pub fn is_wanted(&self) -> bool {
        self.wanted.is_some()
    }

    /// The transfer ends when the replica has reached this slot, by a state or by decisions.
    pub fn wanted(&self) -> Option<Slot> {
        self.wanted
    }

    /// Number of complete sections, and of all sections.
    pub fn progress(&self) -> Option<(u32, u32)> {
        let goal = self.goal.as_ref()?;
        Some((goal.count() - goal.missing, goal.count()))
    }

    /// Adds sections of a local snapshot that may be reused. They are hashed first.
    pub fn has_at_hand(&mut self, sections: &[Section]) {
        (self.at_hand.are_fetched, self.at_hand.index) = (false, None);
        for section in sections {
            let found = Found { section: section.clone(), is_sound: false };
            self.at_hand.sections.entry(section.digest()).or_insert(found);
        }
    }

    /// Questions for a state above `above`. Without a goal, the next `enough` peers in turn are asked for any
    /// state, so that a correct one is among them. With a goal, the other peers are asked whether they have
    /// it too.
    pub fn seek(
        &mut self,
        me: ReplicaId,
        size: usize,
        enough: usize,
        above: Slot,
    ) -> Vec<(ReplicaId, PeerMessage)> {
        let others = (0..size).map(ReplicaId::at).filter(|peer| *peer != me);
        if let Some(goal) = &self.goal {
            let begun = Some(goal.certificate.checkpoint.slot);
            let idle = others.filter(|peer| !self.sources.contains_key(peer) && !self.faulty.contains(peer));
            return idle.map(|peer| (peer, PeerMessage::StateQuery { above, begun })).collect();
        }
        let after = self.asked.last().unwrap_or(&me).index();
        let in_turn =
            || (1..=size).map(|step| ReplicaId::at((after + step) % size)).filter(|peer| *peer != me);
        if std::mem::replace(&mut self.is_unanswered, true)
            || in_turn().all(|peer| self.failed.contains(&peer))
        {
            self.failed.clear();
        }
        self.asked = in_turn().filter(|peer| !self.failed.contains(peer)).take(enough).collect();
        self.asked.iter().map(|peer| (*peer, PeerMessage::StateQuery { above, begun: None })).collect()
    }

    /// Handles a verified offer of `from` to a replica that needs a state above `above`. Returns whether it
    /// is the new goal.
    pub fn offered(&mut self, from: ReplicaId, above: Slot, offer: Offer) -> bool {
        let Offer { certificate, count, root } = offer;
        let slot = certificate.checkpoint.slot;
        if !self.is_wanted()
            || self.faulty.contains(&from)
            || slot <= above
            || self.refused.is_some_and(|refused| slot < refused.slot || certificate.checkpoint == refused)
            || !(1..=SECTIONS_MAX).contains(&count)
        {
            return false;
        }
        match &self.goal {
            Some(goal) if goal.certificate.checkpoint == certificate.checkpoint => {
                self.sources.entry(from).or_default();
                false
            }
            Some(goal) => {
                if slot > goal.certificate.checkpoint.slot {
                    self.newer.insert(from, slot);
                }
                false
            }
            // The first offer decides the goal. Only then are others asked for the same state, so that all
            // sources keep it.
            None if !self.asked.contains(&from) => false,
            None => {
                self.goal = Some(Goal {
                    certificate,
                    root,
                    sections: vec![Part::Unknown; count as usize],
                    missing: count,
                    blocks_left: (0..merkle::in_blocks(count, BLOCK_HEIGHT)).collect(),
                    blocks_missing: merkle::in_blocks(count, BLOCK_HEIGHT),
                    lists_left: VecDeque::new(),
                    chunks_left: VecDeque::new(),
                    at_hand: Vec::new(),
                });
                self.sources.entry(from).or_default();
                self.is_unanswered = false;
                true
            }
        }
    }

    /// The next questions to the sources.
    pub fn ask(&mut self) -> Vec<(ReplicaId, PeerMessage)> {
        let mut asks = Vec::new();
        let Some(goal) = &mut self.goal else { return asks };
        let slot = goal.certificate.checkpoint.slot;
        loop {
            // Choose the source with the fewest open questions. Among equals, prefer complete answers: a
            // source that sends little at a time does not get the rest again. Sources that were late come
            // last.
            let free = self.sources.iter_mut().filter(|(_, source)| source.questions.len() < QUESTIONS_MAX);
            let next = free.min_by_key(|(peer, source)| {
                (self.late.contains(peer), source.questions.len(), source.short)
            });
            let Some((peer, source)) = next else { return asks };
            let Some(what) = goal.next() else { return asks };
            asks.push((*peer, what.message(slot)));
            source.questions.push(Question { what, is_old: false });
        }
    }

    /// Handles a block of leaves. Returns whether it was missing and belongs to the certified state.
    pub fn received_leaves(
        &mut self,
        from: ReplicaId,
        slot: Slot,
        leaves: Vec<Digest>,
        path: &merkle::Path,
    ) -> bool {
        let Some(goal) = self.goal.as_mut().filter(|goal| goal.certificate.checkpoint.slot == slot) else {
            return false;
        };
        let block = path.index;
        let first = (block as usize) << BLOCK_HEIGHT;
        if self.faulty.contains(&from) {
            return false;
        }
        let known = goal.sections.get(first..).and_then(|rest| rest.chunks(1 << BLOCK_HEIGHT).next());
        if known.is_some_and(|known| !matches!(known[0], Part::Unknown)) {
            self.sources.entry(from).and_modify(|source| source.answered(&Asked::Block(block)));
            return false;
        }
        let is_valid = known.is_some_and(|known| known.len() == leaves.len())
            && path.count == merkle::in_blocks(goal.count(), BLOCK_HEIGHT)
            && path.root_from(merkle::Tree::new(leaves.clone()).root()) == Some(goal.root);
        if !is_valid {
            self.found_lying(from);
            return false;
        }
        self.sources.entry(from).and_modify(|source| source.answered(&Asked::Block(block)));
        goal.blocks_left.retain(|left| *left != block);
        goal.blocks_missing -= 1;
        for (index, leaf) in (first..).zip(leaves) {
            let section = u32::try_from(index).expect("fewer than 2^32");
            goal.sections[index] = match self.at_hand.sections.remove(&leaf) {
                Some(Found { section, is_sound: true }) => {
                    goal.missing -= 1;
                    Part::Whole(section)
                }
                Some(found) => {
                    goal.at_hand.push(section);
                    Part::AtHand(found.section)
                }
                None => {
                    goal.lists_left.push_back(section);
                    Part::Named(leaf)
                }
            };
        }
        true
    }

    /// Whether there are local chunks that were not hashed yet.
    pub fn has_to_look(&self) -> bool {
        self.goal.as_ref().is_some_and(|goal| !goal.at_hand.is_empty())
    }

    /// Hashes some of the local chunks. Chunks that have changed in memory are fetched.
    pub fn look_at_hand(&mut self) {
        let Some(goal) = &mut self.goal else { return };
        let mut bytes = 0;
        while bytes < LOOKED_AT_BYTES
            && let Some(section) = goal.at_hand.pop()
        {
            bytes += goal.look_at(section);
        }
    }

    /// Handles lists of chunk digests. Returns whether one was missing and belongs to the certified state.
    pub fn received_lists(&mut self, from: ReplicaId, slot: Slot, lists: Vec<(u32, Vec<Digest>)>) -> bool {
        self.received_items(from, slot, Kind::Lists, lists, |goal, at_hand, section, leaves| {
            let Some(Part::Named(digest)) = goal.sections.get(section as usize) else { return None };
            let fits = (1..=SECTION_CHUNKS_MAX).contains(&leaves.len());
            let is_right = fits && Section::digest_of(&leaves) == *digest;
            if is_right {
                goal.list(section, leaves, at_hand);
            }
            Some(is_right)
        })
    }

    /// Handles chunks. Returns whether one was missing and belongs to the certified state.
    pub fn received(&mut self, from: ReplicaId, slot: Slot, chunks: Vec<(u32, Chunk)>) -> bool {
        self.received_items(from, slot, Kind::Chunks, chunks, |goal, _, place, chunk| {
            let leaf = goal.wants(place)?;
            if chunk.digest() == leaf {
                goal.put(place, chunk);
                return Some(true);
            }
            Some(false)
        })
    }

    /// Handles an answer. `take` returns whether an item is right, or `None` if it was not missing.
    fn received_items<T>(
        &mut self,
        from: ReplicaId,
        slot: Slot,
        kind: Kind,
        items: Vec<(u32, T)>,
        mut take: impl FnMut(&mut Goal, &mut AtHand, u32, T) -> Option<bool>,
    ) -> bool {
        let Some(goal) = self.goal.as_mut().filter(|goal| goal.certificate.checkpoint.slot == slot) else {
            return false;
        };
        if self.faulty.contains(&from) {
            return false;
        }
        let first = items.first().map(|(first, _)| *first);
        let asked =
            self.sources.get_mut(&from).zip(first).and_then(|(source, first)| source.answers(first, kind));
        let (mut useful, mut lies) = (false, false);
        for (place, item) in items.into_iter().take(ASKED_MAX) {
            let is_right = take(goal, &mut self.at_hand, place, item);
            useful |= is_right == Some(true);
            lies |= is_right == Some(false);
        }
        // The rest of an incomplete answer is asked again.
        if asked.is_some_and(|asked| goal.ask_again(asked)) {
            self.sources.entry(from).and_modify(|source| source.short += 1);
        }
        if lies {
            self.found_lying(from);
        }
        useful
    }

    /// Ignores a source with a wrong answer for as long as the goal stays the same.
    fn found_lying(&mut self, peer: ReplicaId) {
        if self.sources.contains_key(&peer) {
            self.faulty.insert(peer);
            self.drop_source(peer);
        }
    }

    /// Removes a source. Its open questions go to others.
    fn drop_source(&mut self, peer: ReplicaId) {
        if let (Some(source), Some(goal)) = (self.sources.remove(&peer), &mut self.goal) {
            for question in source.questions {
                goal.ask_again(question.what);
            }
        }
    }

    /// Ends a period. Sources with a question from before the period are dropped.
    ///
    /// The goal is abandoned if it has no source left. It is also abandoned if it has fewer than `enough`
    /// sources while other peers have a newer state. Its chunks stay available.
    pub fn period_passed(&mut self, enough: usize) {
        let is_late = |source: &Source| source.questions.iter().any(|question| question.is_old);
        let late: Vec<ReplicaId> =
            self.sources.iter().filter(|(_, source)| is_late(source)).map(|(peer, _)| *peer).collect();
        for peer in late {
            self.drop_source(peer);
            self.late.insert(peer);
        }
        let questions = self.sources.values_mut().flat_map(|source| &mut source.questions);
        questions.for_each(|question| question.is_old = true);
        let has_newer = !std::mem::take(&mut self.newer).is_empty();
        if self.goal.is_some() && (self.sources.is_empty() || (self.sources.len() < enough && has_newer)) {
            self.failed.extend(self.sources.keys().chain(&self.faulty).chain(&self.late).copied());
            self.give_up();
        }
    }

    /// Abandons the goal, since other replicas than before will be asked.
    pub fn leave_all(&mut self) {
        self.give_up();
        self.failed.clear();
    }

    /// Abandons the goal, but keeps its chunks for reuse.
    fn give_up(&mut self) {
        let Some(goal) = self.goal.take() else { return };
        // A goal without leaves has taken nothing from the local parts.
        if goal.sections.iter().any(|part| !matches!(part, Part::Unknown)) {
            let before = std::mem::replace(&mut self.at_hand, AtHand::of(goal.sections));
            // No snapshot of the replica has the rest of a copy.
            if before.are_fetched {
                self.at_hand.are_fetched = true;
                self.at_hand.sections.extend(before.sections);
                self.at_hand.chunks.extend(before.chunks);
            }
        }
        (self.sources, self.faulty, self.late, self.newer) = Default::default();
    }

    /// Returns the state once it is complete. The transfer then waits for [`Transfer::finish`].
    pub fn complete(&mut self) -> Option<(CheckpointCertificate, Snapshot)> {
        if self.goal.as_ref()?.missing > 0 {
            return None;
        }
        let Goal { certificate, sections, .. } = self.goal.take()?;
        self.sources.clear();
        let whole = |part| if let Part::Whole(section) = part { Some(section) } else { None };
        Some((certificate, Snapshot::of_sections(sections.into_iter().filter_map(whole).collect())))
    }

    /// Continues after a complete state of another format. It is not fetched again, nor is an earlier one.
    pub fn refuse(&mut self, checkpoint: Checkpoint) {
        let wanted = self.wanted;
        self.finish();
        (self.wanted, self.refused) = (wanted, Some(checkpoint));
    }

    /// Ends the transfer of a state that is not installed. The next one fetches only what differs from it.
    pub fn continue_from(&mut self, sections: &[Section]) {
        self.finish();
        sections.iter().for_each(|section| self.at_hand.put(section.clone(), true));
        self.at_hand.are_fetched = true;
    }

    /// Ends the transfer. The next one will ask the next peer in turn.
    pub fn finish(&mut self) {
        *self = Transfer { asked: std::mem::take(&mut self.asked), ..Transfer::default() };
    }
}

impl AtHand {
    /// The local parts of an abandoned goal.
    fn of(parts: Vec<Part>) -> AtHand {
        let mut at_hand = AtHand::default();
        for part in parts {
            match part {
                Part::Unknown | Part::Named(_) => {}
                Part::Listed { chunks, .. } => at_hand.add(chunks.into_iter().flatten()),
                Part::AtHand(section) => at_hand.put(section, false),
                Part::Whole(section) => at_hand.put(section, true),
            }
        }
        at_hand
    }

    fn put(&mut self, section: Section, is_sound: bool) {
        self.sections.insert(section.digest(), Found { section, is_sound });
    }

    fn add(&mut self, chunks: impl Iterator<Item = Chunk>) {
        self.chunks.extend(chunks.map(|chunk| (chunk.digest(), chunk)));
    }

    /// Whole sections are taken before the first call, so that the index need not cover them.
    fn chunk(&mut self, digest: &Digest) -> Option<Chunk> {
        let sections = || self.sections.values().map(|found| found.section.clone()).collect();
        let index = self.index.get_or_insert_with(|| ChunkIndex::new(sections()));
        index.get(digest).or_else(|| self.chunks.get(digest).cloned())
    }
}

impl Goal {
    fn count(&self) -> u32 {
        u32::try_from(self.sections.len()).expect("checked when it was offered")
    }

    /// The next question to a source. Digests come first, since they show what is missing.
    fn next(&mut self) -> Option<Asked> {
        if let Some(block) = self.blocks_left.pop_front() {
            return Some(Asked::Block(block));
        }
        // With all leaves, whole local sections are found before their chunks are asked for.
        if self.blocks_missing > 0 {
            return None;
        }
        let sections = &self.sections;
        let is_far_ahead = self.chunks_left.len() >= LISTED_AHEAD_MAX;
        let is_named = |section: u32| matches!(sections[section as usize], Part::Named(_));
        let mut lists = || first_of(&mut self.lists_left, is_named).map(Asked::Lists);
        let mut chunks =
            || first_of(&mut self.chunks_left, |place| wants(sections, place).is_some()).map(Asked::Chunks);
        if is_far_ahead { chunks().or_else(lists) } else { lists().or_else(chunks) }
    }

    /// The digest of the chunk at `place`, if it is missing.
    fn wants(&self, place: u32) -> Option<Digest> {
        wants(&self.sections, place)
    }

    /// Stores the chunk digests of a section, and takes the chunks that are available locally.
    fn list(&mut self, section: u32, leaves: Vec<Digest>, at_hand: &mut AtHand) {
        let chunks: Vec<Option<Chunk>> = leaves.iter().map(|leaf| at_hand.chunk(leaf)).collect();
        let missing = (0..).zip(&chunks).filter(|(_, chunk)| chunk.is_none());
        self.chunks_left.extend(missing.map(|(index, _)| place(section, index)));
        let is_looked_at = at_hand.are_fetched || chunks.iter().all(Option::is_none);
        if !is_looked_at {
            self.at_hand.push(section);
        }
        self.sections[section as usize] = Part::Listed { leaves, chunks, is_looked_at };
        self.complete(section as usize);
    }

    /// Hashes the local chunks of a section, and returns their size in bytes.
    fn look_at(&mut self, section: u32) -> usize {
        let part = &mut self.sections[section as usize];
        match part {
            Part::AtHand(found) => {
                let found = found.clone();
                if found.is_sound() {
                    *part = Part::Whole(found.clone());
                    self.missing -= 1;
                    return usize::try_from(found.bytes()).unwrap_or(usize::MAX);
                }
                let chunks = found.chunks();
                let leaves = chunks.iter().map(Chunk::digest).collect();
                let chunks = chunks.into_iter().map(Some).collect();
                *part = Part::Listed { leaves, chunks, is_looked_at: false };
                self.look_at(section)
            }
            Part::Listed { chunks, is_looked_at, .. } => {
                *is_looked_at = true;
                let mut bytes = 0;
                for (index, chunk) in chunks.iter_mut().enumerate() {
                    bytes += chunk.as_ref().map_or(0, Chunk::size);
                    if chunk.take_if(|chunk| !chunk.is_sound()).is_some() {
                        self.chunks_left.push_back(place(section, index));
                    }
                }
                self.complete(section as usize);
                bytes
            }
            Part::Unknown | Part::Named(_) | Part::Whole(_) => 0,
        }
    }

    fn put(&mut self, place: u32, chunk: Chunk) {
        let (section, index) = at_place(place);
        if let Part::Listed { chunks, .. } = &mut self.sections[section] {
            chunks[index] = Some(chunk);
        }
        self.complete(section);
    }

    /// Marks a section as complete if it has all its chunks.
    fn complete(&mut self, section: usize) {
        let Part::Listed { chunks, is_looked_at: true, .. } = &mut self.sections[section] else { return };
        if chunks.iter().all(Option::is_some) {
            let chunks = Vec::from_iter(std::mem::take(chunks).into_iter().flatten());
            self.sections[section] = Part::Whole(Section::new(&chunks));
            self.missing -= 1;
        }
    }

    /// Puts the missing items of a question first in the queue. Returns whether there were any.
    fn ask_again(&mut self, what: Asked) -> bool {
        let sections = &self.sections;
        match what {
            Asked::Block(block) => {
                let is_missing = matches!(sections[(block as usize) << BLOCK_HEIGHT], Part::Unknown);
                give_back(&mut self.blocks_left, vec![block], |_| is_missing)
            }
            Asked::Lists(lists) => give_back(&mut self.lists_left, lists, |section| {
                matches!(sections[section as usize], Part::Named(_))
            }),
            Asked::Chunks(places) => {
                give_back(&mut self.chunks_left, places, |place| wants(sections, place).is_some())
            }
        }
    }
}

fn wants(sections: &[Part], place: u32) -> Option<Digest> {
    let (section, index) = at_place(place);
    match sections.get(section)? {
        Part::Listed { leaves, chunks, .. } if chunks.get(index)?.is_none() => Some(leaves[index]),
        _ => None,
    }
}

/// Takes the first missing items, as many as fit into a question. `None` if there is none.
fn first_of(left: &mut VecDeque<u32>, is_missing: impl Fn(u32) -> bool) -> Option<Vec<u32>> {
    let mut first = Vec::new();
    while first.len() < ASKED_MAX
        && let Some(next) = left.pop_front()
    {
        if is_missing(next) {
            first.push(next);
        }
    }
    (!first.is_empty()).then_some(first)
}

/// Puts missing items back to the front of the queue. Returns whether there were any.
fn give_back(left: &mut VecDeque<u32>, asked: Vec<u32>, is_missing: impl Fn(u32) -> bool) -> bool {
    let before = left.len();
    asked.into_iter().rev().filter(|next| is_missing(*next)).for_each(|next| left.push_front(next));
    left.len() > before
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Lists,
    Chunks,
}

impl Source {
    fn answered(&mut self, what: &Asked) {
        self.questions.retain(|question| question.what != *what);
    }

    /// Removes and returns the question that an answer beginning with `first` belongs to.
    fn answers(&mut self, first: u32, kind: Kind) -> Option<Asked> {
        let is_it = |question: &Question| match &question.what {
            Asked::Block(_) => false,
            Asked::Lists(asked) => kind == Kind::Lists && asked.contains(&first),
            Asked::Chunks(asked) => kind == Kind::Chunks && asked.contains(&first),
        };
        let at = self.questions.iter().position(is_it)?;
        Some(self.questions.swap_remove(at).what)
    }
}

impl Asked {
    fn message(&self, slot: Slot) -> PeerMessage {
        match self {
            Asked::Block(block) => PeerMessage::LeavesQuery { slot, block: *block },
            Asked::Lists(sections) => PeerMessage::ListsQuery { slot, sections: sections.clone() },
            Asked::Chunks(places) => PeerMessage::ChunksQuery { slot, places: places.clone() },
        }
    }
}

#[cfg(test)]
mod tests;
