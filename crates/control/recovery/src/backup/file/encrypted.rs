//! The form of a backup with a passphrase.
//!
//! ```text
//!   SMRCLOUD-BACKUP\n | 3 | id of the service | an encrypted stream, with the whole file in another form
//! ```
//!
//! The id is public, and keeps the backup of another service from replacing the file. It is part of the
//! stream's key, so a file with another id does not open.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use smr_archive::{Encrypting, StreamKey};
use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_wire::ServiceId;

use super::{BadBackup, DIGEST_BYTES, ENCRYPTED, MAGIC, number, read_form, read_part, unread, wrong};

/// Bytes before the stream.
const HEADER_BYTES: usize = MAGIC.len() + size_of::<u32>() + DIGEST_BYTES;

/// The file of a backup, of which only the beginning was read.
pub struct Unopened<R> {
    pub(super) path: PathBuf,
    /// The bytes that were read.
    pub(super) begins: Vec<u8>,
    pub(super) rest: R,
    service: ServiceId,
    /// Set if it is encrypted.
    prefix: Option<[u8; StreamKey::PREFIX_BYTES]>,
}

impl<R: Read> Unopened<R> {
    /// Begins to read `file`, which the user knows as `path`.
    ///
    /// # Errors
    /// The file is no backup, its beginning is damaged, or it was written by a later version.
    pub fn new(path: &Path, mut file: R) -> Result<Unopened<R>, BadBackup> {
        let mut from = Noting { from: &mut file, noted: Vec::new() };
        let read = match read_form(path, &mut from) {
            Ok(_) => service_in_contents(&mut from).map(|service| (service, None)),
            Err(BadBackup::Encrypted { .. }) => read_header(&mut from).map(|(id, prefix)| (id, Some(prefix))),
            Err(error) => return Err(error),
        };
        let ((service, prefix), begins) = (read.map_err(|error| unread(path, None, error))?, from.noted);
        Ok(Unopened { path: path.to_owned(), begins, rest: file, service, prefix })
    }

    /// The service that the file names. That is not verified yet.
    pub fn service(&self) -> ServiceId {
        self.service
    }

    pub fn is_encrypted(&self) -> bool {
        self.prefix.is_some()
    }

    /// The whole backup in the clear. One that is not encrypted ignores the passphrase.
    ///
    /// # Errors
    /// The passphrase is missing or wrong.
    pub fn open<'a>(self, passphrase: Option<&str>) -> Result<Box<dyn Read + 'a>, BadBackup>
    where
        R: 'a,
    {
        Ok(match self.key(passphrase)? {
            Some(key) => Box::new(key.decrypt(self.rest)),
            None => Box::new(io::Cursor::new(self.begins).chain(self.rest)),
        })
    }

    /// `None` if it is not encrypted.
    pub(super) fn key(&self, passphrase: Option<&str>) -> Result<Option<StreamKey>, BadBackup> {
        let Some(prefix) = &self.prefix else { return Ok(None) };
        let passphrase = passphrase.ok_or_else(|| BadBackup::Encrypted { path: self.path.clone() })?;
        let key = StreamKey::unlock(prefix, passphrase, &context(self.service));
        key.map(Some).ok_or_else(|| BadBackup::Passphrase { path: self.path.clone() })
    }
}

/// Takes the bytes of a backup, and encrypts them if it has a passphrase.
pub struct Sink<'a>(Form<'a>);

