//! A message on its way to a client.

use std::sync::Arc;

use smr_wire::client::CommandId;
use smr_wire::cosigned::CosignedReply;
use smr_wire::frames::{Accepts, ContactFrame};
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::stream::Push;
use smr_wire::{FromContact, Outcome, Reply};

#[derive(Clone)]
pub(crate) struct ClientMessage {
    pub(crate) frame: ContactFrame,
    /// That of a cosigned reply. It is written first, unless the client has it.
    pub(crate) certificate: Option<Arc<ReplyKeyCertificate>>,
}

impl ClientMessage {
    pub(crate) fn cosigned(reply: CosignedReply, certificate: Arc<ReplyKeyCertificate>) -> ClientMessage {
        ClientMessage { frame: ContactFrame::Cosigned(reply), certificate: Some(certificate) }
    }

    /// `None` unless it is a reply.
    pub(crate) fn outcome(&self) -> Option<(CommandId, &Outcome)> {
        match &self.frame {
            ContactFrame::Basic(FromContact::Reply(Reply { about, outcome, .. }))
            | ContactFrame::Cosigned(CosignedReply { about, outcome, .. }) => Some((*about, outcome)),
            _ => None,
        }
    }

    pub(crate) fn is_push(&self) -> bool {
        match &self.frame {
            ContactFrame::Basic(FromContact::Reply(reply)) => reply.about == Push::about(reply.proof.slot()),
            ContactFrame::Cosigned(reply) => {
                reply.about.session == Push::SESSION && reply.about == Push::about(reply.proof.slot())
            }
            _ => false,
        }
    }

    /// Whether a client with this need can use it.
    pub(crate) fn suits(&self, accepts: Accepts) -> bool {
        self.certificate.is_none() || accepts == Accepts::ReplyKeys
    }
}

impl From<FromContact> for ClientMessage {
    fn from(message: FromContact) -> ClientMessage {
        ClientMessage { frame: message.into(), certificate: None }
    }
}

impl From<Reply> for ClientMessage {
    fn from(reply: Reply) -> ClientMessage {
        FromContact::Reply(reply).into()
    }
}
