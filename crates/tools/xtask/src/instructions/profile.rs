//! Reads a profile of callgrind. Most of it belongs to the checks of the simulator, so only calls from the
//! simulator into the hot paths are counted, with all that they call in turn.

use std::collections::BTreeMap;

/// Each hot path, and parts of the names of the functions that enter it.
const PATHS: [(&str, &[&str]); 5] = [
    ("replica", &["::Replica::step", "::SoftwareCore::attest", "smr_store::store::"]),
    (
        "messages",
        &["smr_wire::codec::", "::Incoming::check", "::Entry::new", "::Entry::check", "::verify_all"],
    ),
    ("execution", &["::AnyHost::execute", "::Seeded::run"]),
    ("shares", &["::KeyShare::sign", "::GroupKey::combine"]),
    ("client", &["::Invocation::advance"]),
];

/// The instructions of each hot path that was entered.
pub(super) fn hot_paths(profile: &str) -> BTreeMap<&'static str, u64> {
    // A function has its name only where its number appears first.
    let mut names = BTreeMap::new();
    let mut name_of = |function| {
        let (number, name) = str::split_once(function, ' ').unwrap_or((function, ""));
        names.entry(number).or_insert_with(|| without_generics(name)).clone()
    };
    let (mut counts, mut caller, mut callee) = (BTreeMap::new(), String::new(), String::new());
    let mut lines = profile.lines();
    while let Some(line) = lines.next() {
        match line.split_once('=') {
            Some(("fn", function)) => caller = name_of(function),
            Some(("cfn", function)) => callee = name_of(function),
            Some(("calls", _)) if caller.contains("smr_sim::") || caller.starts_with("sim_suite::cost::") => {
                let path = PATHS.iter().find(|(_, entries)| entries.iter().any(|part| callee.contains(part)));
                let count = lines.next().and_then(|line| line.split(' ').nth(1)?.parse::<u64>().ok());
                if let (Some((path, _)), Some(count @ 1..)) = (path, count) {
                    *counts.entry(*path).or_default() += count;
                }
            }
            _ => {}
        }
    }
    counts
}

/// `a::B::c` for `<a::B<X>>::c::<Y>`. With its arguments, a generic function would count for their crate.
fn without_generics(name: &str) -> String {
    let (mut plain, mut depth, mut is_in_type) = (String::new(), 0_usize, name.starts_with('<'));
    for c in name.replace("->", "").chars() {
        match c {
            '<' => depth += 1,
            '>' => {
                depth = depth.saturating_sub(1);
                is_in_type &= depth > 0;
            }
            _ if depth <= usize::from(is_in_type) => plain.push(c),
            _ => {}
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_from_the_simulator_into_hot_paths_count() {
        let profile = "fn=(1) <smr_replica::Replica>::step\n0 5\n\
                       cfn=(2) smr_wire::codec::encode\ncalls=1 0\n0 20\n\
                       fn=(3) <smr_sim::World<fn() -> u8>>::step\n0 900\n\
                       cfn=(1)\ncalls=1 0\n0 25\n\
                       cfn=(2)\ncalls=2 0\n0 7\n\
                       cfn=(4) core::mem::drop::<smr_store::store::Store>\ncalls=1 0\n0 300\n";
        assert_eq!(hot_paths(profile), BTreeMap::from([("replica", 25), ("messages", 7)]));
    }
}
