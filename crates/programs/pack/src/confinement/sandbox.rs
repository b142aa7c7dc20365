//! A process under bubblewrap; see bwrap(1).
//!
//! A user namespace only renames the user who made it, so root would stay root for the kernel. Root therefore
//! mounts the files where [`USER`] reaches them, and that user runs `bwrap`. Another `bwrap` cannot make
//! these mounts: Ubuntu's AppArmor profile leaves its children no capability, not even to change their user.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, PipeReader, PipeWriter, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, lchown};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::geteuid;
use smr_text::untrusted::one_line;

use super::limits::{check_limits, command_within, limited_command};
use super::{CannotConfine, View, system_calls};

/// The user and group without rights.
const USER: u32 = 65534;

/// For `/tmp`, and again for `/dev/shm`.
const TEMPORARY_BYTES: u64 = 64 << 20;

/// The socket of the replica. Other folders may be those of a read-only image.
const SOCKET: &str = "/dev/smrcloud.socket";

/// Equal on all machines.
const VARIABLES: [(&str, &str); 5] = [
    ("HOME", "/tmp"),
    ("LANG", "C.UTF-8"),
    ("PATH", "/usr/local/bin:/usr/bin:/bin"),
    ("PYTHONUNBUFFERED", "1"),
    ("TZ", "UTC"),
];

const ANSWER_BYTES_MAX: u64 = 64 << 10;

const ANSWER_TIMEOUT: [&str; 4] = ["timeout", "-s", "KILL", "30"];

/// Every machine has this directory, and no file of a view is below it.
const STAGE: &str = "/sys/fs";

/// Covers its first argument with an empty directory. Then mounts each pair of source and target before `--`,
/// and executes the rest. systemd expands none of these variables, since they have no braces.
const MOUNT: &str = r#"mount -n -t tmpfs -o mode=755 stage "$1"; shift
while test "$1" != --; do
    if test -d "$1"; then mkdir "$2"; else : >"$2"; fi
    mount -n --rbind "$1" "$2"; shift 2
done; shift; exec "$@""#;

pub struct Sandbox {
    view: View,
    words: Vec<OsString>,
    /// The size of `/tmp`.
    temporary_bytes: u64,
    pub(crate) dir: PathBuf,
    pub(crate) env: BTreeMap<String, String>,
}

impl Sandbox {
    pub(crate) fn new(view: View, words: impl IntoIterator<Item = impl Into<OsString>>) -> Sandbox {
        let env = VARIABLES.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        Sandbox {
            view,
            words: words.into_iter().map(Into::into).collect(),
            temporary_bytes: TEMPORARY_BYTES,
            dir: "/".into(),
            env,
        }
    }

