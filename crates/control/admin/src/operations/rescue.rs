//! Continues a service that lost more replicas than it survives. The caller confirms that between
//! [`examine`] and [`complete`].

use serde::Serialize;
use smr_offer_state::{Answer, Rescue};
use smr_orchestrator::salvage::execution::Log;
use smr_orchestrator::stop_for_rescue;
use smr_os::files::{Secrecy, write_atomically};
use smr_plan::Blueprint;
use smr_records::record::recovery::Key;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use smr_recovery::rescue::adoption::{Adopted, adopt};
use smr_recovery::rescue::words::of_report;
use smr_recovery::rescue::{self, Choices, Examined, Report, RescueError, Rescued};
use smr_text::layout::fitted;
use smr_wire::ReplicaId;

use super::apply;
use super::down::STOP_TIMEOUT;
use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

#[derive(Serialize)]
pub struct Done {
    report: Report,
    #[serde(flatten)]
    pub rescued: Rescued,
}

/// `to` has other places than the previous ones.
#[must_use]
pub fn choices(rescue: &Rescue, to: Option<Blueprint>) -> Choices {
    Choices {
        without: rescue.without.iter().copied().map(ReplicaId).collect(),
        log: match (rescue.from_checkpoint, rescue.accept_replay) {
            (true, _) => Log::GivenUp,
            (false, true) => Log::Accepted,
            (false, false) => Log::Executed,
        },
        key: if rescue.new_key { Key::New } else { Key::Kept },
        to,
    }
}

/// Gives all replicas of a running service the state of this one.
pub struct Adopt(pub ReplicaId);

impl Operation for Adopt {
    type Report = Adopted;

    async fn perform(&self, service: &Service<'_>) -> Result<Adopted, Error> {
        adopt(service.dir, &service.record()?, service.provider, self.0).await.map_err(Error::failed)
    }

    fn answer(&self, service: &Service<'_>, adopted: &Adopted) -> Answer {
        let (name, replica, slot) = (service.name(), self.0, adopted.slot);
        let text = format!(
            "{name} continues with the state of replica {replica}, certified after slot {slot}. Release a \
             corrected program now."
        );
        service.answer(adopted, &fitted(&text))
    }
}

/// Puts the previous files back if a rescue was killed before its new service had a record.
///
/// # Errors
/// Another command works on the service, or an IO error.
pub fn undo_unrecorded(service: &ServiceDir) -> Result<(), Error> {
    if service.revocable_rescue().is_none() {
        return Ok(());
    }
    let undo = || -> Result<(), RescueError> {
        let _lock = service.lock()?;
        if service.record()?.is_none() {
            service.put_back()?;
        }
        Ok(())
    };
    Ok(undo()?)
}

/// Stops a service that its program has stalled, so that it can be examined. The examination names the
/// replicas that are out of reach.
///
/// # Errors
/// Its state cannot be written, or it does not stop.
pub async fn stop_stalled(service: &Service<'_>, choices: &Choices) -> Result<(), Error> {
    Ok(stop_for_rescue(service.dir, service.provider, STOP_TIMEOUT, &choices.without).await?)
}

/// Finds what is left, and changes nothing.
///
/// # Errors
/// The service runs, or its stores cannot be read.
pub async fn examine(service: &Service<'_>, choices: &Choices) -> Result<(Examined, Answer), Error> {
    service.record().iter().try_for_each(|record| service.check_trust(&record.blueprint))?;
    let examined = Box::pin(rescue::examine(service.dir, service.provider, service.options, choices)).await?;
    let answer = service.answer(&examined.report, &of_report(&examined.report));
    Ok((examined, answer))
}

/// # Errors
/// Why the service does not run again.
pub async fn complete(service: &Service<'_>, examined: Examined) -> Result<Done, Error> {
    let (&Service { home, provider, options, follower, .. }, report) = (service, examined.report.clone());
    let on_progress = |progress| follower.progress(progress);
    let rescued =
        Box::pin(examined.continue_service(home, provider, options, on_progress, follower.cancelled()))
            .await?;
    // The caller has the report, too, so a full disk does not matter here.
    let text = fitted(&of_report(&report));
    let _ = write_atomically(&rescued.aside.join("report.txt"), text.as_bytes(), Secrecy::Public);
    Ok(Done { report, rescued })
}

impl Done {
    #[must_use]
    pub fn answer(mut self, service: &Service<'_>) -> Answer {
        if service.customer.is_none() {
            return service.answer(&self, &words(&self.rescued));
        }
        // The previous files are the provider's concern.
        self.rescued.left.clear();
        Answer {
            document: service.answer(&self, "").document,
            ..apply::answer(service, &self.rescued.deployed)
        }
    }
}

impl From<RescueError> for Error {
    fn from(error: RescueError) -> Error {
        Error::Failed { what: error.to_string(), help: error.help() }
    }
}

fn words(rescued: &Rescued) -> String {
    let name = &rescued.deployed.name;
    let key = match &rescued.statement {
        None if rescued.key == Key::Kept => {
            "It has its old service key, so clients keep their descriptor.".to_owned()
        }
        None => format!(
            "It has a new service key: clients need {}. Give it to them in a way that they trust. There is no signed statement, \
             because clients know only the first key of the administrator.",
            rescued.deployed.descriptor_file.display()
        ),
        Some(statement) => format!(
            "It has a new service key: clients need {}. {} proves to them that this service continues the old one.",
            rescued.deployed.descriptor_file.display(),
            statement.display()
        ),
    };
    let left =
        rescued.left.iter().map(|left| format!("\n{} still has {}: remove that.", left.place, left.what));
    let left = left.collect::<Vec<_>>().concat();
    fitted(&format!(
        "\n{name} is up again.\n{key}\nThe previous files and the report are in {}. Never start these replicas \
         again. The files have data and keys, and stay until you delete them.{left}",
        rescued.aside.display()
    ))
}
