//! Turns a spec into a description, and plans it. It is pure.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use smr_machines::kubernetes::Kubectl;
use smr_plan::planner::PLACES_MAX;
use smr_plan::{Application, Atomicity, Blueprint, Cluster, Description, Existing, Facts, ServiceName};
use smr_records::placement::at_places_of;
use smr_records::record::Record;
use smr_recovery::restore;
use smr_text::problem::Problems;

use crate::resource::Spec;
use crate::uploads::Uploaded;

/// The sections that a spec may have. Others could name a command, a path or a host for the operator itself.
const SECTIONS: [&str; 7] = ["application", "wish", "protocol", "scheduler", "access", "settings", "web"];

/// The keys of a spec that each place gets.
const PLACE_KEYS: [&str; 5] = ["cores", "memory", "storage_class", "storage", "pod"];

/// The keys of a pod's spec that a resource may patch. Others could mount a volume with keys, or take the
/// operator's service account.
const POD_KEYS: [&str; 6] = [
    "affinity",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "tolerations",
    "topologySpreadConstraints",
];

/// The most replicas of any service.
const REPLICAS_MAX: usize = 16;

/// Leaves room for a number in the name of a place.
const ZONE_CHARS_MAX: usize = 36;

pub(crate) struct Node {
    pub(crate) zone: Option<String>,
    pub(crate) is_worker: bool,
}

/// The zones of a spec, or else those that have a worker node.
pub(crate) fn zones(spec: &Spec, nodes: &[Node]) -> BTreeSet<String> {
    if spec.zones.is_empty() {
        nodes.iter().filter(|node| node.is_worker).filter_map(|node| node.zone.clone()).collect()
    } else {
        spec.zones.iter().cloned().collect()
    }
}

/// Refuses a change that gives a zone more replicas than it has nodes. It would remove replicas whose
/// successors cannot start.
pub(crate) fn check_room(before: &Blueprint, after: &Blueprint, nodes: &[Node]) -> Result<(), String> {
    let clusters = |blueprint: &Blueprint| {
        Vec::from_iter(
            (0..blueprint.replicas.into()).filter_map(|it| blueprint.place_of(it)?.cluster().cloned()),
        )
    };
    let (before, after) = (clusters(before), clusters(after));
    let is_apart =
        |cluster: &&Cluster| cluster.pod.as_ref().is_none_or(|pod| pod["spec"]["affinity"].is_null());
    for zone in after.iter().filter(is_apart).map(|cluster| &cluster.zone_label) {
        let count =
            |clusters: &[Cluster]| clusters.iter().filter(|cluster| cluster.zone_label == *zone).count();
        let room = nodes.iter().filter(|node| zone.is_none() || node.zone == *zone).count();
        if count(&after) > room.max(count(&before)) {
            let area = zone.as_ref().map_or("the cluster".to_owned(), |zone| format!("the zone {zone}"));
            return Err(format!(
                "each replica needs a node, and {area} has {room} for {}: add nodes first",
                count(&after)
            ));
        }
    }
    Ok(())
}

/// The description of a resource. Replicas keep to different nodes, so each place takes one, and stands for
/// a node of its zone. Without `zones`, all nodes count as one zone.
pub(crate) fn text(
    name: &ServiceName,
    spec: &Spec,
    kubectl: &Kubectl,
    zones: &BTreeSet<String>,
) -> Result<String, String> {
    spec.described.get("pod").map_or(Ok(()), check_pod)?;
    let stated = |keys: &[&str]| -> Map<String, Value> {
        keys.iter().filter_map(|key| Some(((*key).to_owned(), spec.described.get(*key)?.clone()))).collect()
    };
    let labels: Vec<Option<&String>> =
        if zones.is_empty() { vec![None] } else { zones.iter().map(Some).collect() };
    let place = |number: usize, label: Option<&String>| {
        let zone = label.map_or("nodes".to_owned(), |label| label.replace(['.', '_'], "-"));
        let zone = format!("{zone:.ZONE_CHARS_MAX$}");
        let mut place = json!({
            "name": format!("{zone}-{number}"),
            "zone": zone,
            "replicas": 1,
            "kubernetes": kubectl.context,
            "namespace": kubectl.namespace,
            "image": spec.image,
        });
        label.iter().for_each(|label| place["zone_label"] = json!(label));
        stated(&PLACE_KEYS).into_iter().for_each(|(key, value)| place[key] = value);
        place
    };
    let in_zone = REPLICAS_MAX.div_ceil(labels.len());
    let places = (1..=in_zone).flat_map(|number| labels.iter().map(move |label| (number, *label)));
    let mut description = stated(&SECTIONS);
    description.insert("name".to_owned(), name.as_str().into());
    description.insert(
        "place".to_owned(),
        places.take(PLACES_MAX).map(|(number, label)| place(number, label)).collect(),
    );
    toml::to_string(&description)
        .map_err(|error| format!("the spec has a value that no description can have, such as null: {error}"))
}

