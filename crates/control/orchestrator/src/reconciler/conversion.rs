//! Converts the stores of an earlier release whose executable cannot finish; see [`smr_migrate`].
//!
//! ```text
//!   a quorum of stores --> one state, which the new program computes --> a new store beside each old one
//!     --> the planner selects the new program --> each replica's next start puts its new store in place
//! ```
//!
//! Up to the selection, the old stores are untouched, and a repeat begins again. After it, only the new
//! program starts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use smr_node::backup::Restored;
use smr_node::identity::{Identity, stored_identity};
use smr_node::store::{converted_dir, discard_converted};
use smr_records::builds::Builds;
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::service::remove_tree;
use smr_replica::{Genesis, Snapshot};
use smr_text::replicas::names;
use smr_wire::ReplicaId;

use super::administrator::Administrator;
use crate::salvage::execution::{self, Executable, Log};
use crate::salvage::judgement::{Size, judge};
use crate::salvage::reading::Stores;

impl Administrator<'_> {
    /// Writes the stores with which the stopped replicas continue under `builds`. Stores of the current
    /// format need none.
    pub(super) async fn convert(&self, record: &Record, builds: &Builds) -> Result<(), DeployError> {
        let refused = |why: String| DeployError::Unconverted { name: record.blueprint.name.clone(), why };
        let programs = Programs::of(self.service);
        let is_current = programs.runs()?.is_some_and(|runs| !runs.program.is_outdated());
        let genesis = self.service.genesis().filter(|_| !is_current && record.agents().next().is_none());
        let Some(genesis) = genesis else { return Ok(()) };
        self.discard_converted(record)?;
        let dirs = self.directories(record);
        let stores = Stores::read(self.service, record, dirs, genesis, &BTreeSet::new());
        if !stores.are_outdated() {
            return Ok(());
        }
        let judgement = judge(Size::of(stores.group()), &stores.remains);
        if judgement.is_needed {
            let lost = names(&judgement.lost).unwrap_or_default().to_lowercase();
            let name = &record.blueprint.name;
            return Err(refused(format!("too many stores are lost ({lost}): see `smrcloud rescue {name}`")));
        }
        let program = |index, _| {
            let file = programs.file(builds.of_replica(index)).map_err(|error| error.to_string())?;
            Ok(Executable::Successor(file))
        };
        let log = if self.options.consent.accepts_replay { Log::Accepted } else { Log::Executed };
        let draft = self.service.rescued().join("draft");
        let state = execution::state(program, &stores, &judgement, log, &draft).await;
        remove_tree(&draft)?;
        write_stores(&state.map_err(refused)?.snapshot, &stores.genesis, &stores.directories).map_err(refused)
    }

    /// Deletes the stores of an interrupted conversion. The old program may have run since.
    pub(super) fn discard_converted(&self, record: &Record) -> Result<(), DeployError> {
        Ok(self.directories(record).iter().try_for_each(|dir| discard_converted(dir))?)
    }

    fn directories(&self, record: &Record) -> Vec<PathBuf> {
        record.replicas.iter().enumerate().map(|(index, kept)| self.service.dir_of(index, kept)).collect()
    }
}

/// The keys of the members certify the state. One without keys has to be replaced, as before.
fn write_stores(state: &Snapshot, genesis: &Genesis, dirs: &[PathBuf]) -> Result<(), String> {
    let (system, application) = state.read().map_err(|why| why.to_string())?;
    let (current, mut members) = (system.configurations.current(), BTreeMap::new());
    for (replica, dir) in (0..).map(ReplicaId::at).zip(dirs) {
        if stored_identity(dir).is_some_and(|identity| current.names(replica, &identity)) {
            members.insert(replica, Identity::create_or_open(dir).map_err(|why| why.to_string())?);
        }
    }
    if members.len() < current.group(genesis.service()).checkpoint_votes() {
        return Err("too few members of its last configuration have their keys here".to_owned());
    }
    let restored = Restored::certify(genesis, system, &application, &members);
    members.iter().try_for_each(|(replica, identity)| {
        let dir = converted_dir(&dirs[replica.index()]).map_err(|why| why.to_string())?;
        restored.continue_replica(&dir, *replica, identity).map_err(|why| why.to_string())
    })
}
