//! Finds the calls of this program in lines for a shell.

use std::iter::Peekable;
use std::mem::take;
use std::str::Chars;

use crate::arguments::NAME;

/// Stands for the text that a shell gets from a variable or from another command.
pub(super) const UNKNOWN: &str = "$";

/// Words that may precede the program of a command.
const WRAPPERS: &[&str] =
    &["sudo", "env", "exec", "time", "npx", "--no", "if", "then", "else", "until", "while", "do", "!"];

/// The words of each call of this program. If some lines have the prompt `$`, the others are output.
pub(super) fn calls(script: &str) -> Vec<Vec<String>> {
    let script = script.replace("\\\n", " ");
    let lines = script.lines().map(str::trim_start);
    let has_prompts = lines.clone().any(|line| line.starts_with("$ "));
    let mut commands = Vec::new();
    for line in lines.filter_map(|line| if has_prompts { line.strip_prefix("$ ") } else { Some(line) }) {
        split(&mut line.chars().peekable(), &mut commands);
    }
    commands.into_iter().filter_map(call).collect()
}

/// The words from the program on, if that is this one.
fn call(mut words: Vec<String>) -> Option<Vec<String>> {
    let program = words.iter().position(|word| !word.contains('=') && !WRAPPERS.contains(&word.as_str()))?;
    (words[program].rsplit('/').next() == Some(NAME)).then(|| words.split_off(program))
}

/// Adds the commands up to the end of the line, or to the `)` that closes a substitution.
fn split(line: &mut Peekable<Chars<'_>>, commands: &mut Vec<Vec<String>>) {
    let mut words = Vec::new();
    while let Some(&next) = line.peek().filter(|next| **next != '#') {
        if next.is_whitespace() {
            line.next();
        } else if "|&;()".contains(next) {
            line.next();
            commands.push(take(&mut words));
            match next {
                '(' => split(line, commands),
                ')' => return,
                _ => {}
            }
        } else if is_redirection(line.clone()) {
            while line.next_if(|c| "12<>&".contains(*c)).is_some() {}
            while line.next_if(|c| c.is_whitespace()).is_some() {}
            word(line, commands);
        } else {
            words.push(word(line, commands));
        }
    }
    commands.push(words);
}

fn is_redirection(mut rest: Peekable<Chars<'_>>) -> bool {
    rest.next_if_eq(&'2');
    rest.next().is_some_and(|c| "<>".contains(c)) && rest.next() != Some('(')
}

/// Reads one word without its quotes. Adds the commands of its substitutions.
fn word(line: &mut Peekable<Chars<'_>>, commands: &mut Vec<Vec<String>>) -> String {
    let (mut word, mut is_quoted) = (String::new(), false);
    loop {
        let ends = line.peek().is_some_and(|c| c.is_whitespace() || "|&;()".contains(*c))
            || (line.peek() != Some(&'2') && is_redirection(line.clone()));
        match line.next_if(|_| is_quoted || !ends) {
            None => return word,
            Some('"') => is_quoted = !is_quoted,
            Some('\'') if !is_quoted => word.extend(line.by_ref().take_while(|c| *c != '\'')),
            Some('\\') => word.extend(line.next()),
            Some('$' | '<' | '>') if line.next_if_eq(&'(').is_some() => {
                split(line, commands);
                word += UNKNOWN;
            }
            Some(other) => word.push(other),
        }
    }
}

#[test]
fn calls_are_found_among_pipes_quotes_and_output() {
    for (script, expected) in [
        ("smrcloud up a.toml \\\n  --detach  # it's up", &["up,a.toml,--detach"][..]),
        ("smrcloud call kv put 'a | b' \"it's #2\" 2 >out 2>&1", &["call,kv,put,a | b,it's #2,2"]),
        ("(printf 'a'; cat b) | smrcloud call kv --stdin | jq . && cd c", &["call,kv,--stdin"]),
        ("A=1 sudo bin/smrcloud down kv; npx --no smrcloud dev &", &["down,kv", "dev"]),
        ("smrcloud zone grant \"$(smrcloud zone key)\" <(cat f) < g", &["zone,key", "zone,grant,$,$"]),
        ("$ smrcloud status\nsmrcloud is no command here", &["status"]),
        ("Usage: smrcloud up [OPTIONS]\npip install smrcloud", &[]),
    ] {
        assert_eq!(Vec::from_iter(calls(script).iter().map(|words| words[1..].join(","))), expected);
    }
}
