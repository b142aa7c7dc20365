use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use smr_crypto::PublicKey;
use smr_crypto::dkg::DecryptionKey;
use smr_fixtures::{at_places, blueprint};
use smr_machines::machine::{Location, Reply, Seen};
use smr_machines::process::Processes;
use smr_machines::{Launch, Spot, Work};
use smr_node::Public;
use smr_records::builds::Builds;
use smr_records::record::ReplicaRecord;
use smr_records::service::Home;

use super::*;
use crate::inventory::collection::tests::process_in;
use crate::planner::news::Progress;
use crate::planner::wish::Wish;
use crate::planner::{Goal, Planner};
use crate::reconciler::Reconciler;

/// A provider with at most one simulated process.
#[derive(Default)]
struct Noted {
    runs: AtomicBool,
}

impl Provider for Noted {
    fn start<'a>(&'a self, launch: &'a Launch) -> Work<'a, Handle> {
        self.runs.store(true, Relaxed);
        Box::pin(async {
            Ok(launch.spot.as_ref().map_or_else(|| process_in(launch.dir.clone()), Spot::unfinished))
        })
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
    let record = Record::new(blueprint("kv", 1));
    service.keep(&record).unwrap();
    let change = async || {
        let mut planner = Planner::new(Goal::Change(Box::new(record.clone())));
        let mut executor = Administrator::new(&service, &options, &provider);
        Reconciler::new(&mut planner, &service, &mut executor, &mut |_: Progress| {}).run().await
    };
    let lock = service.lock().unwrap();
    // The first future is polled first, so it finds the lock taken.
    let (changed, ()) = tokio::join!(biased; change(), async { drop(lock) });
    changed.unwrap();
    std::fs::set_permissions(service.path(), Permissions::from_mode(0o770)).unwrap();
    assert!(change().await.unwrap_err().to_string().contains("chmod go-w"));
}

#[tokio::test]
async fn a_replica_that_cannot_be_recorded_is_not_left_running() {
    let dir = tempfile::tempdir().unwrap();
    let blueprint = blueprint("kv", 1);
    let service = Home::at(dir.path().join("home")).service(&blueprint.name);
    service.create().unwrap();
    smr_os::files::private_dir(&service.replica(0)).unwrap();
    let programs = Programs::of(&service);
    let program = Builds::new(programs.add(Path::new("/dev/null")).unwrap(), Vec::new());
    programs.run(&Runs::only(program)).unwrap();
    let key = PublicKey([0; 32]);
    let encryption = DecryptionKey::from_seed(&[1; 32]).public();
    let address = "127.0.0.1:1".to_owned();
    let public = Public { identity: key, channel: key, encryption, incarnation: key, boot: None, address };
    let mut record = Record::new(blueprint);
    record
        .replicas
        .push(ReplicaRecord { public: Some(public), ..ReplicaRecord::new(process_in(service.replica(0))) });
    let options = DeployOptions::new("smrcloud".into(), dir.path().to_owned());
    let provider = Noted::default();
    let again = async || {
        Administrator::new(&service, &options, &provider).start(&mut record.clone(), ReplicaId(0)).await
    };
    std::fs::create_dir(service.path().join("service.json")).unwrap();
    assert!(again().await.is_err() && !provider.runs.load(Relaxed));
    std::fs::remove_dir(service.path().join("service.json")).unwrap();
    assert!(again().await.is_ok() && provider.runs.load(Relaxed));

    // An agent may return a process that has the previous clients.
    for (places, stays_unconfigured) in [("", false), ("a", true)] {
        let blueprint = at_places(record.blueprint.clone(), places);
        let mut record = Record { blueprint, unconfigured: [ReplicaId(0)].into(), ..record.clone() };
        Administrator::new(&service, &options, &provider).start(&mut record, ReplicaId(0)).await.unwrap();
        assert_eq!(record.unconfigured.contains(&ReplicaId(0)), stays_unconfigured);
    }
}

#[tokio::test]
async fn a_replica_does_not_move_to_this_machine_if_its_application_does_not_start_here() {
    let dir = tempfile::tempdir().unwrap();
    let mut here = blueprint("kv", 1);
    here.application = smr_plan::Application::Image("shop".to_owned());
    let service = Home::at(dir.path().join("home")).service(&here.name);
    service.create().unwrap();
    let programs = Programs::of(&service);
    programs
        .run(&Runs::only(Builds::new(programs.add(Path::new("/bin/false")).unwrap(), Vec::new())))
        .unwrap();
    let (options, provider) =
        (DeployOptions::new("smrcloud".into(), dir.path().to_owned()), Noted::default());
    let mut executor = Administrator::new(&service, &options, &provider);
    let check = Step::Replica(ReplicaId(0), Action::CheckCreate);
    executor.perform(&check, &mut Record::new(here.clone())).await.unwrap();
    let mut moving = Record::new(at_places(here.clone(), "a"));
    Wish::Group(Box::new(here)).note(&mut moving).unwrap();
    let checked = executor.perform(&check, &mut moving).await;
    assert!(matches!(checked, Err(DeployError::NotStarted { .. })), "{checked:?}");
}
