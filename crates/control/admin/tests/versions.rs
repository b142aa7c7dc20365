//! Tests changes of a service's program: replies under one version stay valid under the next.

use std::future::pending;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use libtest_mimic::Trial;
use smr_node::program::digest;
use smr_node::serve::PublicFile;
use smr_orchestrator::releases::{Rollback, list};
use smr_orchestrator::{Progress, ReplicaHealth, deploy, health};
use smr_records::record_store::RecordStore;
use smr_recovery::rescue::{Choices, examine};
use smr_wire::ReplicaId;
use tokio::process::Command;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::common::clinic::{Site, blueprint};
use crate::common::{DEADLINE, call, trials};

const PROGRAM: &str = "program = \"built\"";

pub(crate) fn trials() -> Vec<Trial> {
    trials![
        bookings_outlive_a_change_of_program,
        a_rollback_brings_back_all_builds_of_a_release,
        a_version_that_cannot_read_the_state_leaves_the_one_before_at_work,
        migrations_run_once_and_are_reversed_for_an_earlier_version,
        the_current_program_answers_while_the_next_one_converts,
        no_old_process_runs_beside_the_new_program,
        an_interrupt_does_not_leave_a_service_between_two_programs,
        a_release_that_outlived_its_command_is_listed_before_the_next_one,
        a_program_that_cannot_finish_is_replaced_only_on_request,
        a_replay_under_changed_code_needs_the_old_code_or_the_operators_consent,
        a_replica_that_is_started_with_an_earlier_program_executes_no_later_command,
        a_program_that_needs_neighbouring_files_runs_in_place,
    ]
}

impl Site {
    /// The directory with the service's copies of its programs.
    fn programs(&self) -> PathBuf {
        self.home.service(&self.blueprint.name).path().join("programs")
    }

    /// Waits until all replicas have executed the same slots.
    async fn has_executed_all(&self) {
        let service = self.home.service(&self.blueprint.name);
        let record = service.record().unwrap().unwrap();
        let are_level = async || {
            let replicas = health(&service, &record, &self.provider, DEADLINE).await.unwrap().replicas;
            let executed = |health: &ReplicaHealth| health.status().unwrap().executed;
            replicas.iter().all(|health| executed(health) == executed(&replicas[0]))
        };
        timeout(DEADLINE, async { while !are_level().await {} }).await.unwrap();
    }
}

async fn a_rollback_brings_back_all_builds_of_a_release() {
    let mut site = Site::new("crash", "programs = [\"a\", \"b\"]");
    site.build("a", "a1");
    site.build("b", "b1");
    site.up().await;
    site.build("b", "M");
    for other in ["a1", "a2"] {
        site.build("a", other);
        let why = site.up().await.unchanged.unwrap();
        assert!(why.contains("only some of its builds have a new migration"), "{why}");
    }
    site.blueprint = blueprint("crash", PROGRAM);
    site.build("built", "2");
    assert_eq!(call(&site.up().await, "2 a").await, "booked");
    std::fs::remove_file(site.dir.path().join("a")).unwrap();
    let service = site.home.service(&site.blueprint.name);
    let record = || service.record().unwrap().unwrap();
    let rollback = Rollback::to(&service, &record(), None, site.options.clone()).unwrap();
    (site.blueprint, site.options) = (rollback.blueprint, rollback.options);
    assert_eq!(call(&site.up().await, "1 b").await, "booked");
    let listed = list(&service, &record()).unwrap();
    let facts = listed.iter().map(|it| (it.number, it.rollback_to, it.programs.len()));
    assert_eq!(Vec::from_iter(facts), [(3, Some(1), 2), (2, None, 1), (1, None, 2)]);
    assert_eq!(record().blueprint.programs, ["a", "b"]);
    site.down().await;
}

