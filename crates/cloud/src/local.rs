//! Tells replicas what they need not agree on, so that it changes while they run: the clients to let in, the
//! local settings, and how to take checkpoints.
//!
//! ```text
//!   another description  --> record: the new values, and all running replicas as untold
//!   a replica answers    --> it is untold no more
//!   a replica starts     --> its directory gets the values of the record before
//! ```

use std::collections::BTreeSet;

use smr_node::local::{Checkpoints, Local};
use smr_node::operator::{Client, OperatorError};
use smr_plan::description::CheckpointStrategy;
use smr_plan::{Application, Blueprint, Clients};
use smr_replica::settings::{LOCAL, of_kind};
use smr_wire::ReplicaId;

use crate::addresses::addresses;
use crate::blueprint::{is_away, is_on_disk};
use crate::error::NotTold;
use crate::look::{ASK_PATIENCE, ask_all, running};
use crate::provider::{Handle, Provider};
use crate::record::Record;
use crate::service::{ServiceDir, ServiceError};

/// What the replicas of a service have to follow.
pub(crate) fn local(record: &Record) -> Local {
    let blueprint = &record.blueprint;
    let settings = blueprint.settings.as_ref().map(|settings| of_kind(LOCAL, settings));
    let clients = blueprint.rights().map(|rights| rights.into_keys().collect());
    // Replicas of the first release cannot be told.
    let checkpoints = record.has_other_checkpoints.then(|| checkpoints(blueprint));
    Local { clients, settings: settings.unwrap_or_default(), checkpoints }
}

pub(crate) fn checkpoints(blueprint: &Blueprint) -> Checkpoints {
    match blueprint.checkpoint {
        CheckpointStrategy::Quiescent => Checkpoints::Quiescent,
        CheckpointStrategy::Rolling => Checkpoints::Rolling,
    }
}

/// Whether replicas have to be told something before the service follows the description that is `asked` for.
pub(crate) fn is_news(record: &Record, asked: &Blueprint) -> bool {
    !record.uninformed().is_empty()
        || is_other(&record.blueprint, asked)
        || has_other_scheduler(&record.blueprint, asked)
}

/// Takes the clients, settings, checkpoints and scheduler that are `asked` for into the record, and the
/// present addresses and limits of its places. A description without clients or settings changes nothing in
/// them, so an old one does not open a service.
pub(crate) fn change(record: &mut Record, asked: &Blueprint) {
    if is_other(&record.blueprint, asked) {
        record.untold = (0..record.replicas.len()).map(ReplicaId::at).collect();
    }
    if asked.clients.is_some() {
        record.blueprint.clients.clone_from(&asked.clients);
    }
    // The log changes the agreed ones; see [`crate::settings`].
    if asked.settings.is_some() {
        record.blueprint.settings.clone_from(&asked.settings);
    }
    record.has_other_checkpoints |= record.blueprint.checkpoint != asked.checkpoint;
    record.blueprint.checkpoint = asked.checkpoint;
    if has_other_scheduler(&record.blueprint, asked) {
        record.blueprint.scheduler = asked.for_existing_service(&record.blueprint).scheduler;
        record.blueprint.is_scheduler_planned = asked.is_scheduler_planned;
    }
    record.blueprint.places.clone_from(&asked.places);
    for (replica, kept) in record.replicas.iter_mut().enumerate() {
        if let (Handle::Agent(away), Some(place)) = (&mut kept.handle, record.blueprint.place_of(replica)) {
            away.place.clone_from(place);
        }
    }
}

/// What the description changes besides the members.
pub(crate) fn news(here: &Blueprint, asked: &Blueprint) -> Vec<&'static str> {
    let clients = has_other_clients(here, asked).then_some("the clients and their rights");
    let settings = has_other_settings(here, asked).then_some("the settings");
    let scheduler = has_other_scheduler(here, asked).then_some("the scheduler");
    let checkpoints = (here.checkpoint != asked.checkpoint).then_some("the checkpoints");
    [clients, settings, scheduler, checkpoints].into_iter().flatten().collect()
}

fn is_other(here: &Blueprint, asked: &Blueprint) -> bool {
    has_other_clients(here, asked) || has_other_settings(here, asked) || here.checkpoint != asked.checkpoint
}

fn has_other_scheduler(here: &Blueprint, asked: &Blueprint) -> bool {
    asked.for_existing_service(here).scheduler != here.scheduler
}

fn has_other_clients(here: &Blueprint, asked: &Blueprint) -> bool {
    let limits = |of: &Blueprint| of.clients.clone().filter(|clients| *clients != Clients::All);
    asked.clients.is_some() && limits(asked) != limits(here)
}

