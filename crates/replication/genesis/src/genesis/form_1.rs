//! How a genesis contains the settings. The bytes of a genesis name its service, so this form never changes.
//! Settings that it does not list have their defaults, until a configuration changes them.

use std::io::{self, Read, Write};

use borsh::{BorshDeserialize, BorshSerialize};

use crate::parameters::config::Config;
use crate::parameters::settings::{get, set};

/// Name and number of bytes of each setting, in their order. `checkpoints` is no number.
const SETTINGS: [(&str, usize); 35] = [
    ("window_slots", 8),
    ("pipeline_slots", 8),
    ("batch_entries_max", 4),
    ("batch_bytes_max", 4),
    ("pool_entries_max", 4),
    ("pool_bytes_max", 4),
    ("log_slots_max", 8),
    ("backlog_slots_max", 8),
    ("patience_ms", 8),
    ("new_view_ms", 8),
    ("status_ms", 8),
    ("exclusion_slots", 8),
    ("slow_turn_ms", 8),
    ("skew_max_ms", 8),
    ("fetch_bytes_max", 4),
    ("checkpoint_slots", 8),
    ("checkpoint_bytes", 8),
    ("checkpoints", 1),
    ("answer_bytes", 4),
    ("image_pin_ms", 8),
    ("transfer_ms", 8),
    ("command_bytes_max", 4),
    ("reply_bytes_max", 4),
    ("request_bytes_max", 4),
    ("sessions_max", 4),
    ("client_sessions_max", 4),
    ("session_idle_ms", 8),
    ("session_reply_bytes_max", 4),
    ("slot_reply_bytes_max", 4),
    ("blocks_kept", 4),
    ("blocks_bytes_max", 8),
    ("waiting_max", 4),
    ("repeat_ms", 8),
    ("ceremony_ms", 8),
    ("endpoints_valid_ms", 8),
];

pub(super) fn write<W: Write>(config: &Config, writer: &mut W) -> io::Result<()> {
    SETTINGS.iter().try_for_each(|(name, width)| match get(config, name) {
        Some(value) => writer.write_all(&value.to_le_bytes()[..*width]),
        None => config.checkpoints.serialize(writer),
    })
}

pub(super) fn read<R: Read>(reader: &mut R) -> io::Result<Config> {
    let mut config = Config::default();
    for (name, width) in SETTINGS {
        if get(&config, name).is_none() {
            config.checkpoints = BorshDeserialize::deserialize_reader(reader)?;
            continue;
        }
        let mut value = [0; 8];
        reader.read_exact(&mut value[..width])?;
        set(&mut config, name, u64::from_le_bytes(value));
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_is_read_as_it_was_written() {
        let mut config = Config::default();
        for (place, (name, _)) in (1..).zip(SETTINGS) {
            set(&mut config, name, place);
        }
        config.checkpoints = smr_exec::Strategy::Quiescent;
        let mut bytes = Vec::new();
        write(&config, &mut bytes).expect("memory");
        assert_eq!(read(&mut &bytes[..]).expect("it was just written"), config);
        assert!(read(&mut &bytes[1..]).is_err(), "it ends too soon");
    }
}
