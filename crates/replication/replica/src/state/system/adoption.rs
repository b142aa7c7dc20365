//! Names the *source*: the replica whose state all others take at the next checkpoints. The rules are in
//! `docs/internals/confirmation.md`.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_genesis::genesis::Genesis;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::state::system::{Applied, SystemState};

/// Time for which a replica that has offered its state is the source, in ms of agreed time.
const OFFERED_MS: u64 = 10_000;

/// Part of the replicated state.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Adoption {
    /// The number of the last [order](crate::Adopt).
    pub order: u32,
    /// The slot that has named the last source.
    pub slot: Slot,
    term: Option<Term>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Term {
    source: ReplicaId,
    /// The agreed time can be set back, which must not prolong the term.
    from: Timestamp,
    until: Timestamp,
    /// The number of the release that ends it.
    release: u32,
}

impl Adoption {
    pub fn source(&self) -> Option<ReplicaId> {
        self.term.map(|term| term.source)
    }

    /// Ends the term, and makes the orders up to this number obsolete.
    pub(crate) fn revoke_up_to(&mut self, order: u32) {
        (self.order, self.term) = (self.order.max(order), None);
    }

    /// Ends the term of an outvoted replica, which reaches no further checkpoint.
    pub(crate) fn withdraw(&mut self, outvoted: ReplicaId) {
        self.term.take_if(|term| term.source == outvoted);
    }
}

impl SystemState {
    /// Makes a member the source up to an agreed time. A checkpoint follows.
    pub(crate) fn adopt(&mut self, source: ReplicaId, until: Timestamp) -> Applied {
        let term = Term { source, from: self.time, until, release: self.programs.next_number() };
        (self.adoption.slot, self.adoption.term) = (self.slot, Some(term));
        Applied::Checkpoint
    }

    /// Applies the offer of `author`, which knew the adoption in slot `last`. The first of several wins.
    /// Only a replica that cannot lie, and that holds confirmed results, needs no administrator for it.
    pub(crate) fn adopt_offered(
        &mut self,
        author: ReplicaId,
        last: Slot,
        model: FaultModel,
        genesis: &Genesis,
    ) -> Option<Applied> {
        let is_safe = model == FaultModel::Crash && self.configurations.current().config(genesis).confirm > 0;
        (is_safe && last == self.adoption.slot).then(|| self.adopt(author, self.time.plus_ms(OFFERED_MS)))
    }

    /// Ends a term that is over. It covers a checkpoint that is due, and a barrier that is known: no slot
    /// could name a source after that.
    pub(crate) fn expire_adoption(&mut self) {
        let Some(Term { source, from, until, release }) = self.adoption.term else { return };
        let lasts = (from..=until).contains(&self.time)
            && release == self.programs.next_number()
            && self.configurations.current().members.contains_key(&source);
        if !lasts && self.configurations.barrier().is_none() && !self.confirmation.is_checkpoint_due() {
            self.adoption.term = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_crypto::Digest;
    use smr_genesis::genesis::FirstConfiguration;

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::state::programs::{Begins, Release};
    use crate::{Adopt, Order};

    #[test]
    fn only_the_first_offer_counts_and_only_under_crash_faults_with_confirmation() {
        let source = |protocol, confirm| {
            let mut first = FirstConfiguration::clone(&genesis(protocol, 1));
            first.config.confirm = confirm;
            let genesis = Genesis::new(first);
            let mut state = SystemState { slot: Slot(5), ..SystemState::new(&genesis) };
            for author in [2, 1] {
                state.adopt_offered(ReplicaId(author), Slot(0), genesis.group().model, &genesis);
            }
            state.adoption.source()
        };
        assert_eq!(source(ProtocolName::Paxos, 1), Some(ReplicaId(2)));
        for (protocol, confirm) in
            [(ProtocolName::Paxos, 0), (ProtocolName::Pbft, 1), (ProtocolName::Minbft, 1)]
        {
            assert_eq!(source(protocol, confirm), None);
        }
    }

    #[test]
    fn an_order_counts_once_and_until_its_time_or_a_release_but_covers_a_barrier() {
        let (genesis, administrator) = (genesis(ProtocolName::Pbft, 1), key(ADMINISTRATOR));
        let service = genesis.service();
        let order = Order::from(Adopt::sign(&administrator, service, 1, ReplicaId(2), Timestamp(50)));
        let lasts = |time, change: &dyn Fn(&mut SystemState)| {
            let mut state = SystemState::new(&genesis);
            assert_eq!(
                [(); 2].map(|()| order.apply(&mut state, &genesis)),
                [Some(Applied::Checkpoint), None]
            );
            change(&mut state);
            state.begin_slot(Slot(1), &Digest::default(), Timestamp(time));
            state.adoption.source().is_some()
        };
        assert!(lasts(50, &|_| ()) && !lasts(51, &|_| ()));
        assert_eq!(
            [1, 2].map(|it| lasts(50, &|state| state.adoption.withdraw(ReplicaId(it)))),
            [true, false]
        );
        assert!(lasts(51, &|state| _ = state.next_configuration(&genesis)));
        let release = Release::sign(&administrator, service, 1, Begins::AtOnce, vec![Digest::default()]);
        assert!(!lasts(50, &|state| assert!(state.programs.release(&release, Slot(0)))));
        let mut late = SystemState { time: Timestamp(51), ..SystemState::new(&genesis) };
        assert_eq!(order.apply(&mut late, &genesis), None, "a faulty replica has held it back");
    }
}
