//! Limits of an application in another process.

use std::time::Duration;

use smr_replica::config::ENDLESS_MS;

/// Most operations of one command. All replicas must have the same value.
pub const OPERATIONS_MAX: usize = 1 << 16;

/// Most bytes that one command reads. The host keeps them until the command ends, to repeat it in a new
/// process. All replicas must have the same value.
pub const READ_BYTES_MAX: usize = 64 << 20;

/// An atomic command that reads more than this needs a place.
pub const SMALL_READ_BYTES: usize = 256 << 10;

/// The number of places of each size, and the bytes that a command may read in one. All replicas must have
/// the same values.
pub const READ_PLACES: [(u8, usize); 2] = [(8, 4 << 20), (2, READ_BYTES_MAX)];

/// A process that has work and is stopped by a signal is replaced after this time.
pub const STOPPED_MAX: Duration = Duration::from_secs(1);

/// Largest number of a counter. JavaScript has no exact numbers above it.
pub const COUNT_MAX: u64 = (1 << 53) - 1;

/// Most commands, and most containers, of an application.
pub const DECLARED_MAX: usize = 1024;

/// Most indexes of a table. Each write of a row derives its entry in all of them.
pub const INDEXES_MAX: usize = 16;

/// Most fields of an index.
pub const INDEX_FIELDS_MAX: usize = 8;

/// Longest JSON pointer to such a field.
pub const POINTER_BYTES_MAX: usize = 256;

/// Longest name of an application or a container.
pub const NAME_BYTES_MAX: usize = 64;

/// Largest message from the process, and so the largest snapshot of its own memory.
pub const MESSAGE_BYTES_MAX: usize = 1 << 30;

/// Most turns that a process has at a time. More make larger messages, on which it computes for longer.
pub const TURNS_MAX: usize = 64;

/// A process that has work and sends nothing for this long is replaced. Less than the time after which a
/// replica reports a command as endless, since any of its commands may hold up the others.
pub const SILENCE_MAX: Duration = Duration::from_millis(ENDLESS_MS * 3 / 5);

/// The host gives up a command that has a new process to itself and computes for this long.
pub const ALONE_MAX: Duration = Duration::from_millis(ENDLESS_MS + 500);

/// The host gives up a command that was alone in this many processes when they ended.
pub const CRASHES_MAX: u32 = 2;

/// Time for a process to start, to take a snapshot, or to restore one.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
