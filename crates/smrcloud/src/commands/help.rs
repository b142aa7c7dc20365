//! The parts of the help that no doc comment gives: examples, the heading of dangerous flags, and tips for
//! the verbs of other tools. They also cover the commands that `smr_admin` declares.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use clap::Command;

/// For each visible command: its words in brackets, lines for a shell, and an empty line.
const EXAMPLES: &str = include_str!("help/examples.txt");

const LOSSES: &str = "Options that can lose data";

/// For each command, the ids of the flags below [`LOSSES`].
const LOSING: &[(&str, &[&str])] = &[
    (
        "up",
        &[
            "rescue",
            "trust_copies",
            "replace_program",
            "reverse_migrations",
            "accept_data_loss",
            "accept_replay",
        ],
    ),
    ("timers", &["all"]),
    ("down", &["erase", "abandon", "yes"]),
    ("dev", &["fresh"]),
    ("gateway", &["auto_compaction_retention", "auto_compaction_mode"]),
    ("consumers", &["clear", "forget"]),
    ("import", &["replace", "run_twice", "without_users"]),
    ("apply", &["reverse_migrations", "accept_data_loss"]),
    ("rollback", &["replace_program", "accept_data_loss"]),
    ("purge", &["rescued"]),
    ("restore", &["until", "take_over"]),
    ("rescue", &["yes", "without", "from_checkpoint", "accept_replay", "adopt", "stalled"]),
    ("backups", &["remove"]),
    ("serve", &["restore"]),
];

/// Verbs of other tools, and the commands that do their work here. They are no aliases, because the effects
/// differ: `up` also releases a program, and `down` deletes a state that is only in memory.
const TIPS: &[(&[&str], &str)] = &[
    (&["stop", "kill"], "`smrcloud down NAME` stops a service"),
    (&["start"], "`smrcloud up FILE` starts a service; a stopped one also takes its name"),
    (&["restart"], "`smrcloud down NAME` stops a service, and `smrcloud up NAME` starts it"),
    (&["list", "ls", "ps"], "`smrcloud status` lists the services"),
    (&["deploy", "create", "run"], "`smrcloud up FILE` deploys the service of a description"),
    (&["delete", "remove", "rm", "destroy"], "`smrcloud down NAME --erase` deletes a service with its state"),
    (&["scale", "update"], "edit the description, and type `smrcloud apply FILE`"),
];

/// Completes the help of a command of the first level.
pub(super) fn completed(verb: Command) -> Command {
    let name = verb.get_name().to_owned();
    let losing = LOSING.iter().filter(|(command, _)| *command == name).flat_map(|(_, flags)| *flags);
    let verb = losing.fold(verb, |verb, flag| verb.mut_arg(flag, |flag| flag.help_heading(LOSSES)));
    with_examples(verb, &name)
}

/// The lines for a shell that show the command with these `words`, such as `zone key`.
pub(crate) fn examples(words: &str) -> Option<&'static str> {
    static BY_WORDS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
        let section = |text: &'static str| text.trim_end().strip_prefix('[')?.split_once("]\n");
        EXAMPLES.split("\n\n").filter_map(section).collect()
    });
    BY_WORDS.get(words).copied()
}

/// The advice for a `verb` that this program lacks.
pub(super) fn tip(verb: &str) -> Option<&'static str> {
    TIPS.iter().find(|(verbs, _)| verbs.contains(&verb)).map(|(_, tip)| *tip)
}

fn with_examples(command: Command, words: &str) -> Command {
    let Some(examples) = examples(words) else { return command };
    let text = examples.lines().fold("Examples:".to_owned(), |text, line| text + "\n  " + line);
    command.after_help(text).mut_subcommands(|inner| {
        let words = format!("{words} {}", inner.get_name());
        with_examples(inner, &words)
    })
}
