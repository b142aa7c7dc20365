//! The page of all commands and flags, from the definitions that parse them.

use clap::{Arg, Command};

use super::{anchor, assert_recorded, table, visible};
use crate::commands::command_line::{Arguments, groups, lists_at};
use crate::commands::help::examples;

const INTRODUCTION: &str = "\
This page has the text of `smrcloud help COMMAND` for each command. All commands take `--json`, which prints
[JSON for programs](json.md). Those that say so take `--at URL`, and then act at an [offer](../offer/use.md).
[Command line](cli.md) has the rules for files, units and exit codes.

";

#[test]
fn the_page_of_commands_is_current() {
    let mut program = Arguments::command();
    program.build();
    let (mut overview, mut sections) = (Vec::new(), String::new());
    for (heading, verbs) in groups() {
        let names = Vec::from_iter(verbs.iter().filter(|verb| !verb.is_hide_set()).map(Command::get_name));
        if names.is_empty() {
            continue;
        }
        let links = Vec::from_iter(names.iter().map(|name| format!("[`{name}`](#{})", anchor(name))));
        overview.push([heading.to_owned(), links.join(", ")]);
        sections += &format!("## {heading}\n\n");
        for verb in names.iter().map(|name| program.find_subcommand(name).unwrap()) {
            sections.extend(visible(verb).iter().map(|(words, command)| section(words, command, verb)));
        }
    }
    let text = [INTRODUCTION, &table(["task", "commands"], overview), &sections].concat();
    assert_recorded("docs/reference/commands.md", "Commands", &text);
}

#[test]
fn flags_become_code_and_signs_of_markdown_stay_text() {
    assert_eq!(markdown("With --at: [web], *.a or `--b [c]`"), r"With `--at`: \[web\], \*.a or `--b [c]`.");
}

/// `verb` is the first of the `words` of the `command`.
fn section(words: &str, command: &Command, verb: &Command) -> String {
    let level = if words.contains(' ') { "####" } else { "###" };
    let about = command.get_long_about().or(command.get_about()).expect("each command has a comment");
    let at = if lists_at(verb) { " This command takes `--at`." } else { "" };
    let usage = command.clone().render_usage();
    let about = markdown(&about.to_string());
    let (summary, rest) = about.split_at(about.find('\n').unwrap_or(about.len()));
    let mut text = format!("{level} {words}\n\n{summary}{at}{rest}\n\n```text\n{usage}\n```\n\n");
    let is_own = |arg: &&Arg| !arg.is_hide_set() && !["help", "json", "at"].contains(&arg.get_id().as_str());
    let mut arguments = Vec::from_iter(command.get_arguments().filter(is_own));
    arguments.sort_by_key(|arg| (arg.get_help_heading(), !arg.is_positional()));
    for part in arguments.chunk_by(|one, other| one.get_help_heading() == other.get_help_heading()) {
        text.extend(part[0].get_help_heading().map(|heading| format!("**{heading}**\n\n")));
        text += &table(["argument", "meaning"], part.iter().map(|arg| row(words, arg)));
    }
    text + &format!("```sh\n{}\n```\n\n", examples(words).unwrap_or_default())
}

fn row(words: &str, arg: &Arg) -> [String; 2] {
    let help = arg.get_long_help().or(arg.get_help());
    let help = help.unwrap_or_else(|| panic!("{arg} of `{words}` has no comment"));
    let mut meaning = markdown(&help.to_string()).replace("\n\n", " ");
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
        let values = Vec::from_iter(values.map(|value| match value.get_help() {
            Some(help) => format!("<br>`{}`: {}", value.get_name(), markdown(&help.to_string())),
            None => format!("<br>`{}`", value.get_name()),
        }));
        let defaults = arg.get_default_values().iter();
        meaning.extend(defaults.map(|value| format!(" The default is `{}`.", value.display())));
        meaning.extend(values.into_iter().filter(|_| !arg.is_hide_possible_values_set()));
    }
    let short = arg.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    [format!("{short}`{arg}`"), meaning]
}

/// A text of the help, with its last full stop. mdBook would turn the dashes of a bare flag into one.
fn markdown(help: &str) -> String {
    let word = |word: &str| match word.strip_prefix("--") {
        Some(name) => {
            let (name, rest) =
                name.split_at(name.find([',', '.', ':', ';', ' ', '\n']).unwrap_or(name.len()));
            format!("`--{name}`{rest}")
        }
        None => {
            word.chars().flat_map(|c| "[]*<".contains(c).then_some('\\').into_iter().chain([c])).collect()
        }
    };
    let part = |(index, part): (usize, &str)| match index % 2 {
        0 => part.split_inclusive([' ', '\n']).map(word).collect(),
        _ => format!("`{part}`"),
    };
    let text: String = help.split('`').enumerate().map(part).collect();
    if text.ends_with('.') { text } else { text + "." }
}
