//! Replicas as sources of a certified state. Everything that they send is verified, as a lagging replica
//! would do it: n-f signatures, the Merkle tree over the sections, and the digest of each section.

use std::time::Duration;

use smr_consensus::verified::Rules;
use smr_crypto::{Digest, Verifier, merkle};
use smr_node::operator::{Client, OperatorError, Order};
use smr_orchestrator::finish::{Signer, checkpoint_order};
use smr_orchestrator::reports::Reports;
use smr_orchestrator::{ask_all, silent_at_most};
use smr_records::error::GivenUp;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::message::Offer;
use smr_replica::snapshot::{self, BLOCK_HEIGHT, SECTIONS_MAX};
use smr_replica::{Genesis, Voters};
use smr_state::{Chunk, SECTION_CHUNKS_MAX, Section};
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Slot};
use tokio::time::{Instant, sleep};

use super::BackupError;

/// Time limit for each answer of a replica.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for the checkpoint.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait until f+1 replicas have the same checkpoint. One is enough if it is correct.
const COMPANY_TIMEOUT: Duration = Duration::from_secs(2);

const POLL: Duration = Duration::from_millis(20);

pub(crate) struct Sources {
    sources: Vec<(ReplicaId, Client)>,
    faults: usize,
    /// Why the last source was dropped.
    last: Option<OperatorError>,
}

impl Sources {
    /// Connects to all replicas, and has them mark what a checkpoint has to cover.
    pub(crate) async fn open(
        service: &ServiceDir,
        record: &Record,
        faults: usize,
    ) -> Result<Sources, BackupError> {
        let order = |mut client: Client| async move {
            client.order(Order::TakeCheckpoint).await?;
            Ok(client)
        };
        let answers = ask_all(service, record, TIMEOUT, |_| true, order).await?;
        let is_old = answers.iter().any(|(_, answer)| matches!(answer, Err(error) if error.is_unknown()));
        let of = answers.len();
        let sources: Vec<_> =
            answers.into_iter().filter_map(|(replica, client)| Some((replica, client.ok()?))).collect();
        match sources.len() {
            answer if answer > faults => Ok(Sources { sources, faults, last: None }),
            _ if is_old => Err(BackupError::OldRelease),
            answer => Err(BackupError::TooFew { answer, of, needed: faults + 1 }),
        }
    }

    /// The genesis of the service with this id.
    pub(crate) async fn genesis(&mut self, service: ServiceId) -> Result<Genesis, BackupError> {
        self.ask(async |client| {
            let genesis = Genesis::read(client.genesis().await?).ok();
            genesis.filter(|genesis| genesis.service() == service).ok_or_else(wrong)
        })
        .await
    }

    /// The answer of each replica that gives one. A replica that fails is dropped.
    pub(super) async fn ask_each<T>(
        &mut self,
        question: impl AsyncFn(&mut Client) -> Result<T, OperatorError>,
    ) -> Vec<(ReplicaId, T)> {
        let (mut answers, mut at) = (Vec::new(), 0);
        while let Some((replica, client)) = self.sources.get_mut(at) {
            match question(client).await {
                Ok(answer) => answers.push((*replica, answer)),
                Err(OperatorError::Refused(_)) => {}
                // A late answer would be taken for that to the next question.
                Err(why) => {
                    self.last = Some(why);
                    self.sources.remove(at);
                    continue;
                }
            }
            at += 1;
        }
        answers
    }

    /// Waits for a stable checkpoint that covers every command that was acknowledged before
    /// [`Sources::open`]. Only replicas that have it stay.
    pub(crate) async fn agree(
        &mut self,
        signer: &Signer,
        genesis: &Genesis,
        voters: &Voters,
    ) -> Result<Offer, BackupError> {
        let began = Instant::now();
        let offer = loop {
            self.order_checkpoint(signer).await?;
            let held = self.ask_each(async |client| client.snapshot(Slot(0)).await).await;
            let mut marks: Vec<Slot> = held.iter().filter_map(|(_, held)| held.marked).collect();
            marks.sort_unstable();
            // At least one of f+1 replicas is correct.
            let covered = marks.get(self.faults).copied();
            let offers = held.into_iter().filter_map(|(_, held)| held.offer);
            let is_late_enough =
                |offer: &Offer| covered.is_some_and(|slot| offer.certificate.checkpoint.slot >= slot);
            if let Some(offer) =
                offers.filter(is_late_enough).find(|offer| is_certified(offer, genesis, voters))
            {
                break offer;
            }
            if self.sources.len() <= self.faults {
                return Err(BackupError::NoSource { last: self.last.take() });
            }
            if began.elapsed() > CHECKPOINT_TIMEOUT {
                return Err(BackupError::NoCheckpoint(CHECKPOINT_TIMEOUT));
            }
            sleep(POLL).await;
        };
        self.have_all_hold(&offer).await;
        Ok(offer)
    }

