//! Reads `requirements.txt` (pip's "Requirements File Format"), or else `pyproject.toml` (PEP 621).
//!
//! An error names its line and never quotes it, because a URL may contain a password.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::{List, SDK, file_in, text};
use crate::archive::children;

const REQUIREMENTS: &str = "requirements.txt";
const CONSTRAINTS: &str = "constraints.txt";
const PROJECT: &str = "pyproject.toml";

/// The folder of a list with its wheels.
const WHEELS: &str = "wheels";

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Files that include each other.
const FILES_MAX: usize = 16;

/// The folders of a wheel's path that are compared with those of the project.
const DEPTH_MAX: usize = 8;

const ELSEWHERE: &str = "it is neither a package of the provider's index, as in `name==1.0`, nor a wheel in \
                         the folder. `pip wheel` makes a wheel of any package";

pub(super) fn read(folder: &Path) -> Result<Option<List>, String> {
    let texts = [REQUIREMENTS, CONSTRAINTS].map(|name| (name, String::new())).into();
    let mut reader = Reader { folder, list: List { texts, ..List::default() }, included: BTreeSet::new() };
    if folder.join(REQUIREMENTS).exists() {
        reader.include(Path::new(REQUIREMENTS), REQUIREMENTS)?;
    } else if !reader.project()? {
        return Ok(None);
    }
    let mut list = reader.list;
    if !list.texts[CONSTRAINTS].is_empty() {
        list.push(REQUIREMENTS, &format!("-c {CONSTRAINTS}"));
    }
    ["sdk", WHEELS, ""].iter().for_each(|dir| list.take_sdk_from(&folder.join(dir)));
    Ok(Some(list))
}

/// The normalized name (PEP 503) with which a requirement begins.
pub(crate) fn name_in(requirement: &str) -> String {
    let name = requirement.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)).next();
    name.unwrap_or_default().to_ascii_lowercase().replace(['_', '.'], "-")
}

/// The same for the name of a wheel, or of a folder with metadata.
pub(crate) fn package_of(file: &Path) -> String {
    name_in(file.file_name().unwrap_or_default().to_string_lossy().split('-').next().unwrap_or_default())
}

impl List {
    /// Requires the SDK if the list or the folder `shipped` has its wheel. Returns whether one has.
    pub(crate) fn require_sdk(&mut self, shipped: &Path) -> bool {
        self.take_sdk_from(shipped);
        // With one hash, pip demands one for each package.
        if self.has_sdk() && !self.names.contains(SDK) && !self.texts[REQUIREMENTS].contains("--hash") {
            self.push(REQUIREMENTS, SDK);
        }
        self.has_sdk()
    }

    pub(crate) fn leave_out_sdk(&mut self) {
        for text in self.texts.values_mut() {
            *text = text.split_inclusive('\n').filter(|line| name_in(line) != SDK).collect();
        }
    }

    fn has_sdk(&self) -> bool {
        self.archives.keys().any(|wheel| package_of(wheel) == SDK)
    }

    fn take_sdk_from(&mut self, dir: &Path) {
        if !self.has_sdk() {
            let names = children(dir).into_iter().flatten().map(PathBuf::from);
            let wheels = names.filter(|it| package_of(it) == SDK && it.extension() == Some("whl".as_ref()));
            self.archives.extend(wheels.map(|name| (Path::new(WHEELS).join(&name), dir.join(name))));
        }
    }

    fn push(&mut self, to: &'static str, line: &str) {
        self.texts.entry(to).or_default().extend([line, "\n"]);
    }
}

struct Reader<'a> {
    folder: &'a Path,
    list: List,
    included: BTreeSet<(PathBuf, &'static str)>,
}

