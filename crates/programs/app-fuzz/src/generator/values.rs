//! The arguments of generated commands. Most repeat a value of the same history, so that keys collide and ids
//! are used. The others come from a small pool, from the program's files, or from the edges of their type.

mod hostile;
mod learning;
mod schema;
mod text;

use std::collections::BTreeMap;

use fastrand::Rng;
use regex_syntax::hir::Hir;
use serde_json::Value;

use super::ids::Ids;
use super::verbs::Parameter;
use crate::sources::Sources;

const SMALL: [i128; 8] = [1, 1, 2, 2, 3, 5, 10, 50];

const FRACTIONS: [&str; 8] = ["0.1", "0.2", "0.5", "2.675", "19.99", "-0.5", "1e-9", "1e308"];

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

    pub(super) fn be_ordinary(&mut self) {
        self.hostile_percent = 0;
    }

    pub(super) fn choose_any_anchor(&mut self) {
        self.anchor = self.rng.usize(..=self.seen.len());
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

    /// Mostly one near the handler of the verb.
    fn literal<T: Clone>(&mut self, list: fn(&Sources) -> &Vec<T>) -> Option<T> {
        let handler = self.handlers.entry(self.verb.clone()).or_insert_with(|| self.sources.near(&self.verb));
        let near = self.rng.choice(list(handler)).filter(|_| self.rng.u8(..3) > 0);
        near.or_else(|| self.rng.choice(list(&self.sources))).cloned()
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.rng.u8(..100) < percent
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }
}

fn is_number(text: &str) -> bool {
    text.parse::<f64>().is_ok()
}