    /// Sends the order for the next checkpoint. Any checkpoint uses an order up, also one that comes too
    /// early for this backup, so the caller repeats it. Fails if too many replicas are silent to certify
    /// one.
    async fn order_checkpoint(&mut self, signer: &Signer) -> Result<(), GivenUp> {
        let answers = self.ask_each(async |client| client.status().await).await;
        let faults = u16::try_from(self.faults).expect("from a blueprint");
        if let Some(order) =
            checkpoint_order(signer, &Reports::new(answers.iter().map(|(_, status)| status), faults))
        {
            self.ask_each(async |client| client.order(order.clone()).await).await;
        }
        silent_at_most(self.faults, answers.iter().map(|(_, status)| status))
    }

    /// Waits a moment until f+1 replicas have this snapshot, and drops the others.
    async fn have_all_hold(&mut self, offer: &Offer) {
        let (began, checkpoint) = (Instant::now(), offer.certificate.checkpoint);
        loop {
            let held = self.ask_each(async |client| client.snapshot(checkpoint.slot).await).await;
            let same = held.into_iter().filter(|(_, held)| {
                held.offer.as_ref().is_some_and(|offer| offer.certificate.checkpoint == checkpoint)
            });
            let holders: Vec<ReplicaId> = same.map(|(replica, _)| replica).collect();
            if holders.len() > self.faults || began.elapsed() > COMPANY_TIMEOUT {
                self.sources.retain(|(replica, _)| holders.contains(replica));
                return;
            }
            sleep(POLL).await;
        }
    }

    /// Passes all sections of the state to `write`, in order and with their number.
    pub(crate) async fn copy<E: Into<BackupError>>(
        &mut self,
        offer: &Offer,
        mut write: impl FnMut(&Section, u32) -> Result<(), E>,
    ) -> Result<(), BackupError> {
        let (digests, mut written) = (self.digests(offer).await?, 0);
        while written < offer.count {
            for section in self.sections(written, &digests[written as usize..]).await? {
                written += 1;
                write(&section, written).map_err(Into::into)?;
            }
        }
        Ok(())
    }

    /// The digest of each section.
    pub(crate) async fn digests(&mut self, offer: &Offer) -> Result<Vec<Digest>, BackupError> {
        let mut digests = Vec::new();
        for block in 0..merkle::in_blocks(offer.count, BLOCK_HEIGHT) {
            digests.extend(self.ask(async |client| leaves(client, offer, block).await).await?);
        }
        Ok(digests)
    }

    /// The sections from number `first` on that have these `digests`: as many as fit into an answer, and at
    /// least one.
    pub(crate) async fn sections(
        &mut self,
        first: u32,
        digests: &[Digest],
    ) -> Result<Vec<Section>, BackupError> {
        self.ask(async |client| sections(client, first, digests).await).await
    }

    /// As [`Sources::sections`], for the chunks of one section.
    pub(crate) async fn chunks(
        &mut self,
        section: u32,
        first: u8,
        digests: &[Digest],
    ) -> Result<Vec<Chunk>, BackupError> {
        self.ask(async |client| {
            let chunks =
                client.chunks_within(section, first, 1).await?.into_iter().next().ok_or_else(wrong)?.chunks;
            let found = Vec::from_iter(chunks.iter().map(Chunk::digest));
            if !found.is_empty() && digests.starts_with(&found) { Ok(chunks) } else { Err(wrong()) }
        })
        .await
    }

