//! How a replica that has missed the end of its configuration finds the members of a later one, and fetches
//! their state.

use smr_consensus::Protocol;
use smr_consensus::checkpoint::CheckpointCertificate;

use super::Transition;
use crate::membership::reconfiguration::Reconfiguration;
use crate::orders::Order;
use crate::replica::Replica;

/// Number of periods without progress after which a replica at the end of its configuration turns to the
/// members of the next one, or back.
const PERIODS_AT_AN_END: u32 = 10;

/// Number of periods in which the guessed members have to show a later state. Peers show it once in a period.
const PERIODS_TO_ANSWER: u32 = 3;

impl Transition {
    /// Accepts certificates of the members in `order`, to fetch their state.
    pub(in crate::replica) fn follow(&mut self, order: Box<Reconfiguration>) {
        (self.later, self.before_later) = (Some(order), None);
    }

    /// Whether it is time to ask the other members. Each interrupted transfer doubles the length of a turn.
    /// So a transfer of any size finally fits into one, and a faulty source cannot prevent the next turn.
    fn has_turn_ended(&self) -> bool {
        self.stood.is_multiple_of(PERIODS_AT_AN_END.saturating_mul(2u32.saturating_pow(self.interruptions)))
    }

    /// Whether the guessed members still have time to show a later state.
    /// Each turn, also a longer one, begins at a multiple of [`PERIODS_AT_AN_END`].
    fn awaits_answer(&self) -> bool {
        self.stood >= PERIODS_AT_AN_END && self.stood % PERIODS_AT_AN_END < PERIODS_TO_ANSWER
    }

    /// Keeps the newest order, or the administrator's. A faulty peer may repeat an old one without pause.
    fn report(&mut self, order: Box<Reconfiguration>) {
        let is_old = self.reported.as_ref().is_some_and(|known| known.configuration > order.configuration);
        if !is_old && !self.is_from_administrator {
            self.reported = Some(order);
        }
    }
}

impl Replica {
    /// Handles the order with which the members of a later configuration began, according to a peer.
    pub(in crate::replica) fn on_reconfigured(&mut self, order: Box<Reconfiguration>) {
        // A faulty peer may repeat an older order than the one that this replica follows.
        let followed = self.transition.later.as_ref().filter(|_| !self.transition.is_guess);
        let newest = followed.map_or(self.local.group.configuration, |order| order.configuration);
        let Transition { later, before_later, .. } = &self.transition;
        let precedes = later.as_ref().is_some_and(|later| later.before == order.next.voters())
            && before_later.as_ref().is_none_or(|known| known.configuration < order.configuration);
        let is_new = order.configuration >= newest;
        if !(is_new || precedes)
            || !order.names(self.local.me, &self.secrets.identity.public())
            || !order.verify(self.service, &self.administrator())
        {
            return;
        }
        if is_new {
            self.transition.report(order);
        } else {
            self.transition.before_later = Some(order);
            self.regroup();
        }
    }

    /// Handles a verified order for another group. If it names a replica that is about to join, that
    /// one looks for the state among these members.
    pub(in crate::replica) fn on_reconfigure(&mut self, order: Box<Reconfiguration>) {
        let is_newer = self.transition.later.as_ref().is_some_and(|known| {
            order.configuration > known.configuration
                && order.names(self.local.me, &self.secrets.identity.public())
        });
        if is_newer {
            self.transition.is_guess = false;
            self.turn_to(order);
        } else if order.configuration > self.local.group.configuration {
            (self.transition.reported, self.transition.is_from_administrator) = (None, false);
            self.on_reconfigured(order);
            self.transition.is_from_administrator = self.transition.reported.is_some();
        } else {
            self.keep_order(Order::Reconfigure(order));
            self.advance_keys();
        }
    }

    /// Handles the state with which a later configuration may have begun.
    ///
    /// If this replica has the same state, it only missed the certificate. Otherwise it waits before it
    /// fetches the state. So a faulty peer cannot make it fetch a state that it is about to reach by
    /// execution.
    pub(in crate::replica) fn on_moved(&mut self, certificate: CheckpointCertificate) {
        self.transition.moved = self.transition.moved.max(Some(certificate.checkpoint.slot));
        self.settle_checkpoint(certificate);
    }

