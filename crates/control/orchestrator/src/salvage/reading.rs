//! Reads the stores of the replicas, and checks every certificate in them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::evidence::{Evidence, Reader, batch};
use smr_consensus::record::Results;
use smr_consensus::verified::Rules;
use smr_consensus::{Batch, Group};
use smr_crypto::{Digest, Verifier};
use smr_node::identity::stored_identity;
use smr_node::survivor::Survivor;
use smr_node::{Public, members};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::witness::Witness;
use smr_replica::{Configuration, Genesis, Snapshot, Voters};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::judgement::{Remains, State};

/// Number of valid signatures to cache, because several replicas have the same certificates.
const SIGNATURES_REMEMBERED: usize = 1 << 14;

/// The stores of a service, with everything that is proven in them.
pub struct Stores {
    pub genesis: Genesis,
    /// That of each replica in the record.
    pub directories: Vec<PathBuf>,
    pub remains: BTreeMap<ReplicaId, Remains>,
    pub(crate) survivors: BTreeMap<ReplicaId, Survivor>,
    /// The group of each configuration that a certified state names.
    groups: BTreeMap<ConfigurationNumber, Group>,
}

impl Stores {
    /// Reads the stores of all replicas except those in `without`.
    pub fn read(
        service: &ServiceDir,
        record: &Record,
        directories: Vec<PathBuf>,
        genesis: Genesis,
        without: &BTreeSet<ReplicaId>,
    ) -> Stores {
        let first = Configuration::first(&genesis).group(genesis.service());
        let mut stores = Stores {
            groups: [(first.configuration, first)].into(),
            genesis,
            directories,
            remains: BTreeMap::new(),
            survivors: BTreeMap::new(),
        };
        let verifier = Verifier::new(SIGNATURES_REMEMBERED);
        let provers = provers(service, record, &stores.genesis);
        for (index, kept) in record.replicas.iter().enumerate() {
            let replica = ReplicaId::at(index);
            let dir = stores.directories[index].clone();
            let mut remains = Remains::default();
            if without.contains(&replica) {
                remains.damages.push("it was left out on demand".to_owned());
            } else if dir.exists() {
                remains = stores.read_replica(replica, &dir, kept.public.as_ref(), &provers, &verifier);
            } else {
                remains.damages.push("its directory is gone".to_owned());
            }
            stores.remains.insert(replica, remains);
        }
        stores.check_records(&verifier);
        stores
    }

    fn read_replica(
        &mut self,
        replica: ReplicaId,
        dir: &Path,
        public: Option<&Public>,
        provers: &[Voters],
        verifier: &Verifier,
    ) -> Remains {
        let has_keys = public.is_some_and(|public| stored_identity(dir) == Some(public.identity));
        let mut remains = Remains { has_keys, ..Remains::default() };
        if !has_keys {
            remains.damages.push("its keys are gone".to_owned());
        }
        match Survivor::read(dir, &self.genesis, replica) {
            Ok(survivor) => {
                remains.damages.extend(survivor.damages.iter().cloned());
                self.check_states(&survivor, provers, verifier, &mut remains);
                self.survivors.insert(replica, survivor);
            }
            Err(_) if !self.genesis.durable && smr_node::store::is_copy(dir).is_none() => {
                remains.damages.push("it had lost its memory, and has written no state".to_owned());
            }
            Err(error) => remains.damages.push(error.to_string()),
        }
        remains
    }

    /// Notes the certified states of a replica.
    fn check_states(
        &mut self,
        survivor: &Survivor,
        provers: &[Voters],
        verifier: &Verifier,
        remains: &mut Remains,
    ) {
        for slot in survivor.slots() {
            let checked = survivor.state(slot).and_then(|(certificate, state)| {
                let config = &self.genesis.config.consensus;
                let is_certified = provers.iter().any(|voters| {
                    // The statement is the same in all configurations.
                    let group = voters.group(self.genesis.service(), ConfigurationNumber(0));
                    certificate.check(&Rules { group: &group, config, verifier }).is_ok()
                });
                if !is_certified || certificate.checkpoint.slot != slot {
                    return Err("the members of the service have not certified it".to_owned());
                }
                let (system, _) =
                    smr_migrate::state(&state, &self.genesis).map_err(|error| error.to_string())?;
                Ok((certificate.checkpoint.digest, system))
            });
            match checked {
                Ok((digest, system)) => {
                    remains.states.insert(slot, State { digest, history: system.history });
                    let group = system.configurations.current().group(self.genesis.service());
                    self.groups.insert(group.configuration, group);
                }
                Err(why) => remains.damages.push(format!("its state after slot {slot} is not used: {why}")),
            }
        }
    }

