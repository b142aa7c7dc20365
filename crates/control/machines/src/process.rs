//! Runs replicas as processes on this machine. Nothing needs to be installed, but a power cut stops all
//! replicas at once.
//!
//! The lock in the directory of a replica shows whether it runs, also from other containers. Signals need the
//! process itself, which is identified by process id, start time and boot id (from Linux's `/proc`). So a
//! later process with the same id is never killed in its place.

pub(crate) mod here;
mod out_of_memory;

use std::ffi::OsStr;
use std::fs;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, WaitOptions, pidfd_open, pidfd_send_signal, waitpid};
use smr_node::log::LOG_FILE;
use smr_node::running::runs;
use smr_node::{Cause, ExitReport, monitoring, program};
use smr_os::files::{append, private_dir};
use smr_os::process::{Stat, State};

use super::{Handle, Launch, Lifetime, Provider, ProviderError, Work, spawn};
use crate::machine::{Reply, Request};
use crate::process::here::perform;
use crate::process::out_of_memory::Kills;

#[derive(Debug, Default)]
pub struct Processes {
    /// Processes that were started here and are not known to have ended. Their standard input is a pipe. They
    /// end when it closes, unless they received a byte before.
    started: Mutex<Vec<Started>>,
}

#[derive(Debug)]
struct Started {
    child: Child,
    dir: PathBuf,
    lifetime: Lifetime,
    kills: Kills,
}

impl Started {
    /// Whether the process has ended. Then writes an exit report for it, if it left none itself.
    fn has_ended(&mut self) -> bool {
        let kills = Kills::now();
        let Ok(Some(status)) = self.child.try_wait() else {
            self.kills = kills;
            return false;
        };
        let pid = self.child.id();
        // Another process may have stopped and erased the replica. A mount point outlasts that.
        let is_erased = status.success() && !self.dir.join(LOG_FILE).exists();
        if !is_erased && ExitReport::read(&self.dir, pid).is_none() {
            let failed = Cause::Failed { code: status.code().unwrap_or_default() };
            let cause = status.signal().map_or(failed, |signal| Cause::Killed { signal });
            // If the disk does not accept the report, nothing more can be done.
            let _ = self.kills.report(Kills::now(), pid, cause).leave(&self.dir);
        }
        true
    }
}

impl Provider for Processes {
    fn start<'a>(&'a self, launch: &'a Launch) -> Work<'a, Handle> {
        Box::pin(async { self.start_now(launch) })
    }

    fn let_go(&self, handle: &Handle) {
        for started in self.started().iter_mut().filter(|started| started.child.id() == handle.pid()) {
            if let Some(mut input) = started.child.stdin.take_if(|_| started.lifetime == Lifetime::Detached) {
                // The write fails only if the process has ended.
                let _ = input.write_all(&[0]);
            }
        }
    }

    fn ask<'a>(&'a self, handle: &'a Handle, request: Request) -> Work<'a, Reply> {
        Box::pin(async move {
            let Handle::Process { dir: Some(dir), .. } = handle else { return Err(ProviderError::NotHere) };
            perform(self, handle, dir, request).await
        })
    }
}

