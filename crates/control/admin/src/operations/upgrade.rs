//! Gives a service the `smrcloud` of its administrator.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_orchestrator::releases::{current_programs, is_staged};
use smr_pack::Pack;
use smr_plan::{Application, Durability};
use smr_records::options::{DeployOptions, ProgramSource};
use smr_sdk_host::OUTDATED_SDK;

use super::apply::Apply;
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

const WAITS: &str = "it stays on its old smrcloud until its owner releases it again.";

/// Gives the replicas and their agents the smrcloud of the leading server. The application, its packages and
/// the number of its release stay.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "result", content = "reason", rename_all = "snake_case")]
pub enum Upgraded {
    Upgraded,
    /// Its replicas had this `smrcloud` already.
    Current,
    Skipped(String),
}

impl Upgraded {
    #[must_use]
    pub fn words(&self) -> String {
        match self {
            Upgraded::Upgraded => "is upgraded".to_owned(),
            Upgraded::Current => "is up to date".to_owned(),
            Upgraded::Skipped(why) => format!("is skipped: {why}"),
        }
    }
}

impl Request for Upgrade {
    const NAME: &'static str = "upgrade";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;
}

impl Operation for Upgrade {
    type Report = Upgraded;

    async fn perform(&self, service: &Service<'_>) -> Result<Upgraded, Error> {
        let (record, before) = (service.record()?, current_programs(service.dir)?);
        let (blueprint, skipped) =
            (record.wanted_blueprint(), |why: &str| Ok(Upgraded::Skipped(why.to_owned())));
        let program = match blueprint.application {
            _ if blueprint.durability == Durability::Memory => return skipped("its state is in memory only"),
            _ if record.change.is_some() => return skipped("a change of its members is unfinished"),
            Application::Program(_) => return skipped("a Rust program contains its own replica"),
            Application::Builtin(_) => ProgramSource::Described,
            Application::Command(_) | Application::Image(_) => ProgramSource::Upgraded(before.clone()),
        };
        let in_pack = |file: &PathBuf| Pack::open(file).ok()?.removed_mode();
        if let Some(mode) = blueprint.removed_mode().or_else(|| before.iter().find_map(in_pack)) {
            return skipped(&format!("{WAITS} {mode}"));
        }
        // The replicas may run the staged application, and the upgrade would bring the previous one back.
        if service.follower.memo().is_none() && is_staged(service.dir)? {
            return Err(Error::failed("its last release is unfinished; its owner completes it with `up`"));
        }
        service.note(&"begun").await;
        let options = &DeployOptions { program, may_run: true, ..service.options.clone() };
        let deployed =
            Apply { blueprint, allows_less: true }.perform(&Service { options, ..*service }).await?;
        match &deployed.shortfalls()[..] {
            [] if current_programs(service.dir)? == before => Ok(Upgraded::Current),
            [] => Ok(Upgraded::Upgraded),
            [why] if why.contains(OUTDATED_SDK) => {
                skipped(&format!("{WAITS} Its SDK is too old: install the current one, and release again"))
            }
            shortfalls => Err(Error::failed(shortfalls.join("\n"))),
        }
    }

    fn answer(&self, service: &Service<'_>, upgraded: &Upgraded) -> Answer {
        service.answer(upgraded, &format!("{} {}", service.name(), upgraded.words()))
    }
}
