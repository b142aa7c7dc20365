//! Frames on a channel: the number of bytes as 32-bit little endian, then the bytes.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Memory reserved for a frame before its bytes arrive.
const BYTES_AT_FIRST: usize = 256 << 10;

/// Reads the next frame; `None` if the other end closed the channel between two frames. Not cancel safe: a
/// part of a frame is lost.
///
/// # Errors
/// `InvalidData` for a frame above `bytes_max`, `UnexpectedEof` if the channel ends inside a frame, or
/// another IO error.
pub async fn read_frame<R: AsyncRead + Unpin>(
    reader: &mut R,
    bytes_max: usize,
) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    Ok(read_frame_into(&mut bytes, reader, bytes_max).await?.then_some(bytes))
}

/// As [`read_frame`], but replaces the contents of `bytes`. Returns false if the channel was closed.
///
/// # Errors
/// As [`read_frame`].
pub async fn read_frame_into<R: AsyncRead + Unpin>(
    bytes: &mut Vec<u8>,
    reader: &mut R,
    bytes_max: usize,
) -> io::Result<bool> {
    bytes.clear();
    let mut length = [0u8; 4];
    let first = reader.read(&mut length).await?;
    if first == 0 {
        return Ok(false);
    }
    reader.read_exact(&mut length[first..]).await?;
    let length = u32::from_le_bytes(length);
    if u64::from(length) > bytes_max as u64 {
        let text = format!("a frame of {length} bytes, but at most {bytes_max} are accepted");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    // A peer that only announces a length gets little memory.
    bytes.reserve(BYTES_AT_FIRST.min(length as usize));
    let read = reader.take(length.into()).read_to_end(bytes).await?;
    if read < length as usize {
        let text = format!("the channel ended after {read} of the {length} bytes of a frame");
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
    }
    Ok(true)
}

/// Writes one frame, without a flush.
///
/// # Errors
/// `InvalidInput` for 4 GiB or more, or another IO error.
pub async fn write_frame<W: AsyncWrite + Unpin>(writer: &mut W, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len())
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "a frame of 4 GiB or more"))?;
    writer.write_all(&length.to_le_bytes()).await?;
    writer.write_all(bytes).await
}

/// Appends a frame, whose contents `fill` appends.
///
/// # Panics
/// If they have 4 GiB or more.
pub fn add_frame(bytes: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = bytes.len();
    bytes.extend([0; 4]);
    fill(bytes);
    let length = u32::try_from(bytes.len() - start - 4).expect("a frame is shorter than 4 GiB");
    bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_read_back_in_order_and_then_end() {
        let mut bytes = Vec::new();
        for frame in [&b"one"[..], b"", b"three"] {
            write_frame(&mut bytes, frame).await.unwrap();
        }
        add_frame(&mut bytes, |bytes| bytes.extend(b"four"));
        let mut reader = &bytes[..];
        assert_eq!(read_frame(&mut reader, 5).await.unwrap(), Some(b"one".to_vec()));
        assert_eq!(read_frame(&mut reader, 5).await.unwrap(), Some(vec![]));
        let mut frame = b"previous".to_vec();
        for next in [&b"three"[..], b"four"] {
            assert!(read_frame_into(&mut frame, &mut reader, 5).await.unwrap());
            assert_eq!(frame, next);
        }
        assert_eq!(read_frame(&mut reader, 5).await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_frame_that_is_too_long_or_cut_short_is_an_error() {
        let mut bytes = Vec::new();
        write_frame(&mut bytes, b"four").await.unwrap();
        let too_long = read_frame(&mut &bytes[..], 3).await.unwrap_err();
        assert_eq!(too_long.kind(), io::ErrorKind::InvalidData);
        for end in 1..bytes.len() {
            let cut = read_frame(&mut &bytes[..end], 9).await.unwrap_err();
            assert_eq!(cut.kind(), io::ErrorKind::UnexpectedEof, "cut after {end} bytes");
        }
        let boast = u32::MAX.to_le_bytes();
        assert!(read_frame(&mut &boast[..], usize::MAX).await.is_err());
    }
}