async fn bookings_outlive_a_change_of_program() {
    for against in ["crash", "byzantine"] {
        let site = Site::new(against, PROGRAM);
        site.build("built", "1");
        let mut deployed = site.up().await;
        assert_eq!(call(&deployed, "1 a").await, "booked");
        // Change while the service runs with one replica down.
        site.build("built", "2");
        site.kill(1).await;
        assert_eq!(call(&deployed, "1 b").await, "booked");
        deployed = site.up().await;
        assert_eq!(deployed.unchanged, None);
        assert_eq!(call(&deployed, "1 c").await, "refused");
        assert_eq!(call(&deployed, "2 c").await, "booked");
        // Change while the service is stopped.
        site.down().await;
        site.build("built", "1");
        deployed = site.up().await;
        assert_eq!(call(&deployed, "1 d").await, "booked");
        // Change after a power cut.
        for replica in 0..site.blueprint.replicas.into() {
            site.kill(replica).await;
        }
        site.build("built", "2");
        deployed = site.up().await;
        assert_eq!(call(&deployed, "2 e").await, "booked");
        assert_eq!(call(&deployed, "").await, "a b c d e ", "against {against}");
        site.down().await;
    }
}

async fn a_version_that_cannot_read_the_state_leaves_the_one_before_at_work() {
    let mut site = Site::new("crash", PROGRAM);
    site.options.rehearsal = Duration::from_secs(2);
    site.build("built", "1");
    let mut deployed = site.up().await;
    let processes = || [0, 1, 2].map(|replica| site.process(replica));
    let before = processes();
    assert_eq!(call(&deployed, "1 a").await, "booked");
    for (version, fault) in [("R", "it is of another version"), ("H", "did not come to rest within")] {
        site.build("built", version);
        deployed = site.up().await;
        let why = deployed.unchanged.as_ref().unwrap();
        assert!(why.contains(fault), "{why}");
        assert_eq!(call(&deployed, &format!("1 {version}")).await, "booked");
        assert_eq!(processes(), before, "no replica ended for version {version}");
    }
    // A missing build does not stop the service either.
    site.down().await;
    std::fs::remove_file(site.dir.path().join("built")).unwrap();
    let deployed = site.up().await;
    assert!(deployed.unchanged.unwrap().contains("built"));
    site.down().await;
}

async fn migrations_run_once_and_are_reversed_for_an_earlier_version() {
    let mut site = Site::new("crash", PROGRAM);
    let release = async |site: &Site, version| {
        site.build("built", version);
        site.up().await
    };
    let deployed = release(&site, "1").await;
    for command in ["1 a", "1 odd"] {
        assert_eq!(call(&deployed, command).await, "booked");
    }
    let why = release(&site, "U").await.unchanged.unwrap();
    assert!(
        why.contains("`places` seems renamed to `bookings`") && why.contains("--accept-data-loss"),
        "{why}"
    );
    site.options.consent.accepts_data_loss = true;
    let warnings = release(&site, "U").await.warnings();
    assert!(matches!(&warnings[..], [_, last] if last.contains("container `places`")), "{warnings:?}");
    site.options.consent.accepts_data_loss = false;
    assert!(release(&site, "1").await.undeclared.is_empty(), "`bookings` has no entries");
    // Only the real state fails.
    let deployed = release(&site, "M").await;
    let why = deployed.unchanged.as_ref().unwrap();
    assert!(why.contains("migration `marks` fails at key `odd`"), "{why}");
    assert_eq!([call(&deployed, "by a").await, call(&deployed, "free odd").await], ["1", "true"]);
    // Replica 1 misses the release, and replica 2 replays it.
    site.kill(1).await;
    let deployed = release(&site, "M").await;
    assert_eq!([call(&deployed, "by a").await, call(&deployed, "M b").await], ["1+", "booked"]);
    assert!(deployed.undeclared.is_empty(), "the migration has renamed `places`");
    site.kill(2).await;
    site.up().await;
    site.has_executed_all().await;
    site.kill(0).await;
    assert_eq!(call(&deployed, "by a").await, "1+");
    let why = release(&site, "1").await.unchanged.unwrap();
    assert!(why.contains("lacks migration `bookings`") && why.contains("--reverse-migrations"), "{why}");
    site.options.consent.reverses_migrations = true;
    // `M` has stored it without the mark that its migration adds.
    let why = release(&site, "1").await.unchanged.unwrap();
    assert!(why.contains("loses a part of key `b` of `bookings`;"), "{why}");
    site.options.consent.accepts_data_loss = true;
    let deployed = release(&site, "1").await;
    assert_eq!(deployed.unchanged, None);
    assert_eq!([call(&deployed, "by a").await, call(&deployed, "").await], ["1", "a b "]);
    assert_eq!(call(&release(&site, "D").await, "by b").await, "M+");
    let why = release(&site, "M").await.unchanged.unwrap();
    assert!(why.contains("migration `tidy` cannot be reversed"), "{why}");
    site.down().await;
}

