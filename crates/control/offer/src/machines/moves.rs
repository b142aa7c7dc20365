//! Decides whether a service can leave its dead and drained places. It is pure.
//!
//! The move itself is an ordinary change of members. The planner of `orchestrator` replaces failed replicas
//! first, and never takes more away than the service tolerates.

use std::time::Duration;

use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{Health, State, Work};
use smr_plan::{Application, Blueprint};

/// The pause after a failed move doubles between these.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// A service with a replica at a place that is being vacated.
pub(crate) struct Candidate<'a> {
    pub(crate) state: State,
    /// With the current members.
    pub(crate) blueprint: &'a Blueprint,
    /// The replicas that this server has found voting.
    pub(crate) up: usize,
    /// Whether its last start was refused, or its rescue is unfinished.
    pub(crate) needs_rescue: bool,
    pub(crate) is_trusted: bool,
}

/// Why a service stays where it is, with all its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("its creation has failed; apply or remove it")]
    Uncreated,
    #[error("it survives no failure, so its only replica cannot be replaced; restore a backup")]
    NoTolerance,
    #[error("too few of its replicas work; it needs their machines, or a rescue")]
    NoQuorum,
    #[error("it would have to start for the move, and the provider no longer trusts its Rust program")]
    MayNotStart,
}

impl Candidate<'_> {
    pub(crate) fn work(&self, places: &[PlaceUse]) -> Result<Work, Obstacle> {
        let Blueprint { replicas, faults, application, .. } = self.blueprint;
        let needed = usize::from(replicas - faults);
        let healthy = places.iter().filter(|it| it.place.condition.health == Health::Healthy);
        let startable: usize = healthy.map(|place| self.replicas_at(place)).sum();
        match self.state {
            State::Creating => Err(Obstacle::Uncreated),
            _ if *faults == 0 => Err(Obstacle::NoTolerance),
            State::Running if self.up < needed => Err(Obstacle::NoQuorum),
            State::Running => Ok(Work::Move),
            State::Stopped if startable < needed || self.needs_rescue => Err(Obstacle::NoQuorum),
            State::Stopped if matches!(application, Application::Program(_)) && !self.is_trusted => {
                Err(Obstacle::MayNotStart)
            }
            State::Stopped => Ok(Work::MoveStopped),
        }
    }

    /// The places for its plan. A failed move may have chosen a target that has become sick since, and the
    /// planner would keep that choice.
    pub(crate) fn targets(&self, mut places: Vec<PlaceUse>) -> Vec<PlaceUse> {
        for it in places.iter_mut().filter(|it| self.replicas_at(it) == 0) {
            it.place.is_drained = !it.place.takes_replicas();
        }
        places
    }

    fn replicas_at(&self, place: &PlaceUse) -> usize {
        self.blueprint.spread.iter().filter(|name| name.as_str() == place.name).count()
    }
}

/// The pause after a failed move that has followed the `previous` pause.
pub(crate) fn next_pause(previous: Duration) -> Duration {
    (2 * previous).clamp(PAUSE_MIN, PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use smr_plan::description::parse_places;

    use super::*;
    use crate::planning::{Wanted, plan};

    #[test]
    fn a_stopped_service_starts_for_a_move_only_if_it_may_and_can() {
        let file = ["a", "b", "c"].map(|it| format!("[[place]]\nname = '{it}'\nssh = '{it}'\n")).concat();
        let mut places = Vec::from_iter(parse_places(&file, "").unwrap().iter().map(crate::founding::empty));
        let wanted = Wanted::of("name = 's'\n[application]\nbuiltin = 'kv'\n[wish]\nfaults = 1", &["kv"]);
        let mut blueprint = plan(&wanted, None, &places).unwrap().blueprint;
        blueprint.application = Application::Program("program".to_owned());
        let stopped = Candidate {
            state: State::Stopped,
            blueprint: &blueprint,
            up: 0,
            needs_rescue: false,
            is_trusted: true,
        };
        places[0].place.condition.health = Health::Dead;
        assert_eq!(stopped.work(&places), Ok(Work::MoveStopped));
        assert_eq!(Candidate { is_trusted: false, ..stopped }.work(&places), Err(Obstacle::MayNotStart));
        assert_eq!(Candidate { needs_rescue: true, ..stopped }.work(&places), Err(Obstacle::NoQuorum));
        places[1].place.condition.health = Health::Sick;
        assert_eq!(stopped.work(&places), Err(Obstacle::NoQuorum));
    }
}
