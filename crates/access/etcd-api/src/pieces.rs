//! Responses on their way to the socket. They keep their room until their last byte is written.

use axum::body::Bytes;

const PIECE_BYTES: usize = 256 << 10;

/// `room` is dropped with the last reference to the bytes.
pub(crate) fn with_room(bytes: Vec<u8>, room: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Held { bytes, _room: room })
}

/// Each written piece is progress, so a slow caller of a long response does not count as stalled.
pub(crate) fn pieces(mut bytes: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || (!bytes.is_empty()).then(|| bytes.split_to(bytes.len().min(PIECE_BYTES))))
}

struct Held<R> {
    bytes: Vec<u8>,
    _room: R,
}

impl<R> AsRef<[u8]> for Held<R> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn the_last_piece_frees_the_room() {
        let room = Arc::new(());
        let mut all = Vec::from_iter(pieces(with_room(vec![7; PIECE_BYTES + 1], Arc::clone(&room))));
        assert_eq!((all.remove(0).len(), all.len()), (PIECE_BYTES, 1));
        assert_eq!(Arc::strong_count(&room), 2);
        drop(all);
        assert_eq!(Arc::strong_count(&room), 1);
    }
}
