//! Has the log change the settings on which all replicas agree, see [`smr_replica::settings`], and then the
//! scheduler.
//!
//! ```text
//!   blueprint: [settings]  !=  what f+1 replicas report  --> the administrator signs the difference
//!     --> the next configuration has them
//! ```

use smr_plan::description::Scheduler;
use smr_records::record::Record;
use smr_replica::settings::{AGREED, CERTIFIED_REPLIES, CONFIRM, Settings, of_kind};
use smr_replica::{AgreedSettings, FORMAT, Genesis, Scheduling};
use smr_wire::ConfigurationNumber;
use smr_wire::client::ProofKind;

use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::reports::Reports;
use crate::planner::stages::distrusts;

/// How far the replicas are with the agreed settings of the description.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    /// The administrator has to sign this.
    Due(Due),
    /// The next configuration will have them.
    Coming,
    /// The replicas use them.
    InForce,
    /// Too few replicas answer.
    Unknown,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Due {
    Settings(AgreedSettings),
    /// For the configuration after this one.
    Scheduler(ConfigurationNumber, Scheduling),
}

pub(crate) fn standing(genesis: Option<&Genesis>, record: &Record, replicas: &[ReplicaHealth]) -> Standing {
    match settings_standing(genesis, record, replicas) {
        Standing::InForce => scheduler_standing(genesis, record, replicas),
        other => other,
    }
}

pub(super) fn scheduler_standing(
    genesis: Option<&Genesis>,
    record: &Record,
    replicas: &[ReplicaHealth],
) -> Standing {
    let Scheduler { preset, primaries, steps } = record.blueprint.scheduler.clone();
    let asked = Scheduling { preset, primaries, steps };
    let reports = Reports::of(replicas, record.blueprint.faults).only(|status| status.scheduling.is_some());
    let confirmed = reports.equal(|status| (status.configuration, status.scheduling.as_ref()));
    match confirmed.max_by_key(|(configuration, _)| *configuration) {
        Some((_, present)) if present == Some(&asked) => Standing::InForce,
        Some((configuration, _)) => Standing::Due(Due::Scheduler(configuration, asked)),
        None if genesis.is_some_and(|genesis| genesis.scheduling != asked) => Standing::Unknown,
        None => Standing::InForce,
    }
}

fn settings_standing(genesis: Option<&Genesis>, record: &Record, replicas: &[ReplicaHealth]) -> Standing {
    let distrusts =
        record.change.as_ref().is_some_and(|change| distrusts(&record.blueprint, &change.blueprint));
    let reports = Reports::of(replicas, record.blueprint.faults);
    let last = last_order(&reports).map(|last| last.settings.clone()).unwrap_or_default();
    // A service that waits for its upgrade keeps its mode.
    let confirms = record.blueprint.confirms() && reports.confirm(|status| status.version == FORMAT);
    let mut asked = match &record.blueprint.settings {
        Some(asked) => of_kind(AGREED, asked),
        // A change that was given up may have left it.
        None if confirms || distrusts || last.contains_key(CERTIFIED_REPLIES) => {
            let others = last.iter().filter(|(name, _)| *name != CERTIFIED_REPLIES);
            others.map(|(name, value)| (name.clone(), *value)).collect()
        }
        None => return Standing::InForce,
    };
    if distrusts || (last.contains_key(CERTIFIED_REPLIES) && clients_ask_for_signatures(record)) {
        asked.insert(CERTIFIED_REPLIES.to_owned(), 1);
    }
    let confirm = if confirms { Some(1) } else { last.get(CONFIRM).copied() };
    asked.extend(confirm.map(|confirm| (CONFIRM.to_owned(), confirm)));
    let Some(genesis) = genesis else { return Standing::Unknown };
    let asked = genesis.config.differing(&asked);
    compare(&asked, &reports)
}

/// Whether clients have a descriptor that asks for the signature of the service. They do so also if machines
/// only crash later.
fn clients_ask_for_signatures(record: &Record) -> bool {
    record.descriptor.as_ref().is_some_and(|descriptor| !descriptor.proofs.contains(&ProofKind::Channel))
}

fn last_order<'a>(reports: &Reports<'a>) -> Option<&'a AgreedSettings> {
    reports.equal(|status| &status.agreed).max()
}

