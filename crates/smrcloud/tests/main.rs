//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.

mod compat;
mod excerpts;
mod homes;
mod hosts;
mod house;
mod links;
mod manifests;
mod processes;
#[expect(dead_code, reason = "its `main` runs only in a project of `smrcloud init`")]
#[path = "../templates/rust/src/main.rs"]
mod project_in_rust;
mod sources;
mod tiers;
mod torture;
mod trusted_core;
mod words;
