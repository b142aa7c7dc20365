//! Properties of a service that follow from its blueprint, and differences to another one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use smr_consensus::ProtocolName;
use smr_plan::description::{CheckpointStrategy, Scheduler};
use smr_plan::{Application, Blueprint, Durability, Fuzzing, PlaceKind, PlaceName, TrustedHardware, Wishes};
use smr_wire::ReplicaId;
use smr_wire::client::{FaultModel, ProofKind};

pub fn counts_on_cores(blueprint: &Blueprint) -> bool {
    let protocol = blueprint.protocol.parse::<ProtocolName>();
    protocol.is_ok_and(|protocol| protocol.profile().model == FaultModel::Hybrid)
}

pub fn counts_on_tpms(blueprint: &Blueprint) -> bool {
    blueprint.trusted_hardware == Some(TrustedHardware::Tpm)
}

pub fn is_on_disk(blueprint: &Blueprint) -> bool {
    blueprint.durability == Durability::Disk
}

/// How the trusted cores of replicas have to be protected.
pub fn needed_core(blueprint: &Blueprint) -> CoreKind {
    match (counts_on_cores(blueprint), counts_on_tpms(blueprint)) {
        (false, _) => CoreKind::InProcess,
        (true, false) => CoreKind::Process,
        (true, true) => CoreKind::Tpm,
    }
}

/// Whether a service can continue with new trusted cores. A service without trusted cores needs none, because
/// its votes are on disk. A service in memory has no state left.
pub fn can_revive(blueprint: &Blueprint) -> bool {
    is_on_disk(blueprint) && counts_on_cores(blueprint)
}

/// The proofs that clients accept. Under crash faults the TLS connection to a contact suffices, too.
pub fn proofs(protocol: ProtocolName) -> Vec<ProofKind> {
    match protocol.profile().model {
        FaultModel::Crash => vec![ProofKind::Certified, ProofKind::Channel],
        FaultModel::Hybrid | FaultModel::Byzantine => vec![ProofKind::Certified],
    }
}

/// Replicas that the service needs to continue (n-f).
pub fn needed(blueprint: &Blueprint) -> usize {
    blueprint.replicas.saturating_sub(blueprint.faults).into()
}

/// The settings in which a service differs from a description, one per line. Empty if they describe the same
/// service, even if the blueprints were planned differently.
pub fn differences(here: &Blueprint, asked: &Blueprint) -> Vec<String> {
    let (here, asked) = (settings(here), settings(asked));
    let names: BTreeSet<&String> = here.keys().chain(asked.keys()).collect();
    let shown = |value: Option<&String>| value.map_or("nothing", String::as_str).to_owned();
    let differs = |name: &&String| here.get(*name) != asked.get(*name);
    let line = |name: &String| format!("{name} is {}, not {}", shown(here.get(name)), shown(asked.get(name)));
    names.into_iter().filter(differs).map(line).collect()
}

/// Whether a replica runs on another machine, under an agent.
pub fn is_away(blueprint: &Blueprint, replica: ReplicaId) -> bool {
    blueprint.place_of(replica.index()).is_some_and(|place| place.kind != PlaceKind::Here)
}

/// Whether a replica runs in a Kubernetes cluster.
pub fn is_pod(blueprint: &Blueprint, replica: ReplicaId) -> bool {
    blueprint.place_of(replica.index()).is_some_and(|place| place.cluster().is_some())
}

/// The place of each replica, in a line for messages.
fn spread(blueprint: &Blueprint) -> String {
    let kind = |replica| match blueprint.place_of(replica).map(|place| &place.kind) {
        Some(PlaceKind::Docker(_)) => " (docker)",
        Some(PlaceKind::Ssh(_)) => " (ssh)",
        Some(PlaceKind::Kubernetes(_)) => " (kubernetes)",
        Some(PlaceKind::Here) | None => "",
    };
    let place = |(replica, place): (usize, &PlaceName)| format!("{replica} in {place}{}", kind(replica));
    let places: Vec<String> = blueprint.spread.iter().enumerate().map(place).collect();
    if places.is_empty() { "all on this machine".to_owned() } else { places.join(", ") }
}

