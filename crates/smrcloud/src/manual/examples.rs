//! The real parser accepts each example of the help, and each call of this program in the manual.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};
use smr_text::words::WIDTH;

use super::shell::{UNKNOWN, calls};
use super::{in_repository, read, visible};
use crate::commands::command_line::{Arguments, lists_at};
use crate::commands::help::examples;

/// The names of code blocks that may have lines for a shell.
const SHELLS: &[&str] = &["", "text", "sh", "bash", "shell", "console"];

#[test]
fn each_visible_command_has_an_example_that_the_parser_accepts() {
    let program = Arguments::command();
    for (words, command) in program.get_subcommands().flat_map(visible) {
        let script = examples(&words).unwrap_or_else(|| panic!("`{words}` has no example"));
        let shown = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        assert_eq!(shown.lines().count(), 1 + script.lines().count(), "{words}");
        // The help would wrap such a line, and a shell could not run it.
        assert_eq!(shown.lines().find(|line| line.chars().count() > WIDTH), None);
        let calls = calls(script);
        let is_own =
            |call: &Vec<String>| words.split(' ').eq(call[1..].iter().take(words.split(' ').count()));
        assert!(calls.iter().any(is_own), "no example of `{words}` calls it");
        for call in calls {
            assert_eq!(refusal(&call), None, "{}", call.join(" "));
        }
    }
}

#[test]
fn the_parser_accepts_each_command_in_the_code_blocks_of_the_manual() {
    let (mut count, mut refused) = (0, Vec::new());
    for page in pages(&in_repository("docs")).into_iter().chain([in_repository("README.md")]) {
        let text = read(&page);
        let blocks = text.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
        let scripts = blocks.filter(|(language, _)| SHELLS.contains(&language.trim()));
        for call in scripts.flat_map(|(_, script)| calls(script)) {
            count += 1;
            refused
                .extend(refusal(&call).map(|why| format!("{}: {}\n  {why}", page.display(), call.join(" "))));
        }
    }
    assert!(count > 200, "only {count} commands were found");
    assert!(refused.is_empty(), "these commands are refused:\n{}", refused.join("\n"));
}

#[test]
fn a_wrong_command_is_noticed_also_beside_a_variable() {
    let is_refused = |line: &str| refusal(&calls(line)[0]).is_some();
    for wrong in ["stop kv", "up", "up a --nope $AT", "replace kv N", "key a --at https://example.org"] {
        assert!(is_refused(&format!("smrcloud {wrong}")), "{wrong}");
    }
    for right in ["--version", "help up", "up a $AT", "replace kv $N", "key $FILE"] {
        assert!(!is_refused(&format!("smrcloud {right}")), "{right}");
    }
}

/// Why the program refuses these words. A variable may stand for any value, or for flags.
fn refusal(call: &[String]) -> Option<String> {
    let without_variables = call.iter().filter(|word| !word.starts_with(UNKNOWN));
    mistake(without_variables).and_then(|_| mistake(call.iter()))
}

fn mistake<'a>(words: impl Iterator<Item = &'a String>) -> Option<String> {
    let words = Vec::from_iter(words.map(OsString::from));
    if let Err(error) = Arguments::read(&words) {
        let value = error.get(ContextKind::InvalidValue).map(ToString::to_string).unwrap_or_default();
        let is_unknown = error.kind() == ErrorKind::ValueValidation && value.contains(UNKNOWN);
        let why = error.to_string().lines().next().unwrap_or_default().to_owned();
        return (error.use_stderr() && !is_unknown).then_some(why);
    }
    let program = Arguments::command();
    let matches = program.clone().get_matches_from(&words);
    let verb = program.find_subcommand(matches.subcommand_name()?)?;
    (matches.contains_id("at") && !lists_at(verb)).then(|| "it does not work with --at".to_owned())
}

fn pages(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in folder.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(pages(&path));
        } else if path.extension().is_some_and(|ending| ending == "md") {
            found.push(path);
        }
    }
    found
}
