//! Times and sizes in words, as precisely as a prediction knows them.

use smr_text::units::MIB;

use crate::cost::{ProgramCost, Source};

pub(super) fn cost_in_words(cost: &ProgramCost) -> String {
    let commands = match cost.source {
        Source::Fuzzing => "fuzzed",
        Source::Commands => "your",
    };
    format!("{commands} commands cost {} under load", milliseconds(cost.demand(None).processor_ms()))
}

pub(super) fn milliseconds(ms: f64) -> String {
    if ms < 995.0 { format!("{} ms", rounded(ms)) } else { format!("{} s", rounded(ms / 1000.0)) }
}

/// Rounded up.
pub(super) fn memory(bytes: u64) -> String {
    if bytes <= 512 * MIB { "512 MiB".to_owned() } else { format!("{} GiB", bytes.div_ceil(1 << 30)) }
}

/// With two significant digits, since no prediction has more.
pub(super) fn rounded(value: f64) -> f64 {
    format!("{value:.1e}").parse().expect("a number")
}
