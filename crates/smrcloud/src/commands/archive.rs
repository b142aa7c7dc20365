//! `smrcloud archive`: lists the times that an archive can restore, and reads it back.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_archive::{Location, Verified};
use smr_records::archive::{Restorable, StoredBase};
use smr_recovery::point_in_time::in_local_zone;

use super::archived_commands::Listing;
use crate::archive_access::ArchiveAccess;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Archive {
    /// A service's name, s3://bucket/prefix, or a folder.
    #[arg(value_name = "NAME|LOCATION")]
    service: String,
    /// Read and decrypt every object, and fail if one is damaged or missing.
    #[arg(long, conflicts_with = "commands")]
    verify: bool,
    /// Read the passphrase from this file, instead of that of the service, or the terminal.
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    #[command(flatten)]
    access: ArchiveAccess,
    #[command(flatten)]
    listing: Listing,
}

#[derive(Serialize)]
struct Overview<'a> {
    /// The bucket or folder of the archive.
    location: &'a Location,
    /// The times that can be restored.
    spans: Vec<Restorable>,
    /// The whole states from which a restore can begin.
    bases: Vec<StoredBase>,
    /// The result of `--verify`.
    #[serde(skip_serializing_if = "Option::is_none")]
    verified: Option<Verified>,
}

impl Archive {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let archive = self.access.open(&self.service, self.passphrase_file.as_deref())?.archive;
        if self.listing.is_asked() {
            return self.listing.run(&archive, output);
        }
        let verified = self.verify.then(|| verify(&archive, output)).transpose()?;
        let spans = archive.timeline().map_err(Trouble::new)?.spans().into_iter().map(Into::into).collect();
        let bases = archive.bases().map_err(Trouble::new)?;
        let bases = bases.iter().map(|base| StoredBase { slot: base.point.slot, made: base.made }).collect();
        let overview = Overview { location: archive.location(), spans, bases, verified };
        output.result(&overview, Overview::words)?;
        match overview.verified {
            Some(verified) if !verified.damage.is_empty() => Err(Trouble::new("the archive is damaged")
                .help("a running service uploads its whole state after its daily check; until then, use `smrcloud backup`")),
            Some(_) if overview.spans.is_empty() => Err(Trouble::new("the archive has no base, so it restores nothing")),
            _ => Ok(ExitCode::SUCCESS),
        }
    }
}

fn verify(archive: &smr_archive::Archive, output: Output) -> Result<Verified, Trouble> {
    let bar = output.bar(None, "reading {bar:40} {pos}/{len} objects");
    let verified = archive.verify(|done, all| {
        bar.set_length(all);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    verified.map_err(Trouble::new)
}

impl Overview<'_> {
    fn words(&self) -> String {
        let mut lines =
            vec![format!("archive   {}", self.location), format!("bases     {}", self.bases.len())];
        for span in &self.spans {
            lines.push(format!("restores  {} (slot {})", in_local_zone(span.from), span.first_slot));
            lines.push(format!("      to  {} (slot {})", in_local_zone(span.to), span.last_slot));
        }
        if let Some(Verified { objects, damage, .. }) = &self.verified {
            lines.push(format!("objects   {objects} sound, {} damaged or missing", damage.len()));
            lines.extend_from_slice(damage);
        }
        lines.join("\n")
    }
}
