//! The TLS of a port, which follows its files. Open connections keep the certificates of their handshake.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use smr_crypto::Digest;
use smr_transport::pem::{self, Credentials, Unusable};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;

/// Time between two looks at the files.
const RELOAD_EVERY: Duration = Duration::from_secs(2);

/// The certificate of a port with its key, and the authorities of its callers.
pub struct Certificate {
    files: Files,
    content: Option<Digest>,
    acceptor: TlsAcceptor,
    warn: Box<dyn Fn(&str) + Send + Sync>,
}

impl Certificate {
    /// With `clients`, each caller needs a certificate from an authority in that file.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn read(own: Credentials, clients: Option<PathBuf>) -> Result<Certificate, Unusable> {
        let files = Files { own, clients };
        Ok(Certificate {
            content: files.content(),
            acceptor: files.acceptor()?,
            files,
            warn: Box::new(|_| {}),
        })
    }

    /// Calls `warn` once for each change after which the files cannot be used.
    #[must_use]
    pub fn warning(self, warn: impl Fn(&str) + Send + Sync + 'static) -> Certificate {
        Certificate { warn: Box::new(warn), ..self }
    }

    /// The last usable certificate, and the task that reads it.
    pub(crate) fn follow(self) -> (watch::Receiver<TlsAcceptor>, JoinSet<()>) {
        let Certificate { files, mut content, acceptor, warn } = self;
        let ((sender, current), mut task) = (watch::channel(acceptor), JoinSet::new());
        task.spawn(async move {
            loop {
                sleep(RELOAD_EVERY).await;
                let files = files.clone();
                let changed =
                    move || Some((files.content().filter(|new| Some(*new) != content)?, files.acceptor()));
                let Ok(Some((new, acceptor))) = spawn_blocking(changed).await else { continue };
                content = Some(new);
                match acceptor {
                    Ok(acceptor) => drop(sender.send_replace(acceptor)),
                    Err(why) => warn(&format!("the gateway keeps its previous certificate: {why}")),
                }
            }
        });
        (current, task)
    }
}

#[derive(Clone)]
struct Files {
    own: Credentials,
    clients: Option<PathBuf>,
}

impl Files {
    /// `None` with a pipe, which can be read only once.
    fn content(&self) -> Option<Digest> {
        let all = [&self.own.certificate, &self.own.key].into_iter().chain(&self.clients);
        let read = |file: &PathBuf| (file.is_file() || !file.exists()).then(|| std::fs::read(file).ok());
        Some(Digest::of_value("SMRCLOUD-GATEWAY-TLS", &all.map(read).collect::<Option<Vec<_>>>()?))
    }

    fn acceptor(&self) -> Result<TlsAcceptor, Unusable> {
        let mut config = pem::server(&self.own, self.clients.as_deref())?;
        config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
        Ok(Arc::new(config).into())
    }
}
