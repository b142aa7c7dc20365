//! Text that people type or read. All of it is pure.
//!
//! - Reading: [`decode`] turns the bytes of a file into text. [`units`] has durations and sizes, and
//!   [`numbers`] shares, rates and prices. A [`problem`] is an error in a file, with its position and a
//!   correction.
//! - Writing: [`words`] wraps, quotes and suggests spellings. [`time`], [`replicas`] and [`shell`] have
//!   parts of messages. [`untrusted`] makes text from other programs safe to print. [`layout`] fits lines
//!   and tables into a terminal.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod encoding;
pub mod layout;
pub mod numbers;
pub mod problem;
pub mod replicas;
pub mod shell;
pub mod time;
pub mod units;
pub mod untrusted;
pub mod words;

pub use encoding::{Malformed, decode, unmarked};
