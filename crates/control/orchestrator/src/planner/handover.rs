//! Replaces a member that works, and gives up no good copy meanwhile.
//!
//! ```text
//!   create the successor --> pair it with the leaver, from which it copies the state and the share
//!   order the next members --> f+1 report them: the record names the successor
//!   the successor votes, and has its own share --> erase the leaver
//! ```
//!
//! At the same place this happens twice, through an interim replica. A member that has failed or is suspected
//! is erased first, and so is one whose place has no room for a second replica.

mod room;

use std::time::Duration;

use smr_records::change::Change;
use smr_records::record::ReplicaRecord;
use smr_records::record::handover::{Handover, Role};
use smr_replica::FORMAT;
use smr_replica::{CheckpointOrder, Pairing, Reconfiguration};
use smr_wire::ReplicaId;

use super::crossing::moved;
use super::news::{News, Progress};
use super::repair::SUSPECT_AGAIN_MS;
use super::round::{Condition, Planned, Round};
use super::stages::{Shape, Stage};
use super::step::{PartnerAction, Step};
use super::wait::Wait;
use crate::inventory::Partner;
use crate::inventory::present::Present;
use crate::inventory::replica_health::Part;
use room::lack_by_exit;

/// A replica of the pair is given up if it fails for this time, or makes no progress.
const OVERDUE_AFTER: Duration = Duration::from_secs(60);

/// Each restart of a partner lengthens the pause before the next one by this.
const RESTART_PAUSE: Duration = Duration::from_secs(5);

impl<'a> Round<'a> {
    /// Names the successor in the record once it is a member. The round ends then, because its inventory has
    /// the leaver under that number.
    pub(super) fn follow_handover(&mut self) -> Planned {
        let Some((handover, partner)) = self.successor() else { return Ok(()) };
        let (replica, mut swapped, mut replicas) =
            (handover.replica, self.record.swapped(), self.replicas.to_vec());
        replicas[replica.index()] = partner.health.clone();
        let has_joined = |present: Present| {
            present
                .voters
                .keys
                .get(replica.index())
                .is_some_and(|key| swapped.identity(replica) == Some(*key))
        };
        // Leaver and successor count as one reporter, so either may complete the f+1 reports.
        let groups =
            [&replicas[..], self.replicas].map(|reports| Present::of(reports, &self.record.blueprint));
        if !groups.into_iter().flatten().any(has_joined) {
            return Ok(());
        }
        if let Some(Handover { role, place, partner, .. }) = &mut swapped.handover {
            let left = self.record.blueprint.place_of(replica.index()).cloned();
            (*role, *place, partner.restarts) = (Role::Leaver, left, 0);
        }
        if let Some(change) = &mut swapped.change {
            change.replaced.remove(&replica);
            // The wish may have changed since the order.
            change.replaced.extend(moved(&swapped.blueprint, &change.blueprint).get(&replica));
        }
        swapped.unconfigured.insert(replica);
        self.record = swapped;
        self.push(Step::SendAddresses);
        self.push(Step::Configure([replica].into()));
        Err(Wait::Performed.into())
    }

    /// Needs no quorum, because the others may need the successor's vote, or the leaver's share.
    pub(super) fn repair_handover(&mut self) {
        let Some((handover, partner)) = self.partner() else { return };
        let pause = RESTART_PAUSE * handover.partner.restarts;
        if partner.health.has_ended() && self.outlasts(Condition::PartnerExited, pause) {
            self.start_partner();
        }
        self.pair_again();
    }

    /// Starts the partner if it has exited.
    pub(super) fn start_partner(&mut self) {
        let has_exited = |partner: &Partner| partner.health.has_ended() && partner.machine.has_genesis;
        if let Some((handover, _)) = self.partner().filter(|(_, partner)| has_exited(partner)) {
            self.push(Step::Partner(handover.replica, PartnerAction::Start));
        }
    }