async fn the_current_program_answers_while_the_next_one_converts() {
    let site = Site::new("crash", PROGRAM);
    site.build("built", "1");
    let (deployed, gate) = (site.up().await, site.dir.path().join("gate"));
    assert_eq!([call(&deployed, "1 a").await, call(&deployed, "1 b").await], ["booked"; 2]);
    std::fs::create_dir(&gate).unwrap();
    site.build("built", "O");
    let meanwhile = async {
        while gate.read_dir().unwrap().count() < 3 {
            sleep(Duration::from_millis(5)).await;
        }
        assert_eq!([call(&deployed, "1 c").await, call(&deployed, "free a").await], ["booked", "true"]);
        std::fs::rename(&gate, gate.with_extension("open")).unwrap();
    };
    let (released, meanwhile) = tokio::join!(site.up(), timeout(DEADLINE, meanwhile));
    assert_eq!((released.unchanged, meanwhile), (None, Ok(())));
    for (command, reply) in [("", "b c "), ("by b", "1!"), ("by c", "1!"), ("O d", "booked")] {
        assert_eq!(call(&deployed, command).await, reply);
    }
    site.down().await;
}

async fn no_old_process_runs_beside_the_new_program() {
    let site = Site::new("crash", PROGRAM);
    site.build("built", "1");
    site.up().await;
    for replica in 0..2 {
        let process = site.process(replica);
        site.provider.ask_to_end(&process).unwrap();
        site.ended(&process).await;
    }
    let old = site.process(2);
    site.build("built", "2");
    assert_eq!(call(&site.up().await, "2 a").await, "booked");
    let runs = digest(format!("/proc/{}/exe", old.pid()).as_ref()).unwrap();
    assert_eq!(runs, digest(&site.dir.path().join("built")).unwrap(), "the process has replaced itself");
    // The first release leaves no record of the running program.
    std::fs::remove_dir_all(site.programs()).unwrap();
    let old = site.process(2);
    site.kill(1).await;
    site.build("built", "3");
    assert_eq!(call(&site.up().await, "3 b").await, "booked");
    assert!(!site.provider.reaches(&old));
    site.down().await;
}

async fn an_interrupt_does_not_leave_a_service_between_two_programs() {
    let site = Site::new("crash", PROGRAM);
    site.build("built", "1");
    site.up().await;
    site.build("built", "2");
    let changing = Notify::new();
    let on_progress = |progress: Progress| {
        if progress == Progress::Staging {
            changing.notify_one();
        }
    };
    let interrupted = changing.notified();
    let deployed =
        deploy(&site.home, &site.blueprint, &site.options, &site.provider, on_progress, interrupted);
    assert_eq!(call(&deployed.await.unwrap(), "2 a").await, "booked");
    site.down().await;
}

async fn a_release_that_outlived_its_command_is_listed_before_the_next_one() {
    let site = Site::new("crash", PROGRAM);
    site.build("built", "a1");
    site.up().await;
    site.build("built", "b1");
    let mut at_the_kill = Vec::new();
    let on_progress = |progress: Progress| {
        if progress == Progress::Staging {
            let files = std::fs::read_dir(site.programs()).unwrap().map(|file| file.unwrap().path());
            let lists = files.filter(|path| path.extension().is_some_and(|it| it == "json"));
            at_the_kill.extend(lists.map(|path| (std::fs::read(&path).unwrap(), path)));
        }
    };
    deploy(&site.home, &site.blueprint, &site.options, &site.provider, on_progress, pending()).await.unwrap();
    assert!(at_the_kill.len() >= 2, "the selection and the releases");
    for (contents, path) in at_the_kill {
        std::fs::write(path, contents).unwrap();
    }
    site.build("built", "c1");
    assert_eq!(site.up().await.release, Some(3));
    let service = site.home.service(&site.blueprint.name);
    let rollback = Rollback::to(&service, &service.record().unwrap().unwrap(), None, site.options.clone());
    assert_eq!(rollback.unwrap().to, 2);
    site.down().await;
}