fn has_other_settings(here: &Blueprint, asked: &Blueprint) -> bool {
    asked.settings.is_some() && asked.settings.as_ref() != Some(&here.settings.clone().unwrap_or_default())
}

/// Tells running `replicas` side by side, and returns those that may still follow earlier values. A replica
/// that is not untold has read them at its start, so it need not answer; but its program may be too old to
/// know them.
pub(crate) async fn tell(
    service: &ServiceDir,
    record: &mut Record,
    provider: &dyn Provider,
    replicas: &BTreeSet<ReplicaId>,
) -> Result<Vec<NotTold>, ServiceError> {
    let before = record.uninformed();
    let running = running(provider, record).await;
    let asked = |replica: ReplicaId| replicas.contains(&replica) && running.contains(&replica);
    let mut not_told = Vec::new();
    let (now, addresses) = (local(record), addresses(record));
    let are_known = addresses.len() == usize::from(record.blueprint.replicas);
    let adapt = move |mut client: Client| async move {
        client.adapt(now).await?;
        if !are_known {
            return Ok(());
        }
        match client.addresses(addresses).await {
            // Earlier releases read them in a file.
            Err(error) if error.is_unknown() => Ok(()),
            told => told,
        }
    };
    for (replica, told) in ask_all(service, record, ASK_PATIENCE, asked, adapt).await? {
        match told {
            Ok(()) => {
                record.untold.remove(&replica);
                record.lacks_addresses.remove(&replica);
            }
            Err(error) if error.is_unknown() || record.untold.contains(&replica) => {
                record.untold.insert(replica);
                not_told.push(NotTold { replica, why: why(&error, &record.blueprint) });
            }
            Err(_) => {}
        }
    }
    // A replica that has ended meanwhile reads them at its next start. An agent may start it before that with
    // the earlier ones.
    let running = self::running(provider, record).await;
    let blueprint = &record.blueprint;
    record.untold.retain(|replica| running.contains(replica) || is_away(blueprint, *replica));
    not_told.retain(|of| record.untold.contains(&of.replica));
    if record.uninformed() != before {
        // Otherwise the next command tells some replicas again, which does no harm.
        let _ = service.keep(record);
    }
    Ok(not_told)
}

fn why(error: &OperatorError, blueprint: &Blueprint) -> String {
    if !error.is_unknown() {
        return error.to_string();
    }
    let help = match &blueprint.application {
        _ if !is_on_disk(blueprint) => {
            "A service in memory keeps its program until `smrcloud down`, which deletes its state"
        }
        Application::Builtin(_) | Application::Command(_) | Application::Image(_) => {
            "`smrcloud up` has it run this release"
        }
        Application::Program(_) => {
            "Build its program with this release, then `smrcloud up` has the service run it"
        }
    };
    let lacks = if error.to_string().contains("`settings`,") {
        "[settings] and keeps the service's own"
    } else {
        "[access] and lets in all clients"
    };
    format!("it runs an earlier release, which does not know {lacks}. {help}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::process::this;
    use crate::record::ReplicaRecord;
    use crate::service::tests::blueprint;
    use smr_crypto::PublicKey;
    use smr_plan::description::Scheduler;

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
        change(&mut record, &silent);
        assert_eq!(record.blueprint.rights(), listed(1).rights());
        let all = asked(Some(Clients::All));
        assert!(is_news(&record, &all));
        change(&mut record, &all);
        assert_eq!((record.blueprint.rights(), record.untold.len()), (None, 1));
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
            change(&mut record, asked);
            assert_eq!(record.blueprint.scheduler.preset, preset);
        }
    }

    #[test]
    fn a_change_that_did_not_reach_all_replicas_is_due_and_can_be_taken_back() {
        let mut record = Record::new(listed(1));
        record.replicas.push(ReplicaRecord::new(this()));
        change(&mut record, &listed(2));
        for description in [listed(1), listed(2), asked(None)] {
            assert!(is_news(&record, &description));
        }
        change(&mut record, &listed(1));
        assert_eq!(record.blueprint.rights(), listed(1).rights());
        assert_eq!(record.untold, [ReplicaId(0)].into());
    }

    #[test]
    fn only_an_unknown_question_is_taken_for_an_earlier_release() {
        let why = |refused: &str, blueprint| why(&OperatorError::Refused(refused.to_owned()), &blueprint);
        let unknown = "unknown variant `access`, expected one of `status`, `service`";
        assert!(why(unknown, listed(1)).contains("until `smrcloud down`, which deletes its state"));
        let mut on_disk = listed(1);
        on_disk.durability = smr_plan::Durability::Disk;
        assert!(why(unknown, on_disk).contains("`smrcloud up` has it run this release"));
        let busy = "too many administrators are connected; try again later";
        assert!(why(busy, listed(1)).ends_with(busy));
    }
}
