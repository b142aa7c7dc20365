//! The administrator's key in shares, for several people who administer a service together (m of n).
//!
//! ```text
//!   admin.key --split--> n files, one for each person; admin.key is deleted
//!             <--join--- any m of them
//! ```
//!
//! Source: Shamir, "How to share a secret", CACM 22(11), 1979.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use blahaj::{Share, Sharks};
use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_node::administrator;
use smr_os::files::{self, FileError};
use smr_plan::ServiceName;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use zeroize::Zeroizing;

/// Largest file in bytes.
const BYTES_MAX: usize = 4 << 10;

/// A file that one of the administrators has.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyShare {
    service: ServiceName,
    /// Public half of the shared key.
    administrator: PublicKey,
    /// Shares that give the key again (m).
    needed: u8,
    /// Number of this share, from 1.
    number: u8,
    /// 32 bytes. Their type writes them as digits.
    share: Digest,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Split {
    pub administrator: PublicKey,
    pub needed: u8,
    pub files: Vec<PathBuf>,
}

/// Writes a share of the administrator's key to each of the `paths`, and deletes the key.
///
/// # Errors
/// The numbers do not fit, a file exists already, or an IO error. The key is still there then.
pub fn split(service: &ServiceDir, needed: u8, paths: &[PathBuf]) -> Result<Split, KeyShareError> {
    let distinct: BTreeSet<&PathBuf> = paths.iter().collect();
    if needed < 2 || usize::from(needed) > paths.len() || distinct.len() < paths.len() || paths.len() > 255 {
        return Err(KeyShareError::Numbers { needed, files: distinct.len() });
    }
    let _lock = service.lock()?;
    if service.begun_administrator()?.is_some() {
        return Err(KeyShareError::Changing { name: service.name().clone() });
    }
    let key = service.path().join("admin.key");
    if !key.exists() {
        return Err(ServiceError::KeyLost { path: key }.into());
    }
    let seed = service.administrator_seed()?;
    let mut written = Vec::new();
    let dealt = deal(service.name(), &seed, needed, paths, &mut written).and_then(|()| {
        // What is on disk must give the key again before the key goes.
        joined(&paths[paths.len() - usize::from(needed)..])
    });
    if let Err(error) = dealt {
        // Enough of them would be the key.
        written.iter().for_each(|path| drop(fs::remove_file(path)));
        return Err(error);
    }
    fs::remove_file(&key).map_err(|error| FileError::io(&key, error))?;
    let administrator = IdentityKey::from_seed(&seed).public();
    Ok(Split { administrator, needed, files: paths.to_vec() })
}

/// Writes a share of `seed` to each of the `paths`, and notes those that it has `written`.
fn deal(
    service: &ServiceName,
    seed: &[u8; 32],
    needed: u8,
    paths: &[PathBuf],
    written: &mut Vec<PathBuf>,
) -> Result<(), KeyShareError> {
    let administrator = IdentityKey::from_seed(seed).public();
    for (path, share) in paths.iter().zip(Sharks(needed).dealer(seed)) {
        let bytes = Zeroizing::new(Vec::from(&share));
        let (number, share) = bytes.split_first().expect("a share has a number");
        let share = Digest(share.try_into().expect("as long as the key"));
        let file = KeyShare { service: service.clone(), administrator, needed, number: *number, share };
        let json = Zeroizing::new(serde_json::to_vec_pretty(&file).expect("plain data with text keys"));
        if !files::write_new_secret(path, &json)? {
            return Err(KeyShareError::Taken { path: path.clone() });
        }
        written.push(path.clone());
    }
    Ok(())
}

/// Puts the administrator's key back from enough shares.
///
/// # Errors
/// There are too few shares, or they are of another key, or an IO error.
pub fn join(service: &ServiceDir, paths: &[PathBuf]) -> Result<PublicKey, KeyShareError> {
    let _lock = service.lock()?;
    let (seed, share) = joined(paths)?;
    if share.service != *service.name() {
        return Err(KeyShareError::OtherService { service: share.service });
    }
    let later = administrator::read(&service.path())?;
    let obeyed = later.or_else(|| service.genesis().map(|genesis| genesis.administrator));
    if obeyed.is_some_and(|obeyed| obeyed != share.administrator) {
        return Err(KeyShareError::Void);
    }
    let key = service.path().join("admin.key");
    if !files::write_new_secret(&key, &*seed)? {
        return Err(KeyShareError::Taken { path: key });
    }
    Ok(share.administrator)
}

/// The key in these files.
///
/// # Errors
/// There are too few shares, or they are of different keys, or an IO error.
pub fn key_of(paths: &[PathBuf]) -> Result<Zeroizing<[u8; 32]>, KeyShareError> {
    Ok(joined(paths)?.0)
}

