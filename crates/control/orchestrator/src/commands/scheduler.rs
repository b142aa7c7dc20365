//! Whether the scheduler of a service suits its program and its load.

use std::path::Path;

use smr_node::slot_times::RecentSlots;
use smr_plan::description::Scheduler;
use smr_plan::{Application, Atomicity, Blueprint};
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::service::Home;

use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::reports::Reports;
use crate::reconciler::described::Described;

/// Fewer slots may be only a pause of the machine.
const SLOTS_MIN: u32 = 4;

/// `auto` is advised if this share of the recent slots with several commands was bound by execution.
const BOUND_PERCENT: u64 = 75;

/// Starts the described program once, and asks whether it is atomic. Also returns the warning of an own
/// `snapshot`. Packs are written below `scratch`.
///
/// # Errors
/// The program is missing, does not start, or cannot be served.
pub async fn described_atomicity(
    home: &Home,
    blueprint: &Blueprint,
    options: &DeployOptions,
    scratch: &Path,
) -> Result<(Atomicity, Option<String>), DeployError> {
    let described =
        Described::packed_in(&scratch.join("packs"), &home.service(&blueprint.name), blueprint, options)
            .await?;
    let answer = described.ask().await?;
    Ok((answer.atomicity, blueprint.own_snapshot_warning().filter(|it| answer.warnings.contains(it))))
}

/// Whether the running program is atomic. `None` unless f+1 replicas agree.
pub fn running_atomicity(diagnosis: &Diagnosis) -> Option<Atomicity> {
    atomicity(&diagnosis.reports())
}

/// Advice to use `auto`, if it would pay. It changes with the load, so a supervisor does not report it.
pub fn advice(blueprint: &Blueprint, diagnosis: &Diagnosis) -> Option<String> {
    // The commands of the built-in applications take microseconds.
    if blueprint.scheduler.has_rounds() || matches!(blueprint.application, Application::Builtin(_)) {
        return None;
    }
    let reports = diagnosis.reports();
    if !reports.confirm(|status| is_execution_bound(status.recent_slots)) {
        return None;
    }
    let Scheduler { preset, .. } = &blueprint.scheduler;
    let remedy = match atomicity(&reports)? {
        Atomicity::Atomic => {
            "Write preset = \"auto\" below [scheduler], and type `smrcloud apply` with the description"
        }
        Atomicity::NotAtomic => {
            "It is safe only for an atomic program, so make the program atomic first. Its release gets \
             `auto`, unless the description names a scheduler"
        }
    };
    Some(format!(
        "Slots with several commands spend most of their time executing under the scheduler `{preset}`. The \
         scheduler `auto` runs commands on different keys in parallel. {remedy}."
    ))
}

fn atomicity(reports: &Reports<'_>) -> Option<Atomicity> {
    let is_atomic = reports.equal(|status| status.atomic).min()?;
    Some(if is_atomic { Atomicity::Atomic } else { Atomicity::NotAtomic })
}

fn is_execution_bound(slots: RecentSlots) -> bool {
    slots.measured >= SLOTS_MIN
        && u64::from(slots.execution_bound) * 100 >= u64::from(slots.measured) * BOUND_PERCENT
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_records::record::Record;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;
    use crate::inventory::problem::Watch;

    /// The advice if each replica has `measured` slots, of which `bound` were bound by execution.
    fn advised(preset: &str, atomic: bool, measured: u32, bound: [u32; 4]) -> Option<String> {
        let mut record = Record::new(blueprint("kv", 1));
        record.blueprint.application = Application::Program("bank".to_owned());
        record.blueprint.scheduler = Scheduler::named(preset);
        let replicas = four_with(|status| {
            status.atomic = atomic;
            status.recent_slots = RecentSlots::new(measured, bound[status.replica.index()]);
        });
        advice(&record.blueprint, &Diagnosis::of(&record, Watch::Kept, replicas))
    }

    #[test]
    fn auto_is_advised_if_enough_replicas_spend_their_slots_executing() {
        for preset in ["sequential", "sat", "mat"] {
            let advice = advised(preset, true, 8, [0, 0, 6, 8]).unwrap();
            assert!(advice.contains("Write preset = \"auto\""), "{advice}");
        }
        assert!(advised("mat", false, 8, [8; 4]).unwrap().contains("make the program atomic first"));
        assert_eq!(advised("mat", true, 8, [5, 5, 5, u32::MAX]), None, "one replica may lie");
        assert_eq!(advised("mat", true, 3, [3; 4]), None);
        assert_eq!(advised("auto", true, 8, [8; 4]), None);
    }
}
