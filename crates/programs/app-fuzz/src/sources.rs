//! The words in the source files of a program. A handler compares its arguments with them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use walkdir::{DirEntry, WalkDir};

const EXTENSIONS: [&str; 10] = ["py", "rs", "go", "java", "kt", "ts", "mts", "js", "mjs", "cjs"];

/// Folders with the code of others.
const SKIPPED: [&str; 7] =
    ["node_modules", "target", "vendor", "sdk", "venv", "site-packages", "__pycache__"];

const ENTRIES_MAX: usize = 2000;

const FILES_MAX: usize = 64;

const FILE_BYTES_MAX: u64 = 256 << 10;

const NEAR_LINES: u32 = 16;

const WORDS_MAX: usize = 2000;

const WORD_BYTES_MAX: usize = 40;

/// What the files of a program reveal.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The short string literals, in their order.
    pub words: Vec<String>,
    pub(crate) numbers: Vec<i64>,
    /// The environment variables that it seems to read.
    pub(crate) variables: Vec<String>,
    pub(crate) text: String,
}

impl Sources {
    /// Reads the files and folders among `names`, which begin at `dir`. Without any, it reads those in `dir`.
    pub fn read(dir: &Path, names: impl IntoIterator<Item: AsRef<Path>>) -> Sources {
        let dir = Path::new(".").join(dir);
        let mut files: Vec<PathBuf> = names.into_iter().flat_map(|name| files_of(&dir.join(name))).collect();
        if files.is_empty() {
            files = files_in(&dir);
        }
        Sources::of(&files.iter().take(FILES_MAX).map(|file| text_of(file)).collect::<Vec<_>>().join("\n"))
    }

    /// The lines after each mention of `verb`. Its handler is likely among them.
    pub(crate) fn near(&self, verb: &str) -> Sources {
        let (name, mut left) = (verb.replace('-', "_"), 0_u32);
        let is_near = |line: &&str| {
            let mentions =
                names(line).any(|it| it.eq_ignore_ascii_case(&name)) || literals(line).any(|it| it == verb);
            left = if mentions { NEAR_LINES } else { left.saturating_sub(1) };
            left > 0
        };
        Sources::of(&self.text.lines().filter(is_near).collect::<Vec<_>>().join("\n"))
    }

    pub(crate) fn of(text: &str) -> Sources {
        let is_word =
            |word: &&str| (1..=WORD_BYTES_MAX).contains(&word.len()) && !word.contains([' ', '{', '\\']);
        let is_variable = |word: &&str| {
            word.starts_with(char::is_uppercase)
                && word.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'))
        };
        let code = text.lines().filter(|line| !line.trim_start().starts_with(['#', '/', '*']));
        let after_env =
            text.lines().filter_map(|line| Some(line.split_once("env").or(line.split_once("Env"))?.1));
        Sources {
            text: text.to_owned(),
            words: distinct(
                text.lines().flat_map(literals).map(str::trim).filter(is_word).map(str::to_owned),
            ),
            numbers: distinct(code.flat_map(names).filter_map(|name| name.replace('_', "").parse().ok())),
            variables: distinct(
                after_env.filter_map(|rest| names(rest).find(is_variable)).map(str::to_owned),
            ),
        }
    }
}

fn literals(line: &str) -> impl Iterator<Item = &str> {
    ['"', '\''].into_iter().flat_map(|quote| line.split(quote).skip(1).step_by(2))
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !(c.is_alphanumeric() || c == '_')).filter(|name| !name.is_empty())
}

pub(crate) fn distinct<T: Ord + Clone>(all: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = BTreeSet::new();
    all.filter(|item| seen.insert(item.clone())).take(WORDS_MAX).collect()
}

/// The sources of a folder, of a script, or of an executable that Cargo has built.
fn files_of(path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        return files_in(path);
    }
    if !is_source(path) {
        let calls_main = |line: &str| line.contains("smr::main(") && !line.trim_start().starts_with("//");
        let listed = text_of(&path.with_extension("d"));
        let mut sources = listed.split_whitespace().map(Path::new).filter(|file| is_source(file));
        return sources.find(|file| text_of(file).lines().any(calls_main)).map(files_of).unwrap_or_default();
    }
    let (mut files, mut read) = (vec![path.to_owned()], 0);
    while let Some(file) = files.get(read).filter(|_| files.len() < FILES_MAX) {
        let imported = imported_by(file, path);
        (files, read) = (distinct(files.into_iter().chain(imported)), read + 1);
    }
    files
}

/// The modules that `file` imports from its own folder, and from that of the `main` file.
fn imported_by(file: &Path, main: &Path) -> Vec<PathBuf> {
    let text = text_of(file);
    let imports =
        text.lines().filter(|line| names(line).any(|name| ["import", "require", "mod"].contains(&name)));
    let imported = imports.flat_map(names).chain(["lib"]);
    let beside = distinct(imported.flat_map(|name| [file, main].map(|it| it.with_file_name(name))));
    let extension = file.extension().unwrap_or_default();
    let modules = beside.into_iter().flat_map(|module| [module.with_extension(extension), module]);
    modules.flat_map(|module| files_in(&module)).collect()
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let is_own = |entry: &DirEntry| {
        let name = entry.file_name().to_string_lossy();
        entry.depth() == 0 || !(name.starts_with('.') || SKIPPED.contains(&&*name))
    };
    let entries = WalkDir::new(dir).sort_by_file_name().into_iter().filter_entry(is_own).take(ENTRIES_MAX);
    entries
        .flatten()
        .filter(|entry| entry.file_type().is_file())
        .map(DirEntry::into_path)
        .filter(|file| is_source(file))
        .collect()
}

fn is_source(file: &Path) -> bool {
    file.extension().is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known))
}

/// Empty unless it is a readable file. A pipe would block.
fn text_of(file: &Path) -> String {
    let mut bytes = Vec::new();
    if file.is_file() {
        let _ = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_numbers_and_variables_are_found_in_a_script_and_the_modules_that_it_imports() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name, text| std::fs::write(dir.path().join(name), text).unwrap();
        write("shop.py", "import fees\r\nif code == 'GOLD' and n > 10_000: fail(\"too many\")\r\n");
        write("fees.py", "FEE = os.environ.get(\"SHOP_FEE\")");
        write("other.py", "'unused'");
        let Sources { words, numbers, variables, .. } = Sources::read(dir.path(), ["python3", "shop.py"]);
        assert_eq!(
            (words.join(" "), numbers, variables.join(" ")),
            ("GOLD SHOP_FEE".into(), vec![10_000], "SHOP_FEE".into())
        );
    }

    #[test]
    fn imports_are_followed_through_packages_and_circles() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name, text| std::fs::write(dir.path().join(name), text).unwrap();
        std::fs::create_dir(dir.path().join("rules")).unwrap();
        write("shop.py", "import fees");
        write("fees.py", "from rules import tax");
        write("rules/tax.py", "import codes");
        write("codes.py", "import shop\n'GOLD'");
        assert_eq!(Sources::read(dir.path(), ["shop.py"]).words, ["GOLD"]);
    }
}
