//! Remembers the arguments and results of commands, and offers them to later ones.

use serde_json::Value;

use super::{Named, Values};
use crate::generator::verbs::Parameter;
use crate::history::{Call, tokens};

/// Values that are remembered for a parameter, from one command, and from the refusals of a verb.
const REMEMBERED_MAX: usize = 16;

impl Values {
    pub(in crate::generator) fn learn(&mut self, call: &Call, parameters: &[Parameter], reply: &[u8]) {
        let (verb, words, mut named) = (call.verb(), call.arguments(), Named::new());
        for (parameter, word) in parameters.iter().chain(parameters.last().into_iter().cycle()).zip(&words) {
            let text = || String::from_utf8_lossy(word).into();
            collect(&parameter.name, &structure(word).unwrap_or_else(text), &mut named);
        }
        for (name, value) in &named {
            self.ids.note_accepted((verb.clone(), name.clone()), value);
            remember(self.accepted.entry((verb.clone(), name.clone())).or_default(), value);
        }
        let mut results = Named::new();
        if reply != b"ok" {
            let by_position = || (0..).map(|position| format!("{position:02}")).zip(tokens(reply)).collect();
            collect("", &structure(reply).unwrap_or_else(by_position), &mut results);
        }
        results.retain(|(_, value)| named.iter().all(|(_, given)| given != value));
        for (field, value) in results.iter().filter(|(_, value)| call.writes && looks_made_up(value)) {
            self.ids.note_issued((verb.clone(), field.clone()), value.clone());
        }
        named.extend(results);
        // A read succeeds also with keys that do not exist.
        if !named.is_empty() && (call.writes || self.chance(10)) {
            self.seen.push(named);
        }
    }

    pub(in crate::generator) fn learn_from_refusal(&mut self, verb: &str, reply: &[u8]) {
        let hints = self.hints.entry(verb.to_owned()).or_default();
        tokens(reply).iter().skip(1).for_each(|word| remember(hints, word));
    }

    pub(super) fn id(&mut self, name: &str) -> Option<String> {
        self.ids.choose(&(self.verb.clone(), name.to_owned()), &mut self.rng)
    }

    /// A value of this history, or one with which the verb has succeeded before.
    pub(super) fn known(&mut self, name: &str, fits: fn(&str) -> bool) -> Option<String> {
        let values = match self.rng.u8(..100) {
            0..35 => self.seen.get(self.anchor),
            35..60 => self.rng.choice(&self.seen),
            60..70 => {
                return self.rng.choice(self.accepted.get(&(self.verb.clone(), name.to_owned()))?).cloned();
            }
            _ => None,
        };
        let fitting: Vec<_> = values?.iter().filter(|(_, value)| fits(value)).collect();
        let alike: Vec<_> = fitting.iter().copied().filter(|(other, _)| other == name).collect();
        let chosen = match self.rng.u8(..10) {
            0..7 if !alike.is_empty() => self.rng.choice(alike),
            // The first argument of a command is mostly its key.
            3..9 => fitting.first().copied(),
            _ => self.rng.choice(fitting),
        };
        chosen.map(|(_, value)| value.clone())
    }
}

/// False for the plain words of a sentence.
fn looks_made_up(text: &str) -> bool {
    text.len() > 10 || !text.chars().all(char::is_lowercase)
}

/// A JSON object or array of a moderate size.
fn structure(bytes: &[u8]) -> Option<Value> {
    matches!(bytes, [b'{' | b'[', ..] if bytes.len() < 4096).then(|| serde_json::from_slice(bytes).ok())?
}

fn collect(name: &str, value: &Value, named: &mut Named) {
    match value {
        _ if named.len() >= REMEMBERED_MAX => {}
        Value::Object(fields) => {
            fields.iter().for_each(|(field, value)| collect(&field.to_lowercase(), value, named));
        }
        Value::Array(items) => items.iter().take(6).for_each(|item| collect(name, item, named)),
        Value::String(text) => named.push((name.to_owned(), text.clone())),
        Value::Number(number) => named.push((name.to_owned(), number.to_string())),
        Value::Null | Value::Bool(_) => {}
    }
}

fn remember(all: &mut Vec<String>, value: &String) {
    if all.len() < REMEMBERED_MAX && value.len() <= 64 && !all.contains(value) {
        all.push(value.clone());
    }
}
