//! The provider's routes for the services of all customers.

use smr_admin::Request;
use smr_admin::operations::upgrade::Upgrade;
use smr_node::monitoring::Exposition;
use smr_offer_state::commands::{
    Find, FindOperation, FleetPage, ListFleet, ListGatewayZones, ListPlaces, Submit, are_moves_held,
};
use smr_offer_state::{Name, Operation, Reason, Work};

use super::accounts::room_of;
use super::call::Call;
use super::reply::Json;
use crate::documents::Error;
use crate::fleet::{Fleet, OfService};
use crate::sweep::is_ledger_current;

/// The role `view` is enough, so that a monitor needs no token that can change anything.
pub(super) async fn get_fleet(call: Call, (): ()) -> Result<Json<Fleet>, Error> {
    if call.customer() != Name::provider() {
        return Err(Reason::Forbidden.because("this needs a token of the customer `provider`").into());
    }
    let FleetPage { now_ms, servers, backed_up_ms, unsaved_since_ms, mut services, mut next } =
        call.ask(ListFleet(0)).await?;
    while let Some(from) = next {
        let page = call.ask(ListFleet(from)).await?;
        services.extend(page.services);
        next = page.next;
    }
    let places = call.ask(ListPlaces { except: None }).await?;
    let (moves_held, places) = (are_moves_held(&places), places.into_iter().map(room_of).collect());
    let gateway_zones = match call.server.domain {
        Some(_) if is_ledger_current(&call.server).await? => Some(call.ask(ListGatewayZones).await?),
        Some(_) => Some(Vec::new()),
        None => None,
    };
    let fleet = Fleet {
        now_ms,
        servers,
        backed_up_ms,
        unsaved_since_ms,
        moves_held,
        gateway_zones,
        places,
        services,
        alerts: Vec::new(),
    };
    Ok(Json(fleet.with_alerts()))
}

pub(super) async fn get_metrics(call: Call, (): ()) -> Result<Exposition, Error> {
    Ok(get_fleet(call, ()).await?.0.metrics())
}

/// A repeat gets the upgrade that is under way. A later one finds the service up to date.
pub(super) async fn upgrade_for_customer(
    call: Call,
    Json(OfService { service: name }): Json<OfService>,
) -> Result<Json<Operation>, Error> {
    let customer: Name = call.subject()?;
    let service = call.ask(Find { customer: customer.clone(), name: name.clone() }).await?;
    let service =
        service.ok_or_else(|| Reason::NotFound.because(format!("{customer} has no service {name}")))?;
    // The ledger of each release takes this work for itself.
    let work = if service.is_ledger() { Work::Start } else { Upgrade {}.work() };
    if let Some(open) = service.open.filter(|open| open.work == work) {
        return call.ask(FindOperation { customer, id: open.operation }).await.map(Json);
    }
    let submit = Submit { service: name, version: Some(service.version), work, plan: None };
    let operation = call.server.ledger.act(customer, submit).await?;
    call.server.news.notify_one();
    Ok(Json(operation))
}
