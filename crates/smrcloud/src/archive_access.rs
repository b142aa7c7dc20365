//! Opens the archive that a command line names: by its bucket, its folder, or its service.

use std::path::{Path, PathBuf, absolute};

use clap::Args;
use smr_archive::{Access, Archive, Location, Store, Until};
use smr_recovery::point_in_time::parse_until;

use crate::output::Trouble;
use crate::passphrase::Passphrase;
use crate::services;

#[derive(Args)]
pub(crate) struct ArchiveAccess {
    /// The S3 server of an archive, unless it is Amazon's or the usual variables name it.
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// The region of its bucket.
    #[arg(long)]
    region: Option<String>,
    /// Read the credentials for the bucket from this file instead of the usual variables.
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
}

/// All paths are absolute.
pub(crate) struct OpenArchive {
    pub(crate) archive: Archive,
    pub(crate) access: Access,
    pub(crate) passphrase: String,
    pub(crate) passphrase_file: Option<PathBuf>,
}

impl ArchiveAccess {
    pub(crate) fn is_stated(&self) -> bool {
        self.endpoint.is_some() || self.region.is_some() || self.credentials_file.is_some()
    }

    /// The flags take precedence over the description of a service.
    pub(crate) fn open(&self, what: &str, passphrase_file: Option<&Path>) -> Result<OpenArchive, Trouble> {
        let (location, described, described_file) = match is_name(what) {
            true => of_service(what)?,
            false => (what.parse().map_err(Trouble::new)?, Access::default(), None),
        };
        let anchored = |path: Option<&Path>| path.map(absolute).transpose().map_err(Trouble::new);
        let folder = anchored(location.folder())?.map(|folder| PathBuf::from_iter(folder.components()));
        let access = Access {
            endpoint: self.endpoint.clone().or(described.endpoint),
            region: self.region.clone().or(described.region),
            credentials_file: anchored(self.credentials_file.as_deref())?.or(described.credentials_file),
        };
        let service = is_service(what).then_some(what);
        let store = only_archive(&folder.map_or(location, Location::from), &access, service)?;
        let passphrase_file = passphrase_file.or(described_file.as_deref());
        let passphrase = Passphrase::Known.read(passphrase_file)?;
        let archive = Archive::open(store, &passphrase).map_err(Trouble::new)?;
        Ok(OpenArchive { archive, access, passphrase, passphrase_file: anchored(passphrase_file)? })
    }
}

/// Whether an argument names an archive, and not the file of a backup.
pub(crate) fn is_archive(what: &Path) -> bool {
    let is_named = |text: &str| text.contains(":/") || is_service(text);
    what.is_dir() || (!what.exists() && what.to_str().is_some_and(is_named))
}

/// Reads the value of a flag.
pub(crate) fn point(text: &str) -> Result<Until, String> {
    parse_until(text, smr_node::clock())
}

/// The folder of a project often has the name of its service.
fn is_name(what: &str) -> bool {
    is_service(what) || !(services::is_file(what) || Path::new(what).exists())
}

fn is_service(what: &str) -> bool {
    services::service(what).is_ok()
}

fn of_service(name: &str) -> Result<(Location, Access, Option<PathBuf>), Trouble> {
    let (dir, record) = services::service(name)?;
    let policy = record.blueprint.archive().ok_or_else(|| {
        Trouble::new(format!("{name} has no archive"))
            .help("`to` in [backups] of its description gives it one. An earlier archive is named by its bucket or folder")
    })?;
    let target = smr_recovery::archiver::Target::of(&dir, &record, policy).map_err(Trouble::new)?;
    Ok((target.location, target.access, Some(target.passphrase_file)))
}

fn only_archive(location: &Location, access: &Access, service: Option<&str>) -> Result<Store, Trouble> {
    let open = |location| Store::open(location, access).map_err(Trouble::new);
    let found = open(location)?.archives().map_err(Trouble::new)?;
    match &found[..] {
        [only] => open(only),
        [] => Err(Trouble::new(format!("there is no archive at {location}")).help(match service {
            Some(name) => format!("its first upload may be pending; `smrcloud status {name}` shows why"),
            None => "name the `to` of [backups] in the description, or the file of a backup".to_owned(),
        })),
        several => {
            let names = Vec::from_iter(several.iter().map(ToString::to_string)).join(", ");
            Err(Trouble::new(format!("{location} has the archives of several services"))
                .help(format!("name one: {names}")))
        }
    }
}
