//! Backs up the ledger while this server leads. It has a thread of its own and takes no lock, so a folder
//! that hangs holds up nothing else.

use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use smr_machines::Places;
use smr_offer_state::Refusal;
use smr_offer_state::commands::{GetMark, ListPlaces, Mark, NoteBackup};
use smr_records::record_store::RecordStore;
use smr_recovery::backup::{Protection, backup};
use tokio::runtime;
use tokio::time::sleep;
use tracing::{info, warn};

use super::folder::{Folder, Index, Stamp};
use crate::founding::ledger_dir;
use crate::server::{Failure, SCRATCH_DIR, Server};
use crate::sweep::is_ledger_current;
use crate::upkeep::{itself, named_blobs};

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Between two attempts, however much changes. Each costs the ledger a checkpoint.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Backups {
    pub folder: PathBuf,
    /// Without any change. A restore may lose the usage of so much time.
    pub every: Duration,
}

impl Backups {
    pub(crate) fn spawn(self, server: Arc<Server>) -> io::Result<()> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let run = move || runtime.block_on(Box::pin(self.run(&server)));
        thread::Builder::new().name("backups".to_owned()).spawn(run).map(drop)
    }

    async fn run(&self, server: &Server) {
        let (folder, mut last) = (Folder::new(&self.folder, &server.key), None::<(Option<Mark>, Instant)>);
        loop {
            sleep(LOOK_EVERY).await;
            if server.contact().leads
                && let Ok(mark) = mark(server).await
                && last.is_none_or(|(saved, at)| saved != mark || at.elapsed() >= self.every)
            {
                let began = Instant::now();
                match take(server, &folder, mark).await {
                    Ok(()) => last = Some((mark, began)),
                    Err(error) => {
                        warn!(%error, folder = %self.folder.display(), "the backup of the ledger fails");
                    }
                }
                sleep(PAUSE.min(self.every)).await;
            }
        }
    }
}

/// The backup has at least the changes up to the `mark`.
async fn take(server: &Server, folder: &Folder, mark: Option<Mark>) -> Result<(), Failure> {
    let stamp = Stamp { last_change: mark.unwrap_or_default().last_change, time_ms: smr_node::clock().0 };
    let (dir, provider) = (ledger_dir(&server.home), Places::new(server.home.clone()));
    let record =
        dir.record().map_err(Failure::of)?.ok_or_else(|| Failure::of("this server lacks its record"))?;
    // Replicas do not keep a checkpoint for a slow reader.
    let mut file = tempfile::tempfile_in(server.home.path().join(SCRATCH_DIR)).map_err(Failure::of)?;
    let before = named_blobs(server).await?;
    backup(&dir, &record, &provider, (Path::new(SCRATCH_DIR), &mut file), Protection::Clear, drop)
        .await
        .map_err(Failure::of)?;
    let index = Index {
        blobs: &before | &named_blobs(server).await?,
        places: server.ledger.call(ListPlaces { except: Some(itself(server).await?.id) }).await?,
    };
    for name in &index.blobs {
        server.peers.fetch(name).await;
    }
    file.rewind().and_then(|()| folder.add(stamp, &index, file, &server.blobs)).map_err(Failure::of)?;
    info!(file = %stamp.name(), "the ledger is backed up");
    if mark.is_some() {
        let age_ms = smr_node::clock().0.saturating_sub(stamp.time_ms);
        server.ledger.call(NoteBackup { age_ms }).await?;
    }
    Ok(())
}

/// `None` while the ledger waits for its upgrade. Such a ledger is backed up by the clock alone.
async fn mark(server: &Server) -> Result<Option<Mark>, Refusal> {
    if is_ledger_current(server).await? { server.ledger.call(GetMark).await.map(Some) } else { Ok(None) }
}
