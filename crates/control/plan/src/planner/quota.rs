//! The default quota of a store for the clients of etcd. It is a limit, and reserves no memory.

use smr_replica::settings::{STATE_BYTES_MAX, Settings};
use smr_text::units::Kind;

use super::choice;
use crate::blueprint::{Blueprint, Choice};
use crate::description::Description;

/// As in etcd.
const QUOTA_BYTES: u64 = 2 << 30;

pub(super) fn is_kept(description: &Description, existing: Option<&Blueprint>) -> bool {
    description.application.is_etcd() && existing.is_none_or(|old| old.keeps_quota)
}

/// The settings of a description. Only a stated value changes the quota of an existing store.
pub(super) fn settings(description: &Description, existing: Option<&Blueprint>) -> Option<Settings> {
    let stated = description.settings.clone();
    let quota = existing.map_or(Some(default(description)), Blueprint::state_bytes_max);
    let Some(quota) = quota.filter(|_| is_kept(description, existing)) else { return stated };
    let mut settings = stated.or_else(|| existing?.settings.clone()).unwrap_or_default();
    settings.entry(STATE_BYTES_MAX.to_owned()).or_insert(quota);
    Some(settings)
}

pub(super) fn reason(blueprint: &Blueprint, description: &Description) -> Option<Choice> {
    let bytes = blueprint
        .state_bytes_max()
        .filter(|bytes| *bytes > 0 && blueprint.settings != description.settings)?;
    let because = "state_bytes_max in [settings] changes it; a store begins with that of etcd if it fits";
    Some(choice("quota", Kind::Size.show(bytes), because))
}

/// A replica needs three times its state. The planner has already found room for the stated data.
fn default(description: &Description) -> u64 {
    let fitting = description.places.iter().filter_map(|place| Some(place.memory_bytes? / 3));
    fitting.fold(QUOTA_BYTES, u64::min).max(description.wishes.data_bytes.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::tests::blueprint;

    fn quota(lines: &str, existing: Option<&Blueprint>) -> Option<u64> {
        let text = format!("name = 'a'\napplication.builtin = 'etcd'\nwish.faults = 1\n{lines}");
        let description = Description::parse(&text, "a.toml", &["etcd"]).unwrap();
        settings(&description, existing)?.get(STATE_BYTES_MAX).copied()
    }

    #[test]
    fn only_a_new_store_gets_a_quota_and_then_keeps_it() {
        let settings = Some([(STATE_BYTES_MAX.to_owned(), 8 << 30)].into());
        let old = Blueprint { settings, ..blueprint("byzantine", 1) };
        let new = Blueprint { keeps_quota: true, ..old.clone() };
        for lines in ["", "[settings]"] {
            let quotas = [None, Some(&new), Some(&old)].map(|existing| quota(lines, existing));
            assert_eq!(quotas, [Some(QUOTA_BYTES), Some(8 << 30), None]);
        }
        assert_eq!(quota("settings.state_bytes_max = 0", Some(&new)), Some(0));
    }

    #[test]
    fn the_default_fits_the_data_and_the_memory() {
        assert_eq!(quota("wish.data = '8 GiB'", None), Some(8 << 30));
        assert_eq!(quota("[[place]]\nname = 'a'\nmemory = '3 GiB'", None), Some(1 << 30));
    }
}