    /// Notes that the application stands still until another slot is admitted.
    pub(in crate::replica) fn note_starving(&mut self) {
        self.transition.starved = Some(self.system.slot);
    }

    /// Whether this replica cannot proceed in its configuration. Either it has executed all decided slots, or
    /// the rest waits for further commands, or for the decision on one. These will not come. Other commands
    /// that only take long do not count.
    fn is_at_a_loss(&self) -> bool {
        let decided = self.engine.status().decided;
        let starves = self.transition.starved == Some(self.system.slot);
        let waits = starves || self.confirming.awaits_others();
        decided <= self.executed || (waits && decided == self.system.slot)
    }

    /// Ends a period. Fetches the state of a later configuration if this replica has made no progress.
    pub(in crate::replica) fn tick_configurations(&mut self) {
        self.transition.shown.clear();
        let before = std::mem::replace(&mut self.transition.executed_before, self.executed);
        self.transition.moved = self.transition.moved.filter(|slot| *slot > self.system.slot);
        let stands = before == self.executed && self.is_at_a_loss();
        if let Some(slot) = self.transition.moved.filter(|_| stands) {
            self.want_state(slot);
        }
        self.transition.stood = if stands { self.transition.stood + 1 } else { 0 };
        if !self.transfer.is_wanted() {
            self.transition.interruptions = 0;
            // The replica has caught up in its configuration, or the guessed members have shown no state.
            if self.transition.is_guess && !self.is_at_the_end() && !self.transition.awaits_answer() {
                self.turn_back();
            }
        }
        let ahead = std::mem::take(&mut self.transition.ahead);
        if stands {
            self.turn_to_next_members(ahead.len());
        }
        self.ask_to_rejoin();
    }

    /// Fetches the state from the members of a later configuration, if one has begun. `ahead` peers say
    /// that they are in it.
    fn turn_to_next_members(&mut self, ahead: usize) {
        let is_sure = ahead >= self.local.group.one_correct() || self.transition.is_from_administrator;
        // A faulty peer may have sent the order early. Then the previous members still need this replica's
        // vote for their last state, or only they can help it. So without a correct witness, it turns to the
        // ones and the others by turns.
        let turn = self.transition.has_turn_ended();
        let is_stranded = self.is_stranded();
        // Certificates of new members verify only while the replica follows their order.
        let may_lag = is_stranded || (ahead > 0 && self.restoring.is_none());
        let may_guess = self.is_confirmed_by_log() || (may_lag && !self.transition.fetches());
        if turn && !is_sure && self.transition.is_guess && (is_stranded || !self.transfer.is_wanted()) {
            self.turn_back();
        } else if (is_sure || (turn && may_guess))
            && let Some(order) = self.transition.reported.take()
        {
            self.transition.is_from_administrator = false;
            if self.transition.later.as_ref() != Some(&order) {
                self.transition.is_guess = !is_sure;
                self.turn_to(order);
            } else if is_sure && std::mem::take(&mut self.transition.is_guess) {
                self.regroup();
            }
        }
    }

    /// Whether this replica waits for a state. If the members that leave have failed, fewer than f+1 of its
    /// peers can be in the next configuration.
    fn is_stranded(&self) -> bool {
        self.transfer.is_wanted() && self.restoring.is_none()
    }

    /// Fetches the state from the members in `order` from now on.
    fn turn_to(&mut self, order: Box<Reconfiguration>) {
        self.transition.follow(order);
        self.ask_other_replicas();
    }

    /// Gives up a guess, and returns to the members of this configuration.
    fn turn_back(&mut self) {
        (self.transition.later, self.transition.is_guess) = (None, false);
        self.ask_other_replicas();
    }

    /// They may have other numbers than the ones that were asked before, and those may have left.
    fn ask_other_replicas(&mut self) {
        self.regroup();
        self.transition.interruptions += u32::from(self.transfer.progress().is_some());
        self.transfer.leave_all();
        if self.restoring.is_none() {
            self.seek_state();
        }
    }

