//! Finds the image of an application. The command `docker` knows which engine this user means.

use std::process::Stdio;
use std::time::Duration;

use smr_transport::untrusted::one_line;
use tokio::process::Command;
use tokio::time::timeout;

use super::PackError;

const PATIENCE: Duration = Duration::from_secs(30);

/// The id of the image that has this name now.
pub(super) async fn id(name: &str) -> Result<String, PackError> {
    let mut docker = Command::new("docker");
    docker.args(["image", "inspect", "--format={{.Id}}", "--", name]).stdin(Stdio::null()).kill_on_drop(true);
    let line = |bytes: &[u8]| one_line(&String::from_utf8_lossy(bytes));
    let why = match timeout(PATIENCE, docker.output()).await {
        Ok(Ok(output)) if output.status.success() => return Ok(line(&output.stdout)),
        Ok(Ok(output)) => line(&output.stderr),
        Ok(Err(error)) => format!("cannot run `docker`: {error}"),
        Err(_) => format!("the engine does not answer within {PATIENCE:?}"),
    };
    Err(PackError::Image { name: name.to_owned(), why })
}
