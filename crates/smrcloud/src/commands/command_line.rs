//! The command line as a whole: its help, and mistakes in it.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser};

use super::Verb;
use crate::arguments::NAME;
use crate::output::{self, Code, Output, Trouble};

/// Replicated services that answer correctly while machines crash, corrupt data or are taken over.
#[derive(Parser)]
#[command(name = NAME, version, arg_required_else_help = true)]
pub(crate) struct Arguments {
    /// Print JSON, for programs.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Act at this offer, after `smrcloud login`.
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) at: Option<String>,
    #[command(subcommand)]
    pub(crate) verb: Verb,
    /// The argument `service` of the verb, if it has one.
    #[arg(skip)]
    pub(crate) service: Option<String>,
}

impl Arguments {
    /// The first of the `words` is the program. A request for help is an error, too.
    pub(crate) fn read(words: &[OsString]) -> Result<Arguments, clap::Error> {
        let command = Arguments::command();
        let help = help_template(&command);
        let mut matches = command.help_template(help).try_get_matches_from(words)?;
        let mut levels = std::iter::successors(Some(&matches), |outer| Some(outer.subcommand()?.1));
        let service = levels.find_map(|level| level.try_get_one::<String>("service").ok()?).cloned();
        Ok(Arguments { service, ..Arguments::from_arg_matches_mut(&mut matches)? })
    }
}

/// Prints the requested help, or the mistake in the `words`.
pub(crate) fn show(error: clap::Error, words: &[OsString]) -> ExitCode {
    if !error.use_stderr() {
        return match output::print(&output::fitted(&error.to_string())) {
            Ok(()) => ExitCode::SUCCESS,
            Err(unwritten) => Output { json: false }.trouble(&unwritten.into()),
        };
    }
    if asks_for_json(words) {
        return Output { json: true }.trouble(&mistake(error));
    }
    let text = error.to_string();
    match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => output::to_stderr(&output::fitted(&text)),
        _ => output::complain(text.trim_end()),
    }
    ExitCode::from(Code::Arguments as u8)
}

/// The help of the program. `clap` has only one heading for all commands.
fn help_template(command: &Command) -> String {
    let visible = || command.get_subcommands().filter(|verb| !verb.is_hide_set());
    let width = visible().map(|verb| verb.get_name().len()).max().unwrap_or_default();
    let line = |variant: &&str| {
        let verb = visible().find(|verb| verb.get_name().replace('-', "").eq_ignore_ascii_case(variant))?;
        Some(format!("  {:width$}  {}\n", verb.get_name(), verb.get_about()?))
    };
    let group = |(heading, variants): &(&str, &[&str])| {
        let lines: String = variants.iter().filter_map(line).collect();
        (!lines.is_empty()).then(|| format!("{heading}:\n{lines}\n"))
    };
    let groups: String = Verb::GROUPS.iter().filter_map(group).collect();
    format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}\n\n\
         `{NAME} help COMMAND` explains a command and its flags."
    )
}

/// Whether `--json` is a flag among `words` that `clap` has refused. After `--` it is none, and neither in
/// the command line of an application.
fn asks_for_json(words: &[OsString]) -> bool {
    let program = Arguments::command();
    let (mut command, mut is_value) = (&program, false);
    for word in words.iter().skip(1).map(|word| word.to_string_lossy()) {
        let was_value = std::mem::take(&mut is_value);
        match &*word {
            "--" => break,
            flag if flag == "--json" || flag.starts_with("--json=") => return true,
            flag if flag.starts_with('-') => {
                let is_named = |arg: &&Arg| arg.get_long().is_some_and(|long| Some(long) == flag.get(2..));
                let named = command.get_arguments().chain(program.get_arguments()).find(is_named);
                is_value = named.is_some_and(|arg| arg.get_action().takes_values());
            }
            _ if was_value => {}
            _ if command.get_arguments().any(Arg::is_trailing_var_arg_set) => break,
            verb => command = command.find_subcommand(verb).unwrap_or(command),
        }
    }
    false
}

