//! All protocols, one line each. The planner, the simulator, the tests and the help text read this list.

use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use crate::batch::{Batch, Entry};
use crate::config::Config;
use crate::group::LocalReplica;
use crate::lanes::schedule::Schedule;
use crate::pool::FORWARD_BYTES_MAX;
use crate::profile::Profile;
use crate::protocol::{Base, EngineEffects, EngineEvent, EngineInput, EngineStatus, Protocol};
use crate::quorum::QuorumCertificate;
use crate::record::{self, FOREIGN, Unfit};
use crate::refused::Refused;
use crate::sync::SyncMessage;
use crate::verified::{Rules, Verified, Verify};
use crate::{lanes, pbft, solo};

/// Makes the enums of protocols, messages and engines from one line for each engine and protocol.
macro_rules! registry {
    (
        engines { $($engine:ident: $module:ident;)+ }
        protocols { $($name:ident = $profile:path: |$local:pat_param, $config:ident| $of:ident($make:expr);)+ }
    ) => {
        /// A protocol's name. Its number on the wire is its position in the list, so new ones go to the end.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
        pub enum ProtocolName {
            $(#[doc = concat!("See `", stringify!($profile), "`.")] $name,)+
        }

        pub const PROTOCOLS: &[ProtocolName] = &[$(ProtocolName::$name),+];

        impl ProtocolName {
            pub const fn profile(self) -> Profile {
                match self { $(ProtocolName::$name => $profile,)+ }
            }

            pub fn start(self, local: LocalReplica, config: Config) -> Engine {
                match self {
                    $(ProtocolName::$name => {
                        let ($local, $config) = (local, config);
                        Engine { inner: Inner::$of(Box::new($make)), name: self }
                    })+
                }
            }
        }

        #[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
        pub enum Message {
            $(#[doc = concat!("Of `", stringify!($module), "`.")] $engine($module::Message),)+
        }

        impl Verify for Message {
            fn verify(&self, from: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused> {
                match self { $(Message::$engine(message) => message.verify(from, rules),)+ }
            }

            fn asks_for_much(&self) -> bool {
                match self { $(Message::$engine(message) => message.asks_for_much(),)+ }
            }
        }

        #[derive(Clone, Debug)]
        enum Inner {
            $($engine(Box<$module::$engine>),)+
        }

        impl Protocol for Engine {
            type Message = Message;
            type Record = Record;

            fn step(
                &mut self,
                EngineInput { clock, event }: EngineInput<Message>,
                effects: &mut EngineEffects<Message, Record>,
            ) {
                match &mut self.inner {
                    $(Inner::$engine(engine) => {
                        let narrow = |message| match message {
                            Message::$engine(inner) => Some(inner),
                            _ => None,
                        };
                        let Some(event) = narrow_event(event, narrow) else { return };
                        let mut inner = EngineEffects::default();
                        engine.step(EngineInput { clock, event }, &mut inner);
                        inner.drain().for_each(|effect| effects.push(effect.map(Message::$engine, stored)));
                    })+
                }
            }

            fn status(&self) -> EngineStatus {
                match &self.inner { $(Inner::$engine(engine) => engine.status(),)+ }
            }

            fn waiting(&self) -> Vec<Entry> {
                match &self.inner { $(Inner::$engine(engine) => engine.waiting(),)+ }
            }

            fn resume(
                &mut self,
                base: Option<Base>,
                records: Vec<Record>,
            ) -> Result<Vec<(Slot, Batch)>, Unfit> {
                match &mut self.inner {
                    $(Inner::$engine(engine) => {
                        let records = records.into_iter().map(Record::convert).collect::<Result<_, _>>()?;
                        engine.resume(base, records)
                    })+
                }
            }

            fn standing(&self) -> Vec<Record> {
                match &self.inner {
                    $(Inner::$engine(engine) => engine.standing().into_iter().map(stored).collect(),)+
                }
            }

            fn decision(&self, slot: Slot, batch: Batch) -> Option<Record> {
                match &self.inner {
                    $(Inner::$engine(engine) => engine.decision(slot, batch).map(stored),)+
                }
            }
        }
    };
}

/// Makes an enum of the proofs that the engines add to their records, and its conversions. The encoding of a
/// variant begins with its position, so new ones go to the end.
macro_rules! proofs {
    ($(#[doc = $doc:literal])+ $name:ident { $($engine:ident: $proof:ty;)+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
        pub enum $name {
            $($engine($proof),)+
        }

        $(
            impl From<$proof> for $name {
                fn from(proof: $proof) -> $name {
                    $name::$engine(proof)
                }
            }

            impl TryFrom<$name> for $proof {
                type Error = Unfit;

                fn try_from(proof: $name) -> Result<$proof, Unfit> {
                    if let $name::$engine(proof) = proof { Ok(proof) } else { Err(FOREIGN) }
                }
            }
        )+
    };
}

proofs! {
    /// Proves that a view has begun.
    Began {
        Pbft: pbft::NewView;
        Lanes: lanes::beginning::ViewCertificate;
        Solo: solo::Never;
    }
}

proofs! {
    /// Proves that a vote was allowed.
    Ground {
        Pbft: ();
        Lanes: lanes::beginning::Ground;
        Solo: solo::Never;
    }
}

proofs! {
    /// Proves that a slot is decided.
    Proof {
        Solo: ();
        Pbft: QuorumCertificate;
        Lanes: lanes::Certificate;
    }
}

pub type Record = record::Record<Began, Ground, Proof>;

/// A record with its configuration. It binds the replica only there, because views and votes begin again in
/// the next one.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Written {
    pub configuration: ConfigurationNumber,
    pub record: Record,
}

impl Record {
    /// Whether the record must be on disk before messages that depend on it leave. A decision can be fetched
    /// again while the votes of a quorum are on their disks, so it need not be. If trusted cores remember the
    /// votes, all of them may be lost at once.
    pub fn is_promise(&self) -> bool {
        match self {
            Record::Decided { proof: Proof::Pbft(_), .. } | Record::Executed(_) => false,
            Record::Decided { proof: Proof::Lanes(certificate), .. } => {
                certificate.votes.iter().any(|(_, vote)| vote.signature.is_some())
            }
            _ => true,
        }
    }
}

fn stored<B, G, D>(record: record::Record<B, G, D>) -> Record
where
    Began: From<B>,
    Ground: From<G>,
    Proof: From<D>,
{
    record.convert().expect("the registry has all proofs of every engine")
}

registry! {
    engines {
        Solo: solo;
        Pbft: pbft;
        Lanes: lanes;
    }
    protocols {
        Solo = solo::PROFILE: |_, config| Solo(solo::Solo::new(config));
        Pbft = pbft::PROFILE: |local, config| Pbft(pbft::Pbft::new(local, config));
        Paxos = lanes::PAXOS: |local, config| Lanes(lanes::Lanes::new(Schedule::Stable, local, config));
        Mencius = lanes::MENCIUS: |local, config| Lanes(lanes::Lanes::new(Schedule::Rotating, local, config));
        Minbft = lanes::MINBFT: |local, config| Lanes(lanes::Lanes::new(Schedule::Stable, local, config));
        Ebawa = lanes::EBAWA: |local, config| Lanes(lanes::Lanes::new(Schedule::Rotating, local, config));
    }
}

/// Most entries of messages that are joined. More would save the receiver little.
const JOINED_MAX: usize = 64;

impl Message {
    /// Takes the entries of `next` if both messages forward entries, and all fit into one. The receiver then
    /// checks their signatures together. Returns whether `next` need not be sent.
    pub fn join(&mut self, next: &mut Message) -> bool {
        let (Some(entries), Some(more)) = (self.forwarded(), next.forwarded()) else { return false };
        let fits = entries.len() + more.len() <= JOINED_MAX
            && entries.iter().chain(&*more).map(Entry::bytes).sum::<usize>() <= FORWARD_BYTES_MAX;
        if fits {
            entries.append(more);
        }
        fits
    }

    fn forwarded(&mut self) -> Option<&mut Vec<Entry>> {
        match self {
            Message::Pbft(pbft::Message::SyncMessage(SyncMessage::Forward(entries)))
            | Message::Lanes(lanes::Message::SyncMessage(SyncMessage::Forward(entries))) => Some(entries),
            _ => None,
        }
    }
}

/// A replica's engine, for any protocol.
#[derive(Clone, Debug)]
pub struct Engine {
    inner: Inner,
    name: ProtocolName,
}

impl Engine {
    pub fn name(&self) -> ProtocolName {
        self.name
    }

    /// A slot at or above all that were decided with a vote of this replica, if the engine knows one.
    pub fn read_index(&self) -> Option<Slot> {
        match &self.inner {
            Inner::Lanes(lanes) => lanes.read_index(),
            Inner::Pbft(pbft) => pbft.read_index(),
            Inner::Solo(_) => None,
        }
    }

    /// The inner value, if the protocol is one of `lanes`.
    pub fn lanes(&self) -> Option<&lanes::Lanes> {
        match &self.inner {
            Inner::Lanes(lanes) => Some(lanes),
            _ => None,
        }
    }
}

/// The same event for one engine; `None` for a message of another engine, which is dropped.
fn narrow_event<N>(
    event: EngineEvent<Message>,
    narrow: impl FnOnce(Message) -> Option<N>,
) -> Option<EngineEvent<N>> {
    Some(match event {
        EngineEvent::Message(message) => EngineEvent::Message(Verified::rewrap(message, narrow)?),
        EngineEvent::Start => EngineEvent::Start,
        EngineEvent::Offer(entry) => EngineEvent::Offer(entry),
        EngineEvent::Attested(answer) => EngineEvent::Attested(answer),
        EngineEvent::Timer(timer) => EngineEvent::Timer(timer),
        EngineEvent::Executed(slot) => EngineEvent::Executed(slot),
        EngineEvent::Settled(slot) => EngineEvent::Settled(slot),
        EngineEvent::Stable(certificate) => EngineEvent::Stable(certificate),
        EngineEvent::Installed(certificate) => EngineEvent::Installed(certificate),
        EngineEvent::Barrier(barrier) => EngineEvent::Barrier(barrier),
        EngineEvent::Adapt(config) => EngineEvent::Adapt(config),
        EngineEvent::ExtendLog => EngineEvent::ExtendLog,
        EngineEvent::Hurry(hurries) => EngineEvent::Hurry(hurries),
        EngineEvent::Resign => EngineEvent::Resign,
        EngineEvent::Prefer(primary) => EngineEvent::Prefer(primary),
        EngineEvent::Absent(peer, absence) => EngineEvent::Absent(peer, absence),
        EngineEvent::Tune(tuning) => EngineEvent::Tune(tuning),
        EngineEvent::ProposeAhead => EngineEvent::ProposeAhead,
        EngineEvent::Seal(seal) => EngineEvent::Seal(seal),
    })
}

impl fmt::Display for ProtocolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.profile().name)
    }
}