impl Processes {
    /// As [`Provider::start`].
    ///
    /// # Errors
    /// The program does not start.
    pub fn start_now(&self, launch: &Launch) -> Result<Handle, ProviderError> {
        self.bury_orphans();
        let started = |error| ProviderError::Start { program: launch.program.clone(), error };
        if launch.dir.exists() {
            launch.local.write(&launch.dir)?;
            program::give(&launch.dir, launch.right)?;
            smr_node::threads::reset(&launch.dir)?;
        }
        private_dir(&launch.dir).map_err(|error| started(io::Error::other(error.to_string())))?;
        // The rehearsal of a first confined release reads them, too.
        launch.limits.write(&launch.dir)?;
        let log = append(&launch.dir.join(LOG_FILE));
        let log = log.map_err(|error| started(io::Error::other(error.to_string())))?;
        let mut command = smr_docker::command(&absolute(&launch.program).map_err(started)?);
        command.arg("replica").arg("--dir").arg(absolute(&launch.dir).map_err(started)?);
        if launch.lifetime == Lifetime::Detached {
            // The directory of the caller could not be unmounted for as long as the replica runs.
            command.current_dir("/");
        }
        command.args(["--listen", &launch.listen.to_string(), "--workers", &launch.workers.to_string()]);
        command.env(smr_node::entry::COMMAND_THREADS, launch.command_threads.to_string());
        command.args(["--core", launch.core.word()]);
        if let Some(tpm) = &launch.tpm {
            command.arg("--tpm").arg(tpm.to_string());
        }
        if let Some(advertised) = &launch.advertised {
            command.args(["--advertise", advertised]);
        }
        if let Some(metrics) = &launch.metrics {
            command.env(monitoring::VARIABLE, metrics.to_string());
        }
        command.arg("--die-with-parent").stdin(Stdio::piped());
        command.stdout(log.try_clone().map_err(started)?).stderr(log);
        // A process group of its own keeps signals from the terminal away from the replica.
        command.process_group(0);
        let child = spawn::once_closed(|| command.spawn()).map_err(started)?;
        let pid = child.id();
        self.started().push(Started {
            child,
            dir: launch.dir.clone(),
            lifetime: launch.lifetime,
            kills: Kills::now(),
        });
        // An ended process stays in the process table until its parent waits for it, so this can always be
        // read.
        let began = Stat::of(pid).map_or(0, |stat| stat.started_ticks);
        Ok(Handle::Process { pid, began, boot: boot(), dir: Some(launch.dir.clone()) })
    }

    /// Whether a process runs, here or in another container that shares its directory.
    pub fn is_alive(&self, handle: &Handle) -> bool {
        let Handle::Process { dir, .. } = handle else { return false };
        // A process that was just started may not hold its lock yet.
        let is_alive = is_seen(handle) || dir.as_ref().is_some_and(|dir| runs(dir) == Some(true));
        // Writes the exit report before the end of the process is reported, so callers always find it.
        // Another command may have replaced the others, so that no caller asks for them any more.
        self.started().retain_mut(|started| !started.has_ended());
        is_alive
    }

    /// Whether a process runs and can be signalled from here.
    pub fn reaches(&self, handle: &Handle) -> bool {
        is_seen(handle)
    }

    /// Asks a process to end. One that has already ended is no error.
    ///
    /// # Errors
    /// The process cannot be signalled.
    pub fn ask_to_end(&self, handle: &Handle) -> Result<(), ProviderError> {
        signal(handle, Signal::TERM)
    }

    /// Kills a process. One that has already ended is no error.
    ///
    /// # Errors
    /// The process cannot be signalled.
    pub fn end(&self, handle: &Handle) -> Result<(), ProviderError> {
        signal(handle, Signal::KILL)
    }

