//! A faulty contact that keeps requests from its replica, and makes the proofs itself.
//!
//! It passes each request off as a read, also a write. It names no floor, so lagging peers answer first, and
//! it signs whatever they have signed. Only the signers and the client stand between it and a stale answer.

use std::collections::{BTreeMap, VecDeque};

use smr_consensus::{Entry, EntryBody};
use smr_crypto::Digest;
use smr_replica::Message;
use smr_replica::message::PeerMessage;
use smr_replica::reads::{ReadBatch, ReadLeaves, tree};
use smr_wire::client::CommandId;
use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply, ReadRequest};
use smr_wire::{Call, Command, ConfigurationNumber, Outcome, ReplicaId, Request, Slot};

use super::loot::{Loot, Padding};
use crate::reply::AnyReply;
use crate::rng::Rng;

/// Most polls, and most answers, that it remembers.
const KEPT_MAX: usize = 32;

/// Its replica numbers requests from 0.
const FIRST_NUMBER: u64 = 1 << 62;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Forgery {
    /// An outcome that no peer has signed.
    Invented(Padding),
    /// The first answer with as many signers as the certificate demands.
    Quickest,
    /// The first answer with one signer less.
    TooFewSigners,
    /// The answer to the client's previous request.
    Replayed,
    /// The answer to a request that it has guessed before the client sent it.
    AheadOfTime,
    /// The answer to another command, under the client's signature.
    OtherCommand,
}

impl Forgery {
    /// Those with signatures of peers.
    pub const GATHERED: [Forgery; 5] = [
        Forgery::Quickest,
        Forgery::TooFewSigners,
        Forgery::Replayed,
        Forgery::AheadOfTime,
        Forgery::OtherCommand,
    ];
}

#[derive(Clone, Debug)]
pub(crate) struct Forger {
    pub(super) loot: Loot,
    forgeries: Vec<Forgery>,
    /// The part of all requests that it takes.
    per_mille: u64,
    rng: Rng,
    polls: BTreeMap<u64, Poll>,
    /// The poll that is to answer the next request of each client.
    prepared: BTreeMap<usize, u64>,
    answers: VecDeque<Outcome>,
    forged: Vec<Forged>,
}

#[derive(Clone, Debug)]
pub(crate) enum Forged {
    Batch(ReadBatch),
    Reply { client: usize, reply: AnyReply },
}

/// The signatures of peers on the first command of a request.
#[derive(Clone, Debug)]
struct Poll {
    asked: Question,
    signed: BTreeMap<Digest, BTreeMap<ReplicaId, Branch>>,
    victim: Option<Victim>,
}

#[derive(Clone, Copy, Debug)]
struct Victim {
    client: usize,
    question: Question,
    forgery: Forgery,
}

#[derive(Clone, Copy, Debug)]
struct Question {
    request: ReadRequest,
    about: CommandId,
}

impl Forger {
    pub(super) fn new(forgeries: Vec<Forgery>, rng: Rng) -> Forger {
        let (loot, polls, prepared, answers, forged) = Default::default();
        Forger { loot, forgeries, per_mille: 400, rng, polls, prepared, answers, forged }
    }

    pub(crate) fn insist_on(&mut self, forgery: Option<Forgery>) {
        (self.forgeries, self.per_mille) = (Vec::from_iter(forgery), 1000);
    }

    /// Returns whether it forges the reply to this request.
    pub(crate) fn takes(
        &mut self,
        client: usize,
        request: &Request,
        configuration: ConfigurationNumber,
    ) -> bool {
        let is_able = !self.forgeries.is_empty() && self.loot.current().is_some();
        if !is_able || request.call.commands().next().is_none() || !self.rng.chance(self.per_mille) {
            return false;
        }
        let (forgery, question) = (*self.rng.pick(&self.forgeries), Question::of(request));
        let number = match (forgery, self.prepared.remove(&client)) {
            (_, Some(prepared)) => prepared,
            (Forgery::Invented(padding), _) => {
                let reply = self.loot.invent(&request.client, question.about, padding);
                self.forged.extend(reply.map(|reply| Forged::Reply { client, reply }));
                return true;
            }
            (Forgery::OtherCommand, _) => self.poll(changed(request, other_argument), configuration),
            _ => self.poll(request.clone(), configuration),
        };
        if forgery == Forgery::Replayed {
            self.prepared.insert(client, number);
        } else if forgery == Forgery::AheadOfTime {
            let guess = self.poll(changed(request, |command| command.number.0 += 1), configuration);
            self.prepared.insert(client, guess);
        }
        self.polls.entry(number).and_modify(|poll| poll.victim = Some(Victim { client, question, forgery }));
        self.conclude(number);
        true
    }

