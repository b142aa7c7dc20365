//! The trace of a run: a line of text for each event, to examine a repeated run, or the messages as values,
//! for fuzzers. Long campaigns use neither.

use smr_replica::Message;
use smr_replica::system::SystemState;
use smr_wire::frames::{ClientFrame, ContactFrame};

#[derive(Clone, Debug, Default)]
pub struct Trace {
    lines: Option<Vec<String>>,
    said: Option<Vec<Said>>,
}

/// A transmitted message, or data that another replica could fetch.
#[derive(Clone, Debug)]
pub enum Said {
    Between {
        from: usize,
        to: usize,
        message: Message,
    },
    /// A frame of a client to a contact.
    ToContact(ClientFrame),
    /// A frame of a contact to a client.
    FromContact(ContactFrame),
    /// The state of a replica at a checkpoint.
    State(Box<SystemState>),
    /// The encoding of a session.
    Session(Vec<u8>),
}

impl Trace {
    /// Collects nothing.
    pub fn off() -> Trace {
        Trace::default()
    }

    /// Collects lines.
    pub fn on() -> Trace {
        Trace { lines: Some(Vec::new()), said: None }
    }

    /// Collects messages.
    pub fn of_what_is_said() -> Trace {
        Trace { lines: None, said: Some(Vec::new()) }
    }

    /// Adds a line. `line` is called only if lines are collected.
    pub fn note(&mut self, at_us: u64, step: u64, line: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{:>10}.{:03} ms  #{step:<7} {}", at_us / 1000, at_us % 1000, line()));
        }
    }

    /// Adds a message. `said` is called only if messages are collected.
    pub(crate) fn hear(&mut self, said: impl FnOnce() -> Said) {
        if let Some(all) = &mut self.said {
            all.push(said());
        }
    }

    pub fn lines(&self) -> &[String] {
        self.lines.as_deref().unwrap_or_default()
    }

    pub fn said(&self) -> &[Said] {
        self.said.as_deref().unwrap_or_default()
    }
}
