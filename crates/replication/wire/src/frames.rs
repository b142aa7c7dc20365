//! The frames of `smr-client/5`, which adds [cosigned replies](crate::cosigned).
//!
//! ```text
//!   client -- ClientFrame::Cosignable --> contact
//!          <- ContactFrame::ReplyKeys --          before the first reply under this certificate
//!          <- ContactFrame::Cosigned ---          or a reply with another proof
//! ```
//!
//! The messages of `smr-client/1` to `/4` have the same bytes and meaning here. So these types read and write
//! all protocols, and only a client that sends a frame of `/5` receives one.

use std::io::{self, Read, Write};
use std::sync::Arc;

use borsh::de::EnumExt;
use borsh::{BorshDeserialize, BorshSerialize};

use crate::client::{FromContact, Request, ToContact};
use crate::cosigned::CosignedReply;
use crate::reply_keys::ReplyKeyCertificate;

/// Continues the tags of [`ToContact`].
const COSIGNABLE: u8 = 4;

/// Continue the tags of [`FromContact`].
const REPLY_KEYS: u8 = 4;
const COSIGNED: u8 = 5;

/// The keys that may sign the replies to a request, where the channel is no proof.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Accepts {
    /// Only the service key.
    ServiceKey,
    /// Reply keys, too.
    ReplyKeys,
}

/// A frame from a client to a contact.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientFrame {
    /// A message that all protocols have. A request in it has [`Accepts::ServiceKey`].
    Basic(ToContact),
    /// A request with [`Accepts::ReplyKeys`].
    Cosignable(Request),
}

impl ClientFrame {
    /// The frame that carries `request`.
    #[must_use]
    pub fn request(request: Request, accepts: Accepts) -> ClientFrame {
        match accepts {
            Accepts::ServiceKey => ClientFrame::Basic(ToContact::Request(request)),
            Accepts::ReplyKeys => ClientFrame::Cosignable(request),
        }
    }

    /// The message, and the keys that it accepts if it is a request.
    #[must_use]
    pub fn into_parts(self) -> (ToContact, Accepts) {
        match self {
            ClientFrame::Basic(message) => (message, Accepts::ServiceKey),
            ClientFrame::Cosignable(request) => (ToContact::Request(request), Accepts::ReplyKeys),
        }
    }
}

/// A frame from a contact to a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ContactFrame {
    /// A message that all protocols have.
    Basic(FromContact),
    /// The certificate for the following cosigned replies on this connection.
    ReplyKeys(ReplyKeyCertificate),
    /// The outcome of a command, or the push of a stream.
    Cosigned(CosignedReply),
}

/// The last certificate that a contact has sent on a connection.
#[derive(Clone, Debug, Default)]
pub struct SentCertificate(Option<Arc<ReplyKeyCertificate>>);

impl SentCertificate {
    /// The frame that must precede a reply under `certificate`, unless the client has that one.
    pub fn update(&mut self, certificate: &Arc<ReplyKeyCertificate>) -> Option<ContactFrame> {
        (self.0.as_ref() != Some(certificate)).then(|| {
            self.0 = Some(certificate.clone());
            ContactFrame::ReplyKeys(ReplyKeyCertificate::clone(certificate))
        })
    }
}

impl From<ToContact> for ClientFrame {
    fn from(message: ToContact) -> ClientFrame {
        ClientFrame::Basic(message)
    }
}

impl From<FromContact> for ContactFrame {
    fn from(message: FromContact) -> ContactFrame {
        ContactFrame::Basic(message)
    }
}

impl BorshSerialize for ClientFrame {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        match self {
            ClientFrame::Basic(message) => message.serialize(writer),
            ClientFrame::Cosignable(request) => (COSIGNABLE, request).serialize(writer),
        }
    }
}

impl BorshDeserialize for ClientFrame {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<ClientFrame> {
        match u8::deserialize_reader(reader)? {
            COSIGNABLE => Request::deserialize_reader(reader).map(ClientFrame::Cosignable),
            tag => ToContact::deserialize_variant(reader, tag).map(ClientFrame::Basic),
        }
    }
}

impl BorshSerialize for ContactFrame {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        match self {
            ContactFrame::Basic(message) => message.serialize(writer),
            ContactFrame::ReplyKeys(certificate) => (REPLY_KEYS, certificate).serialize(writer),
            ContactFrame::Cosigned(reply) => (COSIGNED, reply).serialize(writer),
        }
    }
}

impl BorshDeserialize for ContactFrame {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<ContactFrame> {
        match u8::deserialize_reader(reader)? {
            REPLY_KEYS => ReplyKeyCertificate::deserialize_reader(reader).map(ContactFrame::ReplyKeys),
            COSIGNED => CosignedReply::deserialize_reader(reader).map(ContactFrame::Cosigned),
            tag => FromContact::deserialize_variant(reader, tag).map(ContactFrame::Basic),
        }
    }
}
