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
pub(crate) enum Content {
    /// The span was listed only once.
    Unread,
    Rows(Arc<Rows>),
    /// Its rows would take the place of all other lists, and still not fit.
    TooLarge,
}

impl Content {
    fn bytes(&self) -> usize {
        let Content::Rows(rows) = self else { return 0 };
        rows.by_key.iter().map(|(key, row)| key.len() + row.len() + ROW_BYTES).sum()
    }
}

#[derive(Clone)]
pub(crate) struct Kept {
    span: Span,
    pub(crate) content: Content,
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

    pub(crate) fn keep(&self, span: Span, content: Content) {
        let bytes = smr_wire::encoded_len(&span) + content.bytes();
        if bytes > BYTES_MAX {
            return self.keep(span, Content::TooLarge);
        }
        let (mut all, later) = (self.all(), self.clone());
        all.retain(|it| it.span != span);
        all.push_back(Kept { span, content, bytes, used: Instant::now() });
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_list_beyond_the_limit_displaces_no_other_one() {
        let (lists, row) = (KeptLists::default(), Bytes::from(vec![0; 1 << 20]));
        let span = |key: u8| Span { key: vec![key], end: vec![key + 1] };
        for (key, count) in [(1, 1), (2, u8::MAX)] {
            let by_key = (0..=count).map(|number| (vec![key, number], row.clone())).collect();
            lists.keep(span(key), Content::Rows(Arc::new(Rows { at: Point::before(1), by_key })));
        }
        let contents = [1, 2].map(|key| lists.get(&span(key)).unwrap().content);
        assert!(matches!(contents, [Content::Rows(_), Content::TooLarge]));
    }
}
