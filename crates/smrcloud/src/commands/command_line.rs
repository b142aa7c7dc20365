//! The command line as a whole: its help, and mistakes in it.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, FromArgMatches, Subcommand};
use smr_admin::AnyRequest;
use smr_node::store::paging::{self, Share};
use smr_records::service::Home;
use smr_text::layout::fitted;

use super::{Verb, help, listed};
use crate::administration::{Administration, Local, not_offered};
use crate::arguments::NAME;
use crate::environment::{self, Unset};
use crate::offer::Offer;
use crate::output::{self, Code, Output, Trouble};

pub(crate) struct Arguments {
    pub(crate) output: Output,
    at: Option<String>,
    takes_at: bool,
    action: Action,
    /// The argument `service` of the verb, if it has one.
    service: Option<String>,
}

enum Action {
    Verb(Box<Verb>),
    Request(Box<dyn AnyRequest>),
}

impl Arguments {
    /// The first of the `words` is the program. A request for help is an error, too.
    pub(crate) fn read(words: &[OsString]) -> Result<Arguments, clap::Error> {
        let mut program = Arguments::command();
        let matches =
            program.try_get_matches_from_mut(words).map_err(|error| with_tip(error, &program, words))?;
        let mut levels = std::iter::successors(Some(&matches), |outer| Some(outer.subcommand()?.1));
        let service = levels.find_map(|level| level.try_get_one::<String>("service").ok()?).cloned();
        let (name, own) = matches.subcommand().expect("it is required");
        let action = match listed::all().iter().find(|listed| listed.command.get_name() == name) {
            Some(listed) => Action::Request((listed.read)(own)?),
            None => Action::Verb(Box::new(Verb::from_arg_matches(&matches)?)),
        };
        let takes_at = program.find_subcommand(name).is_some_and(lists_at);
        let output = Output { json: matches.get_flag("json") };
        Ok(Arguments { output, at: matches.get_one("at").cloned(), takes_at, action, service })
    }

    pub(crate) fn command() -> Command {
        let json = Arg::new("json").long("json").global(true).action(ArgAction::SetTrue);
        let groups = groups();
        Command::new(NAME)
            .about("Replicated services that answer correctly while machines crash, corrupt data or are taken over")
            .version(env!("CARGO_PKG_VERSION"))
            .subcommand_required(true)
            .arg_required_else_help(true)
            .args([json.help("Print JSON, for programs"), at()])
            .help_template(help_template(&groups))
            .subcommands(groups.into_iter().flat_map(|(_, verbs)| verbs))
    }

    pub(crate) fn run(self) -> Result<ExitCode, Trouble> {
        let administration: &dyn Administration = match &self.at {
            Some(url) if self.takes_at => &Offer::at(Some(url))?,
            Some(_) if matches!(self.verb(), Some(Verb::Drain(_))) => {
                return Err(
                    not_offered("this command").help("the provider types `smrcloud places --drain PLACE`")
                );
            }
            Some(_) => return Err(not_offered("this command")),
            None => self.prepare().map(|()| &Local)?,
        };
        match self.action {
            Action::Verb(verb) => verb.run(administration, self.output),
            Action::Request(request) => {
                administration.run(&self.service.expect("it is required"), &*request, self.output)
            }
        }
    }

    /// Makes this process, and those that it starts, independent of the caller's shell.
    fn prepare(&self) -> Result<(), Trouble> {
        let unset =
            if matches!(self.verb(), Some(Verb::Supervise(_))) { Unset::Kept } else { Unset::Removed };
        self.service.as_ref().map_or(Ok(()), |service| environment::enter(service, unset))?;
        // A background process would keep a lock or a pipe of the caller open for ever. The arguments of the
        // application in `try` may name such files.
        if !matches!(self.verb(), Some(Verb::Try(_) | Verb::TrialReplica(_))) {
            close_fds::set_fds_cloexec(crate::FIRST_OTHER_FILE, &[]);
        }
        // A backup may be larger than the memory. These verbs spill into the directory of their replica.
        if !matches!(self.verb(), Some(Verb::Replica(_) | Verb::Rehearse(_) | Verb::Replay(_)))
            && let Ok(home) = Home::from_env()
        {
            paging::install(home.path(), Share::Main, paging::exit_on_loss());
        }
        Ok(())
    }

    fn verb(&self) -> Option<&Verb> {
        if let Action::Verb(verb) = &self.action { Some(verb) } else { None }
    }
}

fn at() -> Arg {
    let at = Arg::new("at").long("at").global(true).value_name("URL");
    // It would otherwise stand below the last heading of its command.
    at.help("Act at this offer, after `smrcloud login`").help_heading(None::<&str>)
}

pub(crate) fn lists_at(verb: &Command) -> bool {
    verb.get_arguments().any(|arg| arg.get_id() == "at" && !arg.is_hide_set())
}

/// Each heading of the help, with its commands. `--at` may precede any command, so all have to parse it.
pub(crate) fn groups() -> Vec<(&'static str, Vec<Command>)> {
    let (verbs, listed) = (Verb::augment_subcommands(Command::new(NAME)), listed::all());
    let mut verbs = verbs.get_subcommands().cloned();
    let group = |&(heading, take_at): &(&'static str, &[bool])| {
        let own = take_at.iter().zip(&mut verbs).map(|(takes_at, verb)| verb.arg(at().hide(!takes_at)));
        let listed = listed.iter().filter(|it| it.heading == heading).map(|it| it.command.clone().arg(at()));
        (heading, own.chain(listed).map(help::completed).collect())
    };
    Verb::GROUPS.iter().map(group).collect()
}