/// The settings that identify a service, by name.
fn settings(blueprint: &Blueprint) -> BTreeMap<String, String> {
    let mut bare = blueprint.clone();
    bare.number = 0;
    if let Application::Program(path) = &mut bare.application {
        // A new build may be at another path.
        path.clear();
    }
    // There may be more or fewer builds now.
    bare.programs.clear();
    bare.clear_removed_modes();
    (bare.fuzz, bare.is_confined) = (Fuzzing::default(), false);
    // Replicas are configured while they run, and the log changes the scheduler.
    (bare.clients, bare.settings, bare.checkpoint) = (None, None, CheckpointStrategy::Rolling);
    bare.scheduler = Scheduler { preset: String::new(), primaries: 0, steps: 0 };
    (bare.is_scheduler_planned, bare.keeps_quota) = (false, false);
    (bare.backups, bare.wishes, bare.cost) = (None, Wishes::default(), None);
    // An existing service keeps the window of its genesis.
    bare.window_slots = None;
    bare.clear_web();
    bare.choices.clear();
    bare.warnings.clear();
    (bare.places, bare.spread) = (Vec::new(), Vec::new());
    let mut settings = BTreeMap::from([("the places of its replicas".to_owned(), spread(blueprint))]);
    // It has its name in the description, and a stated default equals one that is left out.
    settings.insert("settings.client_sessions_max".to_owned(), bare.limits.sessions_per_client().to_string());
    bare.limits.client_sessions_max = None;
    flatten("", &serde_json::to_value(bare).expect("plain data"), &mut settings);
    if blueprint.application.is_separate() {
        // Any command or image may be the next release.
        settings.retain(|name, _| !name.starts_with("application."));
        settings.insert("application.command or image".to_owned(), "given".to_owned());
    }
    settings
}

fn flatten(name: &str, value: &Value, settings: &mut BTreeMap<String, String>) {
    let Value::Object(fields) = value else {
        settings.insert(name.to_owned(), value.to_string());
        return;
    };
    for (field, value) in fields {
        let name = if name.is_empty() { field.clone() } else { format!("{name}.{field}") };
        flatten(&name, value, settings);
    }
}

/// The number of replicas that have to finish before another program may take over. With trusted cores these
/// are all replicas: their votes are not on disk, so a missing replica could know a later decision.
pub fn finished_needed(blueprint: &Blueprint) -> usize {
    if counts_on_cores(blueprint) { blueprint.replicas.into() } else { needed(blueprint) }
}

/// How the trusted core of a replica is protected. Each kind has what the previous one has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CoreKind {
    /// It runs in the process of the replica, whose protocol does not count on it.
    InProcess,
    /// It runs in a process of its own.
    Process,
    /// A TPM certifies the boot in which it began.
    Tpm,
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;

    #[test]
    fn a_command_may_become_an_image_but_no_builtin_application() {
        let of = |application| {
            let mut blueprint = blueprint("kv", 1);
            blueprint.application = application;
            blueprint
        };
        let command = of(Application::Command(smr_plan::Commands::default()));
        assert_eq!(differences(&command, &of(Application::Image("a".to_owned()))), [""; 0]);
        assert_eq!(differences(&command, &blueprint("kv", 1)).len(), 2);
    }

    #[test]
    fn another_description_is_recognised_by_its_settings() {
        let here = blueprint("kv", 1);
        let mut replanned = here.clone();
        (replanned.number, replanned.warnings) = (7, vec!["it is late".to_owned()]);
        replanned.window_slots = Some(32);
        replanned.limits.client_sessions_max = Some(16);
        (replanned.fuzz, replanned.is_confined) = (Fuzzing::Required, true);
        assert_eq!(differences(&here, &replanned), [""; 0]);
        let mut asked = here.clone();
        (asked.faults, asked.limits.sessions_max) = (2, 17);
        let sessions = here.limits.sessions_max;
        assert_eq!(
            differences(&here, &asked),
            ["faults is 1, not 2".to_owned(), format!("limits.sessions_max is {sessions}, not 17")]
        );
    }
}