impl FromStr for ProtocolName {
    type Err = UnknownProtocol;

    fn from_str(text: &str) -> Result<ProtocolName, UnknownProtocol> {
        PROTOCOLS.iter().copied().find(|p| p.profile().name == text).ok_or(UnknownProtocol)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no such protocol; there are: {}", PROTOCOLS.iter().map(|p| p.profile().name).collect::<Vec<_>>().join(", "))]
pub struct UnknownProtocol;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{EntryBody, SystemEntry};
    use crate::pbft::tests::{group_of_four, local};
    use crate::view_change_votes::ViewChangeVote;
    use smr_crypto::Verifier;
    use smr_wire::{Timestamp, View};

    #[test]
    fn joined_messages_keep_their_entries_in_order_and_pass_the_checks_of_the_receiver() {
        let (group, _) = group_of_four();
        let (verifier, config) = (Verifier::new(8), Config::default());
        let rules = Rules { group: &group, config: &config, verifier: &verifier };
        let sync = |message| Message::Pbft(pbft::Message::SyncMessage(message));
        for bytes in [1, 60 << 10] {
            let entry = |mark| Entry::new(EntryBody::System(SystemEntry::sign(&local(1), vec![mark; bytes])));
            let entries = Vec::from_iter((0..100).map(entry));
            let mut messages =
                Vec::from_iter(entries.chunks(1).map(|it| sync(SyncMessage::Forward(it.into()))));
            let fetch = sync(SyncMessage::Fetch { after: Slot(1) });
            messages.insert(3, fetch.clone());
            messages.dedup_by(|next, message| message.join(next));
            assert!(messages.len() < 50 && messages[1] == fetch);
            assert!(messages.iter().all(|message| message.verify(ReplicaId(1), &rules).is_ok()));
            let joined = messages.iter_mut().filter_map(Message::forwarded).flat_map(std::mem::take);
            assert_eq!(Vec::from_iter(joined), entries);
        }
    }

    #[test]
    fn every_name_reads_back() {
        for protocol in PROTOCOLS {
            assert_eq!(protocol.to_string().parse(), Ok(*protocol));
        }
        assert_eq!("raft".parse::<ProtocolName>(), Err(UnknownProtocol));
    }

    #[test]
    fn a_message_reaches_the_protocol_it_is_of_and_no_other() {
        let (group, _) = group_of_four();
        let (verifier, config) = (Verifier::new(8), Config::default());
        let rules = Rules { group: &group, config: &config, verifier: &verifier };
        let view_after = |protocol: ProtocolName| {
            let mut engine = protocol.start(local(1), config.clone());
            let view_votes = [2, 3].map(|who| ViewChangeVote::sign(&local(who), View(2))).to_vec();
            let message = Message::Pbft(pbft::Message::SyncMessage(SyncMessage::ViewChangeVotes(view_votes)));
            let event =
                EngineEvent::Message(Verified::check(ReplicaId(3), message, &rules).expect("well formed"));
            engine.step(EngineInput { clock: Timestamp(1), event }, &mut EngineEffects::default());
            engine.status().view
        };
        assert_eq!((view_after(ProtocolName::Pbft), view_after(ProtocolName::Solo)), (View(2), View(0)));
    }
}
