//! The arguments of generated commands. Most repeat a value of the same history, so that keys collide and ids
//! are used. The others come from a small pool, from the program's files, or from the edges of their type.

use std::collections::BTreeMap;

use fastrand::Rng;
use regex_syntax::hir::Hir;
use serde_json::Value;
use smr_commands::REFERENCE_PREFIX;

use super::ids::Ids;
use super::pattern::matching;
use super::verbs::Parameter;
use crate::history::{Call, tokens};
use crate::sources::Sources;

const NAMES: [&str; 6] = ["a", "a", "a", "b", "b", "c"];

const SMALL: [i128; 8] = [1, 1, 2, 2, 3, 5, 10, 50];

/// Each also counts with one less, and negated.
const EDGES: [i128; 12] =
    [0, 1, 256, 1000, 65_536, 1_000_000, 1 << 31, 1 << 32, 1 << 53, 1 << 63, 1 << 64, 1 << 100];

const QUANTITIES: &str = "n amount count number cents price quantity size limit ms seconds days times";

const FRACTIONS: [&str; 8] = ["0.1", "0.2", "0.5", "2.675", "19.99", "-0.5", "1e-9", "1e308"];

const ODD_TEXTS: [&str; 17] = [
    "", " ", "a b", "A", "I", "ß😀", "\0", "a\nb", "\"'", "\\", "%s{}", "null", "nan", "inf", "[]", "{}",
    "valueOf",
];

/// It breaks each format that joins texts without escaping them.
const SEPARATED: &str = "a=b,c:d;e|f/g";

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

/// Values that are remembered for a parameter, from one command, and from the refusals of a verb.
const REMEMBERED_MAX: usize = 16;

/// Most values within one argument. A schema may refer to itself.
const PARTS_MAX: u32 = 300;

/// Values with the names of their parameters or fields.
type Named = Vec<(String, String)>;

pub(super) struct Values {
    rng: Rng,
    sources: Sources,
    /// The part of them for each verb.
    handlers: BTreeMap<String, Sources>,
    schemas: BTreeMap<String, Value>,
    patterns: BTreeMap<String, Option<Hir>>,
    /// The arguments and results of each command that has written in this history.
    seen: Vec<Named>,
    /// An index into `seen`. Commands take several values from it, such as a slot and its patient.
    anchor: usize,
    ids: Ids,
    /// Values with which commands have succeeded, by verb and name.
    accepted: BTreeMap<(String, String), Vec<String>>,
    /// The words of refusals, by verb. They often name the valid choices.
    hints: BTreeMap<String, Vec<String>>,
    /// The share of unusual values in this history.
    hostile_percent: u8,
    /// Of the command that is being made.
    verb: String,
    /// Whether this is the last of its several parameters, where a quantity mostly stands.
    is_last: bool,
    parts: u32,
}

impl Values {
    pub(super) fn new(rng: Rng, sources: &Sources, schemas: BTreeMap<String, Value>) -> Values {
        Values {
            rng,
            sources: sources.clone(),
            handlers: BTreeMap::new(),
            schemas,
            patterns: BTreeMap::new(),
            seen: Vec::new(),
            anchor: 0,
            ids: Ids::default(),
            accepted: BTreeMap::new(),
            hints: BTreeMap::new(),
            hostile_percent: 0,
            verb: String::new(),
            is_last: false,
            parts: 0,
        }
    }

    pub(super) fn add_words(&mut self, words: impl Iterator<Item = String>) {
        self.sources.words.extend(words);
    }

    pub(super) fn begin(&mut self) {
        self.hostile_percent = if self.verb.is_empty() { 0 } else { self.pick(&[0, 0, 5, 10, 25]) };
        self.seen.clear();
        self.ids.begin();
    }

    pub(super) fn choose_anchor(&mut self) {
        let reach = if self.rng.bool() { 3 } else { self.seen.len() + 1 };
        self.anchor = self.seen.len().saturating_sub(self.rng.usize(1..=reach));
    }

