//! Erases former replicas whose machines were out of reach when they left the service. Those of the
//! service before a restore or a rescue are only stopped.

use std::time::Duration;

use smr_machines::agent::AgentError;
use smr_machines::{Away, Handle, Provider, ProviderError, Remains, stop_all};
use smr_records::record::Record;

/// It never serves again, so it need not end in order.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Stops a former replica for good, erases it unless it is inherited, and removes it from the record, which
/// the caller stores.
pub(crate) async fn erase(
    record: &mut Record,
    away: &Away,
    provider: &dyn Provider,
) -> Result<(), ProviderError> {
    let handle = Handle::Agent(Box::new(away.clone()));
    let seen = provider.look(&handle).await?;
    // An agent that obeys an earlier key of the administrator proves its own key before it refuses.
    let refuses = seen.location.is_away()
        && matches!(
            provider.examine(&handle).await,
            Err(ProviderError::Agent { error: AgentError::Refused(_), .. })
        );
    // A place removes agents by name, and a member with this number has the same one. The description may
    // spell its machine differently.
    let namesake = record.replicas.get(away.replica.index());
    let is_identified = seen.process.is_some()
        || refuses
        || !seen.location.runs()
            && match namesake {
                Some(kept) => provider.look(&kept.handle).await?.process.is_some(),
                None => true,
            };
    if !is_identified {
        let why = "its agent does not answer".to_owned();
        return Err(ProviderError::Site { place: away.place.name.clone(), why });
    }
    // Otherwise its directory is gone, or belongs to another agent.
    if seen.process.is_some() || refuses || seen.has_genesis {
        // A replica also ends with its agent.
        if !refuses {
            stop_all(provider, std::slice::from_ref(&handle), STOP_TIMEOUT).await?;
        }
        provider.clear(&handle, if away.is_inherited() { Remains::Data } else { Remains::Nothing }).await?;
    }
    record.abandoned.retain(|other| other.agent != away.agent);
    Ok(())
}
