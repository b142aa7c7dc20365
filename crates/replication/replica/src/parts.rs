//! The parts of a [`Replica`](crate::Replica). A part owns its fields, and the rules that change only those.
//!
//! The last parameters of a method name all else that it uses: the [`Context`](context::Context), and other
//! parts. A part reads only parts in its own row or below, and never one that reads it.
//!
//! ```text
//!   clients      reads, commands, replies
//!   watchers     upkeep, adopting, orders, restart, timer_budget, result_comparison, key_fetching,
//!                key_generation, streaming
//!   view         read access to the rows below, in one parameter
//!   membership   transition, handover
//!   results      confirming, fallbacks, replay
//!   program      releases, finishing
//!   base         keys, storage, ordering, slots, lookups, health
//!   context
//! ```
//!
//! Only [`reads`] and [`commands`] change other parts, which they are lent as `&mut`. Whatever else changes
//! two parts is a method of the replica.

pub(crate) mod adopting;
pub(crate) mod commands;
pub(crate) mod confirming;
pub(crate) mod context;
pub(crate) mod fallbacks;
pub(crate) mod finishing;
pub(crate) mod handover;
pub(crate) mod health;
pub(crate) mod key_fetching;
pub mod key_generation;
pub(crate) mod keys;
pub(crate) mod lookups;
pub(crate) mod ordering;
pub(crate) mod orders;
pub(crate) mod reads;
pub(crate) mod releases;
pub(crate) mod replay;
pub(crate) mod replies;
pub(crate) mod restart;
pub(crate) mod result_comparison;
pub(crate) mod slots;
pub(crate) mod storage;
pub(crate) mod streaming;
pub(crate) mod timer_budget;
pub(crate) mod transition;
pub(crate) mod upkeep;
pub(crate) mod view;
