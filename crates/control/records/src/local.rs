//! The values that replicas need not agree on, so that they change while the replicas run: the list of
//! clients, the local settings, and how to take checkpoints.
//!
//! The record gets new values first, and lists all replicas as `unconfigured`. A replica leaves that list
//! when it has received the values, or when it starts with them.

use smr_machines::Handle;
use smr_node::local::{Checkpoints, Local};
use smr_pack::confinement::Limits;
use smr_plan::description::CheckpointStrategy;
use smr_plan::{Blueprint, Clients, Place};
use smr_replica::settings::{LOCAL, of_kind};
use smr_wire::Timestamp;

use crate::blueprint::is_away;
use crate::record::Record;

/// What the replicas of a service have to follow.
pub fn local(record: &Record) -> Local {
    let blueprint = &record.blueprint;
    let settings = blueprint.settings.as_ref().map(|settings| of_kind(LOCAL, settings));
    let clients = record.rights().map(|rights| rights.into_keys().collect());
    let clients = if record.is_closed { Some([].into()) } else { clients };
    // Replicas of the first release cannot be configured.
    let checkpoints = record.has_other_checkpoints.then(|| checkpoints(blueprint));
    Local { clients, settings: settings.unwrap_or_default(), checkpoints, is_closed: record.is_closed }
}

pub fn checkpoints(blueprint: &Blueprint) -> Checkpoints {
    match blueprint.checkpoint {
        CheckpointStrategy::Quiescent => Checkpoints::Quiescent,
        CheckpointStrategy::Rolling => Checkpoints::Rolling,
    }
}

/// Whether replicas have to be configured before the service follows the description that is `asked` for.
pub fn is_news(record: &Record, asked: &Blueprint) -> bool {
    !record.uninformed().is_empty()
        || is_other(&record.blueprint, asked)
        || has_other_scheduler(&record.blueprint, asked)
        || has_other_backups(&record.blueprint, asked)
        || has_other_room(&record.blueprint, asked)
        || has_other_web(&record.blueprint, asked)
        || record.blueprint.webhooks != asked.webhooks
        || record.blueprint.wishes != asked.wishes
        || record.blueprint.cost != asked.cost
        || record.blueprint.fuzz != asked.fuzz
        || differs_at_a_place(&record.blueprint, asked, |place| (place.cores, place.memory_bytes))
        || differs_at_a_place(&record.blueprint, asked, |place| place.cluster().cloned())
}

/// Takes the clients, settings, checkpoints, scheduler, backups and wishes that are `asked` for into the
/// record, and the present addresses and limits of its places. A description without clients, settings or
/// backups changes nothing in them, so an old one does not open a service or end its backups.
pub fn change(record: &mut Record, asked: &Blueprint, now: Timestamp) {
    if is_other(&record.blueprint, asked) {
        record.unconfigured = record.replica_ids().collect();
    }
    let here = &record.blueprint;
    if (asked.clients.is_some() && asked.clients != here.clients) || asked.web != here.web {
        record.users.note_other_access(now);
    }
    if asked.clients.is_some() {
        record.blueprint.clients.clone_from(&asked.clients);
    }
    // The log changes the agreed ones.
    if asked.settings.is_some() {
        record.blueprint.settings.clone_from(&asked.settings);
    }
    if asked.backups.is_some() {
        record.blueprint.backups.clone_from(&asked.backups);
    }
    record.blueprint.web.clone_from(&asked.web);
    record.blueprint.webhooks.clone_from(&asked.webhooks);
    record.blueprint.webhook_client = asked.webhook_client;
    record.blueprint.private_hosts.clone_from(&asked.private_hosts);
    record.blueprint.wishes.clone_from(&asked.wishes);
    record.blueprint.cost.clone_from(&asked.cost);
    record.blueprint.fuzz = asked.fuzz;
    record.has_other_checkpoints |= record.blueprint.checkpoint != asked.checkpoint;
    record.blueprint.checkpoint = asked.checkpoint;
    if has_other_scheduler(&record.blueprint, asked) {
        record.blueprint.scheduler = asked.for_existing_service(&record.blueprint).scheduler;
        record.blueprint.is_scheduler_planned = asked.is_scheduler_planned;
    }
    for replica in record.replica_ids().filter(|replica| !is_away(&record.blueprint, *replica)) {
        let places = record.blueprint.place_of(replica.index()).zip(asked.place_of(replica.index()));
        if places.is_some_and(|(previous, asked)| {
            !previous.has_limits_of(asked)
                || record.blueprint.is_confined && Limits::of(previous) != Limits::of(asked)
        }) {
            record.unconfigured.insert(replica);
        }
    }
    record.blueprint.places.clone_from(&asked.places);
    record.forget_drained_but(&asked.places);
    for (replica, kept) in record.replicas.iter_mut().enumerate() {
        if let (Handle::Agent(away), Some(place)) = (&mut kept.handle, record.blueprint.place_of(replica)) {
            // An agent keeps its limits until it is replaced.
            away.place = place.with_limits_of(&away.place);
        }
    }
}

