//! Carries replies to clients, and checks those of correct replicas.

use smr_replica::ConnectionId;
use smr_wire::Reply;
use smr_wire::client::FaultModel;
use smr_wire::stream::Push;

use super::World;
use crate::event::Letter;
use crate::observe::Violation;
use crate::reply::AnyReply;
use crate::setting::Kind;

const UNPROVEN: &str = "sends a client what it cannot prove";

impl World {
    pub(super) fn send_reply(&mut self, contact: usize, connection: ConnectionId, reply: AnyReply) {
        let client = usize::try_from(connection.0).expect("a connection is a client's index here");
        let clock = self.clock();
        let replies = match &mut self.machines[contact].adversary {
            Some(adversary) => adversary.replies(reply, clock),
            None => {
                let checked = self.watch_reply(contact, client, &reply);
                self.fail(checked);
                vec![reply]
            }
        };
        replies.into_iter().for_each(|reply| self.dispatch(&Letter::Reply { client, contact, reply }));
    }

    /// Checks that the client refuses no cosigned reply of a correct contact. It would hide the mistake by
    /// turning to another one.
    pub(super) fn deliver_reply(&mut self, contact: usize, client: usize, reply: &AnyReply) {
        let (lies, known_as) = (self.clients.lies(), self.core_of(contact));
        self.clients.reply(client, known_as, reply, self.now_us, &mut self.trace);
        if matches!(reply, AnyReply::Cosigned { .. })
            && self.is_correct(contact)
            && self.clients.lies() > lies
        {
            self.fail(Err(Violation::Wronged { replica: contact, wrong: UNPROVEN }));
        }
        self.serve_client(client);
    }

    fn watch_reply(&mut self, machine: usize, client: usize, reply: &AnyReply) -> Result<(), Violation> {
        if let AnyReply::Basic(reply) = reply {
            self.proves(machine, client, reply)?;
        } else if self.clients.kind(client) == Kind::Released {
            return Err(Violation::Wronged { replica: machine, wrong: "sends a released client reply keys" });
        }
        if let Some(slot) = reply.freshest_read() {
            self.observer.reads(machine, &(self.clients.id(client), reply.about()), slot)?;
        }
        self.observer.answers(client, reply)
    }

    /// Checks that a correct replica sends only provable replies.
    fn proves(&self, machine: usize, client: usize, reply: &Reply) -> Result<(), Violation> {
        let client =
            if reply.about.session == Push::SESSION { Push::CLIENT } else { self.clients.id(client) };
        let scheme = self.setting.scheme;
        let is_proven = match reply.statement(&self.group.service, &client) {
            Some((digest, signature)) => {
                // A faulty replica can spoil a signature with its share. The client notices.
                let is_spoiled =
                    !self.setting.misdeeds.is_empty() && scheme.may_be_spoiled(&digest, &signature);
                is_spoiled || self.known.get().is_some_and(|key| scheme.verify(key, &digest, &signature))
            }
            None => self.machines[machine].model() == FaultModel::Crash,
        };
        let wrong = Violation::Wronged { replica: machine, wrong: UNPROVEN };
        if is_proven || !self.is_correct(machine) { Ok(()) } else { Err(wrong) }
    }
}
