//! The page of settings and fixed limits. Its text names the constant of each fixed limit.

use smr_state::TIMER_COMMAND_BYTES_MAX;

use super::constants::{Amount, Unit};
use super::markdown::table;
use super::settings::Setting;
use super::template::{self, Facts};
use crate::process::Trouble;

/// A larger bound only keeps sums from overflowing.
const SHOWN_MAX: u64 = 1 << 60;

pub(super) fn page() -> Result<String, Trouble> {
    let connections = smr_node::limits::Limits::for_config(&smr_replica::Config::default(), 4);
    // It depends on the size of a type, which only the compiler knows.
    let timer_command = Amount { number: TIMER_COMMAND_BYTES_MAX as u64, unit: Unit::Bytes };
    let facts = [
        ("ordering", changeable(Setting::of_ordering()?)),
        ("replica", changeable(Setting::of_replica()?)),
        ("connections", own(Setting::all("node::net::limits", &connections)?)),
        ("client", own(Setting::all("client::config", &smr_client::Config::default())?)),
        ("timer command", timer_command.to_string()),
    ];
    template::page("limits", &Facts::from(facts.map(|(name, text)| (name.to_owned(), text))))
}

fn changeable(settings: Vec<Setting>) -> String {
    let row = |setting: Setting| {
        let range = setting.range().map_or_else(String::new, |[least, most]| match most.number {
            ..SHOWN_MAX => format!("{least} to {most}"),
            _ => format!("at least {least}"),
        });
        let changes = setting.changes().to_owned();
        [format!("`{}`", setting.name), setting.default, range, changes, setting.meaning]
    };
    table(["setting", "default", "range", "changes", "meaning"], settings.into_iter().map(row))
}

/// Settings that no description names.
fn own(settings: Vec<Setting>) -> String {
    let row = |setting: Setting| [format!("`{}`", setting.name), setting.default, setting.meaning];
    table(["setting", "default", "meaning"], settings.into_iter().map(row))
}
