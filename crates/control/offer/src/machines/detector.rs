//! The failure detector. It turns rounds of probes into the health of each place, and is pure.
//!
//! 1. A place that fails its probe is sick. One that answers is not dead.
//! 2. A place is dead once it has been silent for the grace period, and no replica has voted there meanwhile.
//! 3. Moves are held while many places are silent at once, or all are: the fault may lie with this server or
//!    its network. Dead and drained places are known losses, and do not count as many.
//! 4. Only silence that this detector has seen counts, and none while moves were held. Each term has a new
//!    detector. So after a power cut, the last machine has a whole grace period to start.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smr_machines::Probe;
use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{Condition, Health};

/// More than one place in so many is *many*. The loss of one of three equal zones is not.
const MANY_IS_ONE_IN: usize = 3;

pub(crate) struct Detector {
    grace: Duration,
    silent_since: BTreeMap<String, Duration>,
}

impl Detector {
    pub(crate) fn new(grace: Duration) -> Detector {
        Detector { grace, silent_since: BTreeMap::new() }
    }

    /// Takes a probe of each place, and the places with `voting` replicas. Returns the conditions that the
    /// ledger lacks. `now` is monotonic.
    pub(crate) fn step(
        &mut self,
        now: Duration,
        round: &[(PlaceUse, Probe)],
        voting: &BTreeSet<String>,
    ) -> BTreeMap<String, Condition> {
        let (is_held, before) = (are_many_silent(round), std::mem::take(&mut self.silent_since));
        let mut news = BTreeMap::new();
        for (PlaceUse { name, place, .. }, probe) in round {
            let (health, trouble) = match probe {
                Probe::Works => (Health::Healthy, None),
                Probe::Unfit(why) => (Health::Sick, Some(why.clone())),
                Probe::Silent(why) if voting.contains(name) => (Health::Sick, Some(why.clone())),
                // The words of `ssh` vary, and are not worth a write in each round.
                Probe::Silent(_) if place.condition.health == Health::Dead => {
                    (Health::Dead, place.condition.trouble.clone())
                }
                Probe::Silent(why) if is_held => (Health::Sick, Some(why.clone())),
                Probe::Silent(why) => {
                    let since = before.get(name).copied().unwrap_or(now);
                    self.silent_since.insert(name.clone(), since);
                    (if now >= since + self.grace { Health::Dead } else { Health::Sick }, Some(why.clone()))
                }
            };
            let condition = Condition { health, trouble, is_held: is_held && is_silent(probe) };
            if condition != place.condition || place.health_since_ms.is_none() {
                news.insert(name.clone(), condition);
            }
        }
        news
    }
}

pub(crate) fn is_silent(probe: &Probe) -> bool {
    matches!(probe, Probe::Silent(_))
}

fn are_many_silent(round: &[(PlaceUse, Probe)]) -> bool {
    let counted =
        round.iter().filter(|(it, _)| !it.place.is_drained && it.place.condition.health != Health::Dead);
    let silent = counted.clone().filter(|(_, probe)| is_silent(probe)).count();
    silent > (counted.count() / MANY_IS_ONE_IN).max(1) || round.iter().all(|(_, probe)| is_silent(probe))
}

#[cfg(test)]
mod tests {
    use smr_plan::{Place, PlaceName};

    use super::*;

    /// The places after these rounds, with a grace period of two. In a round, a place works (`.`), has a
    /// full disk (`f`), or is silent (`x`): also with a voting replica (`v`), or drained (`-`). `|` begins a
    /// term. In the result, a place is healthy (`.`), sick (`s`) or dead (`d`), in capitals if it is held.
    fn after(rounds: &str) -> String {
        let place =
            |index| crate::founding::empty(&Place::here(PlaceName::new(&format!("p{index}")).unwrap()));
        let mut places = Vec::from_iter((0..rounds.split(' ').next().unwrap().len()).map(place));
        for term in rounds.split(" | ") {
            let mut detector = Detector::new(Duration::from_secs(2));
            for (now, signs) in (0..).map(Duration::from_secs).zip(term.split(' ')) {
                places.iter_mut().zip(signs.chars()).for_each(|(it, sign)| it.place.is_drained = sign == '-');
                let probes = signs.chars().map(|sign| match sign {
                    '.' => Probe::Works,
                    'f' => Probe::Unfit(String::new()),
                    _ => Probe::Silent(String::new()),
                });
                let voting = signs.match_indices('v').map(|(index, _)| places[index].name.clone()).collect();
                let news = detector.step(now, &Vec::from_iter(places.iter().cloned().zip(probes)), &voting);
                places.iter_mut().for_each(|it| it.place.condition = news[&it.name].clone());
            }
        }
        let sign =
            |it: &Condition| [['.', 's', 'd'], ['?', 'S', 'D']][usize::from(it.is_held)][it.health as usize];
        places.iter().map(|it| sign(&it.place.condition)).collect()
    }

    #[test]
    fn a_place_dies_only_of_an_unbroken_silence_that_one_leader_has_seen() {
        assert_eq!(["xf. xf.", "xf. xf. xf."].map(after), ["ss.", "ds."]);
        assert_eq!(["x. x. .. x. x.", "x. x. v. x. x.", "x. x. | x. x."].map(after), ["s."; 3]);
    }

    #[test]
    fn a_dead_place_stays_dead_until_it_answers_or_votes() {
        assert_eq!(["x. x. x. | x.", "x. x. x. v.", "x. x. x. .."].map(after), ["d.", "s.", ".."]);
    }

    #[test]
    fn moves_are_held_while_many_places_are_silent_at_once() {
        let lasting = |round| after(&[round; 3].join(" "));
        assert_eq!(
            ["xx...", "xvvvv", "x", "xx....", "x-..."].map(lasting),
            ["SS...", "SSSSS", "S", "dd....", "dd..."]
        );
        assert_eq!(after("x... x... x... xx.. xx.. xx.."), "dd..");
        assert_eq!(after("x... x... x... xxx."), "DSS.");
        assert_eq!(after("x.. xxx xxx xxx x.. x.."), "s..");
    }
}
