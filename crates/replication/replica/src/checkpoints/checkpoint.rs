//! Checkpoints. Every K slots each replica votes for the digest of its state. With n-f equal votes the
//! checkpoint is stable, and the replica may drop the log below it. The certificate also shows a lagging
//! replica which state to fetch.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::{Group, LocalReplica};
use smr_crypto::Signature;
use smr_genesis::parameters::config::Config;
use smr_wire::{ReplicaId, Slot};

use crate::interface::message::PeerMessage;
use crate::state::snapshot::Snapshot;

/// Stable snapshots that a replica stores besides those that peers fetch: the last one and the one before.
const IMAGES_KEPT: usize = 2;

/// The one before is dropped if it is larger. It would keep each page in memory that was written or deleted
/// since. A peer that was offered it has pinned it.
const EARLIER_BYTES_MAX: u64 = 16 << 20;

/// Most snapshots of this replica above the stable checkpoint. A replica can be ahead of the others. If it is
/// further ahead than this, the others reach the newest of these checkpoints on their own.
const IMAGES_AHEAD_MAX: usize = 3;

/// Most votes stored of each replica, since a peer may be ahead of this replica.
const VOTES_KEPT: usize = 3;

/// Votes, snapshots and the newest certificate.
#[derive(Clone, Debug)]
pub struct Checkpoints {
    votes: BTreeMap<ReplicaId, BTreeMap<Slot, (Checkpoint, Signature)>>,
    images: BTreeMap<Slot, Kept>,
    pins: BTreeMap<ReplicaId, Pin>,
    /// Most snapshots pinned at a time: one for a lagging replica, and one for each of f faulty ones.
    pins_max: usize,
    pin_periods: u64,
    stable: Option<CheckpointCertificate>,
    own: Option<(Checkpoint, Signature)>,
    /// Periods with a snapshot above the stable checkpoint, since that became stable.
    waited_periods: u64,
}

/// A snapshot of this replica, with its certificate once it is stable.
#[derive(Clone, Debug)]
struct Kept {
    image: Arc<Snapshot>,
    certificate: Option<CheckpointCertificate>,
}

/// A snapshot that a peer fetches. It is stored for a limited time, even if newer ones are stable.
#[derive(Clone, Copy, Debug)]
struct Pin {
    slot: Slot,
    periods_left: u64,
}

impl Checkpoints {
    pub fn new(config: &Config, faults: u16) -> Checkpoints {
        Checkpoints {
            votes: BTreeMap::new(),
            images: BTreeMap::new(),
            pins: BTreeMap::new(),
            pins_max: usize::from(faults) + 1,
            pin_periods: config.image_pin_ms.div_ceil(config.repeat_ms),
            stable: None,
            own: None,
            waited_periods: 0,
        }
    }

    /// Uses the limits of `config`, in a group that tolerates `faults`, for snapshots that peers ask for from
    /// now on.
    pub fn limit(&mut self, config: &Config, faults: u16) {
        self.pins_max = usize::from(faults) + 1;
        self.pin_periods = config.image_pin_ms.div_ceil(config.repeat_ms);
    }

    /// Stores this replica's snapshot after `slot`.
    pub fn keep(&mut self, slot: Slot, image: Snapshot) {
        self.images.insert(slot, Kept { image: Arc::new(image), certificate: None });
        self.prune();
    }

    /// Votes for the snapshot after `slot`, if it is stored.
    pub fn vote(&mut self, slot: Slot, local: &LocalReplica) -> Option<PeerMessage> {
        self.sign(Checkpoint { slot, digest: self.own_digest(slot)? }, local)
    }

