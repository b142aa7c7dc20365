//! Creates, limits and removes control groups below that of this process.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, PipeWriter, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;

use smr_plan::Millicores;

use super::at;
use super::hierarchy::{Group, Membership, Version, missing_controllers};

pub(super) const REPLICA: &str = "replica";

pub(super) const APPLICATION: &str = "application";

/// Processes and threads of an application. They are a small part of [`TASKS_MAX`], because a replica fails
/// if it cannot start a thread.
pub(super) const APPLICATION_TASKS_MAX: u32 = 512;

const TASKS_MAX: u32 = 8192;

const PREFIX: &str = "smrcloud-";

/// Takes the processes of a group of version 2 that gets children with limits.
const OTHERS: &str = "smrcloud.others";

/// A process may fork while it is being moved.
const MOVES_MAX: usize = 100;

/// Removes the groups in its arguments at the end of its input. A process cannot remove its own group, and
/// may be killed.
const REMOVE: &str = r#"read -r _
for group; do
    for _ in $(seq 300); do
        kill -KILL $(cat "$group/application/cgroup.procs")
        rmdir "$group/replica" "$group/application" "$group"
        test -d "$group" || break
        sleep 0.2
    done
done"#;

impl Group {
    pub(super) fn own() -> io::Result<Group> {
        Group::of("self")
    }

    /// `process` is a name in `/proc`.
    pub(super) fn of(process: &str) -> io::Result<Group> {
        let cgroup = fs::read_to_string(format!("/proc/{process}/cgroup"))?;
        let mounts = fs::read("/proc/self/mountinfo")?;
        let group = Membership { cgroup: &cgroup, mountinfo: &String::from_utf8_lossy(&mounts) }.group();
        group.ok_or_else(|| io::Error::other("control groups are not mounted"))
    }

    /// The group of the application, if this is the group of its replica.
    pub(super) fn application(&self) -> Option<Group> {
        Some(self.around_replica()?.child(APPLICATION))
    }

    /// The group with the limits, if this is the group of its replica.
    pub(super) fn around_replica(&self) -> Option<Group> {
        let is_replica = self.pids.ends_with(REPLICA) && self.pids.parent().and_then(creator).is_some();
        is_replica.then(|| self.map(|dir| dir.parent().unwrap_or(dir).to_owned()))
    }

    /// The group in which this process began. It may have created this one before it replaced its program.
    pub(super) fn before_limits(self) -> Group {
        let own = self.around_replica().filter(|group| creator(&group.pids) == Some(std::process::id()));
        own.map_or(self, |group| group.map(|dir| dir.parent().unwrap_or(dir).to_owned()))
    }

    /// Creates a group with the parts [`REPLICA`] and [`APPLICATION`].
    pub(super) fn create_child(&self) -> io::Result<Group> {
        let parent = if self.version == Version::V2 { self.divide()? } else { self.clone() };
        parent.remove_abandoned();
        let time = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let group = parent.child(&format!("{PREFIX}{}-{time:x}", std::process::id()));
        let create =
            |group: &Group| group.dirs().iter().try_for_each(|dir| fs::create_dir(dir).map_err(at(dir)));
        create(&group)?;
        write_if_present(&group.memory.join("memory.use_hierarchy"), "1")?;
        [REPLICA, APPLICATION].iter().try_for_each(|part| create(&group.child(part)))?;
        Ok(group)
    }

    /// Returns this group of version 2 with controllers for its children. Only the root of a machine may then
    /// have processes, so those of a container move to [`OTHERS`], where their limits still hold.
    fn divide(&self) -> io::Result<Group> {
        let group = self.map(|dir| dir.parent().filter(|_| dir.ends_with(OTHERS)).unwrap_or(dir).to_owned());
        let (dir, others) = (&group.pids, group.pids.join(OTHERS));
        let read = |name| fs::read_to_string(dir.join(name)).map_err(at(dir));
        if let Some(missing) = missing_controllers(&read("cgroup.controllers")?) {
            return Err(io::Error::other(format!("the control group {} lacks {missing}", dir.display())));
        }
        // Otherwise a replica that has just joined its own group could be moved out of it.
        let lock = File::open(dir).map_err(at(dir))?;
        lock.lock()?;
        for _ in 0..MOVES_MAX {
            match group.pass_on_controllers() {
                Err(error) if error.kind() == ErrorKind::ResourceBusy => {}
                passed => return passed.map(|()| group.clone()),
            }
            fs::create_dir_all(&others).map_err(at(&others))?;
            // A process may have exited meanwhile.
            read("cgroup.procs")?.lines().for_each(|pid| drop(write(&others.join("cgroup.procs"), pid)));
        }
        Err(io::Error::other(format!("{} has processes that cannot be moved to a child", dir.display())))
    }

