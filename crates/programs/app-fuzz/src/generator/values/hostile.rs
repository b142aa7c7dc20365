//! Generates the values that an author forgets: bounds of numbers, and long, odd or binary text.

use serde_json::Value;

use super::{FRACTIONS, Values, is_number};

/// Each also counts with one less, and negated.
const EDGES: [i128; 12] =
    [0, 1, 256, 1000, 65_536, 1_000_000, 1 << 31, 1 << 32, 1 << 53, 1 << 63, 1 << 64, 1 << 100];

const ODD_TEXTS: [&str; 17] = [
    "", " ", "a b", "A", "I", "ß😀", "\0", "a\nb", "\"'", "\\", "%s{}", "null", "nan", "inf", "[]", "{}",
    "valueOf",
];

/// It breaks each format that joins texts without escaping them.
const SEPARATED: &str = "a=b,c:d;e|f/g";

impl Values {
    /// Replaces one argument by an unusual value, a literal of the program, or another argument.
    pub(in crate::generator) fn mutate(&mut self, verb: String, words: &mut [Vec<u8>]) {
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
    pub(in crate::generator) fn hostile_word(&mut self) -> Vec<u8> {
        match self.rng.u8(..8) {
            0 => (0..self.rng.u8(1..20)).map(|_| self.rng.u8(..)).collect(),
            _ => self.hostile_text(&Value::Null).into(),
        }
    }

    pub(super) fn hostile_text(&mut self, schema: &Value) -> String {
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

    pub(super) fn edge(&mut self) -> i128 {
        if self.chance(35) {
            self.pick(&[0, 0, -1])
        } else {
            (self.pick(&EDGES) - self.pick(&[0, 1])) * self.pick(&[1, 1, -1])
        }
    }
}