impl Reader<'_> {
    /// Appends the lines of a file to the text `to`.
    fn include(&mut self, path: &Path, to: &'static str) -> Result<(), String> {
        let name = file_in(self.folder, path).ok_or("it includes a file that is not in the folder")?;
        for (number, line) in logical_lines(&self.text_once(&name, to)?) {
            self.line(&line, &name, to).map_err(|why| format!("{}, line {number}: {why}", name.display()))?;
        }
        Ok(())
    }

    /// It is empty from the second time on, so that a cycle ends.
    fn text_once(&mut self, name: &Path, to: &'static str) -> Result<String, String> {
        match self.included.insert((name.to_owned(), to)) {
            true if self.included.len() > FILES_MAX => {
                Err(format!("it includes more than {FILES_MAX} files"))
            }
            true => Ok(text(self.folder, name, FILE_BYTES_MAX)?.unwrap_or_default()),
            false => Ok(String::new()),
        }
    }

    fn line(&mut self, line: &str, file: &Path, to: &'static str) -> Result<(), String> {
        let (option, value) = match line.as_bytes() {
            [b'-', b'-', ..] => line.split_once([' ', '=']).unwrap_or((line, "")),
            [b'-', b'a'..=b'z', ..] => line.split_at(2),
            _ => ("", line),
        };
        let beside = || file.with_file_name("").join(value.trim_matches([' ', '"', '\'']).replace('\\', "/"));
        match (option, value.trim()) {
            ("-r" | "--requirement", _) => self.include(&beside(), to)?,
            ("-c" | "--constraint", _) => self.include(&beside(), CONSTRAINTS)?,
            ("" | "-e" | "--editable", "." | "./") if self.folder.join(PROJECT).exists() => {
                self.project()?;
            }
            ("" | "-e" | "--editable", requirement) => self.requirement(requirement, to)?,
            ("--pre" | "--require-hashes", "") => self.list.push(REQUIREMENTS, option),
            ("--only-binary" | "--prefer-binary", _) => {}
            _ => {
                return Err(
                    "an offer installs only wheels, from its own index; remove this option".to_owned()
                );
            }
        }
        Ok(())
    }

    /// Appends the dependencies of the project. Returns whether it declares any.
    fn project(&mut self) -> Result<bool, String> {
        let text = self.text_once(Path::new(PROJECT), REQUIREMENTS)?;
        let file = Value::Table(text.parse::<Table>().map_err(|error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            format!(
                "{PROJECT}, line {}: {}",
                1 + before.filter(|byte| *byte == b'\n').count(),
                error.message()
            )
        })?);
        let at = |path: &str| path.split('.').try_fold(&file, |table, key| table.get(key));
        let Some(listed) = at("project.dependencies").and_then(Value::as_array) else {
            let dynamic = at("project.dynamic").and_then(Value::as_array);
            let has_others = dynamic.is_some_and(|keys| keys.contains(&"dependencies".into()))
                || at("tool.poetry.dependencies").or(at("project.dependencies")).is_some();
            let why = format!("{PROJECT} has no list `dependencies` in [project]; export a {REQUIREMENTS}");
            return if has_others { Err(why) } else { Ok(false) };
        };
        // The index may have a stranger's package under the name of one that uv takes from elsewhere.
        let sources = at("tool.uv.sources").and_then(Value::as_table).into_iter().flat_map(Table::keys);
        let sources = BTreeSet::from_iter(sources.map(|name| name_in(name)).filter(|name| name != SDK));
        for (number, dependency) in (1..).zip(listed) {
            let dependency = single_spaced(dependency.as_str().unwrap_or_default());
            let added = match sources.contains(&name_in(&dependency)) {
                true => Err("pip does not read [tool.uv.sources]; export a requirements.txt"),
                false => self.requirement(&dependency, REQUIREMENTS),
            };
            added.map_err(|why| format!("{PROJECT}, dependency {number}: {why}"))?;
        }
        Ok(true)
    }

    /// `line` has the form `PACKAGE ; MARKER --hash=HASH`.
    fn requirement(&mut self, line: &str, to: &'static str) -> Result<(), &'static str> {
        let (rest, options) = line.split_at(line.find(" --").unwrap_or(line.len()));
        let (package, marker) = rest.split_at(rest.find(';').unwrap_or(rest.len()));
        let hashes = options.replace("--hash ", "--hash=");
        let is_hash = |word: &str| word.strip_prefix("--hash=").is_some_and(|hash| has_only(hash, ":"));
        if !hashes.split_whitespace().all(is_hash) || !has_only(marker, ";()<>=!~,.*+_-'\" ") {
            return Err("only a marker and --hash may follow a package");
        }
        let is_named = package.starts_with(|c: char| c.is_ascii_alphanumeric())
            && has_only(package, "[]()<>=!~,.*+_- ")
            && !package.contains(".whl");
        let (name, package) = match is_named {
            true => (name_in(package), package.trim().to_owned()),
            false => self.wheel(package.trim()).ok_or(ELSEWHERE)?,
        };
        self.list.names.extend((marker.is_empty() && to == REQUIREMENTS).then_some(name));
        self.list.push(to, &format!("{package}{marker}{hashes}"));
        Ok(())
    }

    /// The name and the requirement for `PATH[EXTRAS]` or `NAME[EXTRAS] @ file:PATH`.
    fn wheel(&mut self, reference: &str) -> Option<(String, String)> {
        let (named, location) = reference.split_once('@').unwrap_or(("", reference));
        let extras =
            reference.find('[').zip(reference.find(']')).and_then(|(from, to)| reference.get(from..=to));
        let extras = Some(extras.unwrap_or_default()).filter(|extras| has_only(extras, "[],._- "))?;
        let location = location.split(['#', '[']).next()?.trim().replace('\\', "/").replace("%2B", "+");
        let path = location.strip_prefix("file:").or((!reference.contains("://")).then_some(&location))?;
        let file = path.rsplit('/').next().filter(|file| file.ends_with(".whl") && has_only(file, "._-+!"));
        let name = file.map_or_else(|| name_in(named), |file| package_of(Path::new(file)));
        // `pip freeze` writes the absolute path on the customer's machine.
        let tails = path.rmatch_indices('/').take(DEPTH_MAX).map(|(at, _)| &path[at + 1..]).chain([path]);
        match file.zip(tails.filter_map(|tail| file_in(self.folder, Path::new(tail))).last()) {
            Some((file, found)) => {
                self.list.archives.insert(Path::new(WHEELS).join(file), self.folder.join(found));
                Some((name, format!("./{WHEELS}/{file}{extras}")))
            }
            None => (name == SDK).then(|| (name, format!("{SDK}{extras}"))),
        }
    }
}

/// Joins continued lines, and drops comments. Each has the number of its first line.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let (mut lines, mut continued) = (Vec::new(), None);
    for (number, line) in (1..).zip(text.lines().chain([""]).map(smr_text::unmarked).map(str::trim_end)) {
        let (first, mut joined) = continued.take().unwrap_or((number, String::new()));
        let begins_word = |at: &usize| line[..*at].chars().next_back().is_none_or(char::is_whitespace);
        let line = &line[..line.match_indices('#').map(|(at, _)| at).find(begins_word).unwrap_or(line.len())];
        joined += line.trim_end_matches('\\');
        if line.ends_with('\\') {
            continued = Some((first, joined));
        } else if !joined.trim().is_empty() {
            lines.push((first, single_spaced(&joined)));
        }
    }
    lines
}

fn single_spaced(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Whether the text has only letters, digits and these signs. For pip, a dash after a space begins an option.
fn has_only(text: &str, signs: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c)) && !text.contains(" -")
}