    /// The last checkpoint among `slots` with the vote of a correct or `trusted` peer, and no own one.
    pub fn believed(
        &self,
        slots: RangeInclusive<Slot>,
        trusted: Option<ReplicaId>,
        local: &LocalReplica,
    ) -> Option<Checkpoint> {
        let votes =
            || self.votes.values().flat_map(|votes| votes.values().map(|(checkpoint, _)| *checkpoint));
        let is_new = |vote: &Checkpoint| {
            slots.contains(&vote.slot) && self.own.is_none_or(|(own, _)| own.slot < vote.slot)
        };
        let is_believed = |vote: &Checkpoint| {
            votes().filter(|other| other == vote).count() >= local.group.believed()
                || trusted.and_then(|peer| self.vote_of(peer, vote.slot)) == Some(*vote)
        };
        votes().filter(is_new).filter(is_believed).max()
    }

    pub fn vote_of(&self, author: ReplicaId, slot: Slot) -> Option<Checkpoint> {
        Some(self.votes.get(&author)?.get(&slot)?.0)
    }

    /// Votes for a state. After a vote for another one, there is none: two states after one slot might get
    /// certificates.
    pub fn sign(&mut self, checkpoint: Checkpoint, local: &LocalReplica) -> Option<PeerMessage> {
        let slot = checkpoint.slot;
        let before = self.votes.get(&local.me).and_then(|votes| votes.get(&slot));
        if before.is_some_and(|(before, _)| *before != checkpoint) {
            return None;
        }
        let signature = local.sign(&checkpoint.statement(&local.group));
        // Workers may finish snapshots out of order.
        if self.own.is_none_or(|(own, _)| own.slot < slot) {
            self.own = Some((checkpoint, signature));
        }
        self.add(local.me, checkpoint, signature);
        Some(PeerMessage::CheckpointVote { checkpoint, signature })
    }

    /// Adds a vote with a verified signature.
    pub fn add(&mut self, author: ReplicaId, checkpoint: Checkpoint, signature: Signature) {
        if checkpoint.slot <= self.stable() {
            return;
        }
        let votes = self.votes.entry(author).or_default();
        // The latest vote counts: a replica whose state was wrong votes again.
        votes.insert(checkpoint.slot, (checkpoint, signature));
        while votes.len() > VOTES_KEPT {
            votes.pop_first();
        }
    }

    /// The highest checkpoint with n-f equal votes, above the stable one, for which this replica has a
    /// snapshot to compare.
    ///
    /// Checkpoints without an own snapshot lie ahead. This replica reaches them by execution or transfer, and
    /// lower ones must not wait for that.
    pub fn certified(&self, group: &Group) -> Option<CheckpointCertificate> {
        let mut candidates: Vec<Checkpoint> =
            self.votes.values().flat_map(|votes| votes.values().map(|(checkpoint, _)| *checkpoint)).collect();
        candidates.retain(|candidate| self.images.contains_key(&candidate.slot));
        candidates.sort_unstable();
        candidates.dedup();
        candidates.into_iter().rev().find_map(|checkpoint| {
            let votes: Vec<(ReplicaId, Signature)> = self
                .votes
                .iter()
                .filter_map(|(author, votes)| {
                    let (vote, signature) = votes.get(&checkpoint.slot)?;
                    (*vote == checkpoint).then_some((*author, *signature))
                })
                .take(group.checkpoint_votes())
                .collect();
            (votes.len() == group.checkpoint_votes()).then_some(CheckpointCertificate { checkpoint, votes })
        })
    }

    /// Makes `certificate` the stable checkpoint, and drops votes and snapshots that are no longer needed.
    pub fn stabilise(&mut self, certificate: CheckpointCertificate) {
        let slot = certificate.checkpoint.slot;
        if slot <= self.stable() {
            return;
        }
        if let Some(kept) = self.images.get_mut(&slot) {
            kept.certificate = Some(certificate.clone());
        }
        self.stable = Some(certificate);
        self.waited_periods = 0;
        for votes in self.votes.values_mut() {
            votes.retain(|voted, _| *voted > slot);
        }
        self.prune();
    }

