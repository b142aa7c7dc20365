//! `smrcloud import --from-snapshot` and `--from-etcd`: move the keys of an etcd into a service.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use rustls::ClientConfig;
use smr_etcd_api::{Aftermath, ImportError, Imported, Running, SnapshotFile, Source, import};
use smr_transport::pem::{self, Credentials};
use ureq::http::Uri;

use crate::commands::gateway;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
#[command(next_help_heading = "From etcd")]
pub(super) struct Etcd {
    /// A file of `etcdctl snapshot save`. It also has the users and roles.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["tls_ca", "tls_cert", "tls_key"])]
    from_snapshot: Option<PathBuf>,
    /// A client URL of etcd, such as https://10.0.0.1:2379.
    #[arg(long, value_name = "URL", value_parser = url)]
    from_etcd: Option<Uri>,
    /// Copy an etcd that has users. They stay behind, so the store asks no caller to log in.
    #[arg(long, requires = "from_etcd", conflicts_with = "from_snapshot")]
    without_users: bool,
    /// The authority of etcd's certificate, in PEM. A URL with https needs it.
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Show etcd this client certificate, in PEM.
    #[arg(long, value_name = "FILE", requires_all = ["tls_key", "tls_ca"])]
    tls_cert: Option<PathBuf>,
    /// The key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
}

impl Etcd {
    pub(super) fn has_source(&self) -> bool {
        self.from_snapshot.is_some() || self.from_etcd.is_some()
    }

    pub(super) fn run(&self, service: &str, key: Option<&Path>, output: Output) -> Result<ExitCode, Trouble> {
        let runtime = services::runtime()?;
        let bar = output.bar(None, "copying {pos} of {len} keys");
        let imported = runtime.block_on(async {
            let (gateway, source) = (gateway::of_store(service, key)?, self.source().await?);
            let show = |so_far: Imported| {
                bar.set_length(so_far.source_keys);
                bar.set_position(so_far.keys);
            };
            import(gateway, source, show).await.map_err(|error| self.trouble(service, error))
        });
        bar.finish_and_clear();
        output.result(
            &imported?,
            |Imported { keys, leases, users, roles, source_revision, revision, .. }| {
                let others = match self.from_snapshot {
                    Some(_) => format!(", {users} users, {roles} roles"),
                    None => String::new(),
                };
                format!(
                    "copied {keys} keys{others} and {leases} leases as of revision {source_revision}\n\
                 the store continues at revision {revision}; later writes to etcd are not in it"
                )
            },
        )?;
        Ok(ExitCode::SUCCESS)
    }

    async fn source(&self) -> Result<Source, Trouble> {
        if let Some(path) = &self.from_snapshot {
            return SnapshotFile::open(path).map(Source::File).map_err(|why| {
                Trouble::new(format!("cannot import {}: {why}", path.display()))
                    .help("nothing has changed. `etcdctl snapshot save FILE` makes a snapshot")
            });
        }
        let url = self.from_etcd.as_ref().expect("there is a source");
        let running = Running::connect(url.clone(), self.tls(url)?).await;
        let running = running.map_err(|why| Trouble::new(format!("cannot connect to etcd: {why}")))?;
        if !self.without_users && running.has_users().await {
            return Err(Trouble::new("etcd has users, which --from-etcd cannot copy: the store would be open").help(
                "nothing has changed. --from-snapshot copies the users too, and --without-users leaves them behind",
            ));
        }
        Ok(Source::Running(running))
    }

    fn tls(&self, url: &Uri) -> Result<Option<ClientConfig>, Trouble> {
        let own = self.tls_cert.clone().zip(self.tls_key.clone());
        let own = own.map(|(certificate, key)| Credentials { certificate, key });
        match (url.scheme_str() == Some("https"), &self.tls_ca) {
            (true, Some(authority)) => pem::client(own.as_ref(), authority).map(Some).map_err(Trouble::new),
            (true, None) => Err(Trouble::new("a URL with https needs --tls-ca FILE")),
            (false, Some(_)) => Err(Trouble::new("--tls-ca needs a URL that begins with https://")),
            (false, None) => Ok(None),
        }
    }

    fn trouble(&self, service: &str, ImportError { why, store }: ImportError) -> Trouble {
        let name = if services::is_file(service) { "NAME" } else { service };
        let again = format!("`smrcloud down {name} --erase` and `smrcloud up` make an empty store");
        let unchanged = "nothing has changed. An import needs an unused store";
        Trouble::new(why).help(match store {
            Aftermath::Resumable => format!(
                "the store stays closed until the import ends. To continue, remove the cause and repeat the \
                 first command. Or else {again}"
            ),
            Aftermath::Unchanged if self.from_snapshot.is_some() => unchanged.to_owned(),
            Aftermath::Unchanged => format!(
                "{unchanged}, a client URL of etcd, and --tls-cert if etcd asks for a certificate. If it asks \
                 for a password, use --from-snapshot"
            ),
        })
    }
}

/// etcd's own tools take an address without a scheme, too.
fn url(text: &str) -> Result<Uri, &'static str> {
    let text = text.trim().trim_end_matches('/').to_ascii_lowercase();
    let url: Option<Uri> = if text.contains("://") { text } else { format!("http://{text}") }.parse().ok();
    let is_plain =
        |url: &Uri| url.path() == "/" && url.authority().is_some_and(|it| !it.as_str().contains('@'));
    url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")) && is_plain(url))
        .ok_or("say one URL without a path or a user, such as http://127.0.0.1:2379")
}
