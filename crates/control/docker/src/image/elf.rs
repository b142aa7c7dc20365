//! What the header of a program says about the machine and the loader that it needs. The format is that of
//! elf(5).

use object::LittleEndian;
use object::elf::{self, FileHeader64};
use object::read::elf::{FileHeader, ProgramHeader};

/// What a program needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Elf {
    /// As Docker names it.
    pub(super) machine: &'static str,
    /// The path of the loader, if the program is linked dynamically.
    pub(super) loader: Option<String>,
}

/// Longest path of the system, `PATH_MAX`.
const PATH_BYTES_MAX: usize = 4096;

impl Elf {
    /// Reads the header of a program, or explains why no container can run it.
    pub(super) fn read(program: &[u8]) -> Result<Elf, &'static str> {
        if !program.starts_with(b"\x7fELF") {
            return Err("it is not a program in ELF format, and a container has no interpreter for scripts");
        }
        if !program.starts_with(b"\x7fELF\x02\x01") {
            return Err("it is made for a machine that is not little-endian with 64 bits");
        }
        let damaged = "its header is damaged";
        let header = FileHeader64::parse(program).map_err(|_| damaged)?;
        let machine = match header.e_machine(LittleEndian) {
            elf::EM_X86_64 => "amd64",
            elf::EM_AARCH64 => "arm64",
            elf::EM_RISCV => "riscv64",
            elf::EM_PPC64 => "ppc64le",
            elf::EM_LOONGARCH => "loong64",
            _ => return Err("it is made for an unknown kind of machine"),
        };
        Ok(Elf { machine, loader: loader(header, program).ok_or(damaged)? })
    }
}

/// `None` if the header is damaged.
fn loader(header: &FileHeader64<LittleEndian>, program: &[u8]) -> Option<Option<String>> {
    let segments = header.program_headers(LittleEndian, program).ok()?;
    let Some(path) = segments.iter().find_map(|it| it.interpreter(LittleEndian, program).transpose()) else {
        return Some(None);
    };
    let path = str::from_utf8(path.ok()?).ok()?;
    (path.starts_with('/') && path.len() < PATH_BYTES_MAX).then(|| Some(path.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_test_is_a_program_with_a_loader() {
        let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        let elf = Elf::read(&program).unwrap();
        assert!(std::path::Path::new(&elf.loader.unwrap()).exists());
        for length in 4..4096 {
            let _ = Elf::read(&program[..length]);
        }
    }

    #[test]
    fn a_script_and_a_program_for_another_machine_are_refused() {
        assert!(Elf::read(b"#!/bin/sh\n").unwrap_err().contains("scripts"));
        assert!(Elf::read(b"\x7fELF\x01\x01").unwrap_err().contains("64 bits"));
        assert!(Elf::read(b"\x7fELF\x02\x01").unwrap_err().contains("damaged"));
        let mut header = [0; 64];
        header[..7].copy_from_slice(b"\x7fELF\x02\x01\x01");
        assert!(Elf::read(&header).unwrap_err().contains("unknown"));
        header[18] = 183;
        assert_eq!(Elf::read(&header), Ok(Elf { machine: "arm64", loader: None }));
    }
}
