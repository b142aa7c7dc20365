//! What a program says of its commands. `application.proto` describes the fields.

use std::collections::BTreeMap;

use smr_wire::web::Allow;

/// The commands of a program, unchecked.
#[derive(Clone, Debug, Default)]
pub struct Declaration {
    /// A [`Handler`](crate::Handler) is an index into this list.
    pub commands: Vec<Command>,
    /// Only for the catalog. The host of the streams enforces their `allow`.
    pub streams: Vec<Stream>,
    /// JSON Schemas by name, as JSON text.
    pub schemas: BTreeMap<String, String>,
    /// What becomes of all other commands.
    pub others: Others,
    /// Whether other replicas run other code.
    pub builds: Builds,
}

/// A declared command.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Command {
    /// Such as `book SLOT [PATIENT]`.
    pub usage: String,
    /// Empty, or one for each argument in `usage`.
    pub parameters: Vec<Parameter>,
    /// JSON text; empty if the command does not say.
    pub result_schema: String,
    /// Its first line is a summary.
    pub description: String,
    /// Clients that may only read may give it.
    pub reads_only: bool,
    /// It still runs while the state exceeds its limit.
    pub frees_space: bool,
    /// Only timers and other commands may give it.
    pub is_private: bool,
    /// `None` if the web cannot reach it.
    pub allow: Option<Allow>,
}

/// A stream that the web can read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stream {
    /// That of its collection.
    pub name: String,
    /// Its readers.
    pub allow: Allow,
    /// JSON text; empty if the stream does not say.
    pub event_schema: String,
}

/// The type of an argument.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Parameter {
    /// The field in an object of named arguments.
    pub name: String,
    /// JSON text. If the argument repeats, the schema of one item.
    pub schema: String,
}

/// What becomes of a command without a declared verb.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Others {
    /// The program has no fallback.
    #[default]
    Refused,
    /// The fallback gets it.
    Passed,
}

/// How many builds of the program the replicas of a service run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Builds {
    /// All replicas run the same code.
    #[default]
    One,
    /// Descriptions, schemas and the types of exceptions differ between languages, so no reply contains them.
    Several,
}