fn check_pod(pod: &Value) -> Result<(), String> {
    let keys =
        |value: &Value| Vec::from_iter(value.as_object().into_iter().flatten().map(|(key, _)| key.clone()));
    let (metadata, spec) = (&pod["metadata"], &pod["spec"]);
    let of_spec = keys(spec).into_iter().filter(|key| !POD_KEYS.contains(&&**key));
    let of_metadata = keys(metadata).into_iter().filter(|key| key != "labels" && key != "annotations");
    // These select the pods of other services, or replace all labels.
    let labels = keys(&metadata["labels"])
        .into_iter()
        .filter(|key| key.starts_with("smrcloud.com/") || key.starts_with('$'));
    match of_spec.chain(of_metadata).chain(labels).next() {
        Some(key) => Err(format!(
            "`pod` may not set `{key}`, but only labels of your own, annotations, {}",
            POD_KEYS.join(", ")
        )),
        None => Ok(()),
    }
}

pub(crate) fn plan(text: &str, record: Option<&Record>, program: Atomicity) -> Result<Blueprint, String> {
    plan_parsed(&parse(text)?, text, record, program)
}

/// The service of a backup, at the places of the description.
pub(crate) fn plan_restore(
    text: &str,
    Uploaded { backup, builds, .. }: &Uploaded,
) -> Result<Blueprint, String> {
    let mut description = parse(text)?;
    description.keep_group_of(&backup.record().blueprint);
    // The scheduler of the backup counts, so the plan need not know the program.
    let described = plan_parsed(&description, text, None, Atomicity::Atomic)?;
    let placed = at_places_of(&restore::blueprint(backup, &described.name), &described);
    let mut placed = placed.map_err(|contradiction| contradiction.to_string())?;
    if builds.is_empty() {
        (placed.application, placed.programs) = (described.application, described.programs);
    }
    placed.clients = description.clients.or(placed.clients);
    Ok(backup.adapted(placed))
}

/// The warning for a change that reaches no existing claim.
pub(crate) fn storage_warning(before: &Blueprint, after: &Blueprint) -> Option<String> {
    let storage = |blueprint: &Blueprint| {
        blueprint.place_of(0)?.cluster().map(|cluster| (cluster.storage_bytes, cluster.storage_class.clone()))
    };
    let warning =
        "`storage` and `storage_class` apply only to new claims: enlarge the others with `kubectl edit pvc`";
    (storage(before) != storage(after)).then(|| warning.to_owned())
}

fn parse(text: &str) -> Result<Description, String> {
    let builtins = Vec::from_iter(smr_builtins::registry().iter().map(|builtin| builtin.name));
    let description = Description::parse(text, "", &builtins).map_err(|problems| words(&problems))?;
    match &description.application {
        Application::Builtin(_) => Ok(description),
        Application::Command(commands) if commands.builds.len() == 1 => Ok(description),
        _ => Err("a resource runs one `builtin` or one `command`".to_owned()),
    }
}

fn plan_parsed(
    description: &Description,
    text: &str,
    record: Option<&Record>,
    program: Atomicity,
) -> Result<Blueprint, String> {
    let existing = |record: &Record| Existing {
        blueprint: record.wanted_blueprint().clone(),
        drained: record.drained.clone(),
    };
    let facts = Facts {
        protocols: smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect(),
        cores: 1,
        existing: record.map(existing),
        program,
        ..Facts::default()
    };
    smr_plan::plan(description, &facts).map_err(|refusal| words(&refusal.problem("", text).into()))
}

