//! The steps that a plan consists of. Each one may be interrupted and repeated.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use smr_machines::Away;
use smr_machines::rehearsal::Rehearsal;
use smr_node::operator;
use smr_plan::{Atomicity, Blueprint, Place};
use smr_records::builds::{Builds, Runs};
use smr_records::deposit::Deposit;
use smr_records::disks::Disk;
use smr_records::error::NotConfigured;
use smr_records::record::handover::Successor;
use smr_replica::witness::Accepted;
use smr_replica::{Genesis, Order, Pairing, ReadmissionCertificate, Reconfiguration};
use smr_wire::{ReplicaId, Slot};

use super::method::Fitness;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Replica(ReplicaId, Action),
    Partner(ReplicaId, PartnerAction),
    /// Sends an order for the log. One replica that receives it is enough, and later reports show its effect.
    Send {
        what: &'static str,
        order: Order,
        to: BTreeSet<ReplicaId>,
    },
    /// Sends a seal or a restart certificate. The log cannot pass these on, so a refusal is a failure.
    RestartCores {
        what: &'static str,
        order: operator::Order,
        to: BTreeSet<ReplicaId>,
    },
    /// Gives the genesis to new members, stores the order as the last one, and sends it.
    Reconfigure {
        order: Box<Reconfiguration>,
        joining: BTreeSet<ReplicaId>,
        to: BTreeSet<ReplicaId>,
    },
    /// Sends the current clients, local settings and addresses.
    Configure(BTreeSet<ReplicaId>),
    /// Sends the addresses of the members to all replicas, or else to their machines.
    SendAddresses,
    /// Erases all replicas but this many, and removes them from the record.
    Retire(usize),
    /// Stops and erases a former replica whose machine was out of reach, and removes it from the record.
    EraseAbandoned(Box<Away>),
    /// Erases what an interrupted start of a further replica has left at a place. It is attempted only once.
    EraseUnrecorded(ReplicaId, Option<Box<Place>>),
    /// Stores a copy of the record at all agents that answer. Fails unless this many have it afterwards.
    Deposit {
        deposit: Arc<Deposit>,
        needed: usize,
    },
    /// Deletes the directories of replaced replicas.
    DeleteReplaced,
    /// Stores the genesis of a new service, and gives it to all replicas.
    Begin(Box<Genesis>),
    /// Fails if one of these replicas answers although it has exited here: the service is a copy.
    RefuseCopy(BTreeSet<ReplicaId>),
    /// Stores copies of the builds that this description names.
    CopyProgram(Box<Blueprint>),
    /// Lets the builds that are not `current` try a copy of the state. `files` has the names of the builds.
    Rehearse {
        builds: Builds,
        current: Builds,
        files: Vec<String>,
    },
    /// Has the replicas take a checkpoint, while they continue.
    Checkpoint,
    /// Has the replicas accept no more commands, and write a checkpoint that covers all accepted ones.
    Finish,
    /// As [`Step::Finish`], but the checkpoint has the state before this migration. It gets `extra` time.
    Reverse {
        migration: String,
        extra: Duration,
    },
    /// Stops all replicas but these.
    StopAllBut(BTreeSet<ReplicaId>),
    /// Writes new stores for these builds, if an earlier release has written the present ones.
    Convert(Builds),
    /// Selects the programs with which replicas start.
    Select(Runs),
    /// Deletes the copies of programs that are not selected.
    DeletePrograms,
    /// Has all agents accept the administrator's next key beside the current one.
    AddKey,
    /// Makes the next key the only one.
    ReplaceKey,
    /// Stops and erases the service that a restore or rescue has begun, with its record.
    EraseAttempt,
    /// Gives the files that a rescue has set aside their place again.
    PutBack,
    /// Signs that the service continues its predecessor, with the key of the previous administrator.
    SignSuccession,
    /// Removes the open recovery from the record. The previous files stay aside from then on.
    EndRecovery,
}

/// A step for one replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// Starts its agent, if that has exited.
    Wake,
    /// Moves its directory from this machine to its place, and erases an earlier one there.
    Install,
    /// Starts it with its keys and store.
    Start,
    /// Starts a new replica with this number.
    Create,
    /// Fails if [`Action::Start`] would.
    CheckStart,
    /// Fails if [`Action::Create`] would.
    CheckCreate,
    Stop,
    /// Stops it, and removes its keys and store.
    Erase,
    /// Gives its machine the programs of a staged release.
    Deliver,
    /// Accepts a copied store as the original.
    AcceptCopy,
    /// Has its next start fetch the state from the others.
    DiscardStore,
    Readmit(ReadmissionCertificate),
    AcceptReplay(Slot, Accepted),
    /// Fails with its exit report, or else with the end of its log.
    ReportExit,
}

