//! Measures and reports the load, and hands the [choice](crate::primary_choice) of a primary to the ordering.

use smr_consensus::batch::EntryBody;
use smr_consensus::{Batch, EngineEvent, Protocol as _};
use smr_predict::latency::{Answering, Group};
use smr_wire::ReplicaId;
use smr_wire::client::CommandId;

use super::Replica;
use crate::interface::message::PeerMessage;
use crate::interface::status::Phase;
use crate::parameters::primary_choice::{Count, LoadReport, Service, Term};

impl Replica {
    pub(super) fn tick_primary_choice(&mut self) {
        self.note_view();
        if !self.primary_choice.tick() {
            return;
        }
        let (group, me) = (self.local.group.clone(), self.local.me);
        let to_peer_ms = |peer| self.round_trips.to_peer_ms(peer).and_then(|ms| u16::try_from(ms).ok());
        let round_trips_ms =
            group.members().map(|peer| to_peer_ms(peer).unwrap_or(LoadReport::NO_ECHO)).collect();
        if let Some(report) = self.primary_choice.report(round_trips_ms)
            && self.is_candidate()
        {
            self.primary_choice.add(me, report.clone());
            self.broadcast(PeerMessage::Load(report));
        }
        let service = Service {
            protocol: self.engine.name().profile(),
            replicas: group.size(),
            faults: group.faults,
            answering: if self.confirms() { Answering::Confirmed } else { Answering::AtOnce },
        };
        let chosen = self.primary_choice.choose(me, &service);
        self.inbox.extend(chosen.map(|chosen| EngineEvent::Prefer(chosen.to)));
    }

    /// Counts the commands of a decided batch.
    pub(super) fn count_load(&mut self, batch: &Batch) {
        for entry in batch.entries() {
            let EntryBody::Client(request) = entry.body() else { continue };
            let commands = CommandId::all(&request.call);
            let is_own = commands.last().is_some_and(|last| self.waiting.contains(&(request.client, *last)));
            let all = commands.len() as u64;
            self.primary_choice.count(Count { all, own: if is_own { all } else { 0 } });
        }
    }

    /// A report of another size is for other members.
    pub(super) fn on_load(&mut self, from: ReplicaId, report: LoadReport) {
        if report.round_trips_ms.len() == self.local.group.size() {
            self.primary_choice.add(from, report);
        }
    }

    /// Also called for each observation of the ordering, since a view may last less than a period.
    pub(super) fn note_view(&mut self) {
        let (group, view) = (&self.local.group, self.engine.status().view);
        let term = Term { configuration: group.configuration, view, primary: group.primary_of(view) };
        self.primary_choice.enter(term);
    }

    /// Whether this replica could take over. Only then does it report, and consent to a move.
    fn is_candidate(&self) -> bool {
        self.config.primary_moves > 0
            && Group::has_primary(&self.engine.name().profile())
            && !self.finishing.is_asked()
            && self.status().phase == Phase::Ready
    }
}
