//! `smrcloud rejuvenate`: replaces every replica of a service.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use smr_cloud::Wish;
use smr_cloud::apply::rejuvenate_every;
use smr_plan::units::{DAY_MS, Kind, MINUTE_MS, Quantity};
use smr_wire::ReplicaId;

use super::replace::fulfil;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Rejuvenate {
    /// The service's name.
    pub(super) service: String,
    /// Have the supervisor replace one replica each time that this has passed, such as 30m, 12h or 7d.
    /// `never` ends that.
    #[arg(long, value_name = "TIME", value_parser = interval, allow_hyphen_values = true)]
    pub(super) every: Option<Interval>,
}

/// `None`: never.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Interval(Option<Duration>);

#[derive(Serialize)]
struct Planned {
    /// `None`: no more.
    every_ms: Option<u64>,
}

impl Rejuvenate {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        let Some(Interval(every)) = self.every else {
            let all = (0..record.blueprint.replicas).map(ReplicaId).collect();
            return fulfil(&service, Wish::Replicas(all), output);
        };
        if every.is_none() && record.blueprint.wishes.rejuvenation_ms().is_some() {
            return Err(Trouble::new(format!(
                "{} is to survive an intruder, which needs rejuvenation",
                self.service
            ))
            .help("choose a longer time, or apply a description without \"intruder\" in `survives`"));
        }
        services::runtime()?
            .block_on(rejuvenate_every(&service, every, &services::places()?))
            .map_err(Trouble::new)?;
        let planned =
            Planned { every_ms: every.map(|every| u64::try_from(every.as_millis()).unwrap_or(u64::MAX)) };
        output.result(&planned, |planned| match planned.every_ms {
            Some(_) => format!("the supervisor of {} replaces its replicas in turn", self.service),
            None => format!("the replicas of {} are not replaced in turn any more", self.service),
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// At least a minute, because a replacement takes some seconds.
const EVERY: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: MINUTE_MS..=365 * DAY_MS, example: "12h" };

fn interval(text: &str) -> Result<Interval, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(Interval(None));
    }
    let every_ms = EVERY.read(text).map_err(|bad| format!("{bad}, or \"never\""))?;
    Ok(Interval(Some(Duration::from_millis(every_ms))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_read_as_people_write_them() {
        let every = |seconds| Ok(Interval(Some(Duration::from_secs(seconds))));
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
