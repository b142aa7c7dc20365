//! The services that this machine administers. The process of the command performs the operation itself.

use std::cell::{OnceCell, RefCell};
use std::path::PathBuf;
use std::pin::Pin;
use std::thread::sleep;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish};
use smr_admin::{Answer, AnyRequest, Follower, Service};
use smr_machines::Places;
use smr_orchestrator::logs::{self, Line};
use smr_orchestrator::{Progress, releases};
use smr_records::options::DeployOptions;
use smr_records::service::ServiceDir;
use smr_wire::ReplicaId;
use tempfile::NamedTempFile;

use super::{Administration, Logs, Releases};
use crate::offer::Offer;
use crate::output::{Log, Output, Trouble};
use crate::runtime::Runtime;
use crate::services;
use crate::stop::Stop;

const LOG_POLL: Duration = Duration::from_millis(250);

pub(crate) struct Local;

impl Local {
    /// Lets `work` perform operations on a service, and shows their progress.
    pub(crate) fn on<T>(
        dir: &ServiceDir,
        options: &DeployOptions,
        output: Output,
        work: impl AsyncFnOnce(&Service<'_>) -> T,
    ) -> Result<T, Trouble> {
        let (home, provider, runtime) = (&services::home()?, &services::places()?, services::runtime()?);
        let follower = &Terminal::new(output);
        let done =
            runtime.block_on(work(&Service { home, dir, provider, options, customer: None, follower }));
        // The lookup of a name that was given up may still run.
        runtime.shutdown_background();
        Ok(done)
    }
}

impl Administration for Local {
    fn submit(&self, service: &str, request: &dyn AnyRequest, output: Output) -> Result<Answer, Trouble> {
        request.checked_arguments()?;
        let (dir, _) = services::service(service)?;
        Ok(Local::on(&dir, &services::options(".")?, output, async |service| request.run_on(service).await)??)
    }

    fn logs(&self, service: &str, replica: Option<ReplicaId>) -> Result<Box<dyn Logs + '_>, Trouble> {
        let (dir, record) = services::service(service)?;
        if let Some(replica) = replica.filter(|replica| replica.index() >= record.replicas.len()) {
            return Err(Trouble::new(format!("{service} has no replica {replica}")).help(format!(
                "its replicas have the numbers 0 to {}",
                record.replicas.len().saturating_sub(1)
            )));
        }
        let logs = logs::Logs::new(dir.clone(), replica);
        Ok(Box::new(LogFiles { dir, logs, provider: services::places()?, runtime: services::runtime()? }))
    }

    fn releases(&self, service: &str) -> Result<Releases, Trouble> {
        let (dir, record) = services::service(service)?;
        Ok(Releases {
            kept: serde_json::json!(releases::list(&dir, &record).map_err(Trouble::new)?),
            is_stopped: record.stopped,
            is_staged: releases::is_staged(&dir).map_err(Trouble::new)?,
        })
    }

    fn connect(&self, _: &mut String, _: &mut Option<PathBuf>) -> Result<Option<NamedTempFile>, Trouble> {
        Ok(None)
    }

    fn offer(&self) -> Option<&Offer> {
        None
    }
}

/// Prints the progress of an operation, and cancels it at Ctrl-C.
pub(crate) struct Terminal {
    output: Output,
    pub(crate) log: RefCell<Log>,
    /// An operation that cannot be cancelled leaves it empty, so Ctrl-C ends the process.
    stop: OnceCell<Stop>,
    bar: OnceCell<ProgressBar>,
    warned: RefCell<Vec<String>>,
}

impl Terminal {
    pub(crate) fn new(output: Output) -> Terminal {
        let log = RefCell::new(Log::new(output));
        Terminal { output, log, stop: OnceCell::new(), bar: OnceCell::new(), warned: RefCell::default() }
    }

    /// Listens from the first call on.
    pub(crate) fn stop(&self) -> &Stop {
        self.stop.get_or_init(Stop::listen)
    }

    /// Prints each warning once.
    fn warn(&self, text: String) {
        if !self.warned.borrow().contains(&text) {
            self.output.warning(&text);
            self.warned.borrow_mut().push(text);
        }
    }
}

impl Follower for Terminal {
    fn say(&self, line: &str) {
        self.log.borrow_mut().news(line);
    }

    fn progress(&self, progress: Progress) {
        match progress {
            Progress::Warning { text } => self.warn(text),
            progress => self.say(&progress.words()),
        }
    }

    fn remark(&self, text: &str) {
        self.output.note(text);
    }

    fn count(&self, done: u64, of: Option<u64>, what: &'static str) {
        let new = || self.output.bar(None, "{spinner} {elapsed} {msg}").with_finish(ProgressFinish::AndClear);
        self.bar.get_or_init(new).set_message(match of {
            Some(of) => format!("{what}: {done} of {of}"),
            None if done > 0 => format!("{what}: {done}"),
            None => what.to_owned(),
        });
    }

    fn cancelled(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(async {
            self.stop().asked().await;
            // A lost message must not keep the service from ending.
            let _ =
                self.output.progress("\nending; if the program is being changed, that is completed first");
        })
    }
}

/// Prints nothing, and cancels an operation at Ctrl-C.
pub(crate) struct Quiet<'a> {
    pub(crate) stop: &'a Stop,
    pub(crate) on_progress: &'a dyn Fn(Progress),
}

impl Follower for Quiet<'_> {
    fn say(&self, _: &str) {}

    fn progress(&self, progress: Progress) {
        (self.on_progress)(progress);
    }

    fn cancelled(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(self.stop.asked())
    }
}

struct LogFiles {
    dir: ServiceDir,
    logs: logs::Logs,
    provider: Places,
    runtime: Runtime,
}

impl Logs for LogFiles {
    fn read(&mut self, lines_max: usize) -> Result<(Vec<Line>, Vec<ReplicaId>), Trouble> {
        let lines = self.runtime.block_on(self.logs.read(&self.provider, lines_max)).map_err(Trouble::new)?;
        Ok((lines, self.logs.out_of_reach.clone()))
    }

    fn wait(&self) -> bool {
        sleep(LOG_POLL);
        self.dir.path().exists()
    }
}
