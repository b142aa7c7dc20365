//! Copies the sources to a directory of their own, inserts every known bug, and builds the programs that find
//! bugs.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::Trouble;
use super::bugs::{Bug, with_bugs};
use super::filters::Filters;
use super::search::{COMMAND, Programs, Search};
use crate::{process, root, target};

/// The root of `sim_suite`.
const SUITE: &str = "crates/tools/sim/tests/main.rs";

/// Cargo distinguishes crates of two workspaces only by name and version. Both workspaces share a target
/// directory. With the same version, a crate with bugs would be used in the product.
const VERSION: (&str, &str) =
    ("[workspace.package]\nversion = \"", "[workspace.package]\nversion = \"0.0.0-with-known-bugs+");

/// Makes the copy and builds the programs of these searches. Returns their paths.
pub(crate) fn build(bugs: &[Bug], searches: &[Search<'_>]) -> Result<Programs, Trouble> {
    let target = std::path::absolute(target()).map_err(Trouble::Start)?;
    let copy = target.join("hunt");
    write(&copy, bugs)?;
    let mut cargo = process::cargo();
    cargo.current_dir(&copy).args(["build", "--workspace", "--message-format=json"]);
    // With one test among the targets, all builds have the features of tests.
    for program in programs(searches).into_iter().chain(["runs"]) {
        cargo.args([if program == COMMAND { "--bin" } else { "--test" }, program]);
    }
    cargo.env("CARGO_INCREMENTAL", "0").arg("--target-dir").arg(&target);
    let built = cargo.stderr(Stdio::inherit()).output().map_err(Trouble::Start)?;
    let said = String::from_utf8_lossy(&built.stdout);
    let messages = said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    if !built.status.success() {
        let errors = messages.filter_map(|message| Some(message["message"]["rendered"].as_str()?.to_owned()));
        return Err(Trouble::Build(errors.collect()));
    }
    let program = |message: Value| {
        let name = message["target"]["name"].as_str()?.to_owned();
        Some((name, PathBuf::from(message["executable"].as_str()?)))
    };
    Ok(messages.filter_map(program).collect())
}

/// Writes the sources to `copy`. Unchanged files are not written again, so they are not compiled again.
fn write(copy: &Path, bugs: &[Bug]) -> Result<(), Trouble> {
    let root = root();
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--deduplicate"];
    let listed = Command::new("git").args(list).current_dir(&root).output();
    let listed = listed.map_err(Trouble::Start)?.stdout;
    assert!(!listed.is_empty(), "git knows no files in {}", root.display());
    let edited = Bug::files(bugs);
    let targets: Vec<_> = programs(&Search::all(bugs)).into_iter().filter_map(further_target).collect();
    let last = copy.with_extension("last");
    absent(fs::remove_dir_all(&last), &last)?;
    absent(fs::rename(copy, &last), copy)?;
    for file in String::from_utf8_lossy(&listed).split_terminator('\0') {
        let path = root.join(file);
        if !path.is_file() {
            continue;
        }
        let mut bytes = fs::read(&path).map_err(|error| Trouble::File { path: path.clone(), error })?;
        if edited.contains(file) {
            bytes = with_bugs(&String::from_utf8_lossy(&bytes), file, bugs)?.into_bytes();
        }
        if let Some(filters) = Filters::of(file, bugs) {
            bytes = filters.apply(&String::from_utf8_lossy(&bytes)).into_bytes();
        }
        if file == "Cargo.toml" {
            bytes = String::from_utf8_lossy(&bytes).replace(VERSION.0, VERSION.1).into_bytes();
        }
        if file == SUITE {
            bytes = suite(bugs).into_bytes();
        }
        for (_, entries) in targets.iter().filter(|(manifest, _)| manifest == file) {
            bytes.extend_from_slice(entries.as_bytes());
        }
        put(&copy.join(file), &last.join(file), &bytes)?;
        // Cargo executes a script of the copy.
        let kept = fs::metadata(&path).and_then(|it| fs::set_permissions(copy.join(file), it.permissions()));
        kept.map_err(|error| Trouble::File { path, error })?;
    }
    absent(fs::remove_dir_all(&last), &last)
}

fn programs<'a>(searches: &[Search<'a>]) -> BTreeSet<&'a str> {
    searches.iter().map(|search| search.ground.program_and_arguments().0).collect()
}

/// The manifest and the entries for a program that the product does not have.
fn further_target(program: &str) -> Option<(String, String)> {
    let (folder, kind, entries) = match program {
        "sim_suite" => return None,
        "runs" => ("sim", "test", "path = '../../../bugs/runs.rs'\nharness = false"),
        COMMAND => ("smrcloud", "bin", "path = 'src/main.rs'"),
        // As a target of their own, the unit tests of a crate are built without those of other crates, but
        // with the same features. So compiled dependencies are reused.
        folder => (folder, "test", "path = 'src/lib.rs'"),
    };
    let manifest = crate::crate_folder(folder).join("Cargo.toml").display().to_string();
    Some((manifest, format!("\n[[{kind}]]\nname = '{program}'\n{entries}\n")))
}

/// A root for `sim_suite` with only the modules that the bugs name, because the others take time to compile.
fn suite(bugs: &[Bug]) -> String {
    let tests = bugs.iter().flat_map(|bug| &bug.tests);
    let named = tests.filter_map(|tests| Some(tests.strip_prefix("sim_suite ")?.split_once("::")?.0));
    // `model_lanes` uses the explorer of `model`.
    let modules: BTreeSet<&str> = named.chain(["model"]).collect();
    let modules: String = modules.into_iter().map(|module| format!("mod {module};\n")).collect();
    format!("//! The tests that find known bugs.\n\n{modules}")
}

/// Creates a file. An unchanged one is moved from the last copy.
fn put(path: &Path, last: &Path, bytes: &[u8]) -> Result<(), Trouble> {
    let folder = path.parent().expect("a file in a folder");
    let made = fs::create_dir_all(folder).and_then(|()| match fs::read(last) {
        Ok(same) if same == bytes => fs::rename(last, path),
        _ => fs::write(path, bytes),
    });
    made.map_err(|error| Trouble::File { path: path.into(), error })
}

/// Ignores the error of a missing file.
fn absent(done: io::Result<()>, path: &Path) -> Result<(), Trouble> {
    match done {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Trouble::File { path: path.into(), error })
        }
        _ => Ok(()),
    }
}
