//! The result of a file of commands: rates, latencies, refusals and faults, for each verb and in all.

use std::time::Duration;

use serde::Serialize;
use smr_client::Failure;
use smr_text::untrusted::one_line;
use smr_text::words::{WIDTH, wrap};

use crate::chance::float;
use crate::cost::{Cost, Counted};
use crate::histogram::Histogram;
use crate::load::reason;

/// Width of the column of verbs. A longer verb has a line of its own.
const VERB_COLUMNS: usize = 13;

/// The end of one call. Each text is the reason, for people.
pub(super) enum Outcome {
    Done,
    /// The application answered `error: `, or the service did not execute the command.
    Refused(String),
    Fault(String),
    Unanswered(String),
}

impl Outcome {
    pub(super) fn of(called: Result<Result<Vec<u8>, Failure>, String>) -> Outcome {
        match called {
            Ok(Ok(reply)) if smr_wire::client::is_error(&reply) => {
                Outcome::Refused(one_line(&String::from_utf8_lossy(&reply)))
            }
            Ok(Ok(_)) => Outcome::Done,
            Ok(Err(Failure::Fault(why))) => Outcome::Fault(one_line(&why)),
            Ok(Err(failure @ (Failure::Refused(_) | Failure::Forbidden { .. } | Failure::Expired))) => {
                Outcome::Refused(failure.to_string())
            }
            Ok(Err(failure)) => Outcome::Unanswered(reason(&failure)),
            Err(why) => Outcome::Unanswered(why),
        }
    }
}

/// The calls of one verb, or of all.
#[derive(Clone, Default)]
pub(super) struct VerbTally {
    /// Of all calls with an answer.
    took: Histogram,
    problems: Problems,
}

#[derive(Clone, Default, Debug, Serialize)]
struct Problems {
    refusals: u64,
    faults: u64,
    unanswered: u64,
    first_refusal: Option<String>,
    first_fault: Option<String>,
    first_unanswered: Option<String>,
}

impl VerbTally {
    pub(super) fn add(&mut self, outcome: Outcome, took: Duration) {
        if !matches!(outcome, Outcome::Unanswered(_)) {
            self.took.record(took);
        }
        let problems = &mut self.problems;
        let (count, first, why) = match outcome {
            Outcome::Done => return,
            Outcome::Refused(why) => (&mut problems.refusals, &mut problems.first_refusal, why),
            Outcome::Fault(why) => (&mut problems.faults, &mut problems.first_fault, why),
            Outcome::Unanswered(why) => (&mut problems.unanswered, &mut problems.first_unanswered, why),
        };
        *count += 1;
        first.get_or_insert(why);
    }

    fn merged(mut self, other: &VerbTally) -> VerbTally {
        self.took.merge(&other.took);
        let (own, other) = (self.problems, other.problems.clone());
        self.problems = Problems {
            refusals: own.refusals + other.refusals,
            faults: own.faults + other.faults,
            unanswered: own.unanswered + other.unanswered,
            first_refusal: own.first_refusal.or(other.first_refusal),
            first_fault: own.first_fault.or(other.first_fault),
            first_unanswered: own.first_unanswered.or(other.first_unanswered),
        };
        self
    }
}

/// The result of a measurement with a file of commands.
#[derive(Debug, Serialize)]
pub struct CommandReport {
    commands: String,
    clients: usize,
    seconds: f64,
    #[serde(flatten)]
    all: Figures,
    verbs: Vec<Verb>,
    /// `None` if the replicas could not be asked.
    cost: Option<Cost>,
    /// Processor time of the load generator for one operation.
    generator_cpu_ms: Option<f64>,
}

#[derive(Debug, Serialize)]
struct Verb {
    verb: String,
    #[serde(flatten)]
    figures: Figures,
}

/// The latencies are `None` without operations.
#[derive(Debug, Serialize)]
struct Figures {
    /// Commands with an answer, including refusals and faults.
    operations: u64,
    operations_per_second: f64,
    mean_ms: Option<f64>,
    p50_ms: Option<f64>,
    p95_ms: Option<f64>,
    p99_ms: Option<f64>,
    max_ms: Option<f64>,
    #[serde(flatten)]
    problems: Problems,
}

