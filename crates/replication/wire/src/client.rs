//! Messages between a client and a service: signed requests, and replies that the service certifies.
//!
//! ```text
//!   client -- ToContact::Hello ----> contact
//!          <- FromContact::Welcome -            endpoint certificate, which names the channel key
//!          -- ToContact::Identify ->            only where machines do not lie: one signature for the
//! channel
//!          -- ToContact::Request -->            one or more commands under one signature, or without one
//!          <- FromContact::Reply ---            outcome, path to the block's root, signature of the service
//! ```
//!
//! A client knows only the name, the id and the public key of the service. No message gives it the number of
//! replicas, the protocol or the primary.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::merkle;
use smr_crypto::threshold::{ServiceKey, ServiceSignature};
use smr_crypto::{Claim, Digest, IdentityKey, PublicKey, Signature, Verifier};

use crate::ids::{ClientId, Epoch, RequestNumber, ServiceId, SessionId, Slot, Timestamp};

/// Version of all messages in this module and between replicas.
pub const WIRE_VERSION: u16 = 1;

/// Largest number of commands in a request.
pub const REQUEST_COMMANDS_MAX: usize = 256;

/// Shortest time, in ms, for which a service keeps a session after a command of it. It holds for all settings
/// and for all clocks of replicas.
///
/// Clients rely on it: a command that was sent once, less than this time ago, was not executed if its session
/// is gone.
pub const SESSION_KEPT_MS: u64 = 5_000;

/// Text of [`Outcome::Fault`] for a command whose deadline had passed; see [`Call::TimedCommands`]. The
/// service did not execute the command, and never will under this number. No application can cause this text.
pub const EXPIRED: &str =
    "the command expired: its deadline passed before it could run, and it was not executed";

/// Text of [`Outcome::Fault`] for a command or an opening of a client that may do nothing, according to the
/// log. The service did not execute the command, and never will under this number. No application can cause
/// this text.
pub const NO_RIGHTS: &str =
    "this client is not on the service's list of clients; the command was not executed";

/// Like [`NO_RIGHTS`], for a command that may write, of a client that may only read.
pub const READS_ONLY: &str = "this client may only read, and the command may write; it was not executed";

/// The beginning of the fault of a command that may succeed if it is called again. The reason follows.
pub const TRY_LATER: &str = "the command was not executed, and may be repeated later: ";

/// Like [`NO_RIGHTS`], for a command that may need space while the state exceeds `state_bytes_max`.
pub const STATE_FULL: &str =
    "the state exceeds `state_bytes_max`, and the command may need more space; it was not executed";

/// The beginning of an answer with which an application refuses a command; see [`crate::answer`].
pub const ERROR_PREFIX: &[u8] = b"error: ";

/// Whether the application has refused the command with this answer.
#[must_use]
pub fn is_error(answer: &[u8]) -> bool {
    answer.starts_with(ERROR_PREFIX)
}

/// Longest time, in ms, after its deadline at which a command may still be executed. It is twice the largest
/// difference between clocks that replicas accept by default.
pub const EXPIRED_WITHIN_MS: u64 = 20_000;

/// Largest window of a session: commands in flight, and stored replies for repeated requests.
pub const SESSION_WINDOW_MAX: u16 = 256;

/// A command of a session. The application alone knows what the bytes mean.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Command {
    /// Number in the session, from 1. A repeated command keeps its number, so that it is executed at most
    /// once.
    pub number: RequestNumber,
    /// The command as the application receives it.
    pub bytes: Vec<u8>,
}

/// A command that the service executes before a deadline, or never.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct TimedCommand {
    /// The command.
    pub command: Command,
    /// Time from the opening of the session to the deadline, in ms of agreed time.
    pub deadline_ms: u64,
}

/// Path of a command to the application.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Access {
    /// Through the total order. Such commands are linearizable.
    Ordered,
}

