//! Reads the properties of a workload file one after the other. After an error it continues with any value in
//! the valid range, since the result is discarded.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::str::FromStr;

use smr_text::problem::{Problem, Problems};
use smr_text::words::{alternatives, nearest, quoted};

use super::Mix;
use crate::chance::Lengths;
use crate::properties::{self, Property};

/// Largest accepted difference from 1 for the sum of the proportions, which are written with few digits.
const ROUNDING: f64 = 0.001;

/// Supported keys.
const KNOWN: [&str; 24] = [
    "workload",
    "recordcount",
    "operationcount",
    "maxexecutiontime",
    "readproportion",
    "updateproportion",
    "insertproportion",
    "scanproportion",
    "readmodifywriteproportion",
    "requestdistribution",
    "hotspotdatafraction",
    "hotspotopnfraction",
    "exponential.percentile",
    "exponential.frac",
    "insertorder",
    "fieldcount",
    "fieldlength",
    "minfieldlength",
    "fieldlengthdistribution",
    "fieldlengthhistogram",
    "writeallfields",
    "minscanlength",
    "maxscanlength",
    "scanlengthdistribution",
];

/// Other keys of YCSB's core workload. They have no effect here. The given values match the behaviour, so
/// only other values are reported.
const HELD: [(&str, &str); 7] = [
    ("threadcount", ""),
    ("dotransactions", "true"),
    ("readallfields", "true"),
    ("insertstart", "0"),
    ("dataintegrity", "false"),
    ("target", "0"),
    ("core_workload_insertion_retry_limit", "0"),
];

pub(super) struct Reader<'a> {
    file: &'a str,
    text: &'a str,
    entries: BTreeMap<&'static str, Property>,
    /// Missing keys that need no error, because a misspelt key was already reported for each.
    excused: Vec<&'static str>,
    ignored: Vec<String>,
    problems: Problems,
}

