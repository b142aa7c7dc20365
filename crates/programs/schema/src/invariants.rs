//! An invariant is a command without arguments whose verb begins with [`PREFIX`]. It refuses if the state is
//! wrong. The fuzzer calls it after each change, also if it is private.

use std::collections::BTreeMap;

use smr_exec::declared::MARK;

use crate::verb::Verb;

/// The beginning of the verb of each invariant.
pub const PREFIX: &str = "invariant";

/// The public key of the client that checks invariants. It is a text, so its private key is unknown, and no
/// service ever has this client.
pub const CHECKER: [u8; 32] = *b"smrcloud checks these invariants";

/// The command of [`CHECKER`] whose reply has the verb of each invariant in a line.
pub const LIST: &[u8] = MARK;

pub(crate) fn is_one(verb: &Verb) -> bool {
    verb.declared.usage.starts_with(PREFIX) && verb.inputs.is_empty()
}

pub(crate) fn list(verbs: &BTreeMap<String, Verb>) -> String {
    verbs.iter().filter(|(_, verb)| is_one(verb)).map(|(name, _)| format!("{name}\n")).collect()
}
