//! The declared commands of a program, and what the bytes of a command mean. Programs in all languages use
//! this crate, so they accept and refuse alike. `docs/coding/commands.md` has the rules.
//!
//! ```text
//!   Declaration --> Commands --bytes--> a Call of a handler, with checked arguments
//!                                       a reply of the host: help, or the Catalog
//!                                       a refusal
//! ```
//!
//! The texts of this crate are replies. Replicas with other texts would disagree, and so would the replay of
//! a stored log.

mod allow;
mod catalog;
mod commands;
mod declaration;
mod dropped;
pub mod form;
mod help;
pub mod invariants;
pub mod json;
pub mod limits;
mod rules;
mod schema;
mod verb;

pub use catalog::{Catalog, Listed, ListedStream};
pub use commands::{Call, Commands, Handler, Meaning};
pub use declaration::{Builds, Command, Declaration, Others, Parameter, Stream};
pub use dropped::DroppedFields;
pub use rules::Rules;
pub use schema::REFERENCE_PREFIX;
pub use verb::{Argument, Arguments, arguments_of};
