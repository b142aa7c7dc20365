//! The provider's side of the offer: `smrcloud serve`. `smrcloud console` uses some of its routes.
//!
//! ```text
//!   customer --HTTP--> api (any server) --> the ledger, a replicated service
//!                                               |  lease and epoch
//!                      leadership (one server) --> a controller for each service --> cloud --> agents
//! ```
//!
//! The ledger has all small facts. Uploads, programs and backups are *blobs*, which every server keeps.
//! So the directory of a server is only a cache, unless the replicas run on its machine.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod api;
mod archive_keeper;
mod archives;
mod blobs;
mod check;
mod controller;
pub mod documents;
mod files;
pub mod fleet;
mod founding;
mod growth;
mod key;
mod leadership;
mod ledger;
mod machine;
mod machines;
mod owners;
mod packages;
mod patrol;
mod peers;
mod planning;
mod recovery;
mod redaction;
mod server;
mod sites;
mod start;
mod store_settings;
mod sweep;
mod term;
mod tolerance;
mod upkeep;
mod views;
pub mod web;

pub use api::listener::Security;
pub use api::local::Console;
pub use archives::Archiving;
pub use check::LEADER_RISKS;
pub use files::id_in;
pub use founding::ledger_at;
pub use packages::{Index, Packages};
pub use recovery::Backups;
pub use server::StartError;
pub use start::{Config, Started};
pub use store_settings::StoreSettings;
pub use tolerance::BYZANTINE_ZONES;
