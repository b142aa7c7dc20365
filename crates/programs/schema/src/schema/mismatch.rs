//! Where and why a value does not fit its schema. The texts are replies.

use std::fmt;

use super::Types;
use crate::form::wrong_argument;
use crate::json::Json;

/// Most characters of a caller's field name that a refusal repeats.
const NAME_CHARS_MAX: usize = 64;

/// Most values of an `enum` that a refusal lists.
const VALUES_MAX: usize = 16;

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Mismatch<'a> {
    /// From the value outwards.
    path: Vec<Step>,
    pub(super) reason: Reason<'a>,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Field(String),
    Item(usize),
}

impl Step {
    pub(crate) fn field(name: &str) -> Step {
        Step::Field(name.chars().take(NAME_CHARS_MAX).collect())
    }
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Reason<'a> {
    Type(Types),
    Values(&'a [Json]),
    /// Such as `at least`, and a number.
    Bound(&'static str, &'a str),
    /// The same, with the unit.
    Count(&'static str, usize, &'static str),
    Missing,
    Malformed,
    TooComplex,
}

impl Reason<'_> {
    pub(crate) const UNKNOWN: Reason<'static> = Reason::Type(Types::NONE);
}

impl<'a> Mismatch<'a> {
    /// The same mismatch, seen from the value around it.
    pub(crate) fn within(mut self, step: Step) -> Mismatch<'a> {
        self.path.push(step);
        self
    }

    /// Of the mismatches with two alternatives, the one that the caller more likely meant.
    pub(crate) fn or(self, other: Mismatch<'a>) -> Mismatch<'a> {
        match (&self.reason, &other.reason) {
            (Reason::Type(one), Reason::Type(two)) if self.path.is_empty() && other.path.is_empty() => {
                Reason::Type(one.or(*two)).into()
            }
            _ if other.closeness() > self.closeness() => other,
            _ => self,
        }
    }

    fn closeness(&self) -> (bool, bool, usize) {
        let has_type = !(self.path.is_empty() && matches!(self.reason, Reason::Type(_)));
        (has_type, !matches!(self.reason, Reason::Values([_])), self.path.len())
    }

    /// The reason for the refusal of a command, whose argument is the outermost step.
    pub(crate) fn refusal(&self) -> String {
        let step = |(index, step): (usize, &Step)| match step {
            Step::Field(name) if index == 0 => name.clone(),
            Step::Field(name) => format!(".{name}"),
            Step::Item(item) => format!("[{item}]"),
        };
        wrong_argument(&self.path.iter().rev().enumerate().map(step).collect::<String>(), &self.reason)
    }
}

impl<'a> From<Reason<'a>> for Mismatch<'a> {
    fn from(reason: Reason<'a>) -> Mismatch<'a> {
        Mismatch { path: Vec::new(), reason }
    }
}

impl fmt::Display for Reason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Type(Types::NONE) | Reason::Values([]) => write!(f, "it is unknown"),
            Reason::Type(types) => write!(f, "expected {types}"),
            Reason::Values([one]) => write!(f, "expected {one}"),
            Reason::Values(values) => {
                let first: Vec<String> = values.iter().take(VALUES_MAX).map(Json::to_string).collect();
                let rest = if values.len() > VALUES_MAX { ", ..." } else { "" };
                write!(f, "expected one of {}{rest}", first.join(", "))
            }
            Reason::Bound(words, bound) => write!(f, "expected {words} {bound}"),
            Reason::Count(words, 1, unit) => write!(f, "expected {words} 1 {unit}"),
            Reason::Count(words, count, unit) => write!(f, "expected {words} {count} {unit}s"),
            Reason::Missing => write!(f, "it is missing"),
            Reason::Malformed => write!(f, "it is not valid JSON"),
            Reason::TooComplex => write!(f, "it is too large or too deeply nested to be checked"),
        }
    }
}
