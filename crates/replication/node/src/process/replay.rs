//! Executes the log above a checkpoint without a service. A service that has lost more than f replicas
//! decides nothing more, but its last state is needed to continue it.
//!
//! ```text
//!   administrator: Draft --> DIR: a certified state, and the slots after it
//!   program replay DIR REPLICA KEYS: executes them --> DIR: the state after the last one
//! ```
//!
//! The pure replica executes the slots, so sessions and system commands count as in the service. Its messages
//! go nowhere. The keys in the directory KEYS only show which member it is.
//!
//! The log of an archive can have any length, so `program replay DIR stream` gets it in a [`conversation`].

pub mod conversation;
mod feed;
mod run;
mod stream;

use std::error::Error;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::evidence::{batch, decision};
use smr_consensus::record::Results;
use smr_consensus::{Batch, Entry, EntryBody, LocalReplica, ProtocolName, Record, SystemEntry, Written};
use smr_crypto::Verifier;
use smr_exec::HostConfig;
use smr_migrate::first_release;
use smr_migrate::tail::Rules;
use smr_os::files::{self, Secrecy};
use smr_replica::programs::Right;
use smr_replica::system::{SystemCommand, SystemState};
use smr_replica::witness::Difference;
use smr_replica::{Configuration, Found, Genesis, Offline, Replica, Scheduling, Snapshot};
use smr_wire::{ReplicaId, Slot, Timestamp};

use self::run::{Ending, Run, copy_of};
use super::rehearsal::offline::drive;
use crate::dir::identity::Identity;
use crate::dir::initial_state;
use crate::dir::members;
use crate::dir::program;
use crate::process::core_dumps;
use crate::process::rehearsal::{FAILED, USAGE, ended};
use crate::process::replacement;
use crate::process::serve::{GENESIS_FILE, read_genesis};
use crate::run::applications::Applications;
use crate::store::from_snapshot::{create, keep};
use crate::store::paging::{self, Share};
use crate::store::read_only::read_newest_state;
use crate::store::recovery::{self, DiskError, Opened};

/// The first argument.
pub const VERB: &str = "replay";

/// The exit code if a command gets another result than the draft has.
pub const DIFFERS: u8 = 3;

/// Room in the host for all slots between two checkpoints. Nothing limits their number here, because the
/// replica has all of them at once.
const QUEUE_SLOTS_MAX: u32 = 1 << 16;

pub(super) const SIGNATURES_REMEMBERED: usize = 1 << 10;

/// The log that a program executes, from the state after a checkpoint on.
#[derive(Debug)]
pub struct Draft<'a> {
    pub genesis: &'a Genesis,
    /// The member for which the program executes. Its directory has the keys.
    pub me: ReplicaId,
    pub keys: &'a Path,
    /// In its stored format, which the program may need. `None` for the state with which the service began.
    pub state: Option<(CheckpointCertificate, Snapshot)>,
    /// All slots after that state, in order.
    pub slots: Vec<(Slot, Batch)>,
}

impl Draft<'_> {
    /// Writes the draft to the directory `dir`.
    ///
    /// # Errors
    /// An IO error, or a state that this program cannot read.
    pub fn write(self, dir: &Path) -> Result<(), DiskError> {
        self.write_with(dir, Vec::new())
    }

    /// As [`Draft::write`], with the `results` that replicas have stored of these slots. The program has to
    /// compute the same.
    ///
    /// # Errors
    /// As [`Draft::write`].
    pub fn write_with(self, dir: &Path, results: Vec<Results>) -> Result<(), DiskError> {
        let Draft { genesis, me, keys, state, mut slots } = self;
        files::private_dir(dir)?;
        files::write_atomically(&dir.join(GENESIS_FILE), genesis.bytes(), Secrecy::Public)?;
        let configuration = match &state {
            None => Configuration::first(genesis),
            Some((_, state)) => {
                let read = smr_migrate::state(state, genesis).map_err(|error| error.to_string());
                read.map_err(|error| DiskError::Foreign { dir: dir.to_owned(), error })?
                    .0
                    .configurations
                    .current()
                    .clone()
            }
        };
        if state.is_none()
            && let Some(initial) = initial_state::read_stored(keys, genesis)?
        {
            initial_state::write(dir, &initial)?;
        }
        let before = state.as_ref().map(|(certificate, _)| certificate.checkpoint.slot).unwrap_or_default();
        let last = slots.last().map_or(before, |(slot, _)| *slot);
        // The replica takes a state only where all replicas do.
        let every = configuration.config(genesis).checkpoint_slots;
        let identity = Identity::create_or_open(keys).map_err(|error| DiskError::Keys(error.to_string()))?;
        let local = LocalReplica::new(
            Arc::new(configuration.group(genesis.service())),
            me,
            identity.identity().clone(),
            Arc::new(Verifier::new(0)),
        );
        slots.extend(last.up_to(Slot((last.0 / every + 1) * every)).map(|slot| (slot, marker(&local, slot))));
        let protocol = configuration.protocol;
        let written = |(slot, batch)| written(&configuration, protocol, slot, batch);
        let executed =
            |results| Written { configuration: configuration.number, record: Record::Executed(results) };
        let records: Vec<Written> =
            slots.into_iter().map(written).chain(results.into_iter().map(executed)).collect();
        let place = (me, local.key.public());
        let state = state.map(|(certificate, snapshot)| (certificate, Arc::new(snapshot)));
        let state = state.as_ref().map(|(certificate, snapshot)| (certificate, snapshot.clone()));
        create(dir, genesis, place, state, &records)?;
        files::write_atomically(&dir.join(LAST_FILE), &last.0.to_le_bytes(), Secrecy::Public)?;
        Ok(())
    }
}

