//! Compares the parts of an image with the digests that it states: `descriptor.md` and `config.md` of the OCI
//! image specification.

use std::io::{self, Read};

use ring::digest::{Context, SHA256, SHA512};
use serde_json::Value;

use super::tree::Tree;
use crate::spool::Part;

pub(super) struct Verifier<'a> {
    pub(super) files: &'a Tree,
    pub(super) warnings: Vec<String>,
}

/// A file of the archive, and what the reference to it states.
pub(super) struct Blob {
    pub(super) path: String,
    digest: Option<String>,
    bytes: Option<u64>,
}

impl Blob {
    pub(super) fn described(descriptor: &Value) -> Blob {
        let digest = descriptor["digest"].as_str().unwrap_or_default();
        let path = format!("blobs/{}", digest.replace(':', "/"));
        Blob { path, digest: Some(digest.to_owned()), bytes: descriptor["size"].as_u64() }
    }

    /// In the format of Docker, only a file's name can state its digest. That of `ID/layer.tar` does not.
    pub(super) fn named(path: &Value) -> Blob {
        let path = path.as_str().unwrap_or_default();
        let name = path.trim_start_matches("./");
        let digest = match name.strip_prefix("blobs/") {
            Some(blob) => Some(blob.replace('/', ":")),
            None => name
                .strip_suffix(".json")
                .or_else(|| name.strip_prefix("sha256:"))
                .filter(|digits| hex::decode(digits).is_ok_and(|bytes| bytes.len() == SHA256.output_len()))
                .map(|digits| format!("sha256:{digits}")),
        };
        Blob { path: path.to_owned(), digest, bytes: None }
    }
}

impl<'a> Verifier<'a> {
    pub(super) fn open(&self, Blob { path, digest, bytes }: &Blob) -> io::Result<&'a Part> {
        let part = self.files.file(path)?;
        if let Some(bytes) = bytes.filter(|bytes| *bytes != part.bytes) {
            return Err(differs(&format!("{path} has {} bytes instead of {bytes}", part.bytes)));
        }
        if let Some(digest) = digest {
            verify(path, part, digest)?;
        }
        Ok(part)
    }

    /// The digests of the layers after decompression, as far as the configuration has them.
    pub(super) fn diff_ids<'c>(&mut self, config: &'c Value, layers: usize) -> io::Result<&'c [Value]> {
        match config["rootfs"]["diff_ids"].as_array() {
            Some(all) if all.len() == layers => Ok(all),
            Some(all) => Err(differs(&format!("it has {layers} layers, but {} `diff_ids`", all.len()))),
            None => {
                self.warnings.push("The image has no `diff_ids`, so damage may stay unnoticed.".to_owned());
                Ok(&[])
            }
        }
    }
}

pub(super) fn verify(name: &str, part: &Part, digest: &str) -> io::Result<()> {
    let (mut hash, stated) = match digest.split_once(':') {
        Some(("sha256", digits)) => (Context::new(&SHA256), digits),
        Some(("sha512", digits)) => (Context::new(&SHA512), digits),
        _ => return Err(differs(&format!("the digest of {name} is neither sha256 nor sha512"))),
    };
    let (mut reader, mut buffer) = (part.reader(u64::MAX), vec![0; 1 << 16]);
    while let read @ 1.. = reader.read(&mut buffer)? {
        hash.update(&buffer[..read]);
    }
    if hex::encode(hash.finish()) == stated {
        return Ok(());
    }
    Err(differs(&format!("{name} does not match its digest")))
}

fn differs(how: &str) -> io::Error {
    let how = smr_text::untrusted::one_line(how);
    io::Error::other(format!("it fails verification: {how}; save or copy it again"))
}
