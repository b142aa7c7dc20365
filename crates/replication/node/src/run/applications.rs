//! The applications that a program can run, by name.

use std::path::Path;
use std::sync::Arc;

use smr_exec::host::BadHostConfig;
use smr_exec::{AnyHost, Application, EventSink, Host, HostConfig};

use super::threads::Threads;

#[derive(Clone, Default)]
pub struct Applications {
    known: Vec<(String, Start, Origin)>,
    /// Threads that execute commands. `None`: as many as the replica has workers.
    pub(crate) threads: Option<Threads>,
    load: Option<Load>,
}

type Load = Arc<dyn Fn(&Path) -> Result<Applications, String> + Send + Sync>;

type Start = Arc<dyn Fn(HostConfig, EventSink) -> Result<Box<dyn AnyHost>, BadHostConfig> + Send + Sync>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Origin {
    Builtin,
    Program,
}

impl Applications {
    /// The built-in applications.
    #[must_use]
    pub fn builtin() -> Applications {
        let entry = |builtin: &smr_builtins::Builtin| {
            let builtin = *builtin;
            let start: Start = Arc::new(move |config, sink| builtin.start(config, sink));
            (builtin.name.to_owned(), start, Origin::Builtin)
        };
        Applications {
            known: smr_builtins::registry().iter().map(entry).collect(),
            threads: None,
            load: None,
        }
    }

    /// An application of the program's own. `make` returns it in the state in which a service begins.
    #[must_use]
    pub fn of<A: Application>(name: &str, make: impl Fn() -> A + Send + Sync + 'static) -> Applications {
        Applications::hosted(name, move |config, sink| Ok(Box::new(Host::new(make(), config, sink)?)))
    }

    /// An application with hosts of its own. Each one begins in the state in which a service begins.
    #[must_use]
    pub fn hosted<F>(name: &str, start: F) -> Applications
    where
        F: Fn(HostConfig, EventSink) -> Result<Box<dyn AnyHost>, BadHostConfig> + Send + Sync + 'static,
    {
        Applications {
            known: vec![(name.to_owned(), Arc::new(start), Origin::Program)],
            threads: None,
            load: None,
        }
    }

    /// These applications and the `others`.
    #[must_use]
    pub fn and(mut self, others: Applications) -> Applications {
        self.known.extend(others.known);
        self
    }

    /// With a way to start the application in the file of another release, beside these.
    #[must_use]
    pub fn loading(
        self,
        load: impl Fn(&Path) -> Result<Applications, String> + Send + Sync + 'static,
    ) -> Applications {
        Applications { load: Some(Arc::new(load)), ..self }
    }

    /// Blocks until the application in `program` has started.
    pub(crate) fn load(&self, program: &Path) -> Result<Applications, String> {
        let load = self.load.as_ref().ok_or("it cannot start beside the current program")?;
        Ok(Applications { known: load(program)?.known, ..self.clone() })
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.known.iter().map(|(name, ..)| name.as_str())
    }

    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.names().any(|known| known == name)
    }

    pub(crate) fn is_builtin(&self, name: &str) -> bool {
        let found = self.known.iter().find(|(known, ..)| known == name);
        found.is_some_and(|(.., origin)| *origin == Origin::Builtin)
    }

    /// Starts a host for a new instance; `None` if the application is unknown.
    pub(crate) fn start(
        &self,
        name: &str,
        config: HostConfig,
        sink: EventSink,
    ) -> Option<Result<Box<dyn AnyHost>, BadHostConfig>> {
        let (_, start, _) = self.known.iter().find(|(known, ..)| known == name)?;
        Some(start(config, sink))
    }
}

impl std::fmt::Debug for Applications {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}