/// Names the last slot that the program has to execute.
const LAST_FILE: &str = "last-slot";

/// Exists if answers may change, and names the last slot from which a client may have got one.
const ACCEPTED_FILE: &str = "accepted.json";

/// Exists if the program takes the place of an earlier release. It names the rules of the log.
const SUCCESSOR_FILE: &str = "successor.json";

const ENDLESS_FILE: &str = "endless.json";

const NOTE_BYTES_MAX: usize = 4096;

/// A command that does not end. No command or timer has run from its slot on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Endless {
    /// The slot in which it runs.
    pub slot: Slot,
    /// The first word of the command.
    pub verb: String,
}

/// Lets any program execute the draft in `dir`, with any results. If a slot above `answered` does not end,
/// the program leaves out the commands from there on.
///
/// # Errors
/// An IO error.
pub fn accept_changes(dir: &Path, answered: Slot) -> Result<(), DiskError> {
    write_note(&dir.join(ACCEPTED_FILE), &answered)
}

/// Lets a program execute the draft in `dir` in the place of an earlier release, by these rules. It has to
/// get the stored results.
///
/// # Errors
/// An IO error.
pub fn succeed(dir: &Path, rules: Rules) -> Result<(), DiskError> {
    write_note(&dir.join(SUCCESSOR_FILE), &rules)
}

/// The command that the program has left out of the draft in `dir`.
///
/// # Errors
/// An IO error.
pub fn endless(dir: &Path) -> Result<Option<Endless>, DiskError> {
    Ok(files::read_json(&dir.join(ENDLESS_FILE), NOTE_BYTES_MAX)?)
}

fn write_note(path: &Path, note: &impl Serialize) -> Result<(), DiskError> {
    Ok(files::write_atomically(path, &serde_json::to_vec(note).expect("plain data"), Secrecy::Public)?)
}

/// A fill marker in a slot of its own, so that no command waits for later ones.
fn marker(local: &LocalReplica, slot: Slot) -> Batch {
    let marker = smr_wire::encode(&SystemCommand::Fill { end: slot });
    let entry = Entry::new(EntryBody::System(SystemEntry::sign(local, marker)));
    // Its time has no effect, because the agreed time never runs backwards.
    Batch::new(Timestamp(0), vec![entry])
}

fn written(configuration: &Configuration, protocol: ProtocolName, slot: Slot, batch: Batch) -> Written {
    Written { configuration: configuration.number, record: decision(protocol, slot, batch) }
}

/// The state that a program has left in the directory of its draft, in the format of that program. Its
/// certificate has no votes.
///
/// # Errors
/// It cannot be read.
pub fn result(dir: &Path) -> Result<Option<(CheckpointCertificate, Snapshot)>, DiskError> {
    read_newest_state(dir)
}

/// Runs the command with the arguments after [`VERB`]. It returns 0 if the state is in the directory, and
/// otherwise writes the reason to standard error.
pub fn run(arguments: impl IntoIterator<Item = OsString>, applications: &Applications) -> ExitCode {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    // The memory contains the data of clients.
    let _ = core_dumps::forbid();
    arguments.first().inspect(|dir| paging::install(Path::new(dir), Share::Main, paging::exit_on_loss()));
    let replayed = match &arguments[..] {
        [dir, form] if form == conversation::STREAM => stream::replay(Path::new(dir), applications),
        [dir, me, keys] => match me.to_str().and_then(|me| me.parse().ok()) {
            Some(me) => replay(Path::new(dir), ReplicaId(me), Path::new(keys), applications),
            None => return ended(USAGE, "a replica is a number"),
        },
        _ => return ended(USAGE, "name the directory of a draft, a replica and the directory of its keys"),
    };
    match replayed {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => ended(if why.is::<Differs>() { DIFFERS } else { FAILED }, &why.to_string()),
    }
}