    pub(crate) fn hear(&mut self, from: ReplicaId, message: &Message) {
        match message {
            Message::Peer(PeerMessage::Cosigned { signature, .. }) => self.loot.overheard = Some(*signature),
            Message::Peer(PeerMessage::ReadLeaves(signed)) => self.count(from, signed),
            _ => {}
        }
    }

    /// Remembers an answer that a leaf may stand for.
    pub(crate) fn learn(&mut self, answer: Outcome) {
        self.answers.push_front(answer);
        self.answers.truncate(KEPT_MAX);
    }

    pub(crate) fn take_forged(&mut self) -> Vec<Forged> {
        std::mem::take(&mut self.forged)
    }

    /// Asks all peers, and returns the number of the poll. Some peers want to verify the client's signature.
    fn poll(&mut self, request: Request, configuration: ConfigurationNumber) -> u64 {
        let number = self.polls.last_key_value().map_or(FIRST_NUMBER, |(last, _)| last + 1);
        self.polls
            .insert(number, Poll { asked: Question::of(&request), signed: BTreeMap::new(), victim: None });
        self.polls.remove(&(number - KEPT_MAX as u64));
        let requests = vec![(number, Entry::new(EntryBody::Client(request)))];
        let batch = |is_verified| ReadBatch {
            configuration,
            floor: Slot(0),
            is_verified,
            requests: requests.clone(),
        };
        self.forged.extend([false, true].map(batch).map(Forged::Batch));
        number
    }

    fn count(&mut self, from: ReplicaId, ReadLeaves { slot, leaves, signature }: &ReadLeaves) {
        for (index, (ticket, leaf)) in leaves.iter().enumerate() {
            if let Some(poll) = self.polls.get_mut(&ticket.request) {
                let branch = Branch {
                    slot: *slot,
                    path: tree(leaves).path(index),
                    signatures: vec![(from, *signature)],
                };
                poll.signed.entry(*leaf).or_default().insert(from, branch);
                self.conclude(ticket.request);
            }
        }
    }

    /// Sends the reply of a poll, once enough peers have signed one answer.
    fn conclude(&mut self, number: u64) {
        let (Some(poll), Some(own)) = (self.polls.get_mut(&number), self.loot.current()) else { return };
        let Some(Victim { client, question, forgery }) = poll.victim else { return };
        let signers = own.certificate.keys.read_threshold - u16::from(forgery == Forgery::TooFewSigners);
        let found = self.answers.iter().find_map(|answer| {
            let peers = poll.signed.get(&poll.asked.leaf(answer))?;
            (peers.len() + 1 >= signers.into()).then(|| (answer.clone(), peers))
        });
        if let Some((outcome, peers)) = found {
            let branches = peers.values().cloned().chain([own.sign_read(question.leaf(&outcome))]).collect();
            let reply =
                CosignedReply { about: question.about, outcome, proof: CosignedProof::Read(branches) };
            let reply = AnyReply::Cosigned { certificates: vec![own.certificate.clone()], reply };
            self.forged.push(Forged::Reply { client, reply });
            poll.victim = None;
        }
    }
}

impl Question {
    fn of(request: &Request) -> Question {
        Question { request: ReadRequest::of(request), about: CommandId::all(&request.call)[0] }
    }

    fn leaf(&self, answer: &Outcome) -> Digest {
        self.request.leaf(self.about.number, answer)
    }
}

/// A request with other commands, and the signature of the original.
fn changed(request: &Request, change: fn(&mut Command)) -> Request {
    let mut request = request.clone();
    match &mut request.call {
        Call::Commands { commands, .. } => commands.iter_mut().for_each(change),
        Call::TimedCommands { commands, .. } => {
            commands.iter_mut().for_each(|timed| change(&mut timed.command));
        }
        Call::Open { .. } | Call::Close { .. } => {}
    }
    request
}

fn other_argument(command: &mut Command) {
    if let Some(last) = command.bytes.last_mut() {
        *last ^= 1;
    }
}
