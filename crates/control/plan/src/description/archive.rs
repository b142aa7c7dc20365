//! The section `[backups]` with `to`, which asks for an archive.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_text::problem::Problems;
use smr_text::units::DAY_MS;

use super::backup_values::{DURATION, path};
use super::reader::{Found, Reader, Section};

/// The keys that have a meaning only beside `to`.
pub(super) const OWN_KEYS: [&str; 4] = ["keep_for", "endpoint", "region", "credentials_file"];

const KEEP_FOR_MS: u64 = 7 * DAY_MS;
const EVERY_MS: u64 = DAY_MS;

const SCHEME: &str = "s3://";

/// Where and how a service is archived. It names secrets, and contains none.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArchivePolicy {
    /// `s3://bucket/prefix`, or a folder. Each service has its archive below it.
    pub to: String,
    pub passphrase_file: PathBuf,
    /// How far back a restore reaches.
    pub keep_for_ms: u64,
    /// The longest time between two bases.
    pub every_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
}

impl ArchivePolicy {
    /// With the defaults of a description.
    #[must_use]
    pub fn new(to: String, passphrase_file: PathBuf) -> ArchivePolicy {
        let (endpoint, region, credentials_file) = Default::default();
        let (keep_for_ms, every_ms) = (KEEP_FOR_MS, EVERY_MS);
        ArchivePolicy { to, passphrase_file, keep_for_ms, every_ms, endpoint, region, credentials_file }
    }

    /// Reads a provider's file, which has only the section `[backups]`.
    ///
    /// # Errors
    /// All errors of the text, in its order.
    pub fn parse(text: &str, file_name: &str) -> Result<ArchivePolicy, Problems> {
        let document = super::reader::parse(file_name, text)?;
        let mut reader = Reader::of_backups(file_name, text, &document);
        let policy = archive(&mut reader);
        Ok(reader.finish().none_in(policy)?.expect("a missing value is a problem"))
    }

    /// `None` for a bucket.
    #[must_use]
    pub fn folder(&self) -> Option<&Path> {
        (!self.to.starts_with(SCHEME)).then(|| Path::new(&self.to))
    }

    /// Makes all paths begin at `base`, the directory of the description.
    pub fn anchor(&mut self, base: &Path) {
        let anchored = |path: &Path| PathBuf::from_iter(base.join(path).components());
        if let Some(folder) = self.folder() {
            self.to = anchored(folder).display().to_string();
        }
        for path in self.credentials_file.iter_mut().chain([&mut self.passphrase_file]) {
            *path = anchored(path);
        }
    }
}

pub(super) fn archive(reader: &mut Reader<'_>) -> Option<ArchivePolicy> {
    for (key, help) in [
        ("folder", "leave it out; `to` may name a folder"),
        ("command", "leave one of them out"),
        ("keep", "an archive keeps a span of time, for example: keep_for = \"7 days\""),
        ("timeout", "leave it out; an archive repeats each upload that fails"),
    ] {
        if let Some(span) = reader.stated(Section::Backups, key) {
            reader.problem(span, format!("[backups] has both `to` and `{key}`"), help);
        }
    }
    let (to, passphrase_file) = (to(reader), path(reader, "passphrase_file"));
    let [keep_for, every] = ["keep_for", "every"].map(|key| {
        reader.stated(Section::Backups, key)?;
        reader.quantity(Section::Backups, key, &DURATION).map(|found| found.value)
    });
    let is_folder = to.as_ref().is_some_and(|to| !to.starts_with(SCHEME));
    let [endpoint, region, credentials_file] = ["endpoint", "region", "credentials_file"].map(|key| {
        let span = reader.stated(Section::Backups, key)?;
        if is_folder {
            let help = "leave it out, or name a bucket: to = \"s3://bucket/prefix\"";
            reader.problem(span, format!("`to` names a folder, which needs no `{key}`"), help);
        }
        Some(key)
    });
    Some(ArchivePolicy {
        endpoint: endpoint.and_then(|key| public_text(reader, key)),
        region: region.and_then(|key| public_text(reader, key)),
        credentials_file: credentials_file.and_then(|key| path(reader, key)),
        keep_for_ms: keep_for.unwrap_or(KEEP_FOR_MS),
        every_ms: every.unwrap_or(EVERY_MS),
        to: to?,
        passphrase_file: passphrase_file?,
    })
}