    /// Number of replicas that this one may ask for a state, and how many of them include a correct one.
    pub(in crate::replica) fn askable(&self) -> (usize, usize) {
        match &self.transition.later {
            Some(order) => (order.next.members.len(), usize::from(order.next.faults) + 1),
            None => (self.local.group.size(), self.local.group.one_correct()),
        }
    }

    /// Whether the log that this replica executed ends with the reported order.
    fn is_confirmed_by_log(&self) -> bool {
        let begun = self.system.resharing.begun(self.system.configurations.current());
        self.is_at_the_end() && begun.is_some() && begun == self.transition.reported.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::ProtocolName;
    use smr_crypto::Digest;
    use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

    use super::*;
    use crate::Genesis;
    use crate::common::{genesis, key};
    use crate::interface::effect::{Effect, Event, KnownReplicas, Timer};
    use crate::interface::message::{Message, Offer, PeerMessage};
    use crate::replica::configuration::tests::{certificate, step, take_over, waiting, without};
    use crate::state::configuration::Configuration;
    use crate::state::system::SystemState;

    #[test]
    fn a_replica_left_in_an_old_configuration_fetches_the_state_once_it_cannot_proceed() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let asks = |replica: &mut Replica, event| {
            let is_query = |effect: &Effect| {
                matches!(effect, Effect::Send { message: Message::Peer(PeerMessage::StateQuery { .. }), .. })
            };
            step(replica, event).iter().any(is_query)
        };
        let left_behind = |executed| {
            let mut replica = waiting(&genesis);
            take_over(&mut replica, Slot(10), SystemState::new(&genesis));
            replica.executed = executed;
            replica.on_moved(certificate(Slot(40)));
            assert!(!asks(&mut replica, Event::Timer(Timer::Repeat)), "it has had no time to continue");
            replica
        };
        let period = |replica: &mut Replica| asks(replica, Event::Timer(Timer::Repeat));

        assert!(period(&mut left_behind(Slot(10))), "everything is executed");
        let mut at_work = left_behind(Slot(9));
        assert!(!period(&mut at_work) && !period(&mut at_work), "commands may take long");
        assert!(!asks(&mut at_work, Event::Starving) && period(&mut at_work), "they wait for later ones");
    }

