//! The objects that install the operator.

use serde_json::Value;

/// The definition of the resource. It is the same for all namespaces, so it has no value of theirs.
pub const DEFINITION: &str = include_str!("../definition.yaml");

const TEXT: &str = include_str!("../manifests.yaml");

/// The objects of one namespace's operator.
pub struct Manifests<'a> {
    /// Of the operator, and of new services whose spec names none.
    pub image: &'a str,
    pub namespace: &'a str,
    /// For the operator's volume. `None`: the default of the cluster.
    pub storage_class: Option<&'a str>,
}

impl Manifests<'_> {
    /// As YAML. Each value stands there as JSON, so it stays one value.
    #[must_use]
    pub fn text(&self) -> String {
        let value = |name| match name {
            "image" => Value::from(self.image),
            "namespace" => self.namespace.into(),
            "storage_class" => self.storage_class.into(),
            // Several namespaces may have an operator each.
            "cluster_role" => format!("smrcloud-operator-{}", self.namespace).into(),
            other => unreachable!("the manifests have no value {other}"),
        };
        let parts = TEXT.split('%').enumerate();
        parts
            .map(|(index, part)| if index % 2 == 0 { part.to_owned() } else { value(part).to_string() })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_adds_no_line_to_the_manifests() {
        let text = Manifests { image: "a\n%image%: b", namespace: "no", storage_class: None }.text();
        assert_eq!(text.lines().count(), TEXT.lines().count());
        assert!(text.contains("namespace: \"no\"\n") && text.contains("storageClassName: null\n"));
    }
}