/// An error of `clap` in the shape of all others. Its first paragraph is the mistake, and the rest is advice.
fn mistake(mut error: clap::Error) -> Trouble {
    // This list has the hidden commands, too.
    error.remove(ContextKind::ValidSubcommand);
    let text = error.to_string();
    let (what, help) = match text.strip_prefix("error: ") {
        Some(text) => text.split_once("\n\n").unwrap_or((text, "")),
        None => ("a command is missing", &*text),
    };
    let joined = |text: &str, by| {
        text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(by)
    };
    Trouble::new(joined(what, " ")).help(joined(help, "\n")).code(Code::Arguments)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use smr_plan::words::WIDTH;

    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        [NAME].into_iter().chain(line.split_whitespace()).map(OsString::from).collect()
    }

    fn refusal(line: &str) -> clap::Error {
        Arguments::read(&words(line)).err().unwrap_or_else(|| panic!("`{line}` is accepted"))
    }

    #[test]
    fn the_help_has_every_visible_command_in_one_group_and_on_one_line() {
        let help = refusal("--help").to_string();
        let groups = &help[help.find("Run a service:").unwrap()..help.find("Options:").unwrap()];
        let listed = groups.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let listed: Vec<&str> = listed.collect();
        let command = Arguments::command();
        let visible = command.get_subcommands().filter(|verb| !verb.is_hide_set()).map(Command::get_name);
        assert_eq!(listed, visible.collect::<Vec<_>>());
        assert_eq!(listed[..3], ["up", "call", "status"]);
        assert!(!groups.contains("Internal"), "{groups}");
        assert_eq!(groups.lines().find(|line| line.chars().count() > WIDTH), None);
    }

    #[test]
    fn the_help_of_every_command_fits_into_80_columns() {
        let program = Arguments::command();
        let mut commands = vec![(String::new(), &program)];
        while let Some((line, command)) = commands.pop() {
            commands
                .extend(command.get_subcommands().map(|verb| (format!("{line} {}", verb.get_name()), verb)));
            let help = output::fitted(&refusal(&format!("help {line}")).to_string());
            assert_eq!(help.lines().find(|line| line.chars().count() > WIDTH), None, "{line}");
        }
    }

    #[test]
    fn json_is_asked_for_anywhere_but_after_two_dashes_and_in_the_command_of_an_application() {
        for (line, expected) in [
            ("--json", true),
            ("--json nope", true),
            ("nope --json", true),
            ("zone --json grant", true),
            ("call kv --timeout x get k --json", true),
            ("call kv --timeout --json get k", true),
            ("call try --nope get --json", true),
            ("status --json=true", true),
            ("try --script a.txt --json", true),
            ("try --nope --json python3 a.py", true),
            ("nope", false),
            ("call kv --nope -- put k --json", false),
            ("try --nope python3 a.py --json", false),
            ("try --script a.txt --tcp --tcp python3 --json", false),
        ] {
            assert!(refusal(line).use_stderr(), "{line}");
            assert_eq!(asks_for_json(&words(line)), expected, "{line}");
        }
    }

    #[test]
    fn a_mistake_has_its_cause_in_one_line_and_its_advice_as_help() {
        for (line, error, help) in [
            ("stauts", "unrecognized subcommand 'stauts'", "'status'"),
            ("down", "the following required arguments were not provided: <SERVICE>", "Usage:"),
            ("--json", "'smrcloud' requires a subcommand but one was not provided", "--help"),
            ("zone", "a command is missing", "grant"),
        ] {
            let trouble = mistake(refusal(line));
            let text = trouble.to_string();
            let advice = text.strip_prefix(&format!("error: {error}\n help: "));
            assert!(advice.is_some_and(|advice| advice.contains(help)), "{text}");
            assert_eq!(trouble.exit_code(), Code::Arguments);
        }
    }

    #[test]
    fn a_flag_takes_units_and_a_bare_number_keeps_the_unit_of_the_flag() {
        let value = |line: &str, id: &str| {
            let mut matches = Arguments::command().try_get_matches_from(words(line)).expect(line);
            while let Some((_, inner)) = matches.remove_subcommand() {
                matches = inner;
            }
            let duration = matches.try_get_one::<Duration>(id).map(|found| found.unwrap().as_millis());
            let bytes = || matches.try_get_one::<usize>(id).map(|found| *found.unwrap() as u128);
            duration.or_else(|_| bytes()).unwrap_or_else(|_| (*matches.get_one::<u64>(id).unwrap()).into())
        };
        let grant = format!("zone grant kv a {} f", smr_crypto::IdentityKey::from_seed(&[1; 32]).public());
        for (command, flag, id, bare, with_unit, expected) in [
            ("call kv get k", "--timeout", "timeout", "90", "1m30s", 90_000),
            ("bench kv --workload a", "--seconds", "seconds", "120", "2m", 120_000),
            ("gateway kv", "--keys-for", "keys_for", "604800", "7d", 604_800_000),
            ("gateway kv", "--keys-mib", "keys_bytes", "1024", "1G", 1 << 30),
            (&grant, "--days", "valid_ms", "2", "48h", 172_800_000),
        ] {
            for text in [bare, with_unit] {
                assert_eq!(value(&format!("{command} {flag} {text}"), id), expected, "{flag} {text}");
            }
            for wrong in ["0", "-1s", "1,5", "99999999"] {
                let error = refusal(&format!("{command} {flag} {wrong}")).to_string();
                assert!(error.contains(flag) && error.contains("for example"), "{error}");
            }
        }
    }
}
