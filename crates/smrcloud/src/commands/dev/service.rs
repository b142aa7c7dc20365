//! The service of `dev`. It is an ordinary one in the user's home, so all other commands reach it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use smr_admin::operations::apply::Apply;
use smr_admin::operations::down::Down;
use smr_admin::operations::supervise::watch;
use smr_admin::{Follower, Operation, Unfollowed};
use smr_machines::{Lifetime, Places};
use smr_orchestrator::Progress;
use smr_orchestrator::logs::Logs;
use smr_plan::ServiceName;
use smr_records::options::{Consent, DeployOptions};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};

use super::events::{Event, Events, for_author};
use super::project::Project;
use crate::administration::Quiet;
use crate::commands::{deployment_words, down, up};
use crate::output::Trouble;
use crate::services;
use crate::stop::Stop;

/// In the directory of a service: a file that says that `dev` has made it. In the home: the folder of locks.
const MARK: &str = "dev";

const LOG_POLL: Duration = Duration::from_millis(100);

pub(super) struct Service {
    home: Home,
    dir: ServiceDir,
    /// The replica ends with this value.
    provider: Places,
    /// The warnings that were shown. Each release would repeat them.
    warned: RefCell<BTreeSet<String>>,
    _lock: File,
}

/// The outcome of a release, after which the service runs.
pub(super) enum Release {
    Done,
    /// The service ran these files before.
    Same,
    Refused(Trouble),
}

impl Service {
    /// Fails if another `dev` runs the service, or if a service of this name was deployed in another way.
    pub(super) fn claim(name: &ServiceName) -> Result<Service, Trouble> {
        let home = services::home()?;
        let (dir, locks) = (home.service(name), home.path().join(MARK));
        smr_os::files::private_dir(&locks).map_err(Trouble::new)?;
        let unusable = |error| Trouble::new(format!("cannot lock a file in {}: {error}", locks.display()));
        let lock = File::create(locks.join(name.as_str())).map_err(unusable)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(fs::TryLockError::Error(error)) => return Err(unusable(error)),
            Err(fs::TryLockError::WouldBlock) => {
                return Err(Trouble::new(format!("another `smrcloud dev` runs {name}"))
                    .help("stop it, or give this project another `name`"));
            }
        }
        if dir.path().exists() && !dir.path().join(MARK).exists() {
            return Err(Trouble::new(format!(
                "there is a service {name}, which `smrcloud dev` has not made"
            ))
            .help("give this project another `name`"));
        }
        Ok(Service {
            provider: Places::new(home.clone()),
            home,
            dir,
            warned: RefCell::default(),
            _lock: lock,
        })
    }

    pub(super) fn dir(&self) -> &ServiceDir {
        &self.dir
    }

    pub(super) fn name(&self) -> &ServiceName {
        self.dir.name()
    }

    /// Creates or resumes the service if it does not run. After an error, it runs only if it did before.
    pub(super) async fn release(
        &self,
        project: &Project,
        events: &Events,
        stop: &Stop,
    ) -> Result<Release, Trouble> {
        let options =
            up::with_variables(&options(project.dir())?, &project.blueprint, self.record().as_ref())?;
        let (has_tried_state, has_changed, marked) = (Cell::new(false), Cell::new(false), Cell::new(Ok(())));
        let on_progress = &|progress| match progress {
            Progress::Prepared { dir } => marked.set(fs::write(dir.join(MARK), "")),
            Progress::Rehearsing => has_tried_state.set(true),
            Progress::Changing => has_changed.set(true),
            _ => {}
        };
        let apply = Apply { blueprint: &project.blueprint, allows_less: true };
        let deployed = apply.perform(&self.target(&options, &Quiet { stop, on_progress })).await?;
        marked
            .into_inner()
            .map_err(|error| Trouble::new(format!("cannot write to {}: {error}", deployed.dir.display())))?;
        for text in deployed.warnings() {
            if self.warned.borrow_mut().insert(text.clone()) {
                events.show(&Event::Warning { text: &text });
            }
        }
        let advice = "a migration converts the state; `smrcloud dev --fresh` starts with an empty one";
        let advice = has_tried_state.get().then(|| advice.to_owned());
        let shortfalls = deployed.shortfalls();
        Ok(match deployed.unchanged {
            Some(why) => Release::Refused(down::trouble(why, advice)),
            None if !shortfalls.is_empty() => Release::Refused(Trouble::new(shortfalls.join("\n"))),
            None if deployed.started == 0 && !has_changed.get() => Release::Same,
            None => Release::Done,
        })
    }

    /// Restarts the replica whenever it ends. Returns when another command has stopped the service.
    pub(super) async fn supervise(&self, events: &Events) -> Result<(), Trouble> {
        let options = options(Path::new("."))?;
        let mut on_event = |event| {
            if matches!(
                event,
                smr_orchestrator::Event::Repaired(_) | smr_orchestrator::Event::NotRepaired { .. }
            ) {
                events.show(&Event::Repair { text: &deployment_words::of_event(&event) });
            }
        };
        // A supervision also ends when other commands have stopped the service and started it again.
        while self.record().is_some_and(|record| !record.stopped) {
            watch(&self.target(&options, &smr_admin::Unfollowed), &mut on_event).await;
        }
        Ok(())
    }

    /// The log from its present end on.
    pub(super) async fn logs(&self) -> Logs {
        let mut logs = Logs::new(self.dir.clone(), None);
        let _ = logs.read(&self.provider, 0).await;
        logs
    }

    pub(super) async fn follow(&self, logs: &mut Logs, events: &Events) -> ! {
        loop {
            self.show(logs, events).await;
            tokio::time::sleep(LOG_POLL).await;
        }
    }

    /// Shows the new lines of the log. There is none before the first release.
    pub(super) async fn show(&self, logs: &mut Logs, events: &Events) {
        let lines = logs.read(&self.provider, usize::MAX).await.unwrap_or_default();
        for line in lines.iter().filter_map(|line| for_author(&line.text)) {
            events.show(&Event::Output { line: &line });
        }
    }

    pub(super) async fn stop(&self) -> Result<(), Trouble> {
        self.take_down(Down::STOP).await
    }

    pub(super) async fn erase(&self) -> Result<(), Trouble> {
        self.take_down(Down::ERASE).await
    }

    async fn take_down(&self, down: Down) -> Result<(), Trouble> {
        if self.dir.path().exists() {
            down.perform(&self.target(&options(Path::new("."))?, &Unfollowed)).await?;
        }
        Ok(())
    }

    fn target<'a>(
        &'a self,
        options: &'a DeployOptions,
        follower: &'a dyn Follower,
    ) -> smr_admin::Service<'a> {
        let Service { home, dir, provider, .. } = self;
        smr_admin::Service { home, dir, provider, options, customer: None, follower }
    }

    fn record(&self) -> Option<Record> {
        self.dir.record().ok().flatten()
    }
}

fn options(base: &Path) -> Result<DeployOptions, Trouble> {
    let options = services::options(base)?;
    // Its data is for trying out, and each saved file is a release.
    let consent = Consent { reverses_migrations: true, accepts_data_loss: true, ..options.consent };
    Ok(DeployOptions { lifetime: Lifetime::WithParent, may_run: true, consent, ..options })
}
