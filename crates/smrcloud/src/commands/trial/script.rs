//! The lines that `smrcloud try` reads.

use std::str::FromStr;

use smr_gateway::command_of;
use smr_schema::form;
use smr_text::units::{Kind, Quantity};
use smr_trial::Caller;

const PASS: Quantity = Quantity { kind: Kind::Duration, bare: Some(1), range: 0..=u64::MAX, example: "10s" };

const USER_FORMS: &str = r#"write `!user NAME [ROLE...]` or `!user {"name":"ann","roles":[],"claims":{}}`"#;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Line {
    /// An empty line or a comment.
    Nothing,
    /// The next line that the last action must have printed.
    Expect(String),
    Act(Action),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Action {
    Command(Vec<u8>),
    /// Commands that run in the slot of the next one.
    Beside {
        command: Vec<u8>,
        times: u16,
    },
    /// Commands that run in one slot.
    Together(Vec<Vec<u8>>),
    /// As `--interleave`, from here on.
    Interleave,
    /// Runs the commands of [`Action::Beside`] that no other command follows.
    Flush,
    /// A command that runs as if the state exceeded its limit.
    Full(Vec<u8>),
    PassMs(u64),
    As(Caller),
    KillAfter(u32),
    Restore,
    Restart,
    Reload,
    /// Begins a script of the fuzzer.
    Fuzz,
    /// Continues with the program that these further arguments start.
    Release(Vec<String>),
    Digest,
}

impl FromStr for Line {
    type Err = String;

    fn from_str(line: &str) -> Result<Line, String> {
        let line = smr_text::unmarked(line).trim_ascii();
        Ok(Line::Act(match line.as_bytes().first() {
            None | Some(b'#') => return Ok(Line::Nothing),
            Some(b'=') => return Ok(Line::Expect(line[1..].trim_ascii().to_owned())),
            Some(b'&') => {
                let (times, command) =
                    line[1..].split_once(' ').ok_or("write `& COMMAND` or `&5 COMMAND`")?;
                Action::Beside { command: command.into(), times: number(times, Some(1))? }
            }
            Some(b'!') => directive(&line[1..])?,
            Some(_) => Action::Command(line.into()),
        }))
    }
}

fn directive(text: &str) -> Result<Action, String> {
    let (name, rest) = text.split_once([' ', '\t']).unwrap_or((text, ""));
    Ok(match (name.to_ascii_lowercase().as_str(), rest.trim_ascii()) {
        ("words", list) => Action::Command(words(list).ok_or("`!words` takes a JSON array of strings")?),
        ("named", call) if !call.is_empty() => {
            let (verb, object) = call.split_once([' ', '\t']).unwrap_or((call, "{}"));
            Action::Command(form::named(verb, object))
        }
        ("declarations", "") => Action::Command(form::CATALOG.to_vec()),
        ("hex", digits) => Action::Command(bytes(digits).ok_or("`!hex` takes pairs of hexadecimal digits")?),
        ("beside", digits) => {
            let command = bytes(digits).ok_or("`!beside` takes pairs of hexadecimal digits")?;
            Action::Beside { command, times: 1 }
        }
        ("together", lists) => {
            Action::Together(commands(lists).ok_or("`!together` takes a JSON array of arrays of strings")?)
        }
        ("interleave", "") => Action::Interleave,
        ("full", command) => Action::Full(command.into()),
        ("pass", time) => Action::PassMs(PASS.read(time).map_err(|bad| format!("`!pass {time}`: {bad}"))?),
        ("as", client) => Action::As(Caller::Client(number(client, None)?)),
        ("anonymous", browser) => Action::As(Caller::Anonymous(number(browser, Some(0))?)),
        ("user", user) => {
            Action::As(Caller::User(user.parse().map_err(|why| format!("{why}; {USER_FORMS}"))?))
        }
        ("kill", steps) => Action::KillAfter(number(steps, Some(0))?),
        ("restore", "") => Action::Restore,
        ("restart", "") => Action::Restart,
        ("reload", "") => Action::Reload,
        ("fuzz", "") => Action::Fuzz,
        ("release", further) => Action::Release(further.split_whitespace().map(str::to_owned).collect()),
        ("digest", "") => Action::Digest,
        _ => {
            return Err(
                "there are !pass TIME, !as N, !user NAME [ROLE...], !anonymous [N], \
                 !kill [STEPS], !restore, !digest, !full COMMAND, !named VERB [OBJECT], \
                 !declarations, !release [ARG...], !restart, !reload, !fuzz, !interleave, !together, !beside, \
                 !words and !hex".into()
            );
        }
    })
}

fn number<T: FromStr<Err: std::fmt::Display>>(text: &str, usual: Option<T>) -> Result<T, String> {
    let read = || text.parse().map_err(|error| format!("`{text}` is no fitting number: {error}"));
    usual.filter(|_| text.is_empty()).map_or_else(read, Ok)
}

fn words(list: &str) -> Option<Vec<u8>> {
    Some(command_of(&serde_json::from_str::<Vec<String>>(list).ok()?, &[]))
}

fn commands(lists: &str) -> Option<Vec<Vec<u8>>> {
    let lists: Vec<Vec<String>> = serde_json::from_str(lists).ok()?;
    Some(lists.iter().map(|words| command_of(words, &[])).collect())
}

fn bytes(digits: &str) -> Option<Vec<u8>> {
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// Whether the `printed` lines are the `expected` ones. `...` at the end of an expected line stands for any
/// text, and as the first line for any number of lines.
pub(super) fn fits(expected: &[String], printed: &[String]) -> bool {
    let line_fits = |(expected, printed): (&String, &String)| match expected.strip_suffix("...") {
        Some(start) => printed.trim_ascii_start().starts_with(start),
        None => printed.trim_ascii() == expected,
    };
    let (expected, printed) = match expected {
        [first, rest @ ..] if first == "..." => (rest, &printed[printed.len().saturating_sub(rest.len())..]),
        _ => (expected, printed),
    };
    expected.len() == printed.len() && expected.iter().zip(printed).all(line_fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_as_editors_save_them() {
        let command = |bytes: &[u8]| Ok(Line::Act(Action::Command(bytes.to_vec())));
        assert_eq!("\u{feff}put a 1\r\n".parse(), command(b"put a 1"));
        assert_eq!(r#"!words ["put", "a b", ""]"#.parse(), command(br#"put "a b" """#));
        assert_eq!("!hex 00fF".parse(), command(&[0, 255]));
        assert_eq!(" !Pass  5 ".parse(), Ok(Line::Act(Action::PassMs(5))));
        assert_eq!("!pass 1m 30s".parse(), Ok(Line::Act(Action::PassMs(90_000))));
        for wrong in [
            "!hex 0",
            "!hex é",
            "!pass",
            "!as 256",
            "!user",
            "!anonymous ann",
            "!restore now",
            "&x y",
            "!words [1]",
            r#"!together ["a"]"#,
        ] {
            assert!(wrong.parse::<Line>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_expectation_covers_all_printed_lines() {
        let lines = |text: &str| text.split('|').map(str::to_owned).collect::<Vec<_>>();
        let fit = |expected| fits(&lines(expected), &lines("ok|woken: 1"));
        assert!(["ok|woken: 1", "ok|woken...", "...|woken: 1"].into_iter().all(fit));
        assert!(!["ok", "ok|woken", "...|ok", "ok|woken: 1|ok"].into_iter().any(fit));
    }
}
