//! TLS with certificates from files in PEM, for peers that are not of this project.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::tls::provider;

/// The files with which one end proves its name.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The certificate and its chain.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

/// A file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{} is no {what} in PEM: {}", file.display(), plain(why))]
pub struct Unusable {
    /// Its path.
    pub file: PathBuf,
    what: &'static str,
    why: String,
}

impl Unusable {
    /// For a message that has named the file.
    #[must_use]
    pub fn reason(&self) -> String {
        format!("it is no {} in PEM: {}", self.what, plain(&self.why))
    }
}

/// The settings of a server. With `clients`, it requires a certificate from an authority in that file.
///
/// # Errors
/// A file cannot be used.
pub fn server(own: &Credentials, clients: Option<&Path>) -> Result<ServerConfig, Unusable> {
    let provider = provider();
    let verifier = match clients {
        Some(file) => WebPkiClientVerifier::builder_with_provider(roots(file)?, Arc::clone(&provider))
            .build()
            .map_err(unusable(file, "certificate"))?,
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let (builder, (chain, key)) = (builder.expect(VERSIONS).with_client_cert_verifier(verifier), own.read()?);
    builder.with_single_cert(chain, key).map_err(unusable(&own.certificate, OF_THAT_KEY))
}

/// The settings of a client that trusts the authorities in the file `servers`.
///
/// # Errors
/// A file cannot be used.
pub fn client(own: Option<&Credentials>, servers: &Path) -> Result<ClientConfig, Unusable> {
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().expect(VERSIONS);
    let builder = builder.with_root_certificates(roots(servers)?);
    let Some(own) = own else { return Ok(builder.with_no_client_auth()) };
    let (chain, key) = own.read()?;
    builder.with_client_auth_cert(chain, key).map_err(unusable(&own.certificate, OF_THAT_KEY))
}

const VERSIONS: &str = "the provider has the usual versions";
const OF_THAT_KEY: &str = "certificate of that key";

impl Credentials {
    fn read(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), Unusable> {
        let chain = certificates(&self.certificate)?;
        Ok((
            chain,
            PrivateKeyDer::from_pem_slice(&read(&self.key, "private key")?)
                .map_err(unusable(&self.key, "private key"))?,
        ))
    }
}

fn roots(file: &Path) -> Result<Arc<RootCertStore>, Unusable> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(file)? {
        roots.add(certificate).map_err(unusable(file, "certificate"))?;
    }
    Ok(Arc::new(roots))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Unusable> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(file, "certificate")?).collect();
    let all = all.map_err(unusable(file, "certificate"))?;
    if all.is_empty() { Err(unusable(file, "certificate")("it has none")) } else { Ok(all) }
}

#[expect(clippy::disallowed_methods, reason = "a server reads these files once, at its start")]
fn read(file: &Path, what: &'static str) -> Result<Vec<u8>, Unusable> {
    let bytes = std::fs::read(file).map_err(unusable(file, what))?;
    Ok(smr_text::decode(&bytes).map_err(unusable(file, what))?.as_bytes().to_vec())
}

/// `rustls` gives these causes only as text.
fn plain(why: &str) -> &str {
    match why {
        "no items found" => "it has none, or an encrypted one",
        _ if why.contains("UnsupportedCertVersion") => {
            "it has version 1 of X.509; make one with an extension"
        }
        _ => why,
    }
}

fn unusable<E: ToString>(file: &Path, what: &'static str) -> impl FnOnce(E) -> Unusable {
    move |why| Unusable { file: file.to_owned(), what, why: why.to_string() }
}
