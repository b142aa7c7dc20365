use smr_crypto::dkg::DecryptionKey;
use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_fixtures::blueprint;
use smr_machines::machine::{Seen, Store};
use smr_machines::{Handle, Spot};
use smr_node::Public;
use smr_node::serve::PublicFile;
use smr_plan::Blueprint;
use smr_records::Wanted;
use smr_records::record::handover::Handover;
use smr_records::record::{Record, ReplicaRecord};
use smr_wire::{ConfigurationNumber, ServiceId};

use super::*;
use crate::inventory::Inventory;
use crate::inventory::diagnosis::tests::{four_with, gone as ended, gone_of, up};
use crate::inventory::links::tests::without;
use crate::inventory::problem::{NewIncarnation, Watch};
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::planner::step::Outcome;
use crate::planner::{Goal, Now, Planner};

struct Facts {
    record: Record,
    replicas: Vec<ReplicaHealth>,
}

fn seen(blueprint: &Blueprint, replicas: Vec<ReplicaHealth>) -> Facts {
    Facts { record: Record::new(blueprint.clone()), replicas }
}

fn hybrid() -> Blueprint {
    let mut blueprint = blueprint("kv", 1);
    (blueprint.protocol, blueprint.replicas) = ("ebawa".to_owned(), 3);
    blueprint
}

pub(crate) fn public(incarnation: u8) -> Public {
    let (key, encryption) = (PublicKey([1; 32]), DecryptionKey::from_seed(&[1; 32]).public());
    let (incarnation, address) = (PublicKey([incarnation; 32]), "127.0.0.1:1".to_owned());
    Public { identity: key, channel: key, encryption, incarnation, boot: None, address }
}

/// The machine of a replica that has published this incarnation.
pub(crate) fn machine(incarnation: u8, process: Option<Handle>) -> Seen {
    let replica = public(incarnation);
    let file = PublicFile { replica, incarnations: None, pid: 7, metrics: None, begins: smr_replica::FORMAT };
    Seen { public: Some(file), is_current: true, process, ..Seen::out_of_reach() }
}

/// Plans one round in which all steps succeed. Returns the record after it, the steps, and the repairs.
pub(crate) fn round(
    planner: &mut Planner,
    record: Record,
    inventory: &Inventory,
    elapsed: Duration,
) -> (Record, Vec<Step>, Vec<Repair>) {
    let signer = Some(IdentityKey::from_seed(&[1; 32]));
    let wanted = Wanted { record, genesis: None, runs: None, last_order: None, signer, next_signer: None };
    let clock = Timestamp(u64::try_from(elapsed.as_millis()).unwrap());
    let mut plan = planner.plan(&wanted, inventory, Now { clock, elapsed });
    let mut record = plan.record.unwrap_or(wanted.record);
    for step in &plan.steps {
        match step {
            Step::Configure(replicas) => record.unconfigured.retain(|replica| !replicas.contains(replica)),
            Step::Replica(replica, Action::Start) => record.replicas[replica.index()].again_at = None,
            _ => {}
        }
        plan.news.extend(planner.succeeded(step, Outcome::Done, &record));
    }
    let repairs = plan
        .news
        .into_iter()
        .filter_map(|news| if let News::Repaired(repair) = news { Some(repair) } else { None });
    (record, plan.steps, repairs.collect())
}

/// A supervisor whose replicas have each been restarted once.
struct Supervisor {
    planner: Planner,
    replicas: Vec<ReplicaRecord>,
    steps: Vec<Step>,
}

impl Supervisor {
    fn new() -> Supervisor {
        let handle = smr_machines::process::no_process();
        let replica = ReplicaRecord { public: Some(public(0)), restarts: 1, ..ReplicaRecord::new(handle) };
        Supervisor { planner: Planner::new(Goal::Supervise), replicas: vec![replica; 4], steps: Vec::new() }
    }

