//! `pause`, `resume` and `set-time`: orders that also reach a stalled service.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_recovery::brake::{BrakeError, PauseAction, PauseReport, TimeReport, pause, resume, set_time};
use smr_replica::orders::pause::is_verb;
use smr_text::layout::fitted;
use smr_text::shell::quoted;
use smr_text::time::span;
use smr_text::words::counted;

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Refuse the calls of a verb, and let its timers wait.
///
/// The pause lasts until `resume`, also across restarts and releases. It works while commands hang, and needs
/// the administrator's key.
#[derive(Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Pause {
    /// The first word of the commands; '' stands for all that are no text.
    verb: String,
}

/// End the pause of a verb, or start the timers of a copy.
///
/// It also ends a quarantine. The timers of a restored copy wait until this command.
#[derive(Args, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Resume {
    /// The first word of the commands; '' stands for all that are no text. Without it, all timers start that
    /// have waited since a restore.
    verb: Option<String>,
}

/// Set an agreed time that is ahead back to the clocks.
///
/// Correct the clocks first. Timers that were set since the jump keep their remaining delays, and the others
/// their times. Waiting commands expire, and clients open new sessions.
#[derive(Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SetTime {}

impl Request for Pause {
    const NAME: &'static str = "pause";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Order;

    fn check(&self) -> Result<(), Error> {
        check(&self.verb)
    }

    fn purpose(&self) -> String {
        format!("pause {:?} of", self.verb)
    }
}

impl Operation for Pause {
    type Report = PauseReport;

    async fn perform(&self, service: &Service<'_>) -> Result<PauseReport, Error> {
        pause(service.dir, &service.record()?, PauseAction::Pause, &self.verb).await.map_err(Error::failed)
    }

    fn answer(&self, service: &Service<'_>, report: &PauseReport) -> Answer {
        let (verb, name) = (quoted(&self.verb), service.name());
        Answer::new(report, fitted(&format!("`{verb}` is paused until `smrcloud resume {name} {verb}`")))
    }
}

impl Request for Resume {
    const NAME: &'static str = "resume";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Order;

    fn check(&self) -> Result<(), Error> {
        self.verb.as_deref().map_or(Ok(()), check)
    }

    fn purpose(&self) -> String {
        self.verb.as_ref().map_or("resume the timers of".to_owned(), |verb| format!("resume {verb:?} of"))
    }
}

impl Operation for Resume {
    type Report = PauseReport;

    async fn perform(&self, service: &Service<'_>) -> Result<PauseReport, Error> {
        resume(service.dir, &service.record()?, service.provider, self.verb.as_deref())
            .await
            .map_err(Error::failed)
    }

    fn answer(&self, _: &Service<'_>, report: &PauseReport) -> Answer {
        let count = usize::try_from(report.timers_started).unwrap_or(usize::MAX);
        let started = format!("scheduled again: {} of the restore", counted(count, "timer"));
        let text = match (self.verb.as_deref().map(quoted), report.was_paused, count) {
            (None, _, 0) => "no timer has waited since a restore; to end a pause, name its verb".to_owned(),
            (Some(verb), true, 0) => format!("`{verb}` runs again"),
            (Some(verb), true, _) => format!("`{verb}` runs again; {started}"),
            (Some(verb), false, 0) => format!("`{verb}` was neither paused nor in quarantine"),
            _ => started,
        };
        Answer::new(report, fitted(&text))
    }
}

impl Request for SetTime {
    const NAME: &'static str = "set-time";
    const ID: &'static str = "set_time";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Order;
}

impl Operation for SetTime {
    type Report = TimeReport;

    async fn perform(&self, service: &Service<'_>) -> Result<TimeReport, Error> {
        set_time(service.dir, &service.record()?).await.map_err(Error::failed)
    }

    fn answer(&self, _: &Service<'_>, report: &TimeReport) -> Answer {
        let text = match report.set_back_ms {
            0 => "the agreed time is not ahead of the clocks, and stays".to_owned(),
            ms => format!("the agreed time is set back by {}", span(ms)),
        };
        Answer::new(report, text)
    }
}

fn check(verb: &str) -> Result<(), Error> {
    is_verb(verb).then_some(()).ok_or_else(|| Error::arguments(BrakeError::NoVerb(verb.to_owned())))
}
