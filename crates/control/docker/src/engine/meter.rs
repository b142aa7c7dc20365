//! Reads the processor time of a container, and changes its limit while it runs.
//!
//! Source: `ContainerStats` and `ContainerUpdate` in <https://docs.docker.com/reference/api/engine/>. Engines
//! report nanoseconds for both versions of control groups.

use std::num::NonZeroU32;
use std::pin::Pin;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{ContainerStatsResponse, ContainerUpdateBody};
use bollard::query_parameters::StatsOptions;
use futures_util::{Stream, StreamExt};
use smr_os::cgroup::ProcessorTime;

use super::{CALL_MAX, Engine};
use crate::container::MILLICORE_NS;
use crate::error::EngineError;

/// Belongs to one container, and never to a later one with its name.
pub struct Meter {
    engine: Engine,
    id: String,
    name: String,
    millicores: NonZeroU32,
    samples: Pin<Box<dyn Stream<Item = Result<ContainerStatsResponse, Error>> + Send>>,
}

impl Engine {
    /// `None` if the container is missing, or has no processor limit.
    ///
    /// # Errors
    /// The container is not one of ours, or the engine does not answer.
    pub async fn meter(&self, name: &str) -> Result<Option<Meter>, EngineError> {
        let Some(found) = self.inspect_own(name).await? else { return Ok(None) };
        let limit_ns = found.host_config.and_then(|config| config.nano_cpus).unwrap_or_default();
        let millicores = u32::try_from(limit_ns / MILLICORE_NS).ok().and_then(NonZeroU32::new);
        Ok(found.id.zip(millicores).map(|(id, millicores)| {
            let options = StatsOptions { stream: true, one_shot: false };
            let samples = Box::pin(self.docker.stats(&id, Some(options)));
            Meter { engine: self.clone(), id, name: name.to_owned(), millicores, samples }
        }))
    }
}

impl Meter {
    /// The limit, as this meter has read or set it.
    #[must_use]
    pub fn millicores(&self) -> NonZeroU32 {
        self.millicores
    }

    /// Waits for the next sample; an engine takes one each second. `None` if the container does not run.
    ///
    /// # Errors
    /// The engine does not answer.
    pub async fn next(&mut self) -> Result<Option<ProcessorTime>, EngineError> {
        let sample = async { self.samples.next().await.transpose() };
        let what = format!("report the processor time of {}", self.name);
        Ok(self.engine.call(&what, CALL_MAX, sample).await?.and_then(processor_time))
    }

    /// Sets the limit. It also holds after the engine has restarted the container.
    ///
    /// # Errors
    /// The machine has fewer cores, or the engine does not answer.
    pub async fn limit(&mut self, millicores: NonZeroU32) -> Result<(), EngineError> {
        let nano_cpus = Some(i64::from(millicores.get()) * MILLICORE_NS);
        let body = ContainerUpdateBody { nano_cpus, ..ContainerUpdateBody::default() };
        let updated = self.engine.docker.update_container(&self.id, body);
        self.engine.call(&format!("change the processor limit of {}", self.name), CALL_MAX, updated).await?;
        self.millicores = millicores;
        Ok(())
    }
}

/// The sample of a stopped container has only zeros.
fn processor_time(sample: ContainerStatsResponse) -> Option<ProcessorTime> {
    let stats = sample.cpu_stats?;
    let used_ns = stats.cpu_usage?.total_usage.filter(|ns| *ns > 0)?;
    let throttled_ns = stats.throttling_data.and_then(|data| data.throttled_time).unwrap_or_default();
    Some(ProcessorTime { used: Duration::from_nanos(used_ns), throttled: Duration::from_nanos(throttled_ns) })
}
