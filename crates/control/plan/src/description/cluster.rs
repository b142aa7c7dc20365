//! The keys of a `[[place]]` in a Kubernetes cluster. The forms of names are those in
//! <https://kubernetes.io/docs/concepts/overview/working-with-objects/names/>.

use serde_json::Value;
use smr_text::units::{Kind, MIB, Quantity};
use toml::de::DeValue;

use super::reader::{Found, Reader, Section};
use crate::place::{Cluster, Host, Place};

const KEYS: [&str; 5] = ["namespace", "zone_label", "storage_class", "storage", "pod"];

/// A volume also has the last programs of its replica.
const STORAGE: Quantity =
    Quantity { kind: Kind::Size, bare: Some(1), range: 1024 * MIB..=1 << 50, example: "10 GiB" };

const STORAGE_BYTES: u64 = 10 << 30;

/// Wrong optional values count as left out, since they were reported.
pub(super) fn cluster(reader: &mut Reader<'_>) -> Option<Cluster> {
    let mut text = |key, read: fn(&str) -> Result<String, &'static str>| {
        // A number is no name.
        reader.stated(Section::Place, key).and_then(|_| reader.text(Section::Place, key))?;
        reader.typed(Section::Place, key, read)
    };
    let (context, namespace) = (text("kubernetes", context), text("namespace", namespace));
    let (zone_label, storage_class) = (text("zone_label", label), text("storage_class", storage_class));
    let storage = reader.stated(Section::Place, "storage");
    let storage = storage.and_then(|_| reader.quantity(Section::Place, "storage", &STORAGE));
    let pod = pod(reader);
    check_companions(reader);
    Some(Cluster {
        context: context?,
        namespace: namespace.unwrap_or_else(|| "default".to_owned()),
        zone_label,
        storage_class,
        storage_bytes: storage.map_or(STORAGE_BYTES, |found| found.value),
        pod,
    })
}

/// Reports the keys of a cluster at another kind of place.
pub(super) fn refuse_keys(reader: &mut Reader<'_>) {
    for key in KEYS {
        if let Some(span) = reader.stated(Section::Place, key) {
            let help = "leave it out, or name a context of kubectl, as in kubernetes = \"production\"";
            reader.problem(span, format!("`{key}` has no meaning at a place without `kubernetes`"), help);
        }
    }
}

/// The end of the host names of all Services in the namespace.
pub(super) fn domain(cluster: &Cluster) -> Host {
    Host::Name(format!("{}.svc", cluster.namespace))
}

/// Reports the places in clusters that other places cannot reach.
pub(super) fn check_reach(reader: &mut Reader<'_>, places: &[Found<Place>]) {
    for Found { value: place, span } in places {
        let Some(cluster) = place.cluster() else { continue };
        let is_outside = |other: &&Found<Place>| {
            other.value.room() > 0 && other.value.cluster().is_none_or(|it| it.context != cluster.context)
        };
        let message = match places.iter().find(is_outside).filter(|_| place.is_cluster_internal()) {
            Some(other) => {
                format!("the place `{}` is outside of the cluster of `{}`", other.value.name, place.name)
            }
            None if place.address.is_loopback() => {
                format!("other pods cannot reach `{}` at {}", place.name, place.address)
            }
            None => continue,
        };
        reader.problem(span.clone(), message, NODE_PORTS);
    }
}

const NODE_PORTS: &str = "name an address that leads to the cluster's nodes, and node ports, as in address = \"10.0.0.5\" and \
     ports = \"30000-30099\"";

fn check_companions(reader: &mut Reader<'_>) {
    let [cluster, image, address, ports] =
        ["kubernetes", "image", "address", "ports"].map(|key| reader.stated(Section::Place, key));
    if let Some(span) = cluster.filter(|_| image.is_none() && !reader.excused(Section::Place, &["image"])) {
        let help = "`smrcloud image --builtin --output FILE` makes one; push it, and name it as in image = \
                    \"registry.example/smrcloud:1\"";
        reader.problem(span, "a place with `kubernetes` needs the `image` of its pods", help);
    }
    if let Some(span) = address.xor(ports).filter(|_| !reader.excused(Section::Place, &["address", "ports"]))
    {
        reader.problem(
            span,
            "a place with `kubernetes` has both `address` and `ports`, or neither",
            NODE_PORTS,
        );
    }
}

fn pod(reader: &mut Reader<'_>) -> Option<Value> {
    let Found { value, span } = reader.any_table(Section::Place, "pod")?;
    let is_template = |patch: &Value| {
        patch.as_object().is_some_and(|keys| keys.keys().all(|key| key == "metadata" || key == "spec"))
    };
    let patch = json(value).filter(is_template);
    if patch.is_none() {
        let help = "it has `metadata` and `spec`, without dates, as in pod.spec.priorityClassName = \"high\"";
        reader.problem(span, "`pod` is no patch for a pod template", help);
    }
    patch
}