    /// Stores a certified snapshot that was fetched, or read from disk.
    pub fn take(&mut self, certificate: &CheckpointCertificate, image: Arc<Snapshot>) {
        let slot = certificate.checkpoint.slot;
        self.images.insert(slot, Kept { image, certificate: Some(certificate.clone()) });
    }

    /// The last stable checkpoint if it lies above `above` and its snapshot is stored.
    pub fn newest(&self, above: Slot) -> Option<(CheckpointCertificate, Arc<Snapshot>)> {
        let certificate = self.stable.as_ref().filter(|certificate| certificate.checkpoint.slot > above)?;
        Some((certificate.clone(), self.image(certificate.checkpoint.slot)?.clone()))
    }

    /// Drops the uncertified snapshots and votes of this replica, since its state was wrong. It will vote
    /// again.
    pub fn forget_own(&mut self, me: ReplicaId) {
        self.own = None;
        self.votes.remove(&me);
        self.forget_images();
    }

    /// Drops the uncertified snapshots of this replica, since it executes their slots again.
    pub fn forget_images(&mut self) {
        self.images.retain(|_, kept| kept.certificate.is_some());
    }

    /// The newest snapshot. A transfer can reuse its unchanged chunks.
    pub fn last_image(&self) -> Option<&Arc<Snapshot>> {
        self.images.values().next_back().map(|kept| &kept.image)
    }

    fn prune(&mut self) {
        let stable = self.stable();
        // Snapshots without a certificate cannot be shown to a peer.
        self.images.retain(|slot, kept| *slot > stable || kept.certificate.is_some());
        let slots: Vec<Slot> = self.images.keys().rev().copied().collect();
        let (ahead, past): (Vec<Slot>, Vec<Slot>) = slots.into_iter().partition(|slot| *slot > stable);
        let pinned = |slot: &Slot| self.pins.values().any(|pin| pin.slot == *slot);
        let is_large =
            past.get(1).is_some_and(|before| self.images[before].image.bytes() > EARLIER_BYTES_MAX);
        let kept = if is_large { 1 } else { IMAGES_KEPT };
        let surplus: Vec<Slot> = ahead
            .into_iter()
            .skip(IMAGES_AHEAD_MAX)
            .chain(past.into_iter().skip(kept).filter(|slot| !pinned(slot)))
            .collect();
        for slot in surplus {
            self.images.remove(&slot);
        }
    }

    /// Keeps the snapshot after `slot` for a while, since `peer` fetches it. Each peer can pin one snapshot.
    pub fn pin(&mut self, peer: ReplicaId, slot: Slot) {
        let known = self.images.get(&slot).is_some_and(|kept| kept.certificate.is_some());
        let pinned: BTreeSet<Slot> =
            self.pins.iter().filter(|(other, _)| **other != peer).map(|(_, pin)| pin.slot).collect();
        if !known || (pinned.len() >= self.pins_max && !pinned.contains(&slot)) {
            return;
        }
        // Further questions do not prolong the pin; otherwise a faulty replica could hold it for ever.
        if self.pins.get(&peer).is_none_or(|pin| pin.slot < slot) {
            self.pins.insert(peer, Pin { slot, periods_left: self.pin_periods });
            self.prune();
        }
    }

    /// Counts the wait for a certificate, and ends pins that are too old. Called every `repeat_ms`.
    pub fn period_passed(&mut self) {
        self.waited_periods = if self.unstable().next().is_some() { self.waited_periods + 1 } else { 0 };
        self.pins.retain(|_, pin| {
            pin.periods_left = pin.periods_left.saturating_sub(1);
            pin.periods_left > 0
        });
        self.prune();
    }

    pub fn waited_periods(&self) -> u64 {
        self.waited_periods
    }

    /// Whether a snapshot of this replica can get no certificate, however the remaining members vote. The
    /// votes of f faulty members cannot cause that.
    pub fn are_votes_split(&self, group: &Group) -> bool {
        self.unstable().any(|slot| self.is_split(slot, group))
    }

