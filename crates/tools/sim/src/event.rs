//! The events of a simulation, the messages in transit, and the entries of a scenario's record.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use smr_consensus::ProtocolName;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_replica::system::SystemState;
use smr_replica::{Event, Message, Snapshot, Timer};
use smr_state::Taken;
use smr_wire::frames::ClientFrame;
use smr_wire::{ConfigurationNumber, FromContact, ReplicaId, Slot};

use crate::network::Weather;
use crate::regions::Host;
use crate::reply::AnyReply;
use crate::trace::Said;

/// An event at a point of simulated time.
#[derive(Debug)]
pub(crate) enum SimEvent {
    /// A message arrives.
    Arrival(Letter),
    /// A timer of a replica expires, unless it was disarmed or armed again.
    Timer { machine: usize, timer: Timer, due_us: u64 },
    /// The runtime of a replica reports an event.
    Event { machine: usize, event: Event },
    /// The runtime checks the application for starvation and due commands.
    Look { machine: usize, look_us: u64 },
    /// A worker thread converts a snapshot to chunks.
    Chunk { machine: usize, slot: Slot, turn: u64, system: Box<SystemState>, application: Taken },
    /// The standby of a staged release continues.
    Standby { machine: usize, turn: u64 },
    /// A disk operation is complete.
    Disk { machine: usize, work: DiskWork },
    /// The administrator checks a replica with a new incarnation.
    Operator { machine: usize },
    /// The administrator takes the next step of a change of members.
    Administrator,
    /// The administrator wants a new machine in the place of this replica.
    Renew(ReplicaId),
    /// The administrator wants another protocol.
    Switch(ProtocolName),
    /// A timer of a client expires.
    Client { client: usize },
    /// A fault begins or ends.
    Fault(Fault),
}

/// A message in transit.
#[derive(Clone, Debug)]
pub enum Letter {
    /// A message between replicas, with the configuration of its sender.
    Peer { from: usize, to: usize, configuration: ConfigurationNumber, message: Message },
    /// A frame of a client to a contact.
    ToContact { client: usize, contact: usize, frame: ClientFrame },
    /// A reply or a push.
    Reply { client: usize, contact: usize, reply: AnyReply },
    /// Any other frame of a contact to a client.
    ToClient { client: usize, contact: usize, frame: FromContact },
}

/// A completed operation of a disk.
#[derive(Clone, Debug)]
pub(crate) enum DiskWork {
    /// All records up to this one are durable.
    Synced(u64),
    Kept(Box<(CheckpointCertificate, Arc<Snapshot>)>),
}

/// A fault, or the end of one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Separates these hosts from all others.
    Cut(BTreeSet<Host>),
    /// Removes the oldest partition.
    Reconnect,
    /// Pauses a machine for this time in microseconds.
    Pause(usize, u64),
    /// Resumes a paused machine.
    Thaw(usize),
    /// Stops a machine for ever.
    Kill(usize),
    /// Crashes a machine, and restarts it from its disk after this time in microseconds.
    Crash(usize, u64),
    /// Like `Crash`, but a bit of the disk flips in between. If the store finds the damage, the replica
    /// starts a new incarnation.
    Rot(usize, u64),
    /// Restarts a crashed machine, with or without a flipped bit on its disk.
    Return(usize, bool),
    /// Restarts a machine with a new trusted core. The administrator signs a readmission certificate.
    Reboot(usize),
    /// Restarts a machine without its disk and its memory. The administrator signs a readmission certificate.
    Forget(usize),
    /// Flips a bit in the memory of a machine's application, and one in the next state that it writes to
    /// disk. The number selects the bits.
    Flip(usize, u64),
    Weather(Weather),
    /// Ends all faults of links. Pauses end before.
    Heal,
}

/// A replica or a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Party {
    Replica(usize),
    Client(usize),
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Party::Replica(index) => write!(f, "r{index}"),
            Party::Client(index) => write!(f, "c{index}"),
        }
    }
}

/// An entry of a scenario's record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Note {
    /// A message arrives.
    Arrives { from: Party, to: Party, words: String },
    /// An event without a sender: a timer expires, or the script shows a state.
    RunsOut { who: Party, words: String },
    /// A message is sent, and waits or is lost.
    Sends { from: Party, to: Party, words: String, lost: bool },
    /// An observation at a replica or client.
    Says { who: Party, words: String },
    /// The meaning of a digest's name.
    Means(String),
}

impl Note {
    pub fn says(who: Party, words: String) -> Note {
        Note::Says { who, words }
    }
}

impl Letter {
    pub fn said(&self) -> Said {
        match self {
            Letter::Peer { from, to, message, .. } => {
                Said::Between { from: *from, to: *to, message: message.clone() }
            }
            Letter::ToContact { frame, .. } => Said::ToContact(frame.clone()),
            Letter::Reply { reply, .. } => Said::FromContact(reply.frame()),
            Letter::ToClient { frame, .. } => Said::FromContact(frame.clone().into()),
        }
    }

    /// The sender and the receiver.
    pub fn ends(&self) -> (Party, Party) {
        match self {
            Letter::Peer { from, to, .. } => (Party::Replica(*from), Party::Replica(*to)),
            Letter::ToContact { client, contact, .. } => (Party::Client(*client), Party::Replica(*contact)),
            Letter::Reply { client, contact, .. } | Letter::ToClient { client, contact, .. } => {
                (Party::Replica(*contact), Party::Client(*client))
            }
        }
    }
}

impl SimEvent {
    /// Whether the event is only a timer, so that no message or result is pending.
    pub(crate) fn is_wait(&self) -> bool {
        matches!(self, SimEvent::Timer { .. } | SimEvent::Look { .. } | SimEvent::Client { .. })
    }

    pub(crate) fn machine(&self) -> Option<usize> {
        match self {
            SimEvent::Arrival(
                Letter::Peer { to: machine, .. } | Letter::ToContact { contact: machine, .. },
            )
            | SimEvent::Timer { machine, .. }
            | SimEvent::Event { machine, .. }
            | SimEvent::Look { machine, .. }
            | SimEvent::Standby { machine, .. }
            | SimEvent::Chunk { machine, .. }
            | SimEvent::Disk { machine, .. } => Some(*machine),
            SimEvent::Arrival(Letter::Reply { .. } | Letter::ToClient { .. })
            | SimEvent::Operator { .. }
            | SimEvent::Administrator
            | SimEvent::Renew(_)
            | SimEvent::Switch(_)
            | SimEvent::Client { .. }
            | SimEvent::Fault(_) => None,
        }
    }
}