fn to(reader: &mut Reader<'_>) -> Option<String> {
    let Found { value, span } = reader.text(Section::Backups, "to")?;
    // A mistyped URL must not become a folder on the machine whose loss the archive should survive.
    let Some((scheme, rest)) = value.trim().split_once(':').filter(|(scheme, _)| !scheme.contains('/'))
    else {
        return path(reader, "to").map(|_| value.to_owned());
    };
    let rest = rest.strip_prefix("//").filter(|rest| rest.starts_with(char::is_alphanumeric));
    let Some(rest) = rest.filter(|_| scheme.eq_ignore_ascii_case("s3")) else {
        let help = "write \"s3://bucket/prefix\", and the URL of its server as `endpoint`; or name a folder";
        reader.problem(span, "`to` names neither a bucket nor a folder", help);
        return None;
    };
    public_text(reader, "to").map(|_| format!("{SCHEME}{}", rest.trim_end_matches('/')))
}

/// A value for the record, which travels to agents and into backups.
fn public_text(reader: &mut Reader<'_>, key: &'static str) -> Option<String> {
    let Found { value, span } = reader.text(Section::Backups, key)?;
    match value.trim() {
        "" => reader.problem(span, format!("`{key}` is empty"), "leave it out"),
        value if value.contains('@') => {
            let help = "put credentials into a file, and name it as `credentials_file`";
            reader.problem(span, format!("`{key}` cannot contain `@`"), help);
        }
        value => return Some(value.to_owned()),
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Backups;

    const RIGHT: &str = "[backups]\nto = 's3://b/p'\npassphrase_file = 'p'\n";

    #[test]
    fn a_policy_is_read_as_people_type_it_and_survives_in_a_record() {
        for (typed, to) in [(" S3://b/p/", "s3://b/p"), ("./a:b/", "/srv/a:b"), ("/mnt", "/mnt")] {
            let text = RIGHT.replace("s3://b/p", typed) + "keep_for = '30 Days'";
            let mut policy = ArchivePolicy::parse(&text, "a.toml").unwrap();
            policy.anchor(Path::new("/srv"));
            let usual = ArchivePolicy::new(to.to_owned(), "/srv/p".into());
            assert_eq!(policy, ArchivePolicy { keep_for_ms: 30 * DAY_MS, ..usual });
            let backups = Backups::Archived(Box::new(policy));
            assert_eq!(serde_json::from_value::<Backups>(serde_json::json!(backups)).unwrap(), backups);
        }
    }

    #[test]
    fn each_mistake_is_named() {
        for (from, to, message) in [
            ("s3://", "s3:/", "neither a bucket nor a folder"),
            ("s3://", "https://", "as `endpoint`"),
            ("b/p", "", "neither a bucket nor a folder"),
            ("b/p", "id:secret@b", "`credentials_file`"),
            ("s3:/", "~", "no shell expands"),
            ("'s3://b/p'", "'b/p'\nregion = 'a'", "needs no `region`"),
            ("passphrase_file = 'p'", "", "does not say `passphrase_file`"),
            ("to =", "keep = 3\nto =", "keep_for = "),
            ("to =", "keep_for = 7\nto =", "lacks its unit"),
            ("[backups]", "[backup]", "has only the section [backups]"),
        ] {
            let error = ArchivePolicy::parse(&RIGHT.replace(from, to), "a.toml").unwrap_err().to_string();
            assert!(error.contains(message), "{to}: {error}");
        }
    }
}
