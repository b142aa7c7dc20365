//! Upgrades a stalled service while it is stopped. Under its earlier rules, a due timer or a repeated command
//! could stall it again before the log has ordered the upgrade.

use std::path::Path;

use smr_crypto::IdentityKey;
use smr_os::files::{FileError, private_dir};
use smr_pack::Pack;
use smr_plan::Blueprint;
use smr_replica::programs::{Begins, Release};
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Order, Upgrade, Version};

use super::RescueError;
use crate::state::builds::{Builds, Program};
use crate::state::programs::Programs;

/// Copies of the current packs with `binary` as their `smrcloud`. They are made in `dir`, and not selected.
pub(super) fn repacked(
    programs: &Programs,
    binary: &Path,
    dir: &Path,
) -> Result<Option<Builds>, RescueError> {
    // Only the log shows which program runs then. Both have the current rules.
    let Some(runs) = programs.runs()?.filter(|runs| runs.staged.is_none()) else { return Ok(None) };
    private_dir(dir)?;
    let repack = |build: &Program| -> Result<Program, RescueError> {
        let (old, new) = (programs.file(build)?, dir.join("program"));
        // A rescue that was killed may have left it.
        let _ = std::fs::remove_file(&new);
        Pack::open(&old)
            .and_then(|pack| pack.repack(binary, &new))
            .map_err(|error| FileError::io(&old, error))?;
        Ok(programs.add(&new)?)
    };
    let mut builds = runs.program.all().map(repack).collect::<Result<Vec<_>, _>>()?;
    Ok(Some(Builds::new(builds.remove(0), builds)))
}

/// Applies the orders that `up` would send for these builds.
pub(super) fn apply(
    system: &mut SystemState,
    builds: &Builds,
    blueprint: &Blueprint,
    genesis: &Genesis,
    administrator: &IdentityKey,
) {
    let (service, digests) = (genesis.service(), Vec::from_iter(builds.digests()));
    Order::from(Upgrade::sign(administrator, service, Version::LATEST)).apply(system, genesis);
    if system.programs.last().is_none_or(|last| last.builds != digests) {
        let release =
            Release::sign(administrator, service, system.programs.next_number(), Begins::AtOnce, digests);
        Order::from(release).apply(system, genesis);
    }
    if blueprint.confirms() {
        system.configurations.confirm_at_once(genesis);
    }
}
