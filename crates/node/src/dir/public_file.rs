//! The file in which a replica publishes its keys, its address and its process id.

use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::{Incarnations, Version};
use smr_wire::client::FaultModel;

use crate::dir::identity::Public;
use crate::dir::rewritten;

/// The replica writes this file into its directory. It contains public keys, address and process id.
pub const PUBLIC_FILE: &str = "public.json";

pub const PUBLIC_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PublicFile {
    pub replica: Public,
    /// Both incarnations; `replica.incarnation` is the one on which the present protocol counts. Earlier
    /// releases do not report them, nor does a replica that waits for its genesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnations: Option<Incarnations>,
    pub pid: u32,
    /// Where the replica answers questions of monitoring. Earlier releases do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<SocketAddr>,
    /// The latest version at which a service of this program can begin. Releases 0.1.0 and 0.2.0 do not
    /// report it, and their agents do not pass it on. They read no genesis that names a version.
    #[serde(default)]
    pub begins: Version,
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
