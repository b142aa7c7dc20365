//! How the application of a pack starts, and what identifies it.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_plan::{Env, Transport};
use smr_sdk_host::Secret;

use crate::abi::Abi;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Manifest {
    Command(Box<CommandLine>),
    Image(Pinned),
}

/// Identifies an image. Its name may pass to another one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pinned {
    Contents(Digest),
    /// Only read, from stored packs. It differs between engines.
    Id(String),
}

/// A stored pack may have only the first four fields.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CommandLine {
    pub(crate) program: PathBuf,
    /// Where `PATH` led for `program` at the release. A supervisor may have another `PATH`.
    pub(crate) found_at: Option<PathBuf>,
    pub(crate) arguments: Vec<String>,
    pub(crate) transport: Transport,
    #[serde(default)]
    pub(crate) env: Env,
    #[serde(default)]
    pub(crate) has_siblings: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_confined: bool,
    pub(crate) packages: Option<Tar>,
    /// While the installed packages have this stamp, the next pack copies their archive from this one.
    pub(crate) stamp: Option<Digest>,
    pub(crate) runtime: Option<Runtime>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Tar {
    pub(crate) digest: Digest,
    pub(crate) bytes: u64,
}

/// How an interpreter finds the packages. Those of Java are named by the arguments.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Runtime {
    Python(Venv),
    Node(Modules),
    /// The packages are the files of an image, and the application starts in this directory of it.
    Image {
        dir: PathBuf,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Venv {
    /// The interpreter from which the virtual environment was made.
    pub(crate) base: PathBuf,
    /// Among the packages, if the program is a script of the environment.
    pub(crate) script: Option<PathBuf>,
    pub(crate) has_system_packages: bool,
    /// What the native code among the packages needs.
    pub(crate) native: Option<Abi>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Modules {
    /// Folders that have the same path among the packages and in the copy of the files.
    pub(crate) folders: Vec<PathBuf>,
    /// Whether the description names one of them, so that each machine uses them.
    pub(crate) is_listed: bool,
    pub(crate) native: Option<Abi>,
}

impl Manifest {
    #[must_use]
    pub fn transport(&self) -> Transport {
        self.line().map_or(Transport::Unix, |line| line.transport)
    }

    /// Whether other replicas run another build.
    #[must_use]
    pub fn has_siblings(&self) -> bool {
        self.line().is_some_and(|line| line.has_siblings)
    }

    #[must_use]
    pub fn is_confined(&self) -> bool {
        self.line().is_some_and(|line| line.is_confined)
    }

    pub(crate) fn line(&self) -> Option<&CommandLine> {
        if let Manifest::Command(line) = self { Some(line) } else { None }
    }

    pub(crate) fn packages(&self) -> Option<Tar> {
        self.line()?.packages
    }

    pub(crate) fn with_packages(&self, packages: Option<Tar>) -> Manifest {
        self.changed(|line| line.packages = packages)
    }

    /// Without the stamp and the path of a virtual environment, which change when its folder moves. Only a
    /// machine that cannot use the packages looks at that path.
    pub(crate) fn anywhere(&self) -> Manifest {
        self.changed(|line| {
            line.stamp = None;
            if matches!(line.runtime, Some(Runtime::Python(_))) {
                (line.program, line.found_at) = (line.name().to_owned(), None);
            }
        })
    }

    /// Identifies an application, given the digest of its files. Facts about a machine are no part of it.
    pub(crate) fn contents(&self, files: Digest) -> Digest {
        let start = match self {
            Manifest::Command(line) if line.is_confined => {
                let (program, dir) = match &line.runtime {
                    Some(Runtime::Image { dir }) => (&*line.program, Some(dir)),
                    _ => (line.name(), None),
                };
                serde_json::to_vec(&("confined", program, dir, &line.arguments, &line.env, line.packages))
            }
            Manifest::Command(line) => {
                serde_json::to_vec(&(line.name(), &line.arguments, line.transport, &line.env, line.packages))
            }
            Manifest::Image(Pinned::Contents(contents)) => serde_json::to_vec(contents),
            Manifest::Image(Pinned::Id(id)) => serde_json::to_vec(id),
        };
        Digest::of("SMRCLOUD-APPLICATION-V1", &[&files.0, &start.expect("it was read or written as JSON")])
    }

    fn changed(&self, change: impl FnOnce(&mut CommandLine)) -> Manifest {
        let mut changed = self.clone();
        if let Manifest::Command(line) = &mut changed {
            change(line);
        }
        changed
    }
}

impl CommandLine {
    /// The same line, with the variables that make it deterministic.
    #[must_use]
    pub fn with_variables(&self, secret: Option<Secret>) -> CommandLine {
        let mut line = self.clone();
        line.env.0.extend(smr_sdk_host::variables(secret, &self.env.0));
        line
    }

    /// The program, without the folder in which it is installed.
    pub(crate) fn name(&self) -> &Path {
        self.program.file_name().filter(|_| self.program.is_absolute()).map_or(&self.program, Path::new)
    }

    pub(crate) fn native(&self) -> Option<&Abi> {
        match self.runtime.as_ref()? {
            Runtime::Python(Venv { native, .. }) | Runtime::Node(Modules { native, .. }) => native.as_ref(),
            Runtime::Image { .. } => None,
        }
    }
}