    #[test]
    fn the_administrator_leads_a_replica_to_members_that_it_does_not_know() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let mut next = Configuration::first(&genesis).membership();
        let before = next.voters();
        next.members[0].identity = key(70).public();
        next.members[1].identity = key(71).public();
        let order = |configuration| {
            let number = ConfigurationNumber(configuration);
            let signed =
                Reconfiguration::sign(&key(99), genesis.service(), number, before.clone(), next.clone());
            Box::new(signed)
        };
        let follows = |replica: &mut Replica| {
            step(replica, Event::Timer(Timer::Repeat));
            !replica.known_replicas().later.is_empty()
        };
        let mut replica = waiting(&genesis);
        replica.on_reconfigured(order(3));
        assert!(!follows(&mut replica), "a single peer reported it");
        step(&mut replica, Event::Order(Order::Reconfigure(order(0))));
        assert!(!follows(&mut replica), "the log has yet to decide on it");
        step(&mut replica, Event::Order(Order::Reconfigure(order(3))));
        assert!(follows(&mut replica));
    }

    #[test]
    fn a_replica_that_gets_no_state_asks_the_reported_members_and_its_own_by_turns() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, order) = (waiting(&genesis), without(1, &genesis).1);
        let follows_after_a_turn = |replica: &mut Replica| {
            replica.on_reconfigured(order.clone());
            for _ in 0..PERIODS_AT_AN_END {
                step(replica, Event::Timer(Timer::Repeat));
            }
            let known = replica.known_replicas();
            assert_eq!(known.order, None, "a guess is not stored");
            !known.later.is_empty()
        };
        assert!(!follows_after_a_turn(&mut replica), "it does not lag");
        replica.on_moved(certificate(Slot(40)));
        assert_eq!([(); 3].map(|()| follows_after_a_turn(&mut replica)), [true, false, true]);
    }

    #[test]
    fn a_single_peer_that_claims_to_be_ahead_has_three_periods_of_each_turn_to_prove_it() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, order) = (waiting(&genesis), without(1, &genesis).1);
        let follows = |_: &u32| {
            replica.on_reconfigured(order.clone());
            replica.transition.ahead.insert(ReplicaId(0));
            step(&mut replica, Event::Timer(Timer::Repeat));
            assert_eq!(replica.known_replicas().order, None, "a guess is not stored");
            replica.transition.fetches()
        };
        assert_eq!(Vec::from_iter((1..30).filter(follows)), [10, 11, 12, 20, 21, 22]);
    }

    #[test]
    fn a_faulty_peer_hides_neither_a_newer_order_nor_that_of_the_administrator() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let Reconfiguration { before, next, .. } = *without(1, &genesis).1;
        let order = |number| {
            let (number, service) = (ConfigurationNumber(number), genesis.service());
            Box::new(Reconfiguration::sign(&key(99), service, number, before.clone(), next.clone()))
        };
        let mut replica = waiting(&genesis);
        [1, 5, 1].into_iter().for_each(|number| replica.on_reconfigured(order(number)));
        assert_eq!(replica.transition.reported, Some(order(5)));
        step(&mut replica, Event::Order(Order::Reconfigure(order(3))));
        [1, 5].into_iter().for_each(|number| replica.on_reconfigured(order(number)));
        assert_eq!(regrouped(&mut replica).expect("it follows at once").order, Some(order(3)));
    }

    /// A replica that lags, and follows an order that one peer has reported.
    fn guessing(genesis: &Arc<Genesis>) -> (Replica, Box<Reconfiguration>) {
        let (mut replica, order) = (waiting(genesis), without(1, genesis).1);
        replica.on_moved(certificate(Slot(40)));
        replica.on_reconfigured(order.clone());
        for _ in 0..PERIODS_AT_AN_END {
            step(&mut replica, Event::Timer(Timer::Repeat));
        }
        assert!(replica.known_replicas().is_guess);
        (replica, order)
    }

    /// The members that the replica reports to its runtime in the next period.
    fn regrouped(replica: &mut Replica) -> Option<Arc<KnownReplicas>> {
        step(replica, Event::Timer(Timer::Repeat)).into_iter().find_map(|effect| match effect {
            Effect::Regroup(known) => Some(known),
            _ => None,
        })
    }

    #[test]
    fn turns_grow_longer_while_they_interrupt_a_transfer() {
        let (mut replica, order) = guessing(&Arc::new(genesis(ProtocolName::Minbft, 1)));
        let turns = [(); 5].map(|()| {
            let offer = Offer { certificate: certificate(Slot(40)), count: 1, root: Digest::default() };
            replica.on_state_offer(ReplicaId(0), offer);
            assert!(replica.transfer.progress().is_some());
            replica.on_reconfigured(order.clone());
            (1..1000).find(|_| regrouped(&mut replica).is_some()).expect("each turn ends")
        });
        assert_eq!(turns, [10, 20, 40, 80, 160]);
    }

    #[test]
    fn a_replica_that_catches_up_in_its_own_configuration_gives_up_its_guess() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, _) = guessing(&genesis);
        replica.transfer.finish();
        take_over(&mut replica, Slot(40), SystemState::new(&genesis));
        let known = regrouped(&mut replica).expect("it turns back at once");
        assert!(known.later.is_empty() && !known.is_guess);
    }

    #[test]
    fn a_wrong_guess_also_ends_at_the_barrier() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, _) = guessing(&genesis);
        replica.system = without(0, &genesis).0;
        replica.on_moved(certificate(replica.system.slot.next()));
        assert!(replica.is_at_the_end() && replica.transfer.is_wanted());
        let known = (0..PERIODS_AT_AN_END).find_map(|_| regrouped(&mut replica));
        assert!(known.expect("it turns back").later.is_empty());
    }

    #[test]
    fn a_guess_is_stored_once_enough_peers_confirm_it() {
        let (mut replica, order) = guessing(&Arc::new(genesis(ProtocolName::Minbft, 1)));
        replica.on_reconfigured(order.clone());
        replica.transition.ahead.extend([ReplicaId(0), ReplicaId(1)]);
        let known = regrouped(&mut replica).expect("the order is certain");
        assert!(known.order == Some(order) && !known.is_guess);
    }
}
