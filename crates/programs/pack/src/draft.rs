//! A pack that is not written yet. A comparison with an existing pack needs no more than that.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_sdk_host::Secret;

use crate::archive::Archive;
use crate::manifest::Tar;
use crate::paced::Paced;
use crate::{Engine, Manifest, Pack, PackError, Stored};

pub struct Draft {
    /// It lacks the digest of the packages.
    pub(crate) manifest: Manifest,
    pub(crate) files: Archive,
    pub(crate) packages: Archive,
    /// A sentence for each part of the code that stays installed.
    pub warnings: Vec<String>,
}

impl Draft {
    /// Whether the file `pack` runs this application with this `engine` and this `secret`. The cheapest
    /// comparison is first.
    pub fn is_in(&self, pack: &Path, engine: Engine<'_>, secret: Option<Secret>) -> bool {
        let compare = || {
            let pack = Pack::open(pack)?;
            let known = pack.manifest.packages();
            Ok::<_, io::Error>(
                pack.secret == secret
                    && pack.removed_mode.is_none()
                    && self.manifest.with_packages(known).anywhere() == pack.manifest.anywhere()
                    && self.files.write(io::sink())?.digest == Digest::of_stream(pack.part(&pack.files)?)?
                    && (self.has_stamp_of(&pack) || self.write_packages(io::sink())? == known)
                    && pack.has_engine(engine)?,
            )
        };
        compare().unwrap_or(false)
    }

    /// The pack names the engine with this digest. One of the `earlier` packs may have the same packages.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn write(
        &self,
        engine: Digest,
        secret: Option<Secret>,
        earlier: &[PathBuf],
        to: &Path,
    ) -> Result<(), PackError> {
        let same =
            earlier.iter().filter_map(|pack| Pack::open(pack).ok()).find(|pack| self.has_stamp_of(pack));
        let write = || {
            let pack =
                Paced::create(to).map(|it| if earlier.is_empty() { it.without_syncs() } else { it })?;
            let mut pack = BufWriter::with_capacity(1 << 20, begin(engine, pack)?);
            let packages = match &same {
                Some(same) => {
                    pack.get_mut().append(same.part(&same.packages)?)?;
                    same.manifest.packages()
                }
                None => self.write_packages(&mut pack)?,
            };
            let files = self.files.write(&mut pack)?;
            Stored::new(self.manifest.with_packages(packages), secret).finish(files.bytes, pack)
        };
        Ok(write().map_err(|error| FileError::io(to, error))?)
    }

    fn write_packages(&self, to: impl Write) -> io::Result<Option<Tar>> {
        (!self.packages.is_empty()).then(|| self.packages.write(to)).transpose()
    }

    fn has_stamp_of(&self, pack: &Pack) -> bool {
        let stamp = |manifest: &Manifest| manifest.line()?.stamp;
        stamp(&self.manifest) == stamp(&pack.manifest)
    }
}

impl Pack {
    /// Whether it has native packages, and others than the pack `before`.
    pub fn has_new_native_code(&self, before: Option<&Pack>) -> bool {
        self.manifest.line().is_some_and(|line| line.native().is_some())
            && before.is_none_or(|before| before.manifest.packages() != self.manifest.packages())
    }
}

/// Names the engine at the beginning of a pack.
pub(crate) fn begin(engine: Digest, mut pack: Paced) -> io::Result<Paced> {
    pack.write_all(smr_os::engine::header(engine).as_bytes()).map(|()| pack)
}
