//! The result of a workload: counts, latencies and errors.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::chance::float;
use super::cost::{Cost, Counted};
use super::histogram::Histogram;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    Read,
    Update,
    Insert,
    Scan,
    ReadModifyWrite,
}

/// Consecutive errors after which a client stops.
pub(crate) const HOPELESS: u32 = 3;

/// Most distinct errors that are kept. Further ones are only counted.
const REMEMBERED_MAX: usize = 5;

/// The results of one client, or of all together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    took: BTreeMap<Kind, Histogram>,
    wrong: u64,
    unanswered: u64,
    in_a_row: u32,
    /// The first distinct errors with their numbers, at most [`REMEMBERED_MAX`].
    seen: Vec<Seen>,
    /// Scans that returned fewer records than requested.
    pub(crate) short_scans: u64,
}

impl Tally {
    pub(crate) fn done(&mut self, kind: Kind, took: Duration) {
        self.in_a_row = 0;
        self.took.entry(kind).or_default().record(took);
    }

    /// Counts a certified answer that does not fit the workload. The service has other data or another
    /// application.
    pub(crate) fn wrong(&mut self, what: String) {
        self.wrong += 1;
        self.in_a_row += 1;
        self.see(what, 1);
    }

    /// Counts a command without a certified answer.
    pub(crate) fn unanswered(&mut self, why: String) {
        self.unanswered += 1;
        self.in_a_row += 1;
        self.see(why, 1);
    }

    fn see(&mut self, what: String, count: u64) {
        let has_room = self.seen.len() < REMEMBERED_MAX;
        match self.seen.iter_mut().find(|seen| seen.what == what) {
            Some(seen) => seen.count += count,
            None if has_room => self.seen.push(Seen { what, count }),
            None => {}
        }
    }

    pub(crate) fn is_hopeless(&self) -> bool {
        self.in_a_row >= HOPELESS
    }

    /// Number of errors.
    pub(crate) fn failed(&self) -> u64 {
        self.wrong + self.unanswered
    }

    pub(crate) fn errors(&self) -> Errors {
        errors(self.wrong, self.unanswered, &self.seen)
    }

    pub(crate) fn merge(&mut self, other: &Tally) {
        for (kind, histogram) in &other.took {
            self.took.entry(*kind).or_default().merge(histogram);
        }
        self.wrong += other.wrong;
        self.unanswered += other.unanswered;
        self.short_scans += other.short_scans;
        for Seen { what, count } in &other.seen {
            self.see(what.clone(), *count);
        }
    }
}

/// The operations that failed.
#[derive(Debug)]
pub struct Errors {
    /// Their numbers, and then the first distinct errors, a line each.
    pub text: String,
    /// Number of certified answers that do not fit the workload. The other operations got no answer.
    pub wrong: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
struct Seen {
    what: String,
    count: u64,
}

fn errors(wrong: u64, unanswered: u64, seen: &[Seen]) -> Errors {
    let mut lines = vec![if wrong + unanswered == 0 {
        "nothing was done at all".to_owned()
    } else {
        format!(
            "certified answers that were not the expected ones: {wrong}; commands without one: {unanswered}"
        )
    }];
    lines.extend(seen.iter().map(|seen| format!("  {} x {}", seen.count, seen.what)));
    let others = wrong + unanswered - seen.iter().map(|seen| seen.count).sum::<u64>();
    if others > 0 {
        lines.push(format!("  {others} x something else"));
    }
    Errors { text: lines.join("\n"), wrong }
}

/// The result of a measurement.
#[derive(Debug, Serialize)]
pub struct Report {
    workload: String,
    /// Properties of the workload file that have no effect.
    not_honoured: Vec<String>,
    clients: u32,
    seconds: f64,
    operations: u64,
    operations_per_second: f64,
    verified: bool,
    wrong: u64,
    unanswered: u64,
    /// The first distinct errors.
    failures: Vec<Seen>,
    /// Scans that returned fewer records than requested, because the data ended or the reply was full.
    short_scans: u64,
    latency_ms: Vec<Row>,
    /// `None` if the replicas could not be asked.
    cost: Option<Cost>,
    /// Processor time of the load generator for one operation.
    generator_cpu_ms: Option<f64>,
}

#[derive(Debug, Serialize)]
struct Row {
    operation: String,
    count: u64,
    mean: f64,
    p50: f64,
    p95: f64,
    p99: f64,
    max: f64,
}

impl Report {
    pub(crate) fn new(
        tally: &Tally,
        took: Duration,
        clients: u32,
        workload: &str,
        not_honoured: &[String],
    ) -> Report {
        let mut all = Histogram::default();
        tally.took.values().for_each(|histogram| all.merge(histogram));
        let operations = all.count();
        let row = |operation: String, histogram: &Histogram| Row {
            operation,
            count: histogram.count(),
            mean: histogram.mean_ms(),
            p50: histogram.percentile_ms(50),
            p95: histogram.percentile_ms(95),
            p99: histogram.percentile_ms(99),
            max: histogram.max_ms(),
        };
        let kinds = tally.took.iter().map(|(kind, histogram)| row(format!("{kind:?}"), histogram));
        let latency_ms = kinds.chain((operations > 0).then(|| row("all".to_owned(), &all))).collect();
        let seconds = took.as_secs_f64();
        let operations_per_second = float(operations) / seconds.max(1e-9);
        Report {
            workload: workload.to_string(),
            not_honoured: not_honoured.to_vec(),
            clients,
            seconds,
            operations,
            operations_per_second,
            verified: operations > 0 && tally.failed() == 0,
            wrong: tally.wrong,
            unanswered: tally.unanswered,
            failures: tally.seen.clone(),
            short_scans: tally.short_scans,
            latency_ms,
            cost: None,
            generator_cpu_ms: None,
        }
    }