impl<'a> Reader<'a> {
    pub(super) fn new(file: &'a str, text: &'a str) -> Reader<'a> {
        let mut reader = Reader {
            file,
            text,
            entries: BTreeMap::new(),
            excused: Vec::new(),
            ignored: Vec::new(),
            problems: Problems::default(),
        };
        properties::read(text).into_iter().for_each(|property| reader.take_in(property));
        reader
    }

    fn take_in(&mut self, property: Property) {
        let (key, span) = (&property.key, property.key_span.clone());
        if let Some(known) = KNOWN.into_iter().find(|known| known == key) {
            if self.entries.insert(known, property).is_some() {
                self.problem(span, format!("`{known}` is said twice"), "leave one of them out");
            }
        } else if key.is_empty() {
            self.problem(span, "a line is `key=value`", "for example: recordcount=1000");
        } else if let Some((_, held)) = HELD.into_iter().find(|(held, _)| held == key) {
            let is_held = property.value.eq_ignore_ascii_case(held);
            self.ignored.extend((!is_held).then_some(property.key));
        } else if let Some(meant) = nearest(key, &KNOWN).filter(|_| !key.contains('.')) {
            self.excused.push(meant);
            self.problem(span, format!("YCSB knows no {}", quoted(key)), format!("did you mean `{meant}`?"));
        } else {
            self.ignored.push(property.key);
        }
    }

    fn problem(&mut self, span: Range<usize>, message: impl Into<String>, help: impl Into<String>) {
        self.problems.push(Problem::at(self.file, self.text, span, message, help));
    }

    /// Adds an error at the value of the first of these keys that the file contains, else at the end of the
    /// file.
    pub(super) fn wrong(&mut self, keys: &[&str], message: impl Into<String>, help: impl Into<String>) {
        let end = self.text.trim_end().len();
        let said = keys.iter().find_map(|key| self.entries.get(key));
        self.problem(said.map_or(end..end, |property| property.value_span.clone()), message, help);
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        Some(&self.entries.get(key)?.value)
    }

    /// A number in `range`. The key is required if `unsaid` is `None`.
    pub(super) fn number(
        &mut self,
        key: &'static str,
        unsaid: Option<u64>,
        range: RangeInclusive<u64>,
    ) -> u64 {
        let Some(value) = self.text(key) else {
            if unsaid.is_none() && !self.excused.contains(&key) {
                self.wrong(&[], format!("`{key}` is missing"), format!("for example: {key}=1000"));
            }
            return unsaid.unwrap_or(*range.start());
        };
        if let Some(number) = u64::from_str(value).ok().filter(|number| range.contains(number)) {
            return number;
        }
        let message = format!("`{key}` cannot be {}", quoted(value));
        self.wrong(&[key], message, format!("a whole number from {} to {}", range.start(), range.end()));
        *range.start()
    }

    pub(super) fn length(&mut self, key: &'static str, unsaid: u32, range: RangeInclusive<u32>) -> u32 {
        let unsaid = unsaid.min(*range.end()).into();
        let number = self.number(key, Some(unsaid), (*range.start()).into()..=(*range.end()).into());
        u32::try_from(number).expect("within the range")
    }

    pub(super) fn real(&mut self, key: &'static str, unsaid: f64, range: RangeInclusive<f64>) -> f64 {
        let Some(value) = self.text(key) else {
            return unsaid;
        };
        if let Some(number) = f64::from_str(value).ok().filter(|number| range.contains(number)) {
            return number;
        }
        let message = format!("`{key}` cannot be {}", quoted(value));
        self.wrong(&[key], message, format!("a number from {} to {}", range.start(), range.end()));
        *range.start()
    }

    pub(super) fn mix(&mut self) -> Mix {
        let before = self.problems.problems.len();
        let mut share = |key, unsaid| self.real(key, unsaid, 0.0..=1.0);
        let mix = Mix {
            read: share("readproportion", 0.95),
            update: share("updateproportion", 0.05),
            insert: share("insertproportion", 0.0),
            scan: share("scanproportion", 0.0),
            read_modify_write: share("readmodifywriteproportion", 0.0),
        };
        // A wrong proportion was reported already, so the sum needs no second error.
        let sum = mix.read + mix.update + mix.insert + mix.scan + mix.read_modify_write;
        if self.problems.problems.len() == before && (sum - 1.0).abs() > ROUNDING {
            let said = self.entries.iter().filter(|(key, _)| key.ends_with("proportion"));
            let last = said.max_by_key(|(_, property)| property.value_span.start).map(|(key, _)| *key);
            let help = "they must add up to 1; what is not said is readproportion=0.95 and updateproportion=0.05, as \
                        in YCSB, and 0 for the others";
            let sum = (sum * 1000.0).round() / 1000.0;
            self.wrong(last.as_slice(), format!("the proportions add up to {sum}"), help);
        }
        mix
    }

    /// The choice that the file names. The default is the first one.
    pub(super) fn choice<T: Copy>(&mut self, key: &'static str, choices: &[(&'static str, T)]) -> T {
        let (_, first) = choices[0];
        let Some(value) = self.text(key) else {
            return first;
        };
        if let Some((_, choice)) = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(value)) {
            return *choice;
        }
        let known: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        let help = match nearest(value, &known) {
            Some(meant) => format!("did you mean {meant}?"),
            None => format!("{key} is {}", alternatives(&known)),
        };
        self.wrong(&[key], format!("`{key}` cannot be {}", quoted(value)), help);
        first
    }

    pub(super) fn lengths(&mut self, key: &'static str, range: RangeInclusive<u32>) -> Lengths {
        if self.choice(key, &[("uniform", false), ("zipfian", true)]) {
            Lengths::zipfian(&range)
        } else {
            Lengths::Uniform(range)
        }
    }

    /// Keys without an effect, in the order of the file.
    pub(super) fn take_ignored(&mut self) -> Vec<String> {
        std::mem::take(&mut self.ignored)
    }

    /// `value`, if there was no error.
    pub(super) fn finish<T>(self, value: T) -> Result<T, Problems> {
        self.problems.none_in(value)
    }
}
