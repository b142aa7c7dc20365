//! The logins of this user: `logins.json` in the home of smrcloud.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_os::files::{self, Secrecy};
use ureq::http::Uri;

use crate::client_key::ClientKey;
use crate::output::Trouble;
use crate::services;

const FILE: &str = "logins.json";

const FILE_BYTES_MAX: usize = 4 << 20;

#[derive(Serialize, Deserialize)]
pub(crate) struct Login {
    /// The servers of one offer. There is at least one.
    pub(crate) urls: Vec<String>,
    pub(crate) token: String,
    /// Certificates in PEM that take the place of those which this machine trusts.
    pub(crate) authority: Option<String>,
}

impl Login {
    /// The login that has `url`, or else the only one.
    pub(super) fn find(url: Option<&str>) -> Result<Login, Trouble> {
        let mut all = all()?;
        let known = Vec::from_iter(all.iter().map(|login| login.urls[0].as_str())).join(", ");
        all.retain(|login| url.is_none_or(|url| login.has(url)));
        match (all.pop(), url) {
            (Some(login), _) if all.is_empty() => Ok(login),
            (Some(_), _) => {
                Err(Trouble::new("there are several logins").help(format!("name one with --at: {known}")))
            }
            (None, Some(url)) if !known.is_empty() => {
                Err(Trouble::new(format!("there is no login at {url}")).help(format!("there are: {known}")))
            }
            (None, _) => Err(Trouble::new("there is no login here")
                .help(format!("type `smrcloud login {}`", url.unwrap_or("URL")))),
        }
    }

    /// Replaces the logins that have one of its servers.
    pub(crate) fn store(&self) -> Result<(), Trouble> {
        let (others, home) = (all()?, services::home()?);
        let kept = others.iter().filter(|other| !self.urls.iter().any(|url| other.has(url))).chain([self]);
        let json = serde_json::to_vec_pretty(&Vec::from_iter(kept)).expect("plain data");
        home.create().map_err(Trouble::new)?;
        files::write_atomically(&home.path().join(FILE), &json, Secrecy::Secret).map_err(Trouble::new)
    }

    /// The one spelling of a server's URL, and whether a token on its way there may be overheard.
    pub(crate) fn url(typed: &str) -> Result<(String, bool), String> {
        let typed = typed.trim();
        let with_scheme = if typed.contains("://") { typed.to_owned() } else { format!("https://{typed}") };
        let parsed =
            with_scheme.parse::<Uri>().ok().filter(|uri| uri.query().is_none() && !typed.contains('@'));
        let parts = parsed
            .as_ref()
            .and_then(|uri| Some((uri.scheme_str()?.to_lowercase(), uri.authority()?, uri.path())));
        let (scheme, authority, path) = parts
            .filter(|(scheme, ..)| ["http", "https"].contains(&scheme.as_str()))
            .ok_or("a server has a URL such as https://cloud.example.org")?;
        let host = authority.host().trim_matches(['[', ']']).to_lowercase();
        let is_local =
            host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        let url = format!("{scheme}://{}{}", authority.as_str().to_lowercase(), path.trim_end_matches('/'));
        Ok((url, scheme == "http" && !is_local))
    }

    /// The scheme may be left out.
    fn has(&self, typed: &str) -> bool {
        let spellings = [typed.to_owned(), format!("http://{typed}")];
        spellings.iter().filter_map(|typed| Login::url(typed).ok()).any(|(url, _)| self.urls.contains(&url))
    }
}

/// The client key that a new service at an offer lets in, unless its description lists others.
pub(crate) fn client_key_file() -> Result<PathBuf, Trouble> {
    Ok(services::home()?.path().join("client.key"))
}

/// Makes the key in [`client_key_file`] if there is none.
pub(crate) fn public_client_key() -> Result<PublicKey, Trouble> {
    Ok(ClientKey::read_or_make(&client_key_file()?)?.0.identity().public())
}

fn all() -> Result<Vec<Login>, Trouble> {
    let path = services::home()?.path().join(FILE);
    let Some(bytes) = files::read_secret(&path, FILE_BYTES_MAX).map_err(Trouble::new)? else {
        return Ok(Vec::new());
    };
    // The error of the parser may quote a token.
    let logins = serde_json::from_slice::<Vec<Login>>(&bytes)
        .ok()
        .filter(|all| all.iter().all(|it| !it.urls.is_empty()));
    logins.ok_or_else(|| {
        Trouble::new(format!("{} is damaged", path.display())).help("delete it, and log in again")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_one_spelling_and_only_loopback_is_safe_without_tls() {
        for (typed, url, is_exposed) in [
            (" HTTPS://Cloud.Example.org/ ", "https://cloud.example.org", false),
            ("cloud.example.org:8443/Offer/", "https://cloud.example.org:8443/Offer", false),
            ("http://[::1]:7700", "http://[::1]:7700", false),
            ("http://LocalHost", "http://localhost", false),
            ("http://127.0.0.1.example.org", "http://127.0.0.1.example.org", true),
        ] {
            assert_eq!(Login::url(typed), Ok((url.to_owned(), is_exposed)));
        }
        assert!(
            ["", "ftp://a", "https://ann:secret@a", "https://a?b"]
                .iter()
                .all(|typed| Login::url(typed).is_err())
        );
    }
}
