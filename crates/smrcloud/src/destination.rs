//! Writes to a file that the user names.
//!
//! - Standard output, as `-` or `/dev/stdout`, gets only these bytes. The result goes to standard error.
//! - A pipe, a character device or an open descriptor gets the bytes as they come.
//! - A regular file, also behind links, is replaced by a draft once that is whole.

use std::fs::{self, File, Metadata};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use smr_os::files::{FileError, Secrecy};

use crate::input::{directory_of, is_dash};
use crate::output::{Channel, Trouble};

/// Most symbolic links in a row, as for Linux.
const LINKS_MAX: usize = 40;

/// What a name leads to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Target {
    Stdout,
    Stream,
    /// The path is no symbolic link. The file may be missing.
    File(PathBuf),
}

impl Target {
    pub(crate) fn of(name: &Path) -> Result<Target, Trouble> {
        if is_dash(name) {
            return Ok(Target::Stdout);
        }
        match fs::metadata(name) {
            Ok(found) if found.is_dir() => {
                Err(Trouble::new(format!("{} is a directory; name a file in it", name.display())))
            }
            Ok(found) if found.file_type().is_block_device() => Err(Trouble::new(format!(
                "{} is a disk, so it is left as it is; name a file",
                name.display()
            ))),
            Ok(found) if is_stdout(&found) => Ok(Target::Stdout),
            Ok(found) if !found.is_file() => Ok(Target::Stream),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(name, error)),
            _ => followed(name),
        }
    }

    /// Where the command prints its result, so that it does not mix with the bytes.
    pub(crate) fn channel(&self) -> Channel {
        if *self == Target::Stdout { Channel::Stderr } else { Channel::Stdout }
    }

    /// The regular file that would be replaced, if it has any content.
    pub(crate) fn replaces(&self) -> Option<&Path> {
        let Target::File(path) = self else { return None };
        fs::metadata(path).is_ok_and(|found| found.len() > 0).then_some(path)
    }
}

/// An open [`Target`]. A draft is deleted unless it is finished.
pub(crate) struct Destination {
    name: PathBuf,
    file: File,
    /// The draft, and the file that it replaces.
    draft: Option<(PathBuf, PathBuf)>,
}

impl Destination {
    /// Opens the target of `name`. A named pipe blocks until it has a reader.
    pub(crate) fn open(name: &Path, target: &Target, secrecy: Secrecy) -> Result<Destination, Trouble> {
        let (file, draft) = match target {
            Target::Stdout => (stdout(), None),
            Target::Stream => (File::options().append(true).open(name), None),
            Target::File(path) => {
                let mut draft = path.clone().into_os_string();
                draft.push(format!(".{}.tmp", std::process::id()));
                // An earlier process with this id may have left one.
                let _ = fs::remove_file(&draft);
                let mode = if secrecy == Secrecy::Secret { 0o600 } else { 0o666 };
                let file = File::options().write(true).create_new(true).mode(mode).open(&draft);
                (file, Some((draft.into(), path.clone())))
            }
        };
        Ok(Destination { name: name.to_owned(), file: file.map_err(|error| failed(name, error))?, draft })
    }

    /// Refuses a terminal, for bytes that are no text.
    pub(crate) fn for_binary(self) -> Result<Destination, Trouble> {
        if self.file.is_terminal() {
            return Err(Trouble::new(format!(
                "{} is a terminal, and this output is no text",
                self.name.display()
            ))
            .help("name a file, or redirect the output"));
        }
        Ok(self)
    }

    /// The same file, for another thread.
    pub(crate) fn share(&self) -> Result<File, Trouble> {
        self.file.try_clone().map_err(|error| failed(&self.name, error))
    }

    /// Calls `write` for all bytes, and finishes.
    pub(crate) fn fill(mut self, write: impl FnOnce(&mut File) -> io::Result<()>) -> Result<(), Trouble> {
        write(&mut self.file).map_err(|error| failed(&self.name, error))?;
        self.finish()
    }

    /// Makes the bytes durable, and gives a draft its name.
    pub(crate) fn finish(self) -> Result<(), Trouble> {
        let finish = || {
            match self.file.sync_all() {
                // Pipes and most devices have nothing to synchronise.
                Err(error) if self.draft.is_none() && error.kind() == io::ErrorKind::InvalidInput => {}
                synced => synced?,
            }
            let Some((draft, path)) = &self.draft else { return Ok(()) };
            fs::rename(draft, path)?;
            File::open(directory_of(path))?.sync_all()
        };
        finish().map_err(|error| failed(&self.name, error))
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if let Some((draft, _)) = &self.draft {
            // A finished draft has another name.
            let _ = fs::remove_file(draft);
        }
    }
}

