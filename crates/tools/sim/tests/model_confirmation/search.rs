//! Visits all states breadth first, then follows the reliable steps backwards from the goals and limits.

use std::collections::BTreeMap;

use super::case::{Case, Limit, Violation};
use super::system::{Step, System};

#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) states: usize,
    /// States in this limit from which no goal is reliably reachable.
    pub(super) accept_replay: usize,
    pub(super) adopt: usize,
}

struct Node {
    /// Not sorted, so a replica has one index in all steps of a path.
    system: System,
    origin: Option<(usize, Step)>,
    reliable_from: Vec<usize>,
}

/// Fails with a shortest path to a violation that is `sought`.
pub(super) fn search(case: &Case, sought: impl Fn(Violation) -> bool) -> Result<Counts, String> {
    let start = System::new(case);
    let mut nodes = vec![Node { system: start, origin: None, reliable_from: Vec::new() }];
    let mut indexes = BTreeMap::from([(start.sorted(), 0)]);
    let mut from = 0;
    while let Some(&Node { system, .. }) = nodes.get(from) {
        if let Some(violation) = system.violations(case).find(|violation| sought(*violation)) {
            return Err(explain(case, violation, &nodes, from));
        }
        for (step, is_reliable) in system.steps(case) {
            let next = system.after(case, step);
            let to = *indexes.entry(next.sorted()).or_insert(nodes.len());
            if to == nodes.len() {
                nodes.push(Node { system: next, origin: Some((from, step)), reliable_from: Vec::new() });
            }
            if is_reliable {
                nodes[to].reliable_from.push(from);
            }
        }
        from += 1;
    }
    let stalled = cut_off(&nodes, |system| system.is_goal() || system.limit(case).is_some());
    if let Some(index) = stalled.first().filter(|_| sought(Violation::Stalled)) {
        return Err(explain(case, Violation::Stalled, &nodes, *index));
    }
    let limited = cut_off(&nodes, System::is_goal);
    let count =
        |limit| limited.iter().filter(|index| nodes[**index].system.limit(case) == Some(limit)).count();
    Ok(Counts { states: nodes.len(), accept_replay: count(Limit::AcceptReplay), adopt: count(Limit::Adopt) })
}

/// The nodes from which reliable steps lead to no target.
fn cut_off(nodes: &[Node], is_target: impl Fn(&System) -> bool) -> Vec<usize> {
    let mut reaches = vec![false; nodes.len()];
    let mut pending: Vec<_> = (0..nodes.len()).filter(|index| is_target(&nodes[*index].system)).collect();
    while let Some(index) = pending.pop() {
        if !std::mem::replace(&mut reaches[index], true) {
            pending.extend(&nodes[index].reliable_from);
        }
    }
    (0..nodes.len()).filter(|index| !reaches[*index]).collect()
}

fn explain(case: &Case, violation: Violation, nodes: &[Node], index: usize) -> String {
    let origins = std::iter::successors(nodes[index].origin, |(from, _)| nodes[*from].origin);
    let mut steps: Vec<_> = origins.map(|(_, step)| step).collect();
    steps.reverse();
    format!("{violation:?} in {case:?}\n  after {steps:?}")
}