    /// As the first process of a container, this one inherits the children of ended replicas. It has to wait
    /// for them, or they stay in the process table for ever.
    fn bury_orphans(&self) {
        let me = std::process::id();
        let Some(all) = (me == 1).then(|| fs::read_dir("/proc").ok()).flatten() else { return };
        let started = self.started();
        let pids = all.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        let is_orphan = |pid: &u32| {
            Stat::of(*pid).is_some_and(|stat| stat.parent == me && stat.state == State::Exited)
                && started.iter().all(|started| started.child.id() != *pid)
        };
        for pid in pids.filter(is_orphan).filter_map(|pid| Pid::from_raw(i32::try_from(pid).ok()?)) {
            let _ = waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }

    fn started(&self) -> MutexGuard<'_, Vec<Started>> {
        self.started.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn signal(handle: &Handle, signal: Signal) -> Result<(), ProviderError> {
    let pid = handle.pid();
    // No process can have another number.
    let Some(number) = i32::try_from(pid).ok().and_then(Pid::from_raw) else { return Ok(()) };
    let signalled = |result: Result<(), Errno>| match result {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(ProviderError::Signal { pid, error: error.into() }),
    };
    match pidfd_open(number, PidfdFlags::empty()) {
        // The descriptor refers to one process for ever, so the process cannot change between the check and
        // the signal.
        Ok(process) if is_seen(handle) => signalled(pidfd_send_signal(process, signal)),
        Ok(_) => Ok(()),
        Err(error) => signalled(Err(error)),
    }
}

/// Whether the process of this handle runs and uses another directory than `dir`. Its directory may have been
/// moved, and another one may have taken its place.
pub fn works_elsewhere(handle: &Handle, dir: &Path) -> bool {
    let pid = handle.pid();
    let place = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    let is_other = |its: &Path, ours: &Path| place(its).is_some_and(|its| Some(its) != place(ours));
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let mut arguments = line.split(|byte| *byte == 0).skip_while(|argument| argument != b"--dir").skip(1);
    let its = arguments.next().map(|its| Path::new(OsStr::from_bytes(its)));
    let log = PathBuf::from(format!("/proc/{pid}/fd/2"));
    is_seen(handle) && its.is_some_and(|its| is_other(its, dir)) && is_other(&log, &dir.join(LOG_FILE))
}

pub fn this() -> Handle {
    let pid = std::process::id();
    Handle::Process {
        pid,
        began: Stat::of(pid).map_or(0, |stat| stat.started_ticks),
        boot: boot(),
        dir: None,
    }
}

/// A handle for a replica that was never started. No process has it.
pub fn no_process() -> Handle {
    Handle::Process { pid: 0, began: 0, boot: String::new(), dir: None }
}

/// The same for one that is about to start in `dir`.
pub fn unstarted_in(dir: PathBuf) -> Handle {
    Handle::Process { pid: 0, began: 0, boot: String::new(), dir: Some(dir) }
}

/// Whether the process of this handle runs and is visible from here.
pub fn is_seen(handle: &Handle) -> bool {
    let Handle::Process { pid, began, boot: then, .. } = handle else { return false };
    *then == boot()
        && Stat::of(*pid).is_some_and(|stat| stat.started_ticks == *began && stat.state != State::Exited)
}

fn boot() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    name.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::time::{Duration, Instant};

    use smr_node::local::Local;
    use smr_node::trusted::BackingName;
    use smr_replica::programs::Right;

    use super::*;
    use crate::{Ending, stop_all};

    const TIMEOUT: Duration = Duration::from_secs(20);

    /// A shell script in place of a replica's program.
    fn launch(dir: &Path, script: &str, lifetime: Lifetime) -> Launch {
        let program = dir.join("program");
        fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
        Launch {
            program,
            dir: dir.join("replica"),
            listen: "127.0.0.1:0".parse().unwrap(),
            advertised: None,
            metrics: None,
            workers: std::num::NonZeroUsize::MIN,
            command_threads: std::num::NonZeroUsize::new(3).unwrap(),
            limits: smr_pack::confinement::Limits::default(),
            lifetime,
            core: BackingName::InProcess,
            tpm: None,
            local: Local::default(),
            right: Right::Released,
            spot: None,
        }
    }

    fn wait(what: &str, mut done: impl FnMut() -> bool) {
        let began = Instant::now();
        while !done() {
            assert!(began.elapsed() < TIMEOUT, "{what}");
            std::thread::yield_now();
        }
    }

    #[tokio::test]
    async fn a_process_is_started_with_its_arguments_and_ends_when_asked() {
        let dir = tempfile::tempdir().unwrap();
        let processes = Processes::default();
        let launch = launch(
            dir.path(),
            "echo started \"$@\" threads $SMRCLOUD_COMMAND_THREADS; exec sleep 600",
            Lifetime::Detached,
        );
        let handle = processes.start_now(&launch).unwrap();
        let log = launch.dir.join(LOG_FILE);
        wait("the log", || fs::read_to_string(&log).unwrap().contains('\n'));
        let said = fs::read_to_string(&log).unwrap();
        assert!(
            said.starts_with("started replica --dir ") && said.contains("--workers 1 --core in-process"),
            "{said}"
        );
        assert!(said.ends_with("threads 3\n"), "{said}");
        assert!(processes.is_alive(&handle));
        let handles = [handle];
        assert_eq!(stop_all(&processes, &handles, TIMEOUT).await.unwrap(), [Ending::Asked]);
        assert_eq!(stop_all(&processes, &handles, TIMEOUT).await.unwrap(), [Ending::Gone]);
    }

    #[tokio::test]
    async fn a_process_that_does_not_listen_is_ended_by_force() {
        let dir = tempfile::tempdir().unwrap();
        let processes = Processes::default();
        let launch =
            launch(dir.path(), "trap '' TERM; echo up; while :; do sleep 0.05; done", Lifetime::Detached);
        let handles = [processes.start_now(&launch).unwrap()];
        wait("the log", || fs::read_to_string(launch.dir.join(LOG_FILE)).unwrap().contains("up"));
        let endings = stop_all(&processes, &handles, Duration::from_millis(50)).await.unwrap();
        assert_eq!(endings, [Ending::Forced]);
    }

    #[test]
    fn a_process_without_an_exit_report_gets_one_from_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        let processes = Processes::default();
        let ends = |script: &str| {
            let launch = launch(dir.path(), script, Lifetime::Detached);
            let handle = processes.start_now(&launch).unwrap();
            wait("its end", || !processes.is_alive(&handle));
            let pid = handle.pid();
            ExitReport::read(&launch.dir, pid).unwrap()
        };
        assert_eq!(ends("kill -KILL $$").cause, Cause::Killed { signal: 9 });
        assert_eq!(ends("exit 3").cause, Cause::Failed { code: 3 });
        let own = r#"echo "{\"pid\":$$,\"cause\":\"disk_full\",\"words\":\"no room\"}" > "$3/last-word.json"; exit 1"#;
        let said = ends(own);
        assert_eq!((said.cause, said.words.as_str()), (Cause::DiskFull, "no room"));
    }