/// What the description changes besides the members.
pub fn news(here: &Blueprint, asked: &Blueprint) -> Vec<&'static str> {
    let clients = has_other_clients(here, asked).then_some("the clients and their rights");
    let settings = has_other_settings(here, asked).then_some("the settings");
    let scheduler = has_other_scheduler(here, asked).then_some("the scheduler");
    let checkpoints = (here.checkpoint != asked.checkpoint).then_some("the checkpoints");
    let backups = has_other_backups(here, asked).then_some("the backups");
    let web = (here.web != asked.web).then_some("the web");
    let webhooks = (here.webhooks != asked.webhooks).then_some("the webhooks");
    let wishes = (here.wishes != asked.wishes).then_some("the wishes");
    let cost = (here.cost != asked.cost).then_some("the cost of commands");
    let fuzz = (here.fuzz != asked.fuzz).then_some("the fuzzing");
    let places = has_other_room(here, asked).then_some("the places");
    let images =
        differs_at_a_place(here, asked, |place| place.image.clone()).then_some("the images of places");
    let cores = differs_at_a_place(here, asked, |place| place.cores).then_some("the cores of places");
    let memory =
        differs_at_a_place(here, asked, |place| place.memory_bytes).then_some("the memory of places");
    let pods =
        differs_at_a_place(here, asked, |place| place.cluster().cloned()).then_some("the pods of places");
    [clients, web, webhooks, settings, scheduler, checkpoints, backups, wishes, cost, fuzz]
        .into_iter()
        .chain([places, images, cores, memory, pods])
        .flatten()
        .collect()
}

fn differs_at_a_place<T: PartialEq>(here: &Blueprint, asked: &Blueprint, value: fn(&Place) -> T) -> bool {
    let differs =
        |place: &Place| asked.places.iter().any(|it| it.name == place.name && value(it) != value(place));
    here.places.iter().any(differs)
}

fn is_other(here: &Blueprint, asked: &Blueprint) -> bool {
    let further_keys = |it: &Blueprint| (it.web.as_ref().map(|web| web.gateways.clone()), it.webhook_client);
    has_other_clients(here, asked)
        || further_keys(here) != further_keys(asked)
        || has_other_settings(here, asked)
        || here.checkpoint != asked.checkpoint
}

/// Whether the places differ in what a later move depends on.
fn has_other_room(here: &Blueprint, asked: &Blueprint) -> bool {
    let is_like = |(one, other): (&Place, &Place)| match here.spread.contains(&one.name) {
        true => {
            (&one.name, &one.zone, &one.traits, one.ports, one.room())
                == (&other.name, &other.zone, &other.traits, other.ports, other.room())
        }
        false => one == other,
    };
    here.places.len() != asked.places.len() || !here.places.iter().zip(&asked.places).all(is_like)
}

fn has_other_scheduler(here: &Blueprint, asked: &Blueprint) -> bool {
    asked.for_existing_service(here).scheduler != here.scheduler
}

fn has_other_web(here: &Blueprint, asked: &Blueprint) -> bool {
    (&here.web, &here.private_hosts) != (&asked.web, &asked.private_hosts)
}

fn has_other_backups(here: &Blueprint, asked: &Blueprint) -> bool {
    asked.backups.is_some()
        && (asked.backup_schedule(), asked.archive()) != (here.backup_schedule(), here.archive())
}

fn has_other_clients(here: &Blueprint, asked: &Blueprint) -> bool {
    let limits = |blueprint: &Blueprint| blueprint.clients.clone().filter(|clients| *clients != Clients::All);
    asked.clients.is_some() && limits(asked) != limits(here)
}

