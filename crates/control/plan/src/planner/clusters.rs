//! Warnings about what the schedulers and control planes of Kubernetes clusters undo in a plan.

use std::collections::{BTreeMap, BTreeSet};

use crate::blueprint::Blueprint;
use crate::description::FaultModel;
use crate::place::Place;

pub(super) fn warnings(blueprint: &Blueprint) -> Vec<String> {
    let mut clusters: BTreeMap<&str, Vec<&Place>> = BTreeMap::new();
    for place in (0..blueprint.replicas.into()).filter_map(|replica| blueprint.place_of(replica)) {
        place.cluster().iter().for_each(|cluster| clusters.entry(&cluster.context).or_default().push(place));
    }
    let of_cluster = |(context, places): (&&str, &Vec<&Place>)| {
        [control_plane(blueprint, context, places.len()), unpinned(context, places), divided(context, places)]
    };
    clusters.iter().flat_map(of_cluster).flatten().collect()
}

/// A service in one cluster that survives only crashes needs no warning: its pods outlast the control plane.
fn control_plane(blueprint: &Blueprint, context: &str, count: usize) -> Option<String> {
    let (replicas, faults) = (usize::from(blueprint.replicas), usize::from(blueprint.faults));
    (count > faults && (count < replicas || blueprint.against != FaultModel::Crash)).then(|| {
        format!(
            "The cluster {context} has {count} of the {replicas} replicas: the service survives neither its \
             loss nor an intruder in its control plane. What helps: more clusters, with at most {faults} in \
             each."
        )
    })
}

fn unpinned(context: &str, places: &[&Place]) -> Option<String> {
    let zones: BTreeSet<_> = places.iter().map(|place| &place.zone).collect();
    let labels: BTreeSet<_> =
        places.iter().filter_map(|place| place.cluster()?.zone_label.as_ref()).collect();
    (zones.len() > labels.len().max(1)).then(|| {
        format!(
            "Different zones may share one zone of the cluster {context}: its scheduler knows only \
             `zone_label`. Give each zone a label of its own, or give the places the same `zone`."
        )
    })
}

fn divided(context: &str, places: &[&Place]) -> Option<String> {
    let namespaces: BTreeSet<_> =
        places.iter().filter_map(|place| Some(&place.cluster()?.namespace)).collect();
    (namespaces.len() > 1).then(|| {
        format!(
            "Replicas in different namespaces of the cluster {context} may share a node, and may be evicted \
             together. Give its places the same `namespace`."
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::{Description, Facts, plan};

    /// The warnings for `paxos` at places with these contexts and labels. A `/` precedes a namespace.
    fn warnings(places: [(&str, &str); 3]) -> String {
        let place = |(index, (context, label)): (usize, &(&str, &str))| {
            let context = context.replace('/', "'\nnamespace = '");
            format!(
                "[[place]]\nname = 'p{index}'\nkubernetes = '{context}'\nzone_label = '{label}'\nimage = 'i'\n\
                 address = 'lb'\nports = '1-9'\n"
            )
        };
        let places: String = places.iter().enumerate().map(place).collect();
        let text = format!("name = 'a'\napplication.builtin = 'kv'\nwish.faults = 1\n{places}");
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        let facts = Facts { protocols, cores: 1, ..Facts::default() };
        super::warnings(&plan(&Description::parse(&text, "a", &["kv"]).unwrap(), &facts).unwrap()).join("\n")
    }

    #[test]
    fn pods_share_no_machine_but_may_share_a_control_plane_or_a_zone() {
        assert_eq!(warnings([("a", "x"), ("a", "y"), ("a", "z")]), "");
        assert_eq!(warnings([("a", "x"), ("b", "x"), ("c", "x")]), "");
        assert!(warnings([("a", "x"), ("a", "y"), ("b", "x")]).starts_with("The cluster a has 2 of the 3"));
        assert!(warnings([("a", "x"), ("a", "y"), ("a", "y")]).starts_with("Different zones may share"));
        assert!(
            warnings([("a", "x"), ("a", "y"), ("a/b", "z")]).starts_with("Replicas in different namespaces")
        );
    }
}
