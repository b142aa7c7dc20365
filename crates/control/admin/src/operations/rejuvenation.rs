//! `rejuvenate --every`.

use std::ops::RangeInclusive;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_orchestrator::apply::rejuvenate_every;
use smr_text::units::{DAY_MS, MINUTE_MS};

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// At least a minute, because a replacement takes some seconds.
pub const EVERY_MS: RangeInclusive<u64> = MINUTE_MS..=365 * DAY_MS;

/// Set the schedule on which the supervisor replaces the replicas in turn.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rejuvenation {
    /// The time between two replacements. Without it, they stop.
    #[schemars(range(min = *EVERY_MS.start(), max = *EVERY_MS.end()))]
    pub every_ms: Option<u64>,
}

impl Request for Rejuvenation {
    const NAME: &'static str = "rejuvenation";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;
    const HAS_EXACT_SCHEMA: bool = true;

    fn check(&self) -> Result<(), Error> {
        let outside = || Error::arguments("`every_ms` is at least a minute, and at most 365 days");
        self.every_ms.is_none_or(|ms| EVERY_MS.contains(&ms)).then_some(()).ok_or_else(outside)
    }
}

impl Operation for Rejuvenation {
    type Report = ();

    async fn perform(&self, service: &Service<'_>) -> Result<(), Error> {
        if self.every_ms.is_none() && service.record()?.blueprint.wishes.rejuvenation_ms().is_some() {
            let name = service.dir.name();
            return Err(Error::failed(format!("{name} is to survive an intruder, which needs rejuvenation"))
                .with_help(
                    "choose a longer time, or apply a description without \"intruder\" in `survives`",
                ));
        }
        Ok(rejuvenate_every(service.dir, self.every_ms.map(Duration::from_millis), service.provider).await?)
    }

    fn answer(&self, service: &Service<'_>, (): &()) -> Answer {
        let text = match self.every_ms {
            Some(_) => format!("the supervisor of {} replaces its replicas in turn", service.name()),
            None => format!("the replicas of {} are not replaced in turn any more", service.name()),
        };
        Answer::new(self, text)
    }
}
