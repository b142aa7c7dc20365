//! Where an archive is.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use smr_wire::ServiceId;

/// S3 allows 1,024 bytes for a key, which also has the names of the service and the object.
const PREFIX_BYTES_MAX: usize = 700;

/// `s3://bucket/prefix`, or a folder.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Location(pub(crate) Kind);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Folder(PathBuf),
    /// The prefix is empty, or ends with a slash.
    Bucket {
        name: String,
        prefix: String,
    },
}

/// A text that is no [`Location`]. The message does not repeat it, because it may contain a password.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}; write s3://bucket/prefix, or a folder")]
pub struct BadLocation(&'static str);

impl Location {
    /// The location `child` below this one.
    #[must_use]
    pub fn join(&self, child: &str) -> Location {
        Location(match &self.0 {
            Kind::Folder(path) => Kind::Folder(path.join(child)),
            Kind::Bucket { name, prefix } => {
                Kind::Bucket { name: name.clone(), prefix: format!("{prefix}{child}/") }
            }
        })
    }

    /// The archive of a service below this location. A later service of that name has another one, so it
    /// can never expire the data of the first.
    #[must_use]
    pub fn of_service(&self, name: &str, service: ServiceId) -> Location {
        self.join(&format!("{name}-{}", &service.to_string()[..8]))
    }

    /// `None` for a bucket.
    #[must_use]
    pub fn folder(&self) -> Option<&Path> {
        match &self.0 {
            Kind::Folder(path) => Some(path),
            Kind::Bucket { .. } => None,
        }
    }
}

impl From<PathBuf> for Location {
    fn from(folder: PathBuf) -> Location {
        Location(Kind::Folder(folder))
    }
}

impl FromStr for Location {
    type Err = BadLocation;

    fn from_str(text: &str) -> Result<Location, BadLocation> {
        let text = text.trim();
        let (scheme, rest) = text.split_once(':').filter(|it| !it.0.contains('/')).unwrap_or_default();
        match (scheme.to_ascii_lowercase().as_str(), rest.strip_prefix("//")) {
            _ if text.is_empty() => Err(BadLocation("the location is empty")),
            _ if text.contains(char::is_control) => Err(BadLocation("the location has a control character")),
            ("s3", Some(rest)) => bucket(rest),
            ("s3", None) => Err(BadLocation("two slashes must follow `s3:`")),
            ("file", Some(path)) if path.starts_with('/') => Ok(PathBuf::from(path).into()),
            ("http" | "https", Some(_)) => Err(BadLocation("the URL of the server belongs into `endpoint`")),
            (_, Some(_)) | ("arn", _) => Err(BadLocation("this kind of store is not supported")),
            (_, None) => Ok(PathBuf::from(text).into()),
        }
    }
}

fn bucket(path: &str) -> Result<Location, BadLocation> {
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    if name.contains([':', '@']) {
        return Err(BadLocation("a server belongs into `endpoint`, and a password into `credentials_file`"));
    }
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    if !name.starts_with(|letter: char| letter.is_ascii_alphanumeric()) || !name.chars().all(is_allowed) {
        return Err(BadLocation("the name of a bucket has letters, digits, hyphens and dots"));
    }
    let parts = prefix.split('/').filter(|part| !part.is_empty());
    if parts.clone().any(|part| part == "." || part == "..") {
        return Err(BadLocation("a prefix has no part `.` or `..`"));
    }
    if prefix.len() > PREFIX_BYTES_MAX {
        return Err(BadLocation("the prefix is too long"));
    }
    Ok(Location(Kind::Bucket { name: name.to_owned(), prefix: parts.flat_map(|part| [part, "/"]).collect() }))
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Folder(path) => path.display().fmt(f),
            Kind::Bucket { name, prefix } => f.pad(format!("s3://{name}/{prefix}").trim_end_matches('/')),
        }
    }
}

impl TryFrom<String> for Location {
    type Error = BadLocation;

    fn try_from(text: String) -> Result<Location, BadLocation> {
        text.parse()
    }
}

impl From<Location> for String {
    fn from(location: Location) -> String {
        location.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_is_read_as_people_type_it() {
        for (typed, read) in [
            (" S3://ward//a/b/ ", "s3://ward/a/b"),
            ("s3://ward", "s3://ward"),
            ("file:///mnt/a", "/mnt/a"),
            ("/mnt/12:30", "/mnt/12:30"),
        ] {
            assert_eq!(typed.parse::<Location>().unwrap().join("x").to_string(), format!("{read}/x"));
        }
    }

    #[test]
    fn a_mistyped_bucket_is_no_folder() {
        for typed in ["", "s3:/ward", "s3://", "s3://a/../b", "gs://a", "https://a/b", "s3://me:hush@a/b"] {
            assert!(!typed.parse::<Location>().unwrap_err().to_string().contains("hush"));
        }
    }
}
