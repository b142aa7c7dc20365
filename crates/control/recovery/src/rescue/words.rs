//! The report of a rescue, for people.

use smr_orchestrator::salvage::judgement::{About, Conflict, Judgement, Proven};
use smr_records::record::recovery::Key;
use smr_text::untrusted::one_line;
use smr_wire::{ReplicaId, Slot};

use super::{Report, Store};

/// Lines for the slots above a checkpoint. JSON has all of them.
const SPANS_MAX: usize = 4;

#[must_use]
pub fn of_report(report: &Report) -> String {
    let Report { name, judgement, faults, replicas, .. } = report;
    let lost = judgement.lost.len();
    let mut lines = vec![format!(
        "{name} has lost {lost} of {} replicas, and survives the loss of {faults}.",
        replicas.len()
    )];
    lines.push(String::new());
    lines.extend(replicas.iter().map(|(replica, store)| store_line(*replica, store)));
    lines.push(String::new());
    lines.extend(judgement.conflicts.iter().map(conflict));
    match &judgement.state {
        None => lines.push("No state is proven: no intact checkpoint is left.".to_owned()),
        Some(state) if judgement.is_needed => lines.extend(proven(state, report)),
        Some(_) => {}
    }
    if judgement.is_needed {
        lines.push(losses(judgement).to_owned());
        lines.push(String::new());
        lines.extend(outlook(report));
    } else {
        lines.push(format!("No rescue is needed: `smrcloud up {name} --detach` continues the service."));
    }
    lines.join("\n")
}

fn store_line(replica: ReplicaId, store: &Store) -> String {
    let state = store.certified.map(|slot| format!("a certified state after slot {slot}"));
    let log = store.decided.filter(|slot| Some(*slot) > store.certified);
    let log = log.map(|slot| format!("a log up to slot {slot}"));
    let has: Vec<String> = state.into_iter().chain(log).collect();
    let has = if has.is_empty() { "nothing".to_owned() } else { has.join(" and ") };
    match store.damages.as_slice() {
        [] => format!("  replica {replica}  has {has}"),
        damages if has == "nothing" => format!("  replica {replica}  lost: {}", damages.join("; ")),
        damages => {
            format!("  replica {replica}  lost, but has {has}. It cannot return: {}", damages.join("; "))
        }
    }
}

/// "slot 7" or "slots 7 to 9"
fn slots(first: Slot, last: Slot) -> String {
    if first == last { format!("slot {first}") } else { format!("slots {first} to {last}") }
}

fn conflict(conflict: &Conflict) -> String {
    let sides: Vec<String> = conflict.sides.iter().map(list).collect();
    let what = match conflict.about {
        About::States => "two certified states exist after",
        About::Decisions => "two batches are decided in",
        About::Claims => "a quorum voted for two batches in",
        About::History => "a certified state does not follow from the log at",
    };
    format!("CONFLICT: {what} slot {}. The sides: {}.", conflict.slot, sides.join(" against "))
}

fn proven(state: &Proven, report: &Report) -> Vec<String> {
    let mut lines = vec!["What is proven:".to_owned()];
    lines.push(match &state.certified {
        None => "  slot 0  the state with which the service began".to_owned(),
        Some(found) => {
            format!(
                "  slot {}  a state with the signatures of n-f replicas, stored by {}",
                found.slot,
                list(&found.replicas)
            )
        }
    });
    let votes = match report.has_signed_votes {
        true => "signed votes of a quorum, stored by",
        false => "votes of a quorum, by the word of",
    };
    for span in state.known_by.iter().take(SPANS_MAX) {
        lines.push(format!("  {}  {votes} {}", slots(span.first, span.last), list(&span.replicas)));
    }
    if let Some(rest @ 1..) = state.known_by.len().checked_sub(SPANS_MAX) {
        lines.push(format!("  up to slot {}  the same, in {rest} more parts", state.decided));
    }
    if let (Some(first), Some(last)) = (state.claimed.first(), state.claimed.last()) {
        lines.push("What is not:".to_owned());
        lines.push(format!(
            "  {}  votes, but no known decision. Clients may have got answers, so the commands are kept.",
            slots(first.slot, last.slot)
        ));
    }
    if let Some(gap) = state.gap {
        lines.push(format!(
            "  slot {gap}  destroyed on all disks. All commands from there on are lost, also acknowledged ones."
        ));
    }
    lines
}

/// Whether acknowledged commands are missing that no remaining disk knows.
fn losses(judgement: &Judgement) -> &'static str {
    let has_gap = judgement.state.as_ref().is_some_and(|state| state.gap.is_some());
    match (judgement.may_lack_commands, has_gap) {
        (true, _) => {
            "\nAcknowledged commands may be missing: only the lost replicas may have known their decision."
        }
        (false, true) => "\nNo other acknowledged command is lost, if the remaining replicas were correct.",
        (false, false) => "\nNo acknowledged command is lost, if the remaining replicas were correct.",
    }
}

/// What happens after a confirmation.
fn outlook(report: &Report) -> Vec<String> {
    if let Some(why) = &report.obstacle {
        return vec![format!("The service cannot continue with this: {why}.")];
    }
    let Some(result) = &report.result else { return Vec::new() };
    let replaced =
        if report.judgement.lost.is_empty() { "" } else { ", with new replicas for the lost ones" };
    let mut lines = vec![format!("The service can continue after slot {}{replaced}.", result.slot)];
    lines.extend(report.endless.iter().map(|endless| {
        format!(
            "`{}` in slot {} does not end. The commands from that slot on are left out, since no store has a result of \
             them. Their timers stay due.",
            one_line(&endless.verb),
            endless.slot
        )
    }));
    let Judgement { keys, keys_needed, .. } = &report.judgement;
    match (report.key, &report.new_key_because) {
        (Key::Kept, _) => {
            lines.push("It keeps its service key, and clients keep their descriptor.".to_owned());
            if report.replicas.len() - keys.len() >= *keys_needed {
                lines.push(format!(
                    "The lost disks have {keys_needed} shares of that key or more, which are enough to sign for the service. Destroy \
                     them, or add --new-key."
                ));
            }
        }
        (Key::New, why) => {
            let why = why.as_ref().map(|why| format!(", because {why}")).unwrap_or_default();
            lines.push(format!(
                "It gets a new service key{why}. Clients need its new descriptor, and sessions end."
            ));
        }
    }
    lines
}

/// "replicas 0, 2 and 3"
fn list(replicas: &std::collections::BTreeSet<ReplicaId>) -> String {
    let names: Vec<String> = replicas.iter().map(ToString::to_string).collect();
    match names.as_slice() {
        [] => "no replica".to_owned(),
        [one] => format!("replica {one} alone"),
        [first @ .., last] => format!("replicas {} and {last}", first.join(", ")),
    }
}
