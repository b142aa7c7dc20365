//! Fetches the keys of OpenID providers, by OpenID Connect Discovery 1.0, section 4. The replica decides
//! when.
//!
//! Each fetch has a thread of its own, because a slow provider must not delay signatures or checkpoints.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use serde::Deserialize;
use smr_replica::Event;
use smr_replica::web::{ProviderKey, WebStatus};
use smr_transport::outbound::{Failure, Guard, Limits, Outbound, Url};
use tracing::warn;

/// Some providers list a chain of certificates with each key.
const LIMITS: Limits = Limits { time: Duration::from_secs(10), bytes: 256 << 10 };

/// A reason may quote the provider, and is part of each status.
const REASON_CHARS_MAX: usize = 400;

/// The fetches of a replica, by issuer.
#[derive(Clone, Default)]
pub(super) struct KeyFetches(Arc<Mutex<BTreeMap<String, Fetch>>>);

#[derive(Default)]
struct Fetch {
    is_running: bool,
    /// Of the last attempt that has ended.
    failure: Option<String>,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl KeyFetches {
    /// Does nothing while a fetch for this issuer runs.
    pub(super) fn start(
        &self,
        issuer: &str,
        private_hosts: Option<Vec<String>>,
        deliver: impl FnOnce(Event) + Send + 'static,
    ) {
        if std::mem::replace(&mut self.all().entry(issuer.to_owned()).or_default().is_running, true) {
            return;
        }
        let (fetches, owned) = (self.clone(), issuer.to_owned());
        let spawned = thread::Builder::new().name("provider-keys".into()).spawn(move || {
            let fetched = fetch(&owned, private_hosts.as_deref());
            fetches.end(&owned, fetched.as_ref().err().map(String::as_str));
            if let Ok(keys) = fetched {
                deliver(Event::ProviderKeys { issuer: owned, keys });
            }
        });
        if let Err(error) = spawned {
            self.end(issuer, Some(&format!("cannot start a thread: {error}")));
        }
    }

    /// Why the last fetch has failed, by issuer. Forgets the issuers that have left the policy.
    pub(super) fn failures(&self, web: &WebStatus) -> BTreeMap<String, String> {
        let mut all = self.all();
        all.retain(|issuer, fetch| fetch.is_running || web.keys.contains_key(issuer));
        all.iter().filter_map(|(issuer, fetch)| Some((issuer.clone(), fetch.failure.clone()?))).collect()
    }

    fn end(&self, issuer: &str, failure: Option<&str>) {
        let failure: Option<String> = failure.map(|why| why.chars().take(REASON_CHARS_MAX).collect());
        let before =
            self.all().insert(issuer.to_owned(), Fetch { is_running: false, failure: failure.clone() });
        if let Some(why) = &failure
            && before.is_none_or(|before| before.failure != failure)
        {
            warn!(issuer, ?why, "cannot fetch the keys of the provider; the replica tries again");
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Fetch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn fetch(issuer: &str, private_hosts: Option<&[String]>) -> Result<Vec<ProviderKey>, String> {
    let guard = private_hosts.map_or(Ok(Guard::open()), Guard::public_and).map_err(|bad| bad.to_string())?;
    let client = Outbound::new(guard, LIMITS);
    let url = discover(issuer, |url| client.get(url))?;
    let jwks = client.get(&url).map_err(|failure| format!("{url}: {failure}"))?;
    let jwks = smr_text::decode(&jwks).map_err(|why| format!("{url}: {why}"))?;
    ProviderKey::all_in(jwks.as_bytes()).map_err(|why| format!("{url}: {why}"))
}

/// The URL of the keys.
fn discover(issuer: &str, get: impl FnOnce(&Url) -> Result<Vec<u8>, Failure>) -> Result<Url, String> {
    let parse = |text: &str| text.parse::<Url>().map_err(|bad| format!("{text:?}: {bad}"));
    let url = parse(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')))?;
    let document = get(&url).map_err(|failure| format!("{url}: {failure}"))?;
    let found: Discovery = serde_json::from_slice(&document)
        .map_err(|_| format!("{url} has no JSON with `issuer` and `jwks_uri`"))?;
    if found.issuer != issuer {
        return Err(format!(
            "the provider calls itself {:?}; `issuer` in [web] must be exactly that",
            found.issuer
        ));
    }
    let keys = parse(&found.jwks_uri)?;
    if url.is_https() && !keys.is_https() { Err(format!("{keys} needs https://")) } else { Ok(keys) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_provider_names_itself_exactly_and_its_keys_with_tls() {
        let issuer = "https://id.example/shop/";
        for (named, jwks_uri, expected) in [
            (issuer, json!("https://keys.example/a"), Ok("https://keys.example/a")),
            ("https://id.example/shop", json!("https://keys.example/a"), Err("calls itself")),
            (issuer, json!("http://localhost/a"), Err("needs https://")),
            (issuer, json!("/keys"), Err("a URL has")),
            (issuer, json!(null), Err("has no JSON with")),
        ] {
            let found = discover(issuer, |url| {
                assert_eq!(url.to_string(), "https://id.example/shop/.well-known/openid-configuration");
                Ok(json!({ "issuer": named, "jwks_uri": jwks_uri }).to_string().into_bytes())
            });
            match expected {
                Ok(url) => assert_eq!(found.unwrap().to_string(), url),
                Err(reason) => assert!(found.unwrap_err().contains(reason), "{reason}"),
            }
        }
    }
}
