//! Generates a text. A parameter without a type is one too, so its name and its successes guide the choice.

use serde_json::Value;

use super::{SMALL, Values, is_number};
use crate::generator::pattern::matching;

const NAMES: [&str; 6] = ["a", "a", "a", "b", "b", "c"];

const QUANTITIES: &str = "n amount count number cents price quantity size limit ms seconds days times";

/// By the `format` of a schema, or by a part of a parameter's name.
const FORMATS: [(&str, [&str; 2]); 9] = [
    ("date", ["2091-03-05", "2092-02-29"]),
    ("date-time", ["2091-03-05T09:30:00Z", "2092-02-29T23:59:59+01:00"]),
    ("time", ["09:30:00", "23:59"]),
    ("duration", ["PT1S", "P1D"]),
    ("email", ["ann@example.org", "bob@example.org"]),
    ("uuid", ["00000000-0000-4000-8000-000000000001", "00000000-0000-4000-8000-000000000002"]),
    ("uri", ["https://a.invalid/", "https://b.invalid/c?d=e"]),
    ("ipv4", ["192.0.2.1", "192.0.2.2"]),
    ("ipv6", ["2001:db8::1", "2001:db8::2"]),
];

impl Values {
    pub(super) fn text(&mut self, name: &str, schema: &Value) -> String {
        if let Some(id) = self.id(name) {
            return id;
        }
        let accepted = self.accepted.get(&(self.verb.clone(), name.to_owned()));
        let is_unsolved = accepted.is_none();
        // A handler without types may parse the text.
        let number_percent = match accepted {
            Some(all) if all.iter().all(|value| is_number(value)) => {
                if all.len() > 2 {
                    90
                } else {
                    60
                }
            }
            None if QUANTITIES.split(' ').any(|quantity| quantity == name) => 80,
            None if schema["pattern"].is_null() && schema["format"].is_null() => {
                if self.is_last {
                    35
                } else {
                    8
                }
            }
            _ => 0,
        };
        if self.chance(number_percent) {
            return self.integer(name, schema).to_string();
        } else if self.chance(self.hostile_percent) {
            return self.hostile_text(schema);
        } else if is_unsolved
            && self.chance(if self.is_last { 45 } else { 15 })
            && let Some(word) = self.literal(|it| &it.words)
        {
            return word;
        } else if let Some(known) = self.known(name, |_| true) {
            return known;
        }
        let format = FORMATS.iter().find(|(format, _)| {
            schema["format"] == *format
                || (name.contains(format) && schema["format"].is_null() && self.rng.bool())
        });
        let pattern = schema["pattern"].as_str().and_then(|it| {
            self.patterns.entry(it.into()).or_insert_with(|| regex_syntax::parse(it).ok()).as_ref()
        });
        let mut text = match (format, pattern, self.rng.u8(..100)) {
            (_, Some(pattern), _) if schema["format"].is_null() || format.is_none() => {
                Some(matching(pattern, &mut self.rng))
            }
            (Some((_, samples)), ..) => Some(self.pick(samples).to_owned()),
            (.., 0..8) => Some(self.pick(&SMALL).to_string()),
            (.., 20..45) => self.literal(|it| &it.words),
            (.., 45..55) if is_unsolved => {
                self.hints.get(&self.verb).and_then(|all| self.rng.choice(all)).cloned()
            }
            (.., 55..62) if is_unsolved => Some(self.pick(&FORMATS).1[0].to_owned()),
            _ => None,
        }
        .unwrap_or_else(|| self.pick(&NAMES).to_owned());
        let (least, last) =
            (schema["minLength"].as_u64().unwrap_or(0).min(1000), text.chars().last().unwrap_or('a'));
        text.extend((text.chars().count() as u64..least).map(|_| last));
        text
    }
}
