//! The writes of a command that has not committed yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::stripes::Stripes;

/// The writes of a command to one table.
#[derive(Clone, Debug)]
pub(super) struct Written {
    pub(super) stripes: Arc<Stripes>,
    /// `None` removes the entry.
    pub(super) entries: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}