/// `None` if JSON lacks such a value. The parser of TOML limits the depth.
fn json(value: &DeValue<'_>) -> Option<Value> {
    Some(match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix()).ok()?.into(),
        DeValue::Float(number) => serde_json::Number::from_f64(number.as_str().parse().ok()?)?.into(),
        DeValue::Boolean(flag) => (*flag).into(),
        DeValue::Datetime(_) => return None,
        DeValue::Array(items) => items.iter().map(|item| json(item.get_ref())).collect::<Option<_>>()?,
        DeValue::Table(table) => {
            let fields =
                table.iter().map(|(key, value)| Some((key.get_ref().to_string(), json(value.get_ref())?)));
            Value::Object(fields.collect::<Option<_>>()?)
        }
    })
}

fn context(text: &str) -> Result<String, &'static str> {
    let fits = (1..=512).contains(&text.len()) && !text.contains(char::is_control);
    fits.then(|| text.to_owned()).ok_or("name a context that `kubectl config get-contexts` lists")
}

fn namespace(text: &str) -> Result<String, &'static str> {
    name(&text.to_ascii_lowercase(), 63, "-").ok_or("a namespace has 1 to 63 letters, digits and `-`")
}

fn storage_class(text: &str) -> Result<String, &'static str> {
    name(&text.to_ascii_lowercase(), 253, "-.").ok_or("name a class that `kubectl get storageclasses` lists")
}

fn label(text: &str) -> Result<String, &'static str> {
    name(text, 63, "-._").ok_or("name a value that `kubectl get nodes -L topology.kubernetes.io/zone` shows")
}

/// Letters and digits, with the characters `inside` between them.
fn name(text: &str, bytes_max: usize, inside: &str) -> Option<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric();
    let fits = text.len() <= bytes_max
        && text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|c| is_plain(c) || inside.contains(c));
    fits.then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::description::parse_places;

    const PLACE: &str = "[[place]]\nname = 'a'\nkubernetes = 'arn:aws:eks/prod'\nimage = 'i:1'\n";

    fn read(more: &str) -> Place {
        parse_places(&format!("{PLACE}{more}"), "p").unwrap().remove(0)
    }

    #[test]
    fn a_place_without_an_address_is_reached_by_the_names_of_its_namespace() {
        let plain = read("namespace = 'Shop'");
        assert!(plain.is_cluster_internal() && plain.address.to_string() == "shop.svc");
        let open = read(
            "address = 'lb'\nports = '30000-30009'\nstorage = '2Gi'\n[place.pod.spec]\npriority = 1_0\n\
             tolerations = [{ key = 'db' }]",
        );
        let Cluster { namespace, storage_bytes, pod, .. } = open.cluster().unwrap().clone();
        assert_eq!((open.is_cluster_internal(), &*namespace, storage_bytes), (false, "default", 2 << 30));
        assert_eq!(pod, Some(json!({ "spec": { "priority": 10, "tolerations": [{ "key": "db" }] } })));
        assert_eq!(serde_json::from_value::<Place>(json!(open)).unwrap(), open);
    }

    #[test]
    fn a_wrong_place_in_a_cluster_is_refused_with_the_cause() {
        let other = "[[place]]\nname = 'b'\nimage = 'i'\n";
        for (text, cause) in [
            ("[[place]]\nname = 'a'\nkubernetes = 'p'".to_owned(), "needs the `image`"),
            ("[[place]]\nname = 'a'\nstorage = true".to_owned(), "without `kubernetes`"),
            (format!("{other}kubernetes = ''"), "get-contexts"),
            (format!("{other}kubernetes = true"), "must be a text"),
            (format!("{PLACE}ssh = 'b'"), "both `ssh` and `kubernetes`"),
            (format!("{PLACE}namespace = '--all'"), "a namespace has"),
            (format!("{PLACE}namespace = []"), "must be a text"),
            (format!("{PLACE}zone_label = 'a=b'"), "kubectl get nodes"),
            (format!("{PLACE}storage = 10"), "at least 1 GiB"),
            (format!("{PLACE}address = 'lb'"), "or neither"),
            (format!("{PLACE}address = 'localhost'\nports = '1-9'"), "other pods cannot reach"),
            (format!("{PLACE}pod = 'a'"), "must be a table"),
            (format!("{PLACE}pod.tolerations = []"), "no patch"),
            (format!("{PLACE}pod.spec.a = 2026-01-01"), "no patch"),
            (format!("{PLACE}{other}kubernetes = 'other'"), "outside of the cluster"),
        ] {
            let problems = parse_places(&text, "p").unwrap_err().problems;
            assert!(
                problems.iter().any(|it| format!("{} {}", it.message, it.help).contains(cause)),
                "{problems:?}"
            );
        }
    }

    #[test]
    fn another_patch_restarts_a_pod_and_another_namespace_or_zone_is_refused() {
        let (plain, patched) = (read(""), read("pod.spec.priority = 1"));
        assert!(!plain.has_limits_of(&patched) && plain.with_limits_of(&patched) == patched);
        for (more, key) in [
            ("storage = '1 TiB'", None),
            ("namespace = 'b'", Some("namespace")),
            ("zone_label = 'b'", Some("zone_label")),
            ("address = 'lb'\nports = '1-9'", Some("address")),
        ] {
            assert_eq!(plain.fixed_difference(&read(more)), key);
        }
        let moved = parse_places(&PLACE.replace("prod", "test"), "p").unwrap().remove(0);
        assert_eq!(plain.fixed_difference(&moved), Some("kubernetes"));
    }
}
