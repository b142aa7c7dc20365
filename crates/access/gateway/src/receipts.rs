//! Receipts, by which a caller acknowledges the answer to a call with an idempotency key.
//!
//! ```text
//!   answer with a receipt --> the next request returns it --> a full batch enters the log
//! ```
//!
//! A receipt has all that the service needs, so it may return to another gateway.

use std::collections::VecDeque;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use smr_wire::idempotency::Acknowledgement;

use crate::keys::Key;

/// The header of answers, and of the requests that return it.
pub(crate) const RECEIPT: HeaderName = HeaderName::from_static("idempotency-receipt");

/// A proxy may have passed the call to another gateway, too, whose deadline began a little later.
const MARGIN: Duration = Duration::from_secs(5);

/// Acknowledgements in one command. More of a larger batch would miss their checkpoint.
const BATCH: usize = 32;

/// Most that wait for a call. Older ones give way, and their keys keep their time.
const WAITING_MAX: usize = 32 * BATCH;

/// An older one could meet another call that has its key again.
const AGE_MAX: Duration = Duration::from_secs(5);

/// The receipt of a call with this deadline. `None` stands for a read, whose key the service does not have.
pub(crate) fn receipt(key: Key, deadline: Option<Duration>) -> HeaderValue {
    let kept_ms = deadline.map_or(0, |it| u32::try_from((it + MARGIN).as_millis()).unwrap_or(u32::MAX));
    let text = hex::encode(smr_wire::encode(&Acknowledgement { key, kept_ms }));
    HeaderValue::try_from(text).expect("a header may have hexadecimal digits")
}

/// A receipt that cannot be read fails no call: its key only keeps its time.
pub(crate) fn returned(headers: &HeaderMap) -> Option<Acknowledgement> {
    borsh::from_slice(&hex::decode(headers.get(RECEIPT)?).ok()?).ok()
}

/// The acknowledgements that wait to be sent, each with the time of its arrival. The newest comes first.
#[derive(Default)]
pub(crate) struct Receipts(VecDeque<(Duration, Acknowledgement)>);

impl Receipts {
    pub(crate) fn add(&mut self, returned: Acknowledgement, now: Duration) {
        if returned.kept_ms > 0 {
            self.0.push_front((now, returned));
            self.0.truncate(WAITING_MAX);
        }
    }

    /// A full batch for a service with this `command_bytes_max`.
    pub(crate) fn take(&mut self, bytes_max: u32, now: Duration) -> Option<Vec<Acknowledgement>> {
        while self.0.pop_back_if(|(arrived, _)| *arrived + AGE_MAX < now).is_some() {}
        let count = BATCH.min(bytes_max as usize / smr_wire::encoded_len(&self.0.front()?.1));
        (1..=self.0.len()).contains(&count).then(|| self.0.drain(..count).map(|(_, it)| it).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(value: HeaderValue) -> Option<Acknowledgement> {
        returned(&HeaderMap::from_iter([(RECEIPT, value)]))
    }

    #[test]
    fn receipts_of_writes_outlast_their_deadline_and_leave_in_batches_that_fit_a_command() {
        let (mut receipts, key) = (Receipts::default(), Key::of(b"a"));
        for deadline in [None, Some(Duration::from_secs(30))].repeat(BATCH + 3) {
            receipts.add(of(receipt(key, deadline)).unwrap(), Duration::ZERO);
        }
        assert_eq!(
            receipts.take(1 << 20, AGE_MAX),
            Some(vec![Acknowledgement { key, kept_ms: 35_000 }; BATCH])
        );
        assert_eq!(
            [1 << 20, 1, 100].map(|max| receipts.take(max, AGE_MAX).map(|it| it.len())),
            [None, None, Some(2)]
        );
        assert_eq!(receipts.take(50, 2 * AGE_MAX), None);
    }

    #[test]
    fn other_text_is_no_receipt() {
        assert_eq!(["", "00", "key"].map(|text| of(HeaderValue::from_static(text))), [None; 3]);
    }
}
