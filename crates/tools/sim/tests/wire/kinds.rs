//! The kinds of everything that replicas and clients decode. The matches are exhaustive, so a new variant
//! compiles only once it is listed here. The fuzzers then fail until the corpus has it.

use borsh::BorshDeserialize;
use smr_consensus::sync::SyncMessage;
use smr_consensus::{Message as Ordering, lanes, pbft};
use smr_replica::message::PeerMessage;
use smr_replica::system::SystemCommand;
use smr_replica::{Message, Order};
use smr_wire::cosigned::{CosignedProof, CosignedReply};
use smr_wire::frames::{ClientFrame, ContactFrame};
use smr_wire::{Call, FromContact, Hint, Outcome, Reply, ReplyProof, Request, ToContact};

pub(crate) trait Kinds {
    fn kinds() -> Vec<String>;
    fn kind(&self) -> String;
}

/// Lists the variants of an enum. Those after the semicolon have a kind for each one of an inner type.
macro_rules! kinds {
    (
        $type:ty $(where $generic:ident)?: $($plain:ident)*;
        $($name:literal $outer:pat => $inner:ident: $of:ty),*
    ) => {
        impl$(<$generic>)? Kinds for $type {
            fn kinds() -> Vec<String> {
                let plain: &[&str] = &[$(stringify!($plain)),*];
                plain.iter().map(ToString::to_string)
                    $(.chain(<$of>::kinds().iter().map(|kind| [$name, kind].concat())))*
                    .collect()
            }

            fn kind(&self) -> String {
                match self {
                    $(Self::$plain { .. } => stringify!($plain).into(),)*
                    $($outer => [$name, &$inner.kind()].concat(),)*
                }
            }
        }
    };
}

kinds! { PeerMessage:
    KeyShareQuery KeyShare
    ShareOn Agrees ShareQuery CheckpointVote Stable Moved Reconfigured StateQuery StateOffer LeavesQuery
    Leaves ListsQuery Lists ChunksQuery Chunks Results ReadQuery ReadIndex HistoryQuery History
    Probe Echo Load SlotResult Admitted Cosigned SignaturesWanted SharesWanted Reads ReadLeaves ReadsDeclined;
}
kinds! { SyncMessage<C> where C:
    Forward ViewChangeVotes Status Fetch Decided Pruned FetchBody Body Resigns Misses Consents;
}
kinds! { pbft::Message: Proposal Vote ViewChange NewView;
    "" Self::SyncMessage(sync) => sync: SyncMessage<()>
}
kinds! { lanes::Message: Endorse Propose ViewChange NewView Acknowledge Begun Nudge;
    "" Self::SyncMessage(sync) => sync: SyncMessage<()>
}
kinds! { Call: Open Commands TimedCommands Close; }
kinds! { ToContact: Hello Identify Refute; "Request " Self::Request(Request { call, .. }) => call: Call }
kinds! { Hint: Busy NotReady TooLarge Unacceptable; }
kinds! { Outcome: Answer Opened Refused Fault; }
kinds! { ReplyProof: Certified Channel; }
kinds! { FromContact: Welcome Addresses;
    "Hint " Self::Hint { hint, .. } => hint: Hint,
    "Reply " Self::Reply(reply) => reply: Reply
}
kinds! { ClientFrame: Cosignable; "" Self::Basic(message) => message: ToContact }
kinds! { CosignedProof: Block Read; }
kinds! { ContactFrame: ReplyKeys;
    "" Self::Basic(message) => message: FromContact,
    "Cosigned " Self::Cosigned(CosignedReply { proof, .. }) => proof: CosignedProof
}
kinds! { SystemCommand:
    Ceremony Fill Rejoin Attested Renew RejoinInZone NextKey Resized TimerCredit
    Confirm Doubt Repair Adopt Staged ProviderKeys Purge ReplyKey Room;
}

/// Its kinds are the tags beyond which its decoder reads.
impl Kinds for Order {
    fn kinds() -> Vec<String> {
        let is_known = |tag: &u8| {
            let bytes = [*tag; 256];
            let mut rest = &bytes[..];
            _ = Order::deserialize(&mut rest);
            rest.len() + 1 < bytes.len()
        };
        (0..=u8::MAX).filter(is_known).map(|tag| format!("order {tag}")).collect()
    }

    fn kind(&self) -> String {
        format!("order {}", smr_wire::encode(self)[0])
    }
}

impl Kinds for Reply {
    fn kinds() -> Vec<String> {
        ReplyProof::kinds().iter().flat_map(|proof| below::<Outcome>(proof)).collect()
    }

    fn kind(&self) -> String {
        format!("{} {}", self.proof.kind(), self.outcome.kind())
    }
}

impl Kinds for Message {
    fn kinds() -> Vec<String> {
        [below::<pbft::Message>("pbft"), below::<lanes::Message>("lanes"), PeerMessage::kinds()].concat()
    }

    fn kind(&self) -> String {
        match self {
            Message::Consensus(Ordering::Pbft(message)) => format!("pbft {}", message.kind()),
            Message::Consensus(Ordering::Lanes(message)) => format!("lanes {}", message.kind()),
            Message::Consensus(Ordering::Solo(never)) => match *never {},
            Message::Peer(message) => message.kind(),
        }
    }
}

fn below<T: Kinds>(outer: &str) -> Vec<String> {
    T::kinds().iter().map(|kind| format!("{outer} {kind}")).collect()
}