    #[test]
    fn an_erased_replica_gets_no_exit_report() {
        let (dir, processes) = (tempfile::tempdir().unwrap(), Processes::default());
        let launch = launch(dir.path(), r#"rm "$3"/replica.log"#, Lifetime::Detached);
        let handle = processes.start_now(&launch).unwrap();
        wait("its end", || !processes.is_alive(&handle));
        assert_eq!(ExitReport::read(&launch.dir, handle.pid()), None);
    }

    #[test]
    fn another_process_with_the_same_number_is_neither_alive_nor_ended() {
        let processes = Processes::default();
        let Handle::Process { pid, began, .. } = this() else { unreachable!("it is a process") };
        assert!(processes.is_alive(&this()));
        let of = |pid, began, boot| Handle::Process { pid, began, boot, dir: None };
        let other_boot = of(pid, began, "another".to_owned());
        for recycled in [of(pid, began - 1, boot()), other_boot, of(u32::MAX, began, boot())] {
            assert!(!processes.is_alive(&recycled));
            processes.end(&recycled).unwrap();
        }
    }

    #[test]
    fn a_replica_that_holds_its_lock_runs_though_its_process_is_not_seen() {
        let dir = tempfile::tempdir().unwrap();
        let lock = fs::File::create(dir.path().join("lock")).unwrap();
        let elsewhere = Handle::Process {
            pid: 1,
            began: 0,
            boot: "another".to_owned(),
            dir: Some(dir.path().to_owned()),
        };
        let processes = Processes::default();
        assert!(!processes.is_alive(&elsewhere));
        lock.lock().unwrap();
        assert!(processes.is_alive(&elsewhere) && !processes.reaches(&elsewhere));
        // The lock belongs to a process in another container. Process 1 here is a different one.
        processes.end(&elsewhere).unwrap();
    }

    #[test]
    fn only_a_process_that_was_let_go_to_live_by_itself_outlives_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        let mark = dir.path().join("outlived");
        // A replica does the same.
        let script =
            format!("[ $(head -c 1 | wc -c) = 1 ] || exit; touch {}; exec sleep 600", mark.display());
        for (lifetime, let_go, stays) in [
            (Lifetime::Detached, true, true),
            (Lifetime::Detached, false, false),
            (Lifetime::WithParent, true, false),
        ] {
            let processes = Processes::default();
            let handle = processes.start_now(&launch(dir.path(), &script, lifetime)).unwrap();
            if let_go {
                processes.let_go(&handle);
            }
            drop(processes);
            let others = Processes::default();
            if stays {
                wait("it continues", || mark.exists());
                assert!(others.is_alive(&handle));
                others.end(&handle).unwrap();
            }
            wait("its end", || !others.is_alive(&handle));
        }
    }

    #[test]
    fn a_program_that_is_not_there_is_an_error_that_names_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut launch = launch(dir.path(), "", Lifetime::Detached);
        launch.program = dir.path().join("missing");
        let error = Processes::default().start_now(&launch).unwrap_err().to_string();
        assert!(error.contains("missing"), "{error}");
    }
}
