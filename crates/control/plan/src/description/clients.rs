//! The clients in `[access]`: all, the owner, a list of keys, or names with keys and rights.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_replica::Right;
use smr_text::problem::SECRET_KEY_PREFIX;
use smr_text::words::quoted;

use super::one_of;
use super::reader::{Found, Reader, Section};

/// The clients that a service accepts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Clients {
    /// Every client that reaches a port may do everything.
    All,
    /// Only the owner may call, with a key that follows from the administrator's.
    Owner,
    /// The clients with these public keys may do everything.
    #[serde(untagged)]
    Listed(BTreeSet<PublicKey>),
    #[serde(untagged)]
    Named(BTreeMap<ClientName, NamedClient>),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NamedClient {
    pub key: PublicKey,
    pub may: Right,
}

impl Clients {
    /// What each client may do, by its key. None: every client may do everything. The key of the owner is
    /// not known here.
    #[must_use]
    pub fn rights(&self) -> Option<BTreeMap<PublicKey, Right>> {
        match self {
            Clients::All => None,
            Clients::Owner => Some(BTreeMap::new()),
            Clients::Listed(keys) => Some(keys.iter().map(|key| (*key, Right::All)).collect()),
            Clients::Named(named) => Some(named.values().map(|client| (client.key, client.may)).collect()),
        }
    }
}

/// Names a client in a description: 1 to 40 letters, digits, `-` and `_`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ClientName(String);

impl ClientName {
    pub const LENGTH_MAX: usize = 40;

    /// # Errors
    /// `name` has other characters, or the wrong length.
    pub fn new(name: &str) -> Result<ClientName, BadClientName> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        let fits = (1..=ClientName::LENGTH_MAX).contains(&name.len()) && name.bytes().all(allowed);
        if fits { Ok(ClientName(name.to_owned())) } else { Err(BadClientName) }
    }
}

impl TryFrom<String> for ClientName {
    type Error = BadClientName;

    fn try_from(name: String) -> Result<ClientName, BadClientName> {
        ClientName::new(&name)
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a client's name has 1 to {} letters, digits, `-` and `_`", ClientName::LENGTH_MAX)]
pub struct BadClientName;

pub(super) fn clients(reader: &mut Reader<'_>) -> Option<Clients> {
    if reader.says(Section::Access, "clients", "all") {
        return Some(Clients::All);
    }
    if reader.says(Section::Access, "clients", "owner") {
        return Some(Clients::Owner);
    }
    if let Some(found) = reader.each_client(client) {
        return Some(Clients::Named(named(reader, found)));
    }
    let mut clients = BTreeSet::new();
    for found in reader.texts(Section::Access, "clients")? {
        let Some(key) = key(reader, &found, "to let no client in, leave the list empty") else { continue };
        if !clients.insert(key) {
            reader.problem(found.span, "this client is listed twice", "leave one of them out");
        }
    }
    Some(Clients::Listed(clients))
}

/// A client with its name, and the position of its name.
type FoundClient = Found<(ClientName, NamedClient)>;

/// The client that is open in `reader`.
fn client(reader: &mut Reader<'_>, found: &Found<&str>) -> Option<FoundClient> {
    let name = ClientName::new(found.value);
    if let Err(bad) = name {
        let message = format!("{} cannot be the name of a client", quoted(found.value));
        reader.problem(found.span.clone(), message, bad.to_string());
    }
    let key = reader
        .text(Section::Client, "key")
        .and_then(|found| key(reader, &found, "`smrcloud key FILE` makes one and prints it"));
    let may = reader
        .text(Section::Client, "may")
        .and_then(|found| one_of(reader, "may", &found, &[("all", Right::All), ("read", Right::Read)]));
    Some(Found { value: (name.ok()?, NamedClient { key: key?, may: may? }), span: found.span.clone() })
}

fn named(reader: &mut Reader<'_>, found: Vec<FoundClient>) -> BTreeMap<ClientName, NamedClient> {
    let mut names = BTreeMap::new();
    for Found { value: (name, client), span } in &found {
        if let Some(first) = names.insert(client.key, name) {
            let message = format!("\"{name}\" has the key of \"{first}\"");
            reader.problem(span.clone(), message, "a key says what its client may do, so name it once");
        }
    }
    found.into_iter().map(|found| found.value).collect()
}

/// The public key in the text. Reports another text, with `help`.
pub(super) fn key(reader: &mut Reader<'_>, found: &Found<&str>, help: &str) -> Option<PublicKey> {
    let (text, span) = (found.value, found.span.clone());
    match text.parse() {
        Ok(key) => Some(key),
        Err(_) if text.contains(SECRET_KEY_PREFIX) => {
            let help = "`smrcloud key FILE` prints the public key, which belongs here";
            reader.problem(span, "this is the secret key of a client", help);
            None
        }
        Err(bad) => {
            let message = format!("{} is not the public key of a client", quoted(text));
            reader.problem(span, message, format!("{bad}; {help}"));
            None
        }
    }
}
