//! Encryption to engines on other machines, with the files that Docker's own client uses.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::ClientConfig;
use smr_transport::pem::{self, Credentials, Unusable};

use crate::address::Address;
use crate::context::{self, Context, variable};

/// The directory with the files for an engine, and whether the user asks for TLS also to this machine.
pub(crate) fn directory(address: &Address) -> (PathBuf, bool) {
    // The caller has named the engine, so a broken context is no obstacle.
    let context = Context::current().ok().filter(|context| context.address.parse().as_ref() == Ok(address));
    let named = context.and_then(|context| context.certificates);
    let named = named.or_else(|| variable("DOCKER_CERT_PATH").map(PathBuf::from));
    let is_asked = named.is_some() || variable("DOCKER_TLS_VERIFY").is_some();
    (named.unwrap_or_else(context::directory), is_asked)
}

/// Believes engines that `ca.pem` certifies, and proves this client with `cert.pem` and `key.pem`.
pub(crate) fn config(directory: &Path) -> Result<Arc<ClientConfig>, Unusable> {
    let own = Credentials { certificate: directory.join("cert.pem"), key: directory.join("key.pem") };
    pem::client(Some(&own), &directory.join("ca.pem")).map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_that_is_missing_or_wrong_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let error = || config(dir.path()).expect_err("unusable files");
        assert!(error().file.ends_with("ca.pem"));
        std::fs::write(dir.path().join("ca.pem"), "text").unwrap();
        assert_eq!(error().reason(), "it is no certificate in PEM: it has none");
    }
}