    /// Links a new member to its leaver again. It has lost that one's share if it has restarted.
    pub(super) fn pair_again(&mut self) {
        let Some((handover, leaver)) = self.partner().filter(|(it, _)| it.role == Role::Leaver) else {
            return;
        };
        let (replica, member) = (handover.replica, &self.replicas[handover.replica.index()]);
        let contact = |kept: &ReplicaRecord| Some(kept.public.clone()?.member().contact());
        if member.status().is_some_and(|status| status.reshares && !status.share)
            && let Some(configuration) = leaver.health.status().map(|status| status.configuration)
            && let Some(leaver) = contact(&handover.partner)
            && let Some(successor) = contact(&self.record.replicas[replica.index()])
        {
            let pairing = Box::new(Pairing { configuration, leaver, successor });
            self.push(Step::Partner(replica, PartnerAction::Pair(pairing, None)));
        }
    }

    /// Erases a leaver once its successor counts. An interim successor is then due itself.
    pub(super) fn end_handover(&mut self, change: &Change, present: &Present) -> Planned {
        if let Some(Handover { replica, role: Role::Leaver, .. }) = self.record.handover {
            let successor = &self.replicas[replica.index()];
            let counts = successor.part() == Part::Full
                && successor.status().is_some_and(|status| status.share && status.epoch >= present.epoch);
            if !counts && !self.outlasts(Condition::SuccessorFails, OVERDUE_AFTER) {
                return Err(Wait::CaughtUp { replica }.into());
            }
            if change.distrusts && self.inventory.partner.iter().any(|it| it.machine.location.is_away()) {
                return Err(Wait::Reachable { replica }.into());
            }
            if !counts {
                self.warn(format!(
                    "the new replica {replica} does not work; the old one is no member, and is erased"
                ));
            }
            return self.erase_partner(replica);
        }
        let mut replaced = change.replaced.clone();
        replaced.extend(self.record.replica_ids().filter(|it| self.record.replicas[it.index()].is_interim()));
        if replaced == change.replaced {
            return Ok(());
        }
        self.record.change = Some(Change { replaced, ..change.clone() });
        Err(Wait::Performed.into())
    }

    /// The next stage, unless a successor has to be erased first. Its order must be void by then.
    pub(super) fn after_surplus(
        &mut self,
        stage: Option<Stage>,
        present: &Present,
    ) -> Planned<Option<Stage>> {
        let Some((handover, Partner { health, machine })) = self.successor() else { return Ok(stage) };
        let is_wanted = stage.as_ref().and_then(Stage::replaces) == Some(handover.replica)
            && handover.place == self.record.next_place(handover.replica);
        let is_lost = handover.partner.public.is_some() && health.has_ended() && !machine.has_genesis;
        let fails = health.status().is_none_or(|status| status.halted.is_some())
            && self.outlasts(Condition::SuccessorFails, OVERDUE_AFTER);
        let lack = lack_by_exit(handover, machine).filter(|_| self.stays_on_machine(handover.replica));
        if let Some((change, why)) = self.record.change.as_mut().zip(lack) {
            change.crowded.insert(handover.replica, why.to_owned());
        }
        if handover.role == Role::Successor && is_wanted && !is_lost && !fails && lack.is_none() {
            return Ok(stage);
        }
        self.record.handover.iter_mut().for_each(|handover| handover.role = Role::Surplus);
        if handover.signed_for >= Some(present.configuration) {
            return Ok(Some(Stage::refresh(Shape::of_voters(&present.voters))));
        }
        self.erase_partner(handover.replica)
    }

