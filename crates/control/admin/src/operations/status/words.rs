//! The status of a service as text.

use smr_crypto::Digest;
use smr_node::trusted::CoreStatus;
use smr_node::tuned::Tuned;
use smr_node::{Cause, ExitReport, clock};
use smr_orchestrator::Diagnosis;
use smr_orchestrator::problem::Watch;
use smr_orchestrator::status::{DOWN, ReplicaStatus, ServiceStatus};
use smr_plan::{Application, Atomicity, Blueprint};
use smr_replica::primary_choice::PrimaryMove;
use smr_text::time::span;
use smr_text::untrusted::one_line;
use smr_text::words::WIDTH;
use smr_wire::ReplicaId;

use super::{command_times, core_use, promises};

/// The scheduler, and whether a program of the user is atomic and confined.
pub(super) fn execution(blueprint: &Blueprint, atomicity: Option<Atomicity>) -> String {
    let program = match (&blueprint.application, atomicity) {
        (Application::Builtin(_), _) | (_, None) => "",
        (_, Some(Atomicity::Atomic)) => "; the program is atomic",
        (_, Some(Atomicity::NotAtomic)) => "; the program is not atomic",
    };
    let confinement = if blueprint.is_confined { "\nthe application is confined" } else { "" };
    format!("scheduler {}{program}{confinement}", blueprint.scheduler.preset)
}

pub(super) fn render(
    ServiceStatus {
        check,
        group,
        replicas,
        programs,
        next_program,
        primary_move,
        rights,
        web,
        state: size,
        backups,
        archive,
        cost,
        promises,
        consumers,
        streams,
        drained,
        ..
    }: &ServiceStatus,
    execution: &str,
) -> String {
    let Diagnosis { name, n, f, protocol, .. } = group;
    let widest = |cells: fn(&ReplicaStatus) -> String, title: &str| {
        replicas.iter().map(|replica| cells(replica).len()).fold(title.len(), usize::max)
    };
    let address = widest(|replica| shown(replica.address.as_ref()), "address");
    let state = widest(part, "state");
    let row = |[id, pid, at, part, view, slot, digest]: [&str; 7], address: usize| {
        format!("{id:<7}{pid:>8}  {at:<address$}{part:<state$}{view:>5} {slot:>8}  {digest:.8}")
    };
    // Addresses that are too long for the table get lines of their own.
    let has_room = row(["", "", "", "", "", "", "12345678"], address + 2).len() <= WIDTH;
    let line = |mut cells: [&str; 7]| {
        if !has_room {
            cells[2] = "";
        }
        row(cells, if has_room { address + 2 } else { 0 })
    };
    let program = match programs.last() {
        Some(current) if current.builds.len() == 1 => format!("program {current}\n"),
        Some(current) => format!("program in {} builds since slot {}\n", current.builds.len(), current.from),
        None => String::new(),
    };
    let program = match next_program.map(|next| next.converted_rows) {
        Some(0) => format!("{program}a release is under way\n"),
        Some(rows) => format!("{program}a release is under way; rows converted: {rows}\n"),
        None => program,
    };
    let clients = match rights {
        Some(rights) if rights.clients.is_some() => format!("clients: {rights} (order {})\n", rights.order),
        _ => String::new(),
    };
    let size = size.filter(|size| size.bytes_max.is_some()).map(|size| format!("; state: {size}"));
    let size = size.unwrap_or_default();
    let running = replicas.iter().filter_map(|replica| Some((replica.program?, replica.id)));
    let mut lines = vec![
        format!("{name}: {}", check.summary),
        format!("{protocol}, n = {n}, f = {f}{size}"),
        execution.to_owned() + &supervisor(group),
        program + &builds(running) + &clients,
    ];
    let titles = ["replica", "pid", "address", "state", "view", "slot", "digest"];
    lines.extend((!replicas.is_empty()).then(|| line(titles)));
    for replica in replicas {
        let digest = replica.digest.map(|digest| digest.to_string());
        lines.push(line([
            &replica.id.to_string(),
            &replica.pid.to_string(),
            &shown(replica.address.as_ref()),
            &part(replica),
            &shown(replica.view.as_ref()),
            &shown(replica.slot.as_ref()),
            &shown(digest.as_ref()),
        ]));
        lines.extend(replica.address.as_ref().filter(|_| !has_room).map(|at| format!("        at {at}")));
        lines.extend(replica.trouble.as_ref().map(|trouble| format!("        {trouble}")));
        lines.extend(starts(replica).map(|starts| format!("        {starts}")));
        lines.extend(tuned(&replica.tuned));
        if replica.heals > 0 {
            let times = times(replica.heals);
            lines.push(format!("        its state was wrong {times}, and it fetched the right one"));
        }
        lines.extend(replica.disk_damages.as_ref().map(|damages| {
            let ago = span(clock().since(damages.last));
            format!(
                "        found damage on its disk {}, last {ago} ago: {}",
                times(damages.times),
                one_line(&damages.what)
            )
        }));
    }
    lines.extend(places(replicas));
    lines.extend(primary_move.map(moved));
    lines.extend(drained.iter().map(|place| format!("the place {place} is drained")));
    lines.extend(cores(replicas));
    lines.extend(core_use::render(replicas.iter().filter_map(|replica| Some((replica.id, replica.cores?)))));
    lines.extend(web.iter().map(|web| format!("\n{}", super::web::render(web))));
    let deliveries =
        |name: &str| streams.iter().find(|it| it.stream == name).map_or(&[][..], |it| &it.deliveries);
    lines.extend(
        (!consumers.is_empty()).then(|| format!("\n{}", super::consumers::render(consumers, deliveries))),
    );
    lines.extend(group.timers.filter(|it| (it.scheduled, it.waiting, it.parked) != (0, 0, 0)).map(|it| {
        format!("\ntimers: {} scheduled, {} waiting, {} parked", it.scheduled, it.waiting, it.parked)
    }));
    lines.extend(backups.as_ref().map(|backups| format!("\n{}", backups.words())));
    lines.extend(archive.as_ref().map(|archive| format!("\n{}", archive.words())));
    let measured = replicas.iter().filter_map(|replica| Some((replica.id, replica.commands.as_ref()?)));
    lines.extend(
        measured
            .map(|(id, times)| command_times::render(id, times))
            .find(|lines| !lines.is_empty())
            .unwrap_or_default(),
    );
    lines.extend(cost.map(command_times::cost));
    lines.extend(promises::render(promises));
    lines.extend(group.advice.iter().map(|advice| format!("\n{advice}")));
    lines.join("\n")
}

