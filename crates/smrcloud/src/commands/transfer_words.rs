//! The progress of a replica's files on their way to or from its place.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use smr_machines::{Places, Transferred};

use crate::output::{Output, Trouble};
use crate::services;

/// Bytes between two lines about one replica.
const STEP_BYTES: u64 = 50_000_000;

/// The places of this user, with a line for each step of a transfer and for its end.
pub(super) fn places(output: Output) -> Result<Places, Trouble> {
    let steps = Mutex::new(BTreeMap::new());
    Ok(services::places()?.reporting(move |Transferred { replica, place, bytes, of }| {
        let step = bytes / STEP_BYTES;
        let before = steps.lock().unwrap_or_else(PoisonError::into_inner).insert(replica, step);
        if bytes == of || before.is_some_and(|before| before < step) {
            let [passed, all] = [bytes, of].map(|bytes| bytes.div_ceil(1_000_000));
            // The result reports a lost output.
            let _ = output.progress(&format!("replica {replica} at {place}: {passed} of {all} MB copied"));
        }
    }))
}
