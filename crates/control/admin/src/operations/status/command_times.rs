//! The part of `smrcloud status` that shows where the time of commands goes.

use smr_node::command_times::{CommandTimes, LATENCY_BOUNDS_US, VerbTimes};
use smr_orchestrator::promises::Amount;
use smr_orchestrator::status::CommandCost;
use smr_text::untrusted::one_line;
use smr_wire::ReplicaId;

/// Most verbs that the table shows. `--json` has all.
const ROWS_MAX: usize = 10;

/// The figures of one replica, with the verbs that took most time first. Empty before the first command.
pub(super) fn render(replica: ReplicaId, times: &CommandTimes) -> Vec<String> {
    let line = |[verb, count, refused, faults, repeats, p50, p99]: [&str; 7]| {
        format!("{verb:<20.20}{count:>11}{refused:>9}{faults:>8}{repeats:>9}{p50:>10}{p99:>10}")
    };
    let mut verbs: Vec<(&String, &VerbTimes)> = times.verbs.iter().collect();
    if verbs.is_empty() {
        return Vec::new();
    }
    verbs.sort_by_key(|(_, verb)| std::cmp::Reverse(verb.total_us));
    let mut lines = vec![
        format!("\ncommands that replica {replica} has executed since it started:"),
        line(["verb", "count", "refused", "faults", "repeats", "p50, ms", "p99, ms"]),
    ];
    lines.extend(verbs.into_iter().take(ROWS_MAX).map(|(name, verb)| {
        let [count, refused, faults, repeats] =
            [verb.count, verb.refusals, verb.faults, verb.repeats].map(|number| number.to_string());
        line([&one_line(name), &count, &refused, &faults, &repeats, &bound(verb, 50), &bound(verb, 99)])
    }));
    lines.extend(times.parallelism().map(|mean| format!("parallelism: {mean:.1} commands compute at once")));
    lines
        .extend(times.most_contended().map(|table| format!("most contended table: {:.56}", one_line(table))));
    lines
}

pub(super) fn cost(CommandCost { planned_us, measured_us }: CommandCost) -> String {
    let [planned, measured] = [planned_us, measured_us].map(Amount::Us);
    format!("processor time: {measured} a command; planned for full load: {planned}")
}

fn bound(verb: &VerbTimes, percent: u8) -> String {
    let ms = |us: u64| us as f64 / 1000.0;
    match verb.within_us(percent) {
        Some(us) => format!("<= {}", ms(us)),
        None => format!("> {}", ms(LATENCY_BOUNDS_US[LATENCY_BOUNDS_US.len() - 1])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_verb_comes_first_and_texts_of_a_replica_stay_in_their_line() {
        let buckets = |at: usize| (0..16).map(|index| if index == at { 4 } else { 0 }).collect::<Vec<u64>>();
        let times = serde_json::json!({
            "verbs": {
                "get": { "count": 4, "total_us": 800, "buckets": buckets(1) },
                "move\n": { "count": 4, "faults": 1, "repeats": 2, "total_us": 24_000_000, "buckets": buckets(15) },
            },
            "samples": 4, "computing": 10, "waiting": { "accounts": 3 },
        });
        let lines = render(ReplicaId(1), &serde_json::from_value(times).unwrap());
        let words = |line: &String| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ");
        assert_eq!(
            [words(&lines[2]), words(&lines[3])],
            ["4 0 1 2 > 5000 > 5000", "4 0 0 0 <= 0.25 <= 0.25"]
        );
        assert_eq!(
            lines[4..],
            ["parallelism: 2.5 commands compute at once", "most contended table: accounts"]
        );
        assert!(lines[1..].iter().all(|line| line.len() <= 80 && !line.contains('\n')));
        assert!(render(ReplicaId(1), &CommandTimes::default()).is_empty());
    }
}
