//! The routes of archives. A customer names one only by its id in the ledger.

use smr_offer_state::commands::{ListArchives, ListPlaces};
use smr_offer_state::{Archive, Reason, State, Until, Work};

use super::call::Call;
use super::reply::{Accepted, Json};
use crate::archives::Origin;
use crate::documents::{Error, RestoreArchive};
use crate::planning;
use crate::sweep::is_ledger_current;

pub(super) async fn list_archives(call: Call, (): ()) -> Result<Json<Vec<Archive>>, Error> {
    Ok(Json(call.reached(all(&call).await?, |it| &it.service)))
}

/// That of the service of the path.
pub(super) async fn current(call: &Call) -> Result<Option<Archive>, Error> {
    Ok(all(call).await?.into_iter().find(|it| it.service.as_str() == call.subject && it.expires_ms.is_none()))
}

pub(super) async fn restore_archive(
    call: Call,
    Json(RestoreArchive { archive: id, until }): Json<RestoreArchive>,
) -> Result<Accepted, Error> {
    let call = &call;
    call.submit(|service| async move {
        if !is_ledger_current(&call.server).await? {
            return Err(Reason::NotFound.because(format!("there is no archive {id}")).into());
        }
        let Origin { archive, spec, files } = Origin::find(&call.server, call.customer(), id).await?;
        call.check_reach(&archive.name)?;
        let places = call.ask(ListPlaces { except: service.as_ref().map(|it| it.id) }).await?;
        let (old, is_latest) = (files.record.blueprint, until == Until::End && archive.ended_ms.is_none());
        let work = match service {
            None => Work::RestoreArchive { archive: id, until },
            Some(own) if own.id == archive.service && own.state() == State::Stopped && is_latest => {
                Work::Recover { archive: id, stays_stopped: false }
            }
            Some(other) => {
                let taken = format!("there is a service {} already; restore under another name", other.name);
                return Err(Reason::Conflict.because(taken).into());
            }
        };
        let plan =
            call.server.plan_again(&spec, move |wanted| planning::copied(wanted, &old, &places)).await?;
        Ok((work, Some(plan)))
    })
    .await
}

async fn all(call: &Call) -> Result<Vec<Archive>, Error> {
    match is_ledger_current(&call.server).await? {
        true => call.ask(ListArchives(call.customer())).await,
        false => Ok(Vec::new()),
    }
}
