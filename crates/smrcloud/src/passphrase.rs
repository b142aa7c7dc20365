//! The passphrase of a backup. It comes from a file or from the terminal, never from an
//! argument, which other users of the machine could see.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::Path;

use smr_os::files;
use smr_recovery::backup::Unopened;

use crate::input;
use crate::output::Trouble;

/// Most bytes of a passphrase.
const BYTES_MAX: usize = 1 << 10;

/// A passphrase that is asked for on the terminal is typed twice if it is `New`: a typing error would lock
/// the backup away for ever.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Passphrase {
    New,
    Known,
}

impl Passphrase {
    pub(crate) fn read(self, file: Option<&Path>) -> Result<String, Trouble> {
        let passphrase = match file {
            Some(path) => in_file(path)?,
            None if !io::stderr().is_terminal() => {
                return Err(Trouble::new("there is no terminal to ask for the passphrase")
                    .help("name a file that contains it with `--passphrase-file`"));
            }
            None => self.asked()?,
        };
        // It could not be typed. A known one must still open its backup.
        if self == Passphrase::New && passphrase.contains('\0') {
            return Err(Trouble::new("the passphrase has zero bytes").help("save its file as UTF-8"));
        }
        if passphrase.is_empty() { Err(Trouble::new("the passphrase is empty")) } else { Ok(passphrase) }
    }

    fn asked(self) -> Result<String, Trouble> {
        let ask = |question| rpassword::prompt_password(question).map_err(Trouble::new);
        let passphrase = ask("Passphrase of the backup: ")?;
        if self == Passphrase::New && ask("The same again: ")? != passphrase {
            return Err(Trouble::new("the two passphrases differ"));
        }
        Ok(passphrase)
    }
}

/// Begins to read the backup at `path`. Returns also its passphrase, if it is encrypted.
pub(crate) fn backup_with_passphrase(
    path: &Path,
    passphrase_file: Option<&Path>,
) -> Result<(Unopened<File>, Option<String>), Trouble> {
    let file = input::open(path).map_err(Trouble::new)?;
    if file.is_terminal() {
        let terminal = format!("{} is a terminal", path.display());
        return Err(Trouble::new(terminal).help("name the backup, or redirect it"));
    }
    let backup = Unopened::new(path, file).map_err(Trouble::new)?;
    let passphrase = backup.is_encrypted().then(|| Passphrase::Known.read(passphrase_file)).transpose()?;
    Ok((backup, passphrase))
}

/// The first line of a file.
fn in_file(path: &Path) -> Result<String, Trouble> {
    let file = input::open(path).map_err(Trouble::new)?;
    files::check_secret(&file, path).map_err(|error| {
        Trouble::new(error)
            .help("where its mode cannot be changed, `--passphrase-file <(cat FILE)` reads it as it is")
    })?;
    let text = input::text_in(file, path, BYTES_MAX).map_err(Trouble::new)?;
    let line = text.strip_suffix('\n').unwrap_or(&text);
    let line = line.strip_suffix('\r').unwrap_or(line);
    if line.contains(['\n', '\r']) {
        return Err(Trouble::new(format!("{}: a passphrase is one line, but this has more", path.display())));
    }
    Ok(line.to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_passphrase_is_read_however_its_line_was_saved() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("passphrase");
        files::write_new_secret(&path, b"").expect("a file");
        let read = |stored: &str| {
            fs::write(&path, stored).expect("a file");
            Passphrase::Known.read(Some(&path)).map_err(|error| error.to_string())
        };
        for stored in ["a b ", "a b \n", "a b \r\n", "\u{feff}a b \r\n"] {
            assert_eq!(read(stored), Ok("a b ".to_owned()), "{stored:?}");
        }
        assert!(read("a\nb\n").expect_err("two lines").contains("one line"));
        assert!(read("\n").expect_err("nothing").contains("empty"));
        assert_eq!(read("a\0b\0"), Ok("a\0b\0".to_owned()));
        assert!(Passphrase::New.read(Some(&path)).is_err());
    }
}
