//! An ordered key-value store with commands in text.
//!
//! ```text
//!   get KEY                the value, or (none)
//!   put KEY VALUE...       ok; the value is the rest of the line, as it is, possibly nothing
//!   delete KEY             ok, or (none)
//!   cas KEY EXPECTED NEW   ok if the value was EXPECTED, otherwise: differs VALUE; (none) expects no value;
//!                          NEW is the rest of the line
//!   scan START COUNT       up to COUNT lines KEY VALUE, in order of keys, from START on; "" is the first
//!   size                   how many keys there are
//!   help                   these lines, but for the last one
//!   page START COUNT       the lines of such a scan that fit into one reply, and `...` if there are more
//! ```
//!
//! KEY, EXPECTED and START are words, quoted if they contain spaces (see [`smr_state::text`]). `differs` and
//! `scan` write words in the same way. Any other command is answered with `error: ` and the correct form.
//!
//! Commands on different keys run concurrently. `scan`, `page` and `size` read the store at one moment.
//!
//! **Replies are fixed.** A replay of a stored log must reach the same digests, which cover the replies. This
//! includes the reply to `help`, and a `scan` that the host refuses for its length.

mod command;
mod text_value;

use smr_exec::application::{Application, Context};
use smr_state::text::{write_quoted, write_word};
use smr_state::{Entry, State, Table};
use smr_wire::ClientId;
use smr_wire::answer::of_result;

use crate::usage::{Part, Usage};
use command::Command;
use text_value::Text;

/// The built-in `kv`: an ordered key-value store.
#[derive(Debug)]
pub struct Kv {
    limits: Limits,
    state: State,
    entries: Table<Vec<u8>, Text>,
}

impl Kv {
    /// An empty store with these limits.
    #[must_use]
    pub fn new(limits: Limits) -> Kv {
        let mut state = State::new();
        let entries = state.table("entries");
        Kv { limits, state, entries }
    }

    async fn apply(&self, command: Command<'_>) -> Vec<u8> {
        match command {
            Command::Get { key } => self.entries.get(&key).await.map_or_else(none, |Text(value)| value),
            Command::Put { key, value } => put(self.entries.lock(&key).await, value),
            Command::Delete { key } => {
                let mut entry = self.entries.lock(&key).await;
                if entry.stored_bytes().is_none() {
                    return none();
                }
                entry.clear();
                ok()
            }
            Command::Cas { key, expected, new } => {
                let entry = self.entries.lock(&key).await;
                if entry.stored() == expected.as_deref() {
                    return put(entry, new);
                }
                let mut reply = b"differs ".to_vec();
                match entry.stored() {
                    None => reply.extend(none()),
                    Some(value) => write_word(&mut reply, value),
                }
                reply
            }
            Command::Scan { start, count } => self.scan(&start, count).await,
            Command::Page { start, count } => self.page(&start, count).await,
            Command::Size => self.entries.view().await.load().entries.to_string().into_bytes(),
            Command::Help => HELP.as_bytes().to_vec(),
        }
    }

    async fn scan(&self, start: &[u8], count: usize) -> Vec<u8> {
        let view = self.entries.view().await;
        let mut reply = Vec::new();
        for (key, Text(value)) in view.range(start..).take(count) {
            write_line(&mut reply, &key, &value, write_word);
            if reply.len() > self.limits.scan_bytes_max {
                break;
            }
        }
        reply
    }

    /// The lines of a `scan` that fit into `scan_bytes_max`, or a single longer one.
    async fn page(&self, start: &[u8], count: usize) -> Vec<u8> {
        let view = self.entries.view().await;
        let mut reply = Vec::new();
        for (key, Text(value)) in view.range(start..).take(count) {
            let before = reply.len();
            write_line(&mut reply, &key, &value, write_quoted);
            if before > 0 && reply.len() > self.limits.scan_bytes_max {
                reply.truncate(before);
                reply.extend_from_slice(MORE);
                break;
            }
        }
        reply
    }
}

/// The last line of a `page` that leaves out further entries.
pub const MORE: &[u8] = b"...";

/// Appends a line of a `scan` or a `page`; `write` encodes its words.
fn write_line(reply: &mut Vec<u8>, key: &[u8], value: &[u8], write: fn(&mut Vec<u8>, &[u8])) {
    write(reply, key);
    reply.push(b' ');
    write(reply, value);
    reply.push(b'\n');
}

fn put(mut entry: Entry<'_, Text>, value: &[u8]) -> Vec<u8> {
    entry.set(Text(value.to_vec()));
    ok()
}

/// Limits of a store. They must be equal on all replicas. The service's `state_bytes_max` limits its size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Maximum bytes of a key.
    pub key_bytes_max: usize,
    /// Maximum bytes of a value. Keep it below the host's `reply_bytes_max`, or the value cannot be read.
    pub value_bytes_max: usize,
    /// Maximum lines of a `scan` or a `page`.
    pub scan_lines_max: usize,
    /// A `scan` ends after this many bytes; a `page` with several lines has at most as many. Minimum: the
    /// length of a command. Maximum: half of the host's `reply_bytes_max`, so that every `page` fits into a
    /// reply.
    pub scan_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            key_bytes_max: 1 << 10,
            value_bytes_max: 256 << 10,
            scan_lines_max: 10_000,
            scan_bytes_max: 256 << 10,
        }
    }
}

impl Application for Kv {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        // Parsing needs no lock, so it runs concurrently with other commands.
        match Command::parse(command, &self.limits) {
            Ok(command) => of_result(self.apply(command).await),
            Err(error) => error.reply(),
        }
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        match Command::parse(command, &self.limits) {
            Ok(Command::Put { .. } | Command::Delete { .. } | Command::Cas { .. }) => false,
            Ok(
                Command::Get { .. }
                | Command::Scan { .. }
                | Command::Page { .. }
                | Command::Size
                | Command::Help,
            )
            | Err(_) => true,
        }
    }

    fn frees_space(&self, command: &[u8]) -> bool {
        matches!(Command::parse(command, &self.limits), Ok(Command::Delete { .. }))
    }

    fn read_at_rest(&self, command: &[u8]) -> Option<impl FnOnce(ClientId) -> Vec<u8>> {
        let Ok(Command::Get { key }) = Command::parse(command, &self.limits) else { return None };
        Some(move |_| self.entries.get_at_rest(&key).map_or_else(none, |Text(value)| of_result(value)))
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// The arguments of each verb.
pub(super) const USAGES: &[Usage] = &[
    Usage { verb: "get", parts: &[Part::Word] },
    Usage { verb: "put", parts: &[Part::Word, Part::Text] },
    Usage { verb: "delete", parts: &[Part::Word] },
    Usage { verb: "cas", parts: &[Part::Word, Part::Word, Part::Text] },
    Usage { verb: "scan", parts: &[Part::Word, Part::Number] },
    Usage { verb: "page", parts: &[Part::Word, Part::Number] },
];

const HELP: &str = "\
get KEY                the value, or (none)
put KEY VALUE...       store the rest of the line
delete KEY             ok, or (none)
cas KEY EXPECTED NEW   store NEW, the rest of the line, if the value is EXPECTED; (none) expects no value
scan START COUNT       up to COUNT lines KEY VALUE from START on; \"\" is the first key
size                   how many keys there are
Words with spaces stand in double quotes, with \\\" \\\\ \\n \\r \\t \\xHH inside.
";

fn ok() -> Vec<u8> {
    b"ok".to_vec()
}

fn none() -> Vec<u8> {
    b"(none)".to_vec()
}

#[cfg(test)]
mod tests;
