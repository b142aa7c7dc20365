//! Faulty replicas for tests of the others. The faults are injected between the pure replica and its runtime:
//! events are changed before the replica sees them, and effects before they are performed. Needs the feature
//! `misbehave`.

use std::str::FromStr;
use std::sync::Arc;

use smr_consensus::quorum::{Ballot, Phase};
use smr_consensus::{Batch, Message as Ordering, pbft};
use smr_exec::CommandOutcome;
use smr_replica::{Effect, Event, Message};
use smr_wire::Outcome;

use crate::run::peers::Peers;
use crate::runtime::Runtime;

pub use crate::trusted::attempt;

/// A kind of fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Misbehaviour {
    /// The replica accepts wrong outcomes of its application, and signs blocks with them.
    WrongOutcomes,
    /// The replica itself is correct, but sends clients other outcomes beside the valid proof.
    ForgeReplies,
    /// As primary, the replica proposes different batches for one slot.
    Equivocate,
    /// The replica receives everything and sends nothing.
    StaySilent,
}

/// Names for the command line.
pub const NAMES: &str = "wrong-outcomes, forge-replies, equivocate or stay-silent";

impl FromStr for Misbehaviour {
    type Err = UnknownMisbehaviour;

    fn from_str(text: &str) -> Result<Misbehaviour, UnknownMisbehaviour> {
        match text {
            "wrong-outcomes" => Ok(Misbehaviour::WrongOutcomes),
            "forge-replies" => Ok(Misbehaviour::ForgeReplies),
            "equivocate" => Ok(Misbehaviour::Equivocate),
            "stay-silent" => Ok(Misbehaviour::StaySilent),
            _ => Err(UnknownMisbehaviour),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no such misbehaviour; there are {NAMES}")]
pub struct UnknownMisbehaviour;

pub(crate) struct Liar {
    how: Misbehaviour,
    runtime: Arc<Runtime>,
}

impl Liar {
    pub(crate) fn new(how: Misbehaviour, runtime: &Arc<Runtime>) -> Liar {
        tracing::warn!(?how, "this replica misbehaves on purpose, for a test");
        Liar { how, runtime: runtime.clone() }
    }

    /// The event that the replica gets instead of `event`.
    pub(crate) fn bend(&mut self, event: Event) -> Event {
        match (self.how, event) {
            (Misbehaviour::WrongOutcomes, Event::Executed { slot, outcomes, late, results, words, end }) => {
                let outcomes = outcomes.into_iter().map(|outcome| outcome.map(falsified)).collect();
                Event::Executed { slot, outcomes, late, results, words, end }
            }
            (_, event) => event,
        }
    }

    /// The effect to perform instead of `effect`; `None` if this function has already sent something else, or
    /// nothing is sent.
    pub(crate) fn twist(&mut self, effect: Effect, peers: &Peers) -> Option<Effect> {
        match (self.how, effect) {
            (
                Misbehaviour::StaySilent,
                Effect::Send { .. }
                | Effect::Broadcast(_)
                | Effect::Reply { .. }
                | Effect::Cosigned { .. }
                | Effect::Hint { .. },
            ) => None,
            (Misbehaviour::ForgeReplies, Effect::Reply { connection, mut reply }) => {
                reply.outcome = Outcome::Answer(b"forged".to_vec());
                Some(Effect::Reply { connection, reply })
            }
            (Misbehaviour::ForgeReplies, Effect::Cosigned { connection, mut reply, certificate }) => {
                reply.outcome = Outcome::Answer(b"forged".to_vec());
                Some(Effect::Cosigned { connection, reply, certificate })
            }
            (Misbehaviour::Equivocate, Effect::Broadcast(Message::Consensus(Ordering::Pbft(said)))) => {
                let others = self.runtime.voters().members().filter(|to| *to != self.runtime.me);
                match self.contradicted(&said) {
                    Some(other) => {
                        for to in others {
                            peers.send(to, wrapped(if to.0 % 2 == 0 { &said } else { &other }));
                        }
                        None
                    }
                    None => Some(Effect::Broadcast(Message::Consensus(Ordering::Pbft(said)))),
                }
            }
            (_, effect) => Some(effect),
        }
    }

    /// A proposal for the same slot with another batch and a valid signature.
    fn contradicted(&self, said: &pbft::Message) -> Option<pbft::Message> {
        let pbft::Message::Proposal { view, slot, batch, .. } = said else { return None };
        let batch = Batch::new(batch.time().plus_ms(1), batch.entries().to_vec());
        let ballot = Ballot { phase: Phase::Prepare, view: *view, slot: *slot, digest: batch.digest() };
        let signature = self.runtime.identity.sign(&ballot.statement(&self.runtime.voters()));
        Some(pbft::Message::Proposal { view: *view, slot: *slot, batch, signature })
    }
}

fn wrapped(said: &pbft::Message) -> Message {
    Message::Consensus(Ordering::Pbft(said.clone()))
}

fn falsified(outcome: CommandOutcome) -> CommandOutcome {
    match outcome {
        CommandOutcome::Answer(mut bytes) => {
            bytes.extend_from_slice(b" (or not)");
            CommandOutcome::Answer(bytes)
        }
        CommandOutcome::Fault(_) => CommandOutcome::Answer(b"fine".to_vec()),
    }
}