    pub(super) fn arguments(&mut self, verb: &str, parameters: &[Parameter]) -> Vec<Vec<u8>> {
        verb.clone_into(&mut self.verb);
        let mut words = Vec::new();
        for Parameter { name, is_optional, repeats, schema } in parameters {
            self.is_last = words.len() + 1 >= parameters.len().max(2);
            if *is_optional && self.chance(35) {
                break;
            }
            for _ in 0..if *repeats { self.count(1, u64::MAX) } else { 1 } {
                let mut word = self.word(name, schema);
                // Two keys of a command mostly have to differ.
                while words.contains(&word) && self.chance(80) {
                    self.choose_anchor();
                    word = self.word(name, schema);
                }
                words.push(word);
            }
        }
        words
    }

    fn word(&mut self, name: &str, schema: &Value) -> Vec<u8> {
        if schema.is_null() && self.chance(self.hostile_percent / 3) {
            return self.hostile_word();
        }
        self.parts = 0;
        let json = self.json(name, schema);
        serde_json::from_str(&json).unwrap_or(json).into_bytes()
    }

    /// Replaces one argument by an unusual value, a literal of the program, or another argument.
    pub(super) fn mutate(&mut self, verb: String, words: &mut [Vec<u8>]) {
        self.verb = verb;
        let (index, other) = (self.rng.usize(..words.len()), self.rng.usize(..words.len()));
        let is_number = str::from_utf8(&words[index]).is_ok_and(is_number);
        let word = match self.rng.u8(..10) {
            0..2 if other != index => Some(words[other].clone()),
            0..8 if is_number => Some(self.edge().to_string().into()),
            8 if is_number => self.literal(|it| &it.numbers).map(|number| number.to_string().into()),
            2..6 => self.literal(|it| &it.words).map(Vec::from),
            _ => None,
        };
        words[index] = word.unwrap_or_else(|| self.hostile_word());
    }

    /// It need not be text.
    pub(super) fn hostile_word(&mut self) -> Vec<u8> {
        match self.rng.u8(..8) {
            0 => (0..self.rng.u8(1..20)).map(|_| self.rng.u8(..)).collect(),
            _ => self.hostile_text(&Value::Null).into(),
        }
    }

    pub(super) fn learn(&mut self, call: &Call, parameters: &[Parameter], reply: &[u8]) {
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

    pub(super) fn learn_from_refusal(&mut self, verb: &str, reply: &[u8]) {
        let hints = self.hints.entry(verb.to_owned()).or_default();
        tokens(reply).iter().skip(1).for_each(|word| remember(hints, word));
    }

    /// A value as JSON text, since `Value` has no large numbers.
    fn json(&mut self, name: &str, schema: &Value) -> String {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            return "null".to_owned();
        }
        let referred = schema["$ref"]
            .as_str()
            .and_then(|it| self.schemas.get(it.strip_prefix(REFERENCE_PREFIX)?))
            .cloned();
        let mut one_of = |keyword: &str| self.rng.choice(schema[keyword].as_array()?);
        if let Some(value) = schema.get("const").or_else(|| one_of("enum")) {
            return value.to_string();
        }
        if let Some(other) =
            referred.as_ref().or_else(|| ["anyOf", "oneOf", "allOf"].into_iter().find_map(&mut one_of))
        {
            return self.json(name, other);
        }
        match one_of("type").unwrap_or(&schema["type"]).as_str() {
            Some("null") => "null".to_owned(),
            Some("boolean") => self.rng.bool().to_string(),
            Some("number") if self.chance(40) => self.pick(&FRACTIONS).to_owned(),
            Some("integer" | "number") => self.integer(name, schema).to_string(),
            Some("array") => self.array(name, schema),
            Some("object") => self.object(name, schema),
            _ => Value::from(self.text(name, schema)).to_string(),
        }
    }

    fn array(&mut self, name: &str, schema: &Value) -> String {
        let count = self
            .count(schema["minItems"].as_u64().unwrap_or(0), schema["maxItems"].as_u64().unwrap_or(u64::MAX));
        let item = |index| self.json(name, schema["prefixItems"].get(index).unwrap_or(&schema["items"]));
        format!("[{}]", (0..count).map(item).collect::<Vec<_>>().join(","))
    }

