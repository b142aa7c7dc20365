//! Why a service was not deployed or repaired.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use smr_machines::ProviderError;
use smr_node::trusted::tpm::Device;
use smr_os::files::FileError;
use smr_pack::PackError;
use smr_plan::{Blueprint, PlaceName, ServiceName};
use smr_replica::genesis::BadGenesis;
use smr_replica::programs::BUILDS_MAX;
use smr_replica::settings::BadSetting;
use smr_wire::ReplicaId;

use crate::refusal::Refusal;
use crate::releases::NoRollback;
use crate::service::ServiceError;
use crate::users::UsersFull;

/// Help if a program cannot finish.
const REPLACE: &str = "`smrcloud up --replace-program` starts the new program at once. It executes the commands since the \
                       last checkpoint again, and their results may differ from those that clients received";

#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    #[error(
        "the change is stored, but not in force yet: `{name}` is stopped, too few replicas answer, or they run an \
         earlier release. The supervisor, or the next `smrcloud up`, completes it"
    )]
    PolicyPending { name: ServiceName },
    #[error(
        "no change of [web] or of its users comes into force: {0}. The hosts that an offer lists count, too"
    )]
    Policy(#[from] smr_replica::web::BadPolicy),
    #[error(transparent)]
    UsersFull(#[from] UsersFull),
    #[error("the command was interrupted; `smrcloud status` shows what runs now")]
    Interrupted,
    #[error(
        "a rescue of {name} was interrupted, and all its data are in {aside}. `smrcloud rescue {name}` with the \
         same flags continues it"
    )]
    HalfRescued { name: ServiceName, aside: PathBuf },
    #[error(
        "another restore of {name} was interrupted, and may have answered clients. `smrcloud up {name} --detach` \
         finishes it, and `smrcloud down {name} --erase` removes it"
    )]
    HalfRestored { name: ServiceName },
    #[error(
        "an interrupted attempt has left replica {replica} of {name} on a machine that is out of reach. Repeat the \
         command when it is back, or after `smrcloud down {name} --erase --abandon`, which removes only that attempt"
    )]
    AttemptAway { name: ServiceName, replica: usize },
    #[error("the service is up, but its last files could not be written: {0}. Repeat the command")]
    RecoveryOpen(Box<DeployError>),
    #[error(
        "the service `{name}` is running already ({alive} of {of} replicas); look at it with `smrcloud status \
         {name}`, or take it down with `smrcloud down {name}`"
    )]
    Running { name: ServiceName, alive: usize, of: usize },
    #[error(
        "{dir} is a copy of a service that runs from another directory: its replica {replica} answers at {address}. Two processes \
         with the keys of one replica can lose acknowledged commands, so nothing is started here. Use the other directory"
    )]
    Elsewhere { dir: PathBuf, replica: usize, address: String },
    /// Some stores are copies, and others are not.
    #[error(
        "the store of replica {replica} was copied or put back since the replica last used it. If the service has run since, the store lacks \
         later votes: move {dir}/store away, and the replica fetches everything from the others. If it has not, \
         `smrcloud up --trust-copies` continues from the copy"
    )]
    Copies { replica: ReplicaId, dir: PathBuf },
    #[error(
        "all stores of `{name}` were copied or put back since their replicas last used them. If the service has \
         run since, they lack its later commands, and clients could get the answers of others: `smrcloud rescue \
         {name}` continues from them safely. If it has not, as after a move, `smrcloud up {name} --detach \
         --trust-copies` continues it as it was. Either way, the original must never run again"
    )]
    OnlyCopies { name: ServiceName },
    #[error(
        "the first start of `{name}` was interrupted before it was ready; clear what is left with `smrcloud down {name}`, then \
         try again"
    )]
    NeverReady { name: ServiceName },
    #[error(
        "the service `{name}` was up before, but none of its replicas runs any more. Its state was in their memory, \
         so it is gone; clear what is left with `smrcloud down {name}`, then try again"
    )]
    Stale { name: ServiceName },
    #[error(
        "a rescue has stopped `{name}`, and has not finished. `smrcloud rescue {name} --stalled` continues it with \
         its state; `smrcloud down {name} --erase` deletes that"
    )]
    Dumped { name: ServiceName },
    /// A stopped service has this name, and differs from the description.
    #[error(
        "a service `{name}` was stopped here and can continue, but this description asks for another one:\n  {}\n\
         Continue it with the description that it was made from, or erase it with `smrcloud down {name} --erase`, which removes its \
         state and its key",
        differences.join("\n  ")
    )]
    Another { name: ServiceName, differences: Vec<String> },
    /// A stopped service did not continue.
    #[error(
        "{error}\nThe replicas that were started are stopped again. The data of the service stay in {dir}, with a replica.log of each replica"
    )]
    NotResumed { error: Box<DeployError>, dir: PathBuf },
    /// No order leads to the wanted group.
    #[error(
        "the members of `{name}` cannot be changed while it runs: at most f replicas are exchanged at a time, and it was made to survive \
         no failure (f = 0), or would be"
    )]
    Unchangeable { name: ServiceName },
    #[error(
        "`{name}` has `faults = 0`, so its one replica has the whole key, and there are no shares to refresh"
    )]
    NoShares { name: ServiceName },
    /// The service has a version in which members keep their earlier shares.
    /// The description asks for more than another group.
    #[error(
        "these cannot change in a service that exists. Leave them as they are in the description of `{name}`:\n  {}",
        differences.join("\n  ")
    )]
    Fixed { name: ServiceName, differences: Vec<String> },
    /// The service survives less afterwards.
    #[error("`{name}` would survive less than now ({why}); `--yes` allows that")]
    Weaker { name: ServiceName, why: String },
    /// The replicas do not obey the next key of the administrator yet.
    #[error(
        "`{name}` has not accepted the administrator's new key within {} s. `smrcloud status {name}` shows its state, and the same \
         command continues with the same key",
        after.as_secs()
    )]
    OldKey { name: ServiceName, after: Duration },
    #[error(
        "{stored} agents have stored the record, but the next step needs {needed}{}. `smrcloud status` shows \
         which machines are out of reach",
        why.as_ref().map(|why| format!(" ({why})")).unwrap_or_default()
    )]
    NotDeposited { stored: usize, needed: usize, why: Option<String> },
    #[error("too few trusted cores are left; `smrcloud up` continues the service with new ones")]
    CoresLost,
    /// A step of a zone's supervisor has failed.
    #[error("replica {replica} cannot be {action}: {why}")]
    InZone { replica: ReplicaId, action: &'static str, why: String },
    #[error("the service was erased while this command waited for it")]
    Erased,
    #[error("another command has withdrawn the change of `{name}`")]
    Withdrawn { name: ServiceName },
    #[error("there is no replica {replica}: `{name}` has the replicas 0 to {last}")]
    NoReplica { name: ServiceName, replica: ReplicaId, last: usize },
    #[error("`{name}` has no place `{place}`: {}", places_of_a_service(known))]
    NoPlace { name: ServiceName, place: PlaceName, known: Vec<PlaceName> },
    #[error(
        "with {} drained, the places of `{name}` have room for {room} of its {replicas} replicas. Add a place \
         to the description, or raise `replicas` or `ports` of one, and type `smrcloud apply`",
        listed(drained)
    )]
    NoRoom { name: ServiceName, drained: BTreeSet<PlaceName>, room: usize, replicas: u16 },
    #[error(
        "the agents of `{name}` at `{place}` listen on the loopback address, which other machines do not reach. \
         Move in two steps: first apply the description without places, and then this one"
    )]
    Loopback { name: ServiceName, place: PlaceName },
    #[error(
        "no replica was moved, because the place `{place}` has to reach this machine meanwhile, and does not \
         ({why}). Open the firewall of this machine, or state its `address` in a [[place]] without `ssh` and \
         `docker`; with `replicas = 0`, that place keeps none"
    )]
    NotReached { place: PlaceName, why: String },
    #[error("`{name}` is stopped; `smrcloud up {name}` continues it")]
    Stopped { name: ServiceName },
    #[error(
        "the change of `{name}` is not complete. Its supervisor continues it, and so does `smrcloud apply` with the same \
         description. `smrcloud apply {name} --withdraw` withdraws it"
    )]
    ChangeInterrupted { name: ServiceName },
    /// The change needs a replica that has given up. The record keeps the change.
    #[error(
        "the change is not complete, because {0}\nThe supervisor continues it once that is repaired, and so does the same command"
    )]
    ChangeBlocked(GivenUp),
    /// The change is not complete, and the record says so.
    #[error(
        "after {after:?} the change still waits until {waiting}. The supervisor continues it, and so does `smrcloud apply` with the \
         same description"
    )]
    Unchanged { after: Duration, waiting: String },
    #[error("the blueprint names the protocol `{protocol}`, which this program does not have")]
    UnknownProtocol { protocol: String },
    #[error(
        "{program} does not report its application's name ({why}). It has to be an executable whose `main` is \
         `smr_node::main(name, make)`; build it first"
    )]
    NotAnApplication { program: PathBuf, why: String },
    #[error("{program}: {}", smr_exec::host::ATOMIC_NEEDS_STATE)]
    AtomicWithOwnSnapshot { program: String },
    #[error("the program is refused, because it has to pass fuzzing with fuzz = \"required\":\n{objections}")]
    Fuzzed { objections: String },
    #[error(
        "the program is refused, because fuzzing shows that it would lose data:\n{findings}\nCorrect the \
         program. `{}` ships it nevertheless",
        super::options::ACCEPT_DATA_LOSS
    )]
    LosesData { findings: String },
    #[error(
        "{program} was built with an earlier release of SMRCloud. Build it with the current crates, or name an \
         `image` with this release"
    )]
    OutdatedProgram { program: String },
    #[error(
        "the stores of {name} cannot be converted for this release of SMRCloud, and are unchanged: {why}"
    )]
    Unconverted { name: ServiceName, why: String },
    #[error(
        "the replicas have upgraded the state, and then cancelled the release of the new program, because its \
         migrations gave different results. The old executable cannot continue from there. No data is lost: \
         release a corrected program, or the previous one with this release of SMRCloud"
    )]
    CancelledUpgrade,
    #[error(transparent)]
    Pack(#[from] PackError),
    #[error(transparent)]
    NoRollback(#[from] NoRollback),
    #[error("{application}: {why}\n{advice}")]
    NotStarted { application: String, why: String, advice: &'static str },
    /// One of several programs that are not builds of one.
    #[error("{program} {why}: list builds of one program in `programs` or `commands`")]
    NotABuild { program: PathBuf, why: String },
    #[error(
        "some builds stay, and with the others the old and the new ones are {count}, but the log names at most {BUILDS_MAX} at a time: \
         change fewer builds at once, or all"
    )]
    TooManyBuilds { count: usize },
    #[error(
        "trusted_hardware = \"tpm\" needs a TPM 2.0, but the TPM at {device} cannot be reached: {error}. Nothing was \
         started. {}; to do without a TPM, say trusted_hardware = \"software\" in [wish]",
        reach_it(device, error)
    )]
    NoTpm { device: Device, error: io::Error },
    #[error("replica {replica} ended by itself: {why}")]
    ReplicaEnded { replica: usize, why: String },
    /// A replica's public file is unusable, or a request to it has failed.
    #[error("replica {replica}: {why}")]
    ReplicaUnclear { replica: usize, why: String },
    #[error(transparent)]
    NotConfigured(#[from] NotConfigured),
    #[error("[settings] asks for what this service cannot have: {0}")]
    Settings(#[from] BadSetting),
    #[error("the replicas do not form a valid genesis: {0}")]
    Genesis(#[from] BadGenesis),
    /// Too much is lost. [`DeployError::help`] contains the advice.
    #[error("{}", refusal.facts(blueprint))]
    Refused { refusal: Refusal, blueprint: Box<Blueprint> },
    #[error("after {after:?} {waiting}")]
    TooSlow { after: Duration, waiting: String },
    #[error(
        "only {agreed} replicas state the same service key, but {needed} have to; do not use this service"
    )]
    NoAgreement { agreed: usize, needed: usize },
    #[error(transparent)]
    Halted(#[from] GivenUp),
    /// Another program would execute commands again that were already answered.
    #[error("too few replicas have finished what they were asked under it. {REPLACE}")]
    Unfinished,
    #[error(
        "its replicas have different states, and the new one needs a common state. {cure} Then release again"
    )]
    StatesDiffer { cure: String },
    #[error(
        "the replicas did not get equal states from the migrations of the new one in time, so they have \
         cancelled its release, and the state is unchanged. A migration must not depend on the machine's clock, files or \
         random numbers: correct it, and release again"
    )]
    Cancelled,
    #[error(
        "too few replicas have reversed migration `{migration}` with equal results, and the earlier program \
         cannot start without that. Release a version that has this migration and a deterministic reverse, with \
         `--replace-program` if the current one cannot finish, or restore a backup"
    )]
    Unreversed { migration: String },
    /// The new program cannot continue with the state of the service.
    #[error("the new one fails with a copy of the state: {why}")]
    Rehearsal { why: String },
    /// The service runs this file itself, and not a copy.
    #[error("{program} was rebuilt, and the service has no working copy of the previous build")]
    Rebuilt { program: PathBuf },
    #[error("{error}\nThat is the old program, which has to finish before the new one takes over")]
    OldProgram { error: Box<DeployError> },
    #[error(
        "the copy of the program that `{name}` runs is gone; `smrcloud down {name}` and `smrcloud up` make another one"
    )]
    NoProgram { name: ServiceName },
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    File(#[from] FileError),
    /// A new service failed, and its replicas were stopped.
    #[error("{error}\nNothing is left running; logs are kept in {kept}")]
    Failed { error: Box<DeployError>, kept: PathBuf },
    #[error("{error}\nCleaning up failed as well ({cleaning}); try `smrcloud down {name}`")]
    NotUndone { error: Box<DeployError>, cleaning: Box<DeployError>, name: ServiceName },
}

