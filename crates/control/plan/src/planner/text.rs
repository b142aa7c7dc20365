//! A prediction as text: on one screen, and with all details.

use smr_predict::Estimate;
use smr_text::numbers::whole;
use smr_text::words::{WIDTH, counted, enumeration, percent, wrap};

use super::amounts::{cost_in_words, memory, milliseconds, rounded};
use super::forecast::round_ppb;
use super::prediction::{Cause, Outage, Prediction, RunnerUp};
use crate::blueprint::{Blueprint, first_part, hang};
use crate::wishes::{BILLION, Hazard};

/// Columns of the labels, with their margins.
const INDENT: usize = 16;

/// Choices that the summary repeats, if the blueprint has them.
const REPEATED: [&str; 3] = ["clients", "backups", "rejuvenation"];

type Row = (&'static str, String);

impl Prediction {
    /// The choice, and all that a customer needs to judge it. No newline at the end.
    #[must_use]
    pub fn summary(&self, blueprint: &Blueprint) -> String {
        let mut rows = vec![("choice", self.choice(blueprint))];
        rows.extend(self.figures());
        let repeated = blueprint.choices.iter().filter(|choice| REPEATED.contains(&choice.what.as_str()));
        let repeated: Vec<String> =
            repeated.map(|choice| format!("{}: {}", choice.what, choice.value)).collect();
        rows.push(("also", repeated.join("; ")));
        rows.push(("most outage", self.largest_cause()));
        let brief = |other: &RunnerUp| format!("{} {}", title(other), other.because);
        rows.extend(
            self.runners_up
                .iter()
                .take(2)
                .map(brief)
                .reduce(|a, b| a + "; " + &b)
                .map(|text| ("runners-up", text)),
        );
        rows.push(self.further_machines());
        rows.extend(self.measured_row());
        rows.push(("assumed", self.assumptions.iter().map(|it| it.what).collect::<Vec<_>>().join(", ")));
        rows.extend(blueprint.warnings.iter().map(|warning| ("warning", first_part(warning))));
        format!("{}\n\n{}", wrap(&blueprint.headline(), WIDTH).join("\n"), table(&rows))
    }

    /// The whole prediction. No newline at the end.
    #[must_use]
    pub fn details(&self) -> String {
        let mut rows = vec![("survives", format!("{}, one at a time", Hazard::in_words(&self.survives)))];
        rows.extend(self.figures());
        let clients = self
            .latency_by_clients_ms
            .iter()
            .map(|(name, ms)| format!("{} from {name}", milliseconds(ms.expected)));
        let after = format!(
            "up to {} once another replica is the primary",
            milliseconds(self.latency_after_failover_ms)
        );
        rows.push(("medians", clients.chain([after]).collect::<Vec<_>>().join("; ")));
        rows.extend(self.cost.iter().flat_map(|cost| &cost.verbs).map(|(name, verb)| {
            let (time, reads) = (
                milliseconds(verb.processor_ns as f64 / 1e6),
                if verb.reads_only { " and only reads" } else { "" },
            );
            let rate = rounded(self.throughput_by_verb_per_s[name].expected);
            ("verb", format!("`{name}` costs {time}{reads}; {rate}/s without other verbs"))
        }));
        rows.push(("each replica", format!("needs {}", self.size())));
        let causes =
            self.outage.iter().map(|it| format!("{} by {}", minutes(it.minutes_per_year), cause(it)));
        rows.push(("outage a year", enumeration(&causes.collect::<Vec<_>>())));
        rows.extend(self.runners_up.iter().map(|other| {
            let (outage, median) = (minutes(other.outage_minutes_per_year), milliseconds(other.latency_ms));
            (
                "runner-up",
                format!("{} {}: {outage} of outage a year, answers in {median}", title(other), other.because),
            )
        }));
        rows.push(self.further_machines());
        rows.extend(self.measured_row());
        rows.extend(self.assumptions.iter().map(|it| ("assumed", it.text.clone())));
        format!("Predicted, with ranges in brackets:\n\n{}", table(&rows))
    }

    /// The measured cost of the program and its consequences, in one sentence.
    #[must_use]
    pub fn of_cost(&self) -> Option<String> {
        let rate = ranged(self.throughput_per_s, &|per_s| format!("{}/s", rounded(per_s)));
        Some(format!("{}, so the plan predicts {rate}", cost_in_words(self.cost.as_ref()?)))
    }

    fn choice(&self, blueprint: &Blueprint) -> String {
        let mut places: Vec<String> = blueprint.spread.iter().map(ToString::to_string).collect();
        places
            .first_mut()
            .filter(|_| blueprint.faults > 0)
            .into_iter()
            .for_each(|first| *first += " (first primary)");
        let at = if places.is_empty() {
            "on this machine".to_owned()
        } else {
            format!("at {}", places.join(", "))
        };
        let price = self.price.map(|price| format!("; {price} a month")).unwrap_or_default();
        format!(
            "{}, f = {}, {at}; each replica needs {}{price}",
            blueprint.protocol,
            blueprint.faults,
            self.size()
        )
    }

    fn size(&self) -> String {
        format!(
            "{} core{} and {}",
            self.cores,
            if (self.cores - 1.0).abs() < 0.01 { "" } else { "s" },
            memory(self.memory_bytes)
        )
    }

    fn figures(&self) -> Vec<Row> {
        let rate = |per_s| format!("{}/s", rounded(per_s));
        let later = Some(self.latency_after_failover_ms).filter(|ms| *ms > self.latency_ms.high);
        let later =
            later.map(|ms| format!("; up to {} with another primary", milliseconds(ms))).unwrap_or_default();
        let mut rows = vec![
            ("availability", ranged(self.availability, &share)),
            ("answers in", format!("{}, the median{later}", ranged(self.latency_ms, &milliseconds))),
            ("throughput", format!("{}; plan for half", ranged(self.throughput_per_s, &rate))),
        ];
        rows.extend(
            self.failover_ms.map(|ms| ("back in", format!("{} after a failure", ranged(ms, &milliseconds)))),
        );
        rows
    }

    fn largest_cause(&self) -> String {
        let all: f64 = self.outage.iter().map(|it| it.minutes_per_year).sum();
        format!(
            "{}: {} of {} a year",
            cause(&self.outage[0]),
            minutes(self.outage[0].minutes_per_year),
            minutes(all)
        )
    }

    fn further_machines(&self) -> Row {
        match (&self.machines_to_rent, &self.one_more_machine) {
            (Some(rent), _) => ("to rent", format!("{}; name each in a [[place]]", rent.in_words())),
            (None, Some(more)) => {
                let also = Some(&more.also_survives).filter(|also| !also.is_empty());
                let also = also
                    .map(|also| format!(", and it survives {}", Hazard::in_words(also)))
                    .unwrap_or_default();
                let outage = minutes(more.outage_minutes_per_year);
                ("one more", format!("machine {} leaves {outage} of outage{also}", more.location))
            }
            (None, None) => ("one more", "machine would buy little".to_owned()),
        }
    }

    fn measured_row(&self) -> Option<Row> {
        (!self.measured.is_empty()).then(|| ("measured", self.measured.join(", ")))
    }
}

fn table(rows: &[Row]) -> String {
    let mut lines = Vec::new();
    for (label, text) in rows {
        hang(&format!("  {label:width$}", width = INDENT - 2), INDENT, text, &mut lines);
    }
    lines.join("\n")
}

fn title(other: &RunnerUp) -> String {
    format!("{} with {}", other.protocol, counted(other.replicas, "replica"))
}

fn cause(outage: &Outage) -> &'static str {
    match outage.cause {
        Cause::Machines => "failed machines",
        Cause::Zones => "lost zones",
        Cause::Regions => "lost regions",
        Cause::Failovers => "failovers",
        Cause::Changes => "releases and replacements",
    }
}

fn ranged(estimate: Estimate, show: &dyn Fn(f64) -> String) -> String {
    format!("{} ({} to {})", show(estimate.expected), show(estimate.low), show(estimate.high))
}

fn share(availability: f64) -> String {
    percent(round_ppb(u32::try_from(whole(availability * f64::from(BILLION))).unwrap_or(BILLION)))
}

fn minutes(minutes: f64) -> String {
    match minutes {
        ..1.0 => format!("{:.0} s", 60.0 * minutes.max(0.0)),
        ..600.0 => format!("{} min", rounded(minutes)),
        _ => format!("{} h", rounded(minutes / 60.0)),
    }
}
