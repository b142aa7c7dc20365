//! A program that matches the public enums of 0.2.0 exhaustively still compiles. These enums get no variant,
//! no field and no `#[non_exhaustive]`. A new case goes into a new enum, which is `#[non_exhaustive]` from
//! the start. So the list below never changes.
//!
//! | promised crate | how a release offered it |
//! | --- | --- |
//! | `smr` | the manual of 0.2.0 |
//! | `smr-app`, `smr-uds`, `smr-node` | the README of 0.1.0, and the dependencies of its example |
//! | `smr-wire`, `smr-crypto` | the tests of that example; `smr` re-exports parts of both |
//! | `smr-client` | `smr::client` re-exports it, and the manual of 0.2.0 links to it |
//! | `smr-transport` | `smr_client::connect` re-exports parts of it |
//!
//! All other crates are internal, also where a type of `smr-node` contains one of their enums.

use std::path::Path;

use crate::sources::{Line, lines};

/// Matches each enum without a wildcard, and lists their paths in `RELEASED`.
macro_rules! released {
    ($($name:ty { $($variant:ident $(($($position:tt)*))? $({ $($field:ident),* })?),* $(,)? })*) => {
        $(const _: fn($name) = |value| {
            type Enum = $name;
            match value {
                $(Enum::$variant $(($($position)*))? $({ $($field: _),* })? => {})*
            }
        };)*

        const RELEASED: &[&str] = &[$(stringify!($name)),*];
    };
}

