//! Warns of fields in arguments that a Rust program ignores, unless it is strict and refuses them.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use crate::commands::{Call, Handler};

/// Warns once for each verb, so callers cannot fill the log.
#[derive(Debug, Default)]
pub struct DroppedFields {
    warned: Mutex<BTreeSet<u32>>,
}

impl DroppedFields {
    /// Writes to the log if `call` has such a field.
    pub fn warn_of(&self, call: &Call) {
        if let (Some(field), Handler::Command(index)) = (&call.unknown_field, &call.handler)
            && self.warned.lock().unwrap_or_else(PoisonError::into_inner).insert(*index)
        {
            tracing::warn!(target: "application", ?field, "a field of a call was ignored; Commands::strict refuses it");
        }
    }
}
