//! A file of commands, one a line, with placeholders.

use std::collections::{BTreeMap, BTreeSet};

use smr_text::untrusted::one_line;

/// Longest file of commands.
pub const COMMANDS_BYTES_MAX: usize = 16 << 20;

/// Most verbs that are counted separately. Further ones are counted together, as [`OTHER_VERBS`].
const VERBS_MAX: usize = 64;

/// No verb has this name, because a verb has no space.
const OTHER_VERBS: &str = "(other verbs)";

/// Most characters of a verb. Longer first words are cut.
const VERB_CHARS_MAX: usize = 64;

/// The commands of a file. It has at least one.
#[derive(Debug)]
pub struct CommandFile {
    lines: Vec<Line>,
    verbs: Vec<String>,
    /// Words in braces that are no placeholders.
    unknown: BTreeSet<String>,
}

/// The facts of a run that decide whether a command is too large.
#[derive(Clone, Copy, Debug)]
pub struct Fit {
    /// Number of clients.
    pub clients: u32,
    /// The limit of the service.
    pub command_bytes_max: u32,
}

impl CommandFile {
    /// Reads the text of a file. Lines may end as on any system. Blank lines and comments are skipped.
    ///
    /// # Errors
    /// The first line that is no command or too large, with its number; or that there is no command.
    pub fn parse(text: &str, fit: Fit) -> Result<CommandFile, String> {
        let mut file = CommandFile { lines: Vec::new(), verbs: Vec::new(), unknown: BTreeSet::new() };
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let line = smr_text::unmarked(line).trim();
            if !line.is_empty() && !line.starts_with('#') {
                file.add(line, fit).map_err(|why| format!("line {number} {why}"))?;
            }
        }
        if file.lines.is_empty() {
            return Err("it has no commands; write one a line".to_owned());
        }
        Ok(file)
    }

    /// A warning if the file has a word in braces that is no placeholder.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let first = one_line(self.unknown.first()?);
        Some(format!("{{{first}}} is sent unchanged; the placeholders are {{client}} and {{pass}}"))
    }

    /// The number of lines of each verb.
    #[must_use]
    pub fn weights(&self) -> BTreeMap<&str, u32> {
        let mut weights = BTreeMap::new();
        self.lines.iter().for_each(|line| *weights.entry(self.verbs[line.verb].as_str()).or_default() += 1);
        weights
    }

    /// The first pass of the first client.
    pub fn once(&self) -> impl Iterator<Item = Vec<u8>> {
        self.lines.iter().map(|line| line.command(0, 0))
    }

    /// Each line with its verb, as so many clients send it at once. It repeats without end.
    pub fn in_lockstep(&self, clients: usize) -> impl Iterator<Item = (&str, Vec<Vec<u8>>)> {
        let lines = (0..).flat_map(|pass| self.lines.iter().map(move |line| (pass, line)));
        lines.map(move |(pass, line)| {
            (
                self.verbs[line.verb].as_str(),
                (0..).take(clients).map(|client| line.command(client, pass)).collect(),
            )
        })
    }

    /// The first words of the commands, in the order of the file.
    pub(super) fn verbs(&self) -> &[String] {
        &self.verbs
    }

    /// The endless commands of a client, each with the index of its verb.
    pub(super) fn commands_of(&self, client: u32) -> impl Iterator<Item = (usize, Vec<u8>)> {
        (0..).flat_map(move |pass| self.lines.iter().map(move |line| (line.verb, line.command(client, pass))))
    }

    fn add(&mut self, text: &str, fit: Fit) -> Result<(), String> {
        if text.starts_with(['!', '&', '=']) {
            return Err(format!(
                "begins with `{}`, as in a script of `try`; write only commands",
                &text[..1]
            ));
        }
        if text.contains(|char: char| char.is_control() && char != '\t') {
            return Err("has a control character; is this the right file?".to_owned());
        }
        let line = Line { verb: self.verb_index(text), pieces: self.pieces(text) };
        let (bytes, bytes_max) = (line.command(fit.clients - 1, 0).len(), fit.command_bytes_max);
        if bytes > bytes_max as usize {
            return Err(format!("has {bytes} bytes, but the service accepts at most {bytes_max}"));
        }
        self.lines.push(line);
        Ok(())
    }

    fn verb_index(&mut self, text: &str) -> usize {
        let verb: String =
            text.chars().take_while(|char| !char.is_whitespace()).take(VERB_CHARS_MAX).collect();
        self.verbs.iter().position(|known| *known == verb).unwrap_or_else(|| {
            if self.verbs.len() <= VERBS_MAX {
                self.verbs.push(if self.verbs.len() < VERBS_MAX { verb } else { OTHER_VERBS.to_owned() });
            }
            self.verbs.len() - 1
        })
    }

    fn pieces(&mut self, text: &str) -> Vec<Piece> {
        let mut parts = text.split('{');
        let mut pieces = vec![Piece::Text(parts.next().unwrap_or_default().to_owned())];
        for part in parts {
            let (name, rest) = part.split_once('}').unwrap_or_default();
            match name.trim().to_ascii_lowercase().as_str() {
                "client" => pieces.extend([Piece::Client, Piece::Text(rest.to_owned())]),
                "pass" => pieces.extend([Piece::Pass, Piece::Text(rest.to_owned())]),
                word => {
                    if !word.is_empty() && word.chars().all(|char| char.is_alphabetic() || char == '_') {
                        self.unknown.insert(name.to_owned());
                    }
                    pieces.push(Piece::Text(format!("{{{part}")));
                }
            }
        }
        pieces
    }
}

