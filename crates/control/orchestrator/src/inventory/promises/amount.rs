//! A promised or measured figure with its unit.

use std::fmt;

use serde::Serialize;
use smr_plan::wishes::BILLION;
use smr_text::time::span;
use smr_text::units::{Kind, MINUTE_MS};
use smr_text::words::percent;

/// It is displayed rounded, and serialized in its base unit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(into = "f64")]
pub enum Amount {
    Flag(bool),
    Ppb(u32),
    Us(u64),
    Ms(u64),
    PerS(u64),
    Bytes(u64),
}

impl Amount {
    /// As a description has it.
    pub fn exact(self) -> String {
        match self {
            Amount::Flag(flag) => if flag { "yes" } else { "no" }.to_owned(),
            Amount::Ppb(ppb) => percent(ppb),
            Amount::Us(us) => Kind::ShortDuration.show(us),
            Amount::Ms(ms) => Kind::Duration.show(ms),
            Amount::PerS(per_s) => format!("{per_s}/s"),
            Amount::Bytes(bytes) => Kind::Size.show(bytes),
        }
    }
}

/// A ratio, seconds, commands a second, or bytes.
impl From<Amount> for f64 {
    fn from(amount: Amount) -> f64 {
        match amount {
            Amount::Flag(flag) => flag.into(),
            Amount::Ppb(ppb) => f64::from(ppb) / f64::from(BILLION),
            Amount::Us(us) => us as f64 / 1e6,
            Amount::Ms(ms) => ms as f64 / 1e3,
            Amount::PerS(count) | Amount::Bytes(count) => count as f64,
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match *self {
            Amount::Flag(_) | Amount::PerS(_) => self.exact(),
            Amount::Ppb(ppb) => {
                // Two digits after the nines.
                let step = 10_u32.pow(BILLION.saturating_sub(ppb).max(10).ilog10() - 1);
                percent(ppb / step * step)
            }
            Amount::Us(us) => scaled(us, &["us", "ms", "s"]),
            Amount::Ms(ms) if ms == 0 || ms >= 10 * MINUTE_MS => span(ms),
            Amount::Ms(ms) => scaled(ms, &["ms", "s"]),
            Amount::Bytes(bytes) => scaled(bytes, &["B", "kB", "MB", "GB", "TB"]),
        })
    }
}

/// With at most one decimal. Each unit is a thousand times the one before it.
fn scaled(value: u64, units: &[&str]) -> String {
    let sizes = units.iter().zip((0..5).map(|power| 1000_u64.pow(power)));
    let (unit, size) = sizes.take_while(|(_, size)| *size <= value).last().unwrap_or((&units[0], 1));
    format!("{} {unit}", format!("{:.1}", value as f64 / size as f64).trim_end_matches(".0"))
}

#[cfg(test)]
mod tests {
    use super::Amount::*;

    #[test]
    fn a_measurement_is_rounded_but_never_up_to_the_whole() {
        let amounts = [Ppb(993_333_333), Ppb(999_999_614), Ppb(1_000_000_000), Us(1260), Ms(2000), Bytes(0)];
        let shown = amounts.map(|amount| amount.to_string());
        assert_eq!(shown, ["99.33 %", "99.999961 %", "100 %", "1.3 ms", "2 s", "0 B"]);
        assert_eq!(serde_json::json!([Flag(true), Us(1500), Ms(1500)]).to_string(), "[1.0,0.0015,1.5]");
    }
}
