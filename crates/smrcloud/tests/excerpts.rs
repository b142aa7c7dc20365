//! Checks that the code in the guides is compiled or run. The line before each block of code names a file:
//! `<!-- from: PATH -->` if the block is an excerpt of it, or `<!-- run by: PATH -->` if that is a test which
//! reads the block from the page.

#[expect(dead_code, reason = "it is compiled for the README of `smr`, and needs a running service")]
#[path = "../../../examples/guide/client.rs"]
mod client;

use std::fs;
use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

const LANGUAGES: &[&str] = &["python", "py", "typescript", "ts", "rust", "go", "java"];

#[test]
fn code_in_the_guides_is_compiled_or_run() {
    let guides = fs::read_dir(Path::new(ROOT).join("docs/coding")).expect("the folder of the guides");
    let guides = guides.map(|entry| entry.expect("a readable entry").file_name());
    let guides = guides.map(|name| format!("docs/coding/{}", name.to_string_lossy()));
    let (mut count, mut untested) = (0, Vec::new());
    for page in guides.chain(["crates/smr/README.md".to_owned()]) {
        let blocks = blocks(&read(&page));
        count += blocks.len();
        let wrong = blocks.into_iter().filter(|block| !block.is_tested(&page));
        untested.extend(wrong.map(|block| format!("{page}:{}: {}", block.line, block.mark)));
    }
    assert!(count > 10, "only {count} blocks were found");
    assert!(untested.is_empty(), "these blocks lack a mark, or differ from their file: {untested:#?}");
}

#[test]
fn a_missing_or_wrong_mark_is_noticed() {
    let is_tested = |mark: &str| {
        let blocks = blocks(&format!("{mark}\n```python\napp.run()\n```\n"));
        blocks[0].is_tested("README.md")
    };
    assert!(is_tested("<!-- from: examples/guide/stock.py -->"));
    assert!(!is_tested("<!-- from: examples/guide/clients.py -->"));
    assert!(!is_tested("<!-- run by: examples/guide/test_guide.py -->"));
    assert!(!is_tested("Some text."));
}

#[test]
fn an_excerpt_has_consecutive_lines_without_their_common_indentation() {
    let source = "def f():\n    if a:\n\n        b\n    c\n";
    assert!(is_excerpt("if a:\n\n    b\nc", source));
    for code in ["if a:\n\nb", "if a:\n    b", "if a", ""] {
        assert!(!is_excerpt(code, source), "{code}");
    }
}

struct Block {
    /// The number of the line that opens the block.
    line: usize,
    /// The line before that.
    mark: String,
    code: String,
}

impl Block {
    fn is_tested(&self, page: &str) -> bool {
        let mark = self.mark.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
        match mark.and_then(|mark| mark.split_once(": ")) {
            Some(("from", file)) => is_excerpt(&self.code, &read(file)),
            Some(("run by", test)) => read(test).contains(page),
            _ => false,
        }
    }
}

/// The blocks of a page that have one of the [`LANGUAGES`].
fn blocks(page: &str) -> Vec<Block> {
    let lines: Vec<&str> = page.lines().map(str::trim_end).collect();
    let fences: Vec<usize> = (1..lines.len()).filter(|&at| lines[at].trim().starts_with("```")).collect();
    let pairs = fences.iter().zip(fences.iter().skip(1)).step_by(2);
    let pairs = pairs.filter(|&(&open, _)| LANGUAGES.contains(&lines[open].trim().trim_start_matches('`')));
    let block = |(&open, &close): (&usize, &usize)| Block {
        line: open + 1,
        mark: lines[open - 1].trim().to_owned(),
        code: dedent(&lines[open + 1..close]),
    };
    pairs.map(block).collect()
}

fn is_excerpt(code: &str, source: &str) -> bool {
    let lines: Vec<&str> = source.lines().collect();
    !code.is_empty() && lines.windows(code.lines().count()).any(|window| dedent(window) == code)
}

/// Joins the lines without their common indentation.
fn dedent(lines: &[&str]) -> String {
    let filled = lines.iter().filter(|line| !line.is_empty());
    let indent = filled.map(|line| line.len() - line.trim_start().len()).min().unwrap_or(0);
    lines.iter().map(|line| line.get(indent..).unwrap_or("")).collect::<Vec<_>>().join("\n")
}

/// Reads a file by its path from the root of the repository.
fn read(file: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}
