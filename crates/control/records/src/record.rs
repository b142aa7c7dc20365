//! The record of a service: what was deployed, its replicas, and what the administrator has signed.

pub mod handover;
pub mod recovery;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_machines::machine::Seen;
use smr_machines::{Away, Handle};
use smr_node::{ExitReport, Public};
use smr_plan::cost::{Demand, ProgramCost};
use smr_plan::{Blueprint, Place, PlaceKind, PlaceName};
use smr_replica::{RestartCertificate, Voters};
use smr_wire::{Descriptor, ReplicaId, ServiceId, Timestamp};

use crate::blueprint::{CoreKind, needed_core};
use crate::change::{Change, Rejuvenation};
use crate::record::handover::Handover;
use crate::record::recovery::OpenRecovery;
use crate::refusal::Refusal;
use crate::revision::Revision;
use crate::users::{self, Users};

pub(crate) const RECORD_VERSION: u32 = 1;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    pub version: u32,
    /// `None` until agents have got a copy of the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
    pub blueprint: Blueprint,
    /// Of the program that runs, as measured before it shipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fuzzed_cost: Option<ProgramCost>,
    /// They stay while the blueprint has no `[web]`, so an old description lifts no block.
    #[serde(default, skip_serializing_if = "Users::is_unused")]
    pub users: Users,
    /// The key of the service's own public gateways. `None` without `[web]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay: Option<PublicKey>,
    /// Each value gives another such key. An offer raises it after a gateway was compromised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay_generation: Option<u32>,
    /// The key of the owner. `None` unless the clients are [`Clients::Owner`](smr_plan::Clients::Owner).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<PublicKey>,
    /// `None` while the administrator has its first key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// Running replicas that follow earlier clients and settings until they get the new ones.
    #[serde(default, rename = "untold", skip_serializing_if = "BTreeSet::is_empty")]
    pub unconfigured: BTreeSet<ReplicaId>,
    /// Replicas that may know earlier addresses of the others only.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lacks_addresses: BTreeSet<ReplicaId>,
    /// By replica number. Contains only replicas that were started.
    pub replicas: Vec<ReplicaRecord>,
    /// Former replicas whose machines were out of reach. They may still run there, and keep their data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub abandoned: Vec<Away>,
    /// `None` until all replicas have published their keys.
    pub service: Option<ServiceId>,
    /// One for each configuration that lost its trusted cores.
    #[serde(default, rename = "manifests")]
    pub restart_certificates: Vec<RestartCertificate>,
    /// Replicas that the last rescue left out. Commands that only they knew are lost.
    #[serde(default)]
    pub left_out: BTreeSet<ReplicaId>,
    /// When replicas were replaced upon a suspicion.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub suspected: BTreeMap<ReplicaId, Timestamp>,
    /// When the supervisor last had new shares of the service key dealt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refreshed: Option<Timestamp>,
    /// The group that the service is being brought to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    /// The planned replacement that this change has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Handover>,
    /// Places that get no replicas, although the description names them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub drained: BTreeSet<PlaceName>,
    /// When the next replica is due to be replaced by a fresh one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejuvenation: Option<Rejuvenation>,
    /// Whether a description has changed how checkpoints are taken, so that the genesis may be outdated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_checkpoints: bool,
    /// Whether it began with the state of a backup or a rescue, under a new key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_initial_state: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Box<OpenRecovery>>,
    /// The variables that the service was deployed with. An empty one was unset.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Whether it was deployed with a supervisor in the background.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_supervised: bool,
    /// Whether a command stopped the service, so that no supervisor restarts its replicas.
    #[serde(default)]
    pub stopped: bool,
    /// Whether its replicas let in no client; see `DeployOptions::is_closed`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
    /// Whether a rescue has ordered the replicas of a service in memory to write their states to disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dumped: bool,
    /// Why the last `up` refused to continue.
    #[serde(default)]
    pub refused: Option<Refusal>,
    /// The process of the last supervisor.
    #[serde(default)]
    pub watcher: Option<Handle>,
    /// `None` until the deployment has ended.
    pub descriptor: Option<Descriptor>,
}

/// The last rotation of the administrator's key. Each other key may be stolen.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rotation {
    /// It only grows.
    pub at: Timestamp,
    pub key: PublicKey,
}