impl CommandReport {
    pub(super) fn new(
        name: &str,
        clients: usize,
        took: Duration,
        verbs: Vec<(String, VerbTally)>,
    ) -> CommandReport {
        let seconds = took.as_secs_f64();
        let all = verbs.iter().fold(VerbTally::default(), |all, (_, tally)| all.merged(tally));
        let verb = |(verb, tally)| Verb { verb, figures: Figures::of(tally, seconds) };
        CommandReport {
            commands: name.to_owned(),
            clients,
            seconds,
            all: Figures::of(all, seconds),
            verbs: verbs.into_iter().map(verb).collect(),
            cost: None,
            generator_cpu_ms: None,
        }
    }

    /// Adds the cost for the replicas, from their counters before and after the run.
    pub fn with_cost(self, before: Option<&Counted>, after: Option<&Counted>) -> CommandReport {
        let operations = self.all.operations;
        let cost = before.zip(after).and_then(|(before, after)| Cost::between(before, after, operations));
        CommandReport { cost, ..self }
    }

    /// Adds the processor time that the load generator took during the run.
    pub(super) fn with_generator_cpu(self, cpu: Duration) -> CommandReport {
        let operations = self.all.operations;
        let each = (operations > 0).then(|| cpu.as_secs_f64() * 1000.0 / float(operations));
        CommandReport { generator_cpu_ms: each, ..self }
    }

    /// Commands with an answer.
    pub fn operations(&self) -> u64 {
        self.all.operations
    }

    /// The rate of [`CommandReport::operations`].
    pub fn operations_per_second(&self) -> f64 {
        self.all.operations_per_second
    }

    /// `None` without operations.
    pub fn median_ms(&self) -> Option<f64> {
        self.all.p50_ms
    }

    /// The reason why the run has failed: a fault, a missing answer, or nothing but refusals.
    pub fn failure(&self) -> Option<String> {
        let Problems { refusals, faults, unanswered, .. } = self.all.problems;
        if faults + unanswered > 0 {
            return Some(format!(
                "commands with a fault: {faults}; commands without an answer: {unanswered}"
            ));
        }
        (refusals == self.all.operations).then(|| "every command was refused".to_owned())
    }

    /// Lines with the first refusal, fault and missing answer of each verb.
    pub fn reasons(&self) -> Vec<String> {
        self.verbs.iter().flat_map(Verb::reasons).collect()
    }

    /// The report for people.
    pub fn render(&self) -> String {
        let CommandReport { commands, clients, seconds, all, .. } = self;
        let mut lines = vec![
            format!("{commands}: {clients} clients, {seconds:.1} s"),
            format!("{} operations, {:.0} operations/s\n", all.operations, all.operations_per_second),
            row("verb", ["count", "per s", "refused", "faults", "p50 ms", "p95 ms", "p99 ms", "max ms"]),
        ];
        lines.extend(self.verbs.iter().map(|Verb { verb, figures }| figures.row(verb)));
        lines.push(all.row("(all)"));
        let reasons = self.reasons();
        lines.extend((!reasons.is_empty()).then(|| format!("\n{}", reasons.join("\n"))));
        lines.extend(self.cost.iter().map(|cost| format!("\n{}", cost.render())));
        lines.join("\n")
    }
}

impl Verb {
    fn reasons(&self) -> Vec<String> {
        let problems = &self.figures.problems;
        let kinds = [
            ("refusal", &problems.first_refusal),
            ("fault", &problems.first_fault),
            ("missing answer", &problems.first_unanswered),
        ];
        let line = |(kind, why): (_, &Option<String>)| {
            why.as_ref().map(|why| format!("first {kind} of `{}`: {why}", self.verb))
        };
        kinds.into_iter().filter_map(line).flat_map(|line| wrap(&line, WIDTH)).collect()
    }
}