    /// Runs the application for the host that has started this process. It ends with the calling thread.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn attach(mut self) -> io::Result<ExitStatus> {
        let variable = |name| std::env::var(name).map_err(io::Error::other);
        let socket = PathBuf::from(variable("SMRCLOUD_HOST")?.trim_start_matches("unix:"));
        hand_over(&socket)?;
        self.view.0.insert(SOCKET.into(), socket);
        self.env.insert("SMRCLOUD_HOST".to_owned(), format!("unix:{SOCKET}"));
        self.env.insert("SMRCLOUD_TOKEN".to_owned(), variable("SMRCLOUD_TOKEN")?);
        self.env.extend(variable("SMRCLOUD_FRAMES").map(|offer| ("SMRCLOUD_FRAMES".to_owned(), offer)));
        let (command, _group) = limited_command()?;
        self.run(command, |mut printed| io::copy(&mut printed, &mut io::stderr()).map(drop))
    }

    /// What a short command prints.
    pub(crate) fn answer(self) -> Result<String, CannotConfine> {
        let (command, _group) = limited_command()?;
        self.answer_under(command).map_err(CannotConfine::Sandbox)
    }

    /// Starts a command that may write `temporary_bytes` of files, and use as much memory again. Its outputs
    /// are pipes. It is killed when the result is dropped, or the calling thread ends.
    pub(crate) fn spawn(
        self,
        input: File,
        temporary_bytes: u64,
    ) -> io::Result<(tokio::process::Child, Option<PipeWriter>)> {
        let (mut command, group) = command_within(2 * temporary_bytes)?;
        let _inherited = Sandbox { temporary_bytes, ..self }.append_to(&mut command)?;
        command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok((tokio::process::Command::from(command).kill_on_drop(true).spawn()?, group))
    }

    /// `command` executes its further arguments.
    fn answer_under(self, mut command: Command) -> Result<String, String> {
        let mut text = String::new();
        command.args(ANSWER_TIMEOUT).stdin(Stdio::null());
        match self.run(command, |printed| printed.take(ANSWER_BYTES_MAX).read_to_string(&mut text).map(drop))
        {
            Ok(status) if status.success() => Ok(text),
            Ok(status) if text.is_empty() => Err(status.to_string()),
            Ok(_) => Err(one_line(text.trim())),
            Err(error) => Err(error.to_string()),
        }
    }

    fn run(
        self,
        mut command: Command,
        read: impl FnOnce(PipeReader) -> io::Result<()>,
    ) -> io::Result<ExitStatus> {
        let inherited = self.append_to(&mut command)?;
        let (reader, writer) = io::pipe()?;
        let mut child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
        drop((command, inherited));
        read(reader).and(child.wait())
    }

    /// Returns the files that have to stay open until the command has started.
    fn append_to(mut self, command: &mut Command) -> io::Result<[File; 2]> {
        let mut bwrap = installed("bwrap")?;
        if geteuid().is_root() {
            self.leave_root(command, &mut bwrap)?;
        }
        command.arg(bwrap);
        // Other users can read a command line, and `bwrap` itself would obey a variable like `LD_PRELOAD`.
        let options = inherited(&self.options()?)?;
        let filter = inherited(&system_calls::filter().map_err(io::Error::other)?)?;
        for (flag, file) in [("--args", &options), ("--seccomp", &filter)] {
            command.arg(flag).arg(file.as_raw_fd().to_string());
        }
        // `PATH` may name the current directory, which has the files of the application.
        command.arg("--").args(&self.words).current_dir("/");
        Ok([options, filter])
    }

    /// Adds the words that change to [`USER`], and moves files to where that user finds them. Installed
    /// software stays, since AppArmor knows `bwrap` by its path.
    fn leave_root(&mut self, command: &mut Command, bwrap: &mut PathBuf) -> io::Result<()> {
        command.arg(installed("unshare")?).args(["--mount", "--propagation", "slave"]);
        command.args(["/bin/sh", "-ec", MOUNT, "sh", STAGE]);
        let system = View::system();
        let bwrap = Some(bwrap).filter(|path| !system.shows(path));
        let private = self.view.0.values_mut().filter(|path| !system.0.contains_key(&**path));
        for (index, path) in private.chain(bwrap).enumerate() {
            let source = std::mem::replace(path, format!("{STAGE}/{index}").into());
            command.arg(source).arg(path);
        }
        command.arg("--").arg(installed("setpriv")?);
        command.args(format!("--reuid {USER} --regid {USER} --clear-groups").split(' '));
        Ok(())
    }

    /// The options of `bwrap`, each with a zero byte behind it.
    fn options(&self) -> io::Result<Vec<u8>> {
        let own = format!(
            "--unshare-all --unshare-user --disable-userns --uid {USER} --gid {USER} --cap-drop ALL \
             --hostname smrcloud --die-with-parent --new-session --clearenv --proc /proc --dev /dev \
             --size {} --tmpfs /tmp --size {TEMPORARY_BYTES} --tmpfs /dev/shm",
            self.temporary_bytes
        );
        let (root, others): (Vec<_>, Vec<_>) = self.view.0.iter().partition(|(at, _)| at.parent().is_none());
        let mut words: Vec<&OsStr> = root.into_iter().flat_map(mount).collect();
        words.extend(own.split(' ').map(OsStr::new).chain(others.into_iter().flat_map(mount)));
        words
            .extend(["/proc", "/dev", "/"].into_iter().flat_map(|dir| ["--remount-ro", dir]).map(OsStr::new));
        words.extend([OsStr::new("--chdir"), self.dir.as_os_str()]);
        words.extend(self.env.iter().flat_map(|(name, value)| ["--setenv", name, value]).map(OsStr::new));
        if words.iter().any(|word| word.as_encoded_bytes().contains(&0)) {
            return Err(io::Error::other("a variable or the directory of the application has a zero byte"));
        }
        Ok(words.iter().flat_map(|word| word.as_encoded_bytes().iter().copied().chain([0])).collect())
    }
}

/// Tries a sandbox, and limits.
///
/// # Errors
/// What this machine lacks.
pub fn check() -> Result<(), CannotConfine> {
    let sandbox = Sandbox::new(View::system(), ["true"]).answer_under(Command::new("/usr/bin/env"));
    match (check_limits(), sandbox) {
        (Err(limits), Err(sandbox)) => Err(CannotConfine::Both { limits, sandbox }),
        (Ok(()), Err(sandbox)) => Err(CannotConfine::Sandbox(sandbox)),
        (limits, Ok(_)) => Ok(limits?),
    }
}

fn installed(name: &str) -> io::Result<PathBuf> {
    let found = View::default().install(Path::new(name));
    found.ok_or_else(|| io::Error::other(format!("there is no `{name}` in PATH")))
}

/// Lets the user of a sandbox read these private files. Links are not followed.
pub(crate) fn hand_over(path: &Path) -> io::Result<()> {
    if !geteuid().is_root() {
        return Ok(());
    }
    if path.symlink_metadata()?.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| hand_over(&entry?.path()))?;
    }
    lchown(path, Some(USER), Some(USER))
}

fn mount<'a>((at, path): (&'a PathBuf, &'a PathBuf)) -> [&'a OsStr; 3] {
    [OsStr::new("--ro-bind"), path.as_os_str(), at.as_os_str()]
}

/// A file in memory that stays open in a child process.
fn inherited(bytes: &[u8]) -> io::Result<File> {
    let file = File::from(memfd_create("sandbox", MemfdFlags::empty())?);
    file.write_all_at(bytes, 0).map(|()| file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_cannot_add_an_option() {
        let mut sandbox = Sandbox::new(View::default(), ["a"]);
        sandbox.env.insert("TZ".to_owned(), "a b".to_owned());
        assert!(sandbox.options().unwrap().ends_with(b"--setenv\0TZ\0a b\0"));
        sandbox.env.insert("TZ".to_owned(), "a\0--share-net".to_owned());
        assert!(sandbox.options().is_err());
    }
}