/// Answers the verb of another tool with the right command, in place of those that are spelled like it.
fn with_tip(mut error: clap::Error, program: &Command, words: &[OsString]) -> clap::Error {
    let Some(ContextValue::String(verb)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let mut before = words.iter().skip(1).take_while(|word| **word != **verb);
    let is_inner = before.any(|word| word != "help" && program.find_subcommand(word).is_some());
    if let Some(tip) = help::tip(verb).filter(|_| !is_inner) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Prints the requested help, or the mistake in the `words`.
pub(crate) fn show(error: clap::Error, words: &[OsString]) -> ExitCode {
    if !error.use_stderr() {
        return match output::print(&fitted(&error.to_string())) {
            Ok(()) => ExitCode::SUCCESS,
            Err(unwritten) => Output { json: false }.trouble(&unwritten.into()),
        };
    }
    if asks_for_json(words) {
        return Output { json: true }.trouble(&mistake(error));
    }
    let text = error.to_string();
    match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => output::to_stderr(&fitted(&text)),
        _ => output::complain(text.trim_end()),
    }
    ExitCode::from(Code::Arguments as u8)
}

/// The help of the program. `clap` has only one heading for all commands.
fn help_template(groups: &[(&str, Vec<Command>)]) -> String {
    let is_visible = |verb: &&Command| !verb.is_hide_set();
    let visible = groups.iter().flat_map(|(_, verbs)| verbs).filter(is_visible);
    let width = visible.map(|verb| verb.get_name().len()).max().unwrap_or_default();
    let line = |verb: &Command| Some(format!("  {:width$}  {}\n", verb.get_name(), verb.get_about()?));
    let group = |(heading, verbs): &(&str, Vec<Command>)| {
        let lines: String = verbs.iter().filter(is_visible).filter_map(line).collect();
        (!lines.is_empty()).then(|| format!("{heading}:\n{lines}\n"))
    };
    let groups: String = groups.iter().filter_map(group).collect();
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

    use smr_text::words::WIDTH;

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
            let short = (!command.is_disable_help_flag_set()).then(|| format!("{line} -h"));
            for asked in short.into_iter().chain([format!("help {line}")]) {
                let help = fitted(&refusal(&asked).to_string());
                assert_eq!(help.lines().find(|line| line.chars().count() > WIDTH), None, "{asked}");
            }
        }
    }

    #[test]
    fn flags_that_can_lose_data_stand_below_their_own_heading_and_examples_come_last() {
        for (verb, usual, losing) in [
            ("up", "--detach", "--trust-copies"),
            ("down", "--keep-backup", "--erase"),
            ("import", "--at", "--replace"),
            ("purge", "--json", "--rescued"),
        ] {
            for asked in ["-h", "--help"] {
                let help = refusal(&format!("{verb} {asked}")).to_string();
                let has = |heading: &str, flag: &str| {
                    let below = help.split_once(&format!("\n{heading}:\n")).expect(heading).1.lines();
                    let mut section = below.take_while(|line| line.is_empty() || line.starts_with(' '));
                    section.any(|line| line.trim_start().starts_with(flag))
                };
                assert!(has("Options", usual) && !has("Options", losing), "{help}");
                assert!(has("Options that can lose data", losing), "{help}");
                assert!(has("Examples", &format!("smrcloud {verb}")), "{help}");
            }
        }
    }

    #[test]
    fn the_verb_of_another_tool_is_a_mistake_that_names_the_right_command() {
        for (line, right) in [
            ("stop kv", "down NAME"),
            ("--json stop kv", "down NAME"),
            ("help stop", "down NAME"),
            ("start kv --json", "up FILE"),
            ("restart kv", "up NAME"),
            ("list", "status"),
            ("--at u ps", "status"),
            ("deploy kv.toml", "up FILE"),
            ("rm kv", "down NAME --erase"),
            ("scale kv 5", "apply FILE"),
        ] {
            let (text, right) = (refusal(line).to_string(), format!("`smrcloud {right}`"));
            assert!(text.contains(&right) && !text.contains("similar"), "{text}");
            assert_eq!(text.lines().find(|line| line.chars().count() > WIDTH), None);
            let trouble = mistake(refusal(line));
            assert!(trouble.json()["help"].as_str().unwrap().contains(&right), "{trouble}");
            assert_eq!(trouble.exit_code(), Code::Arguments);
        }
        assert!(!refusal("tokens list").to_string().contains("smrcloud status"));
    }

    #[test]
    fn each_command_for_a_service_lists_at_unless_it_needs_the_machines_or_the_key() {
        let program = Arguments::command();
        assert!(listed::all().iter().all(|it| program.find_subcommand(it.command.get_name()).is_some()));
        let mut local = Vec::new();
        for verb in program.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            let help = refusal(&format!("help {}", verb.get_name())).to_string();
            assert_eq!(help.contains("--at <URL>"), lists_at(verb), "{help}");
            let mut arguments = verb.get_subcommands().chain([verb]).flat_map(Command::get_arguments);
            if !lists_at(verb) && arguments.any(|arg| arg.get_id() == "service") {
                local.push(verb.get_name());
            }
        }
        assert_eq!(local, ["drain", "administrator", "archive", "service", "supervise", "zone"]);
    }

    #[test]
    fn at_stands_before_or_after_a_command() {
        for (line, takes_at) in [
            ("--at u status", true),
            ("pause kv put --at u", true),
            ("tokens revoke 1 --at u", true),
            ("--at u zone key", false),
            ("zone key --at u", false),
        ] {
            let read = Arguments::read(&words(line)).expect(line);
            assert_eq!((read.at.as_deref(), read.takes_at), (Some("u"), takes_at), "{line}");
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