/// The key in these files, and one of them.
fn joined(paths: &[PathBuf]) -> Result<(Zeroizing<[u8; 32]>, KeyShare), KeyShareError> {
    let files = paths.iter().map(|path| read(path)).collect::<Result<Vec<KeyShare>, _>>()?;
    let first = files.first().cloned().ok_or(KeyShareError::TooFew { needed: 2, found: 0 })?;
    let is_alike = |file: &KeyShare| (file.administrator, file.needed) == (first.administrator, first.needed);
    if let Some(other) = files.iter().position(|file| !is_alike(file)) {
        return Err(KeyShareError::OtherKey { path: paths[other].clone() });
    }
    let numbers: BTreeSet<u8> = files.iter().map(|file| file.number).collect();
    if numbers.len() < first.needed.into() {
        return Err(KeyShareError::TooFew { needed: first.needed, found: numbers.len() });
    }
    let mut shares = Vec::new();
    for number in numbers {
        let file = files.iter().find(|file| file.number == number).expect("just listed");
        let bytes = Zeroizing::new([&[number][..], file.share.as_bytes()].concat());
        shares.push(Share::try_from(&bytes[..]).map_err(|_| KeyShareError::Damaged)?);
    }
    let secret = Sharks(first.needed).recover(&shares).ok().map(Zeroizing::new);
    let seed = secret.and_then(|secret| <[u8; 32]>::try_from(&secret[..]).ok()).map(Zeroizing::new);
    let seed = seed.filter(|seed| IdentityKey::from_seed(seed).public() == first.administrator);
    Ok((seed.ok_or(KeyShareError::Damaged)?, first))
}

fn read(path: &Path) -> Result<KeyShare, KeyShareError> {
    // A share may come through a pipe, from a program that decrypts it.
    let mut bytes = Zeroizing::new(Vec::with_capacity(BYTES_MAX));
    match File::open(path).and_then(|file| file.take(BYTES_MAX as u64).read_to_end(&mut bytes)) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(KeyShareError::Missing { path: path.to_owned() });
        }
        read => read.map_err(|error| FileError::io(path, error))?,
    };
    serde_json::from_slice(&bytes).map_err(|_| KeyShareError::Strange { path: path.to_owned() })
}

#[derive(Debug, thiserror::Error)]
pub enum KeyShareError {
    #[error(
        "{needed} of {files} shares cannot be: name 2 to 255 different files, one for each administrator, and at least 2 that \
         are needed"
    )]
    Numbers { needed: u8, files: usize },
    #[error("the administrator's key is being changed: type `smrcloud administrator rekey {name}` first")]
    Changing { name: ServiceName },
    #[error("these are shares of an earlier key, which the replicas no longer obey")]
    Void,
    #[error("{path} exists already")]
    Taken { path: PathBuf },
    #[error("{path} is no share of an administrator's key")]
    Strange { path: PathBuf },
    #[error("there is no file {path}")]
    Missing { path: PathBuf },
    #[error("{found} different shares are too few: the key takes {needed}")]
    TooFew { needed: u8, found: usize },
    #[error("{path} is a share of another key than the first file")]
    OtherKey { path: PathBuf },
    #[error("these are shares of the administrator's key of `{service}`")]
    OtherService { service: ServiceName },
    #[error("a share is damaged: together they do not give the key that they name. Try others")]
    Damaged,
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Service(#[from] ServiceError),
}

#[cfg(test)]
mod tests {
    use smr_records::service::Home;

    use super::*;

    #[test]
    fn any_two_of_three_administrators_have_the_key_and_one_alone_has_not() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&ServiceName::new("kv").unwrap());
        service.create().unwrap();
        let key = service.administrator_seed().unwrap();
        let files: Vec<PathBuf> = ["a", "b", "c"].map(|name| dir.path().join(name)).into();
        assert!(matches!(split(&service, 4, &files), Err(KeyShareError::Numbers { .. })));
        assert!(matches!(split(&service, 1, &files), Err(KeyShareError::Numbers { .. })));
        fs::write(&files[2], "a letter").unwrap();
        assert!(matches!(split(&service, 2, &files), Err(KeyShareError::Taken { .. })));
        assert!(!files[0].exists() && !files[1].exists(), "two shares would be the key");
        fs::remove_file(&files[2]).unwrap();
        split(&service, 2, &files).unwrap();
        let admin = service.path().join("admin.key");
        assert!(!admin.exists());
        assert!(matches!(split(&service, 2, &files), Err(KeyShareError::Service(_))), "there is no key");
        let twice = [files[0].clone(), files[0].clone()];
        assert!(matches!(join(&service, &twice), Err(KeyShareError::TooFew { needed: 2, found: 1 })));
        for left_out in 0..3 {
            let two: Vec<PathBuf> =
                (0..3).filter(|index| *index != left_out).map(|index| files[index].clone()).collect();
            join(&service, &two).unwrap();
            assert_eq!(*service.administrator_seed().unwrap(), *key);
            fs::remove_file(&admin).unwrap();
        }
        let mut share = read(&files[1]).unwrap();
        share.share.0[5] ^= 1;
        fs::write(&files[1], serde_json::to_vec(&share).unwrap()).unwrap();
        assert!(matches!(join(&service, &files[..2]), Err(KeyShareError::Damaged)));
        assert!(!admin.exists());
    }
}
