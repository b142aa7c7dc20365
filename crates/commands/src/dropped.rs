//! Warns of fields in arguments that a program ignores, unless it is strict and refuses them.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use crate::commands::{Call, Handler};

/// Warns once for each verb, so callers cannot fill the log.
#[derive(Debug)]
pub struct DroppedFields {
    switch: &'static str,
    warned: Mutex<BTreeSet<u32>>,
}

impl DroppedFields {
    /// `switch` is what the author writes to make the program strict.
    #[must_use]
    pub fn new(switch: &'static str) -> DroppedFields {
        DroppedFields { switch, warned: Mutex::default() }
    }

    /// Writes to the log if `call` has such a field.
    pub fn warn_of(&self, call: &Call) {
        if let (Some(field), Handler::Command(index)) = (&call.unknown_field, &call.handler)
            && self.warned.lock().unwrap_or_else(PoisonError::into_inner).insert(*index)
        {
            let switch = self.switch;
            tracing::warn!(target: "application", ?field, "a field of a call was ignored; {switch} refuses it");
        }
    }
}
