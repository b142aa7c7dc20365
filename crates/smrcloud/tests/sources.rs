//! Reads the files of the repository, for tests that check their text.

use std::fs;
use std::path::{Path, PathBuf};

/// Left out: its text comes from `proto/`.
const GENERATED: &str = "crates/programs/proto/src/v1.rs";

#[derive(Clone)]
pub(crate) struct Line {
    pub(crate) file: PathBuf,
    pub(crate) number: usize,
    pub(crate) text: String,
}

pub(crate) fn lines(ending: &str) -> Vec<Line> {
    let of_file = |file: PathBuf| {
        let text = fs::read_to_string(&file).expect("a text file");
        let line = |(number, text): (usize, &str)| Line {
            file: file.clone(),
            number: number + 1,
            text: text.to_owned(),
        };
        text.lines().enumerate().map(line).collect::<Vec<_>>()
    };
    files(ending).into_iter().flat_map(of_file).collect()
}

/// All files of the repository with this ending, without build output.
pub(crate) fn files(ending: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a folder") {
            let path = entry.expect("a readable entry").path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            if path.is_dir() && !matches!(name, "target" | "node_modules") && !name.starts_with('.') {
                folders.push(path);
            } else if name.ends_with(ending) && !path.ends_with(GENERATED) {
                found.push(path);
            }
        }
    }
    assert!(!found.is_empty(), "no file ends with {ending}");
    found
}
