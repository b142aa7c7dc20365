//! The applications that the SDKs build.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

pub(crate) static PYTHON: Sdk = Sdk::new("python");
pub(crate) static GO: Sdk = Sdk::new("go");
pub(crate) static JAVA: Sdk = Sdk::new("java");
pub(crate) static TYPESCRIPT: Sdk = Sdk::new("typescript");

pub(crate) struct Sdk {
    language: &'static str,
    built: OnceLock<Result<(), String>>,
}

impl Sdk {
    const fn new(language: &'static str) -> Sdk {
        Sdk { language, built: OnceLock::new() }
    }

    /// A file that the SDK's `build` makes.
    pub(crate) fn built(&self, name: &str) -> PathBuf {
        let dir = repository().join("sdk").join(self.language);
        if let Err(why) = self.built.get_or_init(|| build(&dir)) {
            panic!("sdk/{} cannot be built here: {why}", self.language);
        }
        dir.join(".build").join(name)
    }
}

/// The source of the clinic in Python.
pub(crate) fn clinic() -> String {
    std::fs::read_to_string(repository().join("examples/clinic/python/clinic.py")).expect("the example")
}

/// The same, with one piece replaced.
pub(crate) fn clinic_with(old: &str, new: &str) -> String {
    let source = clinic();
    assert!(source.contains(old), "the example has no {old}");
    source.replace(old, new)
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn build(dir: &Path) -> Result<(), String> {
    let output = Command::new(dir.join("build")).output().map_err(|error| error.to_string())?;
    if output.status.success() { Ok(()) } else { Err(super::service::text(&output)) }
}
