//! Gives the administrator of a running service another key, for example after a theft.
//!
//! ```text
//!   admin.key.next is made --> agents at other places obey both keys
//!     --> the present key signs the order, and the next configuration names the new one
//!     --> more than f replicas obey it: it takes the place of admin.key, and agents obey it alone
//! ```
//!
//! The same command goes on after an interruption, with the same new key. If the replicas obey that already,
//! `up` completes the change, too.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use smr_crypto::{IdentityKey, PublicKey};
use smr_node::administrator;
use smr_node::operator::{Client, Order};
use smr_plan::ServiceName;
use smr_replica::NewAdministrator;
use smr_transport::tls::ChannelKey;
use tokio::time::{Instant, sleep};

use crate::apply::{locked, running_record};
use crate::error::DeployError;
use crate::given_up;
use crate::look::{ASK_PATIENCE, ask_all_as, look};
use crate::provider::Provider;
use crate::record::Record;
use crate::reports::Reports;
use crate::service::ServiceDir;

const PATIENCE: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(100);

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Rekeyed {
    pub name: ServiceName,
    /// The administrator's public key of now.
    pub administrator: PublicKey,
}

/// Has the replicas, and the agents at other places, obey a new key of the administrator. The old one is
/// deleted.
///
/// # Errors
/// The service does not run, an agent is out of reach, or the replicas have not followed in time.
pub async fn rekey(service: &ServiceDir, provider: &dyn Provider) -> Result<Rekeyed, DeployError> {
    let (began, name) = (Instant::now(), service.name().clone());
    let _lock = locked(service).await?;
    let record = running_record(service)?;
    let (signer, id) = service.signer(&record)?;
    if complete(service, &record, provider).await? {
        let administrator = IdentityKey::from_seed(&*service.administrator_seed()?).public();
        return Ok(Rekeyed { name, administrator });
    }
    let seed = service.next_administrator()?;
    let next = IdentityKey::from_seed(&seed);
    let present = Arc::new(service.administrator()?);
    for handle in record.replicas.iter().map(|kept| &kept.handle) {
        // The last one signs the files of supervisors.
        provider.obey(handle, &present, &[next.public(), present.public()]).await?;
    }
    while !complete(service, &record, provider).await? {
        let status = |mut client: Client| async move { client.status().await };
        let all = |_| true;
        if began.elapsed() > PATIENCE {
            return Err(DeployError::OldKey { name, after: PATIENCE });
        }
        given_up::at_most(
            record.blueprint.faults.into(),
            &look(service, &record, provider, ASK_PATIENCE).await?,
        )?;
        let before = ask_all_as(present.clone(), &record, ASK_PATIENCE, all, status).await;
        let statuses = before.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        if let Some(number) =
            Reports::new(statuses, record.blueprint.faults).reached(|status| status.configuration)
        {
            let order = Box::new(NewAdministrator::sign(&signer, &next, id, number));
            let send =
                move |mut client: Client| async move { client.order(Order::Administrator(order)).await };
            ask_all_as(present.clone(), &record, ASK_PATIENCE, all, send).await;
        }
        sleep(POLL).await;
    }
    Ok(Rekeyed { name, administrator: next.public() })
}

/// Gives the next key the place of `admin.key`, if there is one and more than f replicas obey it. Returns
/// whether it did. The caller holds the lock of the service.
pub(crate) async fn complete(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<bool, DeployError> {
    let Some(seed) = service.begun_administrator()? else { return Ok(false) };
    let next = Arc::new(ChannelKey::from_seed(&seed));
    let status = |mut client: Client| async move { client.status().await };
    let answers = ask_all_as(next.clone(), record, ASK_PATIENCE, |_| true, status).await;
    let obey = answers.iter().filter(|(_, answer)| answer.is_ok()).count();
    if obey <= record.blueprint.faults.into() {
        return Ok(false);
    }
    // First, so that a repeated command finds out whether an agent still obeys the old key.
    for handle in record.replicas.iter().map(|kept| &kept.handle) {
        provider.obey(handle, &next, &[next.public()]).await?;
    }
    administrator::write(&service.path(), &next.public())?;
    service.succeed_administrator(&seed)?;
    Ok(true)
}
