//! Derives the timeouts and the open slots of a replica from its [round trip](super::round_trips) to the
//! quickest quorum. No value falls below its default, so near replicas use the defaults.

use smr_consensus::Config;

use crate::parameters::settings::Settings;

/// A shorter round trip changes nothing. It may be the delay of a busy machine.
pub(super) const FAR_MS: u64 = 50;

/// Round trips in `patience_ms`. An entry has two such periods. In them it reaches the primary, waits for an
/// open slot, and passes up to three phases.
const TIMEOUT_ROUND_TRIPS: u64 = 3;

/// Upper bound of a tuned `patience_ms`.
const TIMEOUT_MS_MAX: u64 = 5000;

/// Periods of `patience_ms` in `new_view_ms`, as in the defaults.
const NEW_VIEW_PERIODS: u64 = 2;

/// A proposer opens one slot for each such part of the round trip.
const SLOT_MS: u64 = 25;

/// Upper bound of a tuned `pipeline_slots`. Each slot costs signatures.
const PIPELINE_SLOTS_MAX: u64 = 8;

/// A setting that a replica has raised above its default.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tuned {
    pub setting: &'static str,
    pub value: u64,
    /// The measurement from which the value follows.
    pub round_trip_ms: u64,
}

impl Tuned {
    /// The reason for the value, for people.
    pub fn reason(&self) -> String {
        format!("a round trip to a quorum takes {} ms", self.round_trip_ms)
    }
}

/// Whether the replicas of a service tune themselves. They do unless its `genesis` has other values than the
/// defaults.
pub fn applies_to(genesis: &Config) -> bool {
    let values = |config: &Config| {
        (config.patience_ms, config.new_view_ms, config.slow_turn_ms, config.pipeline_slots)
    };
    values(genesis) == values(&Config::default())
}

/// The settings that `round_trip_ms` raises above those of the `genesis`, except for the `fixed` ones.
pub fn tune(round_trip_ms: u64, genesis: &Config, fixed: &Settings) -> Vec<Tuned> {
    if round_trip_ms < FAR_MS {
        return Vec::new();
    }
    let timeout_ms = round_trip_ms.saturating_mul(TIMEOUT_ROUND_TRIPS).min(TIMEOUT_MS_MAX);
    // System commands may open as many slots again.
    let slots = (round_trip_ms / SLOT_MS).min(PIPELINE_SLOTS_MAX).min(genesis.window_slots / 2);
    [
        ("patience_ms", timeout_ms, genesis.patience_ms),
        ("new_view_ms", NEW_VIEW_PERIODS * timeout_ms, genesis.new_view_ms),
        // Half of it applies to a primary. A backup waits a round trip for the proposal of its own entry, and
        // hardly at all if that of another entry is on its way. The difference must not count as slow.
        ("slow_turn_ms", timeout_ms, genesis.slow_turn_ms),
        ("pipeline_slots", slots, genesis.pipeline_slots),
    ]
    .into_iter()
    .filter(|(setting, value, default)| value > default && !fixed.contains_key(*setting))
    .map(|(setting, value, _)| Tuned { setting, value, round_trip_ms })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(round_trip_ms: u64, genesis: &Config, fixed: &Settings) -> Vec<(&'static str, u64)> {
        tune(round_trip_ms, genesis, fixed).iter().map(|tuned| (tuned.setting, tuned.value)).collect()
    }

    #[test]
    fn values_grow_with_the_round_trip_from_the_defaults_to_fixed_bounds() {
        let at = |round_trip_ms| values(round_trip_ms, &Config::default(), &Settings::new());
        assert_eq!(at(0), []);
        assert_eq!(at(49), []);
        assert_eq!(at(100), [("slow_turn_ms", 300), ("pipeline_slots", 4)]);
        let all =
            |ms| [("patience_ms", ms), ("new_view_ms", 2 * ms), ("slow_turn_ms", ms), ("pipeline_slots", 8)];
        assert_eq!(at(250), all(750));
        assert_eq!(at(u64::MAX), all(5000));
    }

    #[test]
    fn a_fixed_value_stays_even_if_it_is_the_default() {
        let fixed = Settings::from([("patience_ms".into(), 500), ("pipeline_slots".into(), 3)]);
        assert_eq!(values(250, &Config::default(), &fixed), [("new_view_ms", 1500), ("slow_turn_ms", 750)]);
        assert!(applies_to(&Config::default()));
        assert!(!applies_to(&Config { patience_ms: 150, ..Config::default() }));
    }

    #[test]
    fn open_slots_take_at_most_half_of_the_window() {
        let narrow = Config { window_slots: 6, ..Config::default() };
        assert_eq!(values(150, &narrow, &Settings::new()), [("slow_turn_ms", 450), ("pipeline_slots", 3)]);
    }
}
