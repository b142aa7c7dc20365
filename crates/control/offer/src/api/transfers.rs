//! The routes with large files: uploads and backups.

use std::io::Write;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use smr_offer_state::commands::{AddUpload, ListBackups, Note, RemoveBackup};
use smr_offer_state::{Backup, Reason};
use tokio::fs::File;
use tokio::time::{Instant, timeout_at};

use super::call::Call;
use super::input::{BODY_TIMEOUT, malformed};
use super::reach::unless_gone;
use super::reply::{Download, Json, internal};
use crate::documents::{Error, Uploaded};

const UPLOAD_BYTES_MAX: u64 = 1 << 30;

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) async fn upload(mut call: Call, mut body: Incoming) -> Result<Json<Uploaded>, Error> {
    let (server, too_large) = (
        call.server.clone(),
        Reason::TooLarge.because(format!("an upload has at most {UPLOAD_BYTES_MAX} bytes")),
    );
    let (mut draft, until) = (server.blobs.draft().map_err(internal)?, Instant::now() + UPLOAD_TIMEOUT);
    while draft.bytes().saturating_add(body.size_hint().lower()) <= UPLOAD_BYTES_MAX {
        let frame = timeout_at(until.min(Instant::now() + BODY_TIMEOUT), body.frame()).await;
        let Some(frame) = frame.map_err(|late| malformed("body", late))? else {
            // A file that the ledger refuses takes no room.
            call.body = draft.name().to_string().parse().expect("it is a digest");
            call.act(AddUpload(draft.name(), draft.bytes())).await?;
            let (sha256, bytes) = server.blobs.finish(draft).await.map_err(internal)?;
            server.peers.spread(std::slice::from_ref(&sha256)).await;
            return Ok(Json(Uploaded { sha256, bytes }));
        };
        let part = frame.map_err(|error| malformed("body", error))?.into_data().unwrap_or_default();
        draft.write_all(&part).map_err(internal)?;
    }
    Err(too_large.into())
}

pub(super) async fn list_backups(call: Call, (): ()) -> Result<Json<Vec<Backup>>, Error> {
    Ok(Json(call.reached(call.ask(ListBackups { customer: call.customer() }).await?, |it| &it.service)))
}

pub(super) async fn download_backup(call: Call, (): ()) -> Result<Download, Error> {
    let backup = call.backup(call.subject()?).await?.backup;
    if !call.server.peers.fetch(&backup.sha256).await {
        return Err(Reason::Unavailable.because("no server that runs has this backup").into());
    }
    call.act(Note(format!("download the backup {} of {}", backup.id, backup.service))).await?;
    Ok(Download(File::open(call.server.blobs.path(&backup.sha256)).await.map_err(internal)?, backup.bytes))
}

pub(super) async fn remove_backup(call: Call, (): ()) -> Result<(), Error> {
    unless_gone(call.backup(call.subject()?).await)?;
    call.act(RemoveBackup(call.subject()?)).await
}
