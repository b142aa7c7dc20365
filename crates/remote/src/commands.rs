//! Finds the handler of a command. The host does this, so that all languages accept and refuse alike.
//!
//! The texts of refusals are replies. Replicas with other texts would disagree.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use smr_app::text::Words;
use smr_proto::v1::Command;
use smr_proto::v1::start::Handler;

/// The commands that an application has declared.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Commands {
    verbs: BTreeMap<Vec<u8>, Verb>,
    others: Others,
}

/// What becomes of a command without a declared verb.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Others {
    Refused,
    Passed,
}

/// A command that the application takes.
#[derive(PartialEq, Debug)]
pub(crate) struct Call {
    pub(crate) handler: Handler,
    pub(crate) arguments: Vec<String>,
    pub(crate) reads_only: bool,
    pub(crate) frees_space: bool,
}

impl Commands {
    pub(crate) fn new(declared: &[Command], others: Others) -> Result<Commands, String> {
        let mut verbs = BTreeMap::new();
        for (index, &Command { ref usage, reads_only, frees_space, .. }) in (0..).zip(declared) {
            let words: Vec<&str> = usage.split_whitespace().collect();
            let (verb, parameters) = words.split_first().ok_or("a command has no verb")?;
            let arguments = counts(parameters).ok_or_else(|| {
                format!("in `{usage}`, optional arguments must come last, and only the last may repeat")
            })?;
            let known = Verb { index, usage: words.join(" "), arguments, reads_only, frees_space };
            if verbs.insert(verb.as_bytes().to_vec(), known).is_some() {
                return Err(format!("two commands have the verb `{verb}`"));
            }
        }
        Ok(Commands { verbs, others })
    }

    /// The call that `command` means, or the reason for which it is refused.
    pub(crate) fn call(&self, command: &[u8]) -> Result<Call, String> {
        let mut words = Words::new(command);
        let Some(verb) = words.word().ok().flatten().and_then(|word| self.verbs.get(&word.bytes)) else {
            return self.other(command);
        };
        let mut arguments = Vec::new();
        while let Some(word) = words.word().map_err(|error| error.to_string())? {
            arguments.push(String::from_utf8(word.bytes).map_err(|_| "an argument is not UTF-8")?);
        }
        if !verb.arguments.contains(&arguments.len()) {
            return Err(format!("say `{}`", verb.usage));
        }
        let &Verb { index, reads_only, frees_space, .. } = verb;
        Ok(Call { handler: Handler::Command(index), arguments, reads_only, frees_space })
    }

    fn other(&self, command: &[u8]) -> Result<Call, String> {
        if self.others == Others::Refused {
            let usages: Vec<&str> = self.verbs.values().map(|verb| verb.usage.as_str()).collect();
            return Err(format!("unknown command; there are: {}", usages.join(", ")));
        }
        let handler = Handler::Raw(command.to_vec());
        Ok(Call { handler, arguments: Vec::new(), reads_only: false, frees_space: false })
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Verb {
    index: u32,
    usage: String,
    arguments: RangeInclusive<usize>,
    reads_only: bool,
    frees_space: bool,
}

/// How many arguments these parameters take. `None` if an argument could belong to two of them.
fn counts(parameters: &[&str]) -> Option<RangeInclusive<usize>> {
    let is_optional = |parameter: &&str| parameter.starts_with('[');
    let repeats = |parameter: &&str| parameter.trim_end_matches(']').ends_with("...");
    let least = parameters.iter().position(is_optional).unwrap_or(parameters.len());
    let most = match parameters.iter().position(repeats) {
        None => parameters.len(),
        Some(index) => (index + 1 == parameters.len()).then_some(usize::MAX)?,
    };
    parameters[least..].iter().all(is_optional).then_some(least..=most)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(usages: &[&str]) -> Result<Commands, String> {
        let command = |usage: &&str| Command { usage: (*usage).to_owned(), ..Command::default() };
        Commands::new(&usages.iter().map(command).collect::<Vec<_>>(), Others::Refused)
    }

    #[test]
    fn a_usage_decides_how_many_arguments_a_command_takes() {
        let commands = commands(&["tag SLOT WORD...", "list [DOCTOR]"]).unwrap();
        let call = |text: &str| commands.call(text.as_bytes()).map(|call| call.arguments.join("|"));
        assert_eq!(call(r#"tag "mon 9" a b"#).unwrap(), "mon 9|a|b");
        assert_eq!(call("list").unwrap(), "");
        assert_eq!(call("tag mon").unwrap_err(), "say `tag SLOT WORD...`");
        assert_eq!(call("list a b").unwrap_err(), "say `list [DOCTOR]`");
        assert_eq!(call(r#"list "\xff""#).unwrap_err(), "an argument is not UTF-8");
        assert_eq!(call("").unwrap_err(), "unknown command; there are: list [DOCTOR], tag SLOT WORD...");
    }

    #[test]
    fn ambiguous_usages_are_refused() {
        for usages in [&["a [B] C"][..], &["a B... C"], &[" "], &["a", "a B"]] {
            assert!(commands(usages).is_err(), "{usages:?}");
        }
    }
}
