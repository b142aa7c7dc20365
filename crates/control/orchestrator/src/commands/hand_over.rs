//! Packs and fuzzes a described program for another machine, which must not execute it.

use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_os::engine::self_contained;
use smr_os::files::FileError;
use smr_plan::{Atomicity, Blueprint};
use smr_records::error::DeployError;
use smr_records::options::{Consent, DeployOptions};
use smr_records::service::{Home, ServiceDir};

use crate::reconciler::described::{Answer, Described};
use crate::reconciler::fuzzing::losses;

/// The facts about a program that was handed over. Its receiver may be a later release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HandedOver {
    /// Shows whether the program has arrived whole.
    pub sha256: Digest,
    pub is_atomic: bool,
    pub warnings: Vec<String>,
    /// The findings of the fuzzer that refuse a new program. Only the receiver knows whether it is new.
    #[serde(default)]
    pub losses: Vec<String>,
}

impl HandedOver {
    /// Decides whether `service` may get the `program` that has arrived.
    ///
    /// # Errors
    /// It is new to the service, and would lose data.
    pub fn check(&self, service: &ServiceDir, program: &Path, consent: Consent) -> Result<(), DeployError> {
        losses::check(service, program, &self.losses, consent)
    }
}

/// Writes the first build of the program to `to`.
///
/// # Errors
/// The program is missing or does not start, or the fuzzer refuses it.
pub async fn hand_over(
    home: &Home,
    blueprint: &Blueprint,
    options: &DeployOptions,
    scratch: &Path,
    mut to: impl Write,
) -> Result<HandedOver, DeployError> {
    let described =
        Described::packed_in(&scratch.join("packs"), &home.service(&blueprint.name), blueprint, options)
            .await?;
    let Answer { atomicity, mut warnings, .. } = described.ask().await?;
    let fuzzed = described.fuzzed(home.path(), blueprint, options).await?;
    warnings.extend(fuzzed.warnings);
    let losses = fuzzed.losses.into_iter().flat_map(|(_, losses)| losses).collect();
    let file = &described.files()[0];
    let mut copy = || {
        io::copy(&mut self_contained(file)?, &mut to)?;
        to.flush()?;
        Digest::of_stream(self_contained(file)?)
    };
    let sha256 = copy().map_err(|error| FileError::io(file, error))?;
    Ok(HandedOver { sha256, is_atomic: atomicity == Atomicity::Atomic, warnings, losses })
}
