//! `smrcloud rejuvenate`: replaces every replica of a service.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use smr_cloud::apply::{Renewal, rejuvenate_every};
use smr_wire::ReplicaId;

use super::replace::renew;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Rejuvenate {
    /// The service's name.
    service: String,
    /// Have the supervisor replace one replica each time that this has passed, such as 30m, 12h or 7d.
    /// `never` ends that.
    #[arg(long, value_parser = interval)]
    every: Option<Interval>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Interval {
    Never,
    Every(Duration),
}

#[derive(Serialize)]
struct Planned {
    /// `None`: no more.
    every_ms: Option<u64>,
}

impl Rejuvenate {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        let Some(every) = self.every else {
            let all = (0..record.blueprint.replicas).map(ReplicaId).collect();
            return renew(&service, Renewal::Replicas(all), output);
        };
        let every = match every {
            Interval::Never => None,
            Interval::Every(every) => Some(every),
        };
        services::runtime()?.block_on(rejuvenate_every(&service, every)).map_err(Trouble::new)?;
        let planned =
            Planned { every_ms: every.map(|every| u64::try_from(every.as_millis()).unwrap_or(u64::MAX)) };
        output.result(&planned, |planned| match planned.every_ms {
            Some(_) => format!("the supervisor of {} replaces its replicas in turn", self.service),
            None => format!("the replicas of {} are not replaced in turn any more", self.service),
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

const DAY: u64 = 86_400;

/// A whole number with a unit. At least a minute, because a replacement takes some seconds.
fn interval(text: &str) -> Result<Interval, String> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("never") {
        return Ok(Interval::Never);
    }
    let number = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit = match text[number.len()..].to_ascii_lowercase().as_str() {
        "m" | "min" => 60,
        "h" => 3600,
        "d" => DAY,
        _ => 0,
    };
    let seconds = number.trim().parse::<u64>().ok().and_then(|number| number.checked_mul(unit));
    let seconds = seconds.filter(|seconds| (60..=365 * DAY).contains(seconds));
    let every = seconds.map(|seconds| Interval::Every(Duration::from_secs(seconds)));
    every.ok_or_else(|| {
        "a whole number with its unit is wanted, from 1m to 365d, such as 12h; or never".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_read_as_people_write_them() {
        let every = |seconds| Ok(Interval::Every(Duration::from_secs(seconds)));
        for (text, read) in [("1h", every(3600)), (" 30 min", every(1800)), ("7D", every(604_800))] {
            assert_eq!(interval(text), read, "{text}");
        }
        assert_eq!(interval("Never"), Ok(Interval::Never));
        for bad in ["", "1", "0h", "30s", "-1h", "1h30m", "1.5h", "366d", "99999999999999999999d"] {
            assert!(interval(bad).is_err(), "{bad}");
        }
    }
}
