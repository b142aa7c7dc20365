//! The machines on which an executable runs, in the words of each package format.

use std::path::Path;
use std::process::Command;

use crate::process::{Trouble, output};

#[derive(PartialEq, Eq, Debug)]
pub(super) struct Platform {
    /// As `uname -m` prints it.
    pub(super) machine: &'static str,
    pub(super) debian: &'static str,
    pub(super) node: &'static str,
    pub(super) is_static: bool,
}

impl Platform {
    pub(super) fn of(program: &Path) -> Result<Platform, Trouble> {
        let mut readelf = Command::new("readelf");
        let headers =
            output(readelf.env("LC_ALL", "C").args(["--file-header", "--program-headers"]).arg(program))?;
        Platform::from_headers(&headers).ok_or_else(|| Trouble::Lacks {
            place: program.display().to_string(),
            expected: "code for x86-64 or AArch64".to_owned(),
        })
    }

    fn from_headers(headers: &str) -> Option<Platform> {
        let mut lines = headers.lines().map(str::trim);
        let (machine, debian, node) = match lines.find_map(|line| line.strip_prefix("Machine:"))?.trim() {
            "Advanced Micro Devices X86-64" => ("x86_64", "amd64", "x64"),
            "AArch64" => ("aarch64", "arm64", "arm64"),
            _ => return None,
        };
        Some(Platform { machine, debian, node, is_static: !lines.any(|line| line.starts_with("INTERP ")) })
    }

    /// The tags of a wheel. Only a static executable keeps the promises of `manylinux` and `musllinux`.
    pub(super) fn wheel_tags(&self) -> Vec<String> {
        let systems: &[&str] =
            if self.is_static { &["manylinux2014", "manylinux_2_17", "musllinux_1_1"] } else { &["linux"] };
        systems.iter().map(|system| format!("{system}_{}", self.machine)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_static_executable_is_offered_to_all_distributions() {
        let tags =
            |headers: &str| Platform::from_headers(headers).map(|platform| platform.wheel_tags().join("."));
        let all = "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64";
        assert_eq!(tags("  Machine:   AArch64\n  LOAD  0x0").as_deref(), Some(all));
        assert_eq!(tags("  Machine:   AArch64\n  INTERP  0x2").as_deref(), Some("linux_aarch64"));
        assert_eq!(tags("  Machine:   RISC-V"), None);
    }
}
