//! Brings a running service to the members that the record asks for, one order after the other.
//!
//! ```text
//!   which replicas join and leave next? (stages)
//!     erase the one that is replaced --> create the new ones --> they publish their keys
//!     sign the order, and send it to all --> the next configuration begins, and reshares the service key
//!     all members have the state and have erased earlier shares --> retire the ones that left --> next order
//! ```
//!
//! That replaces a member which has failed. One that works [hands over](super::handover) instead.

use std::collections::BTreeSet;
use std::time::Duration;

use smr_node::Public;
use smr_records::blueprint::{CoreKind, proofs};
use smr_records::change::{Change, Refresh};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record::handover::Role;
use smr_replica::{Member, Membership, OldShares, Reconfiguration};
use smr_wire::client::{FaultModel, ProofKind};
use smr_wire::{ConfigurationNumber, ReplicaId, Timestamp};

use super::certificates::is_certified;
use super::news::Progress;
use super::round::{Condition, Halt, Planned, Round};
use super::rules::Absence;
use super::stages::{Shape, Stage, protocol_of, stages};
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::given_up;
use crate::inventory::present::Present;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::{Part, ReplicaHealth, ReplicaState};

/// A command fails if it waits for the same reason for this time, and no transfer makes progress.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);

/// Longest wait in each configuration for a member that hangs or erases its share: a faulty one could do that
/// for ever. It also limits the wait of a refresh for a member that catches up. Other changes wait for such a
/// member without this limit, because a transfer may take long.
const STRAGGLER_TIMEOUT_MS: u64 = 30_000;