/// The content of a request.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Call {
    /// Opens a session, in which each command is executed at most once. A repeat with the same nonce returns
    /// the session that the first request opened.
    Open {
        /// Chosen by the client. Each session needs a nonce of its own.
        nonce: u64,
        /// Largest number of commands in flight, 1..=[`SESSION_WINDOW_MAX`].
        window: u16,
    },
    /// Commands of one session.
    Commands {
        /// The session id from the certified reply to [`Call::Open`].
        session: SessionId,
        /// Path of all these commands to the application.
        access: Access,
        /// 1..=[`REQUEST_COMMANDS_MAX`] commands in ascending order of their numbers.
        commands: Vec<Command>,
    },
    /// Ends a session that its client no longer needs. There is no reply.
    Close {
        /// The session.
        session: SessionId,
    },
    /// As [`Call::Commands`], with a deadline for each command. A command that has not run by then gets the
    /// outcome [`EXPIRED`]. Only contacts that agreed on `smr-client/2` know this call.
    TimedCommands {
        /// The session id from the certified reply to [`Call::Open`].
        session: SessionId,
        /// Path of all these commands to the application.
        access: Access,
        /// 1..=[`REQUEST_COMMANDS_MAX`] commands in ascending order of their numbers.
        commands: Vec<TimedCommand>,
    },
}

impl Call {
    /// The commands of the call, with their session.
    pub fn commands(&self) -> impl Iterator<Item = (SessionId, &Command)> {
        let (session, plain, timed) = match self {
            Call::Commands { session, commands, .. } => (*session, &commands[..], &[][..]),
            Call::TimedCommands { session, commands, .. } => (*session, &[][..], &commands[..]),
            Call::Open { .. } | Call::Close { .. } => (SessionId(0), &[][..], &[][..]),
        };
        plain.iter().chain(timed.iter().map(|timed| &timed.command)).map(move |command| (session, command))
    }

    /// The bytes that the application receives of each command: without the header of an
    /// [idempotency key](crate::idempotency).
    pub fn contents(&self) -> impl Iterator<Item = &[u8]> {
        let (plain, timed) = match self {
            Call::Commands { commands, .. } => (&commands[..], &[][..]),
            Call::TimedCommands { commands, .. } => (&[][..], &commands[..]),
            Call::Open { .. } | Call::Close { .. } => (&[][..], &[][..]),
        };
        let timed = timed.iter().map(|timed| timed.keyed().map_or(&*timed.command.bytes, |(_, bytes)| bytes));
        plain.iter().map(|command| &*command.bytes).chain(timed)
    }
}

/// A call with the signature of the client, or with none; see [`Request::unsigned`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Request {
    /// The service that the request is for. Another service refuses it.
    pub service: ServiceId,
    /// The client that signs.
    pub client: ClientId,
    /// The content of the request.
    pub call: Call,
    /// Signature of the client over all other fields.
    pub signature: Signature,
}

impl Request {
    /// Signs `call` for `service` with the key of the client.
    #[must_use]
    pub fn sign(key: &IdentityKey, service: ServiceId, call: Call) -> Request {
        let client = ClientId(key.public());
        let signature = key.sign(&Request::statement(&service, &client, &call));
        Request { service, client, call, signature }
    }

    /// A request without a signature. A contact takes it after [`ToContact::Identify`] on the same channel,
    /// as long as the service tolerates only crashes.
    #[must_use]
    pub fn unsigned(client: ClientId, service: ServiceId, call: Call) -> Request {
        Request { service, client, call, signature: UNSIGNED }
    }

    /// Whether this is a [`Request::unsigned`].
    #[must_use]
    pub fn is_unsigned(&self) -> bool {
        self.signature == UNSIGNED
    }

    /// Checks that the request is for `service`, keeps the limits of this module and has a valid signature.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, service: ServiceId, verifier: &Verifier) -> Result<(), BadRequest> {
        self.check_form(service)?;
        if verifier.verify_all(&[self.claim()]) { Ok(()) } else { Err(BadRequest::Signature) }
    }

    /// The signature, to be verified together with others.
    #[must_use]
    pub fn claim(&self) -> Claim {
        let statement = Request::statement(&self.service, &self.client, &self.call);
        Claim { key: self.client.0, statement, signature: self.signature }
    }

    /// As [`Request::check`], without the signature.
    ///
    /// # Errors
    /// As [`Request::check`].
    pub fn check_form(&self, service: ServiceId) -> Result<(), BadRequest> {
        if self.service != service {
            return Err(BadRequest::OtherService);
        }
        match &self.call {
            Call::Open { window, .. } => {
                if !(1..=SESSION_WINDOW_MAX).contains(window) {
                    return Err(BadRequest::Window);
                }
            }
            Call::Commands { .. } | Call::TimedCommands { .. } => {
                let numbers = || self.call.commands().map(|(_, command)| command.number);
                if !(1..=REQUEST_COMMANDS_MAX).contains(&numbers().count()) {
                    return Err(BadRequest::CommandCount);
                }
                if !std::iter::once(RequestNumber(0)).chain(numbers()).is_sorted_by(|a, b| a < b) {
                    return Err(BadRequest::Numbers);
                }
            }
            Call::Close { .. } => {}
        }
        Ok(())
    }

    fn statement(service: &ServiceId, client: &ClientId, call: &Call) -> Digest {
        Digest::of_value("SMRCLOUD-REQUEST-V1", &(service, client, call))
    }
}

