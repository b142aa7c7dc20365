//! The sections of a running service. They are verified as for a [backup](crate::backup).
//!
//! The reader has a thread of its own, where its output may block for any time. Meanwhile the caller's task
//! keeps the connections open, and with them the snapshot.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use smr_crypto::Digest;
use smr_machines::Provider;
use smr_orchestrator::check_current;
use smr_records::record::Record;
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::Genesis;
use smr_replica::message::Offer;
use smr_rows::state::{Progress, READ_BYTES, Sections, StateError, Wanted};
use smr_state::{Chunk, Section};
use smr_wire::Slot;
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::{Certified, ReadError};
use crate::backup::BackupError;
use crate::backup::source::Sources;
use crate::sections::Origin;

const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Lets `read` see a state with every command that was acknowledged before this call.
pub(crate) async fn read_service<T: Send + 'static>(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    on_progress: impl FnMut(u64, u64),
    read: impl FnOnce(Certified<'_>) -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let (mut sources, genesis, offer) = agree(service, record, provider).await?;
    let (digests, lengths) = (sources.digests(&offer).await?, sources.lengths(&offer).await?);
    let (checkpoint, (sender, messages)) = (offer.certificate.checkpoint, mpsc::unbounded_channel());
    let origin = Origin { blueprint: record.blueprint.clone(), genesis, checkpoint };
    let reader = spawn_blocking(move || {
        let report = |progress| drop(sender.send(Message::Progress(progress)));
        read(Certified::open(&origin, &mut Remote { lengths, sender: &sender }, &mut None, &report)?)
    });
    Fetcher { sources, slot: checkpoint.slot, digests, large: BTreeMap::new() }
        .serve(messages, on_progress)
        .await;
    reader.await.map_err(|error| StateError::Source(error.into()))?
}

async fn agree(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<(Sources, Genesis, Offer), ReadError> {
    let id = record.service.ok_or_else(|| ServiceError::NotBegun { name: service.name().clone() })?;
    let voters = record.voters().filter(|_| record.change.is_none()).ok_or(BackupError::Changing)?;
    let signer = service.signer(record)?;
    check_current(service, record, provider).await?;
    let mut sources = Sources::open(service, record, record.blueprint.faults.into()).await?;
    let genesis = sources.genesis(id).await?;
    let offer = sources.agree(&signer, &genesis, &voters).await?;
    Ok((sources, genesis, offer))
}

enum Message {
    Read(Wanted, oneshot::Sender<Result<Vec<Chunk>, BackupError>>),
    Progress(Progress),
}

struct Remote<'a> {
    lengths: Vec<u8>,
    sender: &'a mpsc::UnboundedSender<Message>,
}

impl Sections for Remote<'_> {
    fn lengths(&self) -> &[u8] {
        &self.lengths
    }

    fn read(&mut self, wanted: Wanted) -> io::Result<Vec<Chunk>> {
        let (reply, answer) = oneshot::channel();
        // If the caller has given up, `reply` is dropped.
        drop(self.sender.send(Message::Read(wanted, reply)));
        answer.blocking_recv().map_err(io::Error::other)?.map_err(io::Error::other)
    }
}

struct Fetcher {
    sources: Sources,
    slot: Slot,
    /// Of each section.
    digests: Vec<Digest>,
    /// The digests of the chunks of each large section that was fetched. A section has up to 64 MiB, so a
    /// reader cannot keep one for each stripe. It gets the chunks again, few at a time.
    large: BTreeMap<usize, Vec<Digest>>,
}

impl Fetcher {
    async fn serve(
        mut self,
        mut messages: mpsc::UnboundedReceiver<Message>,
        mut on_progress: impl FnMut(u64, u64),
    ) {
        loop {
            match timeout(KEEP_ALIVE, messages.recv()).await {
                Ok(Some(Message::Read(wanted, reply))) => drop(reply.send(self.fetch(wanted).await)),
                Ok(Some(Message::Progress(Progress { done, of }))) => on_progress(done, of),
                Ok(None) => return,
                Err(_) => self.sources.keep_alive(self.slot).await,
            }
        }
    }

    async fn fetch(
        &mut self,
        Wanted { section, chunk, sections_max }: Wanted,
    ) -> Result<Vec<Chunk>, BackupError> {
        let number = u32::try_from(section).expect("the offer counts it");
        if let Some(digests) = self.large.get(&section).and_then(|digests| digests.get(chunk..)) {
            return self
                .sources
                .chunks(number, u8::try_from(chunk).expect("a section has few"), digests)
                .await;
        }
        let sections = self.sources.sections(number, &self.digests[section..][..sections_max]).await?;
        if sections[0].bytes() > READ_BYTES {
            self.large.insert(section, sections[0].chunks().iter().map(Chunk::digest).collect());
        }
        Ok(Section::flat(&sections).into_iter().skip(chunk).collect())
    }
}
