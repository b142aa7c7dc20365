//! The routes about customers, their audit logs, and the provider's places.

use std::path::Path;

use smr_offer_state::commands::{
    Account, Drain, ListAccounts, ListAudit, ListPlaces, PlaceUse, RemoveCustomer, SetCustomer,
};
use smr_offer_state::{AuditEntry, Reason, Terms};
use smr_pack::installation::Installer;
use smr_pack::upload;
use smr_plan::PlaceName;

use super::call::Call;
use super::input::Query;
use super::reply::Json;
use crate::documents::{AuditQuery, Draining, Error, Identity, PlaceRoom};
use crate::planning::definition;

pub(super) async fn get_account(call: Call, (): ()) -> Result<Json<Identity>, Error> {
    let account = call.ask(ListAccounts { customer: Some(call.customer()) }).await?.pop();
    let customer = account.ok_or_else(|| Reason::Unauthenticated.because("the customer was removed"))?;
    let names = |is_listed: &dyn Fn(&Path) -> bool| {
        let listed = call.server.interpreters.iter().filter(|it| is_listed(Path::new(it)));
        listed.map(|it| upload::name_of(it).to_owned()).collect()
    };
    Ok(Json(Identity {
        trial_key: call.server.key.trial_client(&customer.name).public().to_string(),
        owner_key: Some(call.server.key.owner_client(&customer.name).public().to_string()),
        interpreters: names(&|_| true),
        with_packages: names(&upload::has_packages),
        with_index: names(&|it| Installer::of(it).and_then(|it| call.server.packages.index(it)).is_some()),
        customer: Some(customer),
        token: call.token,
    }))
}

pub(super) async fn get_audit(
    call: Call,
    Query(query): Query<AuditQuery>,
) -> Result<Json<Vec<AuditEntry>>, Error> {
    let customer = query.customer.unwrap_or(call.customer());
    call.ask(ListAudit { caller: call.caller(), customer, before: query.before }).await.map(Json)
}

pub(super) async fn list_customers(call: Call, (): ()) -> Result<Json<Vec<Account>>, Error> {
    call.ask(ListAccounts { customer: None }).await.map(Json)
}

pub(super) async fn set_customer(call: Call, Json(terms): Json<Terms>) -> Result<Json<Terms>, Error> {
    call.act(SetCustomer(call.subject()?, terms)).await.map(Json)
}

pub(super) async fn remove_customer(call: Call, (): ()) -> Result<(), Error> {
    call.act(RemoveCustomer(call.subject()?)).await
}

pub(super) async fn list_places(call: Call, (): ()) -> Result<Json<Vec<PlaceRoom>>, Error> {
    Ok(Json(call.ask(ListPlaces { except: None }).await?.into_iter().map(room_of).collect()))
}

pub(super) fn room_of(place: PlaceUse) -> PlaceRoom {
    PlaceRoom {
        zone: definition(&place).map(|place| place.zone.to_string()).unwrap_or_default(),
        name: place.name,
        capacity: place.place.capacity,
        reserved: place.taken,
        drained: place.place.is_drained,
        health: place.place.condition.health,
        health_since_ms: place.place.health_since_ms,
        trouble: place.place.condition.trouble,
        held: place.place.condition.is_held,
        obstacles: place.obstacles,
    }
}

pub(super) async fn drain_place(call: Call, Json(Draining { drained }): Json<Draining>) -> Result<(), Error> {
    let place =
        PlaceName::new(&call.subject).map_err(|_| Reason::NotFound.because("there is no such place"))?;
    call.act(Drain { place: place.to_string(), is_drained: drained }).await
}
