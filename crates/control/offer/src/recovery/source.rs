//! Reads the latest state of a lost ledger.

use std::io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
use std::path::Path;

use smr_archive::Until;
use smr_records::options::DeployOptions;
use smr_records::service::Home;
use smr_recovery::point_in_time::{Unrecovered, recover};
use smr_recovery::restore::{Backup, BadBackup};
use smr_text::time::utc;
use smr_wire::Timestamp;

use super::folder::{Folder, Index, Stamp};
use crate::archives::root::Root;
use crate::blobs::Blobs;
use crate::key::Key;
use crate::server::Failure;
use crate::store_settings::StoreSettings;

pub(crate) enum Source<'a> {
    Folder(&'a Path, Key),
    /// A folder of backups only adds its blobs.
    Store(&'a StoreSettings, Option<&'a Path>),
}

impl Source<'_> {
    pub(super) fn latest(
        &self,
        home: &Home,
        warnings: &mut Vec<String>,
    ) -> Result<(Key, Index, Backup), Failure> {
        match self {
            Source::Folder(root, key) => {
                latest(&Folder::new(root, key), warnings).map(|(index, backup)| (key.clone(), index, backup))
            }
            Source::Store(settings, folder) => {
                let none = || Failure::of(format!("{} has no archive of an offer", settings.policy.to));
                let Root { key, ledger, places } = Root::read(settings)?.ok_or_else(none)?;
                let listed = folder.map(|root| latest(&Folder::new(root, &key), &mut Vec::new())).transpose();
                let listed = listed.inspect_err(|why| warnings.push(why.to_string())).ok().flatten();
                let index = Index { places, blobs: listed.map(|(index, _)| index.blobs).unwrap_or_default() };
                Ok((key, index, replay(settings, &ledger, home, warnings)?))
            }
        }
    }

    pub(super) async fn copy_blobs(
        &self,
        key: &Key,
        index: &Index,
        blobs: &Blobs,
        warnings: &mut Vec<String>,
    ) -> Result<(), Failure> {
        let (Source::Folder(root, _) | Source::Store(_, Some(root))) = self else { return Ok(()) };
        let folder = Folder::new(root, key);
        for name in index.blobs.iter().filter(|name| !blobs.path(name).exists()) {
            match folder.fetch(name, blobs).await {
                Err(error) if matches!(error.kind(), NotFound | InvalidData) => {
                    warnings.push(format!("the program or backup {name} is not restored: {error}"));
                }
                fetched => {
                    fetched.map_err(|error| Failure::of(format!("cannot copy the file {name}: {error}")))?;
                }
            }
        }
        Ok(())
    }
}

fn replay(
    settings: &StoreSettings,
    folder: &str,
    home: &Home,
    warnings: &mut Vec<String>,
) -> Result<Backup, Failure> {
    let options = DeployOptions::new(smr_node::program::this(), home.path().to_owned());
    let archive = settings.open(folder).map_err(Failure::of)?;
    tracing::info!(archive = %archive.location(), "replaying the ledger");
    let mut recovered = recover(&archive, Until::End, home, &options, drop);
    // An earlier ledger is better than none, as with a damaged file in the folder.
    if let Err(Unrecovered::Interrupted { why, before, .. }) = &recovered
        && !matches!(**why, Unrecovered::Replay(_))
    {
        warnings.push(format!("the end of the ledger's archive is skipped: {why}"));
        recovered = recover(&archive, Until::Slot(before.slot), home, &options, drop);
    }
    let recovered = recovered.map_err(|error| Failure::of(format!("cannot restore the ledger: {error}")))?;
    warnings.extend(recovered.warnings.into_iter().chain([continues_from(recovered.reached.time)]));
    Ok(recovered.backup)
}

fn continues_from(time: Timestamp) -> String {
    format!(
        "the offer continues from its backup of {} UTC. Tokens that were revoked later are valid again",
        utc(time)
    )
}

/// The latest backup that is whole.
fn latest(folder: &Folder, warnings: &mut Vec<String>) -> Result<(Index, Backup), Failure> {
    let none = |why: String| {
        Failure::of(format!("there is no backup of this offer in {}: {why}", folder.dir.display()))
    };
    for stamp in folder.stamps().map_err(|error| none(error.to_string()))? {
        match read(folder, stamp)? {
            Ok(found) => {
                warnings.push(continues_from(Timestamp(stamp.time_ms)));
                return Ok(found);
            }
            Err(why) => warnings.push(format!("the backup {} is skipped: {why}", stamp.name())),
        }
    }
    Err(none(warnings.pop().unwrap_or_else(|| "none was completed".to_owned())))
}

/// The inner error says how the file is damaged. Any other error may pass, and is no reason to give up the
/// changes that only this backup has.
fn read(folder: &Folder, stamp: Stamp) -> Result<Result<(Index, Backup), String>, Failure> {
    let failed = |why: String| {
        Failure::of(format!(
            "cannot read the backup {}: {why}. Repeat the command, or move that file away",
            stamp.name()
        ))
    };
    match folder.open(stamp).map(|(index, file)| (index, Backup::read(Path::new("it"), file))) {
        Ok((index, Ok(backup))) => Ok(Ok((index, backup))),
        Ok((_, Err(error @ BadBackup::Damaged { .. }))) => Ok(Err(error.to_string())),
        Ok((_, Err(error))) => Err(failed(error.to_string())),
        Err(error) if matches!(error.kind(), InvalidData | UnexpectedEof) => Ok(Err(error.to_string())),
        Err(error) => Err(failed(error.to_string())),
    }
}