/// The settings of a host that executes a stored log.
pub(super) fn host_config(genesis: &Genesis, scheduling: &Scheduling) -> HostConfig {
    HostConfig { queue_slots_max: QUEUE_SLOTS_MAX, ..genesis.host_config_for(scheduling) }
}

/// A failure is only printed.
type Failure = Box<dyn Error>;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Differs(Difference);

fn replay(dir: &Path, me: ReplicaId, keys: &Path, applications: &Applications) -> Result<(), Failure> {
    let genesis = Arc::new(read_genesis(&dir.join(GENESIS_FILE))?.ok_or("the draft has no genesis")?);
    let last = files::read(&dir.join(LAST_FILE), 8)?;
    let last = last.and_then(|bytes| bytes.try_into().ok()).map(u64::from_le_bytes);
    let last = Slot(last.ok_or("the draft does not name its last slot")?);
    let identity = Identity::create_or_open(keys)?;
    let place = identity.identity().public();
    let Opened { store, found, incarnation, .. } = recovery::open(dir, &genesis, me, place, true)?;
    let (initial, configuration) = match &found.checkpoint {
        Some((_, state)) => (Vec::new(), state.read()?.0.configurations.current().clone()),
        None => (initial_state::read(dir, &genesis)?, Configuration::first(&genesis)),
    };
    let successor: Option<Rules> = files::read_json(&dir.join(SUCCESSOR_FILE), NOTE_BYTES_MAX)?;
    let found = Found { initial, ..found };
    let (slot, snapshot) = if successor == Some(Rules::FirstRelease) {
        of_first_release(found, &genesis, applications)?
    } else {
        let order = members::read(keys, &genesis)?.filter(|_| found.checkpoint.is_some());
        let (found, verifier) = (Found { order, ..found }, Arc::new(Verifier::new(SIGNATURES_REMEMBERED)));
        let replica = Replica::resume(genesis.clone(), me, identity.secrets(), incarnation, verifier, found)?;
        let answered: Option<Slot> = files::read_json(&dir.join(ACCEPTED_FILE), NOTE_BYTES_MAX)?;
        let mut running = program::running(keys)?;
        let accepts_changes = answered.is_some() || (running.right == Right::All && successor.is_none());
        if answered.is_some() || successor.is_some() {
            running.right = Right::All;
        }
        let offline = Offline { last, void_from: last.next(), accepts_changes };
        execute(&replica.running(running), offline, answered, (&genesis, &configuration), applications, dir)?
    };
    let checkpoint = Checkpoint { slot, digest: snapshot.digest() };
    let certificate = CheckpointCertificate { checkpoint, votes: Vec::new() };
    Ok(keep(&store, &certificate, Arc::new(snapshot))?)
}

/// The first state that covers the last slot. An endless command is noted in `dir`, and left out.
fn execute(
    replica: &Replica,
    mut offline: Offline,
    answered: Option<Slot>,
    service: (&Arc<Genesis>, &Configuration),
    applications: &Applications,
    dir: &Path,
) -> Result<(Slot, Snapshot), Failure> {
    loop {
        match Run::start(replica.clone(), offline, service, applications)?.finish(answered)? {
            Ending::State(slot, snapshot) => return Ok((slot, snapshot)),
            // That program executes the same draft.
            Ending::OtherProgram(builds) => {
                return Err(replacement::exec(copy_of(&builds)?, program::arguments()).into());
            }
            Ending::Endless(endless) => {
                write_note(&dir.join(ENDLESS_FILE), &endless)?;
                offline.void_from = endless.slot;
            }
        }
    }
}

/// The state after all slots of a draft, by the rules of [`first_release`].
fn of_first_release(
    found: Found,
    genesis: &Genesis,
    applications: &Applications,
) -> Result<(Slot, Snapshot), Failure> {
    let start = match &found.checkpoint {
        Some((_, state)) => state.read()?,
        None => (SystemState::new(genesis), found.initial),
    };
    let slots = found.records.iter().filter_map(|written| batch(&written.record));
    let slots = Vec::from_iter(slots.map(|(slot, batch)| (slot, batch.clone())));
    let mut driver = drive(applications, &genesis.application, host_config(genesis, &genesis.scheduling))?;
    let state =
        first_release::execute(start, &slots, genesis, &mut driver).inspect_err(|_| driver.abandon())?;
    Ok((slots.last().map_or(Slot(0), |(slot, _)| *slot), state))
}
