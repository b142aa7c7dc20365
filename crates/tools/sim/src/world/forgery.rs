//! Connects the [`Forger`] of a faulty machine to the network.

use smr_replica::Message;
use smr_replica::message::PeerMessage;
use smr_wire::{Outcome, Request};

use super::World;
use crate::adversary::Forgery;
use crate::adversary::forger::{Forged, Forger};
use crate::event::Letter;
use crate::setting::Kind;

impl World {
    /// Makes a faulty machine answer each request with this forgery, or with none.
    pub fn set_forgery(&mut self, machine: usize, forgery: Option<Forgery>) {
        self.forger(machine).expect("a faulty machine").insist_on(forgery);
    }

    /// The intruder of a machine takes over another one, and brings the keys that it has stolen.
    pub fn spread_intruder(&mut self, from: usize, to: usize) {
        let intruder = self.machines[from].adversary.clone().expect("a faulty machine");
        let victim = &mut self.machines[to];
        victim.adversary = Some(intruder.moved_to(&victim.local, &victim.replica));
    }

    /// Whether `contact` keeps a request from its replica, and forges the reply.
    pub(super) fn forges_reply(&mut self, contact: usize, client: usize, request: &Request) -> bool {
        let configuration = self.machines[contact].says_in;
        let forges = self.clients.kind(client) == Kind::Current
            && self.forger(contact).is_some_and(|forger| forger.takes(client, request, configuration));
        self.send_forged(contact);
        forges
    }

    pub(super) fn send_forged(&mut self, from: usize) {
        for forged in self.forger(from).map(Forger::take_forged).unwrap_or_default() {
            match forged {
                Forged::Reply { client, reply } => {
                    self.dispatch(&Letter::Reply { client, contact: from, reply });
                }
                // Members that have left are asked too.
                Forged::Batch(batch) => {
                    for to in (0..self.machines.len()).filter(|to| *to != from) {
                        let message = Message::Peer(PeerMessage::Reads(batch.clone()));
                        self.dispatch(&Letter::Peer {
                            from,
                            to,
                            configuration: batch.configuration,
                            message,
                        });
                    }
                }
            }
        }
    }

    /// Peers send only digests. But a faulty replica knows the log, so it could compute each answer of
    /// theirs.
    pub(super) fn leak_answer(&mut self, answer: &[u8]) {
        for adversary in self.machines.iter_mut().filter_map(|machine| machine.adversary.as_mut()) {
            adversary.forger.learn(Outcome::Answer(answer.to_vec()));
        }
    }

    fn forger(&mut self, machine: usize) -> Option<&mut Forger> {
        self.machines[machine].adversary.as_mut().map(|adversary| &mut adversary.forger)
    }
}
