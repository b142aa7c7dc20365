//! The certificates that the administrator signs.
//!
//! - A *readmission certificate* lets a replica with a new incarnation vote again. The log orders it.
//! - A *restart certificate* is needed if too few trusted cores are left for that. Every replica reports its
//!   last slot, and the certificate says where the next configuration begins. [`smr_replica::restart`]
//!   decides; this module sends the orders and signs. The certificate is on disk before any replica gets it,
//!   and each configuration has at most one. A second one could split the service in two.
//! - An *upgrade* lets a service behave by the last version that all of its replicas follow; see
//!   [`smr_replica::version`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_crypto::boot::Evidence;
use smr_node::operator::{Client, OperatorError, Order};
use smr_node::trusted::boots;
use smr_node::{NodeStatus, Public};
use smr_plan::Blueprint;
use smr_replica::restart::{self, Size, Standing, Step};
use smr_replica::{ReadmissionCertificate, RestartCertificate, Upgrade, Version};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use crate::blueprint::{can_revive, counts_on_tpms};
use crate::error::DeployError;
use crate::look::{ASK_PATIENCE, ask_all};
use crate::problem::NewIncarnation;
use crate::provider::Provider;
use crate::record::Record;
use crate::replica_health::ReplicaHealth;
use crate::reports::Reports;
use crate::service::ServiceDir;

const UPGRADE_PATIENCE: Duration = Duration::from_secs(1);

/// Signs a readmission certificate for a replica's new incarnation, and sends it. Returns whether this is the
/// first one for that incarnation.
pub(crate) async fn readmit(
    service: &ServiceDir,
    provider: &dyn Provider,
    record: &mut Record,
    NewIncarnation { replica, configuration, incarnation }: NewIncarnation,
) -> Result<bool, DeployError> {
    let anew = anew(provider, record, replica).await?;
    let Some(anew) = anew.filter(|anew| anew.incarnation == incarnation) else { return Ok(false) };
    let (signer, id) = service.signer(record)?;
    let readmission = ReadmissionCertificate::sign(&signer, id, replica, configuration, incarnation);
    let kept = &mut record.replicas[replica.index()];
    let is_first = kept.readmitted.is_none();
    if is_first {
        kept.readmitted = Some(incarnation);
        kept.public = Some(anew);
        // A replica that a rescue left out now follows the others again.
        if record.restart_certificates.iter().all(|restart| restart.configuration < configuration) {
            record.left_out.remove(&replica);
        }
        service.keep(record)?;
    }
    let send = move |mut client: Client| async move { client.readmit(readmission).await };
    for (_, sent) in ask_all(service, record, ASK_PATIENCE, |of| of == replica, send).await? {
        sent.map_err(|error| DeployError::unclear(replica, error))?;
    }
    Ok(is_first)
}

/// The public keys that a replica's current process has published to its machine; `None` if its incarnation
/// must not be readmitted. They are not taken from the replica itself. Each start of the process allows one
/// new incarnation, so an attacker who takes over a running replica cannot have another one readmitted.
pub(crate) async fn anew(
    provider: &dyn Provider,
    record: &Record,
    replica: ReplicaId,
) -> Result<Option<Public>, DeployError> {
    let Some(kept) = record.replicas.get(replica.index()) else { return Ok(None) };
    let Some(public) = &kept.public else { return Ok(None) };
    let seen = provider.look(&kept.handle).await?;
    let Some(anew) = seen.current().map(|file| file.replica.clone()) else { return Ok(None) };
    let is_known = anew.incarnation == kept.readmitted.unwrap_or(public.incarnation);
    if !is_known && (kept.restarts == 0 || kept.readmitted.is_some()) {
        return Ok(None);
    }
    if !is_known {
        check_boot(&record.blueprint, replica, public, &anew)?;
    }
    Ok(Some(anew))
}

