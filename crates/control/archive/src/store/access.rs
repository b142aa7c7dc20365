//! Finds the server and the credentials of a bucket: in the settings, in the usual variables, or in the usual
//! file. It asks no server for them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rusty_s3::{Credentials, UrlStyle};
use serde::{Deserialize, Serialize};
use smr_os::files;
use url::Url;
use zeroize::Zeroizing;

use crate::error::Error;

const FILE_BYTES_MAX: usize = 1 << 20;

/// How to reach a bucket. A folder needs none of it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Access {
    /// The URL of the server. Otherwise `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL` has it, or it is
    /// Amazon's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Otherwise `AWS_REGION` or `AWS_DEFAULT_REGION` has it, or it is `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Otherwise the variables have the credentials, or `AWS_SHARED_CREDENTIALS_FILE`, or
    /// `~/.aws/credentials`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
}

impl Access {
    /// With the endpoint and the region that the variables of this process name.
    #[must_use]
    pub fn with_variables(mut self) -> Access {
        let first = |names: [&str; 2]| names.into_iter().find_map(variable);
        self.endpoint = self.endpoint.or_else(|| first(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        self.region = self.region.or_else(|| first(["AWS_REGION", "AWS_DEFAULT_REGION"]));
        self
    }

    pub(super) fn bucket(&self, name: &str) -> Result<rusty_s3::Bucket, Error> {
        let region = self.region.as_deref().unwrap_or("us-east-1").trim().to_ascii_lowercase();
        if region.is_empty() || !region.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it)) {
            return Err(Error::Access(format!("{region:?} is no region; write for example eu-central-1")));
        }
        let endpoint = match self.endpoint.as_deref().map(str::trim) {
            Some(url) if url.contains("://") => url.to_owned(),
            Some(host) => format!("https://{host}"),
            None => format!("https://s3.{region}.amazonaws.com"),
        };
        // Amazon's certificate does not cover a bucket with a dot in its name.
        let is_host = self.endpoint.is_none() && !name.contains('.');
        let style = if is_host { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let url =
            Url::parse(&endpoint).ok().filter(|url| url.username().is_empty() && url.password().is_none());
        url.and_then(|url| rusty_s3::Bucket::new(url, style, name.to_owned(), region).ok()).ok_or_else(|| {
            Error::Access(
                "the endpoint must be a URL without a user, such as https://s3.example.org".to_owned(),
            )
        })
    }

    /// Reads the file each time, so that renewed credentials need no restart.
    pub(super) fn credentials(&self) -> Result<Credentials, Error> {
        if let Some(path) = &self.credentials_file {
            return read(path);
        }
        let usual = || Some(Path::new(&variable("HOME")?).join(".aws/credentials")).filter(|it| it.exists());
        let file = || variable("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from).or_else(usual);
        credentials(variable).map(Ok).or_else(|| Some(read(&file()?))).unwrap_or_else(|| {
            let help = "name a credentials file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            Err(Error::Access(format!("the bucket needs credentials: {help}")))
        })
    }
}

fn variable(name: &str) -> Option<String> {
    Some(std::env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

fn credentials(value: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
    let (key, secret) = (value("AWS_ACCESS_KEY_ID")?, value("AWS_SECRET_ACCESS_KEY")?);
    Some(match value("AWS_SESSION_TOKEN") {
        Some(token) => Credentials::new_with_token(key, secret, token),
        None => Credentials::new(key, secret),
    })
}

fn read(path: &Path) -> Result<Credentials, Error> {
    let bad = |why: &str| Error::Access(format!("the credentials file {} {why}", path.display()));
    let bytes = files::read_secret(path, FILE_BYTES_MAX).map_err(|error| Error::Access(error.to_string()))?;
    let bytes = Zeroizing::new(bytes.ok_or_else(|| bad("does not exist"))?);
    let text = smr_text::decode(&bytes).map_err(|why| bad(&format!("cannot be read: {why}")))?;
    let text = Zeroizing::new(text.into_owned());
    let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    parse(&text, &profile).ok_or_else(|| {
        bad(&format!(
            "needs the lines aws_access_key_id = ... and aws_secret_access_key = ... in [{profile}]"
        ))
    })
}

/// Reads Amazon's form with profiles, or the variables of a shell. A single profile may have any name.
fn parse(text: &str, wanted: &str) -> Option<Credentials> {
    let (mut profiles, mut profile) = (BTreeMap::<&str, BTreeMap<String, &str>>::new(), "default");
    let lines = text.split(['\r', '\n']).map(str::trim);
    for line in lines.filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            profile = name.trim();
        } else if let Some((key, value)) = line.trim_start_matches("export ").split_once('=') {
            let value = value.split(" #").next()?.trim().trim_matches(['"', '\'']);
            profiles.entry(profile).or_default().insert(key.trim().to_ascii_uppercase(), value);
        }
    }
    let values = if profiles.len() == 1 { profiles.values().next() } else { profiles.get(wanted) }?;
    credentials(|name| values.get(name).filter(|value| !value.is_empty()).map(|value| (*value).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_read_as_people_save_them() {
        for text in [
            "\u{feff}[ward]\r\naws_access_key_id = k\r\naws_secret_access_key = s/+=\r\n",
            "# a=b\nexport AWS_ACCESS_KEY_ID='k' # mine\nexport AWS_SECRET_ACCESS_KEY=\"s/+=\"",
            "[default]\naws_access_key_id=k\naws_secret_access_key=s/+=\n[other]\naws_access_key_id=x",
        ] {
            let read = parse(&smr_text::decode(text.as_bytes()).unwrap(), "default").unwrap();
            assert_eq!((read.key(), read.secret(), read.token()), ("k", "s/+=", None));
        }
        assert!(parse("[a]\naws_access_key_id=k\n[b]\naws_secret_access_key=s", "a").is_none());
    }

    #[test]
    fn the_url_of_a_bucket_follows_from_the_settings() {
        let url = |endpoint: Option<&str>, name| {
            let (endpoint, region) = (endpoint.map(str::to_owned), Some("EU-west-1".to_owned()));
            let bucket = Access { endpoint, region, credentials_file: None }.bucket(name);
            bucket.ok().map(|bucket| bucket.base_url().to_string())
        };
        assert_eq!(url(None, "ward").unwrap(), "https://ward.s3.eu-west-1.amazonaws.com/");
        assert_eq!(url(None, "a.b").unwrap(), "https://s3.eu-west-1.amazonaws.com/a.b/");
        assert_eq!(url(Some("s3.example.org:9000"), "ward").unwrap(), "https://s3.example.org:9000/ward/");
        assert_eq!((url(Some("https://me:hush@a"), "ward"), url(Some("ftp://a"), "ward")), (None, None));
    }
}
