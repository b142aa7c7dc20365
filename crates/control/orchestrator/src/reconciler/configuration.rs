//! Sends replicas the values that they need not agree on: clients, local settings, threads and addresses.

use std::collections::BTreeSet;

use smr_machines::machine::Request;
use smr_node::operator::Client;
use smr_node::threads;
use smr_pack::confinement::Limits;
use smr_records::blueprint::is_away;
use smr_records::error::{DeployError, NotConfigured};
use smr_records::local::local;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_wire::ReplicaId;

use super::administrator::Administrator;
use super::start::{command_threads, cores_here};
use crate::inventory::collection::{ASK_TIMEOUT, ask_all, running};

impl Administrator<'_> {
    /// Returns the running replicas that may still follow earlier values. One that is not `unconfigured` has
    /// read them at its start, so it need not answer.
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
            client.addresses(addresses).await.map(|()| true)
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
                Err(error) if record.unconfigured.contains(&replica) => {
                    record.unconfigured.insert(replica);
                    not_configured.push(NotConfigured { replica, why: error.to_string() });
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
