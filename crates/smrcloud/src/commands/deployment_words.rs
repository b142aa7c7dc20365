//! The messages of `up` and `supervise` about a deployment and its supervisor.

use smr_orchestrator::{Departure, Event};
use smr_text::layout::fitted;
use smr_text::replicas::listed;

pub(super) fn of_event(event: &Event) -> String {
    match event {
        Event::Health { news, .. } => news.join("\n"),
        Event::Repaired(repair) => repair.words(),
        Event::NotRepaired { error } => error.clone(),
        Event::BackedUp(good) => format!("backed up to slot {}: {}", good.slot, good.file),
        Event::NotBackedUp { error } => format!("a backup failed: {error}"),
        Event::TakenDown { name } => format!("\n{name} was taken down"),
    }
}

pub(super) fn of_departure(Departure { name, stopped, untouched }: &Departure) -> String {
    let stopped = match stopped.as_slice() {
        [] => String::new(),
        stopped => format!("stopped the replicas of this machine ({})\n", listed(stopped)),
    };
    fitted(&format!(
        "{stopped}the replicas under agents ({}) continue without this supervisor. `smrcloud up {name} --detach` \
         starts another one, and `smrcloud down {name}` stops them",
        listed(untouched)
    ))
}
