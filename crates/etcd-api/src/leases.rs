//! The methods of leases. Only a revocation fails for a lease that does not exist.

use smr_etcd_store::{Command, Leased, Page, Refusal, Terms};
use smr_proto::etcd::{
    LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use tonic::Status;

use crate::failure;
use crate::store::{Answer, Store};

pub(crate) async fn grant(store: &Store, request: LeaseGrantRequest) -> Result<LeaseResponse, Status> {
    let terms = Terms { id: request.id, ttl_s: request.ttl, margin_ms: store.margin_ms() };
    let (Terms { id, ttl_s, .. }, revision) = store.call(Command::Grant(terms)).await?;
    Ok(LeaseResponse { header: store.header(revision), id, ttl: ttl_s })
}

pub(crate) async fn keep_alive(store: &Store, LeaseId { id }: LeaseId) -> Result<LeaseResponse, Status> {
    let (terms, revision) =
        found::<Terms>(store.ask(Command::Renew { id, margin_ms: store.margin_ms() }).await?)?;
    Ok(LeaseResponse { header: store.header(revision), id, ttl: terms.map_or(0, |terms| terms.ttl_s) })
}

pub(crate) async fn time_to_live(
    store: &Store,
    LeaseTimeToLiveRequest { id, keys: lists_keys }: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Status> {
    let mut keys: Vec<Vec<u8>> = Vec::new();
    loop {
        let keys_from =
            lists_keys.then(|| keys.last().map(|last| [last, &[0][..]].concat()).unwrap_or_default());
        let (leased, revision) = found(store.ask(Command::Lease { id, keys_from }).await?)?;
        let absent =
            LeaseTimeToLiveResponse { header: store.header(revision), id, ttl: -1, ..Default::default() };
        let Some(Leased { ttl_s, left_s, keys: page }) = leased else { return Ok(absent) };
        keys.extend(page.items);
        if !page.is_cut {
            return Ok(LeaseTimeToLiveResponse { ttl: left_s, granted_ttl: ttl_s, keys, ..absent });
        }
    }
}

pub(crate) async fn list(store: &Store) -> Result<LeaseLeasesResponse, Status> {
    let mut leases: Vec<LeaseId> = Vec::new();
    loop {
        let from = leases.last().map_or(i64::MIN, |last| last.id + 1);
        let (Page { items, is_cut }, revision) = store.call(Command::Leases { from }).await?;
        leases.extend(items.into_iter().map(|id| LeaseId { id }));
        if !is_cut {
            return Ok(LeaseLeasesResponse { header: store.header(revision), leases });
        }
    }
}

fn found<T>(Answer { revision, result, .. }: Answer<T>) -> Result<(Option<T>, i64), Status> {
    match result {
        Err(Refusal::LeaseNotFound) => Ok((None, revision)),
        other => Ok((Some(other.map_err(failure::refused)?), revision)),
    }
}
