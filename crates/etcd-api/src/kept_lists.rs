//! The spans that callers have listed lately, and the rows of those that they have listed again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Bytes;
use smr_etcd_store::{Point, Span};
use tokio::time::{Instant, sleep};

/// Most memory of all lists.
pub(crate) const BYTES_MAX: usize = 256 << 20;

/// The memory of a row besides its key and its encoding.
pub(crate) const ROW_BYTES: usize = 160;

const LISTS_MAX: usize = 64;

/// Time for which a list stays after its last use.
const KEPT: Duration = Duration::from_secs(60);

/// The keys of a span at one point, each with a response that has only its entry.
#[derive(Clone)]
pub(crate) struct Rows {
    pub(crate) at: Point,
    pub(crate) by_key: BTreeMap<Vec<u8>, Bytes>,
}

#[derive(Clone)]
pub(crate) struct Kept {
    span: Span,
    pub(crate) rows: Option<Arc<Rows>>,
    bytes: usize,
    used: Instant,
}

/// In the order of their last use. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct KeptLists(Arc<Mutex<VecDeque<Kept>>>);

impl KeptLists {
    pub(crate) fn get(&self, span: &Span) -> Option<Kept> {
        self.all().iter().find(|it| it.span == *span).cloned()
    }

    pub(crate) fn keep(&self, span: Span, rows: Option<Arc<Rows>>) {
        let sizes = rows.iter().flat_map(|it| &it.by_key).map(|(key, row)| key.len() + row.len() + ROW_BYTES);
        let bytes = smr_wire::encoded_len(&span) + sizes.sum::<usize>();
        let (mut all, later) = (self.all(), self.clone());
        all.retain(|it| it.span != span);
        all.push_back(Kept { span, rows, bytes, used: Instant::now() });
        while all.len() > LISTS_MAX || all.iter().map(|it| it.bytes).sum::<usize>() > BYTES_MAX {
            all.pop_front();
        }
        tokio::spawn(async move {
            sleep(KEPT).await;
            later.all().retain(|it| it.used.elapsed() < KEPT);
        });
    }

    fn all(&self) -> MutexGuard<'_, VecDeque<Kept>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
