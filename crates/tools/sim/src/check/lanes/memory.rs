//! I11: the size of the group, the window and the configured limits bound the memory of a replica.

use smr_consensus::kept::KEPT_BATCHES_MAX;
use smr_consensus::lanes::{Outline, PlaceOutline};
use smr_consensus::pool::SYSTEM_ENTRIES_MAX;
use smr_consensus::{Config, Group};

/// Maximum number of open requests to a trusted core, in windows of votes. A core that answers in time has
/// far fewer. Each view change during a slow answer adds a report.
const ASKED_WINDOWS_MAX: usize = 4;

/// Maximum number of decisions, in multiples of the log's length. A replica votes at most one length above
/// its last stable checkpoint, and its log begins at most one length below that. A lagging replica may
/// receive as many decisions again before it learns of a newer checkpoint, for which it then waits.
const LOGS_MAX: u64 = 4;

/// Describes the first exceeded limit.
pub(super) fn outgrown(outline: &Outline, group: &Group, config: &Config) -> Option<String> {
    let (size, state) = (group.size(), &outline.state);
    let slots = |count: u64| usize::try_from(count).expect("limits fit in memory");
    let window = slots(config.window_slots);
    let most = |count: fn(&PlaceOutline) -> usize| {
        state.places.iter().map(|(_, place)| count(place)).max().unwrap_or_default()
    };
    let waiting = slots(config.pool_entries_max.into()) + size * SYSTEM_ENTRIES_MAX;
    let counts = [
        ("open slots", state.places.len(), 2 * window),
        ("votes in a slot", most(|place| place.votes.len()), size),
        ("batches it voted for in a slot", most(|place| place.bodies.0.len()), KEPT_BATCHES_MAX),
        ("batches it fetched for a slot", most(|place| place.bodies.1.len()), size),
        ("entries that wait", state.waiting.len(), waiting),
        ("wishes", state.view_votes.len(), size),
        ("views that began", outline.begun.len(), window + 1),
        ("view changes", outline.changes.len(), size),
        ("acknowledgements", outline.acknowledgements.len(), size),
        // A replica may have any pipeline up to the window: one for normal proposals, another for urgent
        // ones.
        ("own proposals", outline.own.len(), 2 * window),
        ("questions to its core", outline.asked.len(), ASKED_WINDOWS_MAX * window),
        ("exclusions", outline.beginning.excluded.len(), size),
        ("bound slots", outline.beginning.digests.len(), 2 * window),
        ("decisions", state.log.len(), slots(LOGS_MAX * config.log_slots_max)),
    ];
    let too_many = counts.into_iter().find(|(_, count, most)| count > most);
    too_many.map(|(what, count, most)| format!("{count} {what}, {most} at most"))
}
