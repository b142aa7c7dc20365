//! Sets of the types of JSON Schema.

use std::fmt;

use super::{Check, Schemas, list};
use crate::json::Json;

/// Each name with its set, and its words in a refusal. A number is an integer or a fraction.
const NAMES: [(&str, u8, &str); 7] = [
    ("string", 1, "a string"),
    ("number", 2 | 4, "a number"),
    ("integer", 2, "an integer"),
    ("boolean", 8, "a boolean"),
    ("array", 16, "an array"),
    ("object", 32, "an object"),
    ("null", 64, "null"),
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Types(u8);

impl Types {
    pub(crate) const NONE: Types = Types(0);
    pub(crate) const TEXT: Types = Types(1);
    pub(crate) const ARRAY: Types = Types(16);
    pub(crate) const NULL: Types = Types(64);
    pub(crate) const ALL: Types = Types(127);

    /// The types that the keyword `type` of this schema allows.
    pub(super) fn named_in(schema: &Json) -> Types {
        let named = |name: &Json| {
            NAMES.iter().find(|(known, ..)| name.text() == Some(known)).map_or(Types::ALL, |it| Types(it.1))
        };
        match schema.get("type") {
            None if *schema == Json::Bool(false) => Types::NONE,
            None => Types::ALL,
            Some(Json::Array(names)) => names.iter().map(named).fold(Types::NONE, Types::or),
            Some(name) => named(name),
        }
    }

    pub(crate) fn include(self, value: &Json) -> bool {
        self.and(Types::of(value)) != Types::NONE
    }

    pub(super) fn or(self, other: Types) -> Types {
        Types(self.0 | other.0)
    }

    fn and(self, other: Types) -> Types {
        Types(self.0 & other.0)
    }

    fn of(value: &Json) -> Types {
        Types(match value {
            Json::String(_) => 1,
            Json::Number(digits) if digits.contains('.') => 4,
            Json::Number(_) => 2,
            Json::Bool(_) => 8,
            Json::Array(_) => 16,
            Json::Object(_) => 32,
            Json::Null => 64,
        })
    }
}

impl Check<'_> {
    /// The types that a value of this schema can have. Beyond the budget, all types count as possible.
    pub(crate) fn types(&mut self, schema: &Json) -> Types {
        self.depth += 1;
        let types = if self.spend(1).is_ok() { self.types_within(schema) } else { Types::ALL };
        self.depth -= 1;
        types
    }

    fn types_within(&mut self, schema: &Json) -> Types {
        let mut types = Types::named_in(schema).and(schema.get("const").map_or(Types::ALL, Types::of));
        for part in self.schemas.target(schema).into_iter().chain(list(schema, "allOf")) {
            types = types.and(self.types(part));
        }
        let values = list(schema, "enum").iter().map(Types::of).reduce(Types::or);
        let unions = ["anyOf", "oneOf"]
            .map(|keyword| list(schema, keyword).iter().map(|branch| self.types(branch)).reduce(Types::or));
        unions.into_iter().chain([values]).flatten().fold(types, Types::and)
    }
}

impl Schemas {
    /// Whether a schema, its target or one of their choices has the format `decimal`.
    pub(crate) fn is_decimal(&self, schema: &Json) -> bool {
        let has_format = |schema: &Json| schema.get("format").and_then(Json::text) == Some("decimal");
        let with_choices =
            |schema| ["anyOf", "oneOf"].into_iter().flat_map(move |it| list(schema, it)).chain([schema]);
        let targets = with_choices(schema).filter_map(|choice| self.target(choice));
        targets.chain([schema]).flat_map(with_choices).any(has_format)
    }
}

impl fmt::Display for Types {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut left, mut names) = (self.0, Vec::new());
        for (_, set, words) in NAMES {
            // The values of an `enum` may all be fractions.
            if left & set != 0 && (set != 2 | 4 || left & 4 != 0) {
                left &= !set;
                names.push(words);
            }
        }
        f.write_str(&names.join(" or "))
    }
}
