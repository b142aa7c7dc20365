//! The key of a client in a file: with it, a service sees the same client in each command.
//!
//! The file is one line of text, so secret managers can store it: `SMRCLOUD-CLIENT-KEY-` and the seed of an
//! Ed25519 key in hexadecimal digits. The prefix lets scanners find leaked keys.

use std::fs::File;
use std::path::Path;

use rustix::fs::{FsWord, StatVfsMountFlags, fstatfs, fstatvfs};
use smr_crypto::{Digest, IdentityKey};
use smr_os::files;
use smr_records::service::Home;
use smr_records::web::Owner;
use smr_text::problem::SECRET_KEY_PREFIX;
use smr_transport::tls::system_seed;
use smr_wire::Descriptor;

use crate::destination::Target;
use crate::input;
use crate::output::Trouble;

/// Most bytes of a key file.
const BYTES_MAX: usize = 1 << 10;

/// See statfs(2).
const TMPFS: FsWord = 0x0102_1994;

/// The seed of a client's key.
pub(crate) struct ClientKey([u8; 32]);

impl ClientKey {
    pub(crate) fn fresh() -> Result<ClientKey, Trouble> {
        let seed = system_seed().ok_or_else(|| Trouble::new("the system gives no chance for a key"))?;
        Ok(ClientKey(seed))
    }

    pub(crate) fn from_seed(seed: [u8; 32]) -> ClientKey {
        ClientKey(seed)
    }

    /// The key in `file`, or a random one without a file.
    pub(crate) fn of(file: Option<&Path>) -> Result<ClientKey, Trouble> {
        file.map_or_else(ClientKey::fresh, ClientKey::read)
    }

    /// The key in `file`. Without a file, that of the owner if the service is the user's, or a random one.
    pub(crate) fn to_call(service: &Descriptor, file: Option<&Path>) -> Result<ClientKey, Trouble> {
        match file {
            Some(file) => ClientKey::read(file),
            None => ClientKey::of_owner(service)?.map_or_else(ClientKey::fresh, Ok),
        }
    }

    /// `None` unless the service was deployed from here, and knows its owner.
    pub(crate) fn of_owner(service: &Descriptor) -> Result<Option<ClientKey>, Trouble> {
        Ok(owner(service)?.map(|owner| ClientKey(*owner.seed)))
    }

    fn read(path: &Path) -> Result<ClientKey, Trouble> {
        let help = "`smrcloud key FILE` makes a key in a new file";
        let file = input::open(path).map_err(|error| Trouble::new(error).help(help))?;
        // Secrets that are mounted into containers often belong to root and are open to all users there.
        let checked = if is_mounted_secret(&file) { Ok(()) } else { files::check_secret(&file, path) };
        checked.map_err(|error| {
            Trouble::new(error)
                .help("where its mode cannot be changed, `--key <(cat FILE)` reads it as it is")
        })?;
        let text = input::text_in(file, path, BYTES_MAX)
            .map_err(|error| Trouble::new(format!("this is no client key: {error}")).help(help))?;
        let digits = text.trim().strip_prefix(SECRET_KEY_PREFIX);
        // A digest has 32 bytes, too.
        let seed = digits.and_then(|digits| digits.parse().ok()).map(|Digest(seed)| ClientKey(seed));
        seed.ok_or_else(|| Trouble::new(format!("{}: this is no client key", path.display())).help(help))
    }

    /// The key in the file at `path`. Creates the file if it does not exist, and returns whether it did.
    pub(crate) fn read_or_make(path: &Path) -> Result<(ClientKey, bool), Trouble> {
        let is_input = path.is_file() || input::is_dash(path);
        match if is_input { Target::Stream } else { Target::of(path)? } {
            Target::File(path) => {
                let key = ClientKey::fresh()?;
                let line = format!("{SECRET_KEY_PREFIX}{}\n", Digest(key.0));
                if files::write_new_secret(&path, line.as_bytes()).map_err(Trouble::new)? {
                    return Ok((key, true));
                }
            }
            // A command that reads its own output would wait for ever.
            Target::Stdout => {
                return Err(Trouble::new("a secret key is not printed").help("name a file for it"));
            }
            Target::Stream => {}
        }
        Ok((ClientKey::read(path)?, false))
    }

    pub(crate) fn identity(&self) -> IdentityKey {
        IdentityKey::from_seed(&self.0)
    }
}

/// A client needs no home.
pub(crate) fn owner(service: &Descriptor) -> Result<Option<Owner>, Trouble> {
    Home::from_env().map_or(Ok(None), |home| home.owner_of(service).map_err(Trouble::new))
}

/// Kubernetes mounts a Secret from memory and read-only, and only into the containers that name it.
fn is_mounted_secret(file: &File) -> bool {
    fstatfs(file).is_ok_and(|found| found.f_type == TMPFS)
        && fstatvfs(file).is_ok_and(|found| found.f_flag.contains(StatVfsMountFlags::RDONLY))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_key_is_made_once_and_read_however_its_line_was_stored() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("clinic.key");
        let public = |(key, is_new): (ClientKey, bool)| (key.identity().public(), is_new);
        let (made, is_new) = public(ClientKey::read_or_make(&path).expect("a key"));
        assert!(is_new);
        assert_eq!(public(ClientKey::read_or_make(&path).expect("a key")), (made, false));
        let line = fs::read_to_string(&path).expect("text");
        for stored in [line.trim().to_owned(), line.replace('\n', "\r\n"), format!("\u{feff}{line}")] {
            fs::write(&path, &stored).expect("a file");
            assert_eq!(ClientKey::read(&path).expect("a key").identity().public(), made, "{stored:?}");
        }
    }

    #[test]
    fn a_file_that_others_can_read_or_that_is_no_key_is_refused_with_advice() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("clinic.key");
        let refused = || ClientKey::read(&path).err().expect("no key").to_string();
        let in_place_of_a_file = ClientKey::read_or_make(dir.path()).err().expect("no key").to_string();
        assert!(in_place_of_a_file.contains("is a directory"), "{in_place_of_a_file}");
        assert!(refused().contains("`smrcloud key FILE`"));
        ClientKey::read_or_make(&path).expect("a key");
        fs::set_permissions(&path, Permissions::from_mode(0o644)).expect("an own file");
        let said = refused();
        assert!(said.contains("`chmod 600 ") && said.contains("`--key <(cat FILE)`"), "{said}");
        let (reader, mut writer) = std::io::pipe().expect("a pipe");
        writer.write_all(&fs::read(&path).expect("a file")).expect("it is short");
        drop(writer);
        let piped = format!("/proc/self/fd/{}", reader.as_raw_fd());
        assert!(ClientKey::read(Path::new(&piped)).is_ok(), "as the shell hands it over");
        fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("an own file");
        for other in [&b""[..], b"SMRCLOUD-CLIENT-KEY-00", &[0xff; 32]] {
            fs::write(&path, other).expect("a file");
            assert!(refused().contains("this is no client key"), "{other:?}");
        }
    }
}