enum Form<'a> {
    Clear { file: &'a mut dyn Write, bytes: u64 },
    Encrypted(Box<Encrypting<&'a mut dyn Write>>),
}

impl<'a> Sink<'a> {
    /// For a backup of `service` in `file`, which the user knows as `path`.
    ///
    /// # Errors
    /// An IO error.
    pub fn begin(
        (path, mut file): (&Path, &'a mut dyn Write),
        service: ServiceId,
        passphrase: Option<&str>,
    ) -> Result<Sink<'a>, FileError> {
        let Some(passphrase) = passphrase else { return Ok(Sink(Form::Clear { file, bytes: 0 })) };
        let header = file.write_all(MAGIC).and_then(|()| number(&mut file, ENCRYPTED));
        let header = header.and_then(|()| file.write_all(&service.0.0));
        let stream = header.and_then(|()| Encrypting::begin(file, passphrase, &context(service)));
        Ok(Sink(Form::Encrypted(Box::new(stream.map_err(|error| FileError::io(path, error))?))))
    }

    /// Completes the file, and returns its length.
    ///
    /// # Errors
    /// An IO error.
    pub fn finish(self) -> io::Result<u64> {
        match self.0 {
            Form::Clear { file, bytes } => file.flush().map(|()| bytes),
            Form::Encrypted(stream) => stream.finish().map(|bytes| HEADER_BYTES as u64 + bytes),
        }
    }
}

impl Write for Sink<'_> {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Form::Clear { file, bytes } => file.write(part).inspect(|written| *bytes += *written as u64),
            Form::Encrypted(stream) => stream.write(part),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Form::Clear { file, .. } => file.flush(),
            Form::Encrypted(stream) => stream.flush(),
        }
    }
}

fn context(service: ServiceId) -> String {
    format!("SMRCLOUD-BACKUP-V{ENCRYPTED} {}", hex::encode(service.0.0))
}

fn read_header(from: &mut impl Read) -> io::Result<(ServiceId, [u8; StreamKey::PREFIX_BYTES])> {
    let (mut id, mut prefix) = (Digest::default(), [0; StreamKey::PREFIX_BYTES]);
    from.read_exact(&mut id.0)?;
    from.read_exact(&mut prefix)?;
    Ok((ServiceId(id), prefix))
}

/// Decodes no other field, because the digest of the file is not checked yet.
fn service_in_contents(from: &mut impl Read) -> io::Result<ServiceId> {
    #[derive(Deserialize)]
    struct Contents {
        record: Record,
    }
    #[derive(Deserialize)]
    struct Record {
        service: ServiceId,
    }
    serde_json::from_slice(&read_part(from)?).map(|it: Contents| it.record.service).map_err(wrong)
}

/// Keeps the bytes that it reads.
struct Noting<R> {
    from: R,
    noted: Vec<u8>,
}

impl<R: Read> Read for Noting<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        self.from.read(to).inspect(|read| self.noted.extend_from_slice(&to[..*read]))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{PLAIN, part};
    use super::*;

    #[test]
    fn both_forms_name_their_service_and_an_encrypted_one_opens_only_under_it() {
        let (path, service, mut clear) = (Path::new("f"), ServiceId(Digest([7; 32])), MAGIC.to_vec());
        let contents = serde_json::json!({ "record": { "service": service, "other": "diagnosis" } });
        number(&mut clear, PLAIN).and_then(|()| part(&mut clear, contents.to_string().as_bytes())).unwrap();
        clear.extend(b"rest");
        let [_, mut encrypted] = [None, Some("right")].map(|passphrase| {
            let (mut file, mut read) = (Vec::new(), Vec::new());
            let mut sink = Sink::begin((path, &mut file), service, passphrase).unwrap();
            sink.write_all(&clear).unwrap();
            assert_eq!(sink.finish().unwrap(), file.len() as u64);
            let unopened = Unopened::new(path, &file[..]).unwrap();
            assert_eq!((unopened.service(), unopened.is_encrypted()), (service, passphrase.is_some()));
            unopened.open(passphrase).unwrap().read_to_end(&mut read).unwrap();
            assert_eq!(read, clear);
            file
        });
        assert!(!encrypted.windows(9).any(|window| window == b"diagnosis"));
        let error = |file: &[u8], passphrase| Unopened::new(path, file).unwrap().open(passphrase).err();
        assert!(matches!(error(&encrypted, None), Some(BadBackup::Encrypted { .. })));
        encrypted[HEADER_BYTES - 1] ^= 1;
        assert!(matches!(error(&encrypted, Some("right")), Some(BadBackup::Passphrase { .. })));
    }
}
