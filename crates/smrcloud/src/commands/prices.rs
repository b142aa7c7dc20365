//! `smrcloud prices`: shows or sets the prices of an offer.

use std::process::ExitCode;

use clap::Args;
use smr_offer_state as state;
use smr_text::layout::table;
use ureq::http::Method;

use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Prices {
    /// Three letters, such as EUR.
    #[arg(long)]
    currency: Option<String>,
    /// The price of a core for a month.
    #[arg(long, value_name = "AMOUNT", value_parser = micros)]
    core: Option<u64>,
    /// The price of a GiB of memory for a month.
    #[arg(long, value_name = "AMOUNT", value_parser = micros)]
    memory: Option<u64>,
    /// The price of a GiB of state for a month.
    #[arg(long, value_name = "AMOUNT", value_parser = micros)]
    state: Option<u64>,
}

impl Prices {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        let mut prices: Option<state::Prices> = offer.get("prices")?;
        if self.currency.is_some() || self.core.or(self.memory).or(self.state).is_some() {
            prices = Some(self.applied_to(prices.as_ref())?);
            offer.ask::<()>(&Method::PUT, "prices", &Payload::of(&prices))?;
        }
        output.result(&prices, |it| it.as_ref().map_or("this offer has no prices".to_owned(), words))?;
        Ok(ExitCode::SUCCESS)
    }

    fn applied_to(self, before: Option<&state::Prices>) -> Result<state::Prices, Trouble> {
        let currency = self.currency.or(before.map(|it| it.currency.clone()));
        let currency = currency.ok_or_else(|| Trouble::new("the first prices need --currency"))?;
        Ok(state::Prices {
            currency: currency.trim().to_uppercase(),
            core_micros: self.core.or(before.map(|it| it.core_micros)).unwrap_or(0),
            memory_gib_micros: self.memory.or(before.map(|it| it.memory_gib_micros)).unwrap_or(0),
            state_gib_micros: self.state.or(before.map(|it| it.state_gib_micros)).unwrap_or(0),
        })
    }
}

fn words(prices: &state::Prices) -> String {
    let rows = [
        (prices.core_micros, "a core of each replica"),
        (prices.memory_gib_micros, "a GiB of memory of each replica"),
        (prices.state_gib_micros, "a GiB in the limit of the state"),
    ];
    let rows = rows.map(|(micros, what)| [(micros as f64 / 1e6).to_string(), what.to_owned()]);
    table([&format!("{} a month", prices.currency), "for"], rows)
}

/// A comma before three digits may also separate thousands, so it is refused.
fn micros(text: &str) -> Result<u64, &'static str> {
    let (whole, fraction) = text.trim().split_once(['.', ',']).unwrap_or((text.trim(), ""));
    let is_plain = text.contains(|it: char| it.is_ascii_digit())
        && fraction.len() <= 6
        && !(text.contains(',') && fraction.len() == 3);
    let micros = format!("{whole}{fraction:0<6}").parse().ok().filter(|_| is_plain);
    micros.ok_or("write an amount as 1250.75, with at most six decimals and without its currency")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_has_a_point_or_a_comma_that_is_not_ambiguous() {
        let read = ["12", " 12,50 ", ".5", "0.000001", "1.250"].map(|text| micros(text).unwrap());
        assert_eq!(read, [12_000_000, 12_500_000, 500_000, 1, 1_250_000]);
        for wrong in ["", ".", "1,250", "1.250,00", "-1", "3 EUR", "0.0000001", "1e3", "99999999999999"] {
            assert!(micros(wrong).is_err(), "{wrong}");
        }
    }
}
