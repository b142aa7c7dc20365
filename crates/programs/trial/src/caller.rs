//! The callers of a test: clients with a key of their own, and visitors from the web.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use smr_crypto::PublicKey;
use smr_exec::HostCommand;
use smr_wire::ClientId;
use smr_wire::web::{Identity, Visitor};

/// The issuer of users without a provider. It is no URL, so no provider has it.
const ISSUER: &str = "dev";

/// The sender of a command. It is displayed as the line of a script that selects it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Caller {
    /// `allow` does not restrict it.
    Client(u8),
    /// A browser without a login.
    Anonymous(u8),
    /// A visitor who has signed in.
    User(User),
}

impl Caller {
    /// The caller that handlers see.
    #[must_use]
    pub fn id(&self) -> ClientId {
        self.command(&[]).caller
    }

    /// `command` as a replica would give it to the host.
    #[must_use]
    pub fn command(&self, command: &[u8]) -> HostCommand {
        let key = |number: &u8| PublicKey([*number; 32]);
        match self {
            Caller::Client(number) => {
                HostCommand { caller: ClientId(key(number)), command: command.to_vec() }
            }
            Caller::Anonymous(number) => {
                HostCommand::of_visitor(&Visitor::new(Identity::Anonymous(key(number))), command)
            }
            Caller::User(user) => HostCommand::of_visitor(&user.visitor(), command),
        }
    }
}

impl From<u8> for Caller {
    fn from(client: u8) -> Caller {
        Caller::Client(client)
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Caller::Client(number) => write!(f, "!as {number}"),
            Caller::Anonymous(number) => write!(f, "!anonymous {number}"),
            Caller::User(user) => write!(f, "!user {user}"),
        }
    }
}

/// A user of a test, who needs no provider. Its text is `NAME [ROLE...]`, or a JSON object with `name`,
/// `roles` and `claims`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[must_use]
pub struct User {
    name: String,
    #[serde(default)]
    roles: BTreeSet<String>,
    #[serde(default)]
    claims: BTreeMap<String, Value>,
}

impl User {
    /// A user without roles and claims. Its id follows only from the name.
    pub fn new(name: &str) -> User {
        User { name: name.to_owned(), roles: BTreeSet::new(), claims: BTreeMap::new() }
    }

    /// Adds a role.
    pub fn role(mut self, role: &str) -> User {
        self.roles.insert(role.to_owned());
        self
    }

    /// Adds a claim, such as `email`.
    pub fn claim(mut self, name: &str, value: impl Into<Value>) -> User {
        self.claims.insert(name.to_owned(), value.into());
        self
    }

    fn visitor(&self) -> Visitor {
        let User { name, roles, claims } = self.clone();
        let identity = Identity::Subject { issuer: ISSUER.to_owned(), subject: name };
        Visitor { identity, roles, claims: Value::from_iter(claims).to_string() }
    }
}

impl FromStr for User {
    type Err = String;

    fn from_str(text: &str) -> Result<User, String> {
        let mut words = text.split(|c: char| c.is_whitespace() || c == ',').filter(|word| !word.is_empty());
        let user = match words.next().unwrap_or_default() {
            first if first.starts_with('{') => {
                serde_json::from_str(text).map_err(|error| error.to_string())?
            }
            _ if text.contains(['"', '{', '[']) => {
                return Err("quotes and claims need the JSON form".to_owned());
            }
            name => words.fold(User::new(name), User::role),
        };
        if user.name.is_empty() { Err("the user has no name".to_owned()) } else { Ok(user) }
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = Vec::from_iter([&self.name].into_iter().chain(&self.roles).cloned()).join(" ");
        if words.parse().as_ref() == Ok(self) {
            return f.write_str(&words);
        }
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_user_is_plain_where_that_reads_back_equally() {
        let ann = || User::new("ann").role("clerk");
        assert_eq!(ann().to_string(), "ann clerk");
        assert_eq!("ann  clerk, boss".parse(), Ok(ann().role("boss")));
        for user in [ann(), ann().role("box office"), ann().claim("age", 7), User::new("{")] {
            assert_eq!(user.to_string().parse(), Ok(user));
        }
        for wrong in ["", r#""Ann Lee""#, r#"{"name":""}"#, r#"{"name":"a","role":[]}"#, r#"ann {"age":7}"#] {
            assert!(wrong.parse::<User>().is_err(), "{wrong}");
        }
    }
}