released! {
    smr::client::ConnectError { File { path, source }, Descriptor { path, source }, Client(_) }
    smr::testing::Reply { Answer(_), Fault(_), Waits }

    smr_app::CheckpointFailure { Panicked, Damaged(_) }
    smr_app::CommandFault {
        Task(_), ReplyTooLong { bytes, bytes_max }, CrowdedOut, Endless, ReadsDiffering, RepliesDiffer,
        ReadsOnly, Expired,
    }
    smr_app::CommandOutcome { Answer(_), Fault(_) }
    smr_app::HostError {
        NotNext { slot, expected }, NotLast { slot, last }, NoState, QueueFull { queue_slots_max },
    }
    smr_app::HostEvent {
        Executed { slot, outcomes, late, results }, Checkpointed { slot, state },
        CheckpointFailed { slot, why }, Restored { slot, result },
    }
    smr_app::Strategy { Quiescent, Rolling }
    smr_app::Unavailable { TooManyTimers, TooDeep, TooManyChildren, NoHost }
    smr_app::WhichCommand { Nth(_), At(_) }
    smr_app::host::BadHostConfig { Scheduler(_), Commands { commands_max, least }, Queue }
    smr_app::state::Taken { Whole(_), Cut(_) }
    smr_app::text::BadWord { Unclosed, Trailing, Escape }
    smr_app::usage::Part { Word, Number, Words, Text, Command }

    smr_client::Effect {
        Connect(_), Disconnect(_), Send { contact, frame }, Arm { at }, Done { ticket, result }, Report(_),
    }
    smr_client::Event {
        Start, Call { ticket, command }, Again { ticket, unknown }, CallWithin { ticket, command, limit_ms },
        AgainWithin { ticket, unknown, limit_ms }, Contacts(_), Moved(_), Connected(_, _), ReadsDeadlines(_),
        KnowsChannel { contact, channel }, Disconnected { contact, why }, Estranged { contact, why },
        Frame { contact, frame }, Timer, Close,
    }
    smr_client::Failure {
        Refused(_), Fault(_), Forbidden { why }, Expired, Unknown(_), Unreachable { last },
        Strangers { last }, Unwelcome { why }, Overloaded { waiting, bytes }, TooLarge { bytes, bytes_max },
        Closed, Abandoned,
    }
    smr_client::Report {
        Opened(_), SessionGone(_), Resent { contact, before }, Hint { contact, hint }, Lie { contact, lie },
        Lost { contact, why }, Surplus(_),
    }
    smr_client::Trouble { Hint(_), Channel(_), Lie(_), Silence, Expires { within_ms, last } }
    smr_client::connect::BadClient {
        Config(_), NoEndpoints { name }, NoProofs { name }, OtherKey { name }, Chance,
    }
    smr_client::outcome::Lie { Path, Signature, Unproven, NeverAsked, Kind }

    smr_uds::Blocked { KeepsPlace, YieldsPlace }
    smr_uds::Fault {
        Panicked, ForeignAwait, SecondRequest, DroppedRequest, OtherScheduler, Relock, Deadlock, ValueLost,
        MutexNotHeld, OtherMutex, TooManyPermits, TooManyWaiting, TooManySpawned, WaitAfterWrite,
    }
    smr_uds::Order { RoundRobin, Blocks, Clocks }
    smr_uds::Resume { GoOn, Recall }
    smr_uds::Start { AtOnce, AsPrimary }
    smr_uds::TaskEnd<()> { Done(_), Fault(_) }
    smr_uds::WokenBy { Task(_), Recall }
    smr_uds::core::Denial { Deadlock, TooManyWaiting, TooManySpawned, OtherMutex }
    smr_uds::core::Effect {
        Granted(_), Denied(_, _), Waits(_), Woken { task, by, then }, Spawned { by, child }, Wanted(_),
        Left(_), Suspended,
    }
    smr_uds::core::Misuse { NotRunning, UnknownObject, HeldByAsker, NotHeld, TooManyPermits }
    smr_uds::core::Op {
        Acquire { lock, share }, Wait { condition, lock, then }, NotifyOne(_), NotifyAll(_), Arrive(_), Yield,
        Spawn, WakeDue,
    }
    smr_uds::core::Share { All, Part(_) }
    smr_uds::core::Then { Relock, Restart }
    smr_uds::executor::Refused { Config(_), Full(_) }

    smr_wire::Access { Ordered }
    smr_wire::Call {
        Open { nonce, window }, Commands { session, access, commands }, Close { session },
        TimedCommands { session, access, commands },
    }
    smr_wire::FromContact { Welcome { version, certificate }, Reply(_), Hint { about, hint }, Addresses(_) }
    smr_wire::Hint { Busy, NotReady, TooLarge { bytes_max }, Unacceptable(_) }
    smr_wire::Outcome { Answer(_), Opened(_), Refused(_), Fault(_) }
    smr_wire::Refusal { SessionGone, Stale, TooLarge, Full }
    smr_wire::ReplyProof { Certified { slot, path, signature }, Channel { slot } }
    smr_wire::ToContact {
        Hello { service, version }, Request(_), Identify { client, signature }, Refute { client, about },
    }
    smr_wire::client::BadCertificate { OtherService, Expired, OtherChannel, Signature }
    smr_wire::client::BadRequest { OtherService, Window, CommandCount, Numbers, Signature }
    smr_wire::client::FaultModel { Crash, Hybrid, Byzantine }
    smr_wire::client::ProofKind { Certified, Channel }
    smr_wire::codec::CodecError { TooLong { bytes, bytes_max }, Malformed(_) }

    smr_transport::address::BadAddress { Long, NoPort(_), Port(_), Brackets(_), Ip(_), Name(_) }
    smr_transport::tls::Expect { Pinned(_), Any }

    smr_crypto::dkg::Assurance { Confirmed(_), Attested }
    smr_crypto::dkg::BadDealing {
        Degree { coefficients, threshold }, Shares { shares, participants }, Point, Ephemeral, Constant,
        ConstantProof, EphemeralProof, OtherShare,
    }
    smr_crypto::dkg::BadSetup {
        Participants(_), Counts { participants, threshold, dealings, confirmations }, Key(_),
    }
    smr_crypto::dkg::Command { Deal(_), Confirm(_), Close }
    smr_crypto::dkg::Failure { TooFewDealers { dealers }, Setup(_) }
    smr_crypto::dkg::NoShare { NotClosed, NoParticipant(_), OtherKey, BadShares { dealers }, Zero }
    smr_crypto::dkg::Phase { Dealing, Confirming, Closed, Failed }
    smr_crypto::dkg::Progress {
        Dealt, DealingsComplete, Equivocated, Confirmed { excluded, unproven }, Closed(_),
        Broken { dealers, unproven }, Failed(_),
    }
    smr_crypto::dkg::Reason { Equivocated, BadShare { accuser } }
    smr_crypto::dkg::Refused {
        NoParticipant(_), Over, Late, Early, Excluded, Repeated, BadDealing(_), TooManyComplaints(_),
        Unconfirmed { confirmations, needed },
    }
    smr_crypto::threshold::CombineError {
        TooFew { shares, threshold }, NoParticipant(_), Repeated(_), Malformed(_),
    }

    smr_node::Cause {
        Told, Orphaned, DiskFull, DiskFailed, LogDamaged, LogLost, StateFlawed, CoreLost, NoApplication,
        System, Unfit, OtherProgram { needs }, Panicked, DirectoryLost, Killed { signal }, Failed { code },
    }
    smr_node::Ended {
        Panicked(_), WithCore(_), Disk(_), StoreDeleted(_), Flawed(_), Outdated(_), NoHost(_), SetBack(_),
        OtherProgram(_), Unnamed(_),
    }
    smr_node::NodeError {
        Identity(_), File(_), Bind { listen, error }, HasRun { dir }, NoGenesis { dir }, Genesis(_),
        NotAMember, OtherMember { replica, address }, Start(_), Application(_), Boots(_), Disk(_), Core(_),
        Ended(_), Signals(_), Runtime(_),
    }
    smr_node::NodePhase { GeneratingKey, Ready, ChangingView, CatchingUp, Rejoining, Healing, Halted }
    smr_node::ProgramFaultKind { Endless, Reply, State }
    smr_node::Stall { Stopped, Silent { for_ms } }
    smr_node::backup::Question { Snapshot { slot }, Leaves { block }, Chunks { section, chunk }, Genesis }
    smr_node::backup::RestoreError { OtherKeys { replica }, Identity(_), File(_), Disk(_) }
    smr_node::entry::BadArguments {
        Unknown(_), Missing(_), NoValue(_), Value { name, value, wanted }, Advertised(_),
    }
    smr_node::files::FileError {
        Io { path, error }, Malformed { path, error }, TooLarge { path, bytes_max }, Exposed { path, wanted },
        Writable { path }, Owner { path, owner, user }, InUse { path },
    }
    smr_node::files::Secrecy { Public, Secret }
    smr_node::identity::IdentityError { File(_), NoSeed { path }, Sealing(_), Chance(_) }
    smr_node::local::Checkpoints { Quiescent, Rolling }
    smr_node::log::LogFormat { Text, Json }
    smr_node::metrics::RefusalKind { Hello, TooLong, Malformed, AskedTooMuch, Message(_) }
    smr_node::monitoring::MonitoringAddress { Off, At(_) }
    smr_node::node::StartError { UnknownApplication { wanted, known }, Host(_), Threads(_), Core(_), Disk(_) }
    smr_node::operator::Answer {
        Status(_), Service(_), Readmitted, Ordered, Data, Stopping, Granted, Refused(_),
    }
    smr_node::operator::Ask {
        Status, Service, Readmit(_), Order(_), Access(_), Backup(_), Settings(_), Checkpoints(_),
        Addresses(_), Stop, Zone(_),
    }
    smr_node::operator::OperatorError { Unreachable(_), Broken(_), Silent(_), Refused(_), Unexpected(_) }
    smr_node::operator::Order {
        Seal { configuration, slot }, Restart(_), Finish, TakeCheckpoint, Checkpoint(_), Upgrade(_),
        Release(_), Settings(_), Schedule(_), Rights(_), Reconfigure(_), Administrator(_),
    }
    smr_node::outbox::Put { Queued, Overflowed, Closed }
    smr_node::serve::Stopped { Told, Orphaned }
    smr_node::store::writer::Report {
        Durable(_), Pruned(_), Kept(_), NotKept { slot, error }, Failed(_), Panicked(_),
    }
    smr_node::trusted::Answer { Attested(_), Dealt(_) }
    smr_node::trusted::Backing { InProcess, Process(_) }
    smr_node::trusted::BackingName { InProcess, Process }
    smr_node::trusted::CoreError {
        Start(_), Talk(_), Strange { pid, what }, Identity(_), Tpm(_), Gone { pid, how },
    }
    smr_node::trusted::Precaution {
        OwnUser, Untraceable, NoCoreDump, MemoryLocked, NoNewPrivileges, Landlock, Seccomp,
    }
    smr_node::trusted::boots::BadBoots {
        File(_), None { path }, Count { path, found, members }, Forged { replica },
    }
    smr_node::trusted::exchange::Ask { Begin, Join(_), Attest(_), Deal(_) }
    smr_node::trusted::exchange::Misuse { Garbage, Again, Early, Window }
    smr_node::trusted::exchange::Said { Born { key, precautions }, Joined, Attested(_), Refused(_), Dealt(_) }
    smr_node::trusted::tpm::Device { File(_), Address(_) }
    smr_node::trusted::tpm::TpmError {
        Unreachable { device, error }, Refused { device, what, code }, Strange { device },
    }
}

