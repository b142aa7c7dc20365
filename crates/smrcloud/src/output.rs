//! Output of commands: text for people, JSON for programs, exit codes for scripts.

use std::borrow::Cow;
use std::fmt;
use std::io::{ErrorKind, IsTerminal, Write, stderr, stdin, stdout};
use std::ops::ControlFlow;
use std::process::ExitCode;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;
use smr_text::layout::fitted;
use smr_text::problem::{Problem, Problems};
use smr_text::untrusted::for_terminal;

/// The form of a command's output.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    pub(crate) json: bool,
}

impl Output {
    /// Prints the result of a command: one JSON document, or the output of `text`.
    pub(crate) fn result<T: Serialize>(
        self,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result<(), Unwritten> {
        print(&if self.json {
            serde_json::to_string_pretty(value).expect("results are plain data")
        } else {
            text(value)
        })
    }

    /// As [`Output::result`], on this channel. On standard error, JSON is one line like all others there.
    pub(crate) fn result_on<T: Serialize>(
        self,
        channel: Channel,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result<(), Unwritten> {
        match channel {
            Channel::Stdout => return self.result(value, text),
            Channel::Stderr => to_stderr(&self.line(value, text)),
        }
        Ok(())
    }

    /// Prints one of several results of a long-running command: one line of JSON, or the output of `text`.
    pub(crate) fn event<T: Serialize>(
        self,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result<(), Unwritten> {
        print(&self.line(value, text))
    }

    fn line<T: Serialize>(self, value: &T, text: impl FnOnce(&T) -> String) -> String {
        if self.json { serde_json::to_string(value).expect("results are plain data") } else { text(value) }
    }

    /// Shows progress to people. Programs only get the result.
    pub(crate) fn progress(self, text: &str) -> Result<(), Unwritten> {
        if self.json { Ok(()) } else { print(text) }
    }

    /// Adds a remark for people on standard error. Programs find the same facts in the result.
    pub(crate) fn note(self, text: &str) {
        if !self.json {
            to_stderr(text);
        }
    }

    /// Warns of unintended consequences before they occur. Programs get the warning as JSON on standard
    /// error.
    pub(crate) fn warning(self, text: &str) {
        let text = match self.json {
            true => serde_json::json!(Warning { warning: text }).to_string(),
            false => fitted(&format!("warning: {text}")),
        };
        to_stderr(&text);
    }

    /// A progress bar in this template, which only people at a terminal see.
    pub(crate) fn bar(self, length: Option<u64>, template: &str) -> ProgressBar {
        let is_shown = !self.json && stderr().is_terminal();
        let target = if is_shown { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let style = ProgressStyle::with_template(template).expect("a valid template");
        ProgressBar::with_draw_target(length, target).with_style(style)
    }

    /// Whether a person can answer questions.
    pub(crate) fn is_interactive(self) -> bool {
        !self.json && stdin().is_terminal() && stdout().is_terminal() && stderr().is_terminal()
    }

    /// Prints an error and returns its exit code.
    pub(crate) fn trouble(self, trouble: &Trouble) -> ExitCode {
        if self.json {
            to_stderr(&trouble.json().to_string());
        } else {
            complain(&trouble.to_string());
        }
        ExitCode::from(trouble.code as u8)
    }
}

/// Where the result of a command goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Channel {
    Stdout,
    /// Standard output carries a file.
    Stderr,
}

/// Prints a text and a newline to standard output.
pub(crate) fn print(text: &str) -> Result<(), Unwritten> {
    Unwritten::unless(write(stdout(), text, "\n"))
}

/// As [`print()`], for a command that keeps printing. Breaks if the reader has closed the pipe.
pub(crate) fn stream(text: &str) -> Result<ControlFlow<()>, Unwritten> {
    match write(stdout(), text, "\n") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
        written => Unwritten::unless(written).map(ControlFlow::Continue),
    }
}

/// Prints a text to standard error. An error is ignored, since the exit code still shows the result.
pub(crate) fn to_stderr(text: &str) {
    let _ = write(stderr(), text, "\n");
}

/// Prints the text of an error. Files, and programs that search for words, get long sentences in one line.
pub(crate) fn complain(text: &str) {
    if stderr().is_terminal() { to_stderr(&fitted(text)) } else { to_stderr(text) }
}

/// Prints a question to standard error. Returns the line that the user types after it.
pub(crate) fn ask(question: &str) -> std::io::Result<String> {
    write(stderr(), question, " ")?;
    let mut answer = String::new();
    stdin().read_line(&mut answer).map(|_| answer)
}

/// All output passes through here, because it may contain untrusted text. Pipes and files get the bytes as
/// they are.
fn write(mut to: impl Write + IsTerminal, text: &str, end: &str) -> std::io::Result<()> {
    let text = if to.is_terminal() { for_terminal(text) } else { Cow::Borrowed(text) };
    write!(to, "{text}{end}").and_then(|()| to.flush())
}

/// An error of writing to standard output, for example on a full disk.
#[derive(Debug)]
pub(crate) struct Unwritten(std::io::Error);

impl Unwritten {
    /// A closed pipe is not an error, because the reader closed it on purpose.
    pub(crate) fn unless(written: std::io::Result<()>) -> Result<(), Unwritten> {
        match written {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(Unwritten(error)),
            _ => Ok(()),
        }
    }

    /// The error of a command that has changed something. `done` describes the change, since the output is
    /// lost.
    pub(crate) fn but(self, done: impl fmt::Display) -> Trouble {
        Trouble::from(self).code(Code::Unwritten).help(done)
    }
}

/// The error of a command that has changed nothing.
impl From<Unwritten> for Trouble {
    fn from(Unwritten(error): Unwritten) -> Trouble {
        Trouble::new(format!("cannot write to standard output: {error}"))
    }
}

/// Output of a supervisor. It continues after a failed write, because the replicas end with it, and reports
/// the error at the end.
#[derive(Debug)]
pub(crate) struct Log {
    output: Output,
    /// The last progress.
    said: String,
    lost: Option<Unwritten>,
}

impl Log {
    pub(crate) fn new(output: Output) -> Log {
        Log { output, said: String::new(), lost: None }
    }

    /// As [`Output::progress`].
    pub(crate) fn progress(&mut self, text: &str) {
        self.keep(self.output.progress(text));
    }

    /// As [`Output::progress`], wrapped, and only if it is news.
    pub(crate) fn news(&mut self, text: &str) {
        let text = fitted(text);
        if text != self.said {
            self.progress(&text);
            self.said = text;
        }
    }

    /// As [`Output::event`].
    pub(crate) fn event<T: Serialize>(&mut self, value: &T, text: impl FnOnce(&T) -> String) {
        self.keep(self.output.event(value, text));
    }

    /// Returns the first error of all writes.
    pub(crate) fn finish(self) -> Result<(), Unwritten> {
        self.lost.map_or(Ok(()), Err)
    }

    fn keep(&mut self, written: Result<(), Unwritten>) {
        self.lost = self.lost.take().or(written.err());
    }
}

/// Exit codes, equal for all commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Code {
    /// Not done, or refused.
    Failed = 1,
    /// Wrong arguments.
    Arguments = 2,
    /// The outcome is unknown.
    Unknown = 3,
    /// Done, but the output could not be written.
    Unwritten = 5,
    /// A violation of a guarantee, such as an answer that does not verify.
    Wrong = 4,
}

/// An error with advice.
#[derive(Clone, Debug)]
pub(crate) struct Trouble {
    what: String,
    help: Option<String>,
    code: Code,
    /// The kind of error, for programs.
    reason: Option<&'static str>,
    /// Errors in a file. `what` contains them as text.
    mistakes: Option<Problems>,
    /// Further fields for programs, from an offer.
    details: Option<Box<serde_json::Value>>,
}

impl Trouble {
    pub(crate) fn new(what: impl fmt::Display) -> Trouble {
        Trouble {
            what: what.to_string(),
            help: None,
            code: Code::Failed,
            reason: None,
            mistakes: None,
            details: None,
        }
    }

