//! Sends replicas the values that they need not agree on: clients, local settings, threads and addresses.

use std::collections::BTreeSet;

use smr_node::operator::{Client, OperatorError};
use smr_node::threads;
use smr_pack::confinement::Limits;
use smr_plan::{Application, Blueprint};
use smr_wire::ReplicaId;

use super::administrator::Administrator;
use super::start::{command_threads, cores_here};
use crate::inventory::collection::{ASK_TIMEOUT, ask_all, running};
use crate::provider::machine::Request;
use crate::state::blueprint::{is_away, is_on_disk};
use crate::state::error::{DeployError, NotConfigured};
use crate::state::local::local;
use crate::state::record::Record;
use crate::state::record_store::RecordStore;

impl Administrator<'_> {
    /// Returns the running replicas that may still follow earlier values. One that is not `unconfigured` has
    /// read them at its start, so it need not answer; but its program may be too old to know them.
    pub(super) async fn configure(
        &self,
        record: &mut Record,
        replicas: &BTreeSet<ReplicaId>,
    ) -> Result<Vec<NotConfigured>, DeployError> {
        let (before, asked) = (record.clone(), replicas & &running(self.provider, record).await);
        for replica in asked.iter().filter(|replica| before.unconfigured.contains(replica)) {
            self.state_limits(record, *replica)?;
        }
        let (values, addresses) = (local(record), record.addresses());
        let send = move |mut client: Client| async move {
            client.adapt(values).await?;
            let Some(addresses) = addresses else { return Ok(false) };
            match client.addresses(addresses).await {
                // Earlier releases read them in a file.
                Err(error) if error.is_unknown() => Ok(true),
                sent => sent.map(|()| true),
            }
        };
        let mut not_configured = Vec::new();
        for (replica, sent) in
            ask_all(self.service, record, ASK_TIMEOUT, |replica| asked.contains(&replica), send).await?
        {
            match sent {
                Ok(has_addresses) => {
                    record.unconfigured.remove(&replica);
                    record.lacks_addresses.retain(|other| *other != replica || !has_addresses);
                }
                Err(error) if error.is_unknown() || record.unconfigured.contains(&replica) => {
                    record.unconfigured.insert(replica);
                    not_configured.push(NotConfigured { replica, why: why(&error, &record.blueprint) });
                }
                Err(_) => {}
            }
        }
        // A replica that has exited meanwhile reads them at its next start. An agent may start it before that
        // with the earlier ones.
        let running = running(self.provider, record).await;
        record
            .unconfigured
            .retain(|replica| running.contains(replica) || is_away(&before.blueprint, *replica));
        not_configured.retain(|not_configured| record.unconfigured.contains(&not_configured.replica));
        self.keep_if_changed(&before, record);
        Ok(not_configured)
    }

    pub(super) async fn send_addresses(&self, record: &mut Record) -> Result<(), DeployError> {
        let Some(addresses) = record.addresses() else { return Ok(()) };
        let (before, running, request) =
            (record.clone(), running(self.provider, record).await, Request::Addresses(addresses.clone()));
        let send = move |mut client: Client| async move { client.addresses(addresses).await };
        let sent =
            ask_all(self.service, record, ASK_TIMEOUT, |replica| running.contains(&replica), send).await?;
        for (replica, kept) in before.replica_ids().zip(&before.replicas) {
            let has_them = sent.iter().any(|(other, sent)| *other == replica && sent.is_ok());
            // Its disk may be full, or its machine out of reach.
            if has_them || self.provider.request(&kept.handle, request.clone()).await.is_ok() {
                record.lacks_addresses.remove(&replica);
            } else {
                record.lacks_addresses.insert(replica);
            }
        }
        self.keep_if_changed(&before, record);
        Ok(())
    }

    /// Has a replica at a place of this machine follow the limits of that place without a restart.
    fn state_limits(&self, record: &Record, replica: ReplicaId) -> Result<(), DeployError> {
        let blueprint = &record.blueprint;
        let dir = self.service.dir_of(replica.index(), &record.replicas[replica.index()]);
        if let Some(place) =
            blueprint.place_of(replica.index()).filter(|_| !is_away(blueprint, replica) && dir.exists())
        {
            threads::state(&dir, command_threads(blueprint, Some(place), cores_here()))?;
            if blueprint.is_confined {
                Limits::of(place).write(&dir)?;
            }
        }
        Ok(())
    }

    /// After a failure, some replicas receive the same values again, which does no harm.
    fn keep_if_changed(&self, before: &Record, record: &Record) {
        if record != before {
            let _ = self.service.keep(record);
        }
    }
}

fn why(error: &OperatorError, blueprint: &Blueprint) -> String {
    if !error.is_unknown() {
        return error.to_string();
    }
    let help = match &blueprint.application {
        _ if !is_on_disk(blueprint) => {
            "A service in memory keeps its program until `smrcloud down`, which deletes its state"
        }
        Application::Builtin(_) | Application::Command(_) | Application::Image(_) => {
            "`smrcloud up` has it run this release"
        }
        Application::Program(_) => {
            "Build its program with this release, then `smrcloud up` has the service run it"
        }
    };
    let lacks = if error.to_string().contains("`settings`,") {
        "[settings] and keeps the service's own"
    } else {
        "[access] and lets in all clients"
    };
    format!("it runs an earlier release, which does not know {lacks}. {help}")
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_plan::Clients;

    use super::*;
    use crate::state::service::tests::blueprint;

    #[test]
    fn only_an_unknown_question_is_taken_for_an_earlier_release() {
        let listed = |seed| {
            let mut listed = blueprint("kv", 1);
            listed.clients = Some(Clients::Listed([PublicKey([seed; 32])].into()));
            listed
        };
        let why = |refused: &str, blueprint| why(&OperatorError::Refused(refused.to_owned()), &blueprint);
        let unknown = "unknown variant `access`, expected one of `status`, `service`";
        assert!(why(unknown, listed(1)).contains("until `smrcloud down`, which deletes its state"));
        let mut on_disk = listed(1);
        on_disk.durability = smr_plan::Durability::Disk;
        assert!(why(unknown, on_disk).contains("`smrcloud up` has it run this release"));
        let busy = "too many administrators are connected; try again later";
        assert!(why(busy, listed(1)).ends_with(busy));
    }
}
