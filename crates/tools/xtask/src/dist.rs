//! `cargo xtask dist`: the packages that install `smrcloud` without Rust. All have the same tree:
//!
//! ```text
//!   bin/smrcloud                  linked statically
//!   share/smrcloud/LANGUAGE/      the SDK that `smrcloud init` copies into a project
//! ```

mod packages;
mod platform;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use crate::process::{Scratch, Trouble, cargo, output};
use packages::Tree;
use platform::Platform;

const LANGUAGES: [&str; 5] = ["python", "typescript", "go", "java", "rust"];

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Default)]
pub(crate) struct Options {
    program: Option<PathBuf>,
    out: Option<PathBuf>,
    is_json: bool,
}

impl Options {
    pub(crate) fn read(mut words: impl Iterator<Item = String>) -> Option<Options> {
        let mut options = Options::default();
        while let Some(word) = words.next() {
            match word.as_str() {
                "--json" => options.is_json = true,
                "--program" => options.program = Some(words.next()?.into()),
                "--out" => options.out = Some(words.next()?.into()),
                _ => return None,
            }
        }
        Some(options)
    }
}

pub(crate) fn run(options: &Options) -> ExitCode {
    match build(options) {
        Ok(files) if options.is_json => println!("{}", serde_json::json!({ "files": files })),
        Ok(files) => files.iter().for_each(|file| println!("{file}")),
        Err(trouble) => {
            eprintln!("error: {trouble}");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}

fn build(options: &Options) -> Result<Vec<String>, Trouble> {
    let program = options.program.clone().map_or_else(static_program, Ok)?;
    let platform = Platform::of(&program)?;
    if !platform.is_static {
        eprintln!("warning: {} is linked dynamically, so the packages need its libraries", program.display());
    }
    let (scratch, out) = (Scratch::new("dist")?, options.out.clone().unwrap_or(crate::target().join("dist")));
    let out = fs::create_dir_all(&out)
        .and_then(|()| out.canonicalize())
        .map_err(|error| Trouble::File(out, error))?;
    let tree = Tree { dir: scratch.0.join("tree"), work: scratch.0.clone(), out, platform };
    fill(&tree.dir, &program)?;
    eprintln!("packing");
    let names = [tree.archive()?, tree.debian()?, tree.wheel()?, tree.npm()?];
    let sums = output(Command::new("sha256sum").args(&names).current_dir(&tree.out))?;
    crate::process::write(&tree.out.join("SHA256SUMS"), &sums)?;
    Ok(names.iter().map(|name| tree.out.join(name).display().to_string()).collect())
}

/// Builds the command with the C library in it, so that it runs on any distribution.
fn static_program() -> Result<PathBuf, Trouble> {
    // With a named target, the flag spares build scripts and macros, which cannot be static.
    let target = output(Command::new("rustc").args(["--print", "host-tuple"]))?;
    let mut build = cargo();
    build.args(["rustc", "--locked", "--profile", "packaged", "--package", "smrcloud", "--bin", "smrcloud"]);
    build.args(["--target", target.trim(), "--"]);
    // Crates repeat the same generic functions. LLD, which comes with Rust, keeps one copy of each.
    let libraries = output(Command::new("rustc").args(["--print", "target-libdir"]))?;
    let linkers = format!("-B{}/../bin/gcc-ld", libraries.trim());
    build.args([&linkers, "-fuse-ld=lld", "-Wl,--icf=all"].map(|flag| format!("-Clink-arg={flag}")));
    if cfg!(target_env = "gnu") {
        // The linker is the C compiler, so it takes a source file.
        build.arg("-Clink-arg=crates/tools/xtask/src/dist/name_services.c");
        build.arg("-Clink-arg=-Wl,-z,pack-relative-relocs");
    }
    build.env("CARGO_ENCODED_RUSTFLAGS", "-Ctarget-feature=+crt-static");
    // With it, .cargo/rustc-wrapper would link the command at a fixed address.
    build.env_remove("SMALL_PROGRAMS");
    output(build.stderr(Stdio::inherit()))?;
    Ok(crate::target().join(target.trim()).join("packaged/smrcloud"))
}

fn fill(tree: &Path, program: &Path) -> Result<(), Trouble> {
    let installed = tree.join("bin/smrcloud");
    output(Command::new("install").args(["-D", "--"]).arg(program).arg(&installed))?;
    let version = output(Command::new(&installed).arg("--version"))?;
    if version.trim() != format!("smrcloud {VERSION}") {
        let expected = format!("the version {VERSION} of the SDKs: it is {}", version.trim());
        return Err(Trouble::Lacks { place: program.display().to_string(), expected });
    }
    for language in LANGUAGES {
        eprintln!("building the SDK for {language}");
        let copy = tree.join("share/smrcloud").join(language);
        output(Command::new(crate::root().join("sdk/copy")).arg(language).arg(copy))?;
    }
    output(
        Command::new("cp").arg("-R").arg(crate::root().join("apparmor")).arg(tree.join("share/smrcloud")),
    )?;
    output(Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(tree)).map(drop)
}