// Users of `smr` name these enums by other paths.
const _: fn(smr::Unavailable) -> smr_app::Unavailable = |same| same;
const _: fn(smr::client::BadClient) -> smr_client::connect::BadClient = |same| same;
const _: fn(smr::client::Failure) -> smr_client::Failure = |same| same;
const _: fn(smr::client::ReplyProof) -> smr_wire::ReplyProof = |same| same;
const _: fn(smr::client::Trouble) -> smr_client::Trouble = |same| same;
const _: fn(smr::text::BadWord) -> smr_app::text::BadWord = |same| same;

/// The folders of the promised crates.
const PROMISED: &[&str] = &["smr", "app", "client", "uds", "wire", "transport", "crypto", "node"];

/// Sources of internal crates, each with the promised crate that re-exports them.
const REEXPORTED: &[(&str, &str)] =
    &[("node", "os/src/files.rs"), ("app", "app-core/src"), ("app", "etcd-store/src")];

/// Enums that no program of a user can match. `DiskError` has no public path, and the others exist only with
/// the feature `misbehave`, which serves tests.
const UNMATCHED: &[&str] = &["smr_node::DiskError", "smr_node::Attempt", "smr_node::Misbehaviour"];

#[test]
fn a_public_enum_of_a_promised_crate_is_released_or_non_exhaustive() {
    let (lines, mut found) = (lines(".rs"), Vec::new());
    let own = PROMISED.iter().map(|folder| (folder, Path::new(folder).join("src")));
    for (folder, sources) in own.chain(REEXPORTED.iter().map(|(folder, sources)| (folder, sources.into()))) {
        let sources = Path::new("crates").join(sources);
        let is_inside = |line: &&Line| line.file.ancestors().any(|above| above.ends_with(&sources));
        found
            .extend(exhaustive_enums(lines.iter().filter(is_inside)).into_iter().map(|name| (*folder, name)));
    }
    // One crate may have two enums of one name, so each entry accounts for one enum only.
    for path in RELEASED.iter().chain(UNMATCHED) {
        let parts: Vec<&str> = path.split("::").map(identifier).collect();
        let listed = (parts[0].trim_start_matches("smr_"), parts[parts.len() - 1]);
        let place = found.iter().position(|other| *other == listed);
        found.remove(place.unwrap_or_else(|| panic!("{path} is not in the sources of its crate")));
    }
    assert!(found.is_empty(), "these new public enums need `#[non_exhaustive]`: {found:?}");
}

/// The names of the public enums without `#[non_exhaustive]`.
fn exhaustive_enums<'a>(lines: impl Iterator<Item = &'a Line>) -> Vec<&'a str> {
    let (mut names, mut is_marked) = (Vec::new(), false);
    for line in lines.map(|line| line.text.trim()) {
        if line == "#[non_exhaustive]" {
            is_marked = true;
        } else if let Some(rest) = line.strip_prefix("pub enum ").filter(|_| !is_marked) {
            names.push(identifier(rest));
        } else if !line.starts_with("//") && line.ends_with(['{', '}', ';']) {
            // The attribute belongs to the item that begins or ends here.
            is_marked = false;
        }
    }
    names
}

/// The identifier with which `text` begins.
fn identifier(text: &str) -> &str {
    text.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}
