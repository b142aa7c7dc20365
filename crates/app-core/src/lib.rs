//! The trait [`Application`], the collections of its [`state`], and the [`host`] that executes its commands.
//!
//! `smr-app` re-exports all of it, and adds the built-in applications. Only a crate that `smr-app` imports
//! depends on this one.

pub mod application;
mod call;
pub mod host;
mod import;
mod place;
pub mod reply_room;
pub mod state;
pub mod text;
mod timers;
mod writes;

pub use application::declared::{self, Origin};
pub use application::{
    Application, Context, Place, RestoreError, Rng, TimerError, TimerView, Unavailable, User,
};
pub use host::{
    AnyHost, CheckpointFailure, CommandFault, CommandOutcome, CommandResult, Computing, Deadlines, EventSink,
    Host, HostCommand, HostConfig, HostError, HostEvent, LateOutcome, SlotRules, SlotWork, Strategy,
};
pub use state::{Timer, TimerState};
pub use writes::{Write, note_failure, note_undecodable};