impl Figures {
    fn of(VerbTally { took, problems }: VerbTally, seconds: f64) -> Figures {
        let operations = took.count();
        let known = |ms: f64| (operations > 0).then_some(ms);
        Figures {
            operations,
            operations_per_second: float(operations) / seconds.max(1e-9),
            mean_ms: known(took.mean_ms()),
            p50_ms: known(took.percentile_ms(50)),
            p95_ms: known(took.percentile_ms(95)),
            p99_ms: known(took.percentile_ms(99)),
            max_ms: known(took.max_ms()),
            problems,
        }
    }

    fn row(&self, verb: &str) -> String {
        let ms = |ms: Option<f64>| match ms {
            None => "-".to_owned(),
            Some(ms) if ms < 1000.0 => format!("{ms:.2}"),
            Some(ms) => format!("{ms:.0}"),
        };
        let [count, refusals, faults] =
            [self.operations, self.problems.refusals, self.problems.faults].map(|count| count.to_string());
        let [p50, p95, p99, max] = [self.p50_ms, self.p95_ms, self.p99_ms, self.max_ms].map(ms);
        let rate = format!("{:.0}", self.operations_per_second);
        row(verb, [&count, &rate, &refusals, &faults, &p50, &p95, &p99, &max].map(String::as_str))
    }
}

fn row(verb: &str, [count, rate, refusals, faults, p50, p95, p99, max]: [&str; 8]) -> String {
    let figures =
        format!("{count:>9} {rate:>7} {refusals:>8} {faults:>7} {p50:>7} {p95:>7} {p99:>7} {max:>7}");
    if verb.chars().count() > VERB_COLUMNS {
        return format!("{verb}\n{:VERB_COLUMNS$} {figures}", "");
    }
    format!("{verb:<VERB_COLUMNS$} {figures}")
}

#[cfg(test)]
mod tests {
    use super::*;

    type Calls = Vec<Result<Vec<u8>, Failure>>;

    /// A report of two seconds, in which each call took 4 ms.
    fn report(verbs: Vec<(&str, Calls)>) -> CommandReport {
        let tally = |(verb, calls): (&str, Vec<_>)| {
            let mut tally = VerbTally::default();
            calls.into_iter().for_each(|call| tally.add(Outcome::of(Ok(call)), Duration::from_millis(4)));
            (verb.to_owned(), tally)
        };
        CommandReport::new("load.txt", 2, Duration::from_secs(2), verbs.into_iter().map(tally).collect())
    }

    #[test]
    fn each_verb_and_all_have_their_counts_and_first_reasons() {
        let refused = |why: &str| Ok(format!("error: {why}").into_bytes());
        let report = report(vec![
            ("book", vec![Ok(b"ok".to_vec()), refused("taken"), refused("late"), Ok(b"errors".to_vec())]),
            ("cancel-everything", vec![Err(Failure::Fault("it panicked".into())), Err(Failure::Expired)]),
            ("queue", vec![Err(Failure::Closed)]),
        ]);
        let text = report.render();
        assert!(text.lines().all(|line| line.len() <= WIDTH), "{text}");
        let counts = |line: &str| line.split_whitespace().take(5).collect::<Vec<_>>().join(" ");
        let lines: Vec<String> = text.lines().map(counts).collect();
        assert_eq!(lines[4..6], ["book 4 2 2 0", "cancel-everything"]);
        assert!(lines[6].starts_with("2 1 1 1 "), "{text}");
        assert_eq!(lines[7..9], ["queue 0 0 0 0", "(all) 6 3 3 1"]);
        assert!(text.contains("first refusal of `book`: error: taken\n"), "{text}");
        assert_eq!(report.failure().unwrap(), "commands with a fault: 1; commands without an answer: 1");
    }

    #[test]
    fn refusals_fail_a_run_only_if_no_command_succeeded() {
        let failure = |last: &[u8]| {
            report(vec![("book", vec![Ok(b"error: no".to_vec()), Ok(last.to_vec())])]).failure()
        };
        assert_eq!(failure(b"ok"), None);
        assert_eq!(failure(b"error: no").unwrap(), "every command was refused");
    }
}
