//! The probes and metrics of the operator itself. Each supervisor has an endpoint of its own.

use std::time::Duration;

use smr_node::monitoring::{Exposition, Monitored, process_metrics};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::resource::Resource;

/// Far above the timeout of a list. A restart does not bring the API server back, so a failed list counts.
const SILENCE_MAX: Duration = Duration::from_secs(180);

pub(crate) struct Monitor(watch::Sender<LastList>);

struct LastList {
    ended: Instant,
    resources: Result<Vec<Resource>, String>,
}

impl Monitor {
    pub(crate) fn new() -> Monitor {
        let resources = Err("the operator is starting".to_owned());
        Monitor(watch::Sender::new(LastList { ended: Instant::now(), resources }))
    }

    pub(crate) fn listed(&self, resources: Result<Vec<Resource>, String>) {
        self.0.send_replace(LastList { ended: Instant::now(), resources });
    }
}

impl Monitored for Monitor {
    async fn metrics(&self) -> Exposition {
        let (mut page, last) = (Exposition::default(), self.0.borrow());
        page.gauge("smrcloud_operator_ready", "Whether the last list of the resources succeeded.")
            .is(u8::from(last.resources.is_ok()));
        let mut gauge =
            page.gauge("smrcloud_operator_condition", "Whether the condition of a resource is true.");
        for Resource { metadata, status, .. } in last.resources.iter().flatten() {
            for (condition, is_true) in status.truths() {
                gauge.value(&[("service", &metadata.name), ("condition", &condition)], u8::from(is_true));
            }
        }
        page.with(&process_metrics())
    }

    async fn health(&self) -> Result<(), String> {
        match self.0.borrow().ended.elapsed() {
            silence if silence > SILENCE_MAX => Err(format!("no list has ended for {} s", silence.as_secs())),
            _ => Ok(()),
        }
    }

    async fn readiness(&self) -> Result<(), String> {
        self.0.borrow().resources.as_ref().map(drop).map_err(String::clone)
    }
}