/// Compares the settings that are `asked` for with those of the service.
fn compare(asked: &Settings, reports: &Reports<'_>) -> Standing {
    let Some(last) = last_order(reports) else {
        return if asked.is_empty() { Standing::InForce } else { Standing::Unknown };
    };
    if last.settings != *asked {
        let agreed = AgreedSettings { order: last.order + 1, settings: asked.clone() };
        return Standing::Due(Due::Settings(agreed));
    }
    let are_used = reports.confirm(|status| of_kind(AGREED, &status.settings) == *asked);
    if are_used { Standing::InForce } else { Standing::Coming }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_plan::Application;
    use smr_replica::{Config, FirstConfiguration};

    use super::*;
    use crate::inventory::diagnosis::tests::{four_with, up};
    use crate::inventory::replica_health::ReplicaState;

    /// A replica that uses `settings`, and knows that these come next.
    fn reports(settings: &[(&str, u64)], order: u32, next: &[(&str, u64)]) -> ReplicaHealth {
        let named = |settings: &[(&str, u64)]| -> Settings {
            settings.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect()
        };
        let mut status = up(0).status().expect("it is up").clone();
        status.settings = named(settings);
        status.agreed = AgreedSettings { order, settings: named(next) };
        ReplicaHealth { state: ReplicaState::Up { status: Box::new(status) }, ..up(0) }
    }

    #[test]
    fn agreed_settings_are_due_until_enough_replicas_report_them() {
        let (slots, local) = (("checkpoint_slots", 70), ("patience_ms", 7));
        let asked: Settings = [(slots.0.to_owned(), slots.1)].into();
        let standing = |replicas: &[ReplicaHealth]| compare(&asked, &Reports::of(replicas, 1));
        let (old, coming) = (reports(&[local], 4, &[]), reports(&[local], 5, &[slots]));
        let new = reports(&[local, slots], 5, &[slots]);
        let due = Standing::Due(Due::Settings(AgreedSettings { order: 5, settings: asked.clone() }));
        assert_eq!(standing(&[old.clone(), old.clone(), new.clone()]), due);
        assert_eq!(standing(&[old.clone(), coming.clone(), coming.clone()]), Standing::Coming);
        assert_eq!(standing(&[coming.clone(), new.clone(), new.clone()]), Standing::InForce);
        assert_eq!(standing(std::slice::from_ref(&old)), Standing::Unknown, "a single replica may lie");
        // The description returns to the service's own before the others are in force.
        let back = compare(&Settings::new(), &Reports::of(&[coming.clone(), coming], 1));
        let agreed = AgreedSettings { order: 6, settings: Settings::new() };
        assert_eq!(back, Standing::Due(Due::Settings(agreed)));
    }

    #[test]
    fn another_scheduler_is_ordered_for_the_present_configuration() {
        let mut record = Record::new(blueprint("kv", 1));
        record.blueprint.scheduler = Scheduler::named("auto");
        let replicas = four_with(|status| status.scheduling = Some(Scheduling::sequential()));
        let due = Due::Scheduler(ConfigurationNumber(0), Scheduling::auto());
        assert_eq!(standing(None, &record, &replicas), Standing::Due(due));
    }

    #[test]
    fn confirm_is_ordered_for_a_program_once_it_is_upgraded_and_other_settings_stay() {
        let first = FirstConfiguration {
            name: "a".to_owned(),
            application: "a".to_owned(),
            protocol: smr_consensus::ProtocolName::Pbft,
            faults: 1,
            members: Vec::new(),
            administrator: smr_crypto::IdentityKey::from_seed(&[1; 32]).public(),
            durable: true,
            scheduling: Scheduling::sequential(),
            config: Config::default(),
        };
        let genesis = Genesis::new(first);
        let off = Settings::from([("checkpoint_slots".to_owned(), 70)]);
        let on: Settings = off.clone().into_iter().chain([(CONFIRM.to_owned(), 1)]).collect();
        let standing = |record: &Record, version, settings: &Settings| {
            let replicas = four_with(|status| {
                status.version = version;
                (status.settings, status.agreed.settings) = (settings.clone(), settings.clone());
            });
            settings_standing(Some(&genesis), record, &replicas)
        };
        let due = |settings| Standing::Due(Due::Settings(AgreedSettings { order: 1, settings }));
        let mut record = Record::new(blueprint("kv", 1));
        assert_eq!(standing(&record, FORMAT, &off), Standing::InForce, "built in");
        record.blueprint.application = Application::Program("a".to_owned());
        assert_eq!(standing(&record, FORMAT - 1, &off), Standing::InForce);
        assert_eq!(standing(&record, FORMAT, &off), due(on.clone()));
        assert_eq!(standing(&record, FORMAT, &on), Standing::InForce);
    }

    #[test]
    fn a_liar_cannot_have_its_settings_signed() {
        let record = Record::new(blueprint("kv", 1));
        let correct = reports(&[], 0, &[]);
        let liar = reports(&[], 9, &[(CERTIFIED_REPLIES, 1), ("command_bytes_max", 1)]);
        let replicas = [correct.clone(), correct.clone(), correct, liar];
        assert_eq!(settings_standing(None, &record, &replicas), Standing::InForce);
    }
}
