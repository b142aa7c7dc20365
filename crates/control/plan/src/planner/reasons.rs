//! The choices of a blueprint with their reasons, and the warnings about what it does not survive.

use std::collections::BTreeMap;

use smr_consensus::profile::Profile;
use smr_replica::{Config, Right, Settings};
use smr_text::words::values;

use super::{Facts, application, backups, choice, intruder, placement, scheduler};
use crate::blueprint::{Blueprint, Choice, Limits};
use crate::description::{
    CheckpointStrategy, ClientName, Clients, Description, Durability, FaultModel, NamedClient,
    TrustedHardware, against_value,
};

pub(super) fn choices(
    blueprint: &Blueprint,
    protocol: &Profile,
    description: &Description,
    existing: Option<&Blueprint>,
) -> Vec<Choice> {
    let mut choices = vec![application::application(blueprint), ordering(blueprint, protocol, description)];
    if blueprint.faults > 0 {
        choices.extend([replicas(blueprint, protocol), agreement(blueprint, protocol)]);
        choices.extend(blueprint.trusted_hardware.map(trusted_core));
    }
    choices.extend([
        signature(blueprint, protocol),
        scheduler::reason(blueprint),
        checkpoints(blueprint),
        durability(blueprint, protocol),
        placement::placement(blueprint),
        limits(blueprint),
    ]);
    choices.push(clients(blueprint.clients.as_ref(), existing));
    choices.extend(blueprint.web.as_ref().map(super::web::reason));
    choices.extend(description.settings.as_ref().and_then(settings));
    choices.extend(super::quota::reason(blueprint, description));
    choices.extend(blueprint.limits.client_sessions_max.map(|sessions| {
        choice(
            "sessions",
            format!("{sessions} for each client"),
            "[settings] says so; it cannot change later",
        )
    }));
    choices.extend(blueprint.backup_schedule().map(backups::backups));
    choices.extend(blueprint.archive().map(backups::archive));
    choices.extend(intruder::rejuvenation(blueprint));
    choices.extend(blueprint.window_slots.map(|slots| {
        choice(
            "window",
            format!("{slots} slots"),
            "the replicas are far apart, so many decisions are under way at once",
        )
    }));
    choices
}

fn ordering(blueprint: &Blueprint, protocol: &Profile, description: &Description) -> Choice {
    let asked = match (blueprint.faults, blueprint.trusted_hardware) {
        _ if description.protocol.is_some() => "you name it".to_owned(),
        _ if description.is_calculated() => "the cheapest that meets your wishes".to_owned(),
        (0, _) => "you ask to survive no failure".to_owned(),
        (_, Some(hardware)) => format!("trusted_hardware = \"{hardware}\" makes it possible"),
        (_, None) => format!("against = \"{}\" asks for it", against_value(blueprint.against)),
    };
    let because = format!("{asked}: {}", protocol.strength);
    choice("protocol", protocol.name, because)
}

fn replicas(blueprint: &Blueprint, protocol: &Profile) -> Choice {
    let (faults, per_fault) = (blueprint.faults, protocol.per_fault);
    let s = if faults == 1 { "s" } else { "" };
    let because = match protocol.model {
        FaultModel::Byzantine => format!(
            "{per_fault}f+1 with f = {faults}: even where {faults} cannot be heard, those that are correct \
             outnumber the liars"
        ),
        FaultModel::Hybrid => format!(
            "{per_fault}f+1 with f = {faults}: when {faults} stop{s}, more than half are left, and who lies cannot vote \
             twice, as its trusted core does not"
        ),
        FaultModel::Crash => {
            format!("{per_fault}f+1 with f = {faults}: when {faults} stop{s}, more than half are left")
        }
    };
    choice("replicas", blueprint.replicas.to_string(), because)
}

fn agreement(blueprint: &Blueprint, protocol: &Profile) -> Choice {
    let Blueprint { faults, replicas, quorum, .. } = *blueprint;
    let s = if faults == 1 { "s" } else { "" };
    let because = match protocol.model {
        FaultModel::Byzantine => format!(
            "any two groups of {quorum} have {} replicas in common, more than can lie, so no two orders are ever \
             agreed; and {quorum} are left to agree when {faults} fail{s}",
            2 * quorum - replicas
        ),
        FaultModel::Crash | FaultModel::Hybrid => {
            let why = if protocol.model == FaultModel::Hybrid { ", which cannot vote twice" } else { "" };
            format!(
                "any two groups of {quorum} have a replica in common{why}, so no two orders are ever agreed; and \
                 {quorum} are left to agree when {faults} fail{s}"
            )
        }
    };
    choice("agreement", format!("{quorum} of {replicas} votes"), because)
}

