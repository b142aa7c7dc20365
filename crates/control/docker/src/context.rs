//! The engine that the command `docker` would use, read from its configuration.
//!
//! ```text
//!   DIR/config.json                  "currentContext" names a context
//!   DIR/contexts/meta/ID/meta.json   its engine; ID is the SHA-256 of its name
//!   DIR/contexts/tls/ID/docker/      its ca.pem, cert.pem and key.pem
//! ```
//!
//! Source: `resolveContextName` and the package `cli/context/store` of <https://github.com/docker/cli>.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;
use smr_crypto::Digest;

use crate::error::EngineError;

/// The context that has no files.
const DEFAULT: &str = "default";

const DEFAULT_ADDRESS: &str = "unix:///var/run/docker.sock";

/// The variables that choose an engine and its certificates.
pub const VARIABLES: [&str; 5] =
    ["DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "DOCKER_CERT_PATH", "DOCKER_TLS_VERIFY"];

/// An engine, as `docker context inspect` shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Context {
    pub address: String,
    /// The directory with its own files for TLS.
    pub(crate) certificates: Option<PathBuf>,
}

impl Context {
    /// The first of `DOCKER_HOST`, `DOCKER_CONTEXT`, `docker context use`, and the usual socket.
    ///
    /// # Errors
    /// The configuration is damaged, or names a context that does not exist.
    pub fn current() -> Result<Context, EngineError> {
        Context::chosen(&directory(), variable)
    }

    /// The context that `docker context use` has chosen. `None` if the configuration is damaged.
    #[must_use]
    pub fn name_in_use() -> Option<String> {
        name_in_use(&directory()).ok()
    }

    fn chosen(directory: &Path, variable: impl Fn(&str) -> Option<OsString>) -> Result<Context, EngineError> {
        let text = |name| variable(name).map(|value| value.to_string_lossy().into_owned());
        if let Some(address) = text("DOCKER_HOST") {
            return Ok(Context { address, certificates: None });
        }
        let name = match text("DOCKER_CONTEXT") {
            Some(name) => name,
            None => name_in_use(directory)?,
        };
        if name == DEFAULT {
            return Ok(Context { address: DEFAULT_ADDRESS.to_owned(), certificates: None });
        }
        let id = Digest::plain(&[name.as_bytes()]);
        let file = directory.join(format!("contexts/meta/{id}/meta.json"));
        let address = field(&file, "/Endpoints/docker/Host")?.ok_or(EngineError::NoContext { name })?;
        let certificates = directory.join(format!("contexts/tls/{id}/docker"));
        Ok(Context { address, certificates: certificates.is_dir().then_some(certificates) })
    }
}

fn name_in_use(directory: &Path) -> Result<String, EngineError> {
    Ok(field(&directory.join("config.json"), "/currentContext")?.unwrap_or(DEFAULT.to_owned()))
}

/// The directory with the configuration of `docker`.
pub(crate) fn directory() -> PathBuf {
    // systemd sets no `HOME` for the units of root. `home_dir` then asks the user database.
    let usual = || env::home_dir().unwrap_or_default().join(".docker");
    variable("DOCKER_CONFIG").map_or_else(usual, PathBuf::from)
}

/// An empty variable counts as unset.
pub(crate) fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// A text in a JSON file. `None` if the file or the text is missing or empty.
fn field(file: &Path, pointer: &str) -> Result<Option<String>, EngineError> {
    let bad = |why: String| EngineError::Configuration { file: file.to_owned(), why };
    let bytes = match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read.map_err(|error| bad(error.to_string()))?,
    };
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    let document: Value = serde_json::from_slice(&bytes).map_err(|error| bad(error.to_string()))?;
    Ok(document.pointer(pointer).and_then(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(directory: &Path, name: &str, address: &str) {
        let folder = directory.join(format!("contexts/meta/{}", Digest::plain(&[name.as_bytes()])));
        fs::create_dir_all(&folder).unwrap();
        let meta = serde_json::json!({ "Name": name, "Endpoints": { "docker": { "Host": address } } });
        fs::write(folder.join("meta.json"), meta.to_string()).unwrap();
    }

    fn address(directory: &Path, variables: &[(&str, &str)]) -> Result<String, EngineError> {
        let variable = |name: &str| Some(variables.iter().find(|(set, _)| *set == name)?.1.into());
        Context::chosen(directory, variable).map(|context| context.address)
    }

    #[test]
    fn variables_come_before_the_context_in_use_and_that_before_the_usual_socket() {
        let dir = tempfile::tempdir().unwrap();
        let address = |variables| address(dir.path(), variables).unwrap();
        create(dir.path(), "rack", "ssh://Rack");
        create(dir.path(), "rootless", "unix:///run/user/1000/docker.sock");
        assert_eq!(address(&[]), DEFAULT_ADDRESS);
        fs::write(dir.path().join("config.json"), r#"{"currentContext": "rack"}"#).unwrap();
        assert_eq!(address(&[]), "ssh://Rack");
        assert_eq!(address(&[("DOCKER_CONTEXT", "rootless")]), "unix:///run/user/1000/docker.sock");
        assert_eq!(address(&[("DOCKER_CONTEXT", "default")]), DEFAULT_ADDRESS);
        assert_eq!(address(&[("DOCKER_CONTEXT", "rootless"), ("DOCKER_HOST", "unix:///a")]), "unix:///a");
    }

    #[test]
    fn a_missing_context_or_a_damaged_file_does_not_lead_to_another_engine() {
        let dir = tempfile::tempdir().unwrap();
        let missing = address(dir.path(), &[("DOCKER_CONTEXT", "rack")]);
        assert!(matches!(missing, Err(EngineError::NoContext { name }) if name == "rack"));
        fs::write(dir.path().join("config.json"), r#"{"currentContext": "ra"#).unwrap();
        assert!(matches!(address(dir.path(), &[]), Err(EngineError::Configuration { .. })));
    }
}