    /// The number of chunks of each section. The tree does not prove it without the sections. So f+1
    /// replicas must report the same, or else all sections are fetched.
    pub(crate) async fn lengths(&mut self, offer: &Offer) -> Result<Vec<u8>, BackupError> {
        let answers = self.ask_each(async |client| client.lengths().await).await;
        let reported =
            || answers.iter().map(|(_, lengths)| lengths).filter(|it| it.len() == offer.count as usize);
        if let Some(agreed) =
            reported().find(|one| reported().filter(|other| other == one).count() > self.faults)
        {
            return Ok(agreed.clone());
        }
        let mut lengths = Vec::new();
        let count = |section: &Section, _| {
            lengths.push(u8::try_from(section.count()).expect("a section has few chunks"));
            Ok::<(), BackupError>(())
        };
        self.copy(offer, count).await.map(|()| lengths)
    }

    /// A replica closes an idle connection, and drops the snapshot after `slot` with it.
    pub(crate) async fn keep_alive(&mut self, slot: Slot) {
        self.ask_each(async |client| client.snapshot(slot).await).await;
    }

    /// Asks the sources in turn. One that fails, or sends something wrong, is dropped.
    async fn ask<T>(
        &mut self,
        question: impl AsyncFn(&mut Client) -> Result<T, OperatorError>,
    ) -> Result<T, BackupError> {
        while let Some((replica, mut client)) = self.sources.pop() {
            match question(&mut client).await {
                Ok(answer) => {
                    self.sources.insert(0, (replica, client));
                    return Ok(answer);
                }
                Err(why) => self.last = Some(why),
            }
        }
        Err(BackupError::NoSource { last: self.last.take() })
    }
}

fn wrong() -> OperatorError {
    OperatorError::Unexpected("it is not what the service has certified".to_owned())
}

/// Whether n-f of these members certified the offered snapshot.
pub(crate) fn is_certified(offer: &Offer, genesis: &Genesis, voters: &Voters) -> bool {
    // The statement is the same in all configurations.
    let group = voters.group(genesis.service(), ConfigurationNumber(0));
    let verifier = Verifier::new(voters.keys.len());
    let rules = Rules { group: &group, config: &genesis.config.consensus, verifier: &verifier };
    (1..=SECTIONS_MAX).contains(&offer.count)
        && snapshot::digest(offer.count, &offer.root) == offer.certificate.checkpoint.digest
        && offer.certificate.check(&rules).is_ok()
}

/// The digests of a block of sections.
async fn leaves(client: &mut Client, offer: &Offer, block: u32) -> Result<Vec<Digest>, OperatorError> {
    let (leaves, path) = client.leaves(block).await?;
    let expected = (offer.count - (block << BLOCK_HEIGHT)).min(1 << BLOCK_HEIGHT);
    let holds = leaves.len() == expected as usize
        && (path.index, path.count) == (block, merkle::in_blocks(offer.count, BLOCK_HEIGHT))
        && path.root_from(merkle::Tree::new(leaves.clone()).root()) == Some(offer.root);
    if holds { Ok(leaves) } else { Err(wrong()) }
}

/// Whole sections from number `first` on, at least one. They have these digests.
async fn sections(client: &mut Client, first: u32, leaves: &[Digest]) -> Result<Vec<Section>, OperatorError> {
    let (mut whole, mut begun) = (Vec::new(), Vec::new());
    while whole.is_empty() {
        let chunk = u8::try_from(begun.len()).map_err(|_| wrong())?;
        let parts = client.chunks_within(first, chunk, leaves.len()).await?;
        if parts.is_empty() {
            return Err(wrong());
        }
        for (number, part) in (first..).zip(parts).take(leaves.len()) {
            let is_next =
                (part.section, usize::from(part.first)) == (number, begun.len()) && !part.chunks.is_empty();
            begun.extend(part.chunks);
            let of = usize::from(part.of);
            if !is_next || begun.len() > of.min(SECTION_CHUNKS_MAX) {
                return Err(wrong());
            }
            if begun.len() < of {
                break;
            }
            let section = Section::new(&std::mem::take(&mut begun));
            if section.digest() != leaves[whole.len()] {
                return Err(wrong());
            }
            whole.push(section);
        }
    }
    Ok(whole)
}

#[cfg(test)]
mod tests;