#[derive(Debug)]
struct Line {
    verb: usize,
    pieces: Vec<Piece>,
}

#[derive(Debug)]
enum Piece {
    Text(String),
    /// The number of the client, from 0.
    Client,
    /// The number of times that the client has sent the whole file.
    Pass,
}

impl Line {
    fn command(&self, client: u32, pass: u64) -> Vec<u8> {
        let mut command = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => command += text,
                Piece::Client => command += &client.to_string(),
                Piece::Pass => command += &pass.to_string(),
            }
        }
        command.into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIT: Fit = Fit { clients: 11, command_bytes_max: 40 };

    fn first(text: &str, count: usize) -> Vec<String> {
        let file = CommandFile::parse(text, FIT).unwrap();
        file.commands_of(7).take(count).map(|(_, command)| String::from_utf8(command).unwrap()).collect()
    }

    #[test]
    fn a_client_repeats_the_commands_with_its_number_and_that_of_the_pass() {
        let expected = ["put k7 0", "get k7", "put k7 1"];
        for text in [
            "put k{client} {pass}\nget k{client}",
            "\u{feff}# keys\r\n\r\n put k{Client} { pass }\t\r\nget k{client}\r\n",
            "put k{client} {pass}\r  # then\rget k{client}\r",
        ] {
            assert_eq!(first(text, 3), expected, "{text:?}");
        }
    }

    #[test]
    fn other_braces_stay_and_only_a_word_in_them_is_warned_of() {
        let json = r#"put a#b {"n": {client}, "e": {}} {"#;
        assert_eq!(first(json, 1), [r#"put a#b {"n": 7, "e": {}} {"#]);
        assert_eq!(CommandFile::parse(json, FIT).unwrap().warning(), None);
        let warning = CommandFile::parse("get {clients}", FIT).unwrap().warning().unwrap();
        assert!(warning.starts_with("{clients} is sent unchanged"), "{warning}");
    }

    #[test]
    fn a_bad_line_is_named() {
        let long = format!("\r\n{}{{client}}", "x".repeat(39));
        for (text, expected) in [
            ("# only this\n\n", "it has no commands"),
            ("get a\n!pass 5", "line 2 begins with `!`"),
            ("get \0", "line 1 has a control character"),
            (&long, "line 2 has 41 bytes, but the service accepts at most 40"),
        ] {
            let error = CommandFile::parse(text, FIT).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn verbs_beyond_the_limit_are_counted_together() {
        let lines: Vec<String> = (0..70).chain([3]).map(|number| format!("v{number} x")).collect();
        let file = CommandFile::parse(&lines.join("\n"), FIT).unwrap();
        assert_eq!(file.verbs()[VERBS_MAX - 1..], ["v63", OTHER_VERBS]);
        let verbs: Vec<usize> = file.commands_of(0).skip(68).take(3).map(|(verb, _)| verb).collect();
        assert_eq!(verbs, [VERBS_MAX, VERBS_MAX, 3]);
    }
}
