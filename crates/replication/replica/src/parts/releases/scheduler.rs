//! Another scheduler, from the administrator's order to the host that uses it. A host keeps its scheduler, so
//! each replica restores the state with which the configuration begins into a new one.
//!
//! ```text
//!   NewScheduling --> ordered: the next configuration has the other scheduler
//!   configuration begins after slot e --Restore--> Restored: slots after e are executed by the new host
//! ```

use smr_genesis::parameters::scheduling::Scheduling;

use super::Releases;
use crate::interface::effect::WhichHost;
use crate::parts::context::Context;
use crate::parts::health::{Health, Restoring};
use crate::state::system::SystemState;

impl Releases {
    /// The host for a state. `usual` if the current one has the right scheduler.
    pub(crate) fn host_for(&mut self, system: &SystemState, usual: WhichHost) -> WhichHost {
        let needed = &system.configurations.current().scheduling;
        if self.hosted == *needed {
            return usual;
        }
        self.hosted = needed.clone();
        WhichHost::Scheduled(needed.clone())
    }

    /// Whether another host is due while a fetched state is being installed.
    /// [`Replica::replace_host`](crate::Replica::replace_host) would lose that state, which brings its own
    /// host and configuration.
    pub(crate) fn awaits_host(&self, health: &Health, cx: &Context) -> bool {
        matches!(health.restoring(), Some(Restoring::Keeping { .. } | Restoring::Application { .. }))
            && self.hosted != cx.system.configurations.current().scheduling
    }

    pub(crate) fn set_hosted(&mut self, scheduling: Scheduling) {
        self.hosted = scheduling;
    }

    pub(crate) fn hosted(&self) -> &Scheduling {
        &self.hosted
    }
}