fn has_other_settings(here: &Blueprint, asked: &Blueprint) -> bool {
    asked.settings.is_some() && asked.settings.as_ref() != Some(&here.settings.clone().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_fixtures::{blueprint, hourly};
    use smr_machines::process::this;
    use smr_plan::Backups;
    use smr_plan::description::Scheduler;
    use smr_wire::ReplicaId;

    use super::*;
    use crate::record::ReplicaRecord;

    fn asked(clients: Option<Clients>) -> Blueprint {
        let mut asked = blueprint("kv", 1);
        asked.clients = clients;
        asked
    }

    fn listed(seed: u8) -> Blueprint {
        asked(Some(Clients::Listed([PublicKey([seed; 32])].into())))
    }

    #[test]
    fn a_description_without_a_list_keeps_the_one_that_there_is_and_only_all_opens_the_service() {
        let mut record = Record::new(listed(1));
        record.replicas.push(ReplicaRecord::new(this()));
        let silent = asked(None);
        assert!(!is_news(&record, &silent));
        change(&mut record, &silent, Timestamp(0));
        assert_eq!(record.blueprint.rights(), listed(1).rights());
        let all = asked(Some(Clients::All));
        assert!(is_news(&record, &all));
        change(&mut record, &all, Timestamp(0));
        assert_eq!((record.blueprint.rights(), record.unconfigured.len()), (None, 1));
    }

    #[test]
    fn a_description_without_a_scheduler_keeps_the_planned_one() {
        let silent = asked(None);
        let mut record = Record::new(silent.clone());
        record.blueprint.scheduler = Scheduler::named("auto");
        assert!(!is_news(&record, &silent) && news(&record.blueprint, &silent).is_empty());
        let mut named = silent.clone();
        (named.scheduler, named.is_scheduler_planned) = (Scheduler::named("sat"), false);
        for (asked, preset) in [(&silent, "auto"), (&named, "sat"), (&silent, "mat")] {
            change(&mut record, asked, Timestamp(0));
            assert_eq!(record.blueprint.scheduler.preset, preset);
        }
    }

    #[test]
    fn a_description_without_backups_keeps_the_schedule_and_only_never_ends_it() {
        let [silent, mut scheduled, mut never] = [None, None, None].map(asked);
        scheduled.backups = Some(Backups::Scheduled(Box::new(hourly())));
        never.backups = Some(Backups::Never);
        let mut record = Record::new(silent.clone());
        for (asked, changes, has) in [(&scheduled, true, true), (&silent, false, true), (&never, true, false)]
        {
            assert_eq!(is_news(&record, asked), changes);
            assert_eq!(news(&record.blueprint, asked) == ["the backups"], changes);
            change(&mut record, asked, Timestamp(0));
            assert_eq!(record.blueprint.backup_schedule().is_some(), has);
        }
    }

    #[test]
    fn other_cores_and_memory_are_news_and_an_agent_keeps_its_own_until_it_is_replaced() {
        let placed = |container: &str, process: &str| {
            let mut blueprint = blueprint("kv", 1);
            let text = format!(
                "name = 'kv'\napplication.builtin = 'kv'\nwish = {{ faults = 1, against = 'byzantine' }}\n\
                 [[place]]\nname = 'a'\ndocker = 'unix:///a'\n{container}\n[[place]]\nname = 'b'\n{process}"
            );
            blueprint.places = smr_plan::Description::parse(&text, "kv.toml", &["kv"]).unwrap().places;
            blueprint.spread = blueprint.places.iter().map(|place| place.name.clone()).collect();
            blueprint
        };
        let mut before = Record::new(placed("cores = 2", "cores = 2"));
        let agent = crate::endpoints::spot(&before, 0, None).unwrap().unfinished();
        before.replicas = vec![ReplicaRecord::new(agent), ReplicaRecord::new(this())];
        for (container, process, what, is_outdated, unconfigured) in [
            ("cores = '2-8'", "cores = 2", "cores", true, 0),
            ("", "cores = 2", "cores", true, 0),
            ("cores = 2\nmemory = '1 GiB'", "cores = 2", "memory", true, 0),
            ("cores = 2", "cores = 3", "cores", false, 1),
            ("cores = 2", "cores = 2\nmemory = '1 GiB'", "memory", false, 0),
        ] {
            let (asked, mut record) = (placed(container, process), before.clone());
            assert!(is_news(&record, &asked));
            assert_eq!(news(&record.blueprint, &asked), [format!("the {what} of places")]);
            change(&mut record, &asked, Timestamp(0));
            assert_eq!(record.blueprint.places, asked.places);
            let away = record.replicas[0].handle.agent().unwrap();
            assert_eq!(!away.place.has_limits_of(&asked.places[0]), is_outdated);
            assert_eq!(record.unconfigured.len(), unconfigured);
        }
    }

    #[test]
    fn a_change_that_did_not_reach_all_replicas_is_due_and_can_be_taken_back() {
        let mut record = Record::new(listed(1));
        record.replicas.push(ReplicaRecord::new(this()));
        change(&mut record, &listed(2), Timestamp(0));
        for description in [listed(1), listed(2), asked(None)] {
            assert!(is_news(&record, &description));
        }
        change(&mut record, &listed(1), Timestamp(0));
        assert_eq!(record.blueprint.rights(), listed(1).rights());
        assert_eq!(record.unconfigured, [ReplicaId(0)].into());
    }
}
