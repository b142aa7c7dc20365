//! Inputs of an [`Invocation`](super::Invocation) whose runtime speaks `smr-client/5`.

use smr_wire::frames::{Accepts, ContactFrame};
use smr_wire::idempotency::KeyHeader;

use super::event::{ContactId, Event, Ticket};
use crate::outcome::Unknown;

/// Input of [`Invocation::advance`](super::Invocation::advance). It extends [`Event`], whose variants are
/// stable.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input {
    /// The calls among these have [`Accepts::ReplyKeys`].
    Event(Event),
    /// The next channel to this contact carries cosigned replies. It comes before [`Event::Connected`].
    Cosigns(ContactId),
    /// A contact sent a frame.
    Frame {
        /// The sender.
        contact: ContactId,
        /// The frame.
        frame: ContactFrame,
    },
    /// As [`Event::CallWithin`].
    Call {
        /// Names the call in [`Effect::Done`](super::Effect::Done).
        ticket: Ticket,
        /// The idempotency key, if the command has one.
        header: Option<Box<KeyHeader>>,
        /// The command as the application receives it.
        command: Vec<u8>,
        /// As in [`Event::CallWithin`].
        limit_ms: u64,
        /// An envelope that wants a proof needs the service key in any case.
        accepts: Accepts,
    },
    /// As [`Event::AgainWithin`].
    Again {
        /// Names the call in [`Effect::Done`](super::Effect::Done).
        ticket: Ticket,
        /// The command, with its number.
        unknown: Unknown,
        /// As in [`Event::CallWithin`].
        limit_ms: u64,
        /// It may differ from that of the earlier call.
        accepts: Accepts,
    },
}

impl From<Event> for Input {
    fn from(event: Event) -> Input {
        Input::Event(event)
    }
}