    fn decide(&mut self, facts: &Facts, now: Duration) -> Vec<Repair> {
        let published = |health: &ReplicaHealth| {
            machine(health.status().map_or(0, |status| status.incarnation.0[0]), None)
        };
        // A replica that runs was started by another planner.
        for health in facts.replicas.iter().filter(|health| !health.has_ended()) {
            self.replicas[health.replica.index()].again_at = None;
        }
        let inventory = Inventory {
            replicas: facts.replicas.clone(),
            machines: facts.replicas.iter().map(published).collect(),
            stores: facts.replicas.iter().map(|health| (health.replica, Store::default())).collect(),
            watch: Watch::Kept,
            ..Inventory::default()
        };
        let (service, replicas) =
            (Some(ServiceId(Digest::default())), self.replicas[..facts.replicas.len()].to_vec());
        let (record, steps, repairs) =
            round(&mut self.planner, Record { service, replicas, ..facts.record.clone() }, &inventory, now);
        (self.replicas, self.steps) = (record.replicas, steps);
        repairs
    }
}

#[test]
fn the_pause_before_a_restart_doubles_until_the_replica_has_voted_for_a_minute() {
    let (blueprint, mut supervisor) = (hybrid(), Supervisor::new());
    let gone = seen(&blueprint, vec![up(0), ended(1), up(2)]);
    let at = Duration::from_secs;
    let restart = [Repair::Restart { replica: ReplicaId(1) }];
    let (mut starts, mut waits) = (Vec::new(), Vec::new());
    for now in 0..200 {
        match supervisor.decide(&gone, at(now))[..] {
            [Repair::Restart { replica: ReplicaId(1) }] => starts.push(now),
            [Repair::Wait { replica: ReplicaId(1), pause_ms }] => waits.push((now, pause_ms)),
            ref other => assert!(other.is_empty(), "{other:?}"),
        }
    }
    assert_eq!(starts, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    assert_eq!(waits[..3], [(2, 1000), (4, 3000), (8, 7000)], "reported once for each end");
    assert_eq!(waits.len(), 8);
    let well = seen(&blueprint, vec![up(0), up(1), up(2)]);
    for now in [200, 240] {
        assert_eq!(supervisor.decide(&well, at(now)), []);
    }
    let wait = [Repair::Wait { replica: ReplicaId(1), pause_ms: 2000 }];
    assert_eq!(supervisor.decide(&gone, at(241)), wait, "it voted for less than a minute");
    assert_eq!(supervisor.decide(&well, at(242)), []);
    assert_eq!(supervisor.decide(&well, at(302)), []);
    assert_eq!(supervisor.decide(&gone, at(303)), restart, "at once, as the first time");
}

#[test]
fn a_replica_that_its_program_aborts_restarts_promptly_until_the_log_can_have_found_the_command() {
    let (blueprint, mut supervisor) = (hybrid(), Supervisor::new());
    let gone = seen(&blueprint, vec![up(0), gone_of(1, Cause::Killed { signal: 6 }), up(2)]);
    let restart = [Repair::Restart { replica: ReplicaId(1) }];
    let starts = (0..100).filter(|now| supervisor.decide(&gone, Duration::from_secs(*now)) == restart);
    assert_eq!(Vec::from_iter(starts), Vec::from_iter((0..16).chain([75])));
}

#[test]
fn a_replica_without_its_keys_is_replaced_after_a_while() {
    let (blueprint, mut supervisor) = (hybrid(), Supervisor::new());
    let lost = seen(&blueprint, vec![up(0), gone_of(1, Cause::DirectoryLost), up(2)]);
    let well = seen(&blueprint, vec![up(0), up(1), up(2)]);
    let at = |seconds: u64| Duration::from_secs(seconds);
    let replace = [Repair::Replace { replica: ReplicaId(1) }];
    assert_eq!(supervisor.decide(&lost, at(0)), []);
    assert_eq!(supervisor.decide(&lost, at(599)), []);
    assert_eq!(supervisor.decide(&well, at(600)), [], "its directory was put back");
    assert_eq!(supervisor.decide(&lost, at(601)), []);
    assert_eq!(supervisor.decide(&lost, at(1201)), replace);
    let stopped = seen(&blueprint, vec![up(0), gone_of(1, Cause::DirectoryLost), ended(2)]);
    assert_eq!(supervisor.decide(&stopped, at(1202)), [], "the others could not continue");
}

#[test]
fn a_replica_that_missed_the_list_of_clients_is_configured_once_it_answers() {
    let mut record = Record::new(hybrid());
    record.unconfigured = [ReplicaId(1)].into();
    let decided = |replica| {
        let facts = Facts { record: record.clone(), replicas: vec![up(0), replica, up(2)] };
        Supervisor::new().decide(&facts, Duration::ZERO)
    };
    assert_eq!(decided(up(1)), [Repair::Configure { replica: ReplicaId(1) }]);
    assert_eq!(decided(ended(1)), [Repair::Restart { replica: ReplicaId(1) }]);
}

#[test]
fn the_addresses_are_sent_again_while_running_replicas_lack_a_link() {
    let sent_during = |role: Option<Role>, replicas| {
        let (mut facts, mut supervisor) = (seen(&blueprint("kv", 1), replicas), Supervisor::new());
        let (replica, partner) = (ReplicaId(0), supervisor.replicas[0].clone());
        facts.record.handover =
            role.map(|role| Handover { replica, partner, role, place: None, signed_for: None });
        // The first round records the replicas, and sends the addresses for that.
        supervisor.decide(&facts, Duration::ZERO);
        Vec::from_iter((1..50).filter(|now| {
            supervisor.decide(&facts, Duration::from_secs(*now));
            supervisor.steps.iter().any(|step| matches!(step, Step::SendAddresses))
        }))
    };
    let sent_at = |replicas| sent_during(None, replicas);
    let mut replicas = without([&[], &[3], &[], &[]]);
    assert_eq!(sent_at(replicas.clone()), [20, 41]);
    assert_eq!(sent_during(Some(Role::Leaver), replicas.clone()), [20, 41]);
    assert_eq!(sent_during(Some(Role::Successor), replicas.clone()), [0; 0], "the record may be outdated");
    replicas[3] = ended(3);
    assert_eq!(sent_at(replicas), [0; 0], "no address leads to a replica that has ended");
    assert_eq!(sent_at(without([&[]; 4])), [0; 0]);
}

#[test]
fn a_replica_is_not_started_again_where_that_cures_nothing() {
    let starts = |blueprint: &Blueprint, cause| {
        let others = (0..blueprint.replicas).map(up).skip(1);
        let gone = seen(blueprint, [gone_of(0, cause)].into_iter().chain(others).collect());
        !Supervisor::new().decide(&gone, Duration::ZERO).is_empty()
    };
    let cured = [Cause::DiskFull, Cause::CoreLost, Cause::Panicked, Cause::Killed { signal: 9 }];
    let forgot = [Cause::LogDamaged, Cause::LogLost];
    let not = [Cause::Unfit, Cause::DirectoryLost];
    assert!(cured.into_iter().chain(forgot).all(|cause| starts(&hybrid(), cause)));
    assert!(!not.into_iter().any(|cause| starts(&hybrid(), cause)));
    let mut alone = blueprint("kv", 0);
    alone.durability = smr_plan::Durability::Disk;
    assert!(cured.into_iter().all(|cause| starts(&alone, cause)));
    assert!(!forgot.into_iter().any(|cause| starts(&alone, cause)), "no other replica can readmit it");
}

#[test]
fn a_replica_that_is_often_wrong_or_lies_is_replaced() {
    let with = |change: &dyn Fn(&mut NodeStatus)| {
        let replicas = four_with(|status| {
            if status.replica == ReplicaId(2) {
                change(status);
            }
        });
        seen(&blueprint("kv", 1), replicas)
    };
    let replaced = [Repair::ReplaceSuspect { replica: ReplicaId(2) }];
    let accused = seen(&blueprint("kv", 1), four_with(|status| status.accused = [ReplicaId(2)].into()));
    assert_eq!(Supervisor::new().decide(&accused, Duration::ZERO), replaced);
    let wrong = with(&|status| status.heals = 3);
    assert_eq!(Supervisor::new().decide(&wrong, Duration::ZERO), replaced);
    let lies = with(&|status| status.digest = Digest([7; 32]));
    let mut supervisor = Supervisor::new();
    assert_eq!(supervisor.decide(&lies, Duration::ZERO), [], "it may heal");
    assert_eq!(supervisor.decide(&lies, SUSPECT_AFTER), replaced);
    let fewer =
        seen(&blueprint("kv", 1), [ended(0)].into_iter().chain(wrong.replicas.into_iter().skip(1)).collect());
    assert!(!Supervisor::new().decide(&fewer, Duration::ZERO).contains(&replaced[0]));
}

#[test]
fn a_member_that_lacks_its_share_for_a_minute_gets_a_new_one() {
    let lacks = seen(&blueprint("kv", 1), four_with(|status| status.share = status.replica != ReplicaId(2)));
    let mut supervisor = Supervisor::new();
    let refreshes = |now: &u64| supervisor.decide(&lacks, Duration::from_secs(*now)) == [Repair::Refresh];
    assert_eq!((0..100).find(refreshes), Some(60));
}

#[test]
fn a_replica_with_a_new_incarnation_is_readmitted_in_its_configuration() {
    let (blueprint, mut supervisor) = (hybrid(), Supervisor::new());
    let mut replaced = up(1);
    let incarnation = PublicKey([7; 32]);
    if let ReplicaState::Up { status } = &mut replaced.state {
        status.votes = false;
        status.configuration = ConfigurationNumber(3);
        status.incarnation = incarnation;
    }
    let alone = supervisor.decide(&seen(&blueprint, vec![up(0), replaced.clone(), up(2)]), Duration::ZERO);
    assert_eq!(alone, [], "a single replica may lie about the configuration");
    let mut other = up(0);
    if let ReplicaState::Up { status } = &mut other.state {
        status.configuration = ConfigurationNumber(3);
    }
    let decided = supervisor.decide(&seen(&blueprint, vec![other, replaced, up(2)]), Duration::ZERO);
    let (replica, configuration) = (ReplicaId(1), ConfigurationNumber(3));
    assert_eq!(decided, [Repair::Readmit(NewIncarnation { replica, configuration, incarnation })]);
}

#[test]
fn replicas_with_endless_commands_are_renewed_one_at_a_time_while_all_others_serve() {
    let busy = |replica| {
        let mut of = up(replica);
        if let ReplicaState::Up { status } = &mut of.state {
            status.endless = 1;
        }
        of
    };
    let decided = |replicas| Supervisor::new().decide(&seen(&hybrid(), replicas), Duration::ZERO);
    assert_eq!(
        decided(vec![busy(0), busy(1), up(2)]),
        [Repair::Renew { replica: ReplicaId(0) }, Repair::Restart { replica: ReplicaId(0) }]
    );
    assert_eq!(decided(vec![busy(0), up(1), ended(2)]), [Repair::Restart { replica: ReplicaId(2) }]);
}

#[test]
fn trusted_cores_are_replaced_together_where_too_few_are_left_and_the_state_is_on_disk() {
    let mut on_disk = hybrid();
    on_disk.durability = smr_plan::Durability::Disk;
    let planned = |blueprint: &Blueprint, standings: [(u32, bool); 3]| {
        let mut replicas = four_with(|status| {
            let (configuration, votes) = standings[status.replica.index() % 3];
            (status.votes, status.configuration) = (votes, ConfigurationNumber(configuration));
        });
        replicas.pop();
        let mut supervisor = Supervisor::new();
        supervisor.decide(&seen(blueprint, replicas), Duration::ZERO);
        supervisor.steps.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(planned(&on_disk, [(0, true), (0, false), (0, false)]), ["order the seal"]);
    let behind = planned(&on_disk, [(1, false), (0, true), (0, true)]);
    assert!(behind.is_empty(), "the voting replicas are in a configuration that has ended: {behind:?}");
    assert_eq!(planned(&on_disk, [(0, true), (0, true), (0, false)]), ["readmit replica 2"]);
    let in_memory = planned(&hybrid(), [(0, true), (0, false), (0, false)]);
    assert!(in_memory.iter().all(|step| step.starts_with("readmit")), "{in_memory:?}");
}

#[test]
fn a_replica_in_memory_comes_back_as_long_as_enough_others_have_the_state() {
    let (blueprint, mut supervisor) = (blueprint("kv", 1), Supervisor::new());
    let gone = seen(&blueprint, vec![up(0), ended(1), up(2), up(3)]);
    let replica = ReplicaId(1);
    assert_eq!(supervisor.decide(&gone, Duration::ZERO), [Repair::Restart { replica }]);
    let too_many = seen(&blueprint, vec![up(0), ended(1), ended(2), up(3)]);
    assert_eq!(Supervisor::new().decide(&too_many, Duration::ZERO), []);
}

#[test]
fn the_supervisor_tries_to_erase_an_abandoned_replica_after_each_pause() {
    let place = smr_fixtures::at_places(blueprint("kv", 1), "abc").places.remove(0);
    let (service, replica) = (blueprint("kv", 1).name, ReplicaId(2));
    let handle = Spot { place, service, replica, is_interim: false, before: None, port: None }.unfinished();
    let away = handle.agent().unwrap().clone();
    let record = Record { abandoned: vec![away.clone()], ..Record::new(blueprint("kv", 1)) };
    let (mut planner, step) = (Planner::new(Goal::Supervise), Step::EraseAbandoned(Box::new(away)));
    let tries = [0, 19, 20, 21].map(|seconds| {
        round(&mut planner, record.clone(), &Inventory::default(), Duration::from_secs(seconds))
            .1
            .contains(&step)
    });
    assert_eq!(tries, [true, false, true, false]);
}

#[test]
fn a_wish_to_survive_an_intruder_replaces_a_replica_each_day() {
    let mut facts = seen(&blueprint("kv", 1), four_with(|_| {}));
    facts.record.blueprint.wishes.survives.insert(smr_plan::Hazard::Intruder);
    let mut supervisor = Supervisor::new();
    let inventory = Inventory {
        replicas: facts.replicas,
        machines: vec![machine(0, None); 4],
        watch: Watch::Kept,
        ..Inventory::default()
    };
    let mut record =
        Record { service: Some(ServiceId(Digest::default())), replicas: supervisor.replicas, ..facts.record };
    for (hours, is_due) in [(0, false), (23, false), (24, true)] {
        let repairs;
        (record, _, repairs) =
            round(&mut supervisor.planner, record, &inventory, Duration::from_secs(3600 * hours));
        assert_eq!(repairs.contains(&Repair::Replace { replica: ReplicaId(0) }), is_due, "after {hours} h");
    }
}

#[test]
fn rejuvenation_waits_for_checkpoints_and_disks_but_not_for_the_application() {
    use smr_replica::vitals::RiskKind::{
        self, CheckpointLate, DiskStalled, ExecutionStalled, StatesDiffer, TimeAhead,
    };
    for &kind in RiskKind::ALL {
        let facts = seen(&blueprint("kv", 1), crate::inventory::risks::tests::showing(kind, 4));
        let (mut supervisor, machines) = (Supervisor::new(), vec![machine(0, None); 4]);
        let inventory =
            Inventory { replicas: facts.replicas, machines, watch: Watch::Kept, ..Inventory::default() };
        let record = Record {
            service: Some(ServiceId(Digest::default())),
            replicas: supervisor.replicas,
            rejuvenation: Some(Rejuvenation { every_ms: 1000, next: ReplicaId(0), at: Timestamp(0) }),
            ..facts.record
        };
        let (_, _, repairs) = round(&mut supervisor.planner, record, &inventory, Duration::ZERO);
        let waits =
            matches!(kind, CheckpointLate | DiskStalled | ExecutionStalled | StatesDiffer | TimeAhead);
        assert_eq!(repairs.is_empty(), waits, "{kind}: {repairs:?}");
    }
}
