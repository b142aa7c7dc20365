//! The table of processor limits and core-seconds in `smrcloud status`.

use smr_orchestrator::CoreUse;
use smr_wire::ReplicaId;

/// Empty without replicas.
pub(super) fn render(replicas: impl Iterator<Item = (ReplicaId, CoreUse)>) -> Vec<String> {
    let row = |[replica, cores, limit, used, reserved]: [&str; 5]| {
        format!("{replica:<7}  {cores:>17}  {limit:>9}  {used:>17}  {reserved:>12}")
    };
    let (mut lines, mut is_unknown) = (Vec::new(), false);
    for (replica, CoreUse { least, most, limit, used_core_seconds, reserved_core_seconds }) in replicas {
        is_unknown |= limit.is_none();
        lines.push(row([
            &replica.to_string(),
            &if least < most { format!("{least}-{most}") } else { most.to_string() },
            &limit.map_or("unknown".to_owned(), |limit| limit.to_string()),
            &format!("{used_core_seconds:.1}"),
            &format!("{reserved_core_seconds:.1}"),
        ]));
    }
    if !lines.is_empty() {
        lines.insert(
            0,
            format!("\n{}", row(["replica", "cores", "limit now", "core-seconds used", "reserved"])),
        );
    }
    if is_unknown {
        lines.push(
            "a limit is known, and follows the load, while a supervisor reaches its container".to_owned(),
        );
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_stands_beside_the_core_seconds_within_80_columns() {
        let ranged = CoreUse {
            least: 0.125,
            most: 0.5,
            limit: Some(0.25),
            used_core_seconds: 12.34,
            reserved_core_seconds: 3e9,
        };
        let fixed = CoreUse { least: 2.0, most: 2.0, limit: None, ..ranged };
        let lines = render([(ReplicaId(0), ranged), (ReplicaId(3), fixed)].into_iter());
        let words = |line: &String| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(words(&lines[1]), "0 0.125-0.5 0.25 12.3 3000000000.0");
        assert_eq!(words(&lines[2]), "3 2 unknown 12.3 3000000000.0");
        assert!(lines[3].contains("supervisor") && lines.iter().all(|line| line.len() <= 80));
        assert!(render(std::iter::empty()).is_empty());
    }
}