    /// The same for the checkpoint after `slot`.
    pub fn is_split(&self, slot: Slot, group: &Group) -> bool {
        let votes = || self.votes.values().filter_map(|votes| Some(votes.get(&slot)?.0));
        let equal = votes().map(|vote| votes().filter(|other| *other == vote).count()).max();
        equal.unwrap_or(0) + group.size().saturating_sub(votes().count()) < group.checkpoint_votes()
    }

    /// Whether a peer has voted for another state after `slot` than this replica has.
    pub fn is_disputed(&self, slot: Slot) -> bool {
        let own = self.own_digest(slot);
        self.votes.values().filter_map(|votes| votes.get(&slot)).any(|(vote, _)| Some(vote.digest) != own)
    }

    /// The slots of this replica's snapshots above the stable checkpoint.
    pub fn unstable(&self) -> impl Iterator<Item = Slot> {
        self.images.range(self.stable().next()..).map(|(slot, _)| *slot)
    }

    /// The digest of this replica's snapshot after `slot`, if it is stored.
    pub fn own_digest(&self, slot: Slot) -> Option<smr_crypto::Digest> {
        self.image(slot).map(|image| image.digest())
    }

    pub fn stable(&self) -> Slot {
        self.stable.as_ref().map(|certificate| certificate.checkpoint.slot).unwrap_or_default()
    }

    /// The certificate of the last stable checkpoint, if that is at `slot` or above.
    pub fn certificate_from(&self, slot: Slot) -> Option<&CheckpointCertificate> {
        self.stable.as_ref().filter(|certificate| certificate.checkpoint.slot >= slot)
    }

    /// A certified snapshot for a replica that needs one above `above`. It is the one that the replica has
    /// `begun` to fetch, if it is still stored, and else the newest.
    pub fn offer(&self, above: Slot, begun: Option<Slot>) -> Option<(CheckpointCertificate, Arc<Snapshot>)> {
        let begun = begun.and_then(|slot| self.images.get_key_value(&slot));
        begun.into_iter().chain(self.images.iter().rev()).find_map(|(slot, kept)| {
            let certificate = kept.certificate.as_ref().filter(|_| *slot > above)?;
            // If this replica's state is corrupted or converted, its snapshot differs from the certified
            // digest and must not be offered.
            Some((certificate.clone(), self.certified_image(*slot)?.clone()))
        })
    }

    pub fn image(&self, slot: Slot) -> Option<&Arc<Snapshot>> {
        self.images.get(&slot).map(|kept| &kept.image)
    }

    /// The snapshot after `slot`, if its certificate covers it. No other one is served to a peer.
    pub fn certified_image(&self, slot: Slot) -> Option<&Arc<Snapshot>> {
        let Kept { image, certificate } = self.images.get(&slot)?;
        (certificate.as_ref()?.checkpoint.digest == image.digest()).then_some(image)
    }

