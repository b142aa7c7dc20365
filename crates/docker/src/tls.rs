//! Encryption to engines on other machines, with the files that Docker's own client uses.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::address::Address;
use crate::context::{self, Context, variable};

/// A file that cannot be used.
#[derive(Debug)]
pub(crate) struct BadFile {
    pub(crate) file: PathBuf,
    pub(crate) why: String,
}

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
pub(crate) fn config(directory: &Path) -> Result<Arc<ClientConfig>, BadFile> {
    let file = |name: &str| directory.join(name);
    let mut roots = RootCertStore::empty();
    for certificate in certificates(&file("ca.pem"))? {
        roots.add(certificate).map_err(|error| bad(&file("ca.pem"), &error))?;
    }
    let key =
        PrivateKeyDer::from_pem_file(file("key.pem")).map_err(|error| unread(&file("key.pem"), &error))?;
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()));
    let config = config.with_safe_default_protocol_versions().expect("`ring` has what TLS 1.3 needs");
    let config = config.with_root_certificates(roots);
    let config = config.with_client_auth_cert(certificates(&file("cert.pem"))?, key);
    config.map(Arc::new).map_err(|error| bad(&file("key.pem"), &error))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, BadFile> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let read = read.map_err(|error| unread(file, &error))?;
    if read.is_empty() { Err(unread(file, &pem::Error::NoItemsFound)) } else { Ok(read) }
}

fn unread(file: &Path, error: &pem::Error) -> BadFile {
    match error {
        pem::Error::Io(error) => bad(file, error),
        pem::Error::NoItemsFound => bad(file, &"it has no such part in PEM format"),
        error => bad(file, error),
    }
}

fn bad(file: &Path, why: &impl ToString) -> BadFile {
    BadFile { file: file.to_owned(), why: why.to_string() }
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
        assert_eq!(error().why, "it has no such part in PEM format");
    }
}