impl Round<'_> {
    /// Plans for [`Goal::Change`](super::Goal::Change).
    pub(super) fn change(&mut self, before: &Record) -> Planned {
        let diagnosis = self.observe();
        given_up::check_change(before, &self.record, self.replicas).map_err(DeployError::ChangeBlocked)?;
        // An earlier command has reported the failure of an earlier successor.
        let successor = self.successor().filter(|(it, _)| before.partner() != Some(&it.partner.handle));
        let successor = successor.filter(|(handover, _)| handover.role == Role::Successor);
        given_up::at_most(0, successor.map(|(_, it)| &it.health)).map_err(DeployError::ChangeBlocked)?;
        if diagnosis.watch == Watch::Left {
            self.repair(&diagnosis);
        }
        self.memory.repairs.clone_from(&self.steps);
        let wait = match self.send_orders().and_then(|()| self.change_members()) {
            Err(Halt::Wait(wait)) => wait,
            planned => return planned,
        };
        let stands = self.watch_transfers(&wait);
        match (self.lasts(Condition::Waits(wait.clone())), &wait) {
            (None, Wait::Performed) => {}
            (None, Wait::Reconfigured { stage }) => self.report(Progress::Regrouping(stage.clone())),
            (None, &Wait::Returned { replica }) => self.report(Progress::GotCore { replica }),
            (None, _) => self.report(Progress::Waiting { until: wait.clone() }),
            (Some(after), _) if after.min(stands) > CHANGE_TIMEOUT => {
                let refused = self.reports().listed(|status| &status.not_reconfigured).next();
                let why = refused.map(|why| format!(" ({why})")).unwrap_or_default();
                return Err(DeployError::Unchanged { after, waiting: format!("{wait}{why}") }.into());
            }
            (Some(_), _) => self.watch_links(),
        }
        Err(wait.into())
    }

    /// Takes the members that f+1 replicas report into the record.
    pub(super) fn adopt_members(&mut self) {
        // Replicas without a state may agree on a configuration that has ended.
        let reached = self.wanted.last_order.as_ref().map(|order| order.configuration);
        self.present = Present::of(self.replicas, &self.record.blueprint)
            .filter(|present| Some(present.configuration) >= reached);
        let (Some(present), Some(service)) = (self.present.clone(), self.record.service) else { return };
        let protocol = present.voters.protocol.to_string();
        if self.record.blueprint.protocol != protocol {
            self.adopt_incarnations(&present);
            let wanted = self.record.change.as_ref().map(|change| &change.blueprint);
            if let Some(wanted) = wanted.filter(|wanted| wanted.protocol == protocol) {
                self.record.blueprint.against = wanted.against;
                self.record.blueprint.trusted_hardware = wanted.trusted_hardware;
            }
        }
        let (blueprint, voters) = (&mut self.record.blueprint, &present.voters);
        blueprint.protocol = protocol;
        (blueprint.faults, blueprint.threshold) = (voters.faults, voters.faults + 1);
        blueprint.replicas = u16::try_from(voters.keys.len()).unwrap_or(u16::MAX);
        blueprint.quorum =
            u16::try_from(voters.group(service, present.configuration).quorum()).unwrap_or(u16::MAX);
    }

    /// Notes the incarnations that the last order named. Another protocol may count on other ones.
    fn adopt_incarnations(&mut self, present: &Present) {
        let order = self.wanted.last_order.as_ref().filter(|order| order.next.voters() == present.voters);
        let members = order.iter().flat_map(|order| &order.next.members);
        for ((kept, seen), member) in
            self.record.replicas.iter_mut().zip(&self.inventory.machines).zip(members)
        {
            let Some(public) = kept.public.as_mut().filter(|public| public.identity == member.identity)
            else {
                continue;
            };
            public.incarnation = member.incarnation;
            let named = seen.current().filter(|file| {
                file.incarnations.is_some_and(|own| [own.core, own.store].contains(&member.incarnation))
            });
            // Its current process has had its new incarnation. A replica that was away may still get one.
            kept.readmitted = named.map(|_| member.incarnation);
            if let Some(file) = named {
                public.boot.clone_from(&file.replica.boot);
            }
        }
    }

    /// Takes the next steps of the change in the record.
    pub(super) fn change_members(&mut self) -> Planned {
        let Some(change) = self.record.change.clone() else {
            self.report(Progress::Regrouped { replicas: self.record.blueprint.replicas });
            return Ok(());
        };
        if self.present.is_none() {
            self.adopt_members();
        }
        let present = self.present.clone().ok_or(Wait::Reported)?;
        if present.reshares {
            return Err(Wait::Reshared.into());
        }
        self.wait_for_stragglers(&change, &present)?;
        self.end_handover(&change, &present)?;
        self.prepare_protocol(&change)?;
        self.begin_crossing(&change)?;
        let stage = self.next_stage(&change, &present)?;
        let Some(stage) = self.after_surplus(stage, &present)? else {
            self.erase_unrecorded(&change)?;
            self.end_crossing(&change)?;
            return self.complete(change, &present);
        };
        self.check_stage(&change, &present, &stage)?;
        if self.record.handover.as_ref().is_some_and(|handover| handover.role == Role::Successor) {
            let order = self.prepare_successor(&present, &stage)?;
            self.send_members(order, BTreeSet::new());
        } else {
            self.start_joining(&change, &stage)?;
            self.order_members(&present, &stage)?;
        }
        Err(Wait::Reconfigured { stage }.into())
    }

    /// Waits for members that will soon have caught up, or have erased their earlier shares.
    fn wait_for_stragglers(&mut self, change: &Change, present: &Present) -> Planned {
        // A replica that is about to leave may be unable to follow.
        let stays = |health: &&ReplicaHealth| {
            let replica = health.replica;
            self.is_member(replica)
                && !change.replaced.contains(&replica)
                && replica.0 < change.blueprint.replicas
        };
        let first = |which: &dyn Fn(&ReplicaHealth) -> bool| {
            self.replicas.iter().filter(stays).find(|health| which(health)).map(|health| health.replica)
        };
        let fetching = first(&catches_up);
        if let Some(replica) = fetching.filter(|_| !change.only_refreshes(&self.record.blueprint)) {
            return Err(Wait::CaughtUp { replica }.into());
        }
        // A member that hangs matters only to a further order. So it does not hold up a withdrawal.
        let has_orders = !change.replaced.is_empty()
            || change.refresh.is_some()
            || change.crosses
            || change.blueprint.replicas != self.record.blueprint.replicas;
        let behind =
            fetching.or(first(&hangs).filter(|_| has_orders)).map(|replica| Wait::CaughtUp { replica });
        let wait =
            behind.or(first(&|health| erases(health, present)).map(|replica| Wait::Erased { replica }));
        let Some((wait, change)) = wait.zip(self.record.change.as_mut()) else { return Ok(()) };
        if still_waits(change, present.configuration, self.now.clock) { Err(wait.into()) } else { Ok(()) }
    }

    /// The change that the next order makes. `None` if the group is the wanted one.
    fn next_stage(&mut self, change: &Change, present: &Present) -> Planned<Option<Stage>> {
        let (here, wanted) = (Shape::of_voters(&present.voters), Shape::of(&change.blueprint)?);
        let vacant: BTreeSet<ReplicaId> =
            (0..here.replicas).map(ReplicaId::at).filter(|replica| !self.is_member(*replica)).collect();
        let failing = &change.replaced & &self.failing();
        let begun = self.record.handover.as_ref().map(|handover| handover.replica);
        let begun = &change.replaced & &begun.into_iter().collect();
        // The service lacks these replicas already, and cannot spare another one before they are replaced.
        let first = [&vacant, &failing, &begun].into_iter().find(|replicas| !replicas.is_empty());
        let unchangeable = || DeployError::Unchangeable { name: change.blueprint.name.clone() };
        let mut planned = stages(here, wanted, first.unwrap_or(&change.replaced)).ok_or_else(unchangeable)?;
        // A group shrinks at its end, and needs the replicas that leave later until then.
        let leaves_later = |replica: &ReplicaId| {
            replica.index() >= wanted.replicas
                && planned.first().is_some_and(|stage| !stage.leave.contains(replica))
        };
        if let Some(first) = first.filter(|first| first.iter().any(leaves_later)) {
            planned = stages(here, here, first).ok_or_else(unchangeable)?;
        }
        let stage =
            planned.into_iter().next().or_else(|| self.refresh(present).then(|| Stage::refresh(here)));
        let is_open = |order: &&Reconfiguration| {
            (order.configuration, &order.before) == (present.configuration, &present.voters)
        };
        match self.wanted.last_order.as_deref().filter(is_open).map(Stage::of) {
            // Its wish was withdrawn. The order is void once another one has ended the configuration.
            Some(open) if vacant.is_empty() && stage.as_ref() != Some(&open) => {
                Ok(Some(Stage::refresh(here)))
            }
            None if self.record.replicas.len() > here.replicas.max(wanted.replicas) => {
                self.push(Step::Retire(here.replicas.max(wanted.replicas)));
                Err(Wait::Performed.into())
            }
            _ => Ok(stage),
        }
    }

    /// The replicas that the service lacks.
    pub(super) fn failing(&self) -> BTreeSet<ReplicaId> {
        let cut_off = Diagnosis::of(&self.record, self.inventory.watch, self.replicas.to_vec()).cut_off;
        self.those(|health| health.part() == Part::None || cut_off.contains(&health.replica))
    }

    /// Whether new shares are wanted, and not dealt yet.
    fn refresh(&mut self, present: &Present) -> bool {
        let refresh = self.record.change.as_mut().and_then(|change| change.refresh.as_mut());
        refresh.is_some_and(|refresh| match *refresh {
            Refresh::After(epoch) => epoch >= present.epoch,
            Refresh::Wanted => {
                *refresh = Refresh::After(present.epoch);
                true
            }
        })
    }

    /// Waits while the service might stop, or lose its key, if the stage began now.
    fn check_stage(&mut self, change: &Change, present: &Present, stage: &Stage) -> Planned {
        let (members, faults) = (present.voters.keys.len(), usize::from(present.voters.faults));
        let needed = (members - faults).max(stage.replicas - usize::from(stage.faults));
        let working = self.working_without(&stage.leave, needed)?;
        // Only members that stay can give the next ones shares of the service key.
        let status = |replica: &ReplicaId| self.replicas[replica.index()].status();
        if working.iter().filter_map(status).filter(|status| status.share).count() <= faults {
            return Err(Wait::OthersHaveShares.into());
        }
        let staying: Vec<ReplicaId> =
            self.record.replica_ids().filter(|replica| self.is_member(*replica)).collect();
        // A lagging replica reports its share of an earlier epoch.
        let shares: Vec<bool> =
            (staying.iter().filter(|replica| !stage.leave.contains(replica)).filter_map(status))
                .filter(|status| status.configuration == present.configuration && !status.reshares)
                .map(|status| status.share)
                .collect();
        // If a member is erased already, the stage has passed this check before.
        if staying.len() == members
            && shares.iter().filter(|has| **has).count() < present.voters.holders_needed()
        {
            if shares.contains(&false) {
                self.order_members(present, &Stage::refresh(Shape::of_voters(&present.voters)))?;
            }
            return Err(Wait::OthersHaveShares.into());
        }
        // Clients have trusted the key of a replaced replica, so it has to be deleted with the replica.
        let mut replaced = stage.join.intersection(&change.replaced).filter(|_| change.distrusts);
        let hidden = replaced.find(|replica| self.inventory.machines[replica.index()].location.is_away());
        hidden.map_or(Ok(()), |&replica| Err(Wait::Reachable { replica }.into()))
    }

    /// Starts the replicas that join, and notes their keys.
    fn start_joining(&mut self, change: &Change, stage: &Stage) -> Planned {
        let mut silent = None;
        for &replica in &stage.join {
            let seen = self.inventory.machines.get(replica.index());
            match seen {
                Some(_) if change.replaced.contains(&replica) => {
                    if stage.replaces().is_none() || !self.begin_handover(replica, change) {
                        self.take_away(replica, Absence::Replacement)?;
                    }
                }
                Some(seen) if seen.location.runs() => {
                    if let Some(file) = seen.current() {
                        self.note_keys(replica, &file.replica)?;
                        continue;
                    }
                }
                // It has begun to join, so the others may know its keys.
                Some(seen) if seen.has_genesis => self.act(replica, Action::Start),
                // The record lists replicas without gaps.
                None if replica.index() > self.replicas.len() => {}
                None => self.add(replica),
                Some(_) => self.act(replica, Action::Create),
            }
            silent = silent.or(Some(replica));
        }
        silent.map_or(Ok(()), |replica| Err(Wait::Published { replica }.into()))
    }

    /// Creates a further replica. The record names its place first, since the planner that starts it may be
    /// killed, or may lose the service to another machine, before it has recorded the replica.
    fn add(&mut self, replica: ReplicaId) {
        let mut placed = self.record.clone();
        placed.place(replica);
        let place = placed.blueprint.place_of(replica.index()).cloned();
        let Some(change) = &mut self.record.change else { return };
        match change.unrecorded.entry(replica).or_insert_with(|| place.clone()).clone() {
            noted if noted == place => self.act(replica, Action::Create),
            noted => self.push(Step::EraseUnrecorded(replica, noted.map(Box::new))),
        }
    }

    fn erase_unrecorded(&mut self, change: &Change) -> Planned {
        for (&replica, place) in &change.unrecorded {
            self.push(Step::EraseUnrecorded(replica, place.clone().map(Box::new)));
        }
        if change.unrecorded.is_empty() { Ok(()) } else { Err(Wait::Performed.into()) }
    }

    /// Notes the keys that a new replica has published.
    pub(super) fn note_keys(&mut self, replica: ReplicaId, public: &Public) -> Planned {
        self.check_core(replica, public)?;
        self.record.replicas[replica.index()].public = Some(public.clone());
        Ok(())
    }

    pub(super) fn check_core(&self, replica: ReplicaId, public: &Public) -> Planned {
        if self.record.needed_core() == CoreKind::Tpm && !is_certified(public) {
            return Err(DeployError::unclear(replica, "no TPM has certified its trusted core").into());
        }
        Ok(())
    }

    fn order_members(&mut self, present: &Present, stage: &Stage) -> Planned {
        let order = self.sign_members(present, self.next_members(present, stage)?)?;
        let joining =
            stage.join.iter().filter(|replica| !self.inventory.machines[replica.index()].has_genesis);
        self.send_members(order, joining.copied().collect());
        Ok(())
    }

    /// The group after a stage, with the replicas that the record lists.
    pub(super) fn next_members(&self, present: &Present, stage: &Stage) -> Planned<Membership> {
        let protocol = protocol_of(&stage.protocol)?;
        let other =
            Some(protocol.profile().model).filter(|model| *model != present.voters.protocol.profile().model);
        let members = (0..stage.replicas).map(|index| self.member(ReplicaId::at(index), other));
        Ok(Membership { protocol, faults: stage.faults, members: members.collect::<Result<_, _>>()? })
    }

    pub(super) fn sign_members(&self, present: &Present, next: Membership) -> Planned<Reconfiguration> {
        let (signer, service) = self.signer()?;
        Ok(Reconfiguration::sign(signer, service, present.configuration, present.voters.clone(), next))
    }

    fn send_members(&mut self, order: Reconfiguration, joining: BTreeSet<ReplicaId>) {
        self.record.change.iter_mut().for_each(|change| change.is_ordered = true);
        self.push(Step::Reconfigure { order: Box::new(order), joining, to: self.answering() });
    }

    /// A member as the order names it: with its current incarnation, or with the one on which a protocol for
    /// `other` kinds of faults counts.
    fn member(&self, replica: ReplicaId, other: Option<FaultModel>) -> Result<Member, DeployError> {
        let known = || self.record.replicas.get(replica.index())?.public.clone();
        let public = self.admissible(replica).ok().flatten().or_else(known);
        let public = public.ok_or_else(|| DeployError::unclear(replica, "it has not published its keys"))?;
        let seen = &self.inventory.machines[replica.index()];
        // A replica that is away is readmitted when it returns.
        let Some((model, file)) = other.zip(seen.current()) else { return Ok(public.member()) };
        let incarnation = match file.incarnations {
            Some(incarnations) => incarnations.under(model),
            // A new replica has only one until it has read its genesis.
            None if !self.is_member(replica) => file.replica.incarnation,
            None => {
                let why = "its program or its agent is of an earlier release; `smrcloud up` replaces them";
                return Err(DeployError::unclear(replica, why));
            }
        };
        Ok(Public { incarnation, ..public }.member())
    }

    /// Makes the wanted blueprint the current one.
    fn complete(&mut self, change: Change, present: &Present) -> Planned {
        let blueprint = &mut self.record.blueprint;
        *blueprint = blueprint.with_group_of(&change.blueprint);
        blueprint.number += 1;
        (blueprint.choices, blueprint.warnings) = (change.blueprint.choices, change.blueprint.warnings);
        self.record.change = None;
        // The endpoints in the descriptor become those of the new group.
        self.record.follow(&[]);
        // Clients that have asked for the signature of the service continue to get it.
        if let Some(descriptor) =
            self.record.descriptor.as_mut().filter(|it| it.proofs.contains(&ProofKind::Channel))
        {
            descriptor.proofs = proofs(present.voters.protocol);
        }
        // Their shares of the service key are void now.
        self.push(Step::DeleteReplaced);
        self.report(Progress::Regrouped { replicas: self.record.blueprint.replicas });
        let replicas: Vec<ReplicaId> =
            self.those(|health| !has_erased(health, present)).into_iter().collect();
        if change.is_ordered && !replicas.is_empty() {
            self.report(Progress::Unerased { name: change.blueprint.name, replicas });
        }
        Ok(())
    }
}

