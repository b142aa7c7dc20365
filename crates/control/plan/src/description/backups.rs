//! The section `[backups]`.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_text::units::{HOUR_MS, Kind};

use super::archive::{ArchivePolicy, OWN_KEYS, archive};
use super::backup_values::{DURATION, path};
use super::command::words;
use super::reader::{Found, Reader, Section};
use super::{Durability, TrustedHardware};
use crate::wishes::Wishes;

/// Most backups that a schedule keeps.
pub(crate) const KEEP_MAX: u16 = 1000;

/// Backups that a schedule from `lose_at_most` keeps.
const KEEP: u16 = 24;

/// Time limit of a backup, with its command, if the description states none.
const TIMEOUT_MS: u64 = HOUR_MS;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Backups {
    Never,
    #[serde(untagged)]
    Scheduled(Box<BackupSchedule>),
    #[serde(untagged)]
    Archived(Box<ArchivePolicy>),
}

impl Backups {
    /// Makes all paths begin at `base`, the directory of the description.
    pub fn anchor(&mut self, base: &Path) {
        match self {
            Backups::Never => {}
            Backups::Scheduled(schedule) => schedule.anchor(base),
            Backups::Archived(policy) => policy.anchor(base),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupSchedule {
    pub every_ms: u64,
    /// Backups beyond this number expire. `None`, with a command only: none expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<u16>,
    pub to: BackupTarget,
    /// With it, the backups have the keys of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passphrase_file: Option<PathBuf>,
    pub timeout_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum BackupTarget {
    Folder(PathBuf),
    /// Runs in `dir`, with the backup on its standard input.
    Command {
        words: Vec<String>,
        dir: PathBuf,
    },
}

impl Backups {
    /// The files with the passphrase and the credentials.
    #[must_use]
    pub fn secret_files(&self) -> Vec<PathBuf> {
        match self {
            Backups::Never => Vec::new(),
            Backups::Scheduled(schedule) => Vec::from_iter(schedule.passphrase_file.clone()),
            Backups::Archived(policy) => {
                policy.credentials_file.iter().chain([&policy.passphrase_file]).cloned().collect()
            }
        }
    }
}

impl BackupSchedule {
    /// The schedule that `lose_at_most` gives a service without one.
    pub(crate) fn beside_description(every_ms: u64) -> BackupSchedule {
        let to = BackupTarget::Folder("backups".into());
        BackupSchedule { every_ms, keep: Some(KEEP), to, passphrase_file: None, timeout_ms: TIMEOUT_MS }
    }

    /// Makes all paths begin at `base`, the directory of the description.
    pub fn anchor(&mut self, base: &Path) {
        let (BackupTarget::Folder(target) | BackupTarget::Command { dir: target, .. }) = &mut self.to;
        for path in self.passphrase_file.iter_mut().chain([target]) {
            *path = base.join(&path).components().collect();
        }
    }
}

pub(super) fn backups(
    reader: &mut Reader<'_>,
    durability: Option<Durability>,
    hardware: Option<TrustedHardware>,
    wishes: &Wishes,
) -> Option<Backups> {
    let (stated, is_never) =
        (reader.stated(Section::Backups, "every"), reader.says(Section::Backups, "every", "never"));
    if !is_never {
        if reader.stated(Section::Backups, "to").is_some() {
            return archive(reader).map(Box::new).map(Backups::Archived);
        }
        for key in OWN_KEYS {
            if let Some(span) = reader.stated(Section::Backups, key) {
                let help = "leave it out, or name an archive: to = \"s3://bucket/prefix\"";
                reader.problem(span, format!("`{key}` needs `to`"), help);
            }
        }
    }
    let every_ms = match wishes.backup_every_ms() {
        _ if is_never => Some(u64::MAX),
        Some(every_ms) if stated.is_none() => Some(every_ms),
        _ => reader.quantity(Section::Backups, "every", &DURATION).map(|found| found.value),
    };
    if let Some(((span, every_ms), loss_ms)) = stated.zip(every_ms).zip(wishes.lose_at_most_ms)
        && every_ms >= loss_ms
    {
        let message =
            format!("backups must be more frequent for lose_at_most = {:?}", Kind::Duration.show(loss_ms));
        reader.problem(span, message, "leave `every` out: it then follows from the wish");
    }
    if is_never {
        return Some(Backups::Never);
    }
    let to = target(reader);
    // A folder would fill its disk.
    let has_keep = ["folder", "keep"].iter().any(|key| reader.stated(Section::Backups, key).is_some());
    let keep = has_keep.then(|| keep(reader)).flatten();
    let timeout = reader.stated(Section::Backups, "timeout");
    let timeout = timeout.and_then(|_| reader.quantity(Section::Backups, "timeout", &DURATION));
    let passphrase_file = passphrase_file(reader, durability, hardware);
    let timeout_ms = timeout.map_or(TIMEOUT_MS, |found| found.value);
    let schedule = BackupSchedule { every_ms: every_ms?, keep, to: to?, passphrase_file, timeout_ms };
    Some(Backups::Scheduled(Box::new(schedule)))
}

fn target(reader: &mut Reader<'_>) -> Option<BackupTarget> {
    match ["folder", "command"].map(|key| reader.stated(Section::Backups, key)) {
        [Some(_), None] => path(reader, "folder").map(BackupTarget::Folder),
        [None, Some(span)] => {
            let value = reader.texts(Section::Backups, "command")?;
            Some(BackupTarget::Command { words: words(reader, &Found { value, span })?, dir: ".".into() })
        }
        [Some(_), Some(span)] => {
            let help = "leave one of them out; a command can write into a folder, too";
            reader.problem(span, "[backups] has both `folder` and `command`", help);
            None
        }
        [None, None] if reader.excused(Section::Backups, &["folder", "command"]) => None,
        [None, None] => {
            let help =
                "for example: to = \"s3://bucket\", folder = \"backups\", or: command = [\"./upload.sh\"]";
            reader.problem(reader.section(Section::Backups)?, "[backups] does not say where they go", help);
            None
        }
    }
}

fn keep(reader: &mut Reader<'_>) -> Option<u16> {
    let Found { value, span } = reader.number(Section::Backups, "keep")?;
    let keep = u16::try_from(value).ok().filter(|keep| (1..=KEEP_MAX).contains(keep));
    if keep.is_none() {
        reader.problem(span, format!("`keep` cannot be {value}"), format!("keep 1 to {KEEP_MAX} backups"));
    }
    keep
}

fn passphrase_file(
    reader: &mut Reader<'_>,
    durability: Option<Durability>,
    hardware: Option<TrustedHardware>,
) -> Option<PathBuf> {
    let span = reader.stated(Section::Backups, "passphrase_file")?;
    let setting = match (durability, hardware) {
        (Some(Durability::Memory), _) => "durability = \"memory\"",
        (_, Some(TrustedHardware::Tpm)) => "trusted_hardware = \"tpm\"",
        _ => return path(reader, "passphrase_file"),
    };
    let message = format!("a service with {setting} cannot continue with the keys in a backup");
    reader.problem(span, message, "leave `passphrase_file` out; a restore then makes a new service key");
    None
}

#[cfg(test)]
mod tests {
    use smr_text::units::DAY_MS;

    use super::*;
    use crate::Description;

    fn read(wish: &str, section: &str) -> Result<Backups, String> {
        let text = format!(
            "name = \"kv\"\n[application]\nbuiltin = \"kv\"\n[wish]\nfaults = 1\nagainst = \"crash\"\n{wish}\n\
             [backups]\n{section}"
        );
        let description = Description::parse(&text, "kv.toml", &["kv"]).map_err(|error| error.to_string())?;
        Ok(description.backups.expect("the section is there"))
    }

    #[test]
    fn a_schedule_is_read_as_people_type_it_and_its_paths_begin_at_the_description() {
        for (every, every_ms) in [("1 h", HOUR_MS), ("30min", HOUR_MS / 2), ("1 Day", DAY_MS)] {
            let section = format!("every = {every:?}\nkeep = 3\nfolder = \"./b/\"\npassphrase_file = \"/p\"");
            let Ok(Backups::Scheduled(mut schedule)) = read("", &section) else { panic!("{section}") };
            schedule.anchor(Path::new("/srv"));
            let (to, passphrase_file) = (BackupTarget::Folder("/srv/b".into()), Some("/p".into()));
            let timeout_ms = TIMEOUT_MS;
            assert_eq!(
                *schedule,
                BackupSchedule { every_ms, keep: Some(3), to, passphrase_file, timeout_ms }
            );
        }
        for section in ["every = \"never\"", "every = \"1d\"\ncommand = [\"./up\"]\ntimeout = \"5 min\""] {
            let backups = read("", section).unwrap();
            let json = serde_json::to_string(&backups).unwrap();
            assert_eq!(serde_json::from_str::<Backups>(&json).unwrap(), backups);
        }
    }

    #[test]
    fn each_mistake_is_named() {
        let right = "every = \"1 h\"\nkeep = 3\nfolder = \"b\"\npassphrase_file = \"p\"";
        for (from, to, message) in [
            ("\"1 h\"", "60", "lacks its unit"),
            ("1 h", "0 s", "at least 1 s"),
            ("every = \"1 h\"", "", "does not say `every`"),
            ("keep = 3", "", "does not say `keep`"),
            ("3", "0", "keep 1 to 1000"),
            ("3", "\"all\"", "must be a whole number"),
            ("folder = \"b\"", "", "does not say where"),
            ("keep = 3", "keep_for = \"3 days\"", "`keep_for` needs `to`"),
            ("folder", "foldr", "did you mean `folder`"),
            ("folder = \"b\"", "command = []", "names no program"),
            ("folder = \"b\"", "command = \"up\"", "command = [\"./upload.sh\"]"),
            ("keep", "command = [\"up\"]\nkeep", "has both"),
            ("\"b\"", "\"~/b\"", "no shell expands"),
            ("\"b\"", "\"s3://b\"", "a `command` can upload"),
            ("\"p\"", "1", "must be a text"),
        ] {
            let error = read("", &right.replace(from, to)).unwrap_err();
            assert!(error.contains(message), "{to}: {error}");
        }
        assert!(read("durability = \"memory\"", right).unwrap_err().contains("cannot continue with"));
    }
}