impl Rotation {
    pub fn after(previous: Option<Rotation>, key: PublicKey, now: Timestamp) -> Rotation {
        Rotation { at: users::after(previous.map(|it| it.at), now), key }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplicaRecord {
    pub handle: Handle,
    /// `None` until the replica has published its keys.
    pub public: Option<Public>,
    #[serde(default)]
    pub restarts: u32,
    /// The exit report of the previous process.
    #[serde(default)]
    pub ended: Option<ExitReport>,
    /// The time of the next restart, if the supervisor pauses before it.
    #[serde(default)]
    pub again_at: Option<Timestamp>,
    /// The incarnation that was readmitted since the last start.
    #[serde(default, rename = "vouched")]
    pub readmitted: Option<PublicKey>,
    /// The trusted core of its process. Earlier releases do not note it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub core: Option<CoreKind>,
    /// Set for an interim replica: the address of its predecessor, which its own successor takes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interim_for: Option<String>,
}

impl ReplicaRecord {
    pub fn new(handle: Handle) -> ReplicaRecord {
        ReplicaRecord {
            handle,
            public: None,
            restarts: 0,
            ended: None,
            again_at: None,
            readmitted: None,
            core: None,
            interim_for: None,
        }
    }

    pub fn is_interim(&self) -> bool {
        self.interim_for.is_some()
    }

    pub fn restarted(&mut self, handle: Handle, ended: Option<ExitReport>) {
        self.restarts += 1;
        (self.handle, self.ended) = (handle, ended);
        (self.again_at, self.readmitted) = (None, None);
    }
}

impl Record {
    pub fn new(blueprint: Blueprint) -> Record {
        Record {
            version: RECORD_VERSION,
            blueprint,
            fuzzed_cost: None,
            users: Users::default(),
            relay: None,
            relay_generation: None,
            owner: None,
            rotation: None,
            unconfigured: BTreeSet::new(),
            lacks_addresses: BTreeSet::new(),
            replicas: Vec::new(),
            revision: None,
            abandoned: Vec::new(),
            service: None,
            restart_certificates: Vec::new(),
            left_out: BTreeSet::new(),
            suspected: BTreeMap::new(),
            refreshed: None,
            change: None,
            handover: None,
            drained: BTreeSet::new(),
            rejuvenation: None,
            has_other_checkpoints: false,
            has_initial_state: false,
            recovery: None,
            environment: BTreeMap::new(),
            is_supervised: false,
            stopped: false,
            is_closed: false,
            is_dumped: false,
            refused: None,
            watcher: None,
            descriptor: None,
        }
    }

    /// Marks the record as a copy, whose processes belong to the original service.
    pub fn disown_processes(&mut self) {
        self.watcher = None;
        self.all_mut().for_each(|(_, replica)| replica.handle.disown());
    }

    /// All replicas and a partner, each with its index.
    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = (usize, &mut ReplicaRecord)> {
        let partner = self.handover.as_mut().map(|it| (it.replica.index(), &mut it.partner));
        self.replicas.iter_mut().enumerate().chain(partner)
    }

    /// The members, as their certificates are checked. `None` before they have published their keys.
    pub fn voters(&self) -> Option<Voters> {
        let key = |kept: &ReplicaRecord| Some(kept.public.as_ref()?.identity);
        let keys = self.replicas.iter().map(key).collect::<Option<Vec<PublicKey>>>()?;
        Some(Voters { protocol: self.blueprint.protocol.parse().ok()?, faults: self.blueprint.faults, keys })
    }

    /// What the plan expects of a replica. `None` if the processor time of a replica is no measure of that.
    pub fn demand(&self) -> Option<Demand> {
        let is_in_container = matches!(self.blueprint.application, smr_plan::Application::Image(_));
        self.blueprint.demand(self.fuzzed_cost.as_ref()).filter(|_| !is_in_container)
    }

    /// The blueprint after the change under way.
    #[must_use]
    pub fn wanted_blueprint(&self) -> &Blueprint {
        self.change.as_ref().map_or(&self.blueprint, |change| &change.blueprint)
    }

    /// How trusted cores have to be protected now, and after the change under way.
    pub fn needed_core(&self) -> CoreKind {
        let wanted = self.change.as_ref().map(|change| needed_core(&change.blueprint));
        needed_core(&self.blueprint).max(wanted.unwrap_or(CoreKind::InProcess))
    }

    /// The identity key of a replica. `None` until it has published its keys.
    pub fn identity(&self, replica: ReplicaId) -> Option<PublicKey> {
        Some(self.replicas.get(replica.index())?.public.as_ref()?.identity)
    }

    pub fn replica_ids(&self) -> impl Iterator<Item = ReplicaId> + Clone + use<> {
        (0..self.replicas.len()).map(ReplicaId::at)
    }

    /// The addresses of all members, by replica number. `None` while a new one has not published its own.
    pub fn addresses(&self) -> Option<Vec<String>> {
        let members = self.replicas.get(..self.blueprint.replicas.into())?;
        members.iter().map(|kept| Some(kept.public.as_ref()?.address.clone())).collect()
    }

    /// Notes the processes that agents have started by themselves, and the addresses at which the replicas
    /// listen now. A replica takes another port if its own was taken while it was down.
    pub fn follow(&mut self, machines: &[Seen]) {
        for (kept, seen) in self.replicas.iter_mut().zip(machines) {
            if let Some(handle) = kept.handle.of_process(seen.process.as_ref()) {
                kept.restarted(handle, None);
            }
            if let Some((public, current)) = kept.public.as_mut().zip(seen.current()) {
                public.address.clone_from(&current.replica.address);
            }
        }
        if let Some((endpoints, descriptor)) = self.addresses().zip(self.descriptor.as_mut()) {
            let lasting =
                |(address, kept): (String, &ReplicaRecord)| kept.interim_for.clone().unwrap_or(address);
            descriptor.endpoints = endpoints.into_iter().zip(&self.replicas).map(lasting).collect();
        }
    }

    /// Takes the place of a new replica from the wanted blueprint.
    pub fn place(&mut self, replica: ReplicaId) {
        if let Some(place) = self.next_place(replica) {
            self.put_at(replica, &place);
        }
    }

    /// The place of a new replica with this number. `None` without a change, or without places.
    pub fn next_place(&self, replica: ReplicaId) -> Option<Place> {
        let (change, here) = (self.change.as_ref()?, &self.blueprint);
        // While replicas move between this machine and others, its place has an address that they reach.
        let own = here.places.iter().filter(|place| change.crosses && place.kind == PlaceKind::Here);
        let own = own.min_by_key(|place| place.address.is_loopback());
        Some(match (change.blueprint.place_of(replica.index()), own) {
            (_, Some(own)) if change.repairs_here => own.clone(),
            (Some(wanted), Some(own)) if wanted.kind == PlaceKind::Here && wanted.address.is_loopback() => {
                Place { address: own.address.clone(), ..wanted.clone() }
            }
            (Some(wanted), _) => wanted.clone(),
            (None, Some(own)) if change.blueprint.places.is_empty() => own.clone(),
            (None, _) => return None,
        })
    }

    pub(super) fn put_at(&mut self, replica: ReplicaId, wanted: &Place) {
        let here = &mut self.blueprint;
        match here.places.iter_mut().find(|place| place.name == wanted.name) {
            Some(known) => known.clone_from(wanted),
            None => here.places.push(wanted.clone()),
        }
        match here.spread.get_mut(replica.index()) {
            Some(before) => before.clone_from(&wanted.name),
            None => here.spread.push(wanted.name.clone()),
        }
    }

    /// A place that leaves the description is not drained when it returns.
    pub fn forget_drained_but(&mut self, described: &[Place]) {
        self.drained.retain(|name| described.iter().any(|place| place.name == *name));
    }

    /// Notes the first process of a replica. It replaces the replica with that number, if there is one.
    pub fn created(&mut self, replica: ReplicaId, handle: Handle) {
        if let Some(change) = &mut self.change {
            change.replaced.remove(&replica);
            change.unrecorded.remove(&replica);
            change.crowded.remove(&replica);
        }
        self.forget_namesake(&handle);
        match self.replicas.get_mut(replica.index()) {
            Some(kept) => *kept = ReplicaRecord::new(handle),
            None => self.replicas.push(ReplicaRecord::new(handle)),
        }
    }

    /// A new agent has taken the name, and so the directory, of an abandoned one at its place.
    pub(super) fn forget_namesake(&mut self, handle: &Handle) {
        let Some(new) = handle.agent() else { return };
        self.abandoned.retain(|away| {
            (away.replica, away.is_interim) != (new.replica, new.is_interim)
                || !new.place.kind.shares_agents_with(&away.place.kind)
        });
    }

    /// Forgets all replicas but the first `count`.
    pub fn truncate(&mut self, count: usize) {
        self.replicas.truncate(count);
        let replaced = self.change.as_mut().map(|change| &mut change.replaced);
        for replicas in [&mut self.unconfigured, &mut self.lacks_addresses, &mut self.left_out]
            .into_iter()
            .chain(replaced)
        {
            replicas.retain(|replica| replica.index() < count);
        }
    }

    /// The replicas that lack the current clients, settings or addresses.
    pub fn uninformed(&self) -> BTreeSet<ReplicaId> {
        &self.unconfigured | &self.lacks_addresses
    }

    pub fn handles_without(&self, lost: &BTreeSet<ReplicaId>) -> Vec<Handle> {
        let kept =
            self.replicas.iter().enumerate().filter(|(index, _)| !lost.contains(&ReplicaId::at(*index)));
        kept.map(|(_, replica)| replica.handle.clone()).collect()
    }

    /// The agents of the members.
    /// Whether each agent has the image and the limits that its place has in `asked`.
    pub fn has_agents_of(&self, asked: &Blueprint) -> bool {
        let same = |away: &Away| asked.places.iter().find(|place| place.name == away.place.name);
        self.agents().all(|away| same(away).is_none_or(|place| away.fits(place)))
    }

    pub fn agents(&self) -> impl Iterator<Item = &Away> {
        self.replicas.iter().take(self.blueprint.replicas.into()).filter_map(|kept| kept.handle.agent())
    }

    pub fn handles(&self) -> Vec<Handle> {
        self.replicas.iter().map(|replica| replica.handle.clone()).collect()
    }
}
