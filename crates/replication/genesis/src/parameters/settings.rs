//! Settings by name. Each has one of three kinds:
//!
//! - *Fixed* ones stay for the life of a service.
//! - *Agreed* ones change with the configuration, on all replicas at once.
//! - *Local* ones may change at any time, on each replica alone. They change neither a decision taken from
//!   the log, nor what a correct replica accepts of another, nor a promise.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::config::BadConfig;

use crate::parameters::config::Config;

/// Values of some settings, by name.
pub type Settings = BTreeMap<String, u64>;

/// Agreed settings, with the number of the order for them. A later order has a higher number, so a replica
/// that was away cannot bring an earlier one back.
#[derive(
    Clone,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Debug,
    Default,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
pub struct AgreedSettings {
    pub order: u32,
    /// Those that differ from the settings of the genesis.
    pub settings: Settings,
}

/// The agreed setting under which clients need the signature of the service for each reply.
pub const CERTIFIED_REPLIES: &str = "certified_replies";

/// The agreed setting that limits the state; see `smr_replica::state_size`.
pub const STATE_BYTES_MAX: &str = "state_bytes_max";

/// The local setting that limits the pages in memory.
pub const CACHE_BYTES: &str = "cache_bytes";

/// The agreed setting under which slots need a confirmation.
pub const CONFIRM: &str = "confirm";

/// Those of the `settings` that are of one `kind`: [`AGREED`] or [`LOCAL`].
pub fn of_kind(kind: &[&str], settings: &Settings) -> Settings {
    let those = settings.iter().filter(|(name, _)| kind.contains(&name.as_str()));
    those.map(|(name, value)| (name.clone(), *value)).collect()
}

/// Sorts the fields of both configurations. One that is missing here does not compile.
macro_rules! settings {
    (
        fixed { consensus: $($fixed_of_consensus:ident)+; replica: $($fixed:ident)+; }
        agreed { consensus: $($agreed_of_consensus:ident)+; replica: $($agreed:ident)+; }
        local { consensus: $($local_of_consensus:ident)+; replica: $($local:ident)+; }
        no_number { $($other:ident)+ }
    ) => {
        /// Settings that never change.
        pub const FIXED: &[&str] =
            &[$(stringify!($fixed_of_consensus),)+ $(stringify!($fixed),)+ $(stringify!($other)),+];

        /// Settings that change with the configuration.
        pub const AGREED: &[&str] = &[$(stringify!($agreed_of_consensus),)+ $(stringify!($agreed)),+];

        /// The local settings.
        pub const LOCAL: &[&str] = &[$(stringify!($local_of_consensus),)+ $(stringify!($local)),+];

        /// Settings that may change.
        pub const CHANGEABLE: &[&str] = &[
            $(stringify!($local_of_consensus),)+ $(stringify!($local),)+
            $(stringify!($agreed_of_consensus),)+ $(stringify!($agreed)),+
        ];

        /// The value of a setting that is a number.
        pub(crate) fn get(config: &Config, name: &str) -> Option<u64> {
            let Config { consensus, $($fixed,)+ $($agreed,)+ $($local,)+ $($other: _),+ } = config;
            let smr_consensus::Config {
                $($fixed_of_consensus,)+ $($agreed_of_consensus,)+ $($local_of_consensus),+
            } = consensus;
            match name {
                $(stringify!($fixed_of_consensus) => Some((*$fixed_of_consensus).into()),)+
                $(stringify!($agreed_of_consensus) => Some((*$agreed_of_consensus).into()),)+
                $(stringify!($local_of_consensus) => Some((*$local_of_consensus).into()),)+
                $(stringify!($fixed) => Some((*$fixed).into()),)+
                $(stringify!($agreed) => Some((*$agreed).into()),)+
                $(stringify!($local) => Some((*$local).into()),)+
                _ => None,
            }
        }

        /// Sets a number. A value that is too large for its type becomes the largest one, which is out of
        /// range.
        pub fn set(config: &mut Config, name: &str, value: u64) {
            let Config { consensus, $($fixed,)+ $($agreed,)+ $($local,)+ $($other: _),+ } = config;
            let smr_consensus::Config {
                $($fixed_of_consensus,)+ $($agreed_of_consensus,)+ $($local_of_consensus),+
            } = consensus;
            match name {
                $(stringify!($fixed_of_consensus) => *$fixed_of_consensus = value.try_into().unwrap_or(!0),)+
                $(stringify!($agreed_of_consensus) => *$agreed_of_consensus = value.try_into().unwrap_or(!0),)+
                $(stringify!($local_of_consensus) => *$local_of_consensus = value.try_into().unwrap_or(!0),)+
                $(stringify!($fixed) => *$fixed = value.try_into().unwrap_or(!0),)+
                $(stringify!($agreed) => *$agreed = value.try_into().unwrap_or(!0),)+
                $(stringify!($local) => *$local = value.try_into().unwrap_or(!0),)+
                _ => {}
            }
        }
    };
}

