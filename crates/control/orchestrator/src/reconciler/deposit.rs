//! Stores a copy of the record at the agents.

use futures_util::future::join_all;
use smr_machines::machine::Request;
use smr_machines::machine::deposit::digest;
use smr_machines::{Handle, Provider};
use smr_node::clock;
use smr_records::deposit::Deposit;
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::revision::{Behind, Revision};
use smr_records::service::{ServiceDir, ServiceError};

use crate::inventory::deposits::quorum;

/// Fails unless `needed` agents of members have the deposit afterwards.
pub(crate) async fn deposit(
    service: &ServiceDir,
    provider: &dyn Provider,
    record: &Record,
    deposit: &Deposit,
    needed: usize,
) -> Result<(), DeployError> {
    let key = service.administrator_seed()?;
    let read = async |handle: &Handle| -> Result<_, DeployError> {
        let text = provider.deposited(handle).await?;
        let held = text.as_ref().map(|text| Deposit::open(text, &key)).transpose()?.flatten();
        let held = held.filter(|held| held.record.service == record.service);
        Ok((held.and_then(|held| held.record.revision), text.as_deref().map(digest)))
    };
    let agents = record.replica_ids().zip(&record.replicas).filter(|(_, kept)| kept.handle.is_agent());
    let held = join_all(agents.clone().map(|(_, kept)| read(&kept.handle))).await;
    let own = deposit.revision();
    let has_it = held.iter().flatten().filter(|(revision, _)| revision.as_ref() == own).count();
    let is_chosen = has_it >= quorum(record.agents().count(), record);
    let text = deposit.seal(&key)?;
    let write = async |handle: &Handle, held: Result<_, DeployError>| {
        let (revision, instead_of): (Option<Revision>, _) = held?;
        if let Some(later) = revision.as_ref().filter(|revision| revision.supersedes(own, is_chosen)) {
            let (name, by) = (record.blueprint.name.clone(), Some(later.machine.clone()));
            return Err(ServiceError::from(Behind { name, by, has_agents: true }).into());
        }
        if revision.as_ref() != own {
            provider.request(handle, Request::Deposit { text: text.clone(), instead_of }).await?;
        }
        Ok::<_, DeployError>(())
    };
    let written = join_all(agents.clone().zip(held).map(|((_, kept), held)| write(&kept.handle, held))).await;
    let (mut stored, mut why) = (0, None);
    for ((replica, _), written) in agents.zip(written) {
        match written {
            Ok(()) => stored += usize::from(replica.0 < record.blueprint.replicas),
            Err(behind @ DeployError::Service(ServiceError::Behind(_))) => return Err(behind),
            Err(error) => why = Some(error.to_string()),
        }
    }
    if stored < needed { Err(DeployError::NotDeposited { stored, needed, why }) } else { Ok(()) }
}

/// Gives the record its next revision, so that a supervisor with a copy of it on another machine stands down.
pub(crate) async fn supersede(
    service: &ServiceDir,
    provider: &dyn Provider,
    record: &mut Record,
) -> Result<(), DeployError> {
    let Some(genesis) = service.genesis().filter(|_| record.revision.is_some()) else { return Ok(()) };
    record.revision = Some(Revision::after(record.revision.as_ref(), true, &service.machine(), clock()));
    service.keep(record)?;
    let (runs, last_order) = (Programs::of(service).runs()?, service.last_order());
    let copy = Deposit { record: record.clone(), genesis: genesis.bytes().to_vec(), runs, last_order };
    deposit(service, provider, record, &copy, 0).await
}
