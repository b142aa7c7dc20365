//! Callers from the web as the host of an application sees them, and what a program allows them.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, PublicKey};

use crate::ids::ClientId;

/// The reason for which the host refuses a visitor that is no user.
pub const SIGN_IN_FIRST: &str = "only users who have signed in may use this";

/// The reason for which it refuses a user without a fitting role.
pub const FORBIDDEN: &str = "the user has no role that may use this";

const MARK: &[u8] = b"\xffsmrcloud\xff/visitor ";

/// The id of an anonymous visitor begins with so many zero bytes.
const ANONYMOUS_ZEROS: usize = 8;

/// A caller that reaches only the verbs and streams with an [`Allow`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Visitor {
    /// What the replicas have verified.
    pub identity: Identity,
    /// Empty unless it is a user.
    pub roles: BTreeSet<String>,
    /// A JSON object with the claims of the token that the description lists.
    pub claims: String,
}

/// Names a visitor. It does not depend on the service, so it outlasts a restore under a new key.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Identity {
    /// A browser without a login, by its key.
    Anonymous(PublicKey),
    /// A user of an OpenID provider.
    Subject {
        /// The claim `iss`.
        issuer: String,
        /// The claim `sub`.
        subject: String,
    },
    /// The user of the API key with this name.
    ApiKey(String),
    /// A public gateway itself. It may read the exposed streams and the list of exposed verbs, and call none.
    Relay,
}

/// The visitors that may use a verb or read a stream. Without it, the web cannot reach them.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Allow {
    /// Also browsers without a login.
    Anyone,
    /// All users, and all API keys.
    Users,
    /// Those with one of these roles.
    Roles(BTreeSet<String>),
}

impl Identity {
    /// The caller of the visitor's commands. It is a digest, so no client has its private key.
    #[must_use]
    pub fn id(&self) -> ClientId {
        let Digest(mut id) = Digest::of_value("SMRCLOUD-VISITOR-V1", self);
        if matches!(self, Identity::Anonymous(_)) {
            id[..ANONYMOUS_ZEROS].fill(0);
        }
        ClientId(PublicKey(id))
    }
}

impl ClientId {
    /// The party against which quotas and quarantines count this caller. All anonymous visitors are one,
    /// because a new key costs them nothing.
    #[must_use]
    pub fn party(self) -> ClientId {
        if self.0.0.starts_with(&[0; ANONYMOUS_ZEROS]) { ClientId(PublicKey([0; 32])) } else { self }
    }
}

impl Visitor {
    /// A visitor without roles and claims.
    #[must_use]
    pub fn new(identity: Identity) -> Visitor {
        Visitor { identity, roles: BTreeSet::new(), claims: "{}".into() }
    }

    /// Whether handlers get it as their user.
    #[must_use]
    pub fn is_user(&self) -> bool {
        matches!(self.identity, Identity::Subject { .. } | Identity::ApiKey(_))
    }

    /// The bytes that a host gets for `command` of this visitor. Their caller is [`Identity::id`].
    #[must_use]
    pub fn before(&self, command: &[u8]) -> Vec<u8> {
        [MARK, &crate::encode(self), command].concat()
    }

    /// Reverses [`Visitor::before`]. The bytes of any other `caller` have no visitor, so a client cannot
    /// claim to be one.
    #[must_use]
    #[inline]
    pub fn split(caller: ClientId, bytes: &[u8]) -> (Option<Visitor>, &[u8]) {
        if let Some(mut rest) = bytes.strip_prefix(MARK)
            && let Ok(visitor) = Visitor::deserialize(&mut rest)
            && visitor.identity.id() == caller
        {
            return (Some(visitor), rest);
        }
        (None, bytes)
    }
}

impl Allow {
    /// Those with one of these roles.
    #[must_use]
    pub fn roles(roles: impl IntoIterator<Item: Into<String>>) -> Allow {
        Allow::Roles(roles.into_iter().map(Into::into).collect())
    }

    /// Checks a visitor.
    ///
    /// # Errors
    /// [`SIGN_IN_FIRST`] or [`FORBIDDEN`].
    pub fn check(&self, visitor: &Visitor) -> Result<(), &'static str> {
        match self {
            Allow::Anyone if visitor.identity != Identity::Relay => Ok(()),
            _ if !visitor.is_user() => Err(SIGN_IN_FIRST),
            Allow::Roles(roles) if roles.is_disjoint(&visitor.roles) => Err(FORBIDDEN),
            _ => Ok(()),
        }
    }
}
