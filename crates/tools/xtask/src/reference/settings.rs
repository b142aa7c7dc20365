//! The settings of the code, each with its default and its doc comment.

use std::fmt::Debug;

use smr_replica::Config;
use smr_replica::settings::{AGREED, BadSetting, CONFIRM, LOCAL};

use super::constants::{Amount, Unit};
use super::source::{Source, after, doc_before, until};
use crate::process::Trouble;

/// The only fixed setting that a description may state.
const CLIENT_SESSIONS_MAX: &str = "client_sessions_max";

pub(super) struct Setting {
    pub(super) name: String,
    /// With its unit.
    pub(super) default: String,
    /// `None` for a choice, a duration of Rust, or a group of numbers.
    pub(super) number: Option<u64>,
    pub(super) meaning: String,
}

impl Setting {
    pub(super) fn of_ordering() -> Result<Vec<Setting>, Trouble> {
        Setting::all("consensus::config", &Config::default().consensus)
    }

    pub(super) fn of_replica() -> Result<Vec<Setting>, Trouble> {
        Setting::all("genesis::parameters::config", &Config::default())
    }

    /// The fields of a struct that `module` declares. A nested `Config` has a table of its own.
    pub(super) fn all(module: &str, defaults: &impl Debug) -> Result<Vec<Setting>, Trouble> {
        let (source, pretty) = (Source::of(module)?, format!("{defaults:#?}"));
        let (tokens, kind) = (source.tokens(), pretty.split(' ').next().unwrap_or_default());
        let body = after(&tokens, &["struct", kind, "{"]).ok_or_else(|| source.lacks(kind))?;
        let (body, mut settings) = (until(body, &[]), Vec::new());
        for (name, default, number) in values(&pretty) {
            let Some(rest) = after(body, &["pub", &name, ":"]) else { continue };
            if !until(rest, &[","]).contains(&"Config") {
                let meaning = plain(&source, &doc_before(&body[..body.len() - rest.len() - 3]))?;
                settings.push(Setting { name, default, number, meaning });
            }
        }
        Ok(settings)
    }

    /// How a setting of the ordering or of the replica changes.
    pub(super) fn changes(&self) -> &'static str {
        match self.name.as_str() {
            "checkpoints" => "by `wish.checkpoints`",
            CONFIRM => "by `application.confirm`",
            CLIENT_SESSIONS_MAX => "only at creation",
            name if LOCAL.contains(&name) => "each replica alone",
            name if AGREED.contains(&name) => "all at once",
            _ => "never",
        }
    }

    /// The least and the largest value, if `[settings]` may state it.
    pub(super) fn range(&self) -> Option<[Amount; 2]> {
        let defaults = Config::default();
        let bounds = match defaults.with_all(&[(self.name.clone(), u64::MAX)].into()) {
            _ if self.name == CONFIRM => return None,
            _ if self.name == CLIENT_SESSIONS_MAX => [1, defaults.sessions_max.into()],
            // A default of 0 may stand below the range, with a meaning of its own.
            Err(BadSetting::Range(bad)) => [bad.low.min(self.number?), bad.high],
            _ => return None,
        };
        Some(bounds.map(|number| Amount { number, unit: Unit::of(&self.name) }))
    }
}

/// A doc comment for the manual: with values in place of constants, and without links, Rust ranges, and
/// units that the value already has.
fn plain(source: &Source, comment: &str) -> Result<String, Trouble> {
    let rust = [
        ("[`crate::pool`]", "The pool"),
        ("[`", "`"),
        ("`]", "`"),
        ("..=", " to "),
        (", in ms of agreed time", ""),
        (", in ms,", ""),
        (", in ms", ""),
    ];
    let mut text = rust.iter().fold(comment.to_owned(), |text, (from, to)| text.replace(from, to));
    let is_constant =
        |word: &&str| word.contains('_') && word.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    for name in comment.split('`').filter(is_constant) {
        text = text.replace(&format!("`{name}`"), &Amount::named(source, name)?.to_string());
    }
    Ok(text)
}

/// The fields of a struct with their values as text and as a number, from its `{:#?}` form. The fields of a
/// nested struct share a text.
fn values(pretty: &str) -> Vec<(String, String, Option<u64>)> {
    let mut values: Vec<(String, String, Option<u64>)> = Vec::new();
    let mut path = Vec::new();
    for line in pretty.lines().skip(1) {
        let Some((field, value)) = line.trim().trim_end_matches(',').split_once(": ") else {
            path.pop();
            continue;
        };
        path.push(field);
        if value.ends_with('{') {
            continue;
        }
        let nested = path[1..].join(" ").replace('_', " ");
        let text = format!("{nested} {}", shown(field, value)).trim_start().to_owned();
        match values.last_mut() {
            Some((top, others, _)) if top == path[0] => *others += &format!(", {text}"),
            _ => values.push((path[0].to_owned(), text, value.parse().ok().filter(|_| nested.is_empty()))),
        }
        path.pop();
    }
    values
}

/// A value with its unit, which follows from the name of its field.
fn shown(field: &str, value: &str) -> String {
    let Ok(number) = value.parse() else {
        // A duration has its unit; a choice has a name.
        let unit = value.find(|c: char| c.is_ascii_alphabetic()).filter(|at| *at > 0);
        return unit.map_or_else(|| format!("`{value}`"), |at| format!("{} {}", &value[..at], &value[at..]));
    };
    Amount { number, unit: Unit::of(field) }.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_their_units_and_nested_ones_their_names() {
        let pretty = "Limits {\n    queue: Queue {\n        frames_max: 512,\n        bytes_max: 1024,\n    },\n    \
                      status_ms: 200,\n    client_idle: 600s,\n    checkpoints: Rolling,\n}";
        let values = values(pretty);
        let values = Vec::from_iter(values.iter().map(|(name, text, number)| (&**name, &**text, *number)));
        assert_eq!(
            values,
            [
                ("queue", "frames max 512, bytes max 1 KiB", None),
                ("status_ms", "200 ms", Some(200)),
                ("client_idle", "600 s", None),
                ("checkpoints", "`Rolling`", None),
            ]
        );
    }
}
