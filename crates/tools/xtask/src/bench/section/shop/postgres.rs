//! Three of Debian's PostgreSQL servers on loopback, run by the script `postgres` of the shop.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::sources;
use crate::bench::machine::free_ports;
use crate::process::{Scratch, Trouble};

/// Has a folder for each major version.
const VERSIONS: &str = "/usr/lib/postgresql";

pub(super) struct Installation {
    version: u32,
}

impl Installation {
    pub(super) fn newest() -> Result<Installation, Trouble> {
        let folders = fs::read_dir(VERSIONS).into_iter().flatten().flatten();
        folders
            .filter_map(|folder| Some(Installation { version: folder.file_name().to_str()?.parse().ok()? }))
            .filter(|installation| installation.programs().join("initdb").exists())
            .max_by_key(|installation| installation.version)
            .ok_or_else(|| Trouble::not_installed("PostgreSQL", "postgresql"))
    }

    pub(super) fn release(&self) -> String {
        format!("PostgreSQL {}", self.version)
    }

    pub(super) fn start(&self) -> Result<Database, Trouble> {
        let folder = Scratch::new("postgres")?;
        let mut command = Command::new(sources().join("postgres"));
        command.arg(self.programs()).arg(&folder.0).args(free_ports().take(3).map(|port| port.to_string()));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut script = command.spawn().map_err(|error| Trouble::start(&command, error))?;
        let Some(url) = script.stdout.take().and_then(|out| BufReader::new(out).lines().next()?.ok()) else {
            let _ = script.wait();
            let said = "a server did not start; its message is above".to_owned();
            return Err(Trouble::Failed { command: self.release(), said });
        };
        Ok(Database { url, script, _folder: folder })
    }

    fn programs(&self) -> PathBuf {
        Path::new(VERSIONS).join(format!("{}/bin", self.version))
    }
}

pub(super) struct Database {
    pub(super) url: String,
    /// Erases the servers when its input closes, also after Ctrl-C.
    script: Child,
    _folder: Scratch,
}

impl Drop for Database {
    fn drop(&mut self) {
        // Waiting closes the input first.
        let _ = self.script.wait();
    }
}