/// Checks that its machine's TPM has certified a replica's new trusted core, if the service counts on TPMs.
pub(crate) fn check_boot(
    blueprint: &Blueprint,
    replica: ReplicaId,
    before: &Public,
    now: &Public,
) -> Result<(), DeployError> {
    let certified = || is_certified(now) && follows(before.boot.as_ref(), now.boot.as_ref());
    if !counts_on_tpms(blueprint) || certified() {
        return Ok(());
    }
    let why = "its machine's TPM has not certified its new trusted core in a later boot";
    Err(DeployError::unclear(replica, why))
}

pub(crate) fn is_certified(public: &Public) -> bool {
    public.boot.as_ref().is_some_and(|boot| boots::certifies(boot, &public.identity, &public.incarnation))
}

/// Whether `now` is a later boot than `before`, certified by the same TPM. A service that has just begun to
/// count on TPMs knows no boot before.
fn follows(before: Option<&Evidence>, now: Option<&Evidence>) -> bool {
    now.is_some_and(|now| before.is_none_or(|before| now.key == before.key && now.counter > before.counter))
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Revival {
    /// Enough trusted cores vote, or the service continues in another way.
    Needless,
    /// These replicas have not answered, or lag behind the others.
    Waits(BTreeSet<ReplicaId>),
    /// Replicas were told to seal the configuration, and to catch up to the highest decided slot.
    Seals,
    /// A restart certificate was signed now: the configuration has ended at this slot.
    Signed(ConfigurationNumber, Slot),
    /// The certificate was signed earlier. Replicas that had not received it got it again.
    Begins,
}

/// The positions that replicas report. A replica that lost its disk does not know how far it was, so it is
/// left out.
pub(crate) fn standings(replicas: &[ReplicaHealth]) -> BTreeMap<ReplicaId, Standing> {
    let known = replicas.iter().filter_map(|of| Some((of.replica, of.status().filter(|of| !of.forgot)?)));
    let standing = known.map(|(replica, of)| {
        let (configuration, votes, decided, sealed) = (of.configuration, of.votes, of.decided, of.sealed);
        (replica, Standing { configuration, votes, decided, sealed })
    });
    standing.collect()
}

pub(crate) fn size(blueprint: &Blueprint) -> Size {
    Size { replicas: blueprint.replicas.into(), faults: blueprint.faults.into() }
}

/// Takes the next step towards a configuration with new trusted cores, which follows from the positions of
/// the replicas. In a rescue, the user leaves out the replicas in `without`.
pub(crate) async fn revive(
    service: &ServiceDir,
    provider: &dyn Provider,
    record: &mut Record,
    replicas: &[ReplicaHealth],
    without: &BTreeSet<ReplicaId>,
) -> Result<Revival, DeployError> {
    if !can_revive(&record.blueprint) {
        return Ok(Revival::Needless);
    }
    let said = standings(replicas);
    let certificate = |configuration| {
        let mut signed = record.restart_certificates.iter();
        signed.find(|restart| restart.configuration == configuration).cloned()
    };
    for (replica, of) in said.iter().filter(|(_, of)| !of.votes) {
        if let Some(restart) = certificate(of.configuration) {
            order(service, record, &[*replica].into(), &Order::Restart(restart)).await?;
        }
    }
    if certificate(said.values().map(|of| of.configuration).max().unwrap_or_default()).is_some() {
        return Ok(Revival::Begins);
    }
    match restart::next(&said, size(&record.blueprint), without) {
        Step::Needless => Ok(Revival::Needless),
        Step::Wait(whom) => Ok(Revival::Waits(whom)),
        Step::Seal { whom, configuration, slot } => {
            order(service, record, &whom, &Order::Seal { configuration, slot }).await?;
            Ok(Revival::Seals)
        }
        Step::Sign { configuration, slot } => {
            let (signer, id) = service.signer(record)?;
            let mut cores = Vec::new();
            for replica in (0..record.blueprint.replicas).map(ReplicaId) {
                cores.push(core(provider, record, replica, without).await?);
            }
            let restart = RestartCertificate::sign(&signer, id, configuration, slot, cores);
            record.restart_certificates.push(restart);
            service.keep(record)?;
            Ok(Revival::Signed(configuration, slot))
        }
    }
}

/// The key of a replica's new trusted core, as reported by its process. For a replica in `without`, the last
/// known key.
async fn core(
    provider: &dyn Provider,
    record: &mut Record,
    replica: ReplicaId,
    without: &BTreeSet<ReplicaId>,
) -> Result<PublicKey, DeployError> {
    let fresh = anew(provider, record, replica).await?;
    let kept = &mut record.replicas[replica.index()];
    if let Some(public) = fresh {
        kept.readmitted = Some(public.incarnation);
        kept.public = Some(public);
    } else if !without.contains(&replica) {
        return Err(DeployError::unclear(replica, "it does not tell which trusted core it has now"));
    }
    let public = kept.public.as_ref();
    public.map(|of| of.incarnation).ok_or_else(|| DeployError::unclear(replica, "it never said who it is"))
}

/// Sends an order to replicas. An unreachable replica gets it in a later step.
async fn order(
    service: &ServiceDir,
    record: &Record,
    replicas: &BTreeSet<ReplicaId>,
    order: &Order,
) -> Result<(), DeployError> {
    let order = order.clone();
    let send = move |mut client: Client| async move { client.order(order).await };
    for (replica, told) in ask_all(service, record, ASK_PATIENCE, |of| replicas.contains(&of), send).await? {
        if let Err(OperatorError::Refused(why)) = told {
            return Err(DeployError::unclear(replica, why));
        }
    }
    Ok(())
}

/// The version that should begin. `None` unless all replicas answer and follow it.
pub(crate) fn due<'s>(
    statuses: impl IntoIterator<Item = &'s NodeStatus>,
    replicas: usize,
    faults: u16,
) -> Option<Version> {
    let all: Vec<&NodeStatus> = statuses.into_iter().collect();
    let follows = Version::common(all.iter().map(|status| status.follows));
    let has_begun = Reports::new(all.iter().copied(), faults).confirm(|status| status.version >= follows);
    (all.len() == replicas && !has_begun).then_some(follows)
}

