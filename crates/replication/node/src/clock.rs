use std::time::{SystemTime, UNIX_EPOCH};

use smr_wire::Timestamp;

/// The clock of the machine. A time before 1970 becomes 1970, and the replica then rejects every proposal.
#[must_use]
pub fn clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
