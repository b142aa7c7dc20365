//! An error in a text file: its position, a message and a correction.
//!
//! ```text
//! error: `faults` must be a whole number, not a text
//!  --> kv.toml:7:10
//!   |
//! 7 | faults = "one"
//!   |          ^^^^^
//!   = help: for example: faults = 1
//! ```

use std::fmt;
use std::ops::Range;

use serde::Serialize;

use crate::words::{WIDTH, wrap};

/// One error in a file. `Display` writes the form above, without colours.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[non_exhaustive]
pub struct Problem {
    /// As the user named it.
    pub file: String,
    /// From 1.
    pub line: usize,
    /// In characters, from 1.
    pub column: usize,
    pub message: String,
    /// The correction.
    pub help: String,
    /// The displayed part of the line, safe for a terminal.
    pub excerpt: String,
    /// The wrong part of the excerpt, in characters from 0. May end one after the line.
    pub marked: Range<usize>,
}

/// Most characters of a line that are displayed.
const EXCERPT_MAX: usize = WIDTH - 12;

/// Begins a client's secret key, as `smrcloud key` writes it.
pub const SECRET_KEY_PREFIX: &str = "SMRCLOUD-CLIENT-KEY-";

/// Characters before the error, if the line is cut.
const LEAD: usize = 30;

impl Problem {
    /// The error at the bytes `span` of `text`. A span outside the text marks its end. A span over several
    /// lines is marked on the first one.
    #[must_use]
    pub fn at(
        file: &str,
        text: &str,
        span: Range<usize>,
        message: impl Into<String>,
        help: impl Into<String>,
    ) -> Problem {
        let start = char_border(text, span.start);
        let line_start = text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = text[start..].find('\n').map_or(text.len(), |length| start + length);
        let line = text[line_start..line_end].trim_end_matches('\r');
        let before = text[line_start..start].chars().count();
        let end = char_border(text, span.end).clamp(start, line_end);
        let width = text[start..end].chars().count().max(1);

        let cut = if line.chars().count() > EXCERPT_MAX { before.saturating_sub(LEAD) } else { 0 };
        let excerpt: String = without_secrets(line).chars().skip(cut).take(EXCERPT_MAX).map(shown).collect();
        let marked_end = (before - cut + width).min(excerpt.chars().count().max(before - cut + 1));
        Problem {
            file: file.to_owned(),
            line: text[..line_start].matches('\n').count() + 1,
            column: before + 1,
            message: message.into(),
            help: help.into(),
            excerpt,
            marked: before - cut..marked_end,
        }
    }
}

/// The line with stars for the digits of secret keys, since messages get into logs and reports.
fn without_secrets(line: &str) -> String {
    let mut parts = line.split(SECRET_KEY_PREFIX);
    let mut shown = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.bytes().take_while(u8::is_ascii_hexdigit).count();
        shown.extend([SECRET_KEY_PREFIX, &"*".repeat(digits), &part[digits..]]);
    }
    shown
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.line.to_string();
        let gutter = " ".repeat(number.len());
        let indent = " ".repeat(self.marked.start);
        let carets = "^".repeat(self.marked.len());
        writeln!(f, "error: {}", wrap(&self.message, WIDTH - 7).join("\n       "))?;
        writeln!(f, "{gutter}--> {}:{}:{}", self.file, self.line, self.column)?;
        writeln!(f, "{gutter} |")?;
        writeln!(f, "{}", format!("{number} | {}", self.excerpt).trim_end())?;
        writeln!(f, "{gutter} | {indent}{carets}")?;
        let next_line = format!("\n{gutter}         ");
        write!(f, "{gutter} = help: {}", wrap(&self.help, WIDTH - 9 - gutter.len()).join(&next_line))
    }
}

/// The errors of one file, in its order; the first [`PROBLEMS_MAX`] of them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Problems {
    pub problems: Vec<Problem>,
    /// Number of errors that were left out.
    pub further: usize,
}

