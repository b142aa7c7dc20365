//! The application of a staged release, started beside the current one.

use std::num::NonZeroUsize;
use std::sync::Arc;

use smr_crypto::Digest;
use smr_exec::host::swap::Transition;
use smr_exec::{AnyHost, EventSink, HostConfig};
use smr_replica::swap::Standby;
use smr_scheduler::Workers;

use super::applications::Applications;
use crate::dir::delivered;

pub(crate) struct NextProgram {
    /// They only convert. The host gets others for its commands.
    _workers: Vec<Workers>,
    pub(crate) transition: Transition,
    pub(crate) host: Arc<dyn AnyHost>,
    reverser: Option<Arc<dyn AnyHost>>,
    pub(crate) applications: Applications,
}

impl NextProgram {
    /// Blocks until the application `name` in the build `program` has started. Its host reports to `sink`.
    pub(crate) fn start(
        (current, name): (&Applications, &str),
        program: Digest,
        standby: &Standby,
        config: &HostConfig,
        sink: EventSink,
    ) -> Result<NextProgram, String> {
        let applications = if program == standby.current {
            current.clone()
        } else {
            current.load(&delivered::file(program))?
        };
        let mut workers = Vec::new();
        let mut start = |applications: &Applications, sink| -> Result<Arc<dyn AnyHost>, String> {
            let host = applications.start(name, *config, sink);
            let host = host.ok_or_else(|| format!("it has no application `{name}`"))?;
            let host = host.map_err(|error| error.to_string())?;
            workers.push(Workers::start(host.scheduler(), NonZeroUsize::MIN).map_err(|it| it.to_string())?);
            Ok(host.into())
        };
        let (host, migrating) = (start(&applications, sink)?, standby.plan.migrating.clone());
        let reverser = migrating.reverses.as_ref().map(|_| start(current, Arc::new(drop))).transpose()?;
        let transition = Transition::new(host.clone(), reverser.clone(), migrating, standby.time);
        Ok(NextProgram { _workers: workers, transition, host, reverser, applications })
    }

    /// Whether its hosts have their processes. Those of the current build start only with a host.
    pub(crate) fn has_started(&self) -> bool {
        self.reverser
            .iter()
            .chain([&self.host])
            .all(|host| host.process().is_none_or(|it| it.report().id.is_some()))
    }
}
