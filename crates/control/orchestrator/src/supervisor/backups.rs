//! Starts a process for each backup that is due, and reports its result. So a backup that is slow, hangs or
//! runs out of memory delays no repair.

use std::io::{self, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use smr_node::clock;
use smr_records::backups::{Ledger, RETRY_MS};
use smr_records::lock::Chore;
use smr_records::record::Record;
use smr_records::service::ServiceDir;

use super::Event;

pub(super) struct Backups {
    service: ServiceDir,
    child: Option<Child>,
    /// When a process last failed to use the ledger, for example on a full disk.
    failed: Option<Instant>,
    /// The ledger as it was last reported.
    known: Ledger,
}

impl Backups {
    pub(super) fn new(service: &ServiceDir) -> Backups {
        Backups { service: service.clone(), child: None, failed: None, known: Ledger::read(service) }
    }

    /// Never waits for a backup.
    pub(super) fn tick(&mut self, record: &Record) -> Vec<Event> {
        let mut error = self.reap();
        let Some(schedule) = record.blueprint.backup_schedule() else { return Vec::new() };
        let ledger = Ledger::read(&self.service).under(schedule);
        if self.may_start() && record.descriptor.is_some() && ledger.due_in_ms(schedule, clock()) == 0 {
            error = self.start().err().map(|error| format!("cannot start its process: {error}")).or(error);
        }
        let known = std::mem::replace(&mut self.known, ledger.clone());
        let good = ledger.kept.last().filter(|last| !known.kept.contains(last)).cloned();
        let failure = ledger.failure.filter(|failure| known.failure.as_ref() != Some(failure));
        let errors = failure.map(|failure| failure.error).into_iter().chain(error);
        good.map(Event::BackedUp)
            .into_iter()
            .chain(errors.map(|error| Event::NotBackedUp { error }))
            .collect()
    }

    fn may_start(&self) -> bool {
        self.child.is_none() && self.failed.is_none_or(|at| at.elapsed() >= Duration::from_millis(RETRY_MS))
    }

    fn start(&mut self) -> io::Result<()> {
        // The process of an earlier supervisor may still work.
        if matches!(self.service.try_lock_for(Chore::Backup), Ok(None)) {
            return Ok(());
        }
        let started = own_command("scheduled-backup", &self.service).stderr(Stdio::piped()).spawn();
        self.child = Some(started.inspect_err(|_| self.failed = Some(Instant::now()))?);
        Ok(())
    }

    /// The error of a process that has exited, if it could not write that into the ledger.
    fn reap(&mut self) -> Option<String> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        let (child, mut error) = (self.child.take()?, String::new());
        if status.signal().is_some() {
            // Its command would otherwise run without a time limit.
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        }
        self.failed = status.code().filter(|code| *code != 0).map(|_| Instant::now());
        child.stderr?.read_to_string(&mut error).ok()?;
        Some(error.trim().trim_start_matches("error: ").to_owned()).filter(|error| !error.is_empty())
    }
}

/// Runs `smrcloud VERB NAME` in a process group of its own.
pub(super) fn own_command(verb: &str, service: &ServiceDir) -> Command {
    // This link leads to the program also after an installation has replaced its file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("smrcloud").args([verb, service.name().as_str()]);
    command.env("SMRCLOUD_HOME", service.home()).current_dir("/").process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null());
    command
}