    pub(crate) fn in_file(mistakes: Problems) -> Trouble {
        let what = mistakes.to_string();
        // The text of these errors has this prefix already.
        let what = what.strip_prefix("error: ").map_or(what.clone(), str::to_owned);
        Trouble { mistakes: Some(mistakes), ..Trouble::new(what) }
    }

    #[must_use]
    pub(crate) fn help(self, help: impl fmt::Display) -> Trouble {
        Trouble { help: Some(help.to_string()), ..self }
    }

    #[must_use]
    pub(crate) fn code(self, code: Code) -> Trouble {
        Trouble { code, ..self }
    }

    /// Names the kind of error for programs.
    #[must_use]
    pub(crate) fn reason(self, reason: &'static str) -> Trouble {
        Trouble { reason: Some(reason), ..self }
    }

    /// Adds the fields of an object to the error for programs.
    #[must_use]
    pub(crate) fn details(self, details: serde_json::Value) -> Trouble {
        Trouble { details: Some(Box::new(details)), ..self }
    }

    pub(crate) fn what(&self) -> &str {
        &self.what
    }

    pub(crate) fn exit_code(&self) -> Code {
        self.code
    }
}

impl Trouble {
    /// The error for programs. For errors in a file, it contains positions instead of excerpts.
    pub(crate) fn json(&self) -> serde_json::Value {
        let (error, help) = (self.what.as_str(), self.help.as_deref());
        let plain = ErrorLine { error, help, reason: None, problems: None, further: None };
        let Some(Problems { problems, further, .. }) = &self.mistakes else {
            let mut json = self.details.as_deref().cloned().unwrap_or_default();
            let own = serde_json::json!(ErrorLine { reason: self.reason, ..plain });
            own.as_object().into_iter().flatten().for_each(|(name, value)| json[name] = value.clone());
            return json;
        };
        let messages: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
        serde_json::json!(ErrorLine {
            error: &messages.join("; "),
            problems: Some(problems.iter().map(Mistake::of).collect()),
            further: Some(*further),
            ..plain
        })
    }
}

#[derive(Serialize)]
struct Warning<'a> {
    /// The warning in words.
    warning: &'a str,
}