/// A line if replicas run without a supervisor. Those of zones and of other machines are not known here.
fn supervisor(group: &Diagnosis) -> String {
    if group.watch == Watch::Kept || group.replicas.iter().all(|replica| replica.status().is_none()) {
        return String::new();
    }
    format!("\nno supervisor runs here: `smrcloud up {} --detach` starts one", group.name)
}

/// Two lines for each reason: the reason, and the settings that a replica has tuned because of it.
fn tuned(settings: &[Tuned]) -> impl Iterator<Item = String> {
    settings.chunk_by(|one, next| one.reason == next.reason).map(|those| {
        let values: Vec<String> =
            those.iter().map(|tuned| format!("{} {}", tuned.setting, tuned.value)).collect();
        format!("        tuned, because {}:\n        {}", those[0].reason, values.join(", "))
    })
}

fn moved(PrimaryMove { to, from, contact, load_percent, before_ms, after_ms }: PrimaryMove) -> String {
    format!(
        "\nthe primary moved from replica {from} to replica {to}, toward the load:\n  \
         {load_percent} % of the ordered commands came through replica {contact}\n  \
         predicted delay of a write: {after_ms} ms instead of {before_ms} ms"
    )
}

/// The place of each replica, if the description names places.
fn places(replicas: &[ReplicaStatus]) -> Option<String> {
    let place = |replica: &ReplicaStatus| Some(format!("{} in {}", replica.id, replica.place.as_ref()?));
    let places: Vec<String> = replicas.iter().filter_map(place).collect();
    (!places.is_empty()).then(|| format!("\nreplica {}", places.join(", ")))
}

