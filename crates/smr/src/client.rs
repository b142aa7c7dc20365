//! Calls to services.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

pub use smr_client::connect::BadClient;
pub use smr_client::{
    Certified, Client, Config, Failure, IdempotencyKey, KEY_PURGED, KEY_REUSED, KEYS_FULL, Proven,
    StreamEvent, StreamFailure, Subscription, Trouble, UNAVAILABLE, Unknown, Worker,
};
pub use smr_crypto::IdentityKey;
pub use smr_wire::client::{Descriptor, ReplyProof};
pub use smr_wire::stream::{Cursor, Record, Start, StreamError};

/// Bytes of a descriptor file at most.
const DESCRIPTOR_BYTES_MAX: u64 = 1 << 20;

/// A key file has this, and then the seed in hexadecimal digits.
const KEY_PREFIX: &str = "SMRCLOUD-CLIENT-KEY-";

/// Bytes of a key file at most.
const KEY_BYTES_MAX: u64 = 1 << 10;

/// A client for the service of the descriptor file `path`. It connects in the background. `key` is a file of
/// `smrcloud key`, or the `owner.key` of the service.
///
/// # Errors
/// A file is not what it should be, or no client can be made of the descriptor.
///
/// # Panics
/// Outside a tokio runtime.
pub fn connect_as(path: impl AsRef<Path>, key: impl AsRef<Path>) -> Result<Client, ConnectError> {
    let key = key.as_ref();
    let key = read_key(key).map_err(|source| ConnectError::File { path: key.to_owned(), source })?;
    Ok(Client::connect(descriptor(path.as_ref())?, key, Config::default())?)
}

/// As [`connect_as`], with a new key. Only a service with `clients = "all"` admits it.
///
/// # Errors
/// The file is no descriptor, or no client can be made of it.
///
/// # Panics
/// Outside a tokio runtime.
pub fn connect(path: impl AsRef<Path>) -> Result<Client, ConnectError> {
    Ok(Client::connect(descriptor(path.as_ref())?, random_key()?, Config::default())?)
}

/// A key that no other client has. [`IdentityKey::from_seed`] makes a key that outlives the program, from a
/// seed that the program keeps secret.
///
/// # Errors
/// The operating system provides no random bytes.
pub fn random_key() -> Result<IdentityKey, BadClient> {
    let seed = smr_transport::tls::system_seed().ok_or(BadClient::Chance)?;
    Ok(IdentityKey::from_seed(&seed))
}

fn read_key(path: &Path) -> io::Result<IdentityKey> {
    let line = read_text(path, KEY_BYTES_MAX)?;
    let digits = line.trim().strip_prefix(KEY_PREFIX);
    // A digest has 32 bytes, too.
    let seed = digits.and_then(|digits| digits.parse().ok()).map(|smr_crypto::Digest(seed)| seed);
    let other = || io::Error::new(io::ErrorKind::InvalidData, "it is no key of `smrcloud key`");
    Ok(IdentityKey::from_seed(&seed.ok_or_else(other)?))
}

fn descriptor(path: &Path) -> Result<Descriptor, ConnectError> {
    let text = read_text(path, DESCRIPTOR_BYTES_MAX);
    let text = text.map_err(|source| ConnectError::File { path: path.to_owned(), source })?;
    serde_json::from_str(&text).map_err(|source| ConnectError::Descriptor { path: path.to_owned(), source })
}

fn read_text(path: &Path, bytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max).read_to_end(&mut bytes)?;
    Ok(smr_text::decode(&bytes).map_err(|why| io::Error::new(io::ErrorKind::InvalidData, why))?.into_owned())
}

/// Why there is no client.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    File {
        /// Its path.
        path: PathBuf,
        /// The system's reason.
        source: io::Error,
    },
    /// The file is no descriptor.
    #[error("{} is no service descriptor ({source}); `smrcloud descriptor NAME` prints one", path.display())]
    Descriptor {
        /// Its path.
        path: PathBuf,
        /// The position of the error.
        source: serde_json::Error,
    },
    /// The descriptor or the system does not allow for a client.
    #[error(transparent)]
    Client(#[from] BadClient),
}