/// In place of a signature. It is valid for no key that the [`Verifier`] accepts.
const UNSIGNED: Signature = Signature([0; 64]);

/// The digest that a client signs to prove that a channel is its own. `channel` is unique to the channel, and
/// both ends know it; see [`ToContact::Identify`].
#[must_use]
pub fn channel_statement(service: ServiceId, client: ClientId, channel: &Digest) -> Digest {
    Digest::of_value("SMRCLOUD-CHANNEL-V1", &(service, client, channel))
}

/// Reason to refuse a request before it is ordered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, thiserror::Error)]
pub enum BadRequest {
    /// The request is signed for another service.
    #[error("the request is for another service")]
    OtherService,
    /// The window is outside 1..=[`SESSION_WINDOW_MAX`].
    #[error("a session window is 1 to {SESSION_WINDOW_MAX} commands")]
    Window,
    /// The number of commands is outside 1..=[`REQUEST_COMMANDS_MAX`].
    #[error("a request carries 1 to {REQUEST_COMMANDS_MAX} commands")]
    CommandCount,
    /// The numbers of the commands do not ascend from 1.
    #[error("the commands of a request have ascending numbers, from 1")]
    Numbers,
    /// The signature does not belong to the client of the request.
    #[error("the signature is not the client's")]
    Signature,
}

/// Certified result of a command.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Outcome {
    /// The answer of the application.
    Answer(Vec<u8>),
    /// The new session.
    Opened(SessionId),
    /// The service did not execute the command, and will not execute it under this number. With
    /// [`Refusal::SessionGone`] and [`Refusal::Stale`], an earlier copy of the command may have been
    /// executed.
    Refused(Refusal),
    /// The application failed on the command, in the same way on every replica.
    Fault(String),
}

/// Reason of the service to refuse a command. Every replica decides it from the log alone.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum Refusal {
    /// The client never opened this session, or the service dropped it to make room for newer ones.
    #[error("the session is gone; whether its unanswered commands were executed is no longer known")]
    SessionGone,
    /// The number lies below the window of the session. Its reply is no longer stored.
    #[error("the number is older than the session's window; its reply is no longer kept")]
    Stale,
    /// The command has more bytes than the service accepts.
    #[error("the command is larger than the service accepts")]
    TooLarge,
    /// All sessions that the service allows are in use. A later request with another nonce may succeed.
    #[error("the service has no room for another session now; try again later")]
    Full,
}

/// Identifies the command that a reply or a hint belongs to. For [`Call::Open`] it holds session 0 and the
/// nonce.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct CommandId {
    /// The session; 0 while it is being opened.
    pub session: SessionId,
    /// The number of the command, or the nonce of the opening.
    pub number: RequestNumber,
}

impl CommandId {
    /// The ids under which the service answers `call`.
    #[must_use]
    pub fn all(call: &Call) -> Vec<CommandId> {
        if let Call::Open { nonce, .. } = call {
            return vec![CommandId::opening(*nonce)];
        }
        call.commands().map(|(session, command)| CommandId { session, number: command.number }).collect()
    }

    /// The id of the request that opens a session with `nonce`.
    #[must_use]
    pub const fn opening(nonce: u64) -> CommandId {
        CommandId { session: SessionId(0), number: RequestNumber(nonce) }
    }
}

/// The outcome of one command, with its proof.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Reply {
    /// The command that this reply belongs to.
    pub about: CommandId,
    /// The result of the command.
    pub outcome: Outcome,
    /// The proof that the service gave this outcome.
    pub proof: ReplyProof,
}

