//! Finds out whether a program is atomic, for the warnings of `plan`, `up` and `apply`.

use std::path::Path;

use smr_orchestrator::health;
use smr_orchestrator::scheduler::{described_atomicity, running_atomicity};
use smr_plan::{Application, Atomicity, Blueprint, ServiceName};
use smr_records::error::DeployError;
use smr_text::untrusted::one_line;

use crate::input::directory_of;
use crate::output::Trouble;
use crate::services;

/// With the warning of an own `snapshot`.
type Answer = (Atomicity, Option<String>);

/// Asks the program that a description names. The inner error is a warning: the program may not be built yet.
pub(super) fn described(
    blueprint: &Blueprint,
    description: &Path,
) -> Result<Result<Answer, String>, Trouble> {
    if let Application::Builtin(_) = blueprint.application {
        return Ok(Ok((Atomicity::NotAtomic, None)));
    }
    let unknown =
        |why: String| Ok(Err(format!("It is unknown whether the program is atomic: {}", one_line(&why))));
    let (Ok(home), Ok(scratch)) = (services::home(), smr_records::privacy::private_temporary().tempdir())
    else {
        return unknown("it needs a home directory and a temporary one to start.".to_owned());
    };
    let options = services::options(directory_of(description))?;
    match services::runtime()?.block_on(described_atomicity(&home, blueprint, &options, scratch.path())) {
        Ok(program) => Ok(Ok(program)),
        Err(error @ DeployError::AtomicWithOwnSnapshot { .. }) => Err(Trouble::new(error)),
        Err(error) => unknown(error.to_string()),
    }
}

/// Whether the program of a service is atomic. `None` if too few replicas answer.
pub(super) async fn running(name: &ServiceName) -> Option<Atomicity> {
    let (dir, record) = services::service(name.as_str()).ok()?;
    running_atomicity(&health(&dir, &record, &services::places().ok()?, services::ASK_TIMEOUT).await.ok()?)
}