fn trusted_core(hardware: TrustedHardware) -> Choice {
    let because = "it never votes twice, whatever else a replica is made to say, so 2f+1 replicas do what takes 3f+1 without; \
                   a process of its own has the key, so who takes over a replica that does not run as root cannot read it";
    match hardware {
        TrustedHardware::Software => choice("trusted core", "software, own process", because),
        TrustedHardware::Tpm => {
            let because = format!("{because}; the machine's TPM says in which boot the key was made");
            choice("trusted core", "own process, TPM", because)
        }
    }
}

/// Clients verify a signature for each answer. If replicas only crash, clients verify one for each
/// connection.
fn signature(blueprint: &Blueprint, protocol: &Profile) -> Choice {
    let Blueprint { faults, replicas, threshold, .. } = *blueprint;
    let shares = if replicas == 1 { "share" } else { "shares" };
    let shares = format!("{threshold} of {replicas} key {shares}");
    if protocol.model == FaultModel::Crash {
        let because = format!(
            "machines that only stop do not lie, so clients believe the replica that answers; that it is one of the \
             service they check once, by a certificate signed with the service's one key ({shares})"
        );
        return choice("signature", "one per connection", because);
    }
    let because = if faults == 0 {
        "the one replica holds the whole key".to_owned()
    } else {
        format!(
            "one more than may fail, so at least one honest replica stands behind every answer; clients check one \
             signature with one key that never changes, and whoever steals {faults} can sign nothing"
        )
    };
    choice("signature", shares, because)
}

fn checkpoints(blueprint: &Blueprint) -> Choice {
    match blueprint.checkpoint {
        CheckpointStrategy::Quiescent => choice(
            "checkpoints",
            format!("quiescent, each {} slots", blueprint.checkpoint_slots),
            "replicas finish what runs, write down what has changed and resume: takes no memory beside the state, and all \
             commands wait meanwhile",
        ),
        CheckpointStrategy::Rolling => choice(
            "checkpoints",
            format!("rolling, each {} slots", blueprint.checkpoint_slots),
            "replicas finish what runs and resume at once, while what has changed is hashed and written: logs stay short and \
             a replica that fell behind can catch up, and no command waits long; takes memory for what is written meanwhile",
        ),
    }
}

fn durability(blueprint: &Blueprint, protocol: &Profile) -> Choice {
    match blueprint.durability {
        Durability::Disk if protocol.model == FaultModel::Hybrid => choice(
            "durability",
            "disk",
            "what is decided is on disk before a reply leaves; so all replicas may stop at once, and continue with everything \
             that was acknowledged, once each has been asked where it is",
        ),
        Durability::Disk => choice(
            "durability",
            "disk",
            "a promise is on disk before it is said; so all replicas may stop at once, and continue with everything that was \
             acknowledged",
        ),
        Durability::Memory => choice(
            "durability",
            "memory",
            "you ask for it; nothing is written to disk, which is also fastest",
        ),
    }
}

fn limits(blueprint: &Blueprint) -> Choice {
    let Limits { command_bytes_max, reply_bytes_max, .. } = blueprint.limits;
    choice(
        "limits",
        format!("{} KiB in, {} KiB out", command_bytes_max >> 10, reply_bytes_max >> 10),
        "no single command or reply may hold up the others; larger data goes in parts",
    )
}

/// Without `[access]`, an `existing` service keeps its clients.
fn clients(stated: Option<&Clients>, existing: Option<&Blueprint>) -> Choice {
    let kept = existing.map_or(&Clients::Owner, |it| it.clients.as_ref().unwrap_or(&Clients::All));
    let (value, because) = match stated.unwrap_or(kept) {
        Clients::Owner => ("only the owner".to_owned(), "other keys are refused; [access] lets in more"),
        Clients::All if stated.is_none() => (
            "all are let in".to_owned(),
            "each may read and change everything; the service stays open until [access] says clients = \"owner\"",
        ),
        Clients::All => {
            ("all are let in".to_owned(), "each may read and change everything; [access] says so")
        }
        Clients::Listed(listed) => {
            let value = match listed.len() {
                0 => "none is let in".to_owned(),
                1 => "1 is let in".to_owned(),
                listed => format!("{listed} are let in"),
            };
            (value, "those in [access] may read and change everything; requests of others are refused")
        }
        Clients::Named(named) => (rights(named), "[access] says so; requests of others are refused"),
    };
    choice("clients", value, because)
}

/// What the clients may do, in words.
fn rights(named: &BTreeMap<ClientName, NamedClient>) -> String {
    let of = |may: Right, what: &str| {
        let names = named.iter().filter(|(_, client)| client.may == may).map(|(name, _)| name.to_string());
        let names: Vec<String> = names.collect();
        let shown = names.iter().take(NAMES_MAX).cloned().collect::<Vec<_>>().join(", ");
        match names.len().saturating_sub(NAMES_MAX) {
            _ if names.is_empty() => None,
            0 => Some(format!("{shown} may {what}")),
            more => Some(format!("{shown} and {more} more may {what}")),
        }
    };
    let said = [of(Right::All, "read and change everything"), of(Right::Read, "only read")];
    let said = said.into_iter().flatten().collect::<Vec<_>>().join("; ");
    if said.is_empty() { "none is let in".to_owned() } else { said }
}

