//! Finds the image of an application. The command `docker` knows which engine this user means.
//!
//! The id of an image is the digest of its configuration in Docker's classic store, and that of its manifest
//! in the containerd store. So an image is known here by its contents, which both stores report alike.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Seek};
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use smr_crypto::Digest;
use smr_text::untrusted::one_line;
use tokio::process::Command;
use tokio::time::timeout;

use crate::PackError;

const TIMEOUT: Duration = Duration::from_secs(30);

const SAVE_TIMEOUT: Duration = Duration::from_secs(600);

/// The parts of an image that determine what its container runs.
const CONTENTS: [&str; 9] = [
    "/Os",
    "/Architecture",
    "/RootFS/Layers",
    "/Config/Entrypoint",
    "/Config/Cmd",
    "/Config/Env",
    "/Config/User",
    "/Config/WorkingDir",
    "/Config/Volumes",
];

/// An image of an engine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Image {
    /// Means nothing to another engine.
    pub id: String,
    pub contents: Digest,
    pub env: BTreeMap<String, String>,
}

impl Image {
    /// The images in the output of `docker image inspect`.
    pub fn inspected(output: &[u8]) -> Vec<Image> {
        let images: Vec<Value> = serde_json::from_slice(output).unwrap_or_default();
        images.iter().filter_map(Image::of).collect()
    }

    fn of(image: &Value) -> Option<Image> {
        let parts = CONTENTS.map(|part| image.pointer(part).map(normal).unwrap_or_default());
        let contents = Digest::of("SMRCLOUD-IMAGE-CONTENTS-V1", &[Value::from(parts).to_string().as_bytes()]);
        let variable = |line: &String| line.split_once('=').map(|(name, value)| (name.into(), value.into()));
        let env = normal(&image["Config"]["Env"]).iter().filter_map(variable).collect();
        Some(Image { id: image["Id"].as_str()?.to_owned(), contents, env })
    }
}

/// A part as a list of texts. Depending on its version, an engine omits an empty part, or writes it as null
/// or as an empty value.
fn normal(part: &Value) -> Vec<String> {
    match part {
        Value::String(text) if !text.is_empty() => vec![text.clone()],
        Value::Array(items) => items.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        Value::Object(set) => Vec::from_iter(BTreeSet::from_iter(set.keys().cloned())),
        _ => Vec::new(),
    }
}

/// The contents of the image that has this name now.
pub(crate) async fn contents(name: &str) -> Result<Digest, PackError> {
    let mut docker = Command::new("docker");
    docker.args(["image", "inspect", "--", name]).stdin(Stdio::null()).kill_on_drop(true);
    let why = match timeout(TIMEOUT, docker.output()).await {
        Ok(Ok(output)) if output.status.success() => match Image::inspected(&output.stdout).pop() {
            Some(image) => return Ok(image.contents),
            None => "`docker` does not describe it in JSON".to_owned(),
        },
        Ok(Ok(output)) => one_line(&String::from_utf8_lossy(&output.stderr)),
        Ok(Err(error)) => format!("cannot run `docker`: {error}"),
        Err(_) => format!("the engine does not answer within {TIMEOUT:?}"),
    };
    Err(PackError::Image { name: name.to_owned(), why })
}

/// A temporary archive of the image that has this name now.
pub(crate) async fn save(name: &str) -> Result<File, PackError> {
    let saved = async {
        let (mut file, mut docker) = (tempfile::tempfile()?, Command::new("docker"));
        docker.args(["save", "--", name]).stdin(Stdio::null()).stdout(file.try_clone()?);
        let docker = docker.stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
        let output = timeout(SAVE_TIMEOUT, docker.wait_with_output()).await??;
        if !output.status.success() {
            return Err(io::Error::other(one_line(&String::from_utf8_lossy(&output.stderr))));
        }
        file.rewind().map(|()| file)
    };
    let failed = |error| PackError::Image { name: name.to_owned(), why: format!("`docker save`: {error}") };
    saved.await.map_err(failed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn contents(id: &str, layer: &str, config: &Value) -> Digest {
        let layers = json!({ "Type": "layers", "Layers": [layer] });
        let image = json!([{ "Id": id, "Os": "linux", "RootFS": layers, "Config": config }]);
        Image::inspected(image.to_string().as_bytes())[0].contents
    }

    #[test]
    fn both_stores_give_an_image_the_same_contents_and_another_layer_or_command_changes_them() {
        let old = json!({ "Hostname": "", "User": "", "Cmd": null, "Volumes": {}, "Entrypoint": ["/a"] });
        let new = json!({ "Entrypoint": ["/a"] });
        let pinned = contents("sha256:config", "sha256:1", &old);
        assert_eq!(contents("sha256:manifest", "sha256:1", &new), pinned);
        assert_ne!(contents("sha256:config", "sha256:2", &new), pinned);
        for other in [json!({ "Cmd": ["/a"] }), json!({ "Entrypoint": ["/a"], "Env": ["A=1"] })] {
            assert_ne!(contents("sha256:config", "sha256:1", &other), pinned, "{other}");
        }
    }
}
