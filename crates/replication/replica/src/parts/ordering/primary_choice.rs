//! Measures and reports the load, and hands the [choice](crate::primary_choice) of a primary to the ordering.

use smr_consensus::{EngineEvent, Protocol};
use smr_genesis::parameters::primary_choice::{Count, LoadReport, Service, Term};
use smr_predict::latency::Answering;
use smr_wire::ReplicaId;

use super::Ordering;
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;

impl Ordering {
    /// A report of another size is for other members.
    pub(crate) fn on_load(&mut self, from: ReplicaId, report: LoadReport, cx: &Context) {
        if report.round_trips_ms.len() == cx.local.group.size() {
            self.primary_choice.add(from, report);
        }
    }

    /// Also called for each observation of the ordering, since a view may last less than a period.
    pub(crate) fn note_view(&mut self, cx: &Context) {
        let (group, view) = (&cx.local.group, self.engine.status().view);
        let term = Term { configuration: group.configuration, view, primary: group.primary_of(view) };
        self.primary_choice.enter(term);
    }

    pub(crate) fn is_choice_due(&mut self) -> bool {
        self.primary_choice.tick()
    }

    pub(crate) fn load_report(&mut self, cx: &Context) -> Option<LoadReport> {
        let group = &cx.local.group;
        let to_peer_ms = |peer| self.round_trips.to_peer_ms(peer).and_then(|ms| u16::try_from(ms).ok());
        let round_trips_ms =
            group.members().map(|peer| to_peer_ms(peer).unwrap_or(LoadReport::NO_ECHO)).collect();
        self.primary_choice.report(round_trips_ms)
    }

    pub(crate) fn publish_load(&mut self, report: LoadReport, cx: &mut Context) {
        let me = cx.local.me;
        self.primary_choice.add(me, report.clone());
        cx.broadcast(PeerMessage::Load(report));
    }

    pub(crate) fn choose_primary(&mut self, cx: &mut Context) {
        let (group, me) = (&cx.local.group, cx.local.me);
        let service = Service {
            protocol: self.engine.name().profile(),
            replicas: group.size(),
            faults: group.faults,
            answering: if cx.confirms() { Answering::Confirmed } else { Answering::AtOnce },
        };
        let chosen = self.primary_choice.choose(me, &service);
        cx.inbox.extend(chosen.map(|chosen| EngineEvent::Prefer(chosen.to)));
    }

    pub(crate) fn count_commands(&mut self, count: Count) {
        self.primary_choice.count(count);
    }
}
