//! The values that a program makes up, such as the id of an order, and the parameters that take them. No
//! other source would guess such a value.

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;

/// Successes of a parameter that decide where its next value comes from.
const SUCCESSES_MAX: usize = 16;

/// A verb, and one of its parameters or a field of its reply.
pub(super) type Field = (String, String);

#[derive(Default)]
pub(super) struct Ids {
    /// The values in the replies of this history that were no arguments of their command.
    issued: BTreeMap<Field, Vec<String>>,
    /// For the last successes of each parameter, the field that had issued its value.
    origins: BTreeMap<Field, VecDeque<Option<Field>>>,
}

impl Ids {
    pub(super) fn begin(&mut self) {
        self.issued.clear();
    }

    pub(super) fn note_issued(&mut self, field: Field, value: String) {
        self.issued.entry(field).or_default().push(value);
    }

    pub(super) fn note_accepted(&mut self, parameter: Field, value: &String) {
        let origin = self.issued.iter().find(|(_, values)| values.contains(value));
        let origins = self.origins.entry(parameter).or_default();
        origins.push_front(origin.map(|(field, _)| field.clone()));
        origins.truncate(SUCCESSES_MAX);
    }

    /// Mostly a value from a field that has served the parameter. One without a success tries all fields.
    pub(super) fn choose(&self, parameter: &Field, rng: &mut Rng) -> Option<String> {
        let values = match (self.origins.get(parameter), rng.u8(..100)) {
            (None, 0..30) | (Some(_), 0..4) => rng.choice(self.issued.values())?,
            (Some(origins), 4..80) => self.issued.get(rng.choice(origins)?.as_ref()?)?,
            _ => return None,
        };
        if rng.bool() { values.last() } else { rng.choice(values) }.cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_learns_its_field_and_takes_the_ids_of_the_current_history() {
        let field = |verb: &str, name: &str| (verb.to_owned(), name.to_owned());
        let (mut ids, mut rng, loan) = (Ids::default(), Rng::with_seed(1), field("return", "loan"));
        ids.note_issued(field("lend", "id"), "old".into());
        ids.note_accepted(loan.clone(), &"old".into());
        ids.begin();
        ids.note_issued(field("lend", "id"), "new".into());
        ids.note_issued(field("lend", "day"), "monday".into());
        let chosen: Vec<String> = (0..100).filter_map(|_| ids.choose(&loan, &mut rng)).collect();
        assert!(chosen.iter().filter(|id| *id == "new").count() > 60 && !chosen.contains(&"old".into()));
    }
}