/// A replica that runs and may follow earlier clients and settings.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, thiserror::Error)]
#[error("replica {replica} did not receive the current client list and settings: {why}")]
pub struct NotConfigured {
    pub replica: ReplicaId,
    pub why: String,
}

impl DeployError {
    pub fn unclear(replica: ReplicaId, why: impl fmt::Display) -> DeployError {
        DeployError::ReplicaUnclear { replica: replica.index(), why: why.to_string() }
    }

    /// Advice that takes more than a few words, to be shown last.
    pub fn help(&self) -> Option<String> {
        match self {
            DeployError::Refused { refusal, blueprint } => Some(refusal.help(blueprint)),
            DeployError::NotResumed { error, .. } => error.help(),
            DeployError::Failed { error, .. } if matches!(**error, DeployError::Halted(_)) => Some(
                "a state from a backup needs a program that can read it: `smrcloud restore --program FILE` names one".to_owned(),
            ),
            DeployError::OldProgram { .. } => Some(REPLACE.to_owned()),
            _ => None,
        }
    }

    /// Marks an error that the previous program may have caused.
    pub fn under_the_old_program(self) -> DeployError {
        match self {
            DeployError::ReplicaEnded { .. }
            | DeployError::Halted(_)
            | DeployError::TooSlow { .. }
            | DeployError::Rebuilt { .. } => DeployError::OldProgram { error: Box::new(self) },
            _ => self,
        }
    }
}

fn places_of_a_service(known: &[PlaceName]) -> String {
    match known {
        [] => "its description names no places".to_owned(),
        known => format!("its places are {}", listed(known)),
    }
}

fn listed<'a>(places: impl IntoIterator<Item = &'a PlaceName>) -> String {
    places.into_iter().map(PlaceName::as_str).collect::<Vec<_>>().join(", ")
}

fn reach_it(device: &Device, error: &io::Error) -> String {
    match device {
        Device::Address(_) => "If it is one in software, start it".to_owned(),
        Device::File(_) if error.kind() == io::ErrorKind::PermissionDenied => {
            format!("You may not open it: join the group that `ls -l {device}` shows, often `tss`")
        }
        Device::File(_) => "If it is elsewhere, say `smrcloud up FILE --tpm PATH`".to_owned(),
    }
}

/// A replica that has halted, or that would exit again after a restart.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("replica {replica} cannot continue: {why}")]
pub struct GivenUp {
    pub replica: ReplicaId,
    pub why: String,
}