#[derive(Serialize)]
struct ErrorLine<'a> {
    /// What has failed, and why.
    error: &'a str,
    /// What to do about it.
    help: Option<&'a str>,
    /// The kind of error. For `call`, it is `expired` if the service did not execute the command in time, and
    /// never will; `forbidden` if the client may not give it; `state_full` if the state exceeds its limit; or
    /// `try_later` if its verb is paused, or too few replicas confirmed it. `import` has `bad_rows`.
    /// `fuzz --against` has `program_fails`, `outdated`, `in_memory` and `no_commands`. With `--at`, it may
    /// be a reason of the offer's API.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    /// The mistakes in a description. The bad rows of `import` have only `line` and `message`.
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<Vec<Mistake<'a>>>,
    /// The number of mistakes that `problems` leaves out. Of a description, it lists the first 16.
    #[serde(skip_serializing_if = "Option::is_none")]
    further: Option<usize>,
}

#[derive(Serialize)]
struct Mistake<'a> {
    /// What is wrong.
    message: &'a str,
    /// The file, as the command line names it.
    file: &'a str,
    /// The line, from 1.
    line: usize,
    /// The column in characters, from 1.
    column: usize,
    /// The correction.
    advice: &'a str,
}

impl Mistake<'_> {
    fn of(problem: &Problem) -> Mistake<'_> {
        let Problem { message, file, line, column, help, .. } = problem;
        Mistake { message, file, line: *line, column: *column, advice: help }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.what)?;
        match &self.help {
            Some(help) => write!(f, "\n help: {help}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_in_a_file_are_reported_to_programs_with_their_places() {
        let problem = Problem::at("kv.toml", "name = \"kv\"\nfaults = one\n", 21..24, "no number", "say 1");
        let trouble = Trouble::in_file(problem.into());
        let expected = serde_json::json!({
            "error": "no number",
            "help": null,
            "problems": [
                { "message": "no number", "file": "kv.toml", "line": 2, "column": 10, "advice": "say 1" }
            ],
            "further": 0,
        });
        assert_eq!(trouble.json(), expected);
        assert!(trouble.to_string().starts_with("error: no number\n --> kv.toml:2:10"), "{trouble}");
        let other = Trouble::new("nobody is there").help("wait");
        assert_eq!(other.json(), serde_json::json!({ "error": "nobody is there", "help": "wait" }));
    }
}
