//! The section `[settings]`.

use std::collections::BTreeMap;

use smr_replica::settings::BadSetting;
use smr_replica::{Config, Settings};
use smr_text::units::{Kind, Quantity};

use super::reader::{CLIENT_SESSIONS_MAX, Found, Reader, Section, changeable};

/// Checks the settings against those of a new service. The replicas of an existing one check them again.
pub(super) fn settings(reader: &mut Reader<'_>) -> Settings {
    let mut stated: BTreeMap<&str, Found<i128>> =
        changeable().filter_map(|key| Some((key, setting(reader, key)?))).collect();
    // No setting may be negative or as large as this.
    let value = |found: &Found<i128>| u64::try_from(found.value).unwrap_or(u64::MAX);
    loop {
        let settings = stated.iter().map(|(key, found)| ((*key).to_owned(), value(found))).collect();
        match Config::default().with_all(&settings) {
            Ok(_) => return settings,
            Err(BadSetting::Range(bad)) => {
                let found = stated.remove(bad.field).expect("only a stated value is out of range");
                let message = format!("`{}` cannot be {}", bad.field, found.value);
                let with_units = quantity(bad.field).map(|Quantity { kind, .. }| {
                    format!(", which is {:?} to {:?}", kind.show(bad.low), kind.show(bad.high))
                });
                let help = format!("say {} to {}{}", bad.low, bad.high, with_units.unwrap_or_default());
                reader.problem(found.span, message, help);
            }
            Err(bad) => unreachable!("only settings that may change are read: {bad}"),
        }
    }
}

pub(super) fn client_sessions_max(reader: &mut Reader<'_>) -> Option<u32> {
    let (found, most) = (setting(reader, CLIENT_SESSIONS_MAX)?, Config::default().sessions_max);
    let sessions = u32::try_from(found.value).ok().filter(|sessions| (1..=most).contains(sessions));
    if sessions.is_none() {
        let message = format!("`{CLIENT_SESSIONS_MAX}` cannot be {}", found.value);
        reader.problem(found.span, message, format!("say 1 to {most}"));
    }
    sessions
}

fn setting(reader: &mut Reader<'_>, key: &'static str) -> Option<Found<i128>> {
    reader.stated(Section::Settings, key)?;
    let Some(quantity) = quantity(key) else { return reader.number(Section::Settings, key) };
    let Found { value, span } = reader.quantity(Section::Settings, key, &quantity)?;
    Some(Found { value: value.into(), span })
}

/// The name of a setting has its unit. `None` for a count. [`Config`] checks the ranges.
fn quantity(key: &str) -> Option<Quantity> {
    let (kind, example) = key.split('_').find_map(|word| match word {
        "ms" => Some((Kind::Duration, "2s")),
        "bytes" => Some((Kind::Size, "64 KiB")),
        _ => None,
    })?;
    Some(Quantity { kind, bare: Some(1), range: 0..=u64::MAX, example })
}
