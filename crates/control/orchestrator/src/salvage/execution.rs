//! Has the program of the service execute the log above the last certified state.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use serde::Serialize;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Batch, Entry, EntryBody};
use smr_crypto::Digest;
use smr_machines::spawn;
use smr_migrate::tail::{self, Rules};
use smr_node::identity::stored_identity;
use smr_node::replay::{DIFFERS, Draft, Endless, VERB, accept_changes, endless, result, succeed};
use smr_records::refusal::CAUSE;
use smr_records::service::remove_tree;
use smr_replica::system::SystemState;
use smr_replica::{Configuration, Order, Snapshot};
use smr_text::replicas::names;
use smr_text::untrusted::one_line;
use smr_wire::{ReplicaId, Slot};
use tokio::process::Command;

use super::judgement::{Certified, Judgement, Proven};
use super::reading::Stores;
use super::results::Expected;

const REORDERS: &str = "its scheduler ran the last commands side by side, and this release might order their locks \
    differently. Start it once with an intermediate release, as docs/operating/upgrade.md says, or accept that with \
    `--accept-replay`";

/// The slots above the last certified state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
pub enum Log {
    #[default]
    Executed,
    /// They are executed, and may get other results than the replicas have stored.
    Accepted,
    /// The program cannot execute them.
    GivenUp,
}

/// The program that executes a log.
pub enum Executable {
    /// The one that has written it.
    Own(PathBuf),
    /// The same application with the current `smrcloud`, in the place of an earlier one.
    Successor(PathBuf),
}

/// The state with which the service can continue, in the current format.
pub struct State {
    pub snapshot: Snapshot,
    /// The last slot with commands in it.
    pub last: Slot,
    pub endless: Option<Endless>,
}

/// A state with its certificate, which has no votes if a program has computed the state.
type Found = (CheckpointCertificate, Snapshot);

/// The newest proven state, or in words why there is none. `dir` is used for drafts.
///
/// # Errors
/// The stores prove no state, or the program cannot execute their log.
pub async fn state(
    program: impl FnOnce(usize, FirstProgram) -> Result<Executable, String>,
    stores: &Stores,
    judgement: &Judgement,
    log: Log,
    dir: &Path,
) -> Result<State, String> {
    let (proven, genesis) = (undisputed(judgement)?, &stores.genesis);
    let certified = certified(stores, proven)?;
    let last = proven.log.last().map(|(slot, _)| *slot).filter(|_| log != Log::GivenUp);
    let ((certificate, snapshot), endless) = match (certified, last) {
        (Some(certified), None) => (certified, None),
        (None, None) => return Err("there is no checkpoint yet, so all would be given up".to_owned()),
        (certified, Some(last)) => {
            let system = match &certified {
                None => SystemState::new(genesis),
                Some((_, state)) => smr_migrate::state(state, genesis).map_err(|error| error.to_string())?.0,
            };
            let me = with_keys(stores, judgement, system.configurations.current())?;
            let keys = &stores.directories[me.index()];
            let slots = slots(stores, proven);
            let stored = if log == Log::Executed { stores.results() } else { Vec::new() };
            let expected = Expected::of(stored, system.history, &slots);
            let dispute = expected.dispute();
            let format = tail::format(certified.as_ref().map(|(_, state)| state), genesis);
            let (program, rules) = match program(me.index(), first_program(&system, &slots))? {
                Executable::Own(file) => (file, None),
                Executable::Successor(file) => {
                    (file, Some(tail::rules(format, &slots).map_err(|why| why.to_string())?))
                }
            };
            if rules == Some(Rules::FirstRelease)
                && log == Log::Executed
                && tail::may_reorder(genesis, &slots)
            {
                return Err(REORDERS.to_owned());
            }
            let draft = Draft { genesis, me, keys, state: certified, slots };
            remove_tree(dir).map_err(|error| error.to_string())?;
            draft.write_with(dir, expected.results).map_err(|error| error.to_string())?;
            rules.map_or(Ok(()), |rules| succeed(dir, rules)).map_err(|error| error.to_string())?;
            if log != Log::Executed {
                // Replicas store the results of a slot before they answer from it, but a lost replica may
                // have answered from any slot.
                let stored = stores.results().iter().map(|(_, results)| results.slot).max();
                let is_known = tail::has_results(format) && judgement.lost.is_empty();
                let answered = if is_known { stored.unwrap_or_default() } else { last };
                accept_changes(dir, answered).map_err(|error| error.to_string())?;
            }
            run(&program, dir, me.index(), keys, dispute).await?;
            let found = result(dir).map_err(|error| error.to_string())?;
            let found = found.filter(|(certificate, _)| certificate.checkpoint.slot >= last);
            (found.ok_or("the program has left no state")?, endless(dir).map_err(|error| error.to_string())?)
        }
    };
    let snapshot = smr_migrate::snapshot(snapshot, genesis).map_err(|error| error.to_string())?;
    Ok(State { snapshot, last: last.unwrap_or(certificate.checkpoint.slot), endless })
}