async fn a_program_that_cannot_finish_is_replaced_only_on_request() {
    let mut site = Site::new("crash", PROGRAM);
    site.build("built", "1");
    assert_eq!(call(&site.up().await, "1 a").await, "booked");
    for replica in 0..site.blueprint.replicas.into() {
        site.kill(replica).await;
    }
    for program in std::fs::read_dir(site.programs()).unwrap().map(|entry| entry.unwrap().path()) {
        if program.extension().is_none() {
            std::fs::write(program, "#!/bin/false").unwrap();
        }
    }
    site.build("built", "2");
    let refused = deploy(&site.home, &site.blueprint, &site.options, &site.provider, |_| {}, pending()).await;
    assert!(refused.unwrap_err().help().unwrap().contains("--replace-program"));
    site.options.consent.replaces_program = true;
    assert_eq!(call(&site.up().await, "2 b").await, "booked");
    site.down().await;
}

async fn a_replay_under_changed_code_needs_the_old_code_or_the_operators_consent() {
    let mut site = Site::new("crash", PROGRAM);
    let closed = site.dir.path().join("closed");
    let book_and_change = async |site: &Site, deployed, command| {
        assert_eq!(call(&deployed, command).await, "booked");
        site.has_executed_all().await;
        for replica in 0..3 {
            site.kill(replica).await;
        }
        std::fs::write(&closed, "").unwrap();
    };
    site.build("built", "1");
    book_and_change(&site, site.up().await, "1 a").await;
    let refused = deploy(&site.home, &site.blueprint, &site.options, &site.provider, |_| {}, pending()).await;
    let refused = refused.unwrap_err();
    assert!(refused.to_string().contains("`1` in slot"), "{refused}");
    assert!(refused.help().unwrap().contains("--accept-replay"));
    std::fs::remove_file(&closed).unwrap();
    let deployed = site.up().await;
    assert_eq!(call(&deployed, "").await, "a ");
    book_and_change(&site, deployed, "1 b").await;
    let service = site.home.service(&site.blueprint.name);
    let choices = Choices { without: [0, 1].map(ReplicaId).into(), ..Choices::default() };
    let examined = examine(&service, &site.provider, &site.options, &choices).await.unwrap();
    let obstacle = examined.report.obstacle.expect("a rescue compares its replay too");
    assert!(obstacle.contains("`1` in slot") && obstacle.contains("--accept-replay"), "{obstacle}");
    site.options.consent.accepts_replay = true;
    assert!(!call(&site.up().await, "").await.contains('b'));
    site.down().await;
}

async fn a_replica_that_is_started_with_an_earlier_program_executes_no_later_command() {
    let site = Site::new("crash", PROGRAM);
    site.build("built", "1");
    site.up().await;
    let earlier = site.dir.path().join("earlier");
    std::fs::copy(site.dir.path().join("built"), &earlier).unwrap();
    site.build("built", "2");
    let deployed = site.up().await;
    site.kill(1).await;
    assert_eq!(call(&deployed, "2 a").await, "booked");
    let dir = site.home.service(&site.blueprint.name).replica(1);
    let address = PublicFile::read(&dir).unwrap().unwrap().replica.address;
    let mut by_hand = Command::new(&earlier);
    by_hand.arg("replica").arg("--dir").arg(dir).args(["--listen", &address]);
    let output = timeout(DEADLINE, by_hand.kill_on_drop(true).output()).await.unwrap().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    let programs =
        [&earlier, &site.dir.path().join("built")].map(|program| digest(program).unwrap().to_string());
    assert!(!output.status.success() && programs.iter().all(|program| said.contains(program)), "{said}");
    site.up().await;
    // The service needs this replica now, with the right program.
    site.kill(0).await;
    assert_eq!(call(&deployed, "2 b").await, "booked");
    site.down().await;
}

async fn a_program_that_needs_neighbouring_files_runs_in_place() {
    let site = Site::new("crash", PROGRAM);
    let (built, beside) = (site.dir.path().join("built"), site.dir.path().join("beside"));
    let wrapped = |version| {
        site.build("built", version);
        std::fs::rename(&built, &beside).unwrap();
        std::fs::write(&built, format!("#!/bin/sh\n# {version}\nexec \"${{0%/*}}/beside\" \"$@\"\n"))
            .unwrap();
        std::fs::set_permissions(&built, std::fs::Permissions::from_mode(0o700)).unwrap();
    };
    wrapped("1");
    assert_eq!(call(&site.up().await, "1 a").await, "booked");
    wrapped("2");
    assert_eq!(call(&site.up().await, "2 b").await, "booked");
    site.down().await;
}
