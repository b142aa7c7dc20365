//! Images for the places of tests. They are made from files of this machine, because there is no registry.

use std::path::Path;
use std::process::Command;

use super::Dockerd;

/// Packs the interpreter `$1` and its libraries at their paths into the file `$2`, and the SDK with its
/// dependencies. Prints the folder of the interpreter.
const PYTHON: &str = r#"
set -euo pipefail
value() { "$1" -c "import os, sys, sysconfig, smrcloud; print($2)"; }
bin=$(value "$1" 'sys.base_prefix')/bin
standard=$(value "$1" 'sysconfig.get_path("stdlib")')
packages=$(value "$1" 'sysconfig.get_path("purelib")')
sdk=$(value "$1" 'os.path.realpath(smrcloud.__path__[0])')
libraries=$(ldd "$bin/python3" "$standard"/lib-dynload/*.so "$packages"/google/_upb/*.so |
    grep -o '/[^ ]* (0x' | cut -d' ' -f1 | xargs realpath --no-symlinks | sort -u)
tar --create --file "$2" --dereference --hard-dereference --mode=a+rX --exclude='*.opt-?.pyc' \
    --exclude="$standard"/{test,site-packages,'config-*',idlelib,ensurepip,lib2to3,tkinter} \
    --transform="s,^${packages#/},packages,;s,^${sdk#/},packages/smrcloud," \
    "$bin/python3" "$standard" "$sdk" "$packages"/{google,typing_extensions.py} $libraries
printf %s "$bin"
"#;

/// Writes the files of an image whose `python3` runs applications of the SDK with `PYTHONPATH=/packages`.
/// `environment` is the virtual environment that `sdk/python/build` makes. Returns the value for `PATH`.
pub(crate) fn python_root(environment: &Path, archive: &Path) -> String {
    let python = environment.canonicalize().expect("an environment").join("bin/python");
    let output = Command::new("bash").args(["-c", PYTHON, "bash"]).args([&python, archive]).output();
    let output = output.expect("`bash` runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

impl Dockerd {
    /// Makes an image of [`python_root`].
    pub(crate) fn import_python(&self, environment: &Path, name: &str) {
        let archive = tempfile::NamedTempFile::new().expect("a file");
        let (bin, archive) =
            (python_root(environment, archive.path()), archive.path().to_str().expect("text"));
        self.import(
            r#"docker import --change "ENV PATH=$1 PYTHONPATH=/packages" "$2" "$3""#,
            &[&bin, archive, name],
        );
    }

    /// Makes an image without files, so it lacks even a C library.
    pub(crate) fn import_empty(&self, name: &str) {
        self.import("tar --create --files-from /dev/null | docker import - \"$1\"", &[name]);
    }

    fn import(&self, script: &str, arguments: &[&str]) {
        let mut shell = Command::new("bash");
        shell.args(["-c", script, "bash"]).args(arguments).env("DOCKER_HOST", self.address());
        let output = shell.output().expect("`bash` runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
