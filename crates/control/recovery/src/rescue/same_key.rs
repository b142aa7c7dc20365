//! Continues a service under its key: the members that still have their keys, and new ones in the places of
//! the others, begin with the state that the administrator has found.
//!
//! The keys of all members certify the first state, so the directories of all are made on this machine.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use smr_crypto::IdentityKey;
use smr_node::backup::Restored;
use smr_node::identity::{fresh_seed, stored_identity};
use smr_node::{Identity, Public, administrator, clock, members};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::Blueprint;
use smr_records::blueprint::counts_on_tpms;
use smr_records::builds::Builds;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_records::{placement, programs};
use smr_replica::rescue::with_members;
use smr_replica::restore::{after_unused_slots, name_builds};
use smr_replica::{Genesis, Membership, Reconfiguration, Snapshot};
use smr_wire::ReplicaId;

use super::RescueError;
use super::fetching::Directories;
use crate::restore::give_rights;
use crate::rotated_key::{self, AdministratorKey};

/// Why a service cannot continue under its key. `None` if it can.
pub(super) fn obstacle(
    directories: &Directories,
    record: &Record,
    genesis: &Genesis,
    state: &Snapshot,
    keys: impl IntoIterator<Item = ReplicaId>,
) -> Option<String> {
    let Ok((system, _)) = state.read() else { return Some("its state cannot be read".to_owned()) };
    if !genesis.durable {
        return Some("its state was in memory, and all its replicas had to stop".to_owned());
    }
    if counts_on_tpms(&record.blueprint) {
        return Some("the TPMs of its machines certify its trusted cores".to_owned());
    }
    let current = system.configurations.current();
    if current.members.len() != record.replicas.len() {
        return Some("its members were being changed".to_owned());
    }
    let has_share = |replica: &ReplicaId| {
        let dir = directories.of(*replica);
        let is_member = stored_identity(dir).is_some_and(|identity| current.names(*replica, &identity));
        is_member
            && Identity::create_or_open(dir)
                .is_ok_and(|identity| system.key_share(*replica, &identity.secrets()).is_ok())
    };
    let (shares, needed) = (keys.into_iter().filter(has_share).count(), usize::from(current.faults) + 1);
    (shares < needed).then(|| {
        let left = if shares == 1 {
            "1 share of its old key is".to_owned()
        } else {
            format!("{shares} shares of its old key are")
        };
        format!("only {left} left, and a signature takes {needed}")
    })
}

/// Creates the files of the service in `new`, as if it was stopped after its members had changed. Returns
/// its record, which the caller stores.
pub(super) fn create(
    new: &ServiceDir,
    (old, directories): (&ServiceDir, &Directories),
    (record, blueprint): (&Record, &Blueprint),
    genesis: &Genesis,
    state: &Snapshot,
    upgraded: Option<&Builds>,
) -> Result<Record, RescueError> {
    let unreadable = |error: &dyn ToString| RescueError::Unreadable { why: error.to_string() };
    let (mut system, application) = state.read().map_err(|error| unreadable(&error))?;
    let application =
        crate::after_loss(&blueprint.application, &application).map_err(|error| unreadable(&error))?;
    new.create()?;
    old.settle_administrator(&system.configurations.current().administrator)?;
    let (mut administrator, record) = (old.administrator_seed()?, &mut record.clone());
    if AdministratorKey::of(&administrator, record.rotation) == AdministratorKey::Replaced {
        administrator = rotated_key::replace(&administrator, &mut system, genesis, record)?;
        // The order for the members needs the configuration that obeys the new key.
        system = after_unused_slots(system, genesis, clock());
    }
    let current = system.configurations.current();
    files::write_atomically(&new.path().join("admin.key"), &*administrator, Secrecy::Secret)?;
    new.keep_genesis(genesis)?;
    link_programs(old, new)?;
    let first = genesis.administrator;
    let unreached = placement::inherited(&directories.unreached, blueprint, first);
    let abandoned = [record.abandoned.clone(), unreached].concat();
    let mut next = placement::record(record, blueprint, abandoned, first, &old.machine());
    let (mut identities, mut members) = (BTreeMap::new(), Vec::new());
    for (replica, member) in &current.members {
        let (before, dir) = (directories.of(*replica), new.replica(replica.index()));
        if stored_identity(before) == Some(member.identity) {
            copy_keys(before, &dir)?;
        }
        let identity = Identity::create_or_open(&dir)?;
        let known = next.replicas[replica.index()].public.as_ref();
        let address = known.map_or_else(|| "127.0.0.1:0".to_owned(), |known| known.address.clone());
        // A new one, so that an old store in this place does not vote.
        let incarnation = IdentityKey::from_seed(&*fresh_seed()?).public();
        let public: Public = identity.public(incarnation, None, address);
        next.replicas[replica.index()].public = Some(public.clone());
        members.push(public.member());
        identities.insert(*replica, identity);
    }
    let (signer, service) = (IdentityKey::from_seed(&administrator), genesis.service());
    let next_members = Membership { protocol: current.protocol, faults: current.faults, members };
    next_members.validate().map_err(|error| unreadable(&error))?;
    let before = current.membership().voters();
    let order = Reconfiguration::sign(&signer, service, current.number, before, next_members);
    members::write(&new.path(), &order)?;
    administrator::write_later(&new.path(), genesis, &signer.public())?;
    if let Some(builds) = upgraded {
        name_builds(&mut system, Vec::from_iter(builds.digests()), genesis, &signer);
    }
    next.note_relay(Some(&signer));
    give_rights(&mut system, &next, clock());
    let system = with_members(system, order, genesis, clock());
    let restored = Restored::certify(genesis, system, &application, &identities);
    for (&replica, identity) in &identities {
        let created = restored.continue_replica(&new.replica(replica.index()), replica, identity);
        created.map_err(|why| RescueError::Replica { replica, why })?;
    }
    next.change = None;
    Ok(next)
}

fn copy_keys(from: &Path, to: &Path) -> Result<(), RescueError> {
    files::private_dir(to)?;
    for entry in fs::read_dir(from).map_err(|error| FileError::io(from, error))? {
        let path = entry.map_err(|error| FileError::io(from, error))?.path();
        if let Some(name) = path.file_name().filter(|_| path.extension().is_some_and(|end| end == "seed"))
            && let Some(seed) = files::read_secret(&path, 32)?
        {
            files::write_atomically(&to.join(name), &seed, Secrecy::Secret)?;
        }
    }
    Ok(())
}

/// Gives the new service the copies of its programs. They never change, so both may share their files.
fn link_programs(old: &ServiceDir, new: &ServiceDir) -> Result<(), RescueError> {
    let (from, to) = (old.path().join(programs::DIR), new.path().join(programs::DIR));
    files::private_dir(&to)?;
    let link = || -> io::Result<()> {
        for entry in fs::read_dir(&from)? {
            let path = entry?.path();
            let Some(name) = path.file_name() else { continue };
            // Files with a digest as their name are the copies.
            if path.extension().is_some() || fs::hard_link(&path, to.join(name)).is_err() {
                fs::copy(&path, to.join(name))?;
            }
        }
        Ok(())
    };
    Ok(link().map_err(|error| FileError::io(&from, error))?)
}
