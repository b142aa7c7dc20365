//! Lets the services of a home share each build of `smrcloud`, their [engine](smr_os::engine).
//!
//! ```text
//!   HOME/engines/DIGEST                 one file, and
//!   HOME/services/NAME/programs/DIGEST  a hard link to it for each service that needs it
//! ```
//!
//! So the directory of a service is complete by itself, and nothing is lost with `engines`.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_node::program::{Stamp, digest};
use smr_os::files::{FileError, private_dir};
use smr_pack::digest_in_name;
use smr_pack::paced::write_copy;

const DIR: &str = "engines";

/// Has the digest of the `smrcloud` that was placed last.
const NOTE_FILE: &str = "installed.known";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Engines(PathBuf);

impl Engines {
    pub fn in_home(home: &Path) -> Engines {
        Engines(home.join(DIR))
    }

    /// # Errors
    /// The executable cannot be read.
    pub fn digest(&self, binary: &Path) -> Result<Digest, FileError> {
        Stamp::of(binary)?.noted(&self.0.join(NOTE_FILE)).map_or_else(|| digest(binary), Ok)
    }

    /// Puts `binary` into `dir`, under the digest that it returns. The file is read only if it has changed
    /// since the last call, or if the home lacks its engine.
    ///
    /// # Errors
    /// An IO error.
    pub fn place(&self, binary: &Path, dir: &Path) -> Result<Digest, FileError> {
        // It is taken first, so that no note gives a later build the digest of this one.
        let (stamp, note) = (Stamp::of(binary)?, self.0.join(NOTE_FILE));
        let [shared, placed] = [&self.0, dir].map(|dir| move |engine: Digest| dir.join(engine.to_string()));
        let links = |engine| placed(engine).exists() || fs::hard_link(shared(engine), placed(engine)).is_ok();
        private_dir(dir)?;
        if let Some(engine) = stamp.noted(&note).filter(|engine| links(*engine)) {
            return Ok(engine);
        }
        let copy = dir.join("new");
        write_copy(File::open(binary).map_err(|error| FileError::io(binary, error))?, &copy)?;
        let engine = digest(&copy)?;
        let settled = if links(engine) { fs::remove_file(&copy) } else { fs::rename(&copy, placed(engine)) };
        settled.map_err(|error| FileError::io(&copy, error))?;
        // Without the following, the next deployment only takes longer.
        if private_dir(&self.0).is_ok() {
            let _ = fs::hard_link(placed(engine), shared(engine));
            stamp.note(engine, &note);
        }
        Ok(engine)
    }

    /// Deletes the engines that no service has. One that stays only takes up space.
    pub fn remove_unused(&self) {
        for path in fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if digest_in_name(&path).is_some() && fs::metadata(&path).is_ok_and(|it| it.nlink() == 1) {
                let _ = fs::remove_file(path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_share_an_engine_until_the_last_one_gives_it_up() {
        let home = tempfile::tempdir().unwrap();
        let (engines, binary) = (Engines::in_home(home.path()), home.path().join("smrcloud"));
        let install = |build: &str| {
            let _ = fs::remove_file(&binary);
            fs::write(&binary, build).unwrap();
        };
        let place = |service: &str| {
            let dir = home.path().join(service);
            dir.join(engines.place(&binary, &dir).unwrap().to_string())
        };
        install("one");
        let [a, b] = ["a", "b"].map(place);
        install("one");
        let c = place("c");
        assert_eq!(fs::metadata(&a).unwrap().nlink(), 4, "three services and the home");
        install("two");
        assert_eq!(engines.digest(&binary).unwrap(), Digest::plain(&[b"two"]));
        assert_eq!([place("a"), b.clone()].map(|it| fs::read(it).unwrap()), [b"two", b"one"]);
        let shared = engines.0.join(a.file_name().unwrap());
        for link in [a, b, c] {
            engines.remove_unused();
            assert!(shared.exists());
            fs::remove_file(link).unwrap();
        }
        engines.remove_unused();
        assert!(!shared.exists());
    }
}
