//! The keys of `[application]` for an application in a process of its own.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};
use smr_replica::programs::BUILDS_MAX;
use smr_text::words::quoted;

use super::one_of;
use super::reader::{Found, Reader, Section};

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
    #[serde(default, skip_serializing_if = "Env::is_empty")]
    pub env: Env,
}

/// Variables for the processes of an application. `Debug` shows only their names, as values may be secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Env(pub BTreeMap<String, String>);

impl Env {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for Env {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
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
pub(super) const OPTIONS: [&str; 3] = ["files", "transport", "env"];

const IMAGE_BYTES_MAX: usize = 512;

pub(super) fn command(reader: &mut Reader<'_>) -> Option<Commands> {
    let span = reader.stated(Section::Application, "command")?;
    let value = reader.texts(Section::Application, "command");
    let build = value.and_then(|value| words(reader, &Found { value, span }));
    let options = options(reader);
    Some(Commands { builds: vec![build?], ..options })
}

pub(super) fn commands(reader: &mut Reader<'_>) -> Option<Commands> {
    let builds = builds(reader);
    let options = options(reader);
    Some(Commands { builds: builds?, ..options })
}

/// Whether the `image` of a confined application is the path of a file.
#[must_use]
pub fn is_image_archive(name: &str) -> bool {
    [".tar", ".tar.gz", ".tgz"].iter().any(|ending| name.ends_with(ending)) && is_below(name)
}

/// The name of a container image. It cannot be mistaken for an option of `docker`.
pub(super) fn image(reader: &mut Reader<'_>, section: Section) -> Option<String> {
    let Found { value: name, span } = reader.text(section, "image")?;
    let fits = name.len() <= IMAGE_BYTES_MAX
        && (name.starts_with(|c: char| c.is_ascii_alphanumeric())
            || name.starts_with("./") && is_image_archive(name))
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c));
    if !fits {
        reader.problem(span, "this cannot be the name of an image", "for example: image = \"clinic:1.4\"");
    }
    fits.then(|| name.to_owned())
}

/// The values of [`OPTIONS`].
pub(super) fn options(reader: &mut Reader<'_>) -> Commands {
    let (files, transport) = (
        paths(reader, Section::Application, "files").unwrap_or_default(),
        transport(reader).unwrap_or_default(),
    );
    Commands { builds: Vec::new(), files, transport, env: env(reader) }
}

/// The Python SDK reads it, and then gives each command a thread.
const PYTHON_THREADS: &str = "SMRCLOUD_THREADS";

fn env(reader: &mut Reader<'_>) -> Env {
    let mut env = Env::default();
    for (Found { value: name, span }, value) in reader.named_texts(Section::Application, "env") {
        let is_name = name.starts_with(|c: char| !c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !is_name {
            let message = format!("{} cannot be the name of a variable", quoted(name));
            reader.problem(span, message, "a name has letters, digits and `_`, and no digit first");
        } else if name.starts_with("SMRCLOUD_") && name != PYTHON_THREADS {
            reader.problem(span, "variables that begin with SMRCLOUD_ are reserved", "choose another name");
        } else if value.contains('\0') {
            reader.problem(span, format!("the value of {name} has a zero byte"), "encode it as text");
        }
        env.0.insert(name.to_owned(), value.to_owned());
    }
    env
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
            env: Env([("KEY".into(), "secret".into())].into()),
        };
        assert!(!format!("{commands:?}").contains("secret"));
        let lines =
            "commands = [['node', 'a.js'], ['./a']]\nfiles = ['lib']\ntransport = 'tcp'\nenv.KEY = 'secret'";
        assert_eq!(read(lines), Ok(Application::Command(commands)));
        assert_eq!(read("command = ['./a']").unwrap(), read("commands = [['./a']]").unwrap());
        assert!(read("command = ['a']\nenv = { SMRCLOUD_THREADS = '1' }").is_ok());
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
            ("command = ['a']\nenv = ['A=b']", "`env` must be a table of texts"),
            ("command = ['a']\nenv = { A = 1 }", "`env` must be a table of texts"),
            ("command = ['a']\nenv = { 'A=' = 'b' }", "cannot be the name of a variable"),
            ("command = ['a']\nenv = { '' = 'b' }", "cannot be the name of a variable"),
            ("command = ['a']\nenv = { SMRCLOUD_HOST = 'b' }", "reserved"),
            ("command = ['a']\nenv = { A = \"\\u0000\" }", "zero byte"),
            ("image = 'a'\nenv = {}", "`env` has no meaning beside `image`"),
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
