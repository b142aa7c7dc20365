//! The replies to `help` and `help VERB`.

use crate::allow;
use crate::declaration::Builds;
use crate::json::Json;
use crate::schema::{Schemas, Types};
use crate::verb::{Input, Verb};

/// Columns after which the choices of an argument continue in the next line.
const WIDTH: usize = 80;

/// Most choices of an argument that a page lists. The page has to fit into a reply.
const CHOICES_MAX: usize = 64;

/// A line for each command: its usage, its visitors, and the first line of its description.
pub(crate) fn list<'a>(verbs: impl Iterator<Item = &'a Verb>, builds: Builds) -> String {
    let line = |Verb { declared, .. }: &Verb| {
        let mut line = declared.usage.clone();
        line.extend(declared.allow.iter().map(|allow| format!("  (allow: {})", allow::words(allow))));
        let summary = declared.description.trim().lines().next().filter(|_| builds == Builds::One);
        line.extend(summary.map(|summary| format!("  # {summary}")));
        line
    };
    verbs.map(line).collect::<Vec<_>>().join("\n")
}

/// The usage of a command, a line for each argument, its visitors, and its description.
pub(crate) fn page(verb: &Verb, schemas: &Schemas, builds: Builds) -> String {
    let mut lines = vec![verb.declared.usage.clone()];
    if builds == Builds::One {
        lines.extend(verb.inputs.iter().map(|input| argument(input, schemas)));
    }
    lines.extend(verb.declared.allow.iter().map(|allow| format!("  allow: {}", allow::words(allow))));
    if builds == Builds::One {
        let description = verb.declared.description.trim();
        lines.extend((!description.is_empty()).then(|| description.to_owned()));
    }
    lines.join("\n")
}

fn argument(Input { argument, schema, types, .. }: &Input, schemas: &Schemas) -> String {
    let kind = if *types == Types::ALL { "any value".to_owned() } else { types.to_string() };
    let summary = schema.get("description").and_then(Json::text).and_then(|text| text.lines().next());
    let summary = summary.map(|text| format!("  # {text}")).unwrap_or_default();
    let mut lines = vec![format!("  {}: {kind}{summary}", argument.name)];
    lines.extend(schemas.choices(schema).into_iter().flat_map(choice_lines));
    lines.join("\n")
}

fn choice_lines(mut choices: Vec<String>) -> Vec<String> {
    if choices.len() > CHOICES_MAX {
        choices.truncate(CHOICES_MAX);
        choices.push("...".to_owned());
    }
    let mut lines = vec!["    one of".to_owned()];
    for (position, choice) in (1..).zip(&choices) {
        let word = format!(" {choice}{}", if position < choices.len() { "," } else { "" });
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() <= WIDTH => line.push_str(&word),
            _ => lines.push(format!("   {word}")),
        }
    }
    lines
}
