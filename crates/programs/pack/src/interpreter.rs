//! Asks an interpreter which native code it can load. An application may bring its own interpreter, so that
//! of a confined command is asked in a sandbox.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::CommandLine;
use crate::abi::Abi;
use crate::confinement::{Sandbox, View};

/// Prints the fields of [`Python`], one a line.
const PYTHON: &str = "\
import _imp, os, sys
print(_imp.extension_suffixes()[0].split('.')[1])
try: print(os.confstr('CS_GNU_LIBC_VERSION'))
except (OSError, ValueError): print()
print(os.path.basename(os.path.dirname(os.__file__)))
print(os.path.realpath(getattr(sys, '_base_executable', sys.executable)))
for path in sys.path:
    if path.endswith('-packages'): print(path)";

const NODE: &str = "process.report.excludeNetwork = true; \
    `node-abi-${process.versions.modules}\\n${process.report.getReport().header.glibcVersionRuntime}`";

impl Abi {
    pub(crate) fn of_node(line: &CommandLine, node: &Path) -> Option<Abi> {
        Abi::read(&mut printed(line, node, ["-p", NODE])?.lines())
    }
}

pub(crate) struct Python {
    pub(crate) abi: Abi,
    /// The folder in `lib` of a virtual environment, such as `python3.15`.
    pub(crate) library: String,
    /// Its executable outside of any virtual environment.
    pub(crate) base: PathBuf,
    /// The folders of its installed packages.
    pub(crate) sites: Vec<String>,
}

/// Whether Python looks for its installed packages. Their `.pth` files may take longer than all the rest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sites {
    Wanted,
    Skipped,
}

impl Python {
    /// `None` if `program` does not run.
    pub(crate) fn ask(line: &CommandLine, program: &Path, sites: Sites) -> Option<Python> {
        let printed = printed(line, program, [if sites == Sites::Wanted { "-c" } else { "-ISc" }, PYTHON])?;
        let mut lines = printed.lines();
        let (abi, library, base) = (Abi::read(&mut lines)?, lines.next()?.to_owned(), lines.next()?.into());
        // It becomes the name of a folder outside of any sandbox.
        let is_name = Path::new(&library).file_name().is_some_and(|name| *name == *library);
        is_name.then(|| Python { abi, library, base, sites: lines.map(str::to_owned).collect() })
    }
}

fn printed(line: &CommandLine, program: &Path, arguments: [&str; 2]) -> Option<String> {
    if line.is_confined {
        let mut view = View::system();
        let words = [view.install(program)?].into_iter().chain(arguments.map(PathBuf::from));
        return Sandbox::new(view, words).answer().ok();
    }
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
    String::from_utf8(output.stdout).ok().filter(|_| output.status.success())
}
