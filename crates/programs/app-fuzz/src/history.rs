//! A history is all that happens to a new service. It is written as a script of `smrcloud try`.

use std::collections::BTreeMap;

use smr_exec::declared::MARK;
use smr_state::text::{Words, write_word};
use smr_trial::Caller;

/// The first directive of a script that runs with the processes and checks of the fuzzer.
pub const HEADER: &str = "!fuzz";

/// Most tokens that are taken from one reply.
const TOKENS_MAX: usize = 32;

/// Characters of a command that a message shows.
const SHOWN_CHARS_MAX: usize = 60;

/// The steps in their order.
pub type History = Vec<Step>;

/// An event of a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Commands that run side by side.
    Slot(Vec<Call>),
    /// Agreed time passes.
    PassMs(u64),
    /// See [`smr_trial::Trial::kill_after`].
    KillAfter(u32),
    /// See [`smr_trial::Trial::restart`].
    Restart,
    /// See [`smr_trial::Trial::reload`].
    Reload,
}

impl Step {
    pub(crate) fn calls(&self) -> &[Call] {
        if let Step::Slot(calls) = self { calls } else { &[] }
    }

    pub(crate) fn calls_mut(&mut self) -> &mut [Call] {
        if let Step::Slot(calls) = self { calls } else { &mut [] }
    }

    pub(crate) fn replaces_a_process(&self) -> bool {
        matches!(self, Step::KillAfter(_) | Step::Restart)
    }
}

/// A command of a client or a visitor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Call {
    pub(crate) caller: Caller,
    pub(crate) command: Vec<u8>,
    /// The [`tokens`] of its reply when it last ran. `None` if it was refused or failed.
    pub(crate) reply: Option<Vec<String>>,
    /// Whether it has changed the state then.
    pub(crate) writes: bool,
}

impl Call {
    /// A command that has not run yet.
    #[must_use]
    pub fn new(caller: impl Into<Caller>, command: Vec<u8>) -> Call {
        Call { caller: caller.into(), command, reply: None, writes: false }
    }

    pub(crate) fn verb(&self) -> String {
        let command = self.command.strip_prefix(MARK).unwrap_or(&self.command);
        String::from_utf8_lossy(command.split(u8::is_ascii_whitespace).next().unwrap_or_default()).into()
    }

    /// The words after the verb. Empty if [`command_of`] would not write the command like this.
    pub(crate) fn arguments(&self) -> Vec<Vec<u8>> {
        let mut words = Words::new(&self.command);
        let arguments: Vec<_> = std::iter::from_fn(|| Some(words.word().ok()??.bytes)).skip(1).collect();
        if command_of(&self.verb(), &arguments) == self.command { arguments } else { Vec::new() }
    }

    pub(crate) fn change_arguments(&mut self, change: impl FnOnce(&mut Vec<Vec<u8>>)) {
        let mut arguments = self.arguments();
        if !arguments.is_empty() {
            change(&mut arguments);
            self.command = command_of(&self.verb(), &arguments);
        }
    }
}

/// Quotes only the words that need it, so that a program with its own parser also meets unusual bytes.
pub(crate) fn command_of(verb: &str, arguments: &[Vec<u8>]) -> Vec<u8> {
    let mut command = Vec::from(verb);
    for word in arguments {
        command.push(b' ');
        if word.first().is_none_or(|first| *first == b'"') || word.iter().any(u8::is_ascii_whitespace) {
            write_word(&mut command, word);
        } else {
            command.extend(word);
        }
    }
    command
}

pub(crate) fn calls(history: &[Step]) -> impl DoubleEndedIterator<Item = &Call> {
    history.iter().flat_map(Step::calls)
}

/// The first words and numbers of a text or of JSON.
pub(crate) fn tokens(bytes: &[u8]) -> Vec<String> {
    let separates = |byte: &u8| byte.is_ascii_whitespace() || b"\"'`,;:=#()[]{}".contains(byte);
    let tokens = bytes.split(separates).filter(|token| !token.is_empty()).take(TOKENS_MAX);
    tokens.map(|token| String::from_utf8_lossy(token).into_owned()).collect()
}

