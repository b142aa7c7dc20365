//! The rules of a service's next release.

use smr_pack::Pack;
use smr_plan::StatedRules;
use smr_replica::Version;
use smr_sdk_host::{Rules, Secret};

use super::programs::Programs;
use super::record_store::RecordStore;
use super::service::ServiceDir;

/// The rules for a release of `service`, which need not exist.
#[must_use]
pub fn next_rules(service: &ServiceDir, stated: StatedRules) -> Rules {
    let programs = Programs::of(service);
    let runs = programs.runs().ok().flatten();
    let mut builds = runs.iter().flat_map(|runs| runs.program.all());
    let current = builds.find_map(|build| Pack::open(&programs.path(build.digest)).ok());
    if current.is_none() && runs.is_some() {
        let recorded =
            service.record().ok().flatten().map(|record| record.blueprint.rules).unwrap_or_default();
        let first = service.genesis().map(|genesis| genesis.version()).unwrap_or_default();
        return after(None, without_pack(stated.or(recorded), first), Secret::random());
    }
    after(current.map(|pack| pack.rules), stated, Secret::random())
}

/// The rules of an existing service whose pack is lost. Those that it has never `stated` follow from its
/// `first` version.
pub(crate) fn without_pack(stated: StatedRules, first: Version) -> StatedRules {
    let unstated = (first < Version::V0_4_0).then_some(false);
    stated.or(StatedRules { deterministic: unstated, strict: unstated })
}

/// An existing service keeps what its description does not state, and its secret.
fn after(current: Option<Rules>, stated: StatedRules, fresh: Secret) -> Rules {
    let current = current.unwrap_or(Rules::ALL);
    let is_deterministic = stated.deterministic.unwrap_or(current.is_deterministic);
    Rules {
        is_deterministic,
        is_strict: stated.strict.unwrap_or(current.is_strict),
        keeps_fields: true,
        secret: is_deterministic.then_some(current.secret.unwrap_or(fresh)),
    }
}

/// A sentence for each rule that a release changes. A rollback may do that, too.
pub(crate) fn changes(current: Rules, next: Rules) -> impl Iterator<Item = String> {
    let keys = [
        ("deterministic", current.is_deterministic, next.is_deterministic),
        ("strict", current.is_strict, next.is_strict),
    ];
    let changed = keys.into_iter().filter(|(_, current, next)| current != next);
    changed.map(|(key, current, next)| format!("this release changes `{key}` from {current} to {next}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::builds::{Builds, Runs};
    use crate::state::record::Record;
    use crate::state::service::Home;
    use crate::state::service::tests::blueprint;

    #[test]
    fn a_new_service_gets_all_rules_and_keeps_its_secret() {
        let [first, second] = [Secret::random(), Secret::random()];
        let new = after(None, StatedRules::default(), first);
        assert_eq!(new, Rules { secret: Some(first), ..Rules::ALL });
        assert_eq!(after(Some(new), StatedRules::default(), second), new);
    }

    #[test]
    fn an_existing_service_keeps_its_way_until_the_description_states_another() {
        let (released, secret) = (Rules::default(), Secret::random());
        let kept = after(Some(released), StatedRules::default(), secret);
        assert_eq!(kept, Rules { keeps_fields: true, ..released });
        assert_eq!(changes(released, kept).count(), 0);
        let opted = after(Some(kept), StatedRules { deterministic: Some(true), strict: None }, secret);
        assert_eq!(opted, Rules { is_deterministic: true, secret: Some(secret), ..kept });
        assert_eq!(
            Vec::from_iter(changes(kept, opted)),
            ["this release changes `deterministic` from false to true"]
        );
    }

    #[test]
    fn a_service_keeps_its_rules_if_its_pack_is_lost() {
        let (dir, mut blueprint) = (tempfile::tempdir().unwrap(), blueprint("kv", 1));
        let service = Home::at(dir.path().join("home")).service(&blueprint.name);
        blueprint.rules.deterministic = Some(true);
        service.create().unwrap();
        service.keep(&Record::new(blueprint)).unwrap();
        let programs = Programs::of(&service);
        let no_pack = programs.add("/dev/null".as_ref()).unwrap();
        programs.select(&Runs::only(Builds::new(no_pack, Vec::new()))).unwrap();
        let (unstated, secret) = (StatedRules::default(), Secret::random());
        let rules = next_rules(&service, unstated);
        assert_eq!((rules.is_deterministic, rules.is_strict), (true, false));
        assert!(after(None, without_pack(unstated, Version::V0_4_0), secret).is_strict);
    }
}
