//! Builds a command from shell arguments, for applications that read words (see [`smr_state::text`]).
//!
//! A shell removes its own quotes, so `put "two words" v` arrives as the arguments `put`, `two words` and
//! `v`. Where the application reads one word, an argument that would parse as several words, or as none, is
//! quoted. Everything else stays unchanged:
//!
//! - text and words up to the end of the line;
//! - a word that is already quoted;
//! - a command whose number of arguments differs from its usage, such as a whole command in one argument.

use smr_state::text::{Words, write_quoted};

/// The arguments that an application reads after a verb.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Usage {
    /// The first word of the command.
    pub verb: &'static str,
    /// The arguments. Only the last part may span several shell arguments.
    pub parts: &'static [Part],
}

/// The kind of an argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    /// One word with any bytes.
    Word,
    /// A number, never quoted.
    Number,
    /// One or more words up to the end of the line. One shell argument may contain several.
    Words,
    /// The rest of the line, unchanged.
    Text,
    /// Another command, up to the end of the line.
    Command,
}

impl Part {
    fn is_rest(self) -> bool {
        matches!(self, Part::Words | Part::Text | Part::Command)
    }
}

/// The command that these shell arguments mean, in an application with these `usages`.
#[must_use]
pub fn command(arguments: &[&[u8]], usages: &[Usage]) -> Vec<u8> {
    let usage = usages.iter().find(|usage| arguments.first() == Some(&usage.verb.as_bytes()));
    let Some(usage) = usage.filter(|usage| usage.fits(arguments.len() - 1)) else {
        return arguments.join(&b' ');
    };
    let mut written = vec![arguments[0].to_vec()];
    for (index, part) in usage.parts.iter().enumerate() {
        let (one, rest) = (arguments[1 + index], &arguments[1 + index..]);
        match part {
            Part::Word => written.push(word(one)),
            Part::Number => written.push(one.to_vec()),
            Part::Words | Part::Text => written.push(rest.join(&b' ')),
            Part::Command => written.push(command(rest, usages)),
        }
    }
    written.join(&b' ')
}

/// Whether `command` ends with unchanged text. Trailing spaces and line ends are then part of the command.
#[must_use]
pub fn ends_with_text(command: &[u8], usages: &[Usage]) -> bool {
    let mut words = Words::new(command);
    let Ok(Some(verb)) = words.word() else { return false };
    let usage = usages.iter().find(|usage| usage.verb.as_bytes() == verb.bytes);
    let Some((Part::Text, before)) = usage.and_then(|usage| usage.parts.split_last()) else { return false };
    before.iter().all(|_| matches!(words.word(), Ok(Some(_)))) && words.rest().is_some()
}

impl Usage {
    /// Whether each part has one argument, and the last part all remaining ones.
    fn fits(&self, arguments: usize) -> bool {
        match self.parts.last() {
            Some(last) if last.is_rest() => arguments >= self.parts.len(),
            _ => arguments == self.parts.len(),
        }
    }
}

/// Quotes an argument if it would not parse as one word.
fn word(argument: &[u8]) -> Vec<u8> {
    let quoted_already = {
        let mut words = Words::new(argument);
        matches!(words.word(), Ok(Some(word)) if word.quoted) && words.rest().is_none()
    };
    let needs_quotes = argument.is_empty() || argument.contains(&b' ') || argument.starts_with(b"\"");
    if quoted_already || !needs_quotes {
        return argument.to_vec();
    }
    let mut written = Vec::new();
    write_quoted(&mut written, argument);
    written
}

#[cfg(test)]
mod tests {

    /// The command that the built-in application `name` receives for these arguments.
    fn command(name: &str, arguments: &[&str]) -> String {
        let arguments: Vec<&[u8]> = arguments.iter().map(|argument| argument.as_bytes()).collect();
        let usages = crate::find(name).expect("a builtin").usages;
        String::from_utf8(super::command(&arguments, usages)).expect("text of text")
    }

    #[test]
    fn words_are_quoted_where_they_would_read_otherwise_and_only_there() {
        for (arguments, expected) in [
            (&["put", "two words", "v"][..], r#"put "two words" v"#),
            (&["put", r#""two words""#, "v"], r#"put "two words" v"#),
            (&["put", "greeting", r#"hello "world""#], r#"put greeting hello "world""#),
            (&["put", "greeting", "hello", "  world"], "put greeting hello   world"),
            (&["put k v"], "put k v"),
            (&["put", "k v"], "put k v"),
            (&["put", "k", ""], "put k "),
            (&["put", r#"5" pipe"#, "v"], r#"put "5\" pipe" v"#),
            (&["put", r#""loud""#, "v"], r#"put "loud" v"#),
            (&["put", r#""half"#, "v"], r#"put "\"half" v"#),
            (&["put", r"C:\a b", "v"], r#"put "C:\\a b" v"#),
            (&["put", r"C:\a", "v"], r"put C:\a v"),
            (&["put", "Zoë M", "v"], r#"put "Zoë M" v"#),
            (&["get", "two words"], r#"get "two words""#),
            (&["get", " k"], r#"get " k""#),
            (&["get", "a", "b"], "get a b"),
            (&["scan", "", "10"], r#"scan "" 10"#),
            (&["scan", "a 10"], "scan a 10"),
            (&["scan", "a", "      10"], "scan a       10"),
            (&["cas", "k", "(none)", "new value"], "cas k (none) new value"),
            (&["cas", "k", "old value", "new value"], r#"cas k "old value" new value"#),
            (&["size"], "size"),
            (&["unheard", "of this", ""], "unheard of this "),
            (&[], ""),
        ] {
            assert_eq!(command("kv", arguments), expected, "{arguments:?}");
        }
        for (arguments, expected) in [
            (&["each", "ann", "5", "bob carl", r#""al b""#][..], r#"each ann 5 bob carl "al b""#),
            (&["each", "ann b", "5", "bob carl"], r#"each "ann b" 5 bob carl"#),
            (&["after", "1000", "open", "bob smith"], r#"after 1000 open "bob smith""#),
            (&["after", "1000", "transfer ann bob 3"], "after 1000 transfer ann bob 3"),
        ] {
            assert_eq!(command("bank", arguments), expected, "{arguments:?}");
        }
    }

    #[test]
    fn text_at_the_end_is_distinguished_from_words() {
        let usages = crate::find("kv").expect("a builtin").usages;
        for command in ["put k v", "put k \r", "put  \"a b\" v", "cas k v w", "cas k \"\" w"] {
            assert!(super::ends_with_text(command.as_bytes(), usages), "{command:?}");
        }
        for command in ["get k", "put k", "put \"k", "cas k v", "scan \"\" 9", "size", "frob a b", ""] {
            assert!(!super::ends_with_text(command.as_bytes(), usages), "{command:?}");
        }
    }
}
