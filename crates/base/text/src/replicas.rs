//! Lists of replicas in a message.

use smr_wire::ReplicaId;

/// "Replica 2", "Replicas 0 and 3". `None` without replicas.
pub fn names<'a>(replicas: impl IntoIterator<Item = &'a ReplicaId>) -> Option<String> {
    let names: Vec<String> = replicas.into_iter().map(ToString::to_string).collect();
    match names.as_slice() {
        [] => None,
        [one] => Some(format!("Replica {one}")),
        [first @ .., last] => Some(format!("Replicas {} and {last}", first.join(", "))),
    }
}

/// "0, 2, 3".
pub fn listed<'a>(replicas: impl IntoIterator<Item = &'a ReplicaId>) -> String {
    replicas.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
