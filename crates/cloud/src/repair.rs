//! The repairs that the supervisor performs on a running service.

use std::collections::BTreeSet;

use serde::Serialize;
use smr_node::Cause;
use smr_node::clock;
use smr_replica::Version;
use smr_wire::ReplicaId;

use crate::apply::{Renewal, Wish};
use crate::blueprint::needed;
use crate::certificates::{Revival, readmit, revive, upgrade};
use crate::change::{Advance, Changing, introduce};
use crate::error::DeployError;
use crate::local::tell;
use crate::look::{ASK_PATIENCE, exit_report, look, running};
use crate::machine::Request;
use crate::options::DeployOptions;
use crate::problem::NewIncarnation;
use crate::provider::Provider;
use crate::record::Record;
use crate::releases;
use crate::rights;
use crate::service::ServiceDir;
use crate::settings::{self, Standing};
use crate::start::{settle, start};

/// A replica that is suspected again within this time is not replaced again: the fault is in its machine.
const SUSPECT_AGAIN_MS: u64 = 24 * 3_600_000;

/// Pause between two refreshes. A faulty member could ask for them without end.
const REFRESH_AGAIN_MS: u64 = 3_600_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "mend", rename_all = "snake_case")]
pub enum Repair {
    /// Restart the process of a replica.
    Restart { replica: ReplicaId },
    /// End the process of a replica in which a command computes without end. A restart follows.
    Renew { replica: ReplicaId },
    /// Pause before the next restart, because the replica ended again soon after the last one. Returned once
    /// for each end.
    Wait { replica: ReplicaId, pause_ms: u64 },
    /// Sign a readmission certificate for the replica's new incarnation.
    #[serde(rename = "vouch")]
    Readmit(NewIncarnation),
    /// Take the next step towards a new configuration with new trusted cores, because too few are left.
    Revive,
    /// Tell a replica its clients and settings. It did not answer when they changed.
    Admit { replica: ReplicaId },
    /// Let the service behave by a later version.
    Upgrade { version: Version },
    /// Have the log name the program that the replicas run.
    Release,
    /// Have the log change the settings on which the replicas agree.
    Settings,
    /// Have the log change what clients may do.
    Rights,
    /// Have a new replica take the place of this one.
    Replace { replica: ReplicaId },
    /// The same for one that lies or is often wrong, at most once a day.
    ReplaceSuspect { replica: ReplicaId },
    /// Have the members deal new shares of the service key, at most once an hour.
    Refresh,
    /// Take the next step towards the members that the administrator wants.
    Regroup,
    /// Tell a replica the members of now. It was away while they changed.
    Introduce { replica: ReplicaId },
}

impl Repair {
    /// Performs the repair. Returns false if another command is changing the service, if the repair is no
    /// longer needed, or if it only repeats an earlier one.
    pub(crate) async fn perform(
        self,
        service: &ServiceDir,
        options: &DeployOptions,
        provider: &dyn Provider,
    ) -> Result<bool, DeployError> {
        let Some(_lock) = service.try_lock()? else { return Ok(false) };
        let Some(mut record) = service.record()?.filter(|record| !record.stopped) else { return Ok(false) };
        match self {
            Repair::Restart { replica } => restart(service, options, provider, record, replica).await,
            Repair::Renew { replica } => {
                let Some(kept) = record.replicas.get(replica.index()) else { return Ok(false) };
                provider.tell(&kept.handle, Request::AskToEnd).await?;
                Ok(true)
            }
            Repair::Wait { replica, pause_ms } => {
                let Some(kept) = record.replicas.get_mut(replica.index()) else { return Ok(false) };
                kept.again_at = Some(clock().plus_ms(pause_ms));
                service.keep(&record)?;
                Ok(true)
            }
            Repair::Readmit(of) => readmit(service, provider, &mut record, of).await,
            Repair::Revive => {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let revival = revive(service, provider, &mut record, &replicas, &BTreeSet::new()).await?;
                Ok(matches!(revival, Revival::Signed(..)))
            }
            Repair::Admit { replica } if record.uninformed().contains(&replica) => {
                Ok(tell(service, &mut record, provider, &[replica].into()).await?.is_empty())
            }
            Repair::Admit { .. } => Ok(false),
            Repair::Upgrade { version } => upgrade(service, &record, version).await.map(|()| false),
            Repair::Release => {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let Some(due) = releases::due(service, &record, &replicas) else { return Ok(false) };
                releases::release(service, &record, due).await.map(|()| false)
            }
            Repair::Settings => {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let Standing::Due(agreed) = settings::standing(service, &record, &replicas) else {
                    return Ok(false);
                };
                settings::set(service, &record, agreed).await.map(|()| false)
            }
            Repair::Rights => {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let rights::Standing::Due(due) = rights::standing(&record, &replicas) else {
                    return Ok(false);
                };
                rights::set(service, &record, due).await.map(|()| false)
            }
            Repair::Replace { replica } => {
                if let Some(plan) = record.rejuvenation.as_mut().filter(|plan| plan.next == replica) {
                    let next = (replica.index() + 1) % usize::from(record.blueprint.replicas);
                    (plan.next, plan.at) = (ReplicaId::at(next), clock().plus_ms(plan.every_ms));
                }
                Wish::Anew(Renewal::Replicas([replica].into())).note(&mut record)?;
                service.keep(&record)?;
                Ok(true)
            }
            Repair::ReplaceSuspect { replica } => {
                let (now, last) = (clock(), record.suspected.get(&replica));
                if last.is_some_and(|last| now.since(*last) < SUSPECT_AGAIN_MS) {
                    return Ok(false);
                }
                record.suspected.insert(replica, now);
                Wish::Anew(Renewal::Replicas([replica].into())).note(&mut record)?;
                service.keep(&record)?;
                Ok(true)
            }
            Repair::Refresh => {
                let now = clock();
                if record.refreshed.is_some_and(|last| now.since(last) < REFRESH_AGAIN_MS) {
                    return Ok(false);
                }
                record.refreshed = Some(now);
                Wish::Anew(Renewal::Shares).note(&mut record)?;
                service.keep(&record)?;
                Ok(true)
            }
            Repair::Introduce { replica } => introduce(service, &record, replica).await.map(|()| false),
            Repair::Regroup => {
                let advance = Changing { service, options, provider, record }.advance().await?;
                Ok(matches!(advance, Advance::Ordered(_) | Advance::Restarted(_)))
            }
        }
    }
}

