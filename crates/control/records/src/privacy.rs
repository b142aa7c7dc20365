//! Keeps other users out of a home, whatever the umask is.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::io::Errno;
use smr_os::files::{FileError, check_writers_or_sticky};

/// Makes temporary directories that only this user may enter. By default, their mode follows the umask.
#[must_use]
pub fn private_temporary() -> tempfile::Builder<'static, 'static> {
    let mut builder = tempfile::Builder::new();
    builder.permissions(Permissions::from_mode(0o700));
    builder
}

/// Checks that no other user can replace the entries of a home. Ubuntu gives each user a group of its own
/// and the umask 002, so a plain `mkdir` lets that group write.
pub(super) fn check_home(path: &Path) -> Result<(), FileError> {
    match check_writers_or_sticky(path) {
        Err(FileError::Writable { .. }) if only_owner_writes(path) => Ok(()),
        checked => checked,
    }
}

pub(super) fn only_owner_writes(path: &Path) -> bool {
    let [passwd, group] =
        ["/etc/passwd", "/etc/group"].map(|file| fs::read_to_string(file).unwrap_or_default());
    let accounts = Accounts { passwd: &passwd, group: &group };
    // With an access control list, the bits of the group also stand for the users in that list.
    let list = rustix::fs::getxattr(path, "system.posix_acl_access", &mut [0_u8; 0]);
    matches!(list, Err(Errno::NODATA | Errno::NOTSUP))
        && fs::metadata(path)
            .is_ok_and(|dir| dir.mode() & 0o002 == 0 && accounts.only_member(dir.gid()) == Some(dir.uid()))
}

/// The texts of passwd(5) and group(5).
struct Accounts<'a> {
    passwd: &'a str,
    group: &'a str,
}

impl Accounts<'_> {
    /// The user whose private group this is: it has the name of that user, and no other member. Group 0 is
    /// never private, because containers give it to any user.
    fn only_member(&self, gid: u32) -> Option<u32> {
        let [user, _, uid, ..] = only_line(self.passwd, 3, gid)?[..] else { return None };
        let [name, _, _, members] = only_line(self.group, 2, gid)?[..] else { return None };
        uid.parse().ok().filter(|_| gid != 0 && name == user && ["", user].contains(&members))
    }
}

/// The fields of the line with `gid` in this column, unless there are several.
fn only_line(text: &str, column: usize, gid: u32) -> Option<Vec<&str>> {
    let lines = text.lines().map(|line| Vec::from_iter(line.split(':')));
    let mut found = lines.filter(|fields| fields.get(column).is_some_and(|id| id.parse() == Ok(gid)));
    found.next().filter(|_| found.next().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_private_only_with_the_name_of_its_single_member() {
        let passwd = "root:x:0:0:\nann:x:11:1:\nbob:x:12:2:\ncy:x:13:3:\ndi:x:14:3:\ned:x:15:4:\nfay:x:16:5:\ngus:x:17:6:";
        let group =
            "root:x:0:\nann:x:1:\nbob:x:2:ann\ncy:x:3:\nusers:x:4:\nfay:x:5:fay\ngus:x:6:\nalias:x:6:ann";
        let members = (0..8).filter_map(|gid| Accounts { passwd, group }.only_member(gid));
        assert_eq!(Vec::from_iter(members), [11, 16]);
    }
}
