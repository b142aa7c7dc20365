//! The file in which a replica publishes its keys, its address and its process id.

use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::Incarnations;
use smr_wire::client::FaultModel;

use crate::dir::identity::Public;
use crate::dir::rewritten;

/// The replica writes this file into its directory. It contains public keys, address and process id.
pub const PUBLIC_FILE: &str = "public.json";

pub const PUBLIC_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PublicFile {
    pub replica: Public,
    /// Both incarnations; `replica.incarnation` is the one on which the present protocol counts. `None`
    /// while the replica waits for its genesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnations: Option<Incarnations>,
    pub pid: u32,
    /// Where the replica answers questions of monitoring.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<SocketAddr>,
    /// The [`smr_replica::FORMAT`] of the replica's program.
    #[serde(default = "first_format")]
    pub begins: u16,
}

/// The format of a program that reports none.
pub(crate) fn first_format() -> u16 {
    1
}

impl PublicFile {
    /// Reads the file in a replica's directory. `None` if there is none yet.
    ///
    /// # Errors
    /// The file cannot be read, or has another format.
    pub fn read(dir: &Path) -> Result<Option<PublicFile>, FileError> {
        let path = dir.join(PUBLIC_FILE);
        let Some(bytes) = rewritten::read(&path, PUBLIC_BYTES_MAX, Secrecy::Public)? else { return Ok(None) };
        files::parse_json(&path, &bytes).map(Some)
    }

    pub(crate) fn write(&self, dir: &Path) -> Result<(), FileError> {
        let json = serde_json::to_vec_pretty(self).expect("plain data with text keys");
        rewritten::write(&dir.join(PUBLIC_FILE), &json, Secrecy::Public)
    }

    /// Names the incarnation on which protocols of this kind count, in the file of the replica in `dir` too.
    pub(crate) fn count_under(&mut self, model: FaultModel, dir: &Path) -> Result<(), FileError> {
        let now = self.incarnations.map(|incarnations| incarnations.under(model));
        match now.filter(|now| *now != self.replica.incarnation) {
            None => Ok(()),
            Some(now) => {
                self.replica.incarnation = now;
                self.write(dir)
            }
        }
    }
}
