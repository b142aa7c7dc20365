//! The values of constants in the code, with their units.

use std::fmt;

use super::source::{Source, after, files, nesting, tails, until};
use crate::process::Trouble;
use crate::root;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Amount {
    pub(super) number: u64,
    pub(super) unit: Unit,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Unit {
    Count,
    Bytes,
    Milliseconds,
}

impl Amount {
    /// The value at a path such as `gateway::admission::BODY_BYTES_MAX`. Fields may follow a constant or a
    /// function, as in `TERMS.head` and `default.sign_ins`. The ending ` as count` removes the unit that
    /// the name suggests.
    pub(super) fn at(path: &str) -> Result<Amount, Trouble> {
        if let Some(path) = path.strip_suffix(" as count") {
            return Ok(Amount { unit: Unit::Count, ..Amount::at(path)? });
        }
        let (module, item) = path.rsplit_once("::").unwrap_or((path, ""));
        let source = Source::of(module)?;
        Amount::found(declared(&source, item), &source, item)
    }

    /// The value of a constant that `source` declares or uses.
    pub(super) fn named(source: &Source, item: &str) -> Result<Amount, Trouble> {
        let amount = declared(source, item).or_else(|| imported(source, &[item], item));
        Amount::found(amount, source, item)
    }

    fn found(amount: Option<Amount>, source: &Source, item: &str) -> Result<Amount, Trouble> {
        let amount = amount.ok_or_else(|| source.lacks(format!("a number or duration {item}")))?;
        if item.contains("_US_") {
            return Ok(Amount { number: amount.number / 1000, unit: Unit::Milliseconds });
        }
        let unit = if amount.unit == Unit::Count { Unit::of(item) } else { amount.unit };
        Ok(Amount { unit, ..amount })
    }
}

impl Unit {
    /// A unit is a word of the name.
    pub(super) fn of(name: &str) -> Unit {
        let unit = |word: &str| match word {
            "bytes" => Some(Unit::Bytes),
            "ms" => Some(Unit::Milliseconds),
            _ => None,
        };
        name.to_lowercase().split(['_', '.']).find_map(unit).unwrap_or(Unit::Count)
    }
}

/// In the largest unit that divides it. A description accepts each size and duration in this form.
impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Amount { number, unit } = *self;
        let units: &[(u64, &str)] = match unit {
            Unit::Count => &[],
            Unit::Bytes => {
                &[(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")]
            }
            Unit::Milliseconds => {
                &[(86_400_000, "days"), (3_600_000, "h"), (60_000, "min"), (1000, "s"), (1, "ms")]
            }
        };
        match units.iter().find(|(size, _)| number >= *size && number.is_multiple_of(*size)) {
            Some((size, name)) if number == *size && ["days", "bytes"].contains(name) => {
                write!(f, "1 {}", name.trim_end_matches('s'))
            }
            Some((size, name)) => write!(f, "{} {name}", number / size),
            None if number < 10_000 => write!(f, "{number}"),
            None => f.write_str(&grouped(number)),
        }
    }
}

fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

fn declared(source: &Source, item: &str) -> Option<Amount> {
    let (tokens, mut names) = (source.tokens(), item.split('.'));
    let name = names.next()?;
    let mut value = match after(&tokens, &["const", name, ":"]) {
        Some(declaration) => until(after(declaration, &["="])?, &[";"]),
        None => until(after(after(&tokens, &["fn", name])?, &["{"])?, &[]),
    };
    for field in names {
        value = until(after(value, &[field, ":"])?, &[","]);
    }
    evaluate(source, value, name)
}

/// A constant of another file. It must be the only one of its name in the crate that `path` or an import
/// names, or else in all crates.
fn imported(source: &Source, path: &[&str], name: &str) -> Option<Amount> {
    let (tokens, crates) = (source.tokens(), root().join("crates"));
    let mut imports = tails(&tokens).filter(|tail| tail[0] == "use").map(|tail| until(&tail[1..], &[";"]));
    let first = imports.find(|import| import.contains(&path[0])).map_or(path[0], |import| import[0]);
    let package = match first.strip_prefix("smr_") {
        Some(package) => root().join(crate::crate_folder(&package.replace('_', "-"))),
        None => source.path.ancestors().find(|folder| folder.join("Cargo.toml").exists())?.to_owned(),
    };
    let declares = |other: &Source| {
        other.path != source.path
            && other.text.lines().any(|line| line.contains("pub") && line.contains(&format!("const {name}:")))
    };
    let found = [package, crates].into_iter().find_map(|folder| {
        let sources = files(&folder, ".rs").into_iter().filter_map(|file| Source::at(file).ok());
        Some(Vec::from_iter(sources.filter(declares))).filter(|found| !found.is_empty())
    })?;
    if let [only] = &found[..] { declared(only, name) } else { None }
}

/// The value of an expression in the declaration of the constant `own`.
fn evaluate(source: &Source, tokens: &[&str], own: &str) -> Option<Amount> {
    let value = |tokens: &[&str]| evaluate(source, tokens, own);
    let by_precedence: [&[&str]; 4] = [&["<<"], &["+", "-"], &["*", "/"], &["as"]];
    if let Some(at) = by_precedence.iter().find_map(|operators| last_outside_brackets(tokens, operators)) {
        let left = value(&tokens[..at])?;
        let right = || value(&tokens[at + 1..]).map(|right| right.number);
        let number = match tokens[at] {
            "<<" => left.number << right()?,
            "+" => left.number + right()?,
            "-" => left.number - right()?,
            "*" => left.number * right()?,
            "/" => left.number / right()?,
            _ => left.number,
        };
        return Some(Amount { number, ..left });
    }
    match tokens {
        ["Duration", "::", constructor, "(", inner @ .., ")"] => {
            let units =
                [("from_millis", 1), ("from_secs", 1000), ("from_mins", 60_000), ("from_hours", 3_600_000)];
            let (_, ms) = units.into_iter().find(|(name, _)| name == constructor)?;
            Some(Amount { number: value(inner)?.number * ms, unit: Unit::Milliseconds })
        }
        ["(", inner @ .., ")"] => value(inner),
        // `Some`, or a newtype. A function could return any value.
        [kind, "(", inner @ .., ")"] if kind.starts_with(char::is_uppercase) => value(inner),
        // The limit of a range is its end.
        [.., ".", ".", "=", end] => value(&[*end]),
        [digits] if digits.starts_with(|c: char| c.is_ascii_digit()) => {
            Some(Amount { number: digits.replace('_', "").parse().ok()?, unit: Unit::Count })
        }
        [name] | ["Self", "::", name] if *name != own => {
            declared(source, name).or_else(|| imported(source, tokens, name))
        }
        [.., "::", name] => imported(source, tokens, name),
        _ => None,
    }
}

fn last_outside_brackets(tokens: &[&str], operators: &[&str]) -> Option<usize> {
    let mut depth = 0;
    tokens.iter().rposition(|token| {
        depth += nesting(token);
        depth == 0 && operators.contains(token)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_constant_is_evaluated_as_the_compiler_does_and_has_its_unit() {
        let text = "const A: u32 = 10 - 2 - 2 * 3; const B_BYTES: usize = (A as usize + 1) << 20;
            const C: Terms = Terms { first: Some(Duration::from_secs(60 * A)), rows: 1_000_000 };";
        let source = Source { path: root().join("crates/tools/xtask/src/main.rs"), text: text.to_owned() };
        let shown =
            ["A", "B_BYTES", "C.first", "C.rows"].map(|it| Amount::named(&source, it).unwrap().to_string());
        assert_eq!(shown, ["2", "3 MiB", "2 min", "1,000,000"]);
    }

    #[test]
    fn a_constant_is_followed_into_another_crate_and_a_missing_one_is_an_error() {
        let window = Amount::at("gateway::windows::WINDOW").unwrap();
        assert_eq!(window.number, u64::from(smr_wire::client::SESSION_WINDOW_MAX));
        assert!(Amount::at("gateway::windows::NO_SUCH_LIMIT").is_err());
    }
}
