//! Single words of a command line: the name of this program, and the values of flags.

use std::path::Path;
use std::time::Duration;

use clap::builder::ValueParser;
use smr_text::shell::quoted;
use smr_text::units::Quantity;

pub(crate) const NAME: &str = "smrcloud";

/// Reads the value of a flag as a [`Duration`]. With `allow_hyphen_values`, the error for `-1s` names the
/// flag.
pub(crate) fn duration(quantity: Quantity) -> ValueParser {
    ValueParser::new(move |text: &str| quantity.read(text).map(Duration::from_millis))
}

/// As [`duration`], for a `usize` of bytes.
pub(crate) fn size(quantity: Quantity) -> ValueParser {
    let bytes = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
    ValueParser::new(move |text: &str| quantity.read(text).map(bytes))
}

/// The word by which a user here calls this program: its name if the shell finds it, otherwise its path.
pub(crate) fn own_name() -> String {
    let Ok(exe) = std::env::current_exe() else { return NAME.to_owned() };
    let path = std::env::var_os("PATH").unwrap_or_default();
    // The shell may find another release.
    let found = std::env::split_paths(&path).map(|dir| dir.join(NAME)).find(|file| file.is_file());
    if found.is_some_and(|found| found.canonicalize().is_ok_and(|found| found == exe)) {
        // The `PATH` of npx is not that of the shell. With `--no`, npx asks no registry for the name.
        let is_under_npm = std::env::var_os("npm_command").is_some();
        return if is_under_npm { format!("npx --no {NAME}") } else { NAME.to_owned() };
    }
    shell_word(exe.strip_prefix(std::env::current_dir().unwrap_or_default()).unwrap_or(&exe))
}

/// The word with which a shell runs the program at `path`.
fn shell_word(path: &Path) -> String {
    let path = path.to_string_lossy();
    let path = if path.contains('/') { path.into_owned() } else { format!("./{path}") };
    quoted(&path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_runs_the_word_for_a_path() {
        let word = |path| shell_word(Path::new(path));
        assert_eq!(word("target/debug/smrcloud"), "target/debug/smrcloud");
        assert_eq!(word("smrcloud"), "./smrcloud");
        assert_eq!(word("/ann's code/smrcloud"), r"'/ann'\''s code/smrcloud'");
    }
}
