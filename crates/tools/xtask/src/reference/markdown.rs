//! Tables and values in Markdown.

use serde_json::Value;

/// Empty without rows.
pub(super) fn table<const N: usize>(heads: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: [String; N]| format!("| {} |\n", cells.join(" | "));
    let cell = |text: String| one_line(&text).replace('|', "\\|");
    let rows = String::from_iter(rows.into_iter().map(|row| line(row.map(cell))));
    if rows.is_empty() {
        return rows;
    }
    [line(heads.map(str::to_owned)), line(heads.map(|_| "---".to_owned())), rows].concat()
}

pub(super) fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Each item as code, with commas between them.
pub(super) fn code_list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    Vec::from_iter(items.into_iter().map(|item| format!("`{}`", item.as_ref()))).join(", ")
}

/// A value as a description writes it, in one line.
pub(super) fn toml(value: &Value) -> String {
    match value {
        Value::String(text) if text.contains('"') && !text.contains('\'') => format!("'{text}'"),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(toml)).join(", ")),
        Value::Object(keys) => {
            let pairs = keys.iter().map(|(key, value)| format!("{key} = {}", toml(value)));
            format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
        }
        other => other.to_string(),
    }
}

/// Empty if the value is no text.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items of a list. Any other value has none.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The members of an object, in the order of their names. Any other value has none.
pub(super) fn members(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}
