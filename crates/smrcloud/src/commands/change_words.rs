//! Changes of members in words.

use smr_orchestrator::Preparation;
use smr_orchestrator::apply::{ChangePlan, Move};
use smr_plan::PlaceName;
use smr_text::layout::fitted;
use smr_text::replicas::listed;

use crate::output::{Output, Unwritten};

fn of_move(Move { replica, from, to }: &Move) -> String {
    let [from, to] = [from, to].map(|place| place.as_ref().map_or("this machine", PlaceName::as_str));
    fitted(&format!("Replica {replica} moves from {from} to {to}."))
}

/// What happens before the members change.
fn before(Preparation { distrusts, restart }: &Preparation) -> Vec<String> {
    let distrusts = distrusts.then(|| {
        "  First, clients stop believing single replicas: each reply needs the\n     signature of the service. \
         Then all replicas are replaced, so that no key\n     is left that clients have believed."
            .to_owned()
    });
    let restart = (!restart.is_empty()).then(|| {
        format!(
            "  First, replicas {} restart one after the other, each with a trusted\n     core in a process of \
             its own. Meanwhile one fewer may fail.",
            listed(restart)
        )
    });
    distrusts.into_iter().chain(restart).collect()
}

/// What changes besides the members, and how the change would begin.
fn others(plan: &ChangePlan) -> String {
    let others = (!plan.others.is_empty()).then(|| format!("\nIt changes {}.", plan.others.join(", ")));
    let steps = (!plan.steps.is_empty())
        .then(|| format!("\nIts first steps would be:\n  {}", plan.steps.join("\n  ")));
    let waits =
        plan.waits.as_ref().map(|wait| format!("\n{}", fitted(&format!("It would wait until {wait}."))));
    let fails = plan.fails.as_ref().map(|why| format!("\n{}", fitted(&format!("It would fail now: {why}"))));
    [others, steps, waits, fails].into_iter().flatten().collect()
}

/// Prints the result of a dry run.
pub(super) fn show(plan: &ChangePlan, output: Output) -> Result<(), Unwritten> {
    output.result(plan, of_plan)?;
    plan.old_endpoints.iter().for_each(|endpoints| output.warning(&endpoints.to_string()));
    Ok(())
}

/// The whole plan, and what it costs meanwhile.
pub(super) fn of_plan(plan: &ChangePlan) -> String {
    if plan.stages.is_empty() {
        let members = format!("{} has the members that are described.", plan.name);
        return members + &others(plan);
    }
    let lines = plan.stages.iter().enumerate().map(|(place, stage)| {
        let meanwhile =
            plan.faults.min(stage.faults).saturating_sub(u16::try_from(stage.join.len()).unwrap_or(1));
        let cost = if stage.join.is_empty() {
            format!("meanwhile {meanwhile} may fail")
        } else if stage.replaces().is_some() {
            "if the old replica works, it stays until the new one votes".to_owned()
        } else {
            format!("until the new ones have the state, {meanwhile} may fail")
        };
        format!("  {}. {}\n     {cost}", place + 1, stage.words())
    });
    let opens = plan.opens.then(|| {
        fitted(
            "Meanwhile the replicas of this machine listen on all its addresses, so that the other places \
             reach them. They restart for that, one after the other.",
        )
    });
    let lines: Vec<String> = before(&plan.preparation)
        .into_iter()
        .chain(lines)
        .chain(plan.moves.iter().map(of_move))
        .chain(opens)
        .collect();
    let weaker = plan
        .weaker
        .as_ref()
        .map(|why| format!("\n\n{}", fitted(&format!("It survives less afterwards: {why}."))));
    format!(
        "{} changes while it runs, under the same key:\n{}{}{}",
        plan.name,
        lines.join("\n"),
        others(plan),
        weaker.unwrap_or_default()
    )
}
