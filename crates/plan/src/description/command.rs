//! The keys of `[application]` for an application in a process of its own.

use std::path::{Component, Path};

use serde::{Deserialize, Serialize};
use smr_replica::programs::BUILDS_MAX;

use super::one_of;
use super::reader::{Found, Reader, Section};
use crate::words::quoted;

/// An application in any language, which each replica starts as a process.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Commands {
    /// The words of a command line for each build. Replicas run them in turn.
    pub builds: Vec<Vec<String>>,
    /// Files and folders that the builds need besides those in their words. They are below the directory of
    /// the description.
    pub files: Vec<String>,
    pub transport: Transport,
}

/// How the process reaches its replica.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    #[default]
    Unix,
    /// A loopback port, for gRPC libraries without Unix sockets.
    Tcp,
}

/// Keys that have a meaning only beside `command` or `commands`.
pub(super) const OPTIONS: [&str; 2] = ["files", "transport"];

const IMAGE_BYTES_MAX: usize = 512;

pub(super) fn command(reader: &mut Reader<'_>) -> Option<Commands> {
    let span = reader.stated(Section::Application, "command")?;
    let value = reader.texts(Section::Application, "command");
    let build = value.and_then(|value| words(reader, &Found { value, span }));
    let (files, transport) = options(reader);
    Some(Commands { builds: vec![build?], files, transport })
}

pub(super) fn commands(reader: &mut Reader<'_>) -> Option<Commands> {
    let builds = builds(reader);
    let (files, transport) = options(reader);
    Some(Commands { builds: builds?, files, transport })
}

/// The name of a container image. It cannot be mistaken for an option of `docker`.
pub(super) fn image(reader: &mut Reader<'_>, section: Section) -> Option<String> {
    let Found { value: name, span } = reader.text(section, "image")?;
    let fits = name.len() <= IMAGE_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c));
    if !fits {
        reader.problem(span, "this cannot be the name of an image", "for example: image = \"clinic:1.4\"");
    }
    fits.then(|| name.to_owned())
}

/// The values of [`OPTIONS`].
pub(super) fn options(reader: &mut Reader<'_>) -> (Vec<String>, Transport) {
    (paths(reader, Section::Application, "files").unwrap_or_default(), transport(reader).unwrap_or_default())
}

fn builds(reader: &mut Reader<'_>) -> Option<Vec<Vec<String>>> {
    let mut builds = Vec::new();
    for found in reader.lists(Section::Application, "commands")? {
        let build = words(reader, &found)?;
        if builds.contains(&build) {
            reader.problem(found.span, "this command is listed twice", "leave one of them out");
        }
        builds.push(build);
    }
    if !(1..=BUILDS_MAX).contains(&builds.len()) {
        let at = reader.stated(Section::Application, "commands").expect("it was read");
        let message = format!("`commands` cannot list {} commands", builds.len());
        reader.problem(at, message, format!("list 1 to {BUILDS_MAX} builds of one application"));
    }
    Some(builds)
}

pub(super) fn words(reader: &mut Reader<'_>, line: &Found<Vec<Found<&str>>>) -> Option<Vec<String>> {
    if line.value.first().is_none_or(|first| first.value.is_empty()) {
        let help = "for example: [\"python3\", \"clinic.py\"]";
        reader.problem(line.span.clone(), "this command names no program", help);
        return None;
    }
    for word in line.value.iter().filter(|word| word.value.contains(char::is_control)) {
        reader.problem(word.span.clone(), "this word has a control character", "put a script into a file");
    }
    Some(line.value.iter().map(|word| word.value.to_owned()).collect())
}

/// A list of paths below the directory of the description.
pub(super) fn paths(reader: &mut Reader<'_>, section: Section, key: &'static str) -> Option<Vec<String>> {
    reader.stated(section, key)?;
    let files = reader.texts(section, key)?;
    for file in files.iter().filter(|file| !is_below(file.value)) {
        let message = format!("{} is no path below the directory of the description", quoted(file.value));
        reader.problem(file.span.clone(), message, "put it there, or a symbolic link to it");
    }
    Some(files.iter().map(|file| file.value.to_owned()).collect())
}

fn is_below(path: &str) -> bool {
    let descends = |part| matches!(part, Component::Normal(_) | Component::CurDir);
    !path.is_empty() && !path.contains(char::is_control) && Path::new(path).components().all(descends)
}

fn transport(reader: &mut Reader<'_>) -> Option<Transport> {
    reader.stated(Section::Application, "transport")?;
    let found = reader.text(Section::Application, "transport")?;
    one_of(reader, "transport", &found, &[("unix", Transport::Unix), ("tcp", Transport::Tcp)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Application, Description};

    fn read(lines: &str) -> Result<Application, String> {
        let text = format!("name = 'a'\n[application]\n{lines}\n[wish]\nfaults = 1\nagainst = 'crash'");
        let read = Description::parse(&text, "a.toml", &["kv"]);
        read.map(|description| description.application).map_err(|error| error.to_string())
    }

    #[test]
    fn an_application_may_be_command_lines_or_an_image() {
        let commands = Commands {
            builds: vec![vec!["node".into(), "a.js".into()], vec!["./a".into()]],
            files: vec!["lib".into()],
            transport: Transport::Tcp,
        };
        let lines = "commands = [['node', 'a.js'], ['./a']]\nfiles = ['lib']\ntransport = 'tcp'";
        assert_eq!(read(lines), Ok(Application::Command(commands)));
        assert_eq!(read("command = ['./a']").unwrap(), read("commands = [['./a']]").unwrap());
        assert_eq!(read("image = 'team/a:1'"), Ok(Application::Image("team/a:1".into())));
    }

    #[test]
    fn a_wrong_command_is_refused_with_the_reason() {
        for (lines, reason) in [
            ("command = 'node a.js'", "`command` must be a list"),
            ("command = []", "names no program"),
            ("command = ['a', \"\\u0000\"]", "control character"),
            ("commands = ['node', 'a.js']", "`commands` must be a list of lists"),
            ("commands = []", "cannot list 0 commands"),
            ("commands = [['a'], ['a']]", "listed twice"),
            ("command = ['a']\nfiles = ['lib/../..']", "is no path below"),
            ("command = ['a']\nfiles = ['/lib']", "is no path below"),
            ("command = ['a']\ntransport = 'udp'", "\"tcp\""),
            ("command = ['a']\nimage = 'a'", "both `command` and `image`"),
            ("image = '--help'", "cannot be the name of an image"),
            ("image = 'a'\ntransport = 'tcp'", "`transport` has no meaning beside `image`"),
            ("program = 'a'\nfiles = []", "`files` has no meaning beside `program`"),
        ] {
            let error = read(lines).unwrap_err();
            assert!(error.contains(reason), "{lines}: {error}");
        }
    }
}