    /// Creates the successor of a member that can hand over to it. Returns whether it does.
    pub(super) fn begin_handover(&mut self, replica: ReplicaId, change: &Change) -> bool {
        let suspected = self.record.suspected.get(&replica);
        let is_good = self.is_member(replica)
            && !self.failing().contains(&replica)
            && self.replicas[replica.index()].status().is_some_and(|status| status.share)
            && suspected.is_none_or(|at| self.now.clock.since(*at) >= SUSPECT_AGAIN_MS);
        if !is_good || !self.reports().confirm(|status| status.version == FORMAT) {
            return false;
        }
        if let Some(why) = change.crowded.get(&replica).map(String::as_str).or(self.lack_of_room(replica)) {
            let text = format!(
                "replica {replica} stops before its successor starts, so the service survives one failure \
                 less meanwhile. There is no room for both: {why}"
            );
            self.warn(text);
            return false;
        }
        self.push(Step::Partner(replica, PartnerAction::Create(self.kind_of_successor(replica))));
        true
    }

    /// Prepares the successor in the record. Returns the order for it, once it is ready.
    pub(super) fn prepare_successor(&mut self, present: &Present, stage: &Stage) -> Planned<Reconfiguration> {
        let (handover, Partner { health, machine }) = self.successor().ok_or(Wait::Performed)?;
        let replica = handover.replica;
        let file = machine.current().filter(|_| !health.has_ended()).ok_or(Wait::Published { replica })?;
        // A later incarnation is readmitted as that of any member.
        let mut public = handover.partner.public.clone().unwrap_or_else(|| file.replica.clone());
        public.address.clone_from(&file.replica.address);
        self.check_core(replica, &public)?;
        let mut next = self.next_members(present, stage)?;
        let leaver = std::mem::replace(&mut next.members[replica.index()], public.clone().member()).contact();
        let (configuration, successor) = (present.configuration, next.members[replica.index()].contact());
        let (order, pairing) =
            (self.sign_members(present, next)?, Pairing { configuration, leaver, successor });
        if let Some(handover) = &mut self.record.handover {
            (handover.partner.public, handover.signed_for) = (Some(public), Some(configuration));
        }
        if self.wanted.last_order.as_deref() == Some(&order) {
            return Ok(order);
        }
        let [is_paired, is_leaver_paired] = [health, &self.replicas[replica.index()]]
            .map(|health| health.vitals.pairing.as_ref() == Some(&pairing));
        let (inherited, stable) = (health.vitals.inherited, self.reports().reached(|status| status.stable));
        if is_paired && stable.is_some_and(|stable| inherited.is_enough(stable)) {
            return Ok(order);
        }
        if is_paired && self.outlasts(Condition::Inherited(inherited.progress()), OVERDUE_AFTER) {
            self.warn(format!(
                "replica {replica} at {} sends too little to its successor at {}, and is replaced without its \
                 help. The service survives one failure less meanwhile",
                pairing.leaver.address, pairing.successor.address
            ));
            return Ok(order);
        }
        if !(is_paired && is_leaver_paired) {
            self.push(Step::Partner(replica, PartnerAction::Pair(Box::new(pairing), Some(Box::new(order)))));
        }
        if inherited.needs_second_copy() && stable == Some(inherited.slot) {
            let (signer, service) = self.signer()?;
            self.send("a checkpoint", CheckpointOrder::sign(signer, service, inherited.slot));
        }
        Err(Wait::Copied { replica }.into())
    }

    /// The partner, unless it is a leaver.
    pub(super) fn successor(&self) -> Option<(&'a Handover, &'a Partner)> {
        self.partner().filter(|(handover, _)| handover.role != Role::Leaver)
    }

    fn partner(&self) -> Option<(&'a Handover, &'a Partner)> {
        self.wanted.record.handover.as_ref().zip(self.inventory.partner.as_ref())
    }

    /// For the user of a command, or for the log of a supervisor.
    fn warn(&mut self, text: String) {
        self.report(News::Failed(text.clone()));
        self.report(Progress::Warning { text });
    }

    fn erase_partner<T>(&mut self, replica: ReplicaId) -> Planned<T> {
        self.push(Step::Partner(replica, PartnerAction::Erase));
        Err(Wait::Performed.into())
    }
}