/// The beginning of `bytes`, in one line.
pub(crate) fn shown(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let start: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    format!("`{}{}`", printable(&start), if start.len() < text.len() { "..." } else { "" })
}

pub(crate) fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.into() }).collect()
}

/// A program gives other ids when a history runs without some of its commands. This carries them over to the
/// commands that use them.
#[derive(Default)]
pub(crate) struct Renamed(BTreeMap<Vec<u8>, Vec<u8>>);

impl Renamed {
    /// Compares the replies of a step in an earlier run and in this one.
    pub(crate) fn note(&mut self, before: &Step, now: &Step) {
        for (before, now) in before.calls().iter().zip(now.calls()) {
            let Some((old, new)) = before.reply.as_ref().zip(now.reply.as_ref()) else { continue };
            let is_id = |(old, new): &(&String, &String)| {
                old != new && (old.len() == new.len() || old.contains(char::is_numeric))
            };
            let changed = old.iter().zip(new).filter(|_| old.len() == new.len()).filter(is_id);
            self.0.extend(changed.map(|(old, new)| (old.clone().into(), new.clone().into())));
        }
    }

    pub(crate) fn apply(&self, step: &Step) -> Step {
        let mut step = step.clone();
        let rename = |word: &mut Vec<u8>| *word = self.0.get(word).unwrap_or(word).clone();
        for call in step.calls_mut().iter_mut().filter(|_| !self.0.is_empty()) {
            call.change_arguments(|words| words.iter_mut().for_each(rename));
        }
        step
    }
}

pub(crate) fn script(history: &[Step]) -> String {
    let (mut lines, mut caller) = (vec![HEADER.to_owned()], &Caller::Client(0));
    for step in history {
        match step {
            Step::PassMs(time_ms) => lines.push(format!("!pass {time_ms}ms")),
            Step::KillAfter(steps) => lines.push(format!("!kill {steps}")),
            Step::Restart => lines.push("!restart".to_owned()),
            Step::Reload => lines.push("!reload".to_owned()),
            Step::Slot(calls) => {
                for (number, call) in (1..).zip(calls) {
                    if std::mem::replace(&mut caller, &call.caller) != &call.caller {
                        lines.push(caller.to_string());
                    }
                    lines.push(match (line_of(&call.command), number < calls.len()) {
                        (Some(line), false) => line.to_owned(),
                        (Some(line), true) => format!("& {line}"),
                        (None, false) => format!("!hex {}", hex::encode(&call.command)),
                        (None, true) => format!("!beside {}", hex::encode(&call.command)),
                    });
                }
            }
        }
    }
    lines.join("\n") + "\n"
}

/// `None` if a script would read the text as something else.
fn line_of(command: &[u8]) -> Option<&str> {
    let text = str::from_utf8(command).ok()?;
    let is_plain = text.starts_with(char::is_alphanumeric) && !text.contains(char::is_control);
    (is_plain && text.trim() == text).then_some(text)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn slot(command: &str, reply: &str) -> Step {
        Step::Slot(vec![Call { reply: Some(tokens(reply.as_bytes())), ..Call::new(0, command.into()) }])
    }

    #[test]
    fn a_script_has_each_client_and_writes_unusual_commands_as_bytes() {
        let calls =
            vec![Call::new(0, b"a\n".into()), Call::new(2, b"put a".into()), Call::new(2, b"#".into())];
        assert_eq!(
            script(&[Step::Slot(calls), Step::Restart]),
            "!fuzz\n!beside 610a\n!as 2\n& put a\n!hex 23\n!restart\n"
        );
    }

    #[test]
    fn a_changed_id_reaches_the_commands_that_use_it() {
        let mut renamed = Renamed::default();
        renamed.note(&slot("hold a", r#"{"id":"h-17"}"#), &slot("hold a", r#"{"id":"h-1"}"#));
        assert_eq!(renamed.apply(&slot("book h-17 \"a b\"", "")), slot("book h-1 \"a b\"", ""));
    }
}
