//! The user of a command that came from the web.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use smr_wire::ClientId;
use smr_wire::web::{SIGN_IN_FIRST, Visitor};

use super::Context;

/// A user who has signed in, or an API key. The replicas have verified all of it.
#[derive(Clone, Copy, Debug)]
pub struct User<'a> {
    id: ClientId,
    visitor: &'a Visitor,
}

impl<'a> User<'a> {
    /// The same as [`Context::caller`]. It is equal in all logins of the user.
    #[must_use]
    pub fn id(self) -> ClientId {
        self.id
    }

    /// The roles, sorted.
    pub fn roles(self) -> impl Iterator<Item = &'a str> {
        self.visitor.roles.iter().map(String::as_str)
    }

    /// Whether the user has exactly this role.
    #[must_use]
    pub fn has_role(self, role: &str) -> bool {
        self.visitor.roles.contains(role)
    }

    /// The claims of the user's token that the description of the service lists, as a JSON object.
    #[must_use]
    pub fn claims(self) -> &'a str {
        &self.visitor.claims
    }

    /// One of the [claims](User::claims). `None` if the user lacks it, or it is no `T`.
    #[must_use]
    pub fn claim<T: DeserializeOwned>(self, name: &str) -> Option<T> {
        T::deserialize(serde_json::from_str::<serde_json::Value>(self.claims()).ok()?.get(name)?).ok()
    }
}

impl Context {
    /// The user who sent this command, or the command that [spawned](Context::spawn) it. Anonymous visitors
    /// and clients with a key of their own have none. Nor has a timer, because roles must not outlive a
    /// login.
    #[must_use]
    pub fn user(&self) -> Option<User<'_>> {
        self.visitor().filter(|visitor| visitor.is_user()).map(|visitor| User { id: self.caller, visitor })
    }

    /// As [`Context::user`], for a handler that refuses without one.
    ///
    /// # Errors
    /// The reason that the host gives to a visitor who has not signed in.
    pub fn require_user(&self) -> Result<User<'_>, &'static str> {
        self.user().ok_or(SIGN_IN_FIRST)
    }

    /// As [`Context::user`], with anonymous visitors and public gateways.
    #[doc(hidden)]
    #[must_use]
    pub fn visitor(&self) -> Option<&Visitor> {
        self.visitor.as_deref()
    }

    pub(crate) fn with_visitor(self, visitor: Option<Arc<Visitor>>) -> Context {
        Context { visitor, ..self }
    }

    pub(crate) fn shared_visitor(&self) -> Option<Arc<Visitor>> {
        self.visitor.clone()
    }
}
