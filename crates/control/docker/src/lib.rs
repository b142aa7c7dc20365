//! Speaks with Docker engines, and makes images from a program.
//!
//! Begin at [`Engine::connect`]. An engine gets an image from a [`Recipe`] and runs it as a [`Container`].
//! What is made here carries labels, and nothing else is ever stopped or removed.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod address;
mod connection;
mod container;
mod context;
mod engine;
mod error;
mod image;
mod tls;
mod version;

pub use address::{Address, BadAddress, Host};
pub use container::{Container, Exit, ImageId, Network, REPLICA_LABEL, SERVICE_LABEL, State};
pub use context::{Context, VARIABLES};
pub use engine::{Engine, LOGS_BYTES_MAX, Meter, Output};
pub use error::EngineError;
pub use image::{
    DATA, IMAGE_BYTES_MAX, ImageError, LOADER, PROGRAM, Recipe, USER, command, is_in_base_image,
};
