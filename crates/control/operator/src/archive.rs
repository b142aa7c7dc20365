//! The `backups` of a spec. It names a bucket and a Secret, and never a file or a variable of the operator.

use std::fs;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use smr_os::files::{self, Secrecy};
use smr_plan::ArchivePolicy;

use crate::api::Api;
use crate::description;
use crate::resource::BackupsSpec;
use crate::service::Service;
use crate::status::words;

/// A spec chooses the server and the image that get the values. So a Secret has to be meant for that.
const SECRET_TYPE: &str = "smrcloud.com/archive";

/// The keys that a spec has in common with `[backups]`.
const KEYS: [&str; 5] = ["to", "keep_for", "every", "endpoint", "region"];

const REGION: &str = "us-east-1";

/// A policy, and the contents of its files.
#[derive(Serialize, Deserialize)]
pub(crate) struct Bucket {
    pub(crate) policy: ArchivePolicy,
    pub(crate) passphrase: String,
    credentials: String,
}

impl BackupsSpec {
    /// Copies the Secret to the files from which the archiver reads it.
    pub(crate) async fn fetch(&self, api: &Api, service: &Service) -> Result<Bucket, String> {
        let (policy, name) = (self.policy()?, &self.secret);
        let secret =
            api.secret(name).await.map_err(|error| format!("cannot read the Secret {name}: {error}"))?;
        let mut bucket = Bucket::of(policy, &secret).map_err(|why| format!("the Secret {name} {why}"))?;
        bucket.write_files(&secrets_dir(service).join(name))?;
        Ok(bucket)
    }

    /// Its files have no directory yet.
    pub(crate) fn policy(&self) -> Result<ArchivePolicy, String> {
        let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
        if !self.secret.starts_with(is_plain)
            || !self.secret.chars().all(|it| is_plain(it) || "-.".contains(it))
        {
            return Err("`backups` needs the name of a Secret as `secret`".to_owned());
        }
        let mut section = self.described.clone();
        section.retain(|key, _| KEYS.contains(&key.as_str()));
        section.insert("passphrase_file".to_owned(), "passphrase".into());
        let text = toml::to_string(&json!({ "backups": section })).map_err(words)?;
        let mut policy = ArchivePolicy::parse(&text, "").map_err(|problems| description::words(&problems))?;
        if policy.folder().is_some() {
            return Err("`to` has to name a bucket, as in s3://bucket/prefix".to_owned());
        }
        // Each value that is left out would come from the variables of the operator.
        let region = policy.region.get_or_insert_with(|| REGION.to_owned());
        policy.endpoint.get_or_insert_with(|| format!("https://s3.{region}.amazonaws.com"));
        Ok(policy)
    }
}

impl Bucket {
    fn of(policy: ArchivePolicy, secret: &Value) -> Result<Bucket, String> {
        if secret["type"] != SECRET_TYPE {
            return Err(format!("needs the type {SECRET_TYPE}"));
        }
        let value = |key: &str| {
            let bytes = secret["data"][key].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
            let text = bytes.as_deref().and_then(|bytes| smr_text::decode(bytes).ok()).unwrap_or_default();
            match Vec::from_iter(smr_text::unmarked(&text).lines())[..] {
                [line] if !line.is_empty() => Ok(line.to_owned()),
                _ => Err(format!("needs the key `{key}`, with one line in UTF-8")),
            }
        };
        let [id, key, token] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"]
            .map(|key| value(key).map(|value| format!("{key}={value}\n")));
        Ok(Bucket {
            policy,
            passphrase: value("passphrase")?,
            credentials: [id?, key?, token.unwrap_or_default()].concat(),
        })
    }

    /// The policy then names these files.
    pub(crate) fn write_files(&mut self, dir: &Path) -> Result<(), String> {
        files::private_dir(dir).map_err(words)?;
        let write = |name: &str, text: &str| {
            let path = dir.join(name);
            files::write_atomically(&path, text.as_bytes(), Secrecy::Secret).map(|()| path).map_err(words)
        };
        self.policy.passphrase_file = write("passphrase", &self.passphrase)?;
        self.policy.credentials_file = Some(write("credentials", &self.credentials)?);
        Ok(())
    }
}

pub(crate) fn remove_secrets(service: &Service) {
    let _ = fs::remove_dir_all(secrets_dir(service));
}

fn secrets_dir(service: &Service) -> PathBuf {
    service.home.path().join("secrets").join(service.dir.name().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(key: &str, value: &str) -> Result<ArchivePolicy, String> {
        let mut spec = json!({ "to": "s3://bucket/shop/", "secret": "store" });
        spec[key] = value.into();
        BackupsSpec::deserialize(&spec).unwrap().policy()
    }

    #[test]
    fn a_spec_reaches_no_file_and_no_variable_of_the_operator() {
        let plain = policy("keep_for", "7 Days").unwrap();
        assert!(plain.endpoint.is_some() && plain.region.is_some());
        for key in ["passphrase_file", "credentials_file", "folder", "command"] {
            assert_eq!(policy(key, "/data/key").as_ref(), Ok(&plain));
        }
        for (key, value, why) in [
            ("to", "/data/home", "has to name a bucket"),
            ("to", "file:///data", "bucket"),
            ("secret", "../other", "the name of a Secret"),
            ("secret", "--all", "the name of a Secret"),
            ("keep_for", "7", "unit"),
        ] {
            assert!(policy(key, value).unwrap_err().contains(why), "{value}");
        }
    }

    #[test]
    fn a_secret_needs_its_type_and_all_values() {
        let read = |kind: &str, passphrase: &str| {
            let [passphrase, id, key] = [passphrase, "id\n", "key"].map(|it| BASE64_STANDARD.encode(it));
            let data =
                json!({ "passphrase": passphrase, "AWS_ACCESS_KEY_ID": id, "AWS_SECRET_ACCESS_KEY": key });
            let bucket = Bucket::of(policy("every", "1h").unwrap(), &json!({ "type": kind, "data": data }));
            bucket.map(|it| [it.passphrase, it.credentials])
        };
        let credentials = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key\n";
        assert_eq!(read(SECRET_TYPE, "\u{feff}a b \r\n").unwrap(), ["a b ", credentials]);
        assert!(read("Opaque", "a").unwrap_err().contains("the type"));
        for wrong in ["", "\n", "a\nb"] {
            assert!(read(SECRET_TYPE, wrong).unwrap_err().contains("`passphrase`"));
        }
    }
}
