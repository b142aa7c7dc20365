//! Writes `docs/limits.md`: every setting of the code with its default and its doc comment.

use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use smr_app::host::timers::{DUE_MAX, TIMER_COMMAND_BYTES_MAX, TIMER_NAME_BYTES_MAX};
use smr_replica::settings::{AGREED, LOCAL};

const HEAD: &str = "\
# Limits and time-outs

`cargo xtask limits` writes this page from the code. The section `[settings]` of a
[service description](description.md#settings) changes some settings at any time, also while the service runs:
either each replica alone, or all of them at the same slot.
";

/// Writes the page.
pub(crate) fn run() -> ExitCode {
    let path = page_file();
    match fs::write(&path, page()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: cannot write {}: {error}", path.display());
            ExitCode::FAILURE
        }
    }
}

fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

fn page_file() -> PathBuf {
    repository().join("docs/limits.md")
}

fn page() -> String {
    let replica = smr_replica::Config::default();
    let node = smr_node::limits::Limits::for_config(&replica, 4);
    let client = smr_client::Config::default();
    let sections = [
        section("Ordering", "", "consensus/src/config.rs", &replica.consensus),
        section("Replica", "", "replica/src/parameters/config.rs", &replica),
        section("Connections", "Each replica has its own.", "node/src/net/limits.rs", &node),
        section("Client", "A program may choose others.", "client/src/config.rs", &client),
        timers(),
    ];
    format!("{HEAD}{}", sections.concat())
}

fn timers() -> String {
    format!(
        "\n## Timers\n\nThese are fixed. Only `state_bytes_max` limits the number of \
         [timers](applications.md#timers-and-further-commands).\n\n| | at most |\n| --- | --- |\n\
         | bytes of a name | {TIMER_NAME_BYTES_MAX} |\n\
         | bytes of the command of a named timer | {TIMER_COMMAND_BYTES_MAX} |\n\
         | timers that start in one slot | {DUE_MAX} |\n"
    )
}

/// The table of one struct of settings, which is declared in `file`. Without a `scope`, a column shows
/// which of them may change.
fn section(title: &str, scope: &str, file: &str, settings: &impl Debug) -> String {
    let path = repository().join("crates").join(file);
    let source = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let pretty = format!("{settings:#?}");
    let meanings = meanings(&source, pretty.lines().next().unwrap_or_default());
    let rows = values(&pretty).into_iter().filter_map(|(field, value)| {
        let (_, meaning) = meanings.iter().find(|(name, _)| *name == field)?;
        let changes = match field.as_str() {
            _ if !scope.is_empty() => "",
            // It is no number, so `[settings]` cannot name it.
            "checkpoints" => " by `wish.checkpoints` |",
            "client_sessions_max" => " only at creation |",
            field if LOCAL.contains(&field) => " each replica alone |",
            field if AGREED.contains(&field) => " all at once |",
            _ => " never |",
        };
        Some(format!("| `{field}` | {value} |{changes} {meaning} |\n"))
    });
    let (changes, line) = if scope.is_empty() { (" changes |", " --- |") } else { ("", "") };
    let from = format!("{scope} [`{file}`](../crates/{file})");
    format!(
        "\n## {title}\n\n{}\n\n| setting | default |{changes} meaning |\n| --- | --- |{line} --- |\n{}",
        from.trim_start(),
        rows.collect::<String>()
    )
}

/// The doc comments of the fields of a struct, whose declaration ends with `head`. Fields with a table of
/// their own are left out.
fn meanings(source: &str, head: &str) -> Vec<(String, String)> {
    let start = source.find(&format!("pub struct {head}")).expect("the file declares its settings");
    let (mut meanings, mut comment) = (Vec::new(), Vec::new());
    for line in source[start..].lines().skip(1).map(str::trim).take_while(|line| *line != "}") {
        if let Some(text) = line.strip_prefix("///") {
            comment.push(text.trim());
        } else if let Some((field, kind)) = line.strip_prefix("pub ").and_then(|line| line.split_once(':')) {
            let meaning = plain(&comment.join(" "));
            meanings.extend((!kind.contains("Config")).then(|| (field.to_owned(), meaning)));
            comment.clear();
        }
    }
    meanings
}

/// A doc comment for a table: without links, Rust ranges, and units that the value already has.
fn plain(comment: &str) -> String {
    let rust = [
        ("[`", "`"),
        ("`]", "`"),
        ("..=", " to "),
        (", in ms of agreed time", ""),
        (", in ms", ""),
        ("|", "\\|"),
    ];
    rust.iter().fold(comment.to_owned(), |text, (from, to)| text.replace(from, to))
}

/// The fields of a struct with their values, from its `{:#?}` form. The fields of a nested struct share a
/// line.
fn values(pretty: &str) -> Vec<(String, String)> {
    let mut values: Vec<(String, String)> = Vec::new();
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
        let value = format!("{nested} {}", shown(field, value)).trim_start().to_owned();
        match values.last_mut() {
            Some((top, others)) if top == path[0] => *others += &format!(", {value}"),
            _ => values.push((path[0].to_owned(), value)),
        }
        path.pop();
    }
    values
}

/// A value with its unit, which follows from the name of its field.
fn shown(field: &str, value: &str) -> String {
    let Ok(number) = value.parse::<u64>() else {
        // A duration has its unit; a choice has a name.
        let unit = value.find(|c: char| c.is_ascii_alphabetic()).filter(|at| *at > 0);
        return unit.map_or_else(|| format!("`{value}`"), |at| format!("{} {}", &value[..at], &value[at..]));
    };
    let units: &[(u64, &str)] = if field.ends_with("_ms") {
        &[(86_400_000, " days"), (1000, " s"), (1, " ms")]
    } else if field.contains("bytes") {
        &[(1 << 30, " GiB"), (1 << 20, " MiB"), (1 << 10, " KiB"), (1, " B")]
    } else {
        &[(1, "")]
    };
    let fits = |(size, _): &&(u64, &str)| number >= *size && number.is_multiple_of(*size);
    let (size, unit) = units.iter().find(fits).unwrap_or(&(1, ""));
    format!("{}{unit}", number / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_of_limits_follows_from_the_code() {
        let written = fs::read_to_string(page_file()).expect("the page is there");
        assert!(written == page(), "docs/limits.md is not what the code gives: run `cargo xtask limits`");
    }

    #[test]
    fn values_have_their_units_and_nested_ones_their_names() {
        let pretty = "Limits {\n    queue: Queue {\n        frames_max: 512,\n        bytes_max: 1024,\n    },\n    \
                      status_ms: 200,\n    client_idle: 600s,\n    checkpoints: Rolling,\n}";
        let values = values(pretty);
        let values: Vec<(&str, &str)> = values.iter().map(|(name, value)| (&**name, &**value)).collect();
        assert_eq!(
            values,
            [
                ("queue", "frames max 512, bytes max 1 KiB"),
                ("status_ms", "200 ms"),
                ("client_idle", "600 s"),
                ("checkpoints", "`Rolling`"),
            ]
        );
    }
}