pub const PROBLEMS_MAX: usize = 16;

impl Problems {
    pub fn push(&mut self, problem: Problem) {
        self.problems.push(problem);
    }

    /// `value`, if no error was added.
    ///
    /// # Errors
    /// The errors that were added, in the order of the file.
    pub fn none_in<T>(mut self, value: T) -> Result<T, Problems> {
        if self.problems.is_empty() {
            return Ok(value);
        }
        self.problems.sort_by_key(|problem| (problem.line, problem.column));
        self.further = self.problems.len().saturating_sub(PROBLEMS_MAX);
        self.problems.truncate(PROBLEMS_MAX);
        Err(self)
    }
}

impl From<Problem> for Problems {
    fn from(problem: Problem) -> Problems {
        Problems { problems: vec![problem], further: 0 }
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, problem) in self.problems.iter().enumerate() {
            let gap = if i > 0 { "\n\n" } else { "" };
            write!(f, "{gap}{problem}")?;
        }
        match self.further {
            0 => Ok(()),
            further => write!(f, "\n\nand {further} more"),
        }
    }
}

impl std::error::Error for Problems {}

/// The last character boundary at or below `offset`, so that no offset from outside splits a character.
fn char_border(text: &str, offset: usize) -> usize {
    let mut border = offset.min(text.len());
    while !text.is_char_boundary(border) {
        border -= 1;
    }
    border
}

/// Shows `character` in one column. Control characters are replaced, since they could command the terminal.
fn shown(character: char) -> char {
    match character {
        '\t' => ' ',
        '"' | '\'' | '\\' => character,
        _ if character.escape_debug().count() > 1 => char::REPLACEMENT_CHARACTER,
        _ => character,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_shows_its_line_and_points_at_the_mistake() {
        let text = "# first\r\nkey = \"ä\"; x\r\n";
        let start = text.find('x').expect("in it");
        let problem = Problem::at("a.toml", text, start..start + 1, "no x here", "leave it out");
        let expected = "\
error: no x here
 --> a.toml:2:12
  |
2 | key = \"ä\"; x
  |            ^
  = help: leave it out";
        assert_eq!(problem.to_string(), expected);
    }

    #[test]
    fn any_span_of_any_text_can_be_shown() {
        let long = format!("{}wrong{}", "a".repeat(500), "b".repeat(500));
        let problem = Problem::at("f", &long, 500..505, "m", "h");
        assert_eq!((problem.column, problem.marked.clone()), (501, 30..35));
        assert!(problem.to_string().lines().all(|line| line.chars().count() <= WIDTH));

        let whole = Problem::at("f", &long, 0..long.len(), "m", "h");
        assert!(whole.to_string().lines().all(|line| line.chars().count() <= WIDTH));

        for text in ["", "\n", "ä", "a\nb", "\u{1b}[2J\t\r"] {
            for start in 0..text.len() + 2 {
                for end in start..text.len() + 3 {
                    let shown = Problem::at("f", text, start..end, "m", "h").to_string();
                    assert!(shown.contains('^') && !shown.contains('\u{1b}'), "{text:?} {start}..{end}");
                }
            }
        }
    }

    #[test]
    fn problems_come_in_the_order_of_the_file_and_are_limited() {
        let text = "x\n".repeat(20);
        let mut problems = Problems::default();
        for line in (0..20).rev() {
            problems.push(Problem::at("f", &text, 2 * line..2 * line + 1, "m", "h"));
        }
        let problems = problems.none_in(()).expect_err("twenty");
        let lines: Vec<usize> = problems.problems.iter().map(|problem| problem.line).collect();
        assert_eq!(lines, (1..=16).collect::<Vec<_>>());
        assert!(problems.to_string().ends_with("\n\nand 4 more"));
        assert_eq!(Problems::default().none_in(7), Ok(7));
    }
}
