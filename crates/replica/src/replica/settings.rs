//! Other settings take effect.

use smr_consensus::EngineEvent;

use super::Replica;
use crate::interface::effect::Timer;
use crate::parameters::config::Config;
use crate::parameters::settings::Settings;

impl Replica {
    /// The agreed and the local settings that are in force.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Uses these settings from now on. Those that do not fit change nothing, since the runtime has refused
    /// them with the reason. A running timer may be much longer than the new one, so it starts again.
    pub(super) fn adapt(&mut self, settings: &Settings) {
        let Ok(config) = self.agreed.with(settings) else { return };
        self.settings = Some(settings.clone());
        let before = std::mem::replace(&mut self.config, config);
        self.limit_room();
        if self.config.ceremony_ms != before.ceremony_ms && self.makes_shares() {
            self.arm(Timer::Ceremony, self.config.ceremony_ms);
        }
        let fetches = self.transfer.is_wanted() && self.restoring.is_none();
        if self.config.transfer_ms != before.transfer_ms && fetches {
            self.arm(Timer::Transfer, self.config.transfer_ms);
        }
        if self.config.consensus != before.consensus {
            self.inbox.push_back(EngineEvent::Adapt(self.config.consensus.clone()));
        }
    }

    /// Uses the agreed settings of another configuration, with the local ones of this replica.
    pub(super) fn agree_on(&mut self, agreed: Config) {
        let with_local = self.settings.as_ref().and_then(|settings| agreed.with(settings).ok());
        self.config = with_local.unwrap_or_else(|| agreed.clone());
        self.agreed = agreed;
        self.limit_room();
    }

    fn limit_room(&mut self) {
        self.blocks.limit(self.config.blocks_kept, self.config.blocks_bytes_max);
        self.checkpoints.limit(&self.config, self.local.group.faults);
    }
}