/// Proof of a reply.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum ReplyProof {
    /// The service signed the block of replies that contains this one. That takes f+1 replicas, so at least
    /// one correct one.
    Certified {
        /// The slot that decided the command.
        slot: Slot,
        /// Merkle path from the reply to the root of the block.
        path: merkle::Path,
        /// Signature of the service over [`Reply::block_statement`].
        signature: ServiceSignature,
    },
    /// The channel to the contact is the proof. It is enough under crash faults, if an
    /// [`EndpointCertificate`] says so and names the key of the channel.
    Channel {
        /// The slot that decided the command.
        slot: Slot,
    },
}

impl ReplyProof {
    /// The slot that decided the command.
    #[must_use]
    pub fn slot(&self) -> Slot {
        match self {
            ReplyProof::Certified { slot, .. } | ReplyProof::Channel { slot } => *slot,
        }
    }
}

impl Reply {
    /// The leaf of a reply in its block: `SHA-256(0x00 client session number SHA-256(outcome))`. Numbers are
    /// 64-bit little endian, and the outcome has its borsh encoding. Clients in other languages rely on this
    /// format.
    #[must_use]
    pub fn leaf(client: &ClientId, about: &CommandId, outcome: &Outcome) -> Digest {
        let outcome = Digest::plain(&[&crate::encode(outcome)]);
        let mut bytes = Vec::with_capacity(80);
        bytes.extend_from_slice(&client.0.0);
        bytes.extend_from_slice(&about.session.0.to_le_bytes());
        bytes.extend_from_slice(&about.number.0.to_le_bytes());
        bytes.extend_from_slice(&outcome.0);
        merkle::leaf(&bytes)
    }

    /// The digest that the service signs for a block of `count` replies: SHA-256 of `"SMRCLOUD-REPLY-V1"
    /// service slot root count`. The slot is 64-bit and the count 32-bit little endian. It names neither
    /// epoch nor members, so a client needs to know neither.
    #[must_use]
    pub fn block_statement(service: &ServiceId, slot: Slot, root: &Digest, count: u32) -> Digest {
        Digest::plain(&[
            b"SMRCLOUD-REPLY-V1",
            &service.0.0,
            &slot.0.to_le_bytes(),
            &root.0,
            &count.to_le_bytes(),
        ])
    }

    /// The statement that the service must have signed for this reply to `client`, and the signature to
    /// check. `None` if the proof has no signature, or a path of impossible shape.
    #[must_use]
    pub fn statement(&self, service: &ServiceId, client: &ClientId) -> Option<(Digest, ServiceSignature)> {
        self.statement_with(service, client, &mut merkle::Climber::default())
    }

    /// The same as [`Reply::statement`], and quicker if `climber` has seen another reply of the block.
    pub fn statement_with(
        &self,
        service: &ServiceId,
        client: &ClientId,
        climber: &mut merkle::Climber,
    ) -> Option<(Digest, ServiceSignature)> {
        let ReplyProof::Certified { slot, path, signature } = &self.proof else { return None };
        let root = climber.root_from(path, Reply::leaf(client, &self.about, &self.outcome))?;
        Some((Reply::block_statement(service, *slot, &root, path.count), *signature))
    }
}

/// An uncertified answer of a contact. It never settles a request, since another contact may know the
/// outcome.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum Hint {
    /// The queues of the contact are full.
    #[error("the contact is busy")]
    Busy,
    /// The service has no key yet, or the replica is still fetching a state.
    #[error("the contact is not ready yet")]
    NotReady,
    /// The request has more bytes than the service accepts.
    #[error("the request is larger than the {bytes_max} bytes the service accepts")]
    TooLarge {
        /// The limit of the service, in bytes.
        bytes_max: u32,
    },
    /// The request is malformed, for another service, or has a wrong signature.
    #[error("the contact does not accept the request: {0}")]
    Unacceptable(String),
}

/// Messages from a client to a contact.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum ToContact {
    /// The first message on a connection.
    Hello {
        /// The service that the client wants to reach.
        service: ServiceId,
        /// [`WIRE_VERSION`] of the client.
        version: u16,
    },
    /// A request.
    Request(Request),
    /// The later requests of this client on this channel need no signature, as long as the service tolerates
    /// only crashes. Only contacts that agreed on `smr-client/4` know this message.
    Identify {
        /// The client that signs.
        client: ClientId,
        /// Its signature over [`channel_statement`], with 32 bytes that TLS exports for the label
        /// `smrcloud client` (RFC 8446, section 7.5).
        signature: Signature,
    },
    /// The signature of the reply to this command is wrong. A faulty replica may have spoiled it, and the
    /// contact does not check it. It sends a reply that it has checked. Only contacts that agreed on
    /// `smr-client/4` know this message.
    Refute {
        /// The client of the command.
        client: ClientId,
        /// The command.
        about: CommandId,
    },
}

