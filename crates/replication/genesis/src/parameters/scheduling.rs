//! The scheduler settings of a service. Its genesis has the first ones, and each configuration its own.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_scheduler::{BadConfig, Config, preset};

/// Most commands that may wait on conditions of the application at a time. Each costs memory for its bytes.
/// Further ones end with a fault.
pub const WAITING_MAX: u32 = 1024;

/// Most running commands that were started by other commands or by timers. Beyond that, the command that
/// starts another one ends with a fault.
pub const SPAWNED_MAX: u32 = 1 << 14;

/// The preset under which each slot ends with a fill marker, so that the slot is the round.
pub const AUTO: &str = "auto";

/// The presets that a service can have.
pub fn preset_names() -> impl Iterator<Item = &'static str> {
    [AUTO].into_iter().chain(preset::NAMES)
}

/// A preset of the deterministic scheduler, and its parameters.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Scheduling {
    /// Name of the preset; one of [`preset_names`].
    pub preset: String,
    /// Commands that take turns in a round (N), for presets that leave this open.
    pub primaries: u32,
    /// Steps of each command in a round (S), for presets that leave this open.
    pub steps: u32,
}

impl Scheduling {
    /// Executes one command after the other.
    pub fn sequential() -> Scheduling {
        Scheduling { preset: "sequential".into(), primaries: 1, steps: 1 }
    }

    /// Gives a round as many primaries as its slot has commands.
    pub fn auto() -> Scheduling {
        Scheduling { preset: AUTO.into(), primaries: 1, steps: 1 }
    }

    /// Whether a fill marker follows the commands of each slot.
    pub fn fills_each_slot(&self) -> bool {
        self.preset == AUTO
    }

    /// The settings of the scheduler.
    pub fn config(&self) -> Result<Config, BadScheduling> {
        let chosen = match self.preset.as_str() {
            AUTO => Some(preset::auto()),
            "rounds" => Some(preset::rounds(self.primaries, self.steps)),
            "blocks" => Some(preset::blocks(self.primaries, self.steps)),
            name => preset::by_name(name, self.primaries),
        };
        let config = chosen.ok_or_else(|| BadScheduling::Unknown { name: self.preset.clone() })?;
        let config = Config { waiting_max: WAITING_MAX, spawned_max: SPAWNED_MAX, ..config };
        config.validate().map_err(BadScheduling::Config)?;
        Ok(config)
    }
}

/// Reason why the scheduler settings are invalid.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadScheduling {
    #[error("there is no scheduler {name:?}; there are {}", preset_names().collect::<Vec<_>>().join(", "))]
    Unknown { name: String },
    #[error("the scheduler's {0}")]
    Config(#[source] BadConfig),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_preset_can_be_stated_and_others_cannot() {
        let state = |preset: &str, primaries| Scheduling { preset: preset.into(), primaries, steps: 2 };
        for name in preset_names() {
            assert!(state(name, 4).config().is_ok(), "{name}");
        }
        assert_eq!(state("rounds", 4).config().map(|config| (config.primaries, config.steps)), Ok((4, 2)));
        assert!(
            state("lsa", 4).config().unwrap_err().to_string().contains("there are auto, sequential, sat")
        );
        assert!(state("rounds", 0).config().unwrap_err().to_string().contains("primaries is 0"));
    }
}
