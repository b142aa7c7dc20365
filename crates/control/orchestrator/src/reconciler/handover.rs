//! Starts, pairs and erases the second replica of a planned replacement.

use smr_machines::machine::Request;
use smr_machines::process::unstarted_in;
use smr_machines::{Handle, ProviderError, Remains, Spot, kubernetes};
use smr_node::operator::Client;
use smr_records::endpoints::spot;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record::handover::Successor;
use smr_records::record_store::RecordStore;
use smr_replica::{Order, Pairing, Reconfiguration};
use smr_wire::ReplicaId;

use super::administrator::Administrator;
use crate::inventory::collection::{ASK_TIMEOUT, ask_all};
use crate::planner::step::PartnerAction;

impl Administrator<'_> {
    pub(super) async fn act_on_partner(
        &mut self,
        record: &mut Record,
        replica: ReplicaId,
        action: &PartnerAction,
    ) -> Result<(), DeployError> {
        match action {
            PartnerAction::Create(successor) => self.create_successor(record, replica, *successor).await,
            PartnerAction::Start => {
                let handle = self.start_again(&record.swapped(), replica, None).await?;
                record.partner_started(handle.clone());
                self.keep_started(record, handle).await
            }
            PartnerAction::Pair(pairing, order) => {
                self.pair(record, replica, order.as_deref(), pairing).await
            }
            PartnerAction::Erase => self.erase_partner(record, replica).await,
        }
    }

    /// The record names the successor before it starts, so that an interrupted start leaves nothing behind.
    async fn create_successor(
        &mut self,
        record: &mut Record,
        replica: ReplicaId,
        mut successor: Successor,
    ) -> Result<(), DeployError> {
        let placed = self.check_create(record, replica).await?;
        let (leaver, spot) = (&record.replicas[replica.index()], spot(&placed, replica.index(), None));
        // Two places may spell one machine differently. The new agent would take the leaver's name there.
        if let Some(spot) = spot.as_ref().filter(|_| leaver.handle.is_agent() && !leaver.is_interim())
            && successor == Successor::Final
            && self.provider.earlier_files(spot, self.service.first_administrator()?).await?.is_some()
        {
            successor = Successor::Interim;
        }
        let (spot, dir) = match successor {
            Successor::Final => (spot, self.service.replica(replica.index())),
            Successor::Interim => (
                spot.map(|spot| Spot { is_interim: true, port: None, ..spot }),
                self.service.interim(replica.index()),
            ),
        };
        let is_beside = leaver.is_interim() || successor == Successor::Interim;
        let unstarted = spot.as_ref().map_or_else(|| unstarted_in(dir.clone()), Spot::unfinished);
        record.begin_handover(replica, unstarted, successor);
        self.service.keep(record)?;
        let stays_in_cluster = spot.as_ref().is_some_and(|spot| {
            spot.place.cluster().is_some() && record.blueprint.place_of(replica.index()) == Some(&spot.place)
        });
        match self.start_new(&placed, replica, successor, spot).await {
            Ok(handle) => {
                record.partner_started(handle.clone());
                self.keep_started(record, handle).await
            }
            Err(DeployError::Provider(error))
                if stays_in_cluster && kubernetes::lacks_room(&error)
                    || is_beside && matches!(error, ProviderError::NoPorts { .. }) =>
            {
                record.change.iter_mut().for_each(|it| it.crowded.extend([(replica, error.to_string())]));
                Ok(self.service.keep(record)?)
            }
            Err(error) => Err(error),
        }
    }

    /// A replica that misses the pairing reports that, and gets it in a later round.
    async fn pair(
        &self,
        record: &Record,
        replica: ReplicaId,
        order: Option<&Reconfiguration>,
        pairing: &Pairing,
    ) -> Result<(), DeployError> {
        let swapped = record.swapped();
        let successor = &swapped.replicas[replica.index()].handle;
        if let Some(order) = order
            && !self.provider.look(successor).await?.has_genesis
        {
            self.provider.request(successor, Request::Begin(Box::new(self.joining(record, order)?))).await?;
        }
        // Only the successor gets the order. The leaver would offer it to the log too early.
        for (record, order) in [(record, None), (&swapped, order.cloned().map(Order::from))] {
            let pairing = pairing.clone();
            let pair = move |mut client: Client| async move {
                if let Some(order) = order {
                    client.submit(order).await?;
                }
                client.pair(pairing).await
            };
            ask_all(self.service, record, ASK_TIMEOUT, |other| other == replica, pair).await?;
        }
        Ok(())
    }

    async fn erase_partner(&self, record: &mut Record, replica: ReplicaId) -> Result<(), DeployError> {
        let Some(partner) = record.handover.as_ref().map(|it| it.partner.clone()) else { return Ok(()) };
        let index = replica.index();
        match &partner.handle {
            // It has neither data nor a share, so a place that does not answer must not hold up the change.
            Handle::Agent(away) if away.is_unfinished() => {
                let _ = self.provider.clear(&partner.handle, Remains::Nothing).await;
            }
            handle => self.stop_for_good(record, handle).await?,
        }
        match &partner.handle {
            Handle::Agent(away) => {
                // If the cluster does not answer, its budget only stays strict.
                let _ = self.write_budgets(&record.blueprint, record.replicas.len(), [&away.place]).await;
            }
            handle if record.replicas[index].handle.is_agent() => {
                self.service.put_replica_aside(index, handle)?;
            }
            Handle::Process { .. } if partner.is_interim() => self.service.erase_interim(index)?,
            Handle::Process { .. } => self.service.erase_beside_interim(index)?,
        }
        record.handover = None;
        Ok(self.service.keep(record)?)
    }
}
