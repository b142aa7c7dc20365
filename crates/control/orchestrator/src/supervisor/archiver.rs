//! Keeps a process running that archives the service, and reports its failures. So an archiver that hangs or
//! runs out of memory delays no repair, and one that works outlasts a restart of the supervisor.

use std::io;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use smr_records::archive::Notes;
use smr_records::record::Record;
use smr_records::service::ServiceDir;

use super::Event;
use super::backups::own_command;

/// The least time between two starts.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct ArchiverProcess {
    child: Option<Child>,
    started: Option<Instant>,
    start_failure: Option<String>,
    reported: Option<String>,
}

impl ArchiverProcess {
    pub(super) fn tick(&mut self, service: &ServiceDir, record: &Record) -> Option<Event> {
        self.child.take_if(|child| !matches!(child.try_wait(), Ok(None)));
        record.blueprint.archive().filter(|_| record.descriptor.is_some() && !record.stopped)?;
        if self.child.is_none() && self.started.is_none_or(|at| at.elapsed() >= PAUSE) {
            self.started = Some(Instant::now());
            self.start_failure =
                self.start(service).err().map(|why| format!("cannot start the archiver: {why}"));
        }
        let failure = self.start_failure.clone().or_else(|| Notes::read(service)?.failure);
        let reported = std::mem::replace(&mut self.reported, failure.clone());
        failure.filter(|_| reported != self.reported).map(|error| Event::NotBackedUp { error })
    }

    fn start(&mut self, service: &ServiceDir) -> io::Result<()> {
        // It would keep a pipe of the supervisor's caller open.
        self.child = Some(own_command("archiver", service).stderr(Stdio::null()).spawn()?);
        Ok(())
    }
}