settings! {
    fixed {
        consensus:
            // Trusted cores have a register for each slot of it.
            window_slots
            // Replicas accept no larger batches.
            batch_entries_max
            batch_bytes_max
            // The store of a replica has room for as many.
            log_slots_max
            // A configuration ends as many slots after the command that ends it.
            backlog_slots_max
            // Replicas count the silence of others in these periods.
            status_ms
            // Replicas compute the turns of a view from it.
            exclusion_slots
            // With a small value no proposal would be accepted, not even that of the next settings.
            skew_max_ms
            // Replicas accept no larger frames.
            fetch_bytes_max;
        replica:
            // Replicas accept no larger frames.
            answer_bytes
            // The application's host limits replies.
            reply_bytes_max
            slot_reply_bytes_max
            // A client may send the same request to every contact.
            request_bytes_max
            // The contacts divide them among addresses and connections.
            sessions_max
            client_sessions_max
            // A change of program waits for all replicas in these periods.
            repeat_ms;
    }
    agreed {
        consensus:
            // A replica with less room than others would seem to withhold their commands.
            pool_entries_max
            pool_bytes_max;
        replica:
            checkpoint_slots
            checkpoint_bytes
            state_bytes_max
            command_bytes_max
            session_idle_ms
            session_reply_bytes_max
            idempotency_ms
            idempotency_bytes_max
            erasure_ms
            // The replicas sign the same certificate.
            endpoints_valid_ms
            certified_replies
            command_ms
            confirm;
    }
    local {
        consensus:
            // Only delays proposals. Replicas accept any number of open slots within the window.
            pipeline_slots
            patience_ms
            new_view_ms
            slow_turn_ms;
        replica:
            cache_bytes
            image_pin_ms
            transfer_ms
            // Sessions answer repeated commands without these blocks.
            blocks_kept
            blocks_bytes_max
            waiting_max
            processes
            ordered_reads
            primary_moves
            ceremony_ms;
    }
    no_number { checkpoints }
}

impl Config {
    /// This configuration with other local settings.
    ///
    /// # Errors
    /// A setting is not local, or out of range.
    pub fn with(&self, settings: &Settings) -> Result<Config, BadSetting> {
        self.changed(LOCAL, settings)
    }

    /// This configuration with other agreed settings.
    ///
    /// # Errors
    /// A setting is not agreed, or out of range.
    pub fn agreeing_on(&self, settings: &Settings) -> Result<Config, BadSetting> {
        self.changed(AGREED, settings)
    }

    /// This configuration with other settings, local and agreed ones.
    ///
    /// # Errors
    /// A setting never changes, or is out of range.
    pub fn with_all(&self, settings: &Settings) -> Result<Config, BadSetting> {
        self.changed(CHANGEABLE, settings)
    }

    /// This configuration with the agreed settings of a later one, which were checked when they were ordered.
    pub fn in_configuration(&self, settings: &Settings) -> Config {
        let mut config = self.clone();
        settings.iter().for_each(|(name, value)| set(&mut config, name, *value));
        config
    }

    fn changed(&self, kind: &[&str], settings: &Settings) -> Result<Config, BadSetting> {
        let mut config = self.clone();
        for (name, value) in settings {
            match name.as_str() {
                name if kind.contains(&name) => set(&mut config, name, *value),
                name if AGREED.contains(&name) => return Err(BadSetting::Agreed(name.to_owned())),
                name if LOCAL.contains(&name) => return Err(BadSetting::Local(name.to_owned())),
                name if FIXED.contains(&name) => return Err(BadSetting::Fixed(name.to_owned())),
                name => return Err(BadSetting::Unknown(name.to_owned())),
            }
        }
        config.validate().map_err(|bad| {
            let value = settings.get(bad.field).copied().unwrap_or(bad.value);
            BadSetting::Range(BadConfig { value, ..bad })
        })?;
        Ok(config)
    }

    /// The `settings` that differ from this configuration.
    pub fn differing(&self, settings: &Settings) -> Settings {
        let differs = |name: &str, value| {
            let mut other = self.clone();
            set(&mut other, name, value);
            other != *self
        };
        let differing = settings.iter().filter(|(name, value)| differs(name, **value));
        differing.map(|(name, value)| (name.clone(), *value)).collect()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadSetting {
    #[error("there is no setting `{0}`")]
    Unknown(String),
    #[error("`{0}` never changes")]
    Fixed(String),
    #[error("all replicas must agree on `{0}`, so one of them cannot change it alone")]
    Agreed(String),
    #[error("each replica sets `{0}` for itself")]
    Local(String),
    #[error(transparent)]
    Range(BadConfig),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(settings: &[(&str, u64)]) -> Result<Config, BadSetting> {
        Config::default().with(&settings.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect())
    }

    #[test]
    fn only_local_settings_change_and_only_to_values_that_fit() {
        let changed = with(&[("patience_ms", 800), ("waiting_max", 7)]).expect("valid");
        assert_eq!((changed.consensus.patience_ms, changed.waiting_max), (800, 7));
        assert_eq!(with(&[]), Ok(Config::default()));
        assert_eq!(with(&[("window_slots", 32)]), Err(BadSetting::Fixed("window_slots".into())));
        assert_eq!(with(&[("checkpoint_slots", 32)]), Err(BadSetting::Agreed("checkpoint_slots".into())));
        assert_eq!(with(&[("timeout", 800)]), Err(BadSetting::Unknown("timeout".into())));
        let large = BadConfig { field: "waiting_max", value: 1 << 40, low: 1, high: 1 << 20 };
        assert_eq!(with(&[("waiting_max", 1 << 40)]), Err(BadSetting::Range(large)));
    }

    #[test]
    fn agreed_settings_change_apart_from_local_ones() {
        let with = |name: &str, value| Config::default().agreeing_on(&Settings::from([(name.into(), value)]));
        assert_eq!(with("checkpoint_slots", 70).map(|config| config.checkpoint_slots), Ok(70));
        assert!(matches!(with("checkpoint_slots", 1 << 20), Err(BadSetting::Range(_))));
        assert_eq!(with("patience_ms", 800), Err(BadSetting::Local("patience_ms".into())));
    }

    #[test]
    fn a_setting_with_the_value_of_the_service_is_no_difference() {
        let settings = Settings::from([("patience_ms".into(), 500), ("transfer_ms".into(), 70)]);
        assert_eq!(Config::default().differing(&settings), Settings::from([("transfer_ms".into(), 70)]));
    }
}
