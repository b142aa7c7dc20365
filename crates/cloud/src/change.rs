//! Brings a running service to other members, one order after the other. The record says which group is
//! wanted, so any command or supervisor can take the next step, and an interrupted change goes on.
//!
//! ```text
//!   record: wanted group --> which replicas join and leave next? (crate::group)
//!     stop the ones that are replaced --> start the new ones --> they publish their keys
//!     sign the order, and send it to all --> the next configuration begins, and reshares the service key
//!     all members have the state and have erased earlier shares --> stop the ones that left --> next order
//! ```
//!
//! A replica that is replaced ends before the other one joins. Both would use the same directory and address,
//! and the service misses one replica anyway until the new one has the state.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_consensus::ProtocolName;
use smr_crypto::PublicKey;
use smr_node::operator::{Client, Order};
use smr_node::{Public, administrator, members};
use smr_plan::Blueprint;
use smr_replica::{Member, Membership, Reconfiguration};
use smr_wire::client::{FaultModel, ProofKind};
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Timestamp};

use crate::addresses::{addresses, follow};
use crate::blueprint::proofs;
use crate::certificates::{anew, is_certified};
use crate::error::DeployError;
use crate::given_up;
use crate::group::{Shape, Stage, stages};
use crate::local::local;
use crate::look::{ASK_PATIENCE, ask_all, look};
use crate::machine::{Beginning, Request};
use crate::options::DeployOptions;
use crate::present::Present;
use crate::provider::{Handle, Provider, Remains, stop_all};
use crate::record::{CoreKind, Record};
use crate::replica_health::{Part, ReplicaHealth};
use crate::service::ServiceDir;
use crate::start::{spot, start, start_anew};
use crate::stragglers::has_erased;
use crate::words::names;

pub(crate) const END_PATIENCE: Duration = Duration::from_secs(5);

/// The group that a service is brought to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// The service afterwards.
    pub blueprint: Blueprint,
    /// Replicas that are yet to be replaced.
    pub anew: BTreeSet<ReplicaId>,
    /// Whether clients no longer believe single replicas; see [`crate::other_faults`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub distrusts: bool,
    /// Whether the members deal new shares in the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Refresh>,
    /// Since when the change waits for single members, and in which configuration; see [`crate::stragglers`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits: Option<(ConfigurationNumber, Timestamp)>,
}

impl Change {
    /// The change to this blueprint, without further wishes.
    pub(crate) fn to(blueprint: Blueprint) -> Change {
        Change { blueprint, anew: BTreeSet::new(), distrusts: false, refresh: None, waits: None }
    }

    /// Whether new shares are all that a service with the `present` blueprint is to get.
    pub(crate) fn only_refreshes(&self, present: &Blueprint) -> bool {
        self.refresh.is_some() && self.anew.is_empty() && self.blueprint == *present
    }
}

/// Progress of a resharing among the same members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refresh {
    Wanted,
    /// It has ended once the shares belong to a later epoch.
    After(Epoch),
}

/// The plan to replace every replica in turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rejuvenation {
    /// Time between two replicas.
    pub every_ms: u64,
    pub next: ReplicaId,
    pub at: Timestamp,
}

/// What a step towards the wanted group did.
#[derive(Debug)]
pub(crate) enum Advance {
    /// The group is the wanted one. These members have not confirmed that they erased their earlier shares.
    Done { keeping: Vec<ReplicaId> },
    /// The next step has to wait, for a reason that follows "waiting until".
    Waits(String),
    /// The replicas have an order for this.
    Ordered(Stage),
    /// A replica has restarted with a trusted core.
    Restarted(ReplicaId),
}

/// A step of the change. The caller has locked the service.
pub(crate) struct Changing<'a> {
    pub(crate) service: &'a ServiceDir,
    pub(crate) options: &'a DeployOptions,
    pub(crate) provider: &'a dyn Provider,
    pub(crate) record: Record,
}