    /// Adds the cost for the replicas, from their counters before and after the run.
    pub fn with_cost(self, before: Option<&Counted>, after: Option<&Counted>) -> Report {
        let cost =
            before.zip(after).and_then(|(before, after)| Cost::between(before, after, self.operations));
        Report { cost, ..self }
    }

    /// Adds the processor time that the load generator took during the run.
    pub(crate) fn with_generator_cpu(self, cpu: Duration) -> Report {
        let each = (self.operations > 0).then(|| cpu.as_secs_f64() * 1000.0 / float(self.operations));
        Report { generator_cpu_ms: each, ..self }
    }

    /// `None` if there were commands, and each got a correct answer.
    pub fn errors(&self) -> Option<Errors> {
        (!self.verified).then(|| errors(self.wrong, self.unanswered, &self.failures))
    }

    /// The report for people.
    pub fn render(&self) -> String {
        let mut lines = vec![
            format!(
                "{}: {} clients, {:.1} s\n{} operations, {:.0} operations/s, every reply verified: {}",
                self.workload,
                self.clients,
                self.seconds,
                self.operations,
                self.operations_per_second,
                match (self.wrong, self.operations, self.unanswered) {
                    (0, 0, _) => "there was none".to_owned(),
                    (0, _, 0) => "yes".to_owned(),
                    (0, _, missing) => format!("yes, but {missing} did not come"),
                    _ => "NO".to_owned(),
                },
            ),
            String::new(),
            format!(
                "{:<16} {:>9} {:>9} {:>9} {:>9} {:>9} {:>9}",
                "latency, ms", "count", "mean", "p50", "p95", "p99", "max"
            ),
        ];
        lines.extend(self.latency_ms.iter().map(|row| {
            format!(
                "{:<16} {:>9} {:>9.2} {:>9.2} {:>9.2} {:>9.2} {:>9.2}",
                row.operation, row.count, row.mean, row.p50, row.p95, row.p99, row.max
            )
        }));
        if self.short_scans > 0 {
            lines.push(format!(
                "\n{} scans gave fewer records than they asked for: the store ended, or the room\nfor a reply.",
                self.short_scans
            ));
        }
        lines.extend(self.cost.iter().flat_map(|cost| [String::new(), cost.render()]));
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_distinct_things_that_went_wrong_are_reported_with_their_counts() {
        let mut tally = Tally::default();
        tally.wrong("a put was answered no".to_owned());
        let mut other = Tally::default();
        other.wrong("a put was answered no".to_owned());
        other.unanswered("no answer in time".to_owned());
        (0..REMEMBERED_MAX).for_each(|n| other.wrong(format!("strange {n}")));
        tally.merge(&other);
        let text = tally.errors().text;
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[0], "certified answers that were not the expected ones: 7; commands without one: 1");
        assert_eq!(lines[1], "  2 x a put was answered no");
        assert_eq!(lines[2], "  1 x no answer in time");
        assert_eq!((lines.len(), lines[6]), (7, "  2 x something else"));
        assert_eq!(Tally::default().errors().text, "nothing was done at all");
    }

    #[test]
    fn only_answers_that_came_count_as_verified_and_only_wrong_ones_are_alarming() {
        let report = |tally: &Tally| Report::new(tally, Duration::from_secs(1), 1, "w", &[]);
        let mut tally = Tally::default();
        tally.unanswered("no answer in time".to_owned());
        let none = report(&tally);
        assert!(none.render().contains("every reply verified: there was none\n"), "{}", none.render());
        assert_eq!(none.errors().unwrap().wrong, 0);
        tally.done(Kind::Read, Duration::from_millis(1));
        let some = report(&tally);
        assert!(
            some.render().contains("every reply verified: yes, but 1 did not come\n"),
            "{}",
            some.render()
        );
        assert_eq!(some.errors().unwrap().wrong, 0);
        tally.wrong("a put was answered no".to_owned());
        let wrong = report(&tally);
        assert!(wrong.render().contains("every reply verified: NO\n"), "{}", wrong.render());
        assert_eq!(wrong.errors().unwrap().wrong, 1);
        let mut clean = Tally::default();
        clean.done(Kind::Read, Duration::from_millis(1));
        assert!(report(&clean).errors().is_none() && report(&clean).render().contains("verified: yes\n"));
    }
}
