//! Has the program of the service execute the log above the last certified state.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Batch, Entry, EntryBody};
use smr_crypto::Digest;
use smr_node::identity::stored_identity;
use smr_node::replay::{DIFFERS, Draft, Endless, VERB, accept_changes, endless, result};
use smr_replica::system::SystemState;
use smr_replica::{Configuration, Genesis, Order, Snapshot, Version};
use smr_text::replicas::names;
use smr_text::untrusted::one_line;
use smr_wire::{ReplicaId, Slot};
use tokio::process::Command;

use super::Log;
use super::judgement::{Certified, Judgement, Proven};
use super::reading::Stores;
use super::results::Expected;
use crate::provider::spawn;
use crate::state::builds::{Builds, Runs};
use crate::state::options::DeployOptions;
use crate::state::programs::Programs;
use crate::state::refusal::CAUSE;
use crate::state::service::{ServiceDir, remove_tree};

/// Exit code of programs that do not know this command, because they were built with an earlier release.
const UNKNOWN: i32 = 2;

/// The state with which the service can continue.
pub(super) struct State {
    pub(super) snapshot: Snapshot,
    /// The last slot with commands in it.
    pub(super) last: Slot,
    pub(super) endless: Option<Endless>,
}

/// A state with its certificate, which has no votes if a program has computed the state.
type Found = (CheckpointCertificate, Snapshot);

/// The newest proven state, or in words why there is none. `dir` is used for drafts.
pub(super) async fn state(
    program: impl FnOnce(usize, FirstProgram) -> Result<PathBuf, String>,
    stores: &Stores,
    judgement: &Judgement,
    log: Log,
    dir: &Path,
) -> Result<State, String> {
    let proven = undisputed(judgement)?;
    let certified = certified(stores, proven)?;
    let last = proven.log.last().map(|(slot, _)| *slot).filter(|_| log != Log::GivenUp);
    let ((certificate, snapshot), endless) = match (certified, last) {
        (Some(certified), None) => (certified, None),
        (None, None) => return Err("there is no checkpoint yet, so all would be given up".to_owned()),
        (certified, Some(last)) => {
            let system = match &certified {
                None => SystemState::new(&stores.genesis),
                Some((_, state)) => state.read(&stores.genesis).map_err(|error| error.to_string())?.0,
            };
            let me = with_keys(stores, judgement, system.configurations.current())?;
            let keys = stores.directories.of(me);
            let slots = slots(stores, proven);
            let stored = if log == Log::Executed { stores.results() } else { Vec::new() };
            let expected = Expected::of(stored, system.history, &slots);
            let dispute = expected.dispute();
            let first = first_program(&system, &slots);
            let draft = Draft { genesis: &stores.genesis, me, keys, state: certified, slots };
            remove_tree(dir).map_err(|error| error.to_string())?;
            draft.write_with(dir, expected.results).map_err(|error| error.to_string())?;
            if log != Log::Executed {
                // Replicas store the results of a slot before they answer from it, since release 0.3.0.
                let stored =
                    stores.results().iter().map(|(_, results)| results.slot).max().unwrap_or_default();
                // A lost replica may have answered from any slot.
                let is_known = system.version >= Version::V0_3_0 && judgement.lost.is_empty();
                let answered = if is_known { stored } else { last };
                accept_changes(dir, answered).map_err(|error| error.to_string())?;
            }
            run(&program(me.index(), first)?, dir, me.index(), keys, dispute).await?;
            let found = result(dir, &stores.genesis).map_err(|error| error.to_string())?;
            let found = found.filter(|(certificate, _)| certificate.checkpoint.slot >= last);
            (found.ok_or("the program has left no state")?, endless(dir).map_err(|error| error.to_string())?)
        }
    };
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
        let identity = stored_identity(stores.directories.of(*replica));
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
pub(super) struct FirstProgram {
    build: Option<Digest>,
    /// Whether a staged release may change it on the way.
    may_change: bool,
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

/// The program of a staged release that has taken effect in `state`, and that no planner has selected.
pub(super) fn newly_released(service: &ServiceDir, state: &Snapshot, genesis: &Genesis) -> Option<Builds> {
    let staged = Programs::of(service).runs().ok()??.staged?;
    (state.read(genesis).ok()?.0.programs.last()?.builds == staged.plan.builds).then_some(staged.program)
}

/// The program of a replica, which executes its slots as before.
pub(super) fn program(
    service: &ServiceDir,
    options: &DeployOptions,
    upgraded: Option<&Builds>,
    index: usize,
    first: FirstProgram,
) -> Result<PathBuf, String> {
    let programs = Programs::of(service);
    let runs = programs.runs().map_err(|error| error.to_string())?;
    // The replicas may have finished a release before the checkpoint, while no planner ran.
    let is_staged = runs.as_ref().is_some_and(|runs| runs.staged.is_some());
    let needs = first.build.filter(|_| first.may_change || is_staged);
    match upgraded.filter(|_| needs.is_none()).cloned().map(Runs::only).or(runs) {
        Some(runs) => programs.file_for(index, &runs, needs).map_err(|error| error.to_string()),
        None => Ok(options.machine.binary.clone()),
    }
}

/// Why a replay has failed, given its standard error.
pub(crate) fn exit_reason(errors: &[u8], status: ExitStatus) -> String {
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
    let mut command = Command::new(program);
    smr_os::credentials::withhold(command.as_std_mut());
    command.arg(VERB).arg(draft).arg(me.to_string()).arg(keys);
    // The program may print for each command of the log.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let output = async { spawn::once_closed(|| command.spawn())?.wait_with_output().await };
    let output = output.await.map_err(|error| format!("{}: {error}", program.display()))?;
    let last = exit_reason(&output.stderr, output.status);
    let why = match output.status.code() {
        Some(0) => return Ok(()),
        Some(code) if code == i32::from(DIFFERS) => {
            let dispute = dispute.map(|dispute| format!(". {dispute}")).unwrap_or_default();
            return Err(format!(
                "{last}. {CAUSE} Put the old code back, or continue with the new results by `--accept-replay`{dispute}"
            ));
        }
        Some(UNKNOWN) => "it was built with an earlier release, which cannot do that".to_owned(),
        _ => last,
    };
    Err(format!(
        "the program cannot execute the commands above the last checkpoint: {why}. `--from-checkpoint` gives them up"
    ))
}