    /// The last vote of this replica, to be repeated, if its checkpoint is not stable.
    pub fn unfinished(&self) -> Option<PeerMessage> {
        let (checkpoint, signature) = self.own.filter(|(own, _)| own.slot > self.stable())?;
        Some(PeerMessage::CheckpointVote { checkpoint, signature })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::{IdentityKey, Verifier};
    use smr_state::{Chunk, Section};
    use smr_wire::client::FaultModel;
    use smr_wire::{ConfigurationNumber, ServiceId};

    fn members() -> Vec<LocalReplica> {
        let keys: Vec<_> = (1..=4).map(|seed| Arc::new(IdentityKey::from_seed(&[seed; 32]))).collect();
        let group = Arc::new(Group {
            service: ServiceId(smr_crypto::Digest::default()),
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

    fn image(slot: u64) -> Snapshot {
        Snapshot::of_sections(vec![Section::new(&[Chunk::new(slot.to_le_bytes().to_vec())])])
    }

    fn checkpoints() -> Checkpoints {
        Checkpoints::new(&Config::default(), 1)
    }

    fn vote(slot: u64, own: &LocalReplica, checkpoints: &mut Checkpoints) {
        checkpoints.keep(Slot(slot), image(slot));
        checkpoints.vote(Slot(slot), own).expect("just stored");
    }

    fn vote_of(other: &LocalReplica, slot: u64, checkpoints: &mut Checkpoints) {
        let checkpoint = Checkpoint { slot: Slot(slot), digest: image(slot).digest() };
        let signature = other.sign(&checkpoint.statement(&other.group));
        checkpoints.add(other.me, checkpoint, signature);
    }

    /// Adds votes of two other replicas. With the own vote there are n-f.
    fn votes(members: &[LocalReplica], slot: u64, checkpoints: &mut Checkpoints) {
        members[1..3].iter().for_each(|local| vote_of(local, slot, checkpoints));
    }

    fn stabilise(members: &[LocalReplica], slot: u64, checkpoints: &mut Checkpoints) {
        vote(slot, &members[0], checkpoints);
        votes(members, slot, checkpoints);
        let certificate = checkpoints.certified(&members[0].group).expect("n-f votes");
        assert_eq!(certificate.checkpoint.slot, Slot(slot));
        checkpoints.stabilise(certificate);
    }

    #[test]
    fn votes_are_split_if_more_than_f_differ_and_until_a_later_checkpoint_is_stable() {
        let (members, mut checkpoints) = (members(), checkpoints());
        let group = &members[0].group;
        checkpoints.period_passed();
        vote(4, &members[0], &mut checkpoints);
        for (other, state, is_split) in [(&members[1], 101, false), (&members[2], 102, true)] {
            let checkpoint = Checkpoint { slot: Slot(4), digest: image(state).digest() };
            checkpoints.add(other.me, checkpoint, other.sign(&checkpoint.statement(group)));
            checkpoints.period_passed();
            assert_eq!(checkpoints.are_votes_split(group), is_split);
        }
        assert_eq!(checkpoints.waited_periods(), 2);
        vote(8, &members[0], &mut checkpoints);
        members[1..].iter().for_each(|other| vote_of(other, 8, &mut checkpoints));
        checkpoints.stabilise(checkpoints.certified(group).unwrap());
        assert_eq!((checkpoints.are_votes_split(group), checkpoints.waited_periods()), (false, 0));
    }

    #[test]
    fn a_certified_checkpoint_far_ahead_does_not_hide_a_comparable_one() {
        let (members, mut checkpoints) = (members(), checkpoints());
        vote(8, &members[0], &mut checkpoints);
        votes(&members, 8, &mut checkpoints);
        members[1..].iter().for_each(|local| vote_of(local, 16, &mut checkpoints));
        let certificate = checkpoints.certified(&members[0].group).expect("n-f votes");
        assert_eq!(certificate.checkpoint.slot, Slot(8));
    }

    #[test]
    fn a_replica_votes_for_another_state_only_if_the_first_was_wrong() {
        let (members, mut checkpoints) = (members(), checkpoints());
        vote(8, &members[0], &mut checkpoints);
        checkpoints.forget_images();
        assert_eq!(checkpoints.vote(Slot(8), &members[0]), None);
        checkpoints.keep(Slot(8), image(9));
        assert_eq!(checkpoints.vote(Slot(8), &members[0]), None);
        checkpoints.forget_own(members[0].me);
        checkpoints.keep(Slot(8), image(9));
        assert!(checkpoints.vote(Slot(8), &members[0]).is_some());
    }

    #[test]
    fn a_replica_far_ahead_keeps_few_images() {
        let (members, mut checkpoints) = (members(), checkpoints());
        for slot in 1..=50 {
            vote(slot, &members[0], &mut checkpoints);
        }
        assert_eq!(checkpoints.images.keys().map(|slot| slot.0).collect::<Vec<_>>(), [48, 49, 50]);
    }

    #[test]
    fn a_snapshot_that_a_peer_fetches_is_kept_for_a_limited_time() {
        let (members, mut checkpoints) = (members(), checkpoints());
        let (lagging, faulty) = (ReplicaId(3), ReplicaId(2));
        stabilise(&members, 1, &mut checkpoints);
        checkpoints.pin(lagging, Slot(1));
        for slot in 2..=9 {
            stabilise(&members, slot, &mut checkpoints);
            checkpoints.pin(faulty, Slot(slot));
        }
        assert!(checkpoints.image(Slot(1)).is_some());
        assert_eq!(checkpoints.images.len(), IMAGES_KEPT + 1, "the faulty replica pins one of the last");
        let offered = checkpoints.offer(Slot(0), Some(Slot(1))).expect("kept");
        assert_eq!(offered.0.checkpoint.slot, Slot(1));
        let newest = checkpoints.offer(Slot(1), Some(Slot(1))).expect("kept");
        assert_eq!(newest.0.checkpoint.slot, Slot(9), "of no use to one that is there already");
        for _ in 0..checkpoints.pin_periods {
            checkpoints.pin(lagging, Slot(1));
            checkpoints.period_passed();
        }
        assert!(checkpoints.image(Slot(1)).is_none(), "asking again prolongs nothing");
    }

    #[test]
    fn a_large_snapshot_is_dropped_with_the_next_stable_one_unless_a_peer_fetches_it() {
        let (members, mut checkpoints) = (members(), checkpoints());
        let large = Arc::new(Snapshot::of_sections(Section::of_all(&vec![Chunk::new(vec![0; 1 << 20]); 17])));
        for slot in [1, 2].map(Slot) {
            let checkpoint = Checkpoint { slot, digest: large.digest() };
            checkpoints.take(&CheckpointCertificate { checkpoint, votes: Vec::new() }, large.clone());
        }
        checkpoints.pin(ReplicaId(3), Slot(1));
        stabilise(&members, 3, &mut checkpoints);
        assert_eq!(checkpoints.images.keys().map(|slot| slot.0).collect::<Vec<_>>(), [1, 3]);
    }

    #[test]
    fn only_equal_votes_make_a_certificate_and_each_author_has_one_for_a_slot() {
        let (members, mut checkpoints) = (members(), checkpoints());
        let group = &members[0].group;
        vote(8, &members[0], &mut checkpoints);
        let other = Checkpoint { slot: Slot(8), digest: image(9).digest() };
        vote_of(&members[1], 8, &mut checkpoints);
        checkpoints.add(members[1].me, other, members[1].sign(&other.statement(group)));
        vote_of(&members[2], 8, &mut checkpoints);
        assert_eq!(checkpoints.certified(group), None, "two and one");
        vote_of(&members[3], 8, &mut checkpoints);
        let certificate = checkpoints.certified(group).expect("n-f votes");
        let (verifier, config) = (smr_crypto::Verifier::new(8), smr_consensus::Config::default());
        let rules = smr_consensus::verified::Rules { group, config: &config, verifier: &verifier };
        assert_eq!(certificate.check(&rules), Ok(()));
        assert_eq!(checkpoints.own_digest(Slot(8)), Some(image(8).digest()));
    }

    #[test]
    fn a_stable_checkpoint_is_not_certified_again_and_older_votes_are_dropped() {
        let (members, mut checkpoints) = (members(), checkpoints());
        stabilise(&members, 8, &mut checkpoints);
        members.iter().for_each(|local| vote_of(local, 8, &mut checkpoints));
        assert_eq!(checkpoints.certified(&members[0].group), None);
        assert!(checkpoints.votes.values().all(BTreeMap::is_empty));
        stabilise(&members, 16, &mut checkpoints);
        let earlier = CheckpointCertificate {
            checkpoint: Checkpoint { slot: Slot(8), digest: image(8).digest() },
            votes: Vec::new(),
        };
        checkpoints.stabilise(earlier);
        assert_eq!(checkpoints.stable(), Slot(16));
    }

    #[test]
    fn votes_for_later_checkpoints_outlive_an_earlier_one_and_only_so_many_are_kept() {
        let (members, mut checkpoints) = (members(), checkpoints());
        (9..=50).for_each(|slot| vote_of(&members[3], slot, &mut checkpoints));
        stabilise(&members, 8, &mut checkpoints);
        let kept: Vec<u64> = checkpoints.votes[&members[3].me].keys().map(|slot| slot.0).collect();
        assert_eq!(kept, [48, 49, 50]);
    }

    #[test]
    fn the_own_vote_that_is_repeated_is_the_latest_though_workers_finish_out_of_turn() {
        let (members, mut checkpoints) = (members(), checkpoints());
        for slot in [8, 16, 12] {
            vote(slot, &members[0], &mut checkpoints);
        }
        let Some(PeerMessage::CheckpointVote { checkpoint, .. }) = checkpoints.unfinished() else {
            panic!("not stable yet");
        };
        assert_eq!(checkpoint.slot, Slot(16));
    }

    #[test]
    fn a_state_is_offered_to_those_below_it_and_only_if_it_is_the_certified_one() {
        let (members, mut checkpoints) = (members(), checkpoints());
        stabilise(&members, 8, &mut checkpoints);
        assert!(checkpoints.offer(Slot(7), None).is_some());
        assert!(checkpoints.offer(Slot(8), None).is_none());
        vote(16, &members[0], &mut checkpoints);
        let checkpoint = Checkpoint { slot: Slot(16), digest: image(17).digest() };
        checkpoints.stabilise(CheckpointCertificate { checkpoint, votes: Vec::new() });
        let offered = checkpoints.offer(Slot(0), None).expect("the one before");
        assert_eq!(offered.0.checkpoint.slot, Slot(8), "what this replica has at 16 is corrupted");
    }

    #[test]
    fn a_checkpoint_is_believed_upon_f_plus_one_votes_or_that_of_a_trusted_peer() {
        let (members, mut checkpoints) = (members(), checkpoints());
        let believed = |checkpoints: &Checkpoints, last, trusted: Option<u16>| {
            let found = checkpoints.believed(Slot(1)..=Slot(last), trusted.map(ReplicaId), &members[0]);
            found.map(|checkpoint| checkpoint.slot.0)
        };
        vote(4, &members[0], &mut checkpoints);
        votes(&members, 4, &mut checkpoints);
        assert_eq!(believed(&checkpoints, 20, None), None, "this replica has voted there");
        votes(&members, 8, &mut checkpoints);
        vote_of(&members[3], 12, &mut checkpoints);
        assert_eq!(
            [None, Some(2), Some(3)].map(|peer| believed(&checkpoints, 20, peer)),
            [8, 8, 12].map(Some)
        );
        assert_eq!(believed(&checkpoints, 7, Some(3)), None);
    }

    #[test]
    fn one_vote_for_another_state_disputes_a_checkpoint() {
        let (members, mut checkpoints) = (members(), checkpoints());
        vote(4, &members[0], &mut checkpoints);
        votes(&members, 4, &mut checkpoints);
        assert!(!checkpoints.is_disputed(Slot(4)));
        checkpoints.add(
            ReplicaId(3),
            Checkpoint { slot: Slot(4), digest: image(5).digest() },
            Signature([0; 64]),
        );
        assert!(checkpoints.is_disputed(Slot(4)));
        assert_eq!(checkpoints.last_image().map(|last| last.digest()), Some(image(4).digest()));
    }

    #[test]
    fn the_limit_of_pinned_snapshots_is_one_above_the_number_of_faults() {
        let mut checkpoints = checkpoints();
        assert_eq!(checkpoints.pins_max, 2);
        checkpoints.limit(&Config::default(), 3);
        assert_eq!(checkpoints.pins_max, 4);
    }
}
