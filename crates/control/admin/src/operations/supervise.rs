//! Supervises a service in this process: waits for its turn, repairs the service, and stops or leaves it at a
//! signal.

mod background;
pub mod renewal;

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use smr_orchestrator::problem::Watch;
use smr_orchestrator::{Departure, Event, Removed, Supervision, leave, watch_of};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use tokio::time::sleep;

pub(crate) use self::background::is_missing_for_backups;
pub use self::background::{LOG_FILE, ensure};
use super::down::{Down, STOP_TIMEOUT};
use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

/// Pause before a supervisor looks again whether another one still runs.
const STANDBY: Duration = Duration::from_secs(1);

/// Waits while another supervisor runs. `None` if the service was stopped or removed meanwhile.
///
/// # Errors
/// Its record cannot be read.
pub async fn first_in_line(service: &Service<'_>) -> Result<Option<Record>, Error> {
    let mut waited = false;
    loop {
        let record = service.dir.record().map_err(Error::failed)?;
        let Some(record) = record.filter(|record| !(waited && record.stopped)) else { return Ok(None) };
        if watch_of(&record) == Watch::Left {
            return Ok(Some(record));
        }
        if !waited {
            service.follower.say("another supervisor runs; this one takes over when it ends");
        }
        waited = true;
        sleep(STANDBY).await;
    }
}

/// Why a supervisor is asked to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// Ctrl-C.
    Interrupt,
    /// SIGTERM, which every process gets when its machine shuts down.
    Shutdown,
}

/// How a [`keep`] has ended.
pub enum Ending {
    /// Another command has stopped the service, and may have started it again.
    ByAnother,
    /// This machine shuts down, and the replicas under agents continue.
    Departed(Departure),
    Stopped(Removed),
}

/// Repairs the service until another command stops it. Its replicas continue if the future is dropped.
pub async fn watch(service: &Service<'_>, on_event: &mut dyn FnMut(Event)) {
    supervision(service, Vec::new()).run(on_event).await;
}

/// As [`watch`], but the service ends at the `signal`, unless only this machine ends. The user knows the
/// `facts` already.
///
/// # Errors
/// Its record cannot be read, or it does not stop.
pub async fn keep(
    service: &Service<'_>,
    facts: Vec<String>,
    signal: impl Future<Output = Signal>,
    on_event: &mut dyn FnMut(Event),
) -> Result<Ending, Error> {
    let mut supervision = supervision(service, facts);
    // The signal comes first: it may have arrived while the program was changed.
    let signal = match select(pin!(signal), Box::pin(supervision.run(on_event))).await {
        Either::Left((signal, _)) => signal,
        Either::Right(_) => return Ok(Ending::ByAnother),
    };
    if supervision.is_replaced() {
        return Ok(Ending::ByAnother);
    }
    if let Some(record) = service.dir.record().map_err(Error::failed)?.filter(|_| signal == Signal::Shutdown)
        && let Some(departure) =
            leave(&record, service.provider, STOP_TIMEOUT).await.map_err(Error::failed)?
    {
        return Ok(Ending::Departed(departure));
    }
    service.follower.say(&format!("\nending {}", service.name()));
    Down::STOP.perform(service).await.map(Ending::Stopped)
}

fn supervision<'a>(service: &Service<'a>, facts: Vec<String>) -> Supervision<'a> {
    Supervision::new(service.dir.clone(), service.options, service.provider, facts)
}