fn undisputed(judgement: &Judgement) -> Result<&Proven, String> {
    if let Some(conflict) = judgement.conflicts.first() {
        let sides = conflict.sides.iter().filter_map(|side| Some(names(side)?.to_lowercase()));
        return Err(format!(
            "valid certificates contradict each other at slot {}, so more replicas were faulty than the service survives. Find \
             out which ones are correct, and leave out the others with `--without`: {}",
            conflict.slot,
            sides.collect::<Vec<_>>().join(" or ")
        ));
    }
    let why = "no state is proven, because no intact checkpoint is left. Restore the last backup";
    judgement.state.as_ref().ok_or_else(|| why.to_owned())
}

/// The newest certified state. `None` if the log begins with the service.
fn certified(stores: &Stores, proven: &Proven) -> Result<Option<Found>, String> {
    let Some(Certified { slot, replicas, .. }) = &proven.certified else { return Ok(None) };
    let found = replicas.iter().find_map(|replica| stores.state(*replica, *slot).ok());
    found.map(Some).ok_or_else(|| format!("the state after slot {slot} cannot be read any more"))
}

/// A member of `configuration` whose keys are there.
fn with_keys(
    stores: &Stores,
    judgement: &Judgement,
    configuration: &Configuration,
) -> Result<ReplicaId, String> {
    let is_member = |replica: &ReplicaId| {
        let identity = stores.directories.get(replica.index()).and_then(|dir| stored_identity(dir));
        identity.is_some_and(|identity| configuration.names(*replica, &identity))
    };
    let why = "no replica has its keys, and the program needs those of one to execute the log";
    judgement.keys.iter().copied().find(is_member).ok_or_else(|| why.to_owned())
}

/// The slots to execute.
fn slots(stores: &Stores, proven: &Proven) -> Vec<(Slot, Batch)> {
    let batches = stores.batches();
    let batch = |digest: &Option<Digest>| match digest {
        Some(digest) => batches.get(digest).expect("only batches that a store has are evidence").clone(),
        None => Batch::nil(),
    };
    proven.log.iter().map(|(slot, digest)| (*slot, batch(digest))).collect()
}

/// The program with which a log begins.
#[derive(Clone, Copy)]
pub struct FirstProgram {
    pub build: Option<Digest>,
    /// Whether a staged release may change it on the way.
    pub may_change: bool,
}

fn first_program(system: &SystemState, slots: &[(Slot, Batch)]) -> FirstProgram {
    let stages = |entry: &Entry| match entry.body() {
        EntryBody::System(entry) => matches!(Order::read(&entry.payload), Some(Order::Stage(_))),
        EntryBody::Client(_) => false,
    };
    let may_change =
        system.staging.staged.is_some() || slots.iter().flat_map(|(_, batch)| batch.entries()).any(stages);
    FirstProgram { build: system.programs.last().and_then(|last| last.builds.first().copied()), may_change }
}

/// Why a replay has failed, given its standard error.
pub fn exit_reason(errors: &[u8], status: ExitStatus) -> String {
    let said = String::from_utf8_lossy(errors);
    // A panic ends with a note.
    let last = said.lines().rfind(|line| !line.trim().is_empty() && !line.starts_with("note:"));
    last.map_or_else(|| format!("it ended with {status}"), one_line)
}

async fn run(
    program: &Path,
    draft: &Path,
    me: usize,
    keys: &Path,
    dispute: Option<String>,
) -> Result<(), String> {
    let mut command = Command::from(smr_os::engine::command(program));
    smr_os::credentials::withhold(command.as_std_mut());
    command.arg(VERB).arg(draft).arg(me.to_string()).arg(keys);
    // The program may print for each command of the log.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let output = async { spawn::once_closed(|| command.spawn())?.wait_with_output().await };
    let output = output.await.map_err(|error| format!("{}: {error}", program.display()))?;
    let last = exit_reason(&output.stderr, output.status);
    match output.status.code() {
        Some(0) => Ok(()),
        Some(code) if code == i32::from(DIFFERS) => {
            let dispute = dispute.map(|dispute| format!(". {dispute}")).unwrap_or_default();
            Err(format!(
                "{last}. {CAUSE} Put the old code back, or continue with the new results by `--accept-replay`{dispute}"
            ))
        }
        _ => Err(format!(
            "the program cannot execute the commands above the last checkpoint: {last}. `--from-checkpoint` gives them up"
        )),
    }
}
