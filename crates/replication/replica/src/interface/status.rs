//! The status of a replica, for operators.

use std::collections::BTreeSet;
use std::sync::Arc;

use smr_consensus::{Group, ProtocolName};
use smr_crypto::Digest;
use smr_genesis::membership::reconfiguration::Misfit;
use smr_genesis::parameters::scheduling::Scheduling;
use smr_genesis::parameters::settings::{AgreedSettings, Settings};
use smr_genesis::parameters::tuning::Tuned;
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Slot, View};

use crate::state::confirmation::ProgramFault;
use crate::state::programs::{OtherProgram, Programs};
use crate::state::rights::Rights;
use crate::state::system::erasure::OldShares;
use crate::state::web::WebStatus;
use crate::witness::Difference;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Phase {
    /// The service has no key yet.
    GeneratingKey,
    /// The replica orders, executes and answers.
    Ready,
    /// It waits for the next primary.
    ChangingView,
    /// It fetches slots that it missed.
    CatchingUp,
    /// It lost its votes. It follows the others until a configuration names its new incarnation.
    Rejoining,
    /// Its state is wrong. It answers no client until it has fetched the right one; see [`Flaw`].
    Healing,
    /// It answers no client any more; see [`Halt`].
    Halted,
}

/// A fault in the state of a replica.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Flaw {
    #[error("its state after slot {0} differs from the one that the others certified")]
    Diverged(Slot),
    /// Memory has failed, or the application panicked.
    #[error("it has no state after slot {0}: {1}")]
    NoState(Slot, String),
    #[error("a command of slot {0} does not end here, though it did on the other replicas")]
    Stuck(Slot),
    #[error("its replay of slot {0} differs from what it executed before")]
    Replay(Slot),
}

/// Reason why a replica answers no client any more.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Halt {
    /// Its state was wrong again after each repair.
    #[error(
        "{0}, again and again, though it fetched a right one; its memory fails, or it runs another program than the others: \
         replace this replica"
    )]
    CannotHeal(Flaw),
    /// Its state is wrong, and no other replica has the right one.
    #[error("{0}, and there is no other replica that has the right one")]
    Alone(Flaw),
    /// The application cannot restore a certified state.
    #[error(
        "the application cannot read the state that the others certified ({0}); run the same version everywhere"
    )]
    RestoreFailed(String),
    /// Its store is older than its vote for the checkpoint after this slot.
    #[error(
        "the store of this replica is older than its vote for the checkpoint after slot {0}, so its disk or virtual \
         machine was set back: start the replica again, and it fetches its state from the others"
    )]
    SetBack(Slot),
    /// Another program has to execute the next commands.
    #[error(transparent)]
    OtherProgram(#[from] OtherProgram),
    /// The replica is no member any more.
    #[error("configuration {0} of the service continues without this replica")]
    Left(ConfigurationNumber),
}

/// Reason why a replica refuses a restart certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotRestarted {
    /// The administrator of this service did not sign it, or it does not name a core for each replica.
    #[error("the administrator of this service has not signed the restart certificate")]
    Unsigned,
    /// This replica has decided more slots, which would be lost.
    #[error(
        "the restart certificate ends the configuration with slot {slot}, but slot {decided} is decided here"
    )]
    DecidedMore {
        /// The last slot according to the certificate.
        slot: Slot,
        /// The last slot that this replica has decided.
        decided: Slot,
    },
    /// The replica follows another certificate for the same configuration.
    #[error("this replica follows another restart certificate for configuration {0}")]
    Another(ConfigurationNumber),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    pub phase: Phase,
    /// The programs that execute the log.
    pub programs: Programs,
    /// Agreed settings that differ from those of the genesis.
    pub agreed: Settings,
    /// The scheduler of the application.
    pub scheduling: Scheduling,
    /// Those after the next change of configuration, if one is pending.
    pub next_agreed: AgreedSettings,
    /// What clients may do after the last admitted slot.
    pub rights: Rights,
    pub web: WebStatus,
    /// Whether the log names another program than that of this replica, which then executes nothing.
    pub unreleased: bool,
    /// The build that this replica runs.
    pub program: Digest,
    /// The epoch of the shares of the service key.
    pub epoch: Epoch,
    /// The members of the current configuration.
    pub voters: Arc<Group>,
    /// The protocol of that configuration.
    pub protocol: ProtocolName,
    /// Whether the configuration counts the replica's votes.
    pub votes: bool,
    /// The last slot of the configuration, if the replica has sealed it. It is in force once all promises are
    /// on disk.
    pub sealed: Option<Slot>,
    /// Reason why the last restart certificate was refused, if it was.
    pub not_restarted: Option<NotRestarted>,
    /// Reason why the last order for other members cannot be followed now, if there is one.
    pub not_reconfigured: Option<Misfit>,
    /// Whether the members have yet to get their shares of the service key after a change.
    pub reshares: bool,
    /// The slot of the last state on disk, if the replica was ordered to finish and that state covers every
    /// command that it accepted.
    pub finished: Option<Slot>,
    /// The current view, or the one that the replica is on its way to.
    pub view: View,
    pub primary: ReplicaId,
    /// The last slot of its decided prefix.
    pub decided: Slot,
    pub executed: Slot,
    /// The last stable checkpoint.
    pub stable: Slot,
    /// Digest of everything ordered and answered up to `executed`. It is equal on all correct replicas.
    pub digest: Digest,
    /// Number of entries that wait for ordering.
    pub waiting: usize,
    pub sessions: usize,
    /// Bytes of the application's state at the last checkpoint.
    pub state_bytes: u64,
    /// The limit of the state that follows from the [disks](crate::disks).
    pub state_room: Option<u64>,
    /// Commands of clients that the log has admitted. Repeats do not count.
    pub admitted_commands: u64,
    pub share: bool,
    pub old_shares: OldShares,
    /// Members that sent this replica a bad signature share, or whose bad dealing the log has proven.
    pub accused: BTreeSet<ReplicaId>,
    /// Progress of key generation, for people.
    pub ceremony: String,
    /// The flaw of its state, until the certified one is installed.
    pub healing: Option<Flaw>,
    pub heals: u64,
    /// The command whose replay differs, while the replica is silent because of it.
    pub replay_differs: Option<Difference>,
    /// Sections of a state that are fetched, and all of them.
    pub fetched: Option<(u32, u32)>,
    pub halted: Option<Halt>,
    /// The last mistakes of the program that the log has found, oldest first.
    pub program_faults: Vec<ProgramFault>,
    /// The settings that this replica has derived from its measurements.
    pub tuned: Vec<Tuned>,
}
