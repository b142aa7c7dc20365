//! Phrases that several messages share.

use smr_wire::ReplicaId;

/// "Replica 2", "Replicas 0 and 3". `None` without replicas.
pub(crate) fn names<'a>(replicas: impl IntoIterator<Item = &'a ReplicaId>) -> Option<String> {
    let names: Vec<String> = replicas.into_iter().map(ToString::to_string).collect();
    match names.as_slice() {
        [] => None,
        [one] => Some(format!("Replica {one}")),
        [first @ .., last] => Some(format!("Replicas {} and {last}", first.join(", "))),
    }
}

pub fn span(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
