//! The interface for applications, and the host that executes their commands in the agreed order.
//!
//! - [`application`]: the trait, and the context of a command;
//! - [`state`]: containers that write their own checkpoints;
//! - [`text`]: a convention for commands that people type; [`usage`]: builds such a command from shell
//!   arguments;
//! - [`declared`]: what the host knows of declared commands;
//! - [`host`]: admits decided commands to the deterministic scheduler in slot order, takes and restores
//!   snapshots;
//! - [`reply_room`]: bounds the bytes of the replies of one slot;
//! - [`builtin`]: the built-in applications, by name.
//!
//! ```
//! use smr_app::state::{Counter, State};
//! use smr_app::{Application, Context};
//!
//! struct Visits {
//!     state: State,
//!     count: Counter,
//! }
//!
//! impl Visits {
//!     fn new() -> Visits {
//!         let mut state = State::new();
//!         let count = state.counter("count");
//!         Visits { state, count }
//!     }
//! }
//!
//! impl Application for Visits {
//!     async fn execute(&self, _: &Context, _command: &[u8]) -> Vec<u8> {
//!         self.count.add(1).await.map_or(b"too many".to_vec(), |count| count.to_string().into_bytes())
//!     }
//!
//!     fn state(&self) -> Option<&State> {
//!         Some(&self.state)
//!     }
//! }
//! ```

pub mod builtin;
pub mod usage;

#[doc(inline)]
pub use smr_app_core::{
    AnyHost, Application, CheckpointFailure, CommandFault, CommandOutcome, CommandResult, Computing, Context,
    Deadlines, EventSink, Host, HostCommand, HostConfig, HostError, HostEvent, LateOutcome, Origin, Place,
    RestoreError, Rng, SlotRules, SlotWork, Strategy, Timer, TimerError, TimerState, TimerView, Unavailable,
    User, Write, application, declared, host, note_failure, note_undecodable, reply_room, state, text,
};
