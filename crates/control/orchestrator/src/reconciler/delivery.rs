//! Sends the files of a restored or rescued service to its places.

use futures_util::future::try_join_all;
use smr_machines::machine::Request;
use smr_machines::{Handle, Remains, Spot, Transfer};
use smr_node::initial_state;
use smr_pack::Scratch;
use smr_plan::{Place, PlaceKind};
use smr_records::endpoints::spot;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::remove_tree;
use smr_wire::ReplicaId;

use super::administrator::Administrator;

impl Administrator<'_> {
    /// Moves the directory of a replica to its place, if it still waits on this machine. The record names the
    /// agent before the replica starts, so a store that has voted is never replaced by this one again.
    pub(super) async fn deliver(&self, record: &mut Record, replica: ReplicaId) -> Result<(), DeployError> {
        let Some(spot) = undelivered(record, replica.index()) else { return Ok(()) };
        let (provider, dir) = (self.provider, self.service.replica(replica.index()));
        // An interrupted delivery may have left something there. After a rescue, the old replica has.
        provider.clear(&spot.unfinished(), Remains::Nothing).await?;
        self.budget_for(record, replica.index()).await?;
        let handle = provider.enrol(&spot).await?;
        let sent = async {
            provider.transfer(&handle, Transfer::Put { from: &dir }).await?;
            provider.request(&handle, Request::Adopt).await
        };
        if let Err(error) = sent.await {
            // The reason matters more than what may be left.
            let _ = provider.clear(&handle, Remains::Nothing).await;
            return Err(error.into());
        }
        let mut delivered = record.clone();
        delivered.replicas[replica.index()].handle = handle;
        self.service.keep(&delivered)?;
        *record = delivered;
        Ok(remove_tree(&dir)?)
    }

    /// Sends the state with which a new service begins to all agents at once.
    pub(super) async fn deliver_initial_state(&self, record: &Record) -> Result<(), DeployError> {
        let agents: Vec<Handle> = record.handles().into_iter().filter(Handle::is_agent).collect();
        let Some(state) = self.options.initial.as_ref().filter(|_| !agents.is_empty()) else { return Ok(()) };
        let dir = Scratch::create(self.service.path().join("initial"))?;
        initial_state::write(dir.path(), state)?;
        let send = |agent| self.provider.transfer(agent, Transfer::Put { from: dir.path() });
        Ok(try_join_all(agents.iter().map(send)).await.map(drop)?)
    }
}

/// The place of a replica that has never run there, because its directory was made on this machine.
fn undelivered(record: &Record, replica: usize) -> Option<Spot> {
    spot(record, replica, None).filter(|_| record.replicas[replica].handle.is_unstarted())
}

/// The agents that a killed or interrupted command may have started, and the record does not name.
pub(crate) fn unrecorded(record: &Record) -> Vec<Handle> {
    let next = spot(record, record.replicas.len(), None).filter(|_| record.descriptor.is_none());
    let undelivered = (0..record.replicas.len()).filter_map(|replica| undelivered(record, replica));
    let further = record.change.iter().flat_map(|change| &change.unrecorded);
    let further = further.filter_map(|(replica, place)| unrecorded_at(record, *replica, place.as_ref()));
    undelivered.chain(next).map(|spot| spot.unfinished()).chain(further).collect()
}

/// The agent that a change may have started at `place` for a further replica. This machine needs none.
pub(super) fn unrecorded_at(record: &Record, replica: ReplicaId, place: Option<&Place>) -> Option<Handle> {
    let place = place.filter(|place| place.kind != PlaceKind::Here)?.clone();
    let service = record.blueprint.name.clone();
    Some(Spot { place, service, replica, is_interim: false, before: None, port: None }.unfinished())
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{at_places, blueprint};
    use smr_records::change::Change;

    use super::*;

    #[test]
    fn the_further_replica_of_an_interrupted_change_is_unrecorded() {
        let mut record = Record::new(blueprint("kv", 1));
        let mut change = Change::to(at_places(blueprint("kv", 1), "a"));
        let place = change.blueprint.places[0].clone();
        change.unrecorded = [(ReplicaId::at(4), Some(place.clone())), (ReplicaId::at(5), None)].into();
        record.change = Some(change);
        assert_eq!(unrecorded(&record), [unrecorded_at(&record, ReplicaId::at(4), Some(&place)).unwrap()]);
    }
}
