//! What `status` and the failure of an adoption advise, and what those commands then do. Only the limits of
//! the design get advice here, so any other stall fails the run.

use smr_replica::Phase;
use smr_replica::vitals::RiskKind;
use smr_replica::witness::Accepted;
use smr_wire::client::FaultModel;

use crate::erratic::ERRATIC_SNAPSHOT;
use crate::world::World;

pub(super) enum Advice {
    /// `up --accept-replay`, which reaches these machines.
    Accept(Vec<usize>, Accepted),
    /// `rescue --adopt`.
    Adopt(usize),
    /// `rescue --stalled`.
    Rescue,
}

/// States may differ if the service `was_cured` before, since each replica has accepted its own replay.
pub(super) fn advice(world: &World, was_cured: bool, adoption_has_failed: bool) -> Option<Advice> {
    let group = world.replica(world.foremost()).group();
    let mut members = world.survivors();
    members.retain(|machine| world.roster().contains(machine));
    let (outvoted, holders): (Vec<usize>, Vec<usize>) =
        members.iter().partition(|machine| world.status(**machine).replay_differs.is_some());
    let system = |machine: &usize| world.replica(*machine).system();
    let has_ended = members.iter().any(|it| system(it).configurations.number() != group.configuration);
    let showing =
        |risk| members.iter().filter(|it| world.replica(**it).vitals(world.clock()).shows(risk)).count();
    let late = showing(RiskKind::StatesDiffer).max(showing(RiskKind::CheckpointLate));
    if outvoted.is_empty() && late < group.one_correct() {
        return None;
    }
    // Confirmed results prove equal states, unless the program has a snapshot of its own.
    let is_hidden =
        world.setting().application == ERRATIC_SNAPSHOT && (group.model != FaultModel::Crash || has_ended);
    let is_split = (is_hidden || was_cured) && late > 0;

    let is_fit = |it: &&usize| !matches!(world.status(**it).phase, Phase::Healing | Phase::Rejoining);
    let Some(&source) = holders.iter().filter(is_fit).max_by_key(|holder| world.status(**holder).executed)
    else {
        if outvoted.len() > group.faults.into() {
            return Some(Advice::Accept(outvoted, Accepted::Replay));
        }
        return (is_split || !outvoted.is_empty()).then_some(Advice::Rescue);
    };
    let is_behind = |it: &usize| world.status(*it).executed < world.status(source).stable;
    if was_cured && outvoted.len() <= group.faults.into() && outvoted.iter().any(is_behind) {
        return Some(Advice::Accept(outvoted, Accepted::CertifiedState));
    }
    let has_lost_source = outvoted.iter().any(|it| system(it).adoption.source() == Some(world.local(*it).me));
    let is_used_up =
        world.status(source).decided.since(world.status(source).stable) >= world.limits().log_slots_max;
    if adoption_has_failed && (has_ended || has_lost_source || is_used_up) {
        return Some(Advice::Rescue);
    }
    (is_split || has_lost_source || holders.len() < group.believed()).then_some(Advice::Adopt(source))
}