/// A step for the second replica of a planned replacement.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum PartnerAction {
    /// Starts a successor. If there is no room for it, the change notes that.
    Create(Successor),
    Start,
    /// Links it to the member. A successor gets the genesis and its order first.
    Pair(Box<Pairing>, Option<Box<Reconfiguration>>),
    /// Stops it, removes its keys and store, and ends the handover.
    Erase,
}

/// What a step has found out.
#[derive(Debug)]
pub(crate) enum Outcome {
    Done,
    Copied(Builds, Atomicity),
    /// The record in this directory names the new agent.
    Installed(PathBuf),
    /// The successor of an erased replica is stored on the disk of the service instead.
    DiskGivenUp(Disk),
    Rehearsed {
        rehearsal: Rehearsal,
        took: Duration,
        fitness: Fitness,
    },
    Configured(Vec<NotConfigured>),
}

impl Step {
    pub(crate) fn replica(&self) -> Option<ReplicaId> {
        if let Step::Replica(replica, _) = self { Some(*replica) } else { None }
    }

    /// Whether the supervisor of a zone may take this step.
    pub(crate) fn is_for_zones(&self) -> bool {
        matches!(self, Step::Replica(_, Action::Start | Action::Readmit(_)))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Step::Replica(replica, action) => return write!(f, "{} replica {replica}", action.verb()),
            Step::Partner(replica, action) => return write!(f, "{} replica {replica}", action.verb()),
            Step::Send { what, .. } | Step::RestartCores { what, .. } => return write!(f, "order {what}"),
            Step::Reconfigure { .. } => "order the next members",
            Step::Configure(_) => "send the clients and settings",
            Step::SendAddresses => "send the addresses",
            Step::Retire(_) => "erase the replicas that are not needed",
            Step::EraseAbandoned(away) => {
                let verb = if away.is_inherited() { "stop" } else { "erase" };
                return write!(f, "{verb} the former replica at {}", away.place.name);
            }
            Step::EraseUnrecorded(replica, _) => return write!(f, "erase the unfinished replica {replica}"),
            Step::Deposit { .. } => "store a copy of the record at the agents",
            Step::DeleteReplaced => "delete the files of replaced replicas",
            Step::Begin(_) => "send the genesis",
            Step::RefuseCopy(_) => "check that the service runs nowhere else",
            Step::CopyProgram(_) => "copy the program",
            Step::Rehearse { .. } => "try the program with a copy of the state",
            Step::Checkpoint => "take a checkpoint",
            Step::Finish => "finish the accepted commands",
            Step::Reverse { migration, .. } => return write!(f, "reverse migration `{migration}`"),
            Step::StopAllBut(_) => "stop the replicas",
            Step::Convert(_) => "convert the stores",
            Step::Select(_) => "select the program",
            Step::DeletePrograms => "delete unused programs",
            Step::EraseAttempt => "erase the interrupted attempt",
            Step::PutBack => "put the previous files back",
            Step::SignSuccession => "sign the statement of succession",
            Step::EndRecovery => "finish the recovery",
            Step::AddKey => "send the next key to the agents",
            Step::ReplaceKey => "replace the administrator's key",
        })
    }
}

impl PartnerAction {
    fn verb(&self) -> &'static str {
        match self {
            PartnerAction::Create(Successor::Final) => "create the successor of",
            PartnerAction::Create(Successor::Interim) => "create an interim successor of",
            PartnerAction::Start => "start the second",
            PartnerAction::Pair(..) => "link the successor to",
            PartnerAction::Erase => "stop and erase the surplus",
        }
    }
}

impl Action {
    fn verb(&self) -> &'static str {
        match self {
            Action::Wake => "reach the machine of",
            Action::Install => "install the store of",
            Action::Start => "start",
            Action::Create => "create a new",
            Action::CheckStart | Action::CheckCreate => "check the program and the place of",
            Action::Stop => "stop",
            Action::Erase => "stop and erase",
            Action::Deliver => "send the programs to",
            Action::AcceptCopy => "accept the copied store of",
            Action::DiscardStore => "discard the store of",
            Action::Readmit(_) => "readmit",
            Action::AcceptReplay(..) => "accept the replay of",
            Action::ReportExit => "report the exit of",
        }
    }
}
