//! The flags that open a private gateway to other callers than its own user.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::Args;
use smr_gateway::{Callers, Token};
use smr_os::files;
use smr_transport::tls::system_seed;

use crate::input;
use crate::output::{Output, Trouble};

const FILE_BYTES_MAX: usize = 1 << 10;

/// The bit of a mode that lets all users read.
const ALL_MAY_READ: u32 = 0o004;

// A doc comment would become the help of its command.
#[derive(Args)]
pub(crate) struct CallerFlags {
    /// Also serve other users and machines, if they send the token in this file as `Authorization: Bearer`. A
    /// missing file is made.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Give each program that reaches the port the rights of the gateway's key, without a token.
    #[arg(long, conflicts_with = "token_file")]
    admit_anyone: bool,
}

impl CallerFlags {
    pub(crate) fn callers(&self, output: Output) -> Result<Callers, Trouble> {
        let Some(path) = &self.token_file else {
            return Ok(if self.admit_anyone { Callers::Anyone } else { Callers::OwnUser });
        };
        if make_token(path)? {
            output.note(&format!("made a token in {}", path.display()));
        }
        read_token(path).map(Callers::OwnUserOr)
    }
}

/// Returns whether the file is new.
fn make_token(path: &Path) -> Result<bool, Trouble> {
    if path.exists() || input::is_dash(path) {
        return Ok(false);
    }
    let secret = system_seed().ok_or_else(|| Trouble::new("the system gives no chance for a token"))?;
    files::write_new_secret(path, format!("{}\n", hex::encode(secret)).as_bytes()).map_err(Trouble::new)
}

/// A group may read the file, so that the callers can.
fn read_token(path: &Path) -> Result<Token, Trouble> {
    let (file, shown) = (input::open(path).map_err(Trouble::new)?, path.display());
    if file.metadata().is_ok_and(|found| found.is_file() && found.mode() & ALL_MAY_READ != 0) {
        return Err(Trouble::new(format!("all users may read the token in {shown}")).help(format!(
            "`chmod o-r {shown}`; where its mode cannot be changed, `--token-file <(cat FILE)` reads it as it is"
        )));
    }
    let text = input::text_in(file, path, FILE_BYTES_MAX).map_err(Trouble::new)?;
    Token::read(&text).ok_or_else(|| {
        Trouble::new(format!(
            "{shown}: a token is one word of at least {} ASCII characters",
            Token::CHARS_MIN
        ))
        .help("name a file that does not exist, and the gateway makes one")
    })
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_token_is_made_once_and_refused_if_all_users_may_read_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("token");
        assert_eq!([(); 2].map(|()| make_token(&path).ok()), [Some(true), Some(false)]);
        let is_read = [0o600, 0o640, 0o644].map(|mode| {
            fs::set_permissions(&path, Permissions::from_mode(mode)).expect("an own file");
            read_token(&path).is_ok()
        });
        assert_eq!(is_read, [true, true, false]);
    }
}