/// Restarts the process of a replica at its old address.
async fn restart(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
    mut record: Record,
    replica: ReplicaId,
) -> Result<bool, DeployError> {
    let Some(kept) = record.replicas.get(replica.index()) else { return Ok(false) };
    let seen = provider.look(&kept.handle).await?;
    // The directory may have disappeared since the diagnosis. Without it the replica would make new keys,
    // which the others do not know.
    if kept.public.is_none()
        || seen.location.runs()
        || exit_report(&record, &seen).is_some_and(|ended| ended.cause == Cause::DirectoryLost)
    {
        return Ok(false);
    }
    provider.wake(&kept.handle).await?;
    // A replica whose store lacks votes begins a new incarnation, and fetches the state. That takes enough
    // others. Without them, only the user can tell whether the service has run since the copy.
    let others = running(provider, &record).await.len();
    if others < needed(&record.blueprint) && provider.examine(&kept.handle).await?.is_copy == Some(true) {
        settle(&record, provider, false).await?;
    }
    start(service, options, provider, &mut record, replica.index()).await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builds::{Builds, Runs};
    use crate::machine::{Location, Reply, Seen};
    use crate::programs::Programs;
    use crate::provider::process::Processes;
    use crate::provider::process::tests::process_in;
    use crate::provider::{Handle, Launch, Work};
    use crate::record::ReplicaRecord;
    use crate::service::Home;
    use crate::service::tests::blueprint;
    use smr_crypto::PublicKey;
    use smr_crypto::dkg::DecryptionKey;
    use smr_node::Public;
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    /// A provider with at most one simulated process.
    #[derive(Default)]
    struct Noted {
        runs: AtomicBool,
    }

    impl Provider for Noted {
        fn start<'a>(&'a self, launch: &'a Launch) -> Work<'a, Handle> {
            self.runs.store(true, Relaxed);
            Box::pin(async { Ok(process_in(launch.dir.clone())) })
        }

        fn let_go(&self, _: &Handle) {}

        fn ask<'a>(&'a self, handle: &'a Handle, request: Request) -> Work<'a, Reply> {
            Box::pin(async move {
                if request == Request::Kill {
                    self.runs.store(false, Relaxed);
                    return Ok(Reply::Done);
                }
                let reply = Processes::default().ask(handle, request).await?;
                let Reply::Seen(seen) = reply else { return Ok(reply) };
                let location = if self.runs.load(Relaxed) { Location::Here } else { Location::Ended };
                Ok(Reply::Seen(Box::new(Seen { location, ..*seen })))
            })
        }
    }

    #[tokio::test]
    async fn a_busy_service_is_repaired_later_and_one_that_cannot_be_locked_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
        service.create().unwrap();
        let options = DeployOptions::new("smrcloud".into(), dir.path().to_owned());
        let provider = Noted::default();
        let restart = || Repair::Restart { replica: ReplicaId(1) }.perform(&service, &options, &provider);
        let lock = service.lock().unwrap();
        assert!(!restart().await.unwrap());
        drop(lock);
        std::fs::set_permissions(service.path(), Permissions::from_mode(0o770)).unwrap();
        assert!(restart().await.unwrap_err().to_string().contains("chmod go-w"));
    }

    #[tokio::test]
    async fn a_replica_that_cannot_be_recorded_is_not_left_running() {
        let dir = tempfile::tempdir().unwrap();
        let blueprint = blueprint("kv", 1);
        let service = Home::at(dir.path().join("home")).service(&blueprint.name);
        service.create().unwrap();
        std::fs::create_dir(service.replica(0)).unwrap();
        let programs = Programs::of(&service);
        let program = Builds::new(programs.add(Path::new("/dev/null")).unwrap(), Vec::new());
        programs.run(&Runs::only(program)).unwrap();
        let key = PublicKey([0; 32]);
        let encryption = DecryptionKey::from_seed(&[1; 32]).public();
        let address = "127.0.0.1:1".to_owned();
        let public =
            Public { identity: key, channel: key, encryption, incarnation: key, boot: None, address };
        let mut record = Record::new(blueprint);
        record.replicas.push(ReplicaRecord {
            public: Some(public),
            ..ReplicaRecord::new(process_in(service.replica(0)))
        });
        let options = DeployOptions::new("smrcloud".into(), dir.path().to_owned());
        let provider = Noted::default();
        let again = async || restart(&service, &options, &provider, record.clone(), ReplicaId(0)).await;
        std::fs::create_dir(service.path().join("service.json")).unwrap();
        assert!(again().await.is_err() && !provider.runs.load(Relaxed));
        std::fs::remove_dir(service.path().join("service.json")).unwrap();
        assert!(again().await.unwrap() && provider.runs.load(Relaxed));
    }
}
