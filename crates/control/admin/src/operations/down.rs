//! Stops a service, or deletes it.

use std::time::Duration;

use smr_machines::{Ending, Left, Remains};
use smr_offer_state::Answer;
use smr_orchestrator::{Removed, remove};
use smr_records::options::Losses;
use smr_text::layout::fitted;
use smr_text::replicas::listed;

use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

/// The usual time limit for replicas to stop in order.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Down {
    pub remains: Remains,
    pub losses: Losses,
    pub timeout: Duration,
}

impl Down {
    /// It needs all machines on which the service could continue.
    pub const STOP: Down = Down { remains: Remains::Data, losses: Losses::Refused, timeout: STOP_TIMEOUT };

    pub const ERASE: Down = Down { remains: Remains::Nothing, ..Down::STOP };
}

impl Operation for Down {
    type Report = Removed;

    async fn perform(&self, service: &Service<'_>) -> Result<Removed, Error> {
        let (&Service { home, dir, provider, .. }, erases) = (service, self.remains == Remains::Nothing);
        Ok(Box::pin(remove(home, dir.name(), provider, self.timeout, erases, self.losses)).await?)
    }

    fn answer(&self, service: &Service<'_>, removed: &Removed) -> Answer {
        if service.customer.is_some() {
            return for_customer(service, removed);
        }
        let shortfall = unreached(removed).filter(|_| self.losses == Losses::Refused);
        Answer { shortfall, ..service.answer(removed, &words(removed)) }
    }
}

/// Only the provider can remove what stays on its machines.
fn for_customer(service: &Service<'_>, removed: &Removed) -> Answer {
    let warning = |Left { place, replica, .. }: &Left| {
        format!("the place {place} is out of reach, so replica {replica} stays there")
    };
    let (name, endings) = (removed.name.clone(), removed.endings.clone());
    let kept = removed.kept.as_ref().map(|_| "the offer".into());
    let own = Removed {
        name,
        endings,
        kept,
        left: Vec::new(),
        disks: Vec::new(),
        archive_lags: false,
        unrescued: None,
    };
    let answer = service.answer(&own, &words(&own));
    Answer { warnings: removed.left.iter().map(warning).collect(), text: fitted(&answer.text), ..answer }
}

/// The error, if replicas stay on machines that are out of reach.
#[must_use]
pub fn unreached(removed: &Removed) -> Option<String> {
    let replicas = listed(removed.left.iter().map(|left| &left.replica));
    let undone = if removed.kept.is_none() { "erased" } else { "stopped" };
    (!removed.left.is_empty())
        .then(|| format!("these replicas are out of reach, and were not {undone}: {replicas}"))
}

#[must_use]
pub fn words(removed: &Removed) -> String {
    let ended =
        removed.endings.iter().filter(|ending| matches!(ending, Ending::Asked | Ending::Forced)).count();
    let data = match &removed.kept {
        None => "their data is removed".to_owned(),
        Some(dir) => format!(
            "what it has on disk stays in {}. `smrcloud up` with its description continues it; `smrcloud down {} --erase` \
             removes it",
            dir.display(),
            removed.name
        ),
    };
    let left = removed.left.iter().map(|Left { replica, place, what }| {
        let then = match &removed.kept {
            None => "Remove it by hand",
            Some(_) => "Repeat this",
        };
        format!("\n{place} is out of reach, so {what} of replica {replica} stays. {then} once the machine is back.")
    });
    let disks = removed.disks.iter().map(|disk| {
        let (dir, replica) = (disk.dir.display(), disk.replica);
        format!("\n{dir} stays, with the keys and data of replica {replica}. Delete it yourself.")
    });
    let lag = removed.archive_lags.then(|| "\nThe archive may lack the last commands.".to_owned());
    let unrescued = removed.unrescued.iter().map(|dir| {
        let (dir, name) = (dir.display(), &removed.name);
        format!("\n{dir} stays, with the keys and data from before an interrupted rescue. `smrcloud rescue {name}` continues from it. Otherwise delete it yourself.")
    });
    let lost: String = left.chain(disks).chain(lag).chain(unrescued).collect();
    format!("{} is down: replicas ended: {ended}; {data}{lost}", removed.name)
}