/// Sends the order to all replicas. One that receives it is enough, and their next reports show that.
pub(crate) async fn upgrade(
    service: &ServiceDir,
    record: &Record,
    version: Version,
) -> Result<(), DeployError> {
    let (signer, id) = service.signer(record)?;
    let order = Order::Upgrade(Upgrade::sign(&signer, id, version));
    let send = move |mut client: Client| async move { client.order(order).await };
    ask_all(service, record, UPGRADE_PATIENCE, |_| true, send).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::up;

    #[test]
    fn a_version_begins_once_all_replicas_say_that_they_follow_it() {
        let replica = |version, follows| {
            let status = up(0).status().expect("it is up").clone();
            NodeStatus { version: Version(version), follows: Version(follows), ..status }
        };
        let (old, new, upgraded) = (replica(1, 1), replica(1, 9), replica(9, 9));
        assert_eq!(due([&new, &new, &new], 3, 1), Some(Version(9)));
        assert_eq!(due([&new, &new], 3, 1), None, "one says nothing");
        assert_eq!(due([&new, &old, &new], 3, 1), None, "one does not follow");
        assert_eq!(due([&new, &upgraded, &upgraded], 3, 1), None, "it has begun");
        assert_eq!(due([&new, &upgraded, &new], 3, 1), Some(Version(9)), "a single replica may lie");
        assert_eq!(due([&new, &replica(1, 8), &new], 3, 1), None, "no release had that version");
        let next = replica(9, 10);
        assert_eq!(due([&next, &upgraded, &next], 3, 1), None, "one runs release 0.2.0");
        assert_eq!(due([&next, &next, &next], 3, 1), Some(Version(10)));
        let later = replica(1, Version::LATEST.0 + 1);
        assert_eq!(due([&later, &later, &later], 3, 1), Some(Version::LATEST), "the last that is known here");
    }
}