/// Whether a member answers, and will soon take part fully. Without its certificate, it serves no clients.
fn catches_up(replica: &ReplicaHealth) -> bool {
    let status = replica.status().filter(|status| status.halted.is_none());
    status.is_some_and(|status| replica.part() != Part::Full || !status.certified)
}

/// Whether a member runs on a machine that answers, but does not answer itself.
fn hangs(replica: &ReplicaHealth) -> bool {
    matches!(replica.state, ReplicaState::Down { is_away: false, .. })
}

/// Whether a member runs, and will soon erase its previous share.
fn erases(replica: &ReplicaHealth, present: &Present) -> bool {
    let status = replica.status().filter(|status| status.halted.is_none());
    status.is_some_and(|status| status.old_shares == OldShares::Erasing || status.epoch < present.epoch)
}

/// Whether a member reports that it has only the current share.
fn has_erased(replica: &ReplicaHealth, present: &Present) -> bool {
    replica
        .status()
        .is_some_and(|status| status.old_shares == OldShares::Erased && status.epoch >= present.epoch)
}

/// Whether the wait for stragglers in this configuration continues. The first call begins it.
fn still_waits(change: &mut Change, configuration: ConfigurationNumber, now: Timestamp) -> bool {
    change.waits.take_if(|(begun_in, _)| *begun_in != configuration);
    let (_, since) = change.waits.get_or_insert((configuration, now));
    now.0.abs_diff(since.0) < STRAGGLER_TIMEOUT_MS
}