/// Without the lines of the description, which the user has never seen. Each place repeats its errors.
pub(crate) fn words(problems: &Problems) -> String {
    let all = BTreeSet::from_iter(problems.problems.iter().map(|it| format!("{} ({})", it.message, it.help)));
    Vec::from_iter(all).join("; ")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn planned(zones: &[&str], mut spec: Value) -> Result<Blueprint, String> {
        spec["image"] = "i:1".into();
        let kubectl = Kubectl { context: "here".to_owned(), namespace: "shop".to_owned() };
        let (name, zones) =
            (ServiceName::new("kv").unwrap(), zones.iter().map(ToString::to_string).collect());
        plan(&text(&name, &serde_json::from_value(spec).unwrap(), &kubectl, &zones)?, None, Atomicity::Atomic)
    }

    fn labels(blueprint: &Blueprint) -> BTreeSet<Option<&str>> {
        let clusters = (0..blueprint.replicas.into())
            .map(|replica| blueprint.place_of(replica).unwrap().cluster().unwrap());
        clusters.map(|cluster| cluster.zone_label.as_deref()).collect()
    }

    #[test]
    fn replicas_spread_over_the_zones_or_else_over_the_nodes() {
        let spec = |hazard| json!({ "application": { "builtin": "kv" }, "wish": { "survives": [hazard] }, "cores": "1-2" });
        let spread = planned(&["a", "b.1", "C_2"], spec("zone")).unwrap();
        assert_eq!((spread.replicas, labels(&spread)), (3, [Some("a"), Some("b.1"), Some("C_2")].into()));
        assert_eq!(spread.places[0].cores, "1-2".parse().ok());
        let unzoned = planned(&[], spec("intruder")).unwrap();
        assert_eq!((unzoned.replicas, labels(&unzoned)), (4, [None].into()));
        assert!(planned(&["a", "b"], spec("zone")).is_err());
    }

    #[test]
    fn a_service_grows_only_onto_nodes_that_exist() {
        let plan = |hazard| {
            planned(&[], json!({ "application": { "builtin": "kv" }, "wish": { "survives": [hazard] } }))
                .unwrap()
        };
        let (three, four) = (plan("machine"), plan("intruder"));
        let nodes = |count| Vec::from_iter((0..count).map(|_| Node { zone: None, is_worker: true }));
        assert!(check_room(&three, &four, &nodes(3)).unwrap_err().contains("has 3 for 4"));
        assert_eq!(
            [check_room(&three, &four, &nodes(4)), check_room(&three, &three, &nodes(2))],
            [Ok(()), Ok(())]
        );
    }

    #[test]
    fn another_size_of_claims_gives_a_warning() {
        let [small, large] = ["10Gi", "20Gi"].map(|size| {
            planned(&[], json!({ "application": { "builtin": "kv" }, "storage": size })).unwrap()
        });
        assert!(storage_warning(&small, &large).is_some() && storage_warning(&large, &large).is_none());
    }

    #[test]
    fn a_spec_names_nothing_that_would_run_beside_the_keys() {
        let spec = json!({
            "application": { "builtin": "kv" },
            "backups": { "every": "1 h", "command": ["sh"] },
            "place": [{ "name": "a", "ssh": "a" }],
            "ssh": "a",
        });
        let blueprint = planned(&[], spec).unwrap();
        assert!(
            blueprint.backups.is_none() && blueprint.places.iter().all(|place| place.is_cluster_internal())
        );
        for application in
            [json!({ "program": "/bin/sh" }), json!({ "image": "a" }), json!({ "commands": [["a"], ["b"]] })]
        {
            assert!(
                planned(&[], json!({ "application": application })).unwrap_err().contains("one `command`")
            );
        }
    }

    #[test]
    fn a_patch_for_pods_reaches_no_volume_account_or_other_service() {
        let patched = |pod| planned(&[], json!({ "application": { "builtin": "kv" }, "pod": pod })).map(drop);
        assert_eq!(
            patched(json!({ "metadata": { "labels": { "a": "b" } }, "spec": { "tolerations": [] } })),
            Ok(())
        );
        for pod in [
            json!({ "spec": { "serviceAccountName": "smrcloud-operator" } }),
            json!({ "spec": { "volumes": [] } }),
            json!({ "spec": { "$patch": "replace" } }),
            json!({ "metadata": { "labels": { "smrcloud.com/agent": "other" } } }),
        ] {
            assert!(patched(pod).unwrap_err().starts_with("`pod` may not set"));
        }
    }

    #[test]
    fn text_stays_text_and_an_error_stands_once() {
        let word = "a\"\n[backups]\u{7f}";
        let spec = json!({ "application": { "command": ["a"], "env": { "A": word } } });
        let Application::Command(commands) = planned(&[], spec).unwrap().application else {
            panic!("no command")
        };
        assert_eq!(commands.env.0["A"], word);
        let error =
            planned(&["a", "b"], json!({ "application": { "builtin": "kv" }, "cores": "many" })).unwrap_err();
        assert_eq!(error.matches("`cores` cannot be").count(), 1, "{error}");
    }
}
