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
use super::search::Programs;
use crate::{process, root, target};

/// The programs that find bugs: `runs`, tests of the simulator, and the unit tests of three crates.
const PROGRAMS: [&str; 5] = ["runs", "sim_suite", "app", "cloud", "uds"];

/// The root of `sim_suite`.
const SUITE: &str = "crates/sim/tests/main.rs";

/// Targets that the product does not have. For the three crates these are their unit tests. As targets of
/// their own, they are built without the tests of other crates, but with the same features, so compiled
/// dependencies are reused.
const TARGETS: [(&str, &str); 4] = [
    ("crates/sim/Cargo.toml", "name = \"runs\"\npath = \"../../bugs/runs.rs\"\nharness = false\n"),
    ("crates/app/Cargo.toml", "name = \"app\"\npath = \"src/lib.rs\"\n"),
    ("crates/cloud/Cargo.toml", "name = \"cloud\"\npath = \"src/lib.rs\"\n"),
    ("crates/uds/Cargo.toml", "name = \"uds\"\npath = \"src/lib.rs\"\n"),
];

/// Cargo distinguishes crates of two workspaces only by name and version. Both workspaces share a target
/// directory. With the same version, a crate with bugs would be used in the product.
const VERSION: (&str, &str) =
    ("[workspace.package]\nversion = \"", "[workspace.package]\nversion = \"0.0.0-with-known-bugs+");

/// Makes the copy and builds the programs. Returns their paths.
pub(crate) fn build(bugs: &[Bug]) -> Result<Programs, Trouble> {
    let target = std::path::absolute(target()).map_err(Trouble::Start)?;
    let copy = target.join("hunt");
    write(&copy, bugs)?;
    let mut cargo = process::cargo();
    cargo.current_dir(&copy).arg("test").args(["--no-run", "--workspace", "--message-format=json"]);
    cargo.args(PROGRAMS.into_iter().flat_map(|program| ["--test", program]));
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
        if file == "Cargo.toml" {
            bytes = String::from_utf8_lossy(&bytes).replace(VERSION.0, VERSION.1).into_bytes();
        }
        if file == SUITE {
            bytes = suite(bugs).into_bytes();
        }
        for (_, entries) in TARGETS.iter().filter(|(manifest, _)| *manifest == file) {
            bytes.extend_from_slice(format!("\n[[test]]\n{entries}").as_bytes());
        }
        put(&copy.join(file), &last.join(file), &bytes)?;
    }
    absent(fs::remove_dir_all(&last), &last)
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
