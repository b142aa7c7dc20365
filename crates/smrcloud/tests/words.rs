//! Checks that names, comments and the manual use plain words. The limits below may only fall: lower them
//! with each text that is improved.

use std::collections::BTreeSet;

use crate::sources::{Line, files, lines};

/// Lines that do not name their subject. It should be a component or a value.
const VAGUE_MAX: usize = 0;

/// Comment lines that exceed [`COLUMNS_MAX`].
const WIDE_MAX: usize = 0;

/// Widest comment line, as for code.
const COLUMNS_MAX: usize = 110;

const VAGUE: &[&str] = &["nobody", "somebody", "whoever"];

#[test]
fn comments_and_pages_name_their_subjects() {
    let texts = lines(".rs").into_iter().filter_map(|line| line.comment()).chain(lines(".md"));
    let is_vague = |line: &Line| {
        let mut words = line.text.split(|c: char| !c.is_alphanumeric());
        words.any(|word| VAGUE.contains(&word.to_lowercase().as_str()))
    };
    at_most(VAGUE_MAX, &texts.filter(is_vague).collect::<Vec<_>>());
}

/// Private words, also as parts of names, each with the term of the field that replaces it.
const DIALECT: &[(&[&str], &str)] = &[
    (&["patience"], "timeout"),
    (&["fn mind"], "tick"),
    (&["tell", "tells", "telling", "told", "untold"], "report, send, configure"),
    (&["anew"], "again, replaced"),
    (&["mend", "mends", "mended"], "fix, repair"),
    (&["go on", "goes on", "went on"], "continue, resume"),
    (&["of now", "of before"], "current, previous"),
];

/// Names that releases have published. They stay, beside the new ones where there can be two.
const RELEASED: &[&str] = &[
    "patience_ms",
    "::Told",
    "Told,",
    "\"told\"",
    "`not_told`",
    "told: usize",
    "told: addresses",
    "{told} addresses",
    "`mend`",
    "mended`",
    "write as tell",
    "as Tell",
    "\"anew\"",
    "\"begin_anew\"",
    "\"goes_on\"",
    "\"mend\"",
    "\"mended\"",
    "\"not_mended\"",
    "\"not_told\"",
    "\"untold\"",
];

#[test]
fn sources_and_pages_use_the_words_of_the_field() {
    let texts = [".rs", ".md", ".py", ".ts", ".go", ".java"].into_iter().flat_map(lines);
    let is_exempt =
        |line: &Line| ["tests/words.rs", "CHANGELOG.md"].iter().any(|own| line.file.ends_with(own));
    let advised = |line: Line| {
        Some(Line { text: format!("write {}: {}", remedy(&line.text)?, line.text.trim()), ..line })
    };
    at_most(0, &texts.filter(|line| !is_exempt(line)).filter_map(advised).collect::<Vec<_>>());
}

#[test]
fn the_dialect_is_found_in_sentences_and_names_but_not_in_released_names() {
    for text in ["// Tells the core.", "const ASK_PATIENCE: u8", "fn a_call_goes_on()", "all(|of| of.is_up)"]
    {
        assert!(remedy(text).is_some(), "{text}");
    }
    for text in ["`patience_ms` is a timeout", "Cause::Told", "recommends a cargo online", "the lock holds"] {
        assert_eq!(remedy(text), None, "{text}");
    }
}

/// What to write in place of the first private word in `text`.
fn remedy(text: &str) -> Option<&'static str> {
    if text.contains("|of|") || text.contains("|of:") {
        return Some("a noun for the parameter");
    }
    if text.contains("fn holds(") {
        return Some("verify");
    }
    let text = RELEASED.iter().fold(text.to_owned(), |text, name| text.replace(name, ""));
    let words = format!(" {} ", text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), " "));
    let has = |word: &&str| words.contains(word) && words.contains(&format!(" {word} "));
    DIALECT.iter().find(|(private, _)| private.iter().any(has)).map(|(_, term)| *term)
}

#[test]
fn comments_are_no_wider_than_code() {
    let is_wide = |line: &Line| line.text.chars().count() > COLUMNS_MAX && line.clone().comment().is_some();
    at_most(WIDE_MAX, &lines(".rs").into_iter().filter(is_wide).collect::<Vec<_>>());
}

/// `rustfmt` follows `mod` lines, and does not look for them inside macros.
#[test]
fn the_formatter_reaches_every_file() {
    let declared: BTreeSet<String> = lines(".rs")
        .into_iter()
        .filter(|line| !line.text.starts_with(char::is_whitespace))
        .filter_map(|line| Some(line.text.strip_suffix(';')?.split_once("mod ")?.1.to_owned()))
        .collect();
    for file in files(".rs") {
        // Cargo compiles these as roots, without a `mod` line.
        let folder = file.parent().expect("a folder");
        let is_root = ["tests", "examples", "benches"].iter().any(|roots| folder.ends_with(roots));
        let module = if file.ends_with("mod.rs") { folder } else { &file };
        let name = module.file_stem().and_then(|name| name.to_str()).expect("a name");
        let is_reached = declared.contains(name) || is_root || matches!(name, "lib" | "main" | "build");
        assert!(is_reached, "no `mod {name};` outside macros leads to {}", file.display());
    }
}

impl Line {
    /// The line, if it is a comment and nothing else.
    fn comment(self) -> Option<Line> {
        self.text.trim_start().starts_with("//").then_some(self)
    }
}

fn at_most(count_max: usize, found: &[Line]) {
    let shown =
        found.iter().map(|line| format!("{}:{}: {}", line.file.display(), line.number, line.text.trim()));
    let shown = shown.collect::<Vec<_>>().join("\n");
    assert!(found.len() <= count_max, "{} lines, where {count_max} are allowed:\n{shown}", found.len());
}
