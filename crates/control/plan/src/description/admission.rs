//! The keys of `[application]` that guard against the application itself: `fuzz` and `confine`.

use serde::{Deserialize, Serialize};

use super::reader::{Reader, Section};
use super::{Application, Transport, one_of};
use crate::RemovedMode;

/// What a finding of the fuzzer means for a new program.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fuzzing {
    #[default]
    Warn,
    /// The program is refused.
    Required,
    /// The fuzzer does not run.
    Off,
}

impl Fuzzing {
    pub(crate) fn is_default(&self) -> bool {
        *self == Fuzzing::default()
    }
}

pub(super) fn fuzz(reader: &mut Reader<'_>) -> Option<Fuzzing> {
    reader.stated(Section::Application, "fuzz")?;
    let found = reader.text(Section::Application, "fuzz")?;
    let values = [("warn", Fuzzing::Warn), ("required", Fuzzing::Required), ("off", Fuzzing::Off)];
    one_of(reader, "fuzz", &found, &values)
}

pub(super) fn is_confined(reader: &mut Reader<'_>, application: Option<&Application>) -> bool {
    let Some(found) = reader.flag(Section::Application, "confine").filter(|found| found.value) else {
        return false;
    };
    let (message, help) = match application {
        Some(Application::Builtin(_) | Application::Program(_)) => (
            "this application is a part of its replica, which needs keys and a network",
            "leave `confine` out: it belongs to `command`, `commands` and `image`",
        ),
        Some(Application::Command(commands)) if commands.transport == Transport::Tcp => (
            "a confined application has no network, so it cannot use transport = \"tcp\"",
            "leave `transport` out",
        ),
        _ => return true,
    };
    reader.problem(found.span, message, help);
    false
}

/// Their keys are accepted with `true`, which holds for every program.
pub(super) fn refuse_removed_modes(reader: &mut Reader<'_>) {
    for mode in RemovedMode::ALL {
        if let Some(found) = reader.flag(Section::Application, mode.key()).filter(|found| !found.value) {
            let message = format!("`{} = false` is no longer supported", mode.key());
            reader.problem(found.span, message, format!("{}, then remove this key", mode.step()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Description;

    fn read(lines: &str) -> Result<(Fuzzing, bool), String> {
        let read = Description::parse(&format!("name = 'a'\n[wish]\n[application]\n{lines}"), "a.toml", &[]);
        read.map(|read| (read.fuzz, read.is_confined)).map_err(|error| error.to_string())
    }

    #[test]
    fn any_application_is_fuzzed_and_only_a_separate_one_without_tcp_is_confined() {
        assert_eq!(read("command = ['a']"), Ok((Fuzzing::Warn, false)));
        assert_eq!(read("program = 'a'\nfuzz = 'off'\nconfine = false"), Ok((Fuzzing::Off, false)));
        assert_eq!(read("image = 'a'\nfuzz = 'required'\nconfine = true"), Ok((Fuzzing::Required, true)));
        for (lines, reason) in [
            ("program = 'a'\nconfine = true", "a part of its replica"),
            ("command = ['a']\ntransport = 'tcp'\nconfine = true", "has no network"),
            ("command = ['a']\nconfine = 'yes'", "must be true or false"),
            ("command = ['a']\nfuzz = 'always'", "\"required\""),
        ] {
            let error = read(lines).unwrap_err();
            assert!(error.contains(reason), "{lines}: {error}");
        }
    }
}