    /// Notes what the records of all replicas prove. A configuration may be known from the state of another
    /// replica.
    fn check_records(&mut self, verifier: &Verifier) {
        for (replica, survivor) in &self.survivors {
            let remains = self.remains.get_mut(replica).expect("it has a store");
            let (mut reader, mut rejected) = (Reader::default(), 0);
            let config = &self.genesis.config.consensus;
            for written in &survivor.records {
                let Some(group) = self.groups.get(&written.configuration) else { continue };
                match reader.read(&written.record, &Rules { group, config, verifier }) {
                    Ok(Some(Evidence::Decided { slot, digest })) => {
                        remains.decided.insert(slot, digest);
                    }
                    Ok(Some(Evidence::Claimed { slot, view, digest })) => {
                        let claim = remains.claimed.entry(slot).or_insert((view, digest));
                        if view >= claim.0 {
                            *claim = (view, digest);
                        }
                    }
                    Ok(None) => {}
                    Err(_) => rejected += 1,
                }
            }
            if rejected > 0 {
                remains.damages.push(format!("{rejected} certificates in its log do not verify"));
            }
            // A claim of a decided slot adds nothing, and an old one may differ from the decision.
            let Remains { decided, claimed, .. } = remains;
            claimed.retain(|slot, _| !decided.contains_key(slot));
        }
        self.drop_missing();
    }

    /// Moves evidence for batches that no replica has to `destroyed`.
    fn drop_missing(&mut self) {
        let batches = self.batches();
        for remains in self.remains.values_mut() {
            let Remains { decided, claimed, destroyed, .. } = remains;
            let mut has = |slot: &Slot, digest: &Digest| {
                let has = batches.contains_key(digest);
                if !has {
                    destroyed.insert(*slot);
                }
                has
            };
            decided.retain(|slot, digest| has(slot, digest));
            claimed.retain(|slot, (_, digest)| has(slot, digest));
        }
    }

    /// All batches in the stores, by digest.
    pub(crate) fn batches(&self) -> BTreeMap<Digest, Batch> {
        let records = self.survivors.values().flat_map(|survivor| &survivor.records);
        let found = records.filter_map(|written| batch(&written.record)).map(|(_, batch)| batch.clone());
        found.chain([Batch::nil()]).map(|batch| (batch.digest(), batch)).collect()
    }

    /// The results that the replicas have stored.
    pub(crate) fn results(&self) -> Vec<(ReplicaId, Results)> {
        let of = |(&replica, survivor): (&ReplicaId, &Survivor)| {
            let mut witness = Witness::default();
            survivor.records.iter().for_each(|written| _ = witness.read(&written.record));
            witness.into_results().map(move |results| (replica, results))
        };
        self.survivors.iter().flat_map(of).collect()
    }

    /// The group of the last configuration that is known.
    pub fn group(&self) -> &Group {
        self.groups.last_key_value().expect("the first one is known").1
    }

    /// Whether an earlier release has stored the newest certified state, or has begun the service.
    pub(crate) fn are_outdated(&self) -> bool {
        let newest =
            |(replica, remains): (&ReplicaId, &Remains)| Some((*remains.states.keys().last()?, *replica));
        let newest = self.remains.iter().filter_map(newest).max();
        let state = newest.and_then(|(slot, replica)| self.state(replica, slot).ok());
        smr_migrate::is_outdated(smr_migrate::tail::format(state.as_ref().map(|it| &it.1), &self.genesis))
    }

    /// A certified state that the judgement names, in its stored format.
    pub(crate) fn state(
        &self,
        replica: ReplicaId,
        slot: Slot,
    ) -> Result<(CheckpointCertificate, Snapshot), String> {
        let survivor = self.survivors.get(&replica).ok_or("it has no store")?;
        survivor.state(slot)
    }
}

/// The groups whose signatures prove a state: according to the record of the service, its genesis, and the
/// last order for other members.
fn provers(service: &ServiceDir, record: &Record, genesis: &Genesis) -> Vec<Voters> {
    let order = members::read(&service.path(), genesis).ok().flatten();
    let ordered = order.into_iter().flat_map(|order| [order.next.voters(), order.before.clone()]);
    let first = Configuration::first(genesis).membership().voters();
    record.voters().into_iter().chain(ordered).chain([first]).collect()
}