/// Messages from a contact to a client.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum FromContact {
    /// Answer to [`ToContact::Hello`]. Clients that agreed on `smr-client/3` get another one whenever the
    /// certificate changes.
    Welcome {
        /// [`WIRE_VERSION`] of the contact.
        version: u16,
        /// Addresses and channel keys of the service. `None` while the service has no key.
        certificate: Option<EndpointCertificate>,
    },
    /// The outcome of a command.
    Reply(Reply),
    /// An uncertified answer to a request.
    Hint {
        /// The command that the hint belongs to; `None` if the contact could not read it.
        about: Option<CommandId>,
        /// The reason of the contact.
        hint: Hint,
    },
    /// Where the replicas are now, as far as this contact knows. The certificate keeps the first addresses.
    /// Sent after the welcome and after each change, but only to clients that agreed on `smr-client/3`.
    Addresses(Vec<Contact>),
}

/// The faults that a service tolerates.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum FaultModel {
    /// Machines crash. Takes 2f+1 replicas.
    Crash,
    /// Machines fail arbitrarily, except for a small trusted core. Takes 2f+1 replicas.
    Hybrid,
    /// Machines fail arbitrarily. Takes 3f+1 replicas.
    Byzantine,
}

/// An address of the service, with the key of the channel that answers there.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Contact {
    /// `host:port`.
    pub address: String,
    /// The key that the contact proves in the TLS handshake.
    pub key: PublicKey,
}

/// The contacts of an epoch, as the service signs them.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Endpoints {
    /// The service that the contacts belong to.
    pub service: ServiceId,
    /// The epoch in which they were signed.
    pub epoch: Epoch,
    /// Addresses and channel keys of all contacts.
    pub contacts: Vec<Contact>,
    /// The faults that the service tolerates. Decides whether [`ReplyProof::Channel`] is enough.
    pub model: FaultModel,
    /// Time of issue, as agreed by the replicas.
    pub issued: Timestamp,
    /// Clients refuse the certificate after this time.
    pub expires: Timestamp,
}

impl Endpoints {
    /// The digest that the service signs.
    #[must_use]
    pub fn statement(&self) -> Digest {
        Digest::of_value("SMRCLOUD-ENDPOINTS-V1", self)
    }
}

/// The contacts of an epoch, signed by the service. With it, a client trusts a channel without knowing the
/// members.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct EndpointCertificate {
    /// The signed content.
    pub endpoints: Endpoints,
    /// Signature of the service over [`Endpoints::statement`].
    pub signature: ServiceSignature,
}

impl EndpointCertificate {
    /// The proof that replies over a certified channel need, for a client that accepts `proofs`.
    #[must_use]
    pub fn proof(&self, proofs: &[ProofKind]) -> ProofKind {
        let truthful = self.endpoints.model == FaultModel::Crash;
        if truthful && proofs.contains(&ProofKind::Channel) {
            ProofKind::Channel
        } else {
            ProofKind::Certified
        }
    }

    /// Checks that the service with `key` signed the certificate, that it is valid at `now`, and that it
    /// names the channel key `channel`.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(
        &self,
        service: ServiceId,
        key: &ServiceKey,
        channel: &PublicKey,
        now: Timestamp,
    ) -> Result<(), BadCertificate> {
        self.check_by(service, channel, now, |statement, signature| key.verify(statement, signature))
    }

    /// As [`EndpointCertificate::check`], with `is_signed` in place of the key. A caller can thereby remember
    /// verified statements.
    ///
    /// # Errors
    /// As [`EndpointCertificate::check`].
    pub fn check_by(
        &self,
        service: ServiceId,
        channel: &PublicKey,
        now: Timestamp,
        is_signed: impl FnOnce(&Digest, &ServiceSignature) -> bool,
    ) -> Result<(), BadCertificate> {
        if self.endpoints.service != service {
            return Err(BadCertificate::OtherService);
        }
        if now > self.endpoints.expires {
            return Err(BadCertificate::Expired);
        }
        if !self.endpoints.contacts.iter().any(|contact| contact.key == *channel) {
            return Err(BadCertificate::OtherChannel);
        }
        if is_signed(&self.endpoints.statement(), &self.signature) {
            Ok(())
        } else {
            Err(BadCertificate::Signature)
        }
    }
}

