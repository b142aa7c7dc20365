//! What the header of a program says about the machine and the loader that it needs. The format is that of
//! elf(5).

/// What a program needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Elf {
    /// As Docker names it.
    pub(super) machine: &'static str,
    /// The path of the loader, if the program is linked dynamically.
    pub(super) loader: Option<String>,
}

/// Machines with 64 bits, by their number in the header.
const MACHINES: [(u16, &str); 5] =
    [(62, "amd64"), (183, "arm64"), (243, "riscv64"), (21, "ppc64le"), (258, "loong64")];

/// `PT_INTERP`: the segment with the path of the loader.
const LOADER: u32 = 3;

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
        let machine = number(program, 18, 2).ok_or(damaged)?;
        let machine = MACHINES.iter().find(|(number, _)| u64::from(*number) == machine);
        let (_, machine) = machine.ok_or("it is made for an unknown kind of machine")?;
        Ok(Elf { machine, loader: loader(program).ok_or(damaged)? })
    }
}

/// `None` if the header is damaged.
fn loader(program: &[u8]) -> Option<Option<String>> {
    let (table, size, count) = (number(program, 32, 8)?, number(program, 54, 2)?, number(program, 56, 2)?);
    for segment in 0..count {
        let at = usize::try_from(table.checked_add(segment * size)?).ok()?;
        if number(program, at, 4)? == u64::from(LOADER) {
            let place = usize::try_from(number(program, at.checked_add(8)?, 8)?).ok()?;
            let length = usize::try_from(number(program, at.checked_add(32)?, 8)?).ok()?;
            let path = program.get(place..place.checked_add(length)?).filter(|_| length <= PATH_BYTES_MAX)?;
            let path = str::from_utf8(path).ok()?.trim_end_matches('\0');
            return path.starts_with('/').then(|| Some(path.to_owned()));
        }
    }
    Some(None)
}

/// A little-endian number of up to eight bytes.
fn number(program: &[u8], at: usize, length: usize) -> Option<u64> {
    let bytes = program.get(at..at.checked_add(length)?)?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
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
        header[..6].copy_from_slice(b"\x7fELF\x02\x01");
        assert!(Elf::read(&header).unwrap_err().contains("unknown"));
        header[18] = 183;
        assert_eq!(Elf::read(&header), Ok(Elf { machine: "arm64", loader: None }));
    }
}
