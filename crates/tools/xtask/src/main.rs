//! Chores of the repository, as `cargo xtask <chore>`.

mod bench;
mod dist;
mod hunt;
mod instructions;
mod process;
mod reference;
mod specs;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask specs|hunt|bench [--json] [--only WORD] [--list]
       cargo xtask bench [--peer PEER]... [--program PATH] [--seconds N] [--rounds N] [--records N]
       cargo xtask dist [--json] [--program PATH] [--out DIR]
       cargo xtask instructions|reference

  specs           checks the specifications in specs/ with TLC, and runs of the simulator against them
  hunt            switches on each known bug in bugs/, which the simulator or a test must find;
                  RECORD=1 records the runs that find them
  bench           measures services on this machine, and writes docs/reference/benchmarks.md
  dist            builds an archive, a Debian package, a wheel and an npm package with a static smrcloud
  instructions    compares the instructions of hot paths with the recorded counts; RECORD=1 records them
  reference       writes the pages of docs/reference on descriptions, limits, metrics, errors and HTTP,
                  and the shared fields of the operator's resource; `limits` is another name for it

  --json          writes what was found to the standard output as JSON
  --only WORD     only the cases, bugs, sections or services whose names contain WORD
  --list          only names them
  --peer PEER     loads another system after each round, and prints ratios. PEER is etcd, zookeeper, or a
                  program that takes CLIENTS SECONDS and prints JSON with operations_per_second, p50_ms,
                  p99_ms, and cpu_ms, the processor time of its servers for one operation
  --program PATH  measures or packs this smrcloud, and builds none
  --out DIR       the folder for the packages (default target/dist)
  --seconds N     the length of a round, 1 to 3600 (default 2)
  --rounds N      the rounds of which the median is taken (default 3)
  --records N     the records of the largest state (default 1000000)

exit codes: 0 all is as expected; 1 something is not; 2 it cannot be checked here, and why; 64 misunderstood";

/// `EX_USAGE` of `sysexits.h`.
const MISUSE: u8 = 64;

/// The options of a chore.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    pub(crate) form: Form,
    pub(crate) what: What,
    /// Selects the cases or bugs whose names contain this text.
    pub(crate) only: String,
    pub(crate) bench: bench::Options,
}

/// The form of the output.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Form {
    #[default]
    Words,
    Json,
}

/// How much a chore does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum What {
    #[default]
    Check,
    Names,
}

fn main() -> ExitCode {
    let mut words = std::env::args().skip(1);
    let name = words.next();
    let chore = match name.as_deref() {
        Some("specs") => specs::run,
        Some("hunt") => hunt::run,
        Some("bench") => bench::run,
        Some("dist") => return dist::Options::read(words).map_or_else(misuse, |options| dist::run(&options)),
        Some("instructions") if words.next().is_none() => return instructions::run(),
        Some("reference" | "limits") if words.next().is_none() => return reference::run(),
        _ => return misuse(),
    };
    let mut wanted = Wanted::default();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--json" => wanted.form = Form::Json,
            "--list" => wanted.what = What::Names,
            "--only" if let Some(only) = words.next() => wanted.only = only,
            option if name.as_deref() == Some("bench") => {
                if words.next().and_then(|value| wanted.bench.set(option, &value)).is_none() {
                    return misuse();
                }
            }
            _ => return misuse(),
        }
    }
    chore(&wanted)
}

fn misuse() -> ExitCode {
    eprintln!("{USAGE}");
    ExitCode::from(MISUSE)
}

/// The root of the repository.
fn root() -> PathBuf {
    let own = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    own.ancestors().nth(3).expect("crates/tools/xtask is three below the root").to_path_buf()
}

/// The folder of a crate such as `sdk-host`, from the root. Most crates are in the folder of their plane.
fn crate_folder(name: &str) -> PathBuf {
    let planes = std::fs::read_dir(root().join("crates")).into_iter().flatten().flatten();
    let mut folders = planes.map(|plane| Path::new("crates").join(plane.file_name()).join(name));
    let in_plane = folders.find(|folder| root().join(folder).join("Cargo.toml").exists());
    in_plane.unwrap_or_else(|| Path::new("crates").join(name))
}

/// The directory for build output.
fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}