#[cfg(test)]
mod tests {
    use smr_crypto::IdentityKey;
    use smr_fixtures::blueprint;
    use smr_machines::process::no_process;
    use smr_records::Wanted;
    use smr_records::record::ReplicaRecord;

    use super::*;
    use crate::inventory::Inventory;
    use crate::inventory::diagnosis::tests::four_with;
    use crate::planner::repair::tests::{machine, public, round};
    use crate::planner::wish::Wish;
    use crate::planner::{Goal, Now, Planner};

    #[test]
    fn a_member_that_hangs_holds_up_a_change_but_not_its_withdrawal() {
        let member = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let mut replicas = four_with(|status| status.members = vec![public(0).identity; 4]);
        replicas[2].state = ReplicaState::Down { reason: "no answer".to_owned(), is_away: false };
        let inventory = Inventory { replicas, machines: vec![machine(0, None); 4], ..Inventory::default() };
        let after = |wish: Wish, mut record: Record| {
            wish.note(&mut record).unwrap();
            round(
                &mut Planner::new(Goal::Change(Box::new(record.clone()))),
                record,
                &inventory,
                Duration::ZERO,
            )
        };
        let service = Some(smr_wire::ServiceId(smr_crypto::Digest::default()));
        let record = Record { service, replicas: vec![member; 4], ..Record::new(blueprint("kv", 1)) };
        let (record, steps, _) = after(Wish::Group(Box::new(blueprint("kv", 2))), record);
        assert!(steps.is_empty() && record.change.is_some(), "{steps:?}");
        let (record, _, news) = after(Wish::Withdrawal, record);
        assert_eq!(record.change, None);
        assert!(!format!("{news:?}").contains("Unerased"), "no shares were dealt: {news:?}");
    }

