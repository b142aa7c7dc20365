//! Events and effects of an [`Invocation`](super::Invocation).

use smr_crypto::Digest;
use smr_wire::client::{ProofKind, ToContact};
use smr_wire::frames::{Accepts, ContactFrame};
use smr_wire::idempotency::KeyHeader;
use smr_wire::{Hint, SessionId, Timestamp};

use crate::outcome::{Certified, Failure, Lie, Unknown};

/// Names a call until it is done.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(pub u64);

/// Names an address of the service. The runtime never gives it to another one, but may find that the replica
/// behind it has moved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ContactId(pub u32);

/// Input of a client.
#[derive(Clone, Debug)]
pub enum Event {
    /// Opens a session before the first call needs it.
    Start,
    /// Executes a command at most once, with [`Accepts::ReplyKeys`].
    Call {
        /// Names the call in [`Effect::Done`].
        ticket: Ticket,
        /// The command as the application receives it.
        command: Vec<u8>,
    },
    /// Asks again for the outcome that an earlier call reported as [`Failure::Unknown`].
    Again {
        /// Names the call in [`Effect::Done`].
        ticket: Ticket,
        /// The content of [`Failure::Unknown`].
        unknown: Unknown,
    },
    /// As [`Event::Call`], with terms of its own.
    CallWithin {
        /// Names the call in [`Effect::Done`].
        ticket: Ticket,
        /// The idempotency key, if the command has one.
        header: Option<Box<KeyHeader>>,
        /// The command as the application receives it.
        command: Vec<u8>,
        /// Replaces [`Config::deadline_ms`](crate::Config::deadline_ms), and is cut to its range.
        limit_ms: u64,
        /// An envelope that wants a proof needs the service key in any case.
        accepts: Accepts,
    },
    /// As [`Event::Again`], with terms of its own.
    AgainWithin {
        /// Names the call in [`Effect::Done`].
        ticket: Ticket,
        /// The content of [`Failure::Unknown`].
        unknown: Unknown,
        /// As in [`Event::CallWithin`].
        limit_ms: u64,
        /// It may differ from that of the earlier call.
        accepts: Accepts,
    },
    /// Replaces the set of contacts.
    Contacts(Vec<ContactId>),
    /// This contact may be reached in another way than before.
    Moved(ContactId),
    /// The channel is up, and the contact proved that it belongs to the service. Its replies need at least
    /// the proof that [`smr_wire::EndpointCertificate::proof`] returned.
    Connected(ContactId, ProofKind),
    /// The next channel to this contact carries deadlines ([`smr_wire::Call::TimedCommands`]). The event
    /// comes before [`Event::Connected`].
    ReadsDeadlines(ContactId),
    /// The next channel to this contact carries cosigned replies. The event comes before
    /// [`Event::Connected`].
    Cosigns(ContactId),
    /// As long as the service tolerates only crashes, the contact knows clients by their channel. The event
    /// comes before [`Event::Connected`], and whenever that changes.
    KnowsChannel {
        /// The other end of the channel.
        contact: ContactId,
        /// Unique to the channel; see [`smr_wire::client::channel_statement`]. `None` if each request needs a
        /// signature again.
        channel: Option<Digest>,
    },
    /// The channel broke or could not be made.
    Disconnected {
        /// The other end of the channel.
        contact: ContactId,
        /// The reason, for people.
        why: String,
    },
    /// As [`Event::Disconnected`], because the contact belongs to another service.
    Estranged {
        /// The address of the other service.
        contact: ContactId,
        /// The difference, for people.
        why: String,
    },
    /// A contact sent a message.
    Frame {
        /// The sender.
        contact: ContactId,
        /// The message.
        frame: ContactFrame,
    },
    /// The time of the last [`Effect::Arm`] has come.
    Timer,
    /// Closes the session. A later call opens another one.
    Close,
}

/// Output of a client, to be performed in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Make a channel, then report [`Event::Connected`] or [`Event::Disconnected`].
    Connect(ContactId),
    /// Close the channel. This needs no event.
    Disconnect(ContactId),
    /// Send a message over an open channel.
    Send {
        /// The receiver.
        contact: ContactId,
        /// The message.
        frame: ToContact,
    },
    /// Report [`Event::Timer`] at this time of the clock of [`Invocation::step`](super::Invocation::step).
    /// This replaces the previous timer.
    Arm {
        /// The time of the event.
        at: Timestamp,
    },
    /// The call has ended.
    Done {
        /// The name that [`Event::Call`] or [`Event::Again`] gave.
        ticket: Ticket,
        /// The answer, or the reason why there is none.
        result: Result<Certified, Failure>,
    },
    /// For monitoring.
    Report(Report),
}

/// Observations of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Report {
    /// The service opened a session.
    Opened(SessionId),
    /// The service dropped the session.
    SessionGone(SessionId),
    /// A request is sent again, after it was sent `before` times.
    Resent {
        /// The receiver this time.
        contact: ContactId,
        /// Number of earlier sends.
        before: u32,
    },
    /// A contact sent a remark instead of a reply.
    Hint {
        /// The sender.
        contact: ContactId,
        /// The remark.
        hint: Hint,
    },
    /// A contact sent a wrong reply. The client avoids it for a while.
    Lie {
        /// The sender of the reply.
        contact: ContactId,
        /// The fault of the reply.
        lie: Lie,
    },
    /// The channel broke.
    Lost {
        /// The other end of the channel.
        contact: ContactId,
        /// The reason, for people.
        why: String,
    },
    /// A contact sent a frame that belongs to no open request.
    Surplus(ContactId),
}