/// Most names of clients with one right in a plan.
const NAMES_MAX: usize = 8;

/// The settings that differ from those of a new service.
fn settings(settings: &Settings) -> Option<Choice> {
    let differing = Config::default().differing(settings);
    let because = "[settings] says so; replicas use them without a restart";
    (!differing.is_empty()).then(|| choice("settings", values(&differing), because))
}

pub(super) fn warnings(
    blueprint: &Blueprint,
    protocol: &Profile,
    description: &Description,
    facts: &Facts,
) -> Vec<String> {
    let Blueprint { faults, replicas, .. } = *blueprint;
    let unenforced = crate::place::unenforced_cores(&blueprint.places, &blueprint.spread);
    let mut warnings = Vec::from_iter(unenforced.filter(|_| !blueprint.is_confined));
    if faults == 0 && description.spans.faults.is_none() {
        let cure = "add survives = [\"machine\"] to [wish] before it holds data that counts.";
        warnings.push(format!("One replica survives nothing, and cannot get more while it runs: {cure}"));
        return warnings;
    }
    if faults == 0 {
        warnings.push(
            match blueprint.durability {
                Durability::Disk => {
                    "faults = 0 tolerates nothing: while the one replica is stopped, so is the service; if it is taken over, \
                     its answers cannot be trusted. Fine for developing."
                }
                Durability::Memory => {
                    "faults = 0 tolerates nothing: if the one replica stops, the service stops and its state is gone; if \
                     it is taken over, its answers cannot be trusted. Fine for developing."
                }
            }
            .to_owned(),
        );
        if description.trusted_hardware.is_some() && blueprint.trusted_hardware.is_none() {
            warnings.push("trusted_hardware is not used: one replica votes with nobody.".to_owned());
        }
        return warnings;
    }
    warnings.extend(intruder::unkept(blueprint));
    warnings.extend(placement::warnings(blueprint, description, facts));
    warnings.extend(too_few_builds(blueprint));
    warnings.extend(intruder::monoculture(blueprint));
    if protocol.model == FaultModel::Crash {
        let cure = match description.spans.against {
            Some(_) => "say against = \"byzantine\"",
            None => "add \"intruder\" or \"bit-flips\" to `survives`",
        };
        warnings.push(format!(
            "Only machines that stop are survived: one that is taken over, or whose memory rots, can give wrong answers, \
             unnoticed by clients. Against that, {cure}."
        ));
    }
    if protocol.model == FaultModel::Hybrid {
        let tpm = match blueprint.trusted_hardware {
            Some(TrustedHardware::Tpm) => {
                " The TPM only vouches for when their keys were made; it is taken at its word that it is genuine, and it \
                 takes no part in votes."
            }
            _ => "",
        };
        warnings.push(format!(
            "Trusted cores do not stop whoever becomes root on a machine: they are software, each in a process that gave \
             up its rights. They stop errors, and whoever takes over a replica from outside, unless it runs as root.{tpm} \
             Against root, leave {} out and have {} replicas.",
            if description.protocol.is_some() { "trusted_hardware and [protocol]" } else { "trusted_hardware" },
            3 * faults + 1
        ));
    }
    if blueprint.durability == Durability::Memory {
        warnings.push(format!(
            "The state is in memory only: when more than {faults} of the {replicas} replicas stop at once, it is gone."
        ));
    }
    let here = placement::replicas_here(blueprint);
    if here > facts.cores as usize {
        warnings.push(format!(
            "{here} replicas share {} here: separate machines would be faster than what you measure.",
            if facts.cores == 1 { "one core".to_owned() } else { format!("{} cores", facts.cores) }
        ));
    }
    warnings
}

/// A warning if the mistake of one build can become the answer of the service. Up to f replicas are outvoted.
fn too_few_builds(blueprint: &Blueprint) -> Option<String> {
    let (faults, replicas) = (usize::from(blueprint.faults), usize::from(blueprint.replicas));
    let (builds, needed) = (blueprint.builds().len(), replicas.div_ceil(faults));
    if builds == 0 {
        None
    } else if blueprint.against == FaultModel::Crash {
        let advice = "clients believe each replica. Say against = \"byzantine\" to have it outvoted.";
        Some(format!("A mistake in one build can reach clients: {advice}"))
    } else {
        let most = replicas.div_ceil(builds);
        let runs = format!("{most} replicas run the same one, and faults = {faults} allows for {faults}");
        (builds < needed)
            .then(|| format!("A mistake in one build may not be outvoted: {runs}. List {needed} builds."))
    }
}