    #[test]
    fn a_withdrawal_erases_a_further_replica_that_was_never_recorded() {
        let member = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let replicas = four_with(|status| status.members = vec![public(0).identity; 4]);
        let inventory = Inventory { replicas, machines: vec![machine(0, None); 4], ..Inventory::default() };
        let service = Some(smr_wire::ServiceId(smr_crypto::Digest::default()));
        let mut record = Record { service, replicas: vec![member; 4], ..Record::new(blueprint("kv", 1)) };
        let mut steps_after = |wish: Wish| {
            wish.note(&mut record).unwrap();
            let steps;
            let mut planner = Planner::new(Goal::Change(Box::new(record.clone())));
            (record, steps, _) = round(&mut planner, record.clone(), &inventory, Duration::ZERO);
            steps
        };
        let grows = steps_after(Wish::Group(Box::new(blueprint("kv", 2))));
        assert_eq!(grows, [Step::Replica(ReplicaId(4), Action::Create)]);
        assert_eq!(steps_after(Wish::Withdrawal), [Step::EraseUnrecorded(ReplicaId(4), None)]);
    }

    #[test]
    fn a_further_replica_stays_after_a_withdrawal_while_the_log_may_accept_its_order() {
        let member = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let replicas = four_with(|status| status.members = vec![public(0).identity; 4]);
        let inventory = Inventory { replicas, machines: vec![machine(0, None); 5], ..Inventory::default() };
        let (key, service) =
            (|| IdentityKey::from_seed(&[1; 32]), smr_wire::ServiceId(smr_crypto::Digest::default()));
        let mut record =
            Record { service: Some(service), replicas: vec![member; 5], ..Record::new(blueprint("kv", 1)) };
        record.change = Some(Change::to(record.blueprint.clone()));
        let Present { configuration, voters, .. } =
            Present::of(&inventory.replicas, &record.blueprint).unwrap();
        let next = Membership { protocol: voters.protocol, faults: 1, members: vec![public(0).member(); 5] };
        let order = Box::new(Reconfiguration::sign(&key(), service, configuration, voters, next));
        let retires = |last_order| {
            let (record, signer) = (record.clone(), Some(key()));
            let mut planner = Planner::new(Goal::Change(Box::new(record.clone())));
            let wanted = Wanted { record, genesis: None, runs: None, last_order, signer, next_signer: None };
            let now = Now { clock: Timestamp(0), elapsed: Duration::ZERO };
            planner.plan(&wanted, &inventory, now).steps.contains(&Step::Retire(4))
        };
        assert!(retires(None) && !retires(Some(order)));
    }

    #[test]
    fn a_change_waits_for_a_limited_time_in_each_configuration() {
        let (mut change, timeout) = (Change::to(blueprint("kv", 1)), STRAGGLER_TIMEOUT_MS);
        let looks = [(3, 500), (3, 499 + timeout), (3, 500 + timeout), (4, 501 + timeout)];
        let waits =
            looks.map(|(number, now)| still_waits(&mut change, ConfigurationNumber(number), Timestamp(now)));
        assert_eq!(waits, [true, true, false, true]);
    }
}