impl Changing<'_> {
    /// Does what is possible now.
    pub(crate) async fn advance(&mut self) -> Result<Advance, DeployError> {
        let Some(change) = self.record.change.clone() else {
            return Ok(Advance::Done { keeping: Vec::new() });
        };
        follow(self.service, self.provider, &mut self.record).await?;
        let replicas = look(self.service, &self.record, self.provider, ASK_PATIENCE).await?;
        let Some(present) = Present::of(&replicas, &self.record.blueprint) else {
            return Ok(Advance::Waits("enough replicas answer".to_owned()));
        };
        present.adopt(self.service, self.provider, &mut self.record).await?;
        if present.reshares {
            return Ok(Advance::Waits("the members have their shares of the service key".to_owned()));
        }
        if let Some(until) = self.waits_for_member(&present, &replicas)? {
            return Ok(Advance::Waits(until));
        }
        if let Some(advance) = self.prepare_protocol(&replicas).await? {
            return Ok(advance);
        }
        self.retire(present.voters.keys.len().max(change.blueprint.replicas.into())).await?;
        let new = self.replicas().filter(|of| !self.is_member(&present, *of));
        // A replica that does not work comes first: the others may have to wait for its successor.
        let fails = |of: &&ReplicaId| replicas.get(of.index()).is_none_or(|of| of.part() == Part::None);
        let failing: BTreeSet<ReplicaId> = change.anew.iter().filter(fails).copied().collect();
        let next = if failing.is_empty() { &change.anew } else { &failing };
        let anew: BTreeSet<ReplicaId> = new.chain(next.iter().copied()).collect();
        let (here, wanted) = (present.shape(), Shape::of(&change.blueprint)?);
        let Some(stages) = stages(here, wanted, &anew) else {
            return Err(DeployError::Unchangeable { name: self.service.name().clone() });
        };
        let stage = match stages.into_iter().next() {
            None => self.refresh(&present)?,
            stage => stage,
        };
        let Some(stage) = stage else {
            self.finish(change).await?;
            let keeping = self.members(&present).filter(|of| !has_erased(&replicas[of.index()], &present));
            return Ok(Advance::Done { keeping: keeping.collect() });
        };
        if let Some(why) = self.lacks(&present, &stage, &replicas)? {
            return Ok(Advance::Waits(why));
        }
        if let Some(why) = self.secure_shares(&present, &stage, &replicas).await? {
            return Ok(Advance::Waits(why));
        }
        if let Some(why) = self.keeps_believed_key(&stage, &change).await? {
            return Ok(Advance::Waits(why));
        }
        for replica in &stage.join {
            self.prepare(*replica, &change).await?;
        }
        for replica in &stage.join {
            if let Some(why) = self.take_keys(*replica).await? {
                return Ok(Advance::Waits(why));
            }
        }
        self.order(&present, &stage).await?;
        Ok(Advance::Ordered(stage))
    }

    /// The order for new shares, if it is wanted and has not had its effect yet.
    fn refresh(&mut self, present: &Present) -> Result<Option<Stage>, DeployError> {
        let Some(refresh) = self.record.change.as_mut().and_then(|change| change.refresh.as_mut()) else {
            return Ok(None);
        };
        match *refresh {
            Refresh::After(epoch) if epoch < present.epoch => return Ok(None),
            Refresh::After(_) => {}
            Refresh::Wanted => {
                *refresh = Refresh::After(present.epoch);
                self.service.keep(&self.record)?;
            }
        }
        Ok(Some(Stage::refresh(present.shape())))
    }

    fn replicas(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        (0..self.record.replicas.len()).map(ReplicaId::at)
    }

    /// Whether the replica that the record has at this place votes in the present group.
    fn is_member(&self, present: &Present, replica: ReplicaId) -> bool {
        let identity = self.identity(replica);
        identity.is_some() && present.voters.keys.get(replica.index()).copied() == identity
    }

    pub(crate) fn members(&self, present: &Present) -> impl Iterator<Item = ReplicaId> {
        self.replicas().filter(|replica| self.is_member(present, *replica))
    }

    fn identity(&self, replica: ReplicaId) -> Option<PublicKey> {
        Some(self.record.replicas.get(replica.index())?.public.as_ref()?.identity)
    }

    /// Why the service might stop if the stage began now. Fails if waiting would not change that.
    fn lacks(
        &self,
        present: &Present,
        stage: &Stage,
        replicas: &[ReplicaHealth],
    ) -> Result<Option<String>, DeployError> {
        let stays = |of: &ReplicaId| !stage.leave.contains(of) && !stage.join.contains(of);
        let works = |of: &ReplicaId| replicas[of.index()].part() == Part::Full;
        let (staying, away): (Vec<_>, Vec<_>) = self.members(present).filter(stays).partition(works);
        let needed = (present.voters.keys.len() - usize::from(present.voters.faults))
            .max(stage.replicas - usize::from(stage.faults));
        if let Some(names) = names(&away).filter(|_| staying.len() < needed) {
            let spared = (staying.len() + away.len()).saturating_sub(needed);
            given_up::at_most(spared, away.iter().map(|replica| &replicas[replica.index()]))
                .map_err(DeployError::ChangeBlocked)?;
            return Ok(Some(format!("enough others work. Not working: {}", names.to_lowercase())));
        }
        // Only those that stay can give the next members shares of the service key.
        let has_share = |of: &&ReplicaId| replicas[of.index()].status().is_some_and(|status| status.share);
        let shares = staying.iter().filter(has_share).count();
        Ok((shares <= present.voters.faults.into())
            .then(|| "enough others have shares of the service key".to_owned()))
    }

    /// Has the present members deal new shares, if too few holders would stay; see
    /// [`smr_replica::Voters::holders_needed`]. Returns what the stage has to wait for.
    async fn secure_shares(
        &self,
        present: &Present,
        stage: &Stage,
        replicas: &[ReplicaHealth],
    ) -> Result<Option<String>, DeployError> {
        let staying = self.members(present).filter(|of| !stage.leave.contains(of));
        // A lagging replica reports its share of an earlier epoch.
        let reports: Vec<bool> = staying
            .filter_map(|of| replicas[of.index()].status())
            .filter(|status| status.configuration == present.configuration && !status.reshares)
            .map(|status| status.share)
            .collect();
        // A replaced replica has ended, so the stage passed this check before.
        let has_begun = self.members(present).count() < present.voters.keys.len();
        if has_begun || reports.iter().filter(|has| **has).count() >= present.voters.holders_needed() {
            return Ok(None);
        }
        if reports.contains(&false) {
            self.order(present, &Stage::refresh(present.shape())).await?;
        }
        Ok(Some("enough others have shares of the service key".to_owned()))
    }

    /// Why a replica that clients have believed cannot be replaced yet. Its key has to be deleted with it.
    async fn keeps_believed_key(
        &self,
        stage: &Stage,
        change: &Change,
    ) -> Result<Option<String>, DeployError> {
        let replaced = stage.join.iter().filter(|of| change.distrusts && change.anew.contains(of));
        for replica in replaced {
            if self.provider.look(&self.record.replicas[replica.index()].handle).await?.location.is_away() {
                let until = "can be reached: clients have believed its key, which has to be deleted there";
                return Ok(Some(format!("the place of replica {replica} {until}")));
            }
        }
        Ok(None)
    }

    /// Starts the process of a replica that is about to join, unless it runs.
    async fn prepare(&mut self, replica: ReplicaId, change: &Change) -> Result<(), DeployError> {
        let place = replica.index();
        self.place_at(place, &change.blueprint);
        if change.anew.contains(&replica) {
            self.end(place).await?;
            self.service.put_replica_aside(place)?;
            let left = self.record.change.as_mut().expect("it goes on");
            left.anew.remove(&replica);
            start_anew(self.service, self.options, self.provider, &mut self.record, place).await?;
            return Ok(());
        }
        let seen = match self.record.replicas.get(place) {
            Some(kept) => Some(self.provider.look(&kept.handle).await?),
            None => None,
        };
        match seen {
            Some(seen) if seen.location.runs() => {}
            // It has begun to join, so the others may know its keys.
            Some(seen) if seen.has_genesis => {
                start(self.service, self.options, self.provider, &mut self.record, place).await?;
            }
            // An interrupted start may have left something there.
            _ => {
                if let Some(spot) = spot(&self.record, place, None) {
                    self.provider.clear(&spot.unfinished(), Remains::Nothing).await?;
                }
                start_anew(self.service, self.options, self.provider, &mut self.record, place).await?;
            }
        }
        Ok(())
    }

    /// Takes the place of a replica from the wanted blueprint.
    fn place_at(&mut self, replica: usize, wanted: &Blueprint) {
        let Some(name) = wanted.spread.get(replica) else { return };
        let here = &mut self.record.blueprint;
        let described = wanted.places.iter().find(|place| place.name == *name).expect("blueprints are whole");
        match here.places.iter_mut().find(|place| place.name == *name) {
            Some(known) => known.clone_from(described),
            None => here.places.push(described.clone()),
        }
        match here.spread.get_mut(replica) {
            Some(before) => before.clone_from(name),
            None => here.spread.push(name.clone()),
        }
    }

    /// Ends a replica for good. At a place that is out of reach it may run on, but is no member any more. On
    /// this machine it has to end, because its successor uses the same directory.
    async fn end(&self, place: usize) -> Result<(), DeployError> {
        let handle = &self.record.replicas[place].handle;
        let is_elsewhere = matches!(handle, Handle::Agent(_));
        if is_elsewhere && self.provider.look(handle).await?.location.is_away() {
            return Ok(());
        }
        stop_all(self.provider, std::slice::from_ref(handle), END_PATIENCE).await?;
        Ok(self.provider.clear(handle, Remains::Nothing).await?)
    }

    /// Notes the keys that a replica has published before it joins. Returns what has to happen before.
    async fn take_keys(&mut self, replica: ReplicaId) -> Result<Option<String>, DeployError> {
        let needs_tpm = self.record.needed_core() == CoreKind::Tpm;
        let kept = &mut self.record.replicas[replica.index()];
        let seen = self.provider.look(&kept.handle).await?;
        let Some(file) = seen.current() else {
            return Ok(Some(format!("replica {replica} has made its keys")));
        };
        if needs_tpm && !is_certified(&file.replica) {
            return Err(DeployError::unclear(replica, "no TPM has certified its trusted core"));
        }
        if kept.public.as_ref() != Some(&file.replica) {
            kept.public = Some(file.replica.clone());
            self.service.keep(&self.record)?;
        }
        Ok(None)
    }

    /// Signs the order for the next group, and sends it to all.
    async fn order(&self, present: &Present, stage: &Stage) -> Result<(), DeployError> {
        let protocol = stage.protocol.parse::<ProtocolName>();
        let protocol =
            protocol.map_err(|_| DeployError::UnknownProtocol { protocol: stage.protocol.clone() })?;
        let model = protocol.profile().model;
        let other = Some(model).filter(|model| *model != present.voters.protocol.profile().model);
        let mut members = Vec::new();
        for replica in (0..stage.replicas).map(ReplicaId::at) {
            members.push(self.member(replica, other).await?);
        }
        let next = Membership { protocol, faults: stage.faults, members };
        let (signer, service) = self.service.signer(&self.record)?;
        let Present { configuration, voters, .. } = present;
        let order = Reconfiguration::sign(&signer, service, *configuration, voters.clone(), next);
        let genesis = self.service.genesis();
        let genesis = genesis.ok_or_else(|| DeployError::Stale { name: self.service.name().clone() })?;
        for replica in &stage.join {
            let handle = &self.record.replicas[replica.index()].handle;
            if self.provider.look(handle).await?.has_genesis {
                continue;
            }
            let beginning = Beginning {
                genesis: genesis.bytes().to_vec(),
                local: local(&self.record),
                boots: None,
                order: Some(Box::new(order.clone())),
                administrator: Some(signer.public()).filter(|key| *key != genesis.administrator),
                initial: None,
            };
            self.provider.tell(handle, Request::Begin(Box::new(beginning))).await?;
        }
        // For replicas that are away now.
        members::write(&self.service.path(), &order)?;
        administrator::write_later(&self.service.path(), &genesis, &signer.public())?;
        let order = Order::Reconfigure(Box::new(order));
        let send = move |mut client: Client| async move { client.order(order).await };
        // Up to f members may miss it. They learn it from the log.
        ask_all(self.service, &self.record, ASK_PATIENCE, |_| true, send).await?;
        Ok(())
    }

    /// A member as the order names it, with its present incarnation, or with the one on which a protocol for
    /// `other` kinds of faults counts.
    async fn member(&self, replica: ReplicaId, other: Option<FaultModel>) -> Result<Member, DeployError> {
        let now = anew(self.provider, &self.record, replica).await.ok().flatten();
        let known = || self.record.replicas.get(replica.index())?.public.clone();
        let public = now.or_else(known);
        let public = public.ok_or_else(|| DeployError::unclear(replica, "it has not published its keys"))?;
        let Some(model) = other else { return Ok(public.member()) };
        let seen = self.provider.look(&self.record.replicas[replica.index()].handle).await?;
        let Some(file) = seen.current() else {
            // It is readmitted when it returns.
            return Ok(public.member());
        };
        let incarnation = match file.incarnations {
            Some(incarnations) => incarnations.under(model),
            // A replica that waits for its genesis has only one.
            None if !seen.has_genesis => file.replica.incarnation,
            None => {
                let why = "its program or the agent of its place is of an earlier release; `smrcloud up` replaces them";
                return Err(DeployError::unclear(replica, why));
            }
        };
        Ok(Public { incarnation, ..public }.member())
    }

    /// Ends the replicas that no group needs any more, from number `first` on.
    async fn retire(&mut self, first: usize) -> Result<(), DeployError> {
        if self.record.replicas.len() <= first {
            return Ok(());
        }
        for place in first..self.record.replicas.len() {
            self.end(place).await?;
            self.service.put_replica_aside(place)?;
        }
        self.record.replicas.truncate(first);
        let gone = |replica: &ReplicaId| replica.index() >= first;
        self.record.untold.retain(|replica| !gone(replica));
        self.record.lacks_addresses.retain(|replica| !gone(replica));
        self.record.left_out.retain(|replica| !gone(replica));
        Ok(self.service.keep(&self.record)?)
    }

    async fn finish(&mut self, change: Change) -> Result<(), DeployError> {
        self.retire(change.blueprint.replicas.into()).await?;
        let Record { blueprint, descriptor, .. } = &mut self.record;
        let number = blueprint.number + 1;
        *blueprint = blueprint.with_group_of(&change.blueprint);
        blueprint.number = number;
        (blueprint.choices, blueprint.warnings) = (change.blueprint.choices, change.blueprint.warnings);
        if let Some(mut described) = descriptor.take() {
            described.endpoints = addresses(&self.record);
            // Those who asked for the signature of the service go on to do so, and get it.
            if described.proofs.contains(&ProofKind::Channel) {
                described.proofs = proofs(Shape::of(&self.record.blueprint)?.protocol);
            }
            self.record.descriptor = Some(described);
        }
        self.record.change = None;
        self.service.keep(&self.record)?;
        // Only now is nothing of them needed. Their shares of the service key are void.
        Ok(self.service.erase_aside()?)
    }
}

/// Tells a replica the members of now. It was away while they changed, and may not know any that is left.
pub(crate) async fn introduce(
    service: &ServiceDir,
    record: &Record,
    replica: ReplicaId,
) -> Result<(), DeployError> {
    let Some(genesis) = service.genesis() else { return Ok(()) };
    let Some(order) = members::read(&service.path(), &genesis)? else { return Ok(()) };
    let order = Order::Reconfigure(order);
    let send = move |mut client: Client| async move { client.order(order).await };
    ask_all(service, record, ASK_PATIENCE, |of| of == replica, send).await?;
    Ok(())
}