    fn pass_on_controllers(&self) -> io::Result<()> {
        write(&self.pids.join("cgroup.subtree_control"), "+cpu +memory +pids")
    }

    /// Starts a process that removes the group when the returned pipe closes.
    pub(super) fn remove_later(&self) -> io::Result<PipeWriter> {
        let (reader, writer) = io::pipe()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", REMOVE, "sh"]).args(self.dirs()).env_clear().current_dir("/").process_group(0);
        let mut shell = shell.stdin(reader).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        std::thread::Builder::new().spawn(move || shell.wait())?;
        Ok(writer)
    }

    /// Moves this process into the group, with all its threads.
    pub(super) fn join(&self) -> io::Result<()> {
        self.dirs().iter().try_for_each(|dir| write(&dir.join("cgroup.procs"), "0"))
    }

    /// Gives a new group its controllers, and limits its processes.
    pub(super) fn enable(&self) -> io::Result<()> {
        if self.version == Version::V2 {
            self.pass_on_controllers()?;
        }
        write(&self.pids.join("pids.max"), &TASKS_MAX.to_string())?;
        write(&self.pids.join(APPLICATION).join("pids.max"), &APPLICATION_TASKS_MAX.to_string())
    }

    pub(super) fn limit_cores(&self, limit: Option<Millicores>) -> io::Result<()> {
        let (file, text) = self.quota(limit);
        match write(&file, &text) {
            // Version 1 refuses a quota above that of a parent, which then is the limit.
            Err(error) if error.kind() == ErrorKind::InvalidInput && self.version == Version::V1 => {
                write(&file, &self.quota(None).1)
            }
            written => written,
        }
    }

    /// A kernel that does not count swap lacks the files for it.
    pub(super) fn limit_memory(&self, bytes: u64) -> io::Result<()> {
        let (file, bytes) = (|name| self.memory.join(name), bytes.to_string());
        if self.version == Version::V2 {
            write(&file("memory.max"), &bytes)?;
            return write_if_present(&file("memory.swap.max"), "0");
        }
        // Version 1 counts the buffers of TCP apart, and only in a group that limits them.
        write_if_present(&file(APPLICATION).join("memory.kmem.tcp.limit_in_bytes"), "64M")?;
        // The limit with swap is never below the other one. So it rises first, and falls last.
        let with_swap = || write_if_present(&file("memory.memsw.limit_in_bytes"), &bytes);
        let _ = with_swap();
        write(&file("memory.limit_in_bytes"), &bytes)?;
        with_swap()
    }

    /// Removes groups whose remover was killed, too. The kernel refuses that while one has a process.
    fn remove_abandoned(&self) {
        let groups = self.dirs().into_iter().flat_map(fs::read_dir).flatten().flatten();
        for dir in groups.map(|group| group.path()) {
            if creator(&dir).is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
                let parts = [dir.join(REPLICA), dir.join(APPLICATION), dir];
                let _ = parts.iter().filter(|part| part.exists()).try_for_each(fs::remove_dir);
            }
        }
    }
}

fn creator(dir: &Path) -> Option<u32> {
    dir.file_name()?.to_str()?.strip_prefix(PREFIX)?.split_once('-')?.0.parse().ok()
}

fn write(file: &Path, text: &str) -> io::Result<()> {
    let opened = OpenOptions::new().write(true).open(file);
    opened.and_then(|mut opened| opened.write_all(text.as_bytes())).map_err(at(file))
}

fn write_if_present(file: &Path, text: &str) -> io::Result<()> {
    if file.exists() { write(file, text) } else { Ok(()) }
}