/// Reason to refuse the certificate of a contact.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadCertificate {
    /// The certificate is for another service.
    #[error("the contact's certificate is for another service")]
    OtherService,
    /// The certificate has expired.
    #[error("the contact's certificate has expired; check this machine's clock")]
    Expired,
    /// The certificate does not name the key of the channel.
    #[error("the channel's key is not among the service's certified ones")]
    OtherChannel,
    /// The service did not sign the certificate.
    #[error("the certificate is not signed by the service")]
    Signature,
}

/// All that a client needs to know of a service. It is public and never changes. Unknown fields in a file are
/// ignored.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Descriptor {
    /// Name of the service, for people.
    pub name: String,
    /// Id of the service.
    pub service: ServiceId,
    /// The public key that verifies every reply. It never changes.
    pub service_key: ServiceKey,
    /// Some addresses of the service, `host:port`. One that answers is enough.
    pub endpoints: Vec<String>,
    /// Kinds of proof that clients accept.
    pub proofs: Vec<ProofKind>,
}

/// Kinds of [`ReplyProof`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProofKind {
    /// [`ReplyProof::Certified`].
    Certified,
    /// [`ReplyProof::Channel`].
    Channel,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{decode, encode};

    fn service() -> ServiceId {
        ServiceId(Digest::of("TEST", &[b"service"]))
    }

    fn commands(numbers: &[u64]) -> Call {
        let commands =
            numbers.iter().map(|n| Command { number: RequestNumber(*n), bytes: vec![7] }).collect();
        Call::Commands { session: SessionId(3), access: Access::Ordered, commands }
    }

    #[test]
    fn a_request_holds_for_its_service_and_content_only() {
        let verifier = Verifier::new(8);
        let key = IdentityKey::from_seed(&[1; 32]);
        let request = Request::sign(&key, service(), commands(&[1, 2]));
        assert_eq!(request.check(service(), &verifier), Ok(()));
        let elsewhere = ServiceId(Digest::of("TEST", &[b"other"]));
        assert_eq!(request.check(elsewhere, &verifier), Err(BadRequest::OtherService));
        let altered = Request { call: commands(&[1, 3]), ..request };
        assert_eq!(altered.check(service(), &verifier), Err(BadRequest::Signature));
    }

    #[test]
    fn a_request_without_a_signature_passes_for_no_signed_one() {
        let verifier = Verifier::new(8);
        let client = ClientId(IdentityKey::from_seed(&[1; 32]).public());
        // The neutral element, the key of small order for which most signatures hold.
        let mut neutral = [0; 32];
        neutral[0] = 1;
        for client in [client, ClientId(PublicKey(neutral)), ClientId(PublicKey([0; 32]))] {
            let request = Request::unsigned(client, service(), commands(&[1]));
            assert!(request.is_unsigned());
            assert_eq!(request.check_form(service()), Ok(()));
            assert_eq!(request.check(service(), &verifier), Err(BadRequest::Signature));
        }
    }

    #[test]
    fn numbers_must_ascend_from_one_and_lists_keep_their_limits() {
        let verifier = Verifier::new(8);
        let key = IdentityKey::from_seed(&[1; 32]);
        let refused = |call| Request::sign(&key, service(), call).check(service(), &verifier);
        assert_eq!(refused(commands(&[0])), Err(BadRequest::Numbers));
        assert_eq!(refused(commands(&[2, 2])), Err(BadRequest::Numbers));
        assert_eq!(refused(commands(&[])), Err(BadRequest::CommandCount));
        assert_eq!(refused(Call::Open { nonce: 1, window: 0 }), Err(BadRequest::Window));
    }

    #[test]
    fn a_frame_reads_back_and_a_damaged_one_does_not_pass_for_another() {
        let key = IdentityKey::from_seed(&[1; 32]);
        let frame = ToContact::Request(Request::sign(&key, service(), commands(&[1])));
        let bytes = encode(&frame);
        assert_eq!(decode::<ToContact>(&bytes, 1 << 16), Ok(frame.clone()));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_ne!(decode::<ToContact>(&damaged, 1 << 16), Ok(frame.clone()));
        }
    }
}
