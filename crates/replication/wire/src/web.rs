//! Calls that a gateway carries without being believed: signed questions, and answers that name them.
//!
//! ```text
//!   browser -- Sealed --> gateway -- a command of its own session --> replicas check signature and login
//!           <- Bound ----         <- Reply -------------------------- the leaf has the envelope's digest
//! ```
//!
//! All types have their Borsh encoding. Clients in other languages rely on it.

mod bound;
mod denial;
mod visitor;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Claim, Digest, IdentityKey, PublicKey, Signature};

pub use self::bound::Bound;
pub use self::denial::{Denial, Reason};
pub use self::visitor::{Allow, FORBIDDEN, Identity, SIGN_IN_FIRST, Visitor};
use crate::client::{Call, CommandId};
use crate::idempotency::IdempotencyKey;
use crate::ids::{ServiceId, Timestamp};

/// Longest time by which [`Envelope::not_after`] may lie ahead, in ms.
pub const LIFE_MS_MAX: u64 = 300_000;

/// Longest time of an idempotency key that counts as brief, in ms.
pub const BRIEF_MS_MAX: u64 = 900_000;

/// Longest token of a provider, in bytes.
pub const TOKEN_BYTES_MAX: usize = 8 << 10;

/// Begins the command that carries an envelope. Commands with its first ten bytes belong to the host.
const MARK: &[u8] = b"\xffsmrcloud\xff/envelope ";

/// A question to a service.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Envelope {
    /// Another service denies the envelope.
    pub service: ServiceId,
    /// The party that asks.
    pub sender: Sender,
    /// Random, so that no earlier answer fits this question.
    pub nonce: [u8; 16],
    /// The [time](Standing::time) from which the envelope has no effect. [`Content::Status`] ignores it, and
    /// so does [`Sender::Client`], whose command has a deadline of its own.
    pub not_after: Timestamp,
    /// Whether the service key must sign the answer. Otherwise the sender trusts the gateway.
    pub wants_proof: bool,
    /// The question itself.
    pub content: Content,
}

/// The party that asks, with the key that signs the envelope.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Sender {
    /// The client whose request carries the envelope, with its own rights. The signature is ignored.
    Client,
    /// A browser whose user has not signed in.
    Anonymous(PublicKey),
    /// The key of a login, or the one that is to get a login.
    Login(PublicKey),
    /// A key that the owner of the service has issued.
    ApiKey(PublicKey),
}

/// The kinds of questions. All but a call are answered by a [`Standing`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Content {
    /// A command for the application, or a read of a stream.
    Call {
        /// Without a key the command may only read, because a gateway can repeat the envelope. This does not
        /// hold for [`Sender::Client`].
        once: Option<Once>,
        /// As the application receives it.
        command: Vec<u8>,
    },
    /// Asks for the agreed time, and for the login of the sender.
    Status,
    /// Gives the sender's key a login, by an ID token whose `nonce` is [`sign_in_nonce`].
    SignIn(String),
    /// The same by an access token, which any holder can use.
    SignInAsBearer(String),
    /// Ends the sender's login.
    SignOut,
}

/// The idempotency key of a call. It belongs to the user, whichever login or gateway brings it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Once {
    /// The key.
    pub key: IdempotencyKey,
    /// The service keeps the key at least until this agreed time and [`Envelope::not_after`], for at most
    /// [a week](crate::idempotency::KEPT_MS_MAX). A repeat is safe if its own `not_after` is no later.
    /// With `None`, a repeat is safe if it is signed within the service's `idempotency_ms`.
    ///
    /// An anonymous sender gets at most [`BRIEF_MS_MAX`].
    pub kept_until: Option<Timestamp>,
    /// The command that a **proven** outcome [`freed`](crate::idempotency::freed) has named.
    pub replaces: Option<CommandId>,
}

/// What the service knows of a sender.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Standing {
    /// The agreed time, plus all by which the administrator has set that back. It never returns, so no
    /// envelope becomes valid a second time.
    pub time: Timestamp,
    /// `None` unless the sender has a login, or is an API key.
    pub user: Option<Visitor>,
    /// The end of the login, in that time.
    pub until: Option<Timestamp>,
}

/// An envelope with the signature of its sender.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Sealed {
    /// Ed25519, over the 32 bytes of [`Envelope::digest`].
    pub signature: Signature,
    /// The signed content.
    pub envelope: Envelope,
}

impl Envelope {
    /// The digest that the sender signs, and that the answer names.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest::of_value("SMRCLOUD-ENVELOPE-V1", self)
    }

    /// The command of a call without a key that needs no proof. If it only reads, it may need no slot.
    #[must_use]
    pub fn plain_read(&self) -> Option<&[u8]> {
        match &self.content {
            Content::Call { once: None, command } if !self.wants_proof => Some(command),
            _ => None,
        }
    }

    /// Signs the envelope with the key of its sender.
    #[must_use]
    pub fn seal(self, key: &IdentityKey) -> Sealed {
        Sealed { signature: key.sign(&self.digest()), envelope: self }
    }

    /// For [`Sender::Client`].
    #[must_use]
    pub fn unsigned(self) -> Sealed {
        Sealed { signature: Signature([0; 64]), envelope: self }
    }
}

impl Sender {
    /// The key that signs.
    #[must_use]
    pub fn key(self) -> Option<PublicKey> {
        match self {
            Sender::Client => None,
            Sender::Anonymous(key) | Sender::Login(key) | Sender::ApiKey(key) => Some(key),
        }
    }
}

impl Sealed {
    /// The command that carries the envelope.
    #[must_use]
    pub fn command(&self) -> Vec<u8> {
        [MARK, &crate::encode(self)].concat()
    }

    /// `None` for any other command.
    #[must_use]
    #[inline]
    pub fn of(command: &[u8]) -> Option<Sealed> {
        borsh::from_slice(command.strip_prefix(MARK)?).ok()
    }

    /// The signature to verify. `None` for [`Sender::Client`].
    #[must_use]
    pub fn claim(&self) -> Option<Claim> {
        let key = self.envelope.sender.key()?;
        Some(Claim { key, statement: self.envelope.digest(), signature: self.signature })
    }
}

impl Call {
    /// The signatures of the envelopes among its commands.
    pub fn envelope_claims(&self) -> impl Iterator<Item = Claim> {
        self.commands().filter_map(|(_, command)| Sealed::of(&command.bytes)?.claim())
    }
}

/// The OpenID `nonce` that binds an ID token to a service and a key, as hexadecimal digits.
#[must_use]
pub fn sign_in_nonce(service: ServiceId, key: PublicKey) -> String {
    Digest::of("SMRCLOUD-SIGN-IN-V1", &[&service.0.0, &key.0]).to_string()
}
