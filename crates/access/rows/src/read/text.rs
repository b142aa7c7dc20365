//! The lines of a file, in any encoding and with any line ends.

use std::fs::File;
use std::os::unix::fs::FileExt;

use encoding_rs::{Decoder, DecoderResult, UTF_8};

use super::options::{Charset, Error, Options};

/// Most bytes of a line or a record. The largest value fits with an escape for each byte.
pub(super) const LINE_BYTES_MAX: usize = 8 << 20;

const CHUNK_BYTES: usize = 64 << 10;

/// Starts at the first line.
pub(super) type Opener<'a> = &'a dyn Fn() -> Result<Text<'a>, Error>;

pub(super) struct Text<'a> {
    file: &'a File,
    offset: u64,
    decoder: Decoder,
    decoded: String,
    /// Of the next line in `decoded`.
    start: usize,
    rest: Rest,
    number: u64,
    last_line: u64,
    /// Whether it has returned a last line that the file does not end.
    pub(super) lacks_end: bool,
}

/// What follows the decoded text.
enum Rest {
    More,
    Nothing,
    Malformed,
}

impl<'a> Text<'a> {
    pub(super) fn new(file: &'a File, options: &Options) -> Result<Text<'a>, Error> {
        let mut first = [0; 8];
        let length = file.read_at(&mut first, 0)?;
        refuse_other_formats(&first[..length])?;
        Ok(Text {
            file,
            offset: 0,
            // A byte-order mark takes precedence.
            decoder: options.encoding.map_or(UTF_8, |Charset(stated)| stated).new_decoder(),
            decoded: String::new(),
            start: 0,
            rest: Rest::More,
            number: 0,
            last_line: options.last_line.unwrap_or(u64::MAX),
            lacks_end: false,
        })
    }

    /// The next line with its number. It includes its end, which the last line gets if it has none.
    pub(super) fn line(&mut self) -> Result<Option<(u64, &str)>, Error> {
        while self.number < self.last_line {
            let left = &self.decoded.as_bytes()[self.start..];
            let end = left.iter().position(|byte| matches!(byte, b'\r' | b'\n'));
            // A line feed may follow in the next chunk.
            let end = end.filter(|end| end + 1 < left.len() || !matches!(self.rest, Rest::More));
            match (end, &self.rest) {
                // No header has this character. Later cells may.
                (Some(end), _) if self.number == 0 && left[..end].contains(&0) => {
                    return Err(self.malformed());
                }
                (Some(end), _) => {
                    let length = end + if left[end..].starts_with(b"\r\n") { 2 } else { 1 };
                    (self.start, self.number) = (self.start + length, self.number + 1);
                    return Ok(Some((self.number, &self.decoded[self.start - length..self.start])));
                }
                _ if left.len() > LINE_BYTES_MAX => {
                    let why = format!("line {} has more than {LINE_BYTES_MAX} bytes", self.number + 1);
                    return Err(Error::new(why, "give each row a line of its own"));
                }
                (_, Rest::More) => self.decode()?,
                (_, Rest::Nothing) if left.is_empty() => break,
                (_, Rest::Nothing) => {
                    self.decoded.push('\n');
                    self.lacks_end = true;
                }
                (_, Rest::Malformed) => return Err(self.malformed()),
            }
        }
        Ok(None)
    }

    fn decode(&mut self) -> Result<(), Error> {
        let mut bytes = vec![0; CHUNK_BYTES];
        let length = self.file.read_at(&mut bytes, self.offset)?;
        self.decoded.drain(..std::mem::take(&mut self.start));
        self.decoded.reserve(4 * CHUNK_BYTES);
        let (result, read) = self.decoder.decode_to_string_without_replacement(
            &bytes[..length],
            &mut self.decoded,
            length == 0,
        );
        self.offset += read as u64;
        self.rest = match result {
            DecoderResult::Malformed(..) => Rest::Malformed,
            _ if length == 0 => Rest::Nothing,
            _ => Rest::More,
        };
        Ok(())
    }

    /// All legacy encodings read any bytes, so a guess would silently change names.
    fn malformed(&self) -> Error {
        Error::new(
            format!("line {} is not in {}", self.number + 1, self.decoder.encoding().name()),
            "save the file as UTF-8, or name its encoding, as in --encoding windows-1252 or --encoding utf-16le",
        )
    }
}

fn refuse_other_formats(first: &[u8]) -> Result<(), Error> {
    match first {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            Err(Error::new("it is a workbook or a ZIP archive", "save the sheet as \"CSV UTF-8\""))
        }
        [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            Err(Error::new("it is compressed", "unpack it into a pipe, and give - as the file"))
        }
        b"PGCOPY\n\xff" => Err(Error::new("it is a binary COPY", "export it with FORMAT csv and HEADER")),
        [b'P', b'G', b'D', b'M', b'P', ..] => Err(Error::new(
            "it is an archive of pg_dump",
            "export the table by COPY, with FORMAT csv and HEADER",
        )),
        b"SQLite f" => Err(Error::new("it is a database", "`sqlite3 -csv -header FILE QUERY` prints CSV")),
        _ => Ok(()),
    }
}
