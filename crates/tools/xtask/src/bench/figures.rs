//! The result of a round, and medians and ratios of rounds.

use serde::{Deserialize, Serialize};

use super::numbers::number;

/// The result of a round. A peer's program prints it as JSON.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Figures {
    pub(super) operations_per_second: f64,
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
    pub(super) max_ms: Option<f64>,
    /// Processor time of all replicas for one operation.
    pub(super) cpu_ms: f64,
    pub(super) generator_cpu_ms: Option<f64>,
    pub(super) messages: Option<f64>,
    pub(super) bytes: Option<f64>,
    /// The most resident memory that any one replica has had since its start.
    pub(super) peak_mib: Option<f64>,
}

impl Figures {
    /// The heads of [`Figures::cells`].
    pub(super) const HEADS: [&str; 6] =
        ["writes/s", "p50, ms", "p99, ms", "replicas, ms", "generator, ms", "memory, MiB"];

    /// The medians of the figures that every system has. The rate also has its range.
    pub(super) fn cells(rounds: &[Figures]) -> Vec<String> {
        let median = Figures::median(rounds);
        let rates = || rounds.iter().map(|round| round.operations_per_second);
        let [lowest, highest] = [rates().reduce(f64::min), rates().reduce(f64::max)].map(number);
        let rate = format!("{} ({lowest} to {highest})", number(median.operations_per_second));
        let always = [median.p50_ms, median.p99_ms, median.cpu_ms].map(Some);
        let others = always.into_iter().chain([median.generator_cpu_ms, median.peak_mib]).map(number);
        std::iter::once(rate).chain(others).collect()
    }

    pub(super) fn median(rounds: &[Figures]) -> Figures {
        Figures::join(rounds, median)
    }

    pub(super) fn ratio_to(self, theirs: Figures) -> Figures {
        Figures::join(&[self, theirs], |pair| pair[0] / pair[1])
    }

    /// Joins the values of each figure. A figure is absent if any round lacks it.
    fn join(rounds: &[Figures], join: fn(Vec<f64>) -> f64) -> Figures {
        let always = |figure: fn(&Figures) -> f64| join(rounds.iter().map(figure).collect());
        let optional =
            |figure: fn(&Figures) -> Option<f64>| rounds.iter().map(figure).collect::<Option<_>>().map(join);
        Figures {
            operations_per_second: always(|round| round.operations_per_second),
            p50_ms: always(|round| round.p50_ms),
            p99_ms: always(|round| round.p99_ms),
            max_ms: optional(|round| round.max_ms),
            cpu_ms: always(|round| round.cpu_ms),
            generator_cpu_ms: optional(|round| round.generator_cpu_ms),
            messages: optional(|round| round.messages),
            bytes: optional(|round| round.bytes),
            peak_mib: optional(|round| round.peak_mib),
        }
    }
}

pub(super) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[(values.len() - 1) / 2].midpoint(values[values.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_figure_has_its_own_median() {
        let round = |p50_ms, cpu_ms| Figures { p50_ms, cpu_ms, ..Figures::default() };
        let rounds = [round(1.0, 5.0), round(9.0, 7.0), round(2.0, 8.0)];
        assert_eq!(Figures::median(&rounds), round(2.0, 7.0));
        assert_eq!(Figures::median(&rounds[..2]), round(5.0, 6.0));
    }

    #[test]
    fn a_peer_needs_to_print_only_four_figures() {
        let printed = r#"{"operations_per_second":10,"p50_ms":1,"p99_ms":2,"cpu_ms":3}"#;
        let theirs: Figures = serde_json::from_str(printed).unwrap();
        let ours = Figures { operations_per_second: 25.0, peak_mib: Some(9.0), ..theirs };
        assert_eq!(
            Figures::cells(&[ours.ratio_to(theirs)]),
            ["2.50 (2.50 to 2.50)", "1.00", "1.00", "1.00", "", ""]
        );
    }

    #[test]
    fn a_rate_has_the_range_of_its_rounds() {
        let round = |operations_per_second| Figures { operations_per_second, ..Figures::default() };
        assert_eq!(Figures::cells(&[1200.0, 900.0, 1000.0].map(round))[0], "1,000 (900 to 1,200)");
    }
}
