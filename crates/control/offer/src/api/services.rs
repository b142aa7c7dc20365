//! The routes that show a service as the ledger has it.

use smr_offer_state::commands::{ListServices, Summary};
use smr_offer_state::{Reason, Status};
use smr_orchestrator::problem::Watch;

use super::backend::Opened;
use super::call::Call;
use super::input::Query;
use super::replicas::look;
use super::reply::{Json, Versioned};
use crate::check::{LEADER_RISKS, add_risks};
use crate::documents::{Descriptor, Details, DetailsQuery, Error};
use crate::sites;

pub(super) async fn list_services(call: Call, (): ()) -> Result<Json<Vec<Summary>>, Error> {
    Ok(Json(call.reached(call.ask(ListServices { customer: call.customer() }).await?, |it| &it.name)))
}

pub(super) async fn get_service(
    call: Call,
    Query(query): Query<DetailsQuery>,
) -> Result<Versioned<Details>, Error> {
    let (mut service, mut verbs, mut consumers) = (call.service().await?, Vec::new(), Vec::new());
    if query.now
        && let Some(opened) = Opened::of(&call.server, service.clone())?
    {
        let mut status;
        (status, verbs, consumers) = look(&opened, Watch::Kept).await?;
        let reported = service.status.iter().flat_map(|status| &status.risks);
        add_risks(&mut status, reported.filter(|risk| LEADER_RISKS.contains(&&*risk.kind)).cloned());
        let obstacle = service.status.and_then(|status| status.obstacle);
        service.status = Some(Status { obstacle, ..status });
    }
    if service.is_ledger()
        && let Some(risk) = crate::growth::risk(&call.server, &service).await?
        && let Some(status) = &mut service.status
    {
        status.risks.push(risk);
    }
    let site = sites::of(&call.server, &service)?;
    let details = Details {
        url: sites::url(&call.server, site.as_ref()),
        archive: super::archives::current(&call).await?,
        sign_in: site.and_then(|site| site.sign_in),
        service: Summary::of(&service),
        hour: service.meter.hour.intervals(),
        releases: service.stored.map(|stored| stored.releases).unwrap_or_default(),
        status: service.status,
        verbs,
        consumers,
    };
    Ok(Versioned(service.version, details))
}

pub(super) async fn get_descriptor(call: Call, (): ()) -> Result<Json<Descriptor>, Error> {
    let service = call.service().await?;
    let url = sites::url(&call.server, sites::of(&call.server, &service)?.as_ref());
    let mut document = service.stored.and_then(|stored| stored.descriptor).filter(|_| service.is_created);
    if let Some(endpoints) = document.as_mut().and_then(|it| it["endpoints"].as_array_mut()) {
        endpoints.extend(url.map(Into::into));
    }
    descriptor(document)
}

pub(super) fn descriptor(document: Option<serde_json::Value>) -> Result<Json<Descriptor>, Error> {
    let Some(serde_json::Value::Object(fields)) = document else {
        return Err(Reason::Conflict.because("the service has no key yet").into());
    };
    Ok(Json(Descriptor(fields)))
}
