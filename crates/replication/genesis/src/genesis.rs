//! The first configuration of a service: members with their public keys, protocol and limits. The id of the
//! service is the digest of its stored bytes, so equal ids prove an equal start of all replicas.

mod form_1;
mod form_2;
mod form_3;

use std::ops::Deref;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::config::BadConfig;
use smr_consensus::{Group, ProtocolName};
use smr_crypto::dkg::{Assurance, BadSetup, EncryptionKey, Setup};
use smr_crypto::{Digest, PublicKey};
use smr_exec::HostConfig;
use smr_wire::client::{Contact, FaultModel};
use smr_wire::codec::CodecError;
use smr_wire::{ConfigurationNumber, Epoch, ServiceId};

use crate::parameters::FORMAT;
use crate::parameters::config::Config;
use crate::parameters::scheduling::{BadScheduling, Scheduling};

/// The first configuration with its stored bytes and their digest. The digest is never computed from the
/// fields, so their types may change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Genesis {
    service: ServiceId,
    bytes: Vec<u8>,
    first: FirstConfiguration,
    /// The state with which the application begins, if that is not its own; see `smr_replica::initial_state`.
    initial: Option<Digest>,
}

/// The fields of a [`Genesis`]. They are public, and the same file at every replica.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct FirstConfiguration {
    /// Name of the service, for people.
    pub name: String,
    pub application: String,
    pub protocol: ProtocolName,
    /// Number of replicas that may be faulty at the same time (f).
    pub faults: u16,
    /// All replicas, in order of their ids.
    pub members: Vec<Member>,
    /// Signs readmission and restart certificates.
    pub administrator: PublicKey,
    /// Whether replicas store their promises, and resume from them after a crash.
    pub durable: bool,
    pub scheduling: Scheduling,
    #[borsh(serialize_with = "form_1::write", deserialize_with = "form_1::read")]
    pub config: Config,
}

/// The public data of a replica. The private keys were made on its machine and never leave it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Member {
    /// Verifies the messages of the replica.
    pub identity: PublicKey,
    /// Verifies the TLS channels of the replica.
    pub channel: PublicKey,
    /// Shares of the service key are encrypted for this key.
    pub encryption: EncryptionKey,
    /// Key of the first incarnation; see [`smr_consensus::Group::incarnations`].
    pub incarnation: PublicKey,
    /// `host:port` on which the replica listens.
    pub address: String,
}

impl Member {
    /// Where the member is, and how it proves that.
    pub fn contact(&self) -> Contact {
        Contact { address: self.address.clone(), key: self.channel }
    }
}

/// Most replicas of a service.
pub const MEMBERS_MAX: usize = 64;

impl Deref for Genesis {
    type Target = FirstConfiguration;

    fn deref(&self) -> &FirstConfiguration {
        &self.first
    }
}

impl Genesis {
    /// The genesis of a new service.
    pub fn new(first: FirstConfiguration) -> Genesis {
        Genesis::of(form_3::write(&first, None), first, None)
    }

    /// As [`Genesis::new`], for an application that begins with the state of this digest.
    pub fn with_state(first: FirstConfiguration, initial: Digest) -> Genesis {
        Genesis::of(form_3::write(&first, Some(initial)), first, Some(initial))
    }

    /// Reads the stored bytes of a service. They name the service, so they are never converted.
    ///
    /// # Errors
    /// They are no genesis, or name a format above [`FORMAT`].
    pub fn read(bytes: Vec<u8>) -> Result<Genesis, UnreadableGenesis> {
        let (initial, first) = if let Some(fields) = form_3::read(&bytes)? {
            fields
        } else if let Some((first, initial)) = form_2::read(&bytes)? {
            (Some(initial), first)
        } else {
            (None, smr_wire::decode(&bytes, bytes.len())?)
        };
        Ok(Genesis::of(bytes, first, initial))
    }

    fn of(bytes: Vec<u8>, first: FirstConfiguration, initial: Option<Digest>) -> Genesis {
        let service = ServiceId(Digest::of("SMRCLOUD-GENESIS-V1", &[&bytes]));
        Genesis { service, bytes, first, initial }
    }

