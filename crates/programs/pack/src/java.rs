//! The class path and the module path of Java.
//!
//! An entry below the description's directory keeps its place among the files. Any other one goes to the
//! packages, and the command names its copy. A jar takes its `Class-Path` along, in the same relative places.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use crate::archive::{Origin, children, real};
use crate::sources::{PACKAGES, Sources, loadable};
use crate::{PackError, jar};

const CLASS_PATH: [&str; 3] = ["-cp", "-classpath", "--class-path"];

/// Further options that are followed by a list of paths.
const OTHER_PATHS: [&str; 4] = ["-jar", "-p", "--module-path", "--upgrade-module-path"];

/// Beginnings of options that load code from a path within their value.
const WITH_CODE: [&str; 4] = ["-javaagent:", "-agentpath:", "-Xbootclasspath/a:", "--patch-module"];

/// Further options whose value is a word of its own.
const WITH_VALUE: [&str; 8] = [
    "--add-exports",
    "--add-modules",
    "--add-opens",
    "--add-reads",
    "--enable-native-access",
    "--limit-modules",
    "--patch-module",
    "--source",
];

const VARIABLE: &str = "CLASSPATH";

/// Folders that may lie above a class.
const DEPTH_MAX: usize = 16;

/// `inherited` is `CLASSPATH` in the shell of the user.
pub(crate) fn add(sources: &mut Sources, inherited: Option<String>) -> Result<(), PackError> {
    let (mut words, mut has_class_path) = (sources.line.arguments.clone(), false);
    let mut walk = Walk { sources, copied: 0 };
    let mut rest = words.iter_mut();
    // The words after the main class or the jar belong to the application.
    while let Some(word) = rest.next().filter(|word| word.starts_with(['-', '@'])) {
        let (option, value) = word.split_once('=').map_or((&**word, None), |(name, it)| (name, Some(it)));
        if WITH_CODE.iter().any(|start| option.starts_with(start)) {
            let advice = "Name it by a relative path, and list it in `files`";
            walk.sources.stays_installed(&format!("the code of {option}, unless `files` has it"), advice);
        }
        has_class_path |= CLASS_PATH.contains(&option) || option == "-jar";
        match (CLASS_PATH.contains(&option) || OTHER_PATHS.contains(&option), value) {
            (true, Some(list)) => *word = format!("{option}={}", walk.list(list)?),
            (true, None) => rest.next().map_or(Ok(()), |list| walk.list(list).map(|copy| *list = copy))?,
            (false, None) if WITH_VALUE.contains(&option) => drop(rest.next()),
            (false, _) if word.starts_with('@') => {
                walk.sources.stays_installed(&format!("the class path in {word}"), "Name it with -cp");
            }
            (false, _) => {}
        }
        if ["-jar", "-m", "--module"].contains(&word.as_str()) {
            break;
        }
    }
    match walk.sources.line.env.0.get(VARIABLE).cloned().or(inherited) {
        _ if has_class_path => {}
        Some(list) => {
            let copy = walk.list(&list)?;
            sources.line.env.0.insert(VARIABLE.to_owned(), copy);
        }
        None => drop(walk.list(".")?),
    }
    sources.line.arguments = words;
    Ok(())
}

struct Walk<'a> {
    sources: &'a mut Sources,
    copied: usize,
}

impl Walk<'_> {
    /// Copies a list of entries, and returns the list of their copies.
    fn list(&mut self, list: &str) -> Result<String, PackError> {
        Ok(list.split(':').map(|entry| self.entry(entry)).collect::<Result<Vec<_>, _>>()?.join(":"))
    }

    fn entry(&mut self, entry: &str) -> Result<String, PackError> {
        let base = self.sources.base.clone();
        let dir = entry.strip_suffix('*').filter(|dir| dir.is_empty() || dir.ends_with('/'));
        let Ok(path) = base.join(dir.unwrap_or(entry)).canonicalize() else {
            if entry.starts_with('/') {
                self.sources
                    .stays_installed(&format!("{entry}, which is not here"), "Copy it to this machine");
            }
            return Ok(entry.to_owned());
        };
        let is_jar = |path: &PathBuf| path.extension().is_some_and(|it| it.eq_ignore_ascii_case("jar"));
        let named = match dir {
            Some(_) => children(&path)?.iter().map(|child| path.join(child)).filter(is_jar).collect(),
            None => vec![path.clone()],
        };
        let parts = self.with_class_paths(named);
        let has_all = |dir: &&Path| parts.iter().all(|part| part.starts_with(dir));
        let top = path.ancestors().skip(1).find(has_all).unwrap_or(Path::new("/"));
        let below = |path: &Path, dir: &Path| path.strip_prefix(dir).expect("it is below").to_owned();
        let copy = if has_all(&&*base) && path.starts_with(&base) {
            let classes = |part: &PathBuf| match *part == base {
                true => {
                    loadable(&base, &["class", "properties"], DEPTH_MAX).iter().map(PathBuf::from).collect()
                }
                false => vec![below(part, &base)],
            };
            self.sources.files.extend(parts.iter().flat_map(classes));
            if Path::new(entry).is_relative() && normal(&base.join(dir.unwrap_or(entry))) == path {
                return Ok(entry.to_owned());
            }
            Path::new(".").join(below(&path, &base))
        } else {
            self.copied += 1;
            let name = Path::new("class-path").join(self.copied.to_string());
            for part in &parts {
                self.sources.packages.add(&name.join(below(part, top)), &real(part)?, Origin::Named)?;
            }
            Path::new(PACKAGES).join(name).join(below(&path, top))
        };
        Ok(copy.display().to_string() + dir.map_or("", |_| "/*"))
    }

    /// These paths, and all that their jars refer to. A folder stands for what is in it.
    fn with_class_paths(&mut self, mut open: Vec<PathBuf>) -> BTreeSet<PathBuf> {
        let mut parts = BTreeSet::new();
        while let Some(path) = open.pop() {
            if !path.exists() || !parts.insert(path.clone()) {
                continue;
            }
            for entry in jar::class_path(&path) {
                if entry.starts_with('/') {
                    let what = format!("{entry} in the Class-Path of {}", path.display());
                    self.sources.stays_installed(&what, "Name it there by a relative path");
                } else {
                    open.push(normal(&path.with_file_name(entry)));
                }
            }
        }
        let is_inner = |part: &&PathBuf| part.ancestors().skip(1).any(|dir| parts.contains(dir));
        parts.iter().filter(|part| !is_inner(part)).cloned().collect()
    }
}

/// An absolute path without `.` and `..`, as a URL resolves them.
fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(normal.pop()),
            part => normal.push(part),
        }
    }
    normal
}
