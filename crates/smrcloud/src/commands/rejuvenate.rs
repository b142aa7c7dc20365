//! `smrcloud rejuvenate`: replaces every replica of a service.

use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::rejuvenation::{EVERY_MS, Rejuvenation};
use smr_admin::operations::replace;
use smr_text::units::{Kind, Quantity};

use crate::administration::{Administration, Anywhere};
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Rejuvenate {
    /// The service's name.
    service: String,
    /// Have the supervisor replace one replica each time that this has passed, from 1m to 365d. The unit is
    /// required. `never` ends that.
    #[arg(long, value_name = "TIME", value_parser = interval, allow_hyphen_values = true)]
    every: Option<Interval>,
}

/// In milliseconds. `None`: never.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Interval(Option<u64>);

impl Anywhere for Rejuvenate {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        match self.every {
            Some(Interval(every_ms)) => administration.run(&self.service, &Rejuvenation { every_ms }, output),
            None => administration.run(&self.service, &replace::Rejuvenate {}, output),
        }
    }
}

const EVERY: Quantity = Quantity { kind: Kind::Duration, bare: None, range: EVERY_MS, example: "12h" };

fn interval(text: &str) -> Result<Interval, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(Interval(None));
    }
    let every_ms = EVERY.read(text).map_err(|bad| format!("{bad}, or \"never\""))?;
    Ok(Interval(Some(every_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_read_as_people_write_them() {
        let every = |seconds: u64| Ok(Interval(Some(seconds * 1000)));
        for (text, read) in [
            ("1h", every(3600)),
            (" 30 min", every(1800)),
            ("7D", every(604_800)),
            ("5M", every(300)),
            ("1h30m", every(5400)),
        ] {
            assert_eq!(interval(text), read, "{text}");
        }
        assert_eq!(interval("Never"), Ok(Interval(None)));
        for bad in ["", "1", "0h", "30s", "-1h", "366d", "99999999999999999999d"] {
            assert!(interval(bad).is_err(), "{bad}");
        }
    }
}
