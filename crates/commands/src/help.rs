//! The replies to `help` and `help VERB`.

use crate::declaration::Builds;
use crate::json::Json;
use crate::schema::Types;
use crate::verb::{Input, Verb};

/// A line for each command: its usage, and the first line of its description.
pub(crate) fn list<'a>(verbs: impl Iterator<Item = &'a Verb>, builds: Builds) -> String {
    let line = |Verb { declared, .. }: &Verb| match declared.description.trim().lines().next() {
        Some(summary) if builds == Builds::One => format!("{}  # {summary}", declared.usage),
        _ => declared.usage.clone(),
    };
    verbs.map(line).collect::<Vec<_>>().join("\n")
}

/// The usage of a command, a line for each argument, and its description.
pub(crate) fn page(verb: &Verb, builds: Builds) -> String {
    let mut lines = vec![verb.declared.usage.clone()];
    if builds == Builds::One {
        lines.extend(verb.inputs.iter().map(argument));
        let description = verb.declared.description.trim();
        lines.extend((!description.is_empty()).then(|| description.to_owned()));
    }
    lines.join("\n")
}

fn argument(Input { argument, schema, types }: &Input) -> String {
    let kind = if *types == Types::ALL { "any value".to_owned() } else { types.to_string() };
    let summary = schema.get("description").and_then(Json::text).and_then(|text| text.lines().next());
    format!("  {}: {kind}{}", argument.name, summary.map(|text| format!("  # {text}")).unwrap_or_default())
}
