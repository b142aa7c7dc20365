//! The values that a schema enumerates, for `help`.

use std::collections::BTreeSet;

use super::{Check, Schemas, Types, list};
use crate::json::Json;

impl Schemas {
    /// All values that fit `schema`, as JSON in their declared order. `None` unless it enumerates them.
    pub(crate) fn choices(&self, schema: &Json) -> Option<Vec<String>> {
        let (mut check, mut seen) = (Check::new(self), BTreeSet::new());
        let listed = check.listed(schema)?;
        let fitting = listed.into_iter().filter(|value| check.value(schema, value).is_ok());
        let choices: Vec<_> = fitting.map(Json::to_string).filter(|text| seen.insert(text.clone())).collect();
        // Beyond the budget no value fits, so the list would be incomplete.
        (check.spend(0).is_ok() && !choices.is_empty()).then_some(choices)
    }
}

impl<'a> Check<'a> {
    /// A list that contains every fitting value, and perhaps others.
    fn listed(&mut self, schema: &'a Json) -> Option<Vec<&'a Json>> {
        self.depth += 1;
        let listed =
            self.spend(1 + list(schema, "enum").len()).ok().and_then(|()| self.listed_within(schema));
        self.depth -= 1;
        listed
    }

    fn listed_within(&mut self, schema: &'a Json) -> Option<Vec<&'a Json>> {
        if let Some(values) =
            schema.get("const").map(std::slice::from_ref).or_else(|| schema.get("enum")?.items())
        {
            return Some(values.iter().collect());
        }
        if Types::named_in(schema) == Types::NULL {
            return Some(vec![&Json::Null]);
        }
        let mut parts = self.schemas.target(schema).into_iter().chain(list(schema, "allOf"));
        parts.find_map(|part| self.listed(part)).or_else(|| {
            let branches = schema.get("anyOf").or(schema.get("oneOf"))?.items()?;
            Some(branches.iter().map(|branch| self.listed(branch)).collect::<Option<Vec<_>>>()?.concat())
        })
    }
}
