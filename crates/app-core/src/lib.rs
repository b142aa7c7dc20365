//! The trait [`Application`], the collections of its [`state`], and the [`host`] that executes its commands.
//!
//! `smr-app` re-exports all of it, and adds the built-in applications. Its items are stable under those
//! names. Only a crate that `smr-app` imports depends on this one.
//!
//! **Internal to SMRCloud**: its interface may change with any release. See `docs/reference/stability.md`.

pub mod application;
mod behaviour;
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
pub use behaviour::Behaviour;
pub use host::{
    AnyHost, CheckpointFailure, CommandFault, CommandOutcome, CommandResult, Computing, Correction,
    Deadlines, EventSink, Host, HostCommand, HostConfig, HostError, HostEvent, LateOutcome, Rulings,
    SlotRules, SlotWork, Strategy, WhichCommand,
};
pub use state::{Timer, TimerState};
pub use writes::{Write, note_failure, note_undecodable};
