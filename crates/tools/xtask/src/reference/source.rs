//! Reads Rust files as tokens. Most constants and tables of the code are private, and making them public
//! would add them to stable interfaces.

use std::fs;
use std::path::{Path, PathBuf};

use crate::process::{Trouble, read};
use crate::{crate_folder, root};

/// A Rust file without its module of tests.
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

impl Source {
    /// The file of a module such as `gateway::public::routes`, or the root of a crate such as `gateway`.
    pub(super) fn of(module: &str) -> Result<Source, Trouble> {
        let (package, inner) = module.split_once("::").unwrap_or((module, "lib"));
        Source::at(root().join(crate_folder(package)).join(format!("src/{}.rs", inner.replace("::", "/"))))
    }

    pub(super) fn at(path: PathBuf) -> Result<Source, Trouble> {
        let mut text = read(&path)?;
        text.truncate(text.find("\n#[cfg(test)]\nmod tests {").unwrap_or(text.len()));
        Ok(Source { path, text })
    }

    /// Words, literals, signs and doc comments. Other comments are left out.
    pub(super) fn tokens(&self) -> Vec<&str> {
        let (mut tokens, mut rest) = (Vec::new(), self.text.trim_start());
        while !rest.is_empty() {
            let (token, after) = rest.split_at(token_bytes(rest));
            if token.starts_with("///") || !token.starts_with("//") {
                tokens.push(token);
            }
            rest = after.trim_start();
        }
        tokens
    }

    pub(super) fn lacks(&self, expected: impl Into<String>) -> Trouble {
        Trouble::Lacks { place: self.path.display().to_string(), expected: expected.into() }
    }
}

fn token_bytes(text: &str) -> usize {
    let through =
        |from: usize, end: &str| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    match text.as_bytes() {
        [b'/', b'/', ..] => text.find('\n').unwrap_or(text.len()),
        [b'r', b'#', b'"', ..] => through(3, "\"#"),
        [b'r', b'"', ..] => through(2, "\""),
        [b'"', bytes @ ..] => {
            let mut at = 0;
            while bytes.get(at).is_some_and(|byte| *byte != b'"') {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
            }
            text.len().min(at + 2)
        }
        [b'\'', b'\\', _, ..] => through(3, "'"),
        [b'\'', _, b'\'', ..] => 3,
        [b':', b':', ..] | [b'<', b'<', ..] | [b'=', b'>', ..] => 2,
        _ => match text.find(|c: char| !c.is_alphanumeric() && c != '_') {
            Some(0) => text.chars().next().map_or(1, char::len_utf8),
            end => end.unwrap_or(text.len()),
        },
    }
}

/// The tokens after the first occurrence of `pattern`.
pub(super) fn after<'t, 's>(tokens: &'t [&'s str], pattern: &[&str]) -> Option<&'t [&'s str]> {
    let at = tokens.windows(pattern.len()).position(|window| window == pattern)?;
    Some(&tokens[at + pattern.len()..])
}

/// The tokens from each position on, for matching with patterns of slices.
pub(super) fn tails<'t, 's>(tokens: &'t [&'s str]) -> impl DoubleEndedIterator<Item = &'t [&'s str]> {
    (0..tokens.len()).map(move |at| &tokens[at..])
}

/// The tokens up to the bracket that closes the current one, or up to one of `ends` outside further brackets.
pub(super) fn until<'t, 's>(tokens: &'t [&'s str], ends: &[&str]) -> &'t [&'s str] {
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        depth += nesting(token);
        depth < 0 || depth == 0 && ends.contains(token)
    });
    &tokens[..end.unwrap_or(tokens.len())]
}

/// The change of depth that a token causes.
pub(super) fn nesting(token: &str) -> i32 {
    match token {
        "(" | "[" | "{" => 1,
        ")" | "]" | "}" => -1,
        _ => 0,
    }
}

/// The text of a string literal, with its escapes.
pub(super) fn literal(token: &str) -> Option<&str> {
    token.strip_prefix('"')?.strip_suffix('"')
}

/// The doc comment at the end of `tokens`, in one line.
pub(super) fn doc_before(tokens: &[&str]) -> String {
    let mut lines = Vec::from_iter(tokens.iter().rev().map_while(|token| token.strip_prefix("///")));
    lines.reverse();
    Vec::from_iter(lines.iter().flat_map(|line| line.split_whitespace())).join(" ")
}

/// The files below `folder` with this ending, without hidden ones and build output.
pub(super) fn files(folder: &Path, ending: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, name) = (entry.path(), entry.file_name().display().to_string());
        if name.starts_with('.') || name == "target" || name == "node_modules" {
            continue;
        }
        if path.is_dir() {
            found.extend(files(&path, ending));
        } else if name.ends_with(ending) {
            found.push(path);
        }
    }
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_brackets_in_literals_and_comments_are_no_tokens() {
        let text = "/// It.\nf::<'a>('\"', \"a \\\" )\", r#\"\"(\"#, 1 << 2) // (\n;".to_owned();
        let source = Source { path: PathBuf::new(), text };
        let tokens = source.tokens();
        assert_eq!(doc_before(&tokens[..1]), "It.");
        let arguments = until(after(&tokens, &["("]).unwrap(), &[]);
        assert_eq!(arguments, ["'\"'", ",", "\"a \\\" )\"", ",", "r#\"\"(\"#", ",", "1", "<<", "2"]);
        assert_eq!(tokens.last(), Some(&";"));
    }
}
