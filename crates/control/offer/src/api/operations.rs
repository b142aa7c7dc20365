//! The routes that open an operation on a service, and those that show operations.

use smr_admin::operations::replace::REPLICAS_MAX;
use smr_offer_state::commands::{Cancel, ListOperations, ListPlaces};
use smr_offer_state::{Operation, Rescue, Role, Work};

use super::call::Call;
use super::input::{Query, within};
use super::reach::unless_gone;
use super::reply::{Accepted, Json};
use crate::documents::{Error, OfCustomer, Restore, TakeDown};
use crate::planning;

pub(super) async fn start(call: Call, (): ()) -> Result<Accepted, Error> {
    submit(&call, Work::Start).await
}

pub(super) async fn stop(
    call: Call,
    Query(TakeDown { abandon }): Query<TakeDown>,
) -> Result<Accepted, Error> {
    submit(&call, Work::Stop { abandons: abandon }).await
}

pub(super) async fn remove(
    call: Call,
    Query(TakeDown { abandon }): Query<TakeDown>,
) -> Result<Accepted, Error> {
    submit(&call, Work::Remove { abandons: abandon }).await
}

/// It is no parameter of [`remove`], because a server that is not upgraded yet would ignore that, and erase.
pub(super) async fn back_up_and_remove(
    call: Call,
    Query(TakeDown { abandon }): Query<TakeDown>,
) -> Result<Accepted, Error> {
    submit(&call, Work::AfterBackup(Box::new(Work::Remove { abandons: abandon }))).await
}

pub(super) async fn back_up(call: Call, (): ()) -> Result<Accepted, Error> {
    submit(&call, Work::Backup).await
}

pub(super) async fn back_up_briefly(call: Call, (): ()) -> Result<Accepted, Error> {
    submit(&call, Work::BriefBackup).await
}

pub(super) async fn restore(call: Call, Json(Restore { backup }): Json<Restore>) -> Result<Accepted, Error> {
    let call = &call;
    call.submit(|_| async move {
        let stored = call.backup(backup).await?;
        let (old, places) =
            (call.server.key.open(&stored.blueprint)?, call.ask(ListPlaces { except: None }).await?);
        let plan = call
            .server
            .plan_again(&stored.spec, move |wanted| planning::copied(wanted, &old, &places))
            .await?;
        Ok((Work::Restore(stored.backup.sha256), Some(plan)))
    })
    .await
}

/// A service with replicas at dead or drained places continues at others.
pub(super) async fn rescue(call: Call, Json(rescue): Json<Rescue>) -> Result<Accepted, Error> {
    within("the length of without", Some(rescue.without.len() as u64), &(0..=REPLICAS_MAX as u64))?;
    let call = &call;
    call.submit(|service| async move {
        let service = service.ok_or_else(|| call.no_service())?;
        let places = call.ask(ListPlaces { except: Some(service.id) }).await?;
        let must_move =
            places.iter().any(|it| it.place.is_vacated() && service.reserved().at(&it.name).replicas > 0);
        let plan = match call.server.files_of(&service)?.filter(|_| must_move) {
            Some(files) => Some(call.server.plan_move(&service, files.record.blueprint, places).await?),
            None => None,
        };
        Ok((Work::Rescue(rescue), plan))
    })
    .await
}

pub(super) async fn list_operations(call: Call, (): ()) -> Result<Json<Vec<Operation>>, Error> {
    Ok(Json(call.reached(call.ask(ListOperations { customer: call.customer() }).await?, |it| &it.service)))
}

pub(super) async fn get_operation(
    call: Call,
    Query(of): Query<OfCustomer>,
) -> Result<Json<Operation>, Error> {
    let other = of.customer.filter(|_| call.token.role == Role::Provider);
    call.operation_of(other.unwrap_or(call.customer())).await.map(Json)
}

pub(super) async fn cancel(call: Call, (): ()) -> Result<(), Error> {
    unless_gone(call.operation_of(call.customer()).await)?;
    call.act(Cancel(call.subject()?)).await?;
    call.server.news.notify_one();
    Ok(())
}

pub(super) async fn submit(call: &Call, work: Work) -> Result<Accepted, Error> {
    call.submit(|service| async { Ok(service.map(|_| (work, None)).ok_or_else(|| call.no_service())?) }).await
}