/// Standard output, without a buffer.
pub(crate) fn stdout() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

fn is_stdout(found: &Metadata) -> bool {
    let own = stdout().and_then(|file| file.metadata());
    own.is_ok_and(|own| (own.dev(), own.ino()) == (found.dev(), found.ino()))
}

/// Follows the symbolic links from `name`. The link of another user could lead to any file of this one.
fn followed(name: &Path) -> Result<Target, Trouble> {
    let (mut path, user) = (name.to_owned(), rustix::process::geteuid().as_raw());
    for _ in 0..=LINKS_MAX {
        let Some(link) = fs::symlink_metadata(&path).ok().filter(Metadata::is_symlink) else {
            return Ok(Target::File(path));
        };
        // `/dev/fd/3` stands for an open file, which a new file of the same name would not be.
        if fs::metadata("/proc/self").is_ok_and(|proc| proc.dev() == link.dev()) {
            return Ok(Target::Stream);
        }
        if ![0, user].contains(&link.uid()) {
            return Err(Trouble::new(format!("{} is a symbolic link of another user", path.display()))
                .help("name the file that it leads to"));
        }
        let next = fs::read_link(&path).map_err(|error| failed(name, error))?;
        path = path.parent().unwrap_or(Path::new("")).join(next);
    }
    Err(failed(name, io::Error::other("too many symbolic links")))
}

fn failed(name: &Path, error: io::Error) -> Trouble {
    if error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error()) {
        return Trouble::new(format!("cannot write {}: its symbolic links form a loop", name.display()));
    }
    Trouble::new(format!("cannot write {}", FileError::io(name, error)))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::symlink;

    use super::*;

    fn write(name: &Path, text: &str) -> Result<(), String> {
        let open = || Destination::open(name, &Target::of(name)?, Secrecy::Secret);
        open()
            .and_then(|to| to.fill(|file| file.write_all(text.as_bytes())))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn links_stay_and_the_file_behind_them_is_replaced_whole_or_not_at_all() {
        let dir = tempfile::tempdir().expect("a directory");
        let at = |name| dir.path().join(name);
        fs::create_dir(at("far")).expect("a directory");
        symlink("far/next", at("link")).expect("a link");
        symlink("file", at("far/next")).expect("a link");
        for text in ["it was missing", "it was there"] {
            assert_eq!(write(&at("link"), text), Ok(()));
            assert_eq!(fs::read_to_string(at("far/file")).expect("a file"), text);
        }
        let target = Target::of(&at("link")).expect("a file");
        let mut unfinished = Destination::open(&at("link"), &target, Secrecy::Secret).expect("a draft");
        unfinished.write_all(b"half").expect("room");
        drop(unfinished);
        assert_eq!(fs::read_to_string(at("link")).expect("a file"), "it was there");
        assert_eq!(fs::read_dir(at("far")).expect("a directory").count(), 2, "no draft is left");
        assert!(at("link").is_symlink() && at("far/next").is_symlink());
        symlink("loop", at("loop")).expect("a link");
        assert!(write(&at("loop"), "").expect_err("no file").contains("form a loop"));
        assert!(write(&at("far"), "").expect_err("no file").contains("is a directory"));
    }

    #[test]
    fn pipes_and_open_files_get_the_bytes_themselves() {
        let name = |file: &dyn AsRawFd| PathBuf::from(format!("/dev/fd/{}", file.as_raw_fd()));
        let (reader, writer) = io::pipe().expect("a pipe");
        assert_eq!(write(&name(&writer), "piped"), Ok(()));
        assert_eq!(io::read_to_string(reader.take(5)).expect("text"), "piped");
        let unnamed = tempfile::tempfile().expect("a file");
        assert_eq!(write(&name(&unnamed), "open"), Ok(()));
        assert_eq!(io::read_to_string(unnamed).expect("text"), "open");
        assert!(write(Path::new("/dev/full"), "lost").expect_err("no room").contains("Make room"));
        for name in ["-", "/dev/stdout"] {
            assert_eq!(Target::of(Path::new(name)).expect("it is open"), Target::Stdout);
        }
    }
}
