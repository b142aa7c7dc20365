//! Zones with supervisors of their own. Such a supervisor starts the replicas of its zone again and readmits
//! them, and needs no key of the administrator for that.
//!
//! ```text
//!   zone:           makes its key        --- public key --> administrator
//!   administrator:  signs a grant for it --- ZoneFile ----> zone
//!   zone:           observes --> plans --> agents restart replicas
//!                                      --> replicas get readmission certificates
//! ```

mod channels;
mod file;
mod known;
mod supervision;

use std::path::PathBuf;

use smr_crypto::PublicKey;
use smr_machines::ProviderError;
use smr_node::identity::{IdentityError, seed_file};
use smr_os::files::{FileError, private_dir};
use smr_plan::{ServiceName, ZoneName};
use smr_records::error::DeployError;
use smr_records::service::{Home, ServiceError};
use smr_transport::tls::ChannelKey;
use zeroize::Zeroizing;

pub use file::{ZoneFile, grant};
pub use supervision::ZoneSupervision;

/// For the key, and for what each supervisor knows.
const DIR: &str = "zones";

/// The key with which supervisors of this user act in zones. Like the administrator's, it proves channels and
/// signs certificates.
pub struct ZoneKey {
    channel: ChannelKey,
    seed: Zeroizing<[u8; 32]>,
}

impl ZoneKey {
    /// The key in `HOME/zones/zone.key`, which is created if it does not exist.
    ///
    /// # Errors
    /// The file cannot be used.
    pub fn of(home: &Home) -> Result<ZoneKey, ZoneError> {
        let dir = home.path().join(DIR);
        private_dir(&dir)?;
        let seed = seed_file(&dir.join("zone.key"))?;
        Ok(ZoneKey { channel: ChannelKey::from_seed(&seed), seed })
    }

    pub fn public(&self) -> PublicKey {
        self.channel.public()
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ZoneError {
    #[error(
        "the service `{name}` has no replica in a zone `{zone}`. {}",
        match &zones[..] {
            [] => "Its description names no places, so all replicas run on this machine".to_owned(),
            zones => format!("It has the zones {}", listed(zones)),
        }
    )]
    NoReplica { name: ServiceName, zone: ZoneName, zones: Vec<ZoneName> },
    #[error(
        "the replicas in the zone `{zone}` are processes of this machine, where only `smrcloud up` and \
         `smrcloud supervise` can start them again"
    )]
    Here { zone: ZoneName },
    #[error("this is no file of `smrcloud zone grant`: {error}")]
    NoGrant { error: String },
    #[error(
        "the file is for the key {granted}, but this machine and user have {own}. Make a file for that key with `smrcloud zone grant`"
    )]
    OtherKey { granted: PublicKey, own: PublicKey },
    #[error("the grant has expired. Make another file with `smrcloud zone grant`")]
    Ended,
    #[error("another supervisor of this zone runs; it uses {dir}")]
    Runs { dir: PathBuf },
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Key(#[from] IdentityError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    Replica(#[from] DeployError),
}

fn listed(zones: &[ZoneName]) -> String {
    zones.iter().map(|zone| format!("`{zone}`")).collect::<Vec<_>>().join(", ")
}
