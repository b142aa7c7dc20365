//! Messages behind four bytes of length. In Python and Node.js, gRPC costs more than most commands.

use prost::Message;
use smr_proto::v1::{FromApplication, FromHost};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio_stream::{Stream, StreamExt};
use tokio_util::codec::LengthDelimitedCodec;

use crate::limits::MESSAGE_BYTES_MAX;

/// The first byte of HTTP/2 (RFC 9113, 3.4). It begins no permitted length.
pub(super) const HTTP2_FIRST_BYTE: u8 = b'P';
const _: () = assert!(MESSAGE_BYTES_MAX >> 24 < HTTP2_FIRST_BYTE as usize);

/// Ends at the first frame that is too long, incomplete or malformed.
pub(super) fn read(connection: impl AsyncRead) -> impl Stream<Item = FromApplication> {
    let frames = LengthDelimitedCodec::builder().max_frame_length(MESSAGE_BYTES_MAX).new_read(connection);
    frames.map_while(|frame| FromApplication::decode(&*frame.ok()?).ok())
}

/// Runs beside the reader, since the process may be blocked in a write of its own.
pub(super) async fn write(
    mut connection: impl AsyncWrite + Unpin,
    mut messages: mpsc::UnboundedReceiver<FromHost>,
) {
    while let Some(frame) = messages.recv().await.as_ref().and_then(encode)
        && connection.write_all(&frame).await.is_ok()
    {}
    let _ = connection.shutdown().await;
}

fn encode(message: &FromHost) -> Option<Vec<u8>> {
    let length = message.encoded_len();
    let head = u32::try_from(length).ok().filter(|_| length <= MESSAGE_BYTES_MAX)?.to_be_bytes();
    let mut frame = Vec::with_capacity(head.len() + length);
    frame.extend(head);
    message.encode(&mut frame).ok().map(|()| frame)
}