    fn object(&mut self, name: &str, schema: &Value) -> String {
        let mut fields = BTreeMap::new();
        for (field, inner) in schema["properties"].as_object().into_iter().flatten() {
            if schema["required"].as_array().is_some_and(|all| all.iter().any(|it| it == field))
                || self.rng.bool()
            {
                fields.insert(field.clone(), self.json(&field.to_lowercase(), inner));
            }
        }
        for _ in 0..if schema["properties"].is_null() { self.count(0, u64::MAX) } else { 0 } {
            fields.insert(
                self.text(name, &schema["propertyNames"]),
                self.json(name, &schema["additionalProperties"]),
            );
        }
        let fields: Vec<String> =
            fields.into_iter().map(|(field, json)| format!("{}:{json}", Value::from(field))).collect();
        format!("{{{}}}", fields.join(","))
    }

    fn count(&mut self, least: u64, most: u64) -> usize {
        let count: u64 = if self.chance(self.hostile_percent) {
            self.pick(&[0, 0, 8, 40])
        } else {
            self.pick(&[1, 1, 2, 3])
        };
        usize::try_from(count.max(least).min(most).min(PARTS_MAX.into())).expect("it is small")
    }

    fn integer(&mut self, name: &str, schema: &Value) -> i128 {
        let bound = |keyword: &str| {
            schema[keyword]
                .as_number()
                .and_then(|it| it.as_i128().or(format!("{:.0}", it.as_f64()?).parse().ok()))
        };
        let least = bound("minimum").or(bound("exclusiveMinimum").map(|it| it.saturating_add(1)));
        let most = bound("maximum").or(bound("exclusiveMaximum").map(|it| it.saturating_sub(1)));
        let number = if self.chance(self.hostile_percent) {
            self.edge()
        } else if self.chance(self.hostile_percent)
            && let Some(number) = self.literal(|it| &it.numbers)
        {
            i128::from(number) + self.pick(&[0, 0, 1, -1])
        } else {
            let known = self.id(name).filter(|id| is_number(id)).or_else(|| self.known(name, is_number));
            known.and_then(|value| value.parse().ok()).unwrap_or_else(|| self.pick(&SMALL))
        };
        number.max(least.unwrap_or(number)).min(most.unwrap_or(i128::MAX))
    }

    fn text(&mut self, name: &str, schema: &Value) -> String {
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

    fn hostile_text(&mut self, schema: &Value) -> String {
        match self.rng.u8(..10) {
            0..2 => {
                let length = self
                    .pick(&[40, 40, 300, 5000, 50_000])
                    .min(schema["maxLength"].as_u64().unwrap_or(u64::MAX));
                let (part, last) = (self.pick(&["a", "a", "9", "[", "(", "é", "a "]), self.pick(&['a', '!']));
                (1..length).zip(part.chars().cycle()).map(|(_, c)| c).chain([last]).collect()
            }
            2..4 => self.edge().to_string(),
            4 => self.pick(&FRACTIONS).to_owned(),
            5 | 6 => SEPARATED.to_owned(),
            _ => self.pick(&ODD_TEXTS).to_owned(),
        }
    }

    fn id(&mut self, name: &str) -> Option<String> {
        self.ids.choose(&(self.verb.clone(), name.to_owned()), &mut self.rng)
    }

    /// A value of this history, or one with which the verb has succeeded before.
    fn known(&mut self, name: &str, fits: fn(&str) -> bool) -> Option<String> {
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

    /// Mostly one near the handler of the verb.
    fn literal<T: Clone>(&mut self, list: fn(&Sources) -> &Vec<T>) -> Option<T> {
        let handler = self.handlers.entry(self.verb.clone()).or_insert_with(|| self.sources.near(&self.verb));
        let near = self.rng.choice(list(handler)).filter(|_| self.rng.u8(..3) > 0);
        near.or_else(|| self.rng.choice(list(&self.sources))).cloned()
    }

    fn edge(&mut self) -> i128 {
        if self.chance(35) {
            self.pick(&[0, 0, -1])
        } else {
            (self.pick(&EDGES) - self.pick(&[0, 1])) * self.pick(&[1, 1, -1])
        }
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.rng.u8(..100) < percent
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }
}

/// False for the plain words of a sentence.
fn looks_made_up(text: &str) -> bool {
    text.len() > 10 || !text.chars().all(char::is_lowercase)
}

fn is_number(text: &str) -> bool {
    text.parse::<f64>().is_ok()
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
