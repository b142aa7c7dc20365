//! A temporary file for the archives of an image, and parts of it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use flate2::bufread::MultiGzDecoder;

/// For an image archive, and again for all its layers, after decompression.
pub(crate) const BYTES_MAX: u64 = 2 << 30;

pub(crate) struct Spool {
    file: Arc<File>,
    bytes_max: u64,
}

impl Spool {
    pub(crate) fn new() -> io::Result<Spool> {
        Ok(Spool { file: Arc::new(tempfile::tempfile()?), bytes_max: BYTES_MAX })
    }

    /// Appends a stream, which may be compressed with gzip.
    pub(crate) fn add(&self, stream: impl Read) -> io::Result<Part> {
        let (mut stream, start) = (BufReader::new(stream), self.file.metadata()?.len());
        let plain: Box<dyn Read> = match stream.fill_buf()? {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(stream)),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => {
                return Err(io::Error::other("it uses zstd; compress it with gzip"));
            }
            _ => Box::new(stream),
        };
        let bytes = io::copy(&mut plain.take(self.bytes_max + 1 - start), &mut &*self.file)?;
        if start + bytes > self.bytes_max {
            return Err(io::Error::other(format!("it has more than {} bytes", self.bytes_max)));
        }
        Ok(Part { file: self.file.clone(), start, bytes })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Part {
    file: Arc<File>,
    pub(crate) start: u64,
    pub(crate) bytes: u64,
}

impl Part {
    pub(crate) fn within(&self, offset: u64, bytes: u64) -> io::Result<Part> {
        if offset.saturating_add(bytes) > self.bytes {
            return Err(io::Error::other("it is cut off"));
        }
        Ok(Part { file: self.file.clone(), start: self.start + offset, bytes })
    }

    /// A reader that fails after `bytes_max`. Bytes that it skips do not count.
    pub(crate) fn reader(&self, bytes_max: u64) -> Reader<'_> {
        Reader { part: self, position: 0, bytes_left: bytes_max }
    }
}

pub(crate) struct Reader<'a> {
    part: &'a Part,
    position: u64,
    bytes_left: u64,
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let rest = usize::try_from(self.part.bytes.saturating_sub(self.position)).unwrap_or(usize::MAX);
        let wanted = rest.min(buffer.len());
        let read =
            self.part.file.read_at(&mut buffer[..wanted], self.part.start.saturating_add(self.position))?;
        self.position += read as u64;
        let left = self.bytes_left.checked_sub(read as u64);
        self.bytes_left = left.ok_or_else(|| io::Error::other("its metadata is too large"))?;
        Ok(read)
    }
}

impl Seek for Reader<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.position = match to {
            SeekFrom::Start(position) => position,
            SeekFrom::Current(offset) => self.position.saturating_add_signed(offset),
            SeekFrom::End(offset) => self.part.bytes.saturating_add_signed(offset),
        };
        Ok(self.position)
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::GzEncoder;

    use super::*;

    #[test]
    fn the_limit_counts_all_streams_after_decompression() {
        let spool = Spool { bytes_max: 1500, ..Spool::new().unwrap() };
        let add = || spool.add(GzEncoder::new(&[0; 1000][..], Compression::fast()));
        assert_eq!(add().unwrap().bytes, 1000);
        assert_eq!(add().unwrap_err().to_string(), "it has more than 1500 bytes");
    }
}