    /// The digest of the state with which the application begins. `None` if it begins with its own.
    pub fn initial_state(&self) -> Option<&Digest> {
        self.initial.as_ref()
    }

    /// The bytes to store.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Checks that all parts fit together.
    pub fn validate(&self) -> Result<(), BadGenesis> {
        let profile = self.protocol.profile();
        let needed = usize::from(profile.replicas(self.faults));
        if self.faults > profile.faults_max || self.members.len() != needed || needed > MEMBERS_MAX {
            return Err(BadGenesis::Members { protocol: self.protocol, faults: self.faults, needed });
        }
        let own = |m: &Member| [m.identity, m.channel, m.incarnation];
        let mut keys: Vec<PublicKey> = self.members.iter().flat_map(own).collect();
        keys.sort_unstable();
        if keys.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(BadGenesis::SameKey);
        }
        self.ceremony(0).validate()?;
        self.scheduling.config()?;
        self.config.validate().map_err(BadGenesis::Config)
    }

    /// The settings of the application's host that must be equal on all replicas.
    ///
    /// # Panics
    /// If the genesis is not valid.
    pub fn host_config(&self) -> HostConfig {
        self.host_config_for(&self.scheduling)
    }

    /// As [`Genesis::host_config`], in a configuration with this scheduler.
    ///
    /// # Panics
    /// If the scheduler is not valid. That of a configuration is.
    pub fn host_config_for(&self, scheduling: &Scheduling) -> HostConfig {
        self.config.host_config(scheduling)
    }

    pub fn service(&self) -> ServiceId {
        self.service
    }

    /// The voters of the first configuration.
    pub fn group(&self) -> Group {
        Group {
            service: self.service,
            configuration: ConfigurationNumber(0),
            model: self.protocol.profile().model,
            faults: self.faults,
            keys: self.members.iter().map(|member| member.identity).collect(),
            incarnations: self.members.iter().map(|member| member.incarnation).collect(),
            opening: None,
        }
    }

    /// The rules of the first key generation in `attempt`.
    pub fn ceremony(&self, attempt: u32) -> Setup {
        ceremony_among(&self.group(), self.members.iter(), Epoch(1), attempt)
    }
}

/// The rules by which the `members` of `group` make the key shares of `epoch`, in `attempt`: threshold f+1,
/// with n-f dealings and n-f confirmations. So f absent replicas cannot block it, and f+1 correct replicas
/// hold a share at the end.
///
/// With trusted cores there are no confirmations, since cores deal correctly.
pub fn ceremony_among<'a>(
    group: &Group,
    members: impl Iterator<Item = &'a Member>,
    epoch: Epoch,
    attempt: u32,
) -> Setup {
    let enough = u16::try_from(group.available()).expect("a group has fewer members");
    Setup {
        context: Digest::of_value("SMRCLOUD-CEREMONY-V1", &(group.service, epoch, attempt)),
        threshold: group.faults + 1,
        encryption_keys: members.map(|member| member.encryption).collect(),
        dealings: enough,
        assurance: match group.model {
            FaultModel::Hybrid => Assurance::Attested,
            FaultModel::Byzantine | FaultModel::Crash => Assurance::Confirmed(enough),
        },
    }
}

/// Reason why stored bytes are no genesis for this program.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum UnreadableGenesis {
    #[error(transparent)]
    Malformed(#[from] CodecError),
    #[error(
        "the service was created in format {0}, and this program knows formats up to {FORMAT}: run it with a \
         newer SMRCloud"
    )]
    Later(u16),
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadGenesis {
    #[error("{protocol} with {faults} faults needs {needed} replicas, at most {MEMBERS_MAX}")]
    Members { protocol: ProtocolName, faults: u16, needed: usize },
    #[error(transparent)]
    Scheduling(#[from] BadScheduling),
    /// Two keys are equal, so one machine could vote as two replicas.
    #[error("two of the members' keys are the same")]
    SameKey,
    /// An encryption key is invalid, or there are too many members.
    #[error(transparent)]
    Ceremony(#[from] BadSetup),
    #[error(transparent)]
    Config(BadConfig),
}
