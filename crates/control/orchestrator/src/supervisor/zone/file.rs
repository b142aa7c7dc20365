//! The file that the administrator gives to the supervisor of a zone. It contains no secret.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_machines::{Handle, Provider};
use smr_node::Public;
use smr_plan::{Application, Blueprint, ZoneName};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::ZoneGrant;
use smr_wire::{ReplicaId, ServiceId, Timestamp};

use super::ZoneError;
use super::known::Known;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ZoneFile {
    pub service: ServiceId,
    pub zone: ZoneName,
    pub grant: ZoneGrant,
    /// Only what the diagnosis needs.
    pub(super) blueprint: Blueprint,
    pub(super) replicas: BTreeMap<ReplicaId, ZoneReplica>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct ZoneReplica {
    /// Where its agent is reached.
    pub(super) address: String,
    /// The channel key of its agent.
    pub(super) agent: PublicKey,
    /// When the file was made.
    pub(super) known: Known,
}

impl ZoneFile {
    pub const BYTES_MAX: usize = 1 << 20;

    /// # Errors
    /// [`ZoneError::NoGrant`].
    pub fn parse(json: &[u8]) -> Result<ZoneFile, ZoneError> {
        serde_json::from_slice(json).map_err(|error| ZoneError::NoGrant { error: error.to_string() })
    }

    /// Numbers of the replicas that the grant is for.
    pub fn replicas(&self) -> Vec<ReplicaId> {
        self.replicas.keys().copied().collect()
    }

    pub fn json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("plain data with text keys")
    }
}

/// Grants `key` the supervision of a zone until a time.
///
/// # Errors
/// The service has no replica under an agent there, its version is too early, or a replica is out of reach.
pub async fn grant(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    zone: &ZoneName,
    key: PublicKey,
    until: Timestamp,
) -> Result<ZoneFile, ZoneError> {
    let zone_of = |index| record.blueprint.place_of(index).map(|place| &place.zone);
    let (mut replicas, mut is_here) = (BTreeMap::new(), false);
    for (index, kept) in record.replicas.iter().enumerate().filter(|(index, _)| zone_of(*index) == Some(zone))
    {
        let replica = ReplicaId::at(index);
        let Handle::Agent(away) = &kept.handle else {
            is_here = true;
            continue;
        };
        let public = kept.public.clone();
        let public = public.ok_or_else(|| DeployError::unclear(replica, "it has not published its keys"))?;
        let seen = provider.look(&kept.handle).await?;
        let known = match seen.current() {
            Some(now) => {
                let (incarnation, boot) = (now.replica.incarnation, now.replica.boot.clone());
                Known { public: Public { incarnation, boot, ..public }, process: seen.process }
            }
            None => Known { public, process: None },
        };
        replicas.insert(replica, ZoneReplica { address: away.address(), agent: away.agent, known });
    }
    if replicas.is_empty() {
        let zones: BTreeSet<&ZoneName> = (0..record.replicas.len()).filter_map(zone_of).collect();
        let (name, zones) = (service.name().clone(), zones.into_iter().cloned().collect());
        let zone = zone.clone();
        return Err(if is_here {
            ZoneError::Here { zone }
        } else {
            ZoneError::NoReplica { name, zone, zones }
        });
    }
    let (signer, id) = service.signer(record)?;
    let identities = replicas.values().map(|replica| replica.known.public.identity).collect();
    let grant = ZoneGrant::sign(&signer, id, key, identities, until);
    Ok(ZoneFile { service: id, zone: zone.clone(), grant, blueprint: bare(&record.blueprint), replicas })
}

/// The blueprint without clients, settings, places, and paths of this machine.
fn bare(blueprint: &Blueprint) -> Blueprint {
    let mut bare = blueprint.clone();
    if !matches!(bare.application, Application::Builtin(_)) {
        bare.application = Application::Program(String::new());
    }
    (bare.clients, bare.settings) = (None, None);
    bare.clear_web();
    bare.programs.clear();
    bare.places.clear();
    bare.spread.clear();
    bare.choices.clear();
    bare.warnings.clear();
    bare
}
