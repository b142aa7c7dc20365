//! The reasons for which a command of the application fails.

use smr_exec::{TimerError, Unavailable};
use smr_state::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use smr_wire::answer::CODE_BYTES_MAX;
use smr_wire::stream::EVENT_BYTES_MAX;

use crate::limits::{OPERATIONS_MAX, READ_BYTES_MAX};

/// A rule that a command has broken. The texts reach the log, so they contain no keys or values.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Broken {
    /// An exception or panic, in the words of the application, and the name of its type.
    #[error("{traceback}")]
    Failed { traceback: String, exception: String },
    /// The values of a query often come from a client, so the command gets a refusal instead of a fault.
    #[error("{0}")]
    Query(String),
    #[error("its result is not valid JSON: {0}")]
    Result(String),
    #[error("only a refusal has a code, of 1 to {CODE_BYTES_MAX} ASCII letters, digits, `_`, `-` and `.`")]
    Code,
    #[error("it asked for an operation that the container does not have, or that this host does not know")]
    Unknown,
    #[error("it locked `{0}` while it held a lock of it; lock several keys in one call")]
    Relock(String),
    #[error("it used a key of `{0}` that it had not locked; lock all keys in one call, or the whole table")]
    NotLocked(String),
    #[error("it locked no key, or one key twice")]
    Keys,
    #[error("it waited without having exactly one key of `{0}` locked")]
    Wait(String),
    #[error("it is declared to only read, but it wrote or started another command")]
    ReadsOnly,
    #[error("it used a key of {0} bytes, but at most {KEY_BYTES_MAX} are allowed")]
    KeyTooLong(usize),
    #[error("it wrote a value that takes {0} bytes, but at most {VALUE_BYTES_MAX} are allowed")]
    ValueTooLong(usize),
    #[error("it appended an event of {0} bytes, but at most {EVENT_BYTES_MAX} are allowed")]
    EventTooLong(usize),
    #[error("it wrote a value that cannot be stored as JSON: {0}")]
    Json(String),
    #[error("it did more than {OPERATIONS_MAX} operations")]
    TooManyOperations,
    #[error("it read more than {READ_BYTES_MAX} bytes; scan with a limit")]
    ReadTooMuch,
    #[error("it started a command that the application would refuse: {0}")]
    Refused(String),
    #[error("it did something else than it had announced, so it is not deterministic")]
    Preview,
    #[error("it could not start another command: {0}")]
    Spawn(#[from] Unavailable),
    #[error("it could not use a timer: {0}")]
    Timer(#[from] TimerError),
}