/// If replicas run different builds, a line for each with its replicas.
fn builds(running: impl Iterator<Item = (Digest, ReplicaId)>) -> String {
    let mut builds: Vec<(Digest, Vec<String>)> = Vec::new();
    for (build, replica) in running {
        match builds.iter_mut().find(|(known, _)| *known == build) {
            Some((_, replicas)) => replicas.push(replica.to_string()),
            None => builds.push((build, vec![replica.to_string()])),
        }
    }
    let line = |(build, replicas): (Digest, Vec<String>)| {
        let noun = if replicas.len() == 1 { "replica" } else { "replicas" };
        format!("  {}  {noun} {}\n", &build.to_string()[..16], replicas.join(", "))
    };
    if builds.len() > 1 { builds.into_iter().map(line).collect() } else { String::new() }
}

fn part(replica: &ReplicaStatus) -> String {
    if replica.primary { format!("{}, primary", replica.state) } else { replica.state.clone() }
}

/// Restarts, the next start, and the last exit report, in words.
fn starts(replica: &ReplicaStatus) -> Option<String> {
    let again = (replica.restarts > 0).then(|| format!("started again {}", times(replica.restarts.into())));
    let next = replica.again_in_ms.map(|ms| format!("next start in {} s", ms.div_ceil(1000)));
    let orderly = |word: &&ExitReport| matches!(word.cause, Cause::Told | Cause::Orphaned);
    let before = replica.ended.as_ref().filter(|word| replica.state != DOWN && !orderly(word));
    let before = before.map(|word| format!("last end: {}", word.reason()));
    let words: Vec<String> = again.into_iter().chain(next).chain(before).collect();
    (!words.is_empty()).then(|| words.join("; "))
}

fn times(count: u64) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}

/// The protection of the trusted cores. Replicas with the same protection share a line, so that an exception
/// is visible.
fn cores(replicas: &[ReplicaStatus]) -> Vec<String> {
    let mut alike: Vec<(String, Vec<String>)> = Vec::new();
    for replica in replicas {
        let Some(CoreStatus { backing, precautions, boot, .. }) = &replica.core else { continue };
        let boot =
            boot.as_ref().map(|boot| format!("; boots certified by TPM {}", &boot.key.to_string()[..16]));
        let words = one_line(&format!("{backing}; {precautions}{}", boot.unwrap_or_default()));
        match alike.iter_mut().find(|(known, _)| *known == words) {
            Some((_, ids)) => ids.push(replica.id.to_string()),
            None => alike.push((words, vec![replica.id.to_string()])),
        }
    }
    let line = |(words, ids): &(String, Vec<String>)| format!("trusted cores of {}: {words}", ids.join(", "));
    let blank = (!alike.is_empty()).then(String::new);
    blank.into_iter().chain(alike.iter().map(line)).collect()
}

fn shown<T: ToString>(value: Option<&T>) -> String {
    value.map_or_else(|| "-".to_owned(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tuned_settings_share_their_reason() {
        let all = smr_replica::tuning::tune(4000, &smr_replica::Config::default().consensus, &[].into());
        let json = |tuned: &smr_replica::tuning::Tuned| serde_json::json!({ "setting": tuned.setting, "value": tuned.value, "reason": tuned.reason() });
        let all: Vec<Tuned> = serde_json::from_value(all.iter().map(json).collect()).unwrap();
        let reason = "        tuned, because a round trip to a quorum takes 4000 ms:";
        let values = "        patience_ms 5000, new_view_ms 10000, slow_turn_ms 5000, pipeline_slots 8";
        assert_eq!(tuned(&all).collect::<Vec<_>>(), [format!("{reason}\n{values}")]);
        assert_eq!(tuned(&[]).count(), 0);
    }

    #[test]
    fn builds_are_listed_with_their_replicas_if_they_differ() {
        let listed = |seeds: [u8; 3]| {
            builds((0..).zip(seeds).map(|(replica, seed)| (Digest([seed; 32]), ReplicaId(replica))))
        };
        assert_eq!(listed([1, 1, 1]), "");
        assert_eq!(listed([2, 1, 2]), "  0202020202020202  replicas 0, 2\n  0101010101010101  replica 1\n");
    }
}
