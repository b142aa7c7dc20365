//! The section `[web]`: the pages that may call a service, and the provider at which their users sign in.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_replica::web::{Issuer, LOGIN_MS_MAX, ProviderKey};
use smr_text::units::{HOUR_MS, Kind, Quantity, SECOND_MS};
use smr_text::words::quoted;
use smr_transport::outbound::{Guard, Url};

use super::clients::{self, Clients};
use super::reader::{Found, Reader, Section};
use super::{Offer, Span};

const LOGIN: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: SECOND_MS..=LOGIN_MS_MAX, example: "1 h" };

/// The share of the provider in a policy. API keys and revoked users have the rest.
const PROVIDER_BYTES_MAX: usize = 12 << 10;

const OF_PROVIDER: [&str; 7] =
    ["client_id", "roles_claim", "claims", "login", "bearer_audience", "bearer_despite_byzantine", "keys"];

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Web {
    /// As browsers send them.
    pub origins: Vec<String>,
    /// None: there are only anonymous callers and API keys.
    pub provider: Option<OpenId>,
    /// The keys of public gateways, besides the service's own.
    pub gateways: BTreeSet<PublicKey>,
}

/// An OpenID Connect provider. [`Issuer`] explains the fields.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenId {
    pub issuer: String,
    /// A generated client uses the first one.
    pub client_ids: Vec<String>,
    pub bearer_audiences: Vec<String>,
    pub roles_claim: String,
    pub claims: Vec<String>,
    pub login_ms: u64,
    /// A JWKS document. With it, replicas fetch no keys.
    pub keys: Option<String>,
}

impl OpenId {
    /// With the defaults, and without an audience.
    #[must_use]
    pub fn new(issuer: &str) -> OpenId {
        OpenId {
            issuer: issuer.to_owned(),
            client_ids: Vec::new(),
            bearer_audiences: Vec::new(),
            roles_claim: "roles".to_owned(),
            claims: Vec::new(),
            login_ms: HOUR_MS,
            keys: None,
        }
    }

    /// Its entry in a policy.
    #[must_use]
    pub fn rules(&self) -> Issuer {
        Issuer {
            client_ids: self.client_ids.iter().cloned().collect(),
            bearer_audiences: self.bearer_audiences.iter().cloned().collect(),
            roles_claim: self.roles_claim.clone(),
            claims: self.claims.iter().cloned().collect(),
            login_ms: self.login_ms,
            pinned: self.keys.iter().flat_map(|keys| pinned(keys).unwrap_or_default()).collect(),
        }
    }
}

/// The origin of a page as browsers send it.
///
/// # Errors
/// What to write instead.
pub fn origin(text: &str) -> Result<String, String> {
    match text.parse::<Url>() {
        _ if text.contains('*') => Err("an origin has no wildcard; list each one".to_owned()),
        Ok(url) if url.is_origin() => Ok(url.origin()),
        Ok(url) => Err(format!("an origin has only scheme, host and port: {:?}", url.origin())),
        Err(_) => {
            Err("write for example \"https://shop.example.org\" or \"http://localhost:5173\"".to_owned())
        }
    }
}

/// An offer lists the owner's key if the description has no `[access]`.
pub(super) fn web(reader: &mut Reader<'_>, clients: Option<&Clients>, offer: Option<&Offer>) -> Option<Web> {
    let span = reader.section(Section::Web)?;
    let is_open = reader.section(Section::Access).is_none() || clients == Some(&Clients::All);
    if is_open && offer.is_none() {
        let message = "[web] needs a list of clients, or any key could call the verbs that `allow` protects";
        reader.problem(
            span,
            message,
            "write a line `[access]`, and below it for example: clients = \"owner\"",
        );
    }
    let mut origins = Vec::new();
    for Found { value, span } in reader.one_or_more(Section::Web, "origins") {
        match origin(value) {
            Ok(origin) => origins.push(origin),
            Err(help) => reader.problem(span, format!("{} is no origin of a page", quoted(value)), help),
        }
    }
    let (provider, gateways) = (provider(reader, offer), gateways(reader, clients));
    Some(Web { origins, provider, gateways })
}

/// The position of `bearer_audience`, unless the description accepts its risk under Byzantine faults.
pub(super) fn unaccepted_bearers(reader: &mut Reader<'_>, web: Option<&Web>) -> Option<Span> {
    let is_accepted = reader.flag(Section::Web, "bearer_despite_byzantine").is_some_and(|flag| flag.value);
    let has_bearers = !web?.provider.as_ref()?.bearer_audiences.is_empty();
    reader.stated(Section::Web, "bearer_audience").filter(|_| has_bearers && !is_accepted)
}

fn gateways(reader: &mut Reader<'_>, clients: Option<&Clients>) -> BTreeSet<PublicKey> {
    let (listed, mut keys) = (clients.and_then(Clients::rights).unwrap_or_default(), BTreeSet::new());
    for found in reader.one_or_more(Section::Web, "gateways") {
        let key = clients::key(reader, &found, "`smrcloud key FILE` makes one and prints it");
        if key.is_some_and(|key| listed.contains_key(&key)) {
            let help = "a public gateway may only relay, so give it a key of its own";
            reader.problem(found.span, "this key is also in [access]", help);
        }
        keys.extend(key);
    }
    keys
}

fn provider(reader: &mut Reader<'_>, offer: Option<&Offer>) -> Option<OpenId> {
    let [client_ids, bearer_audiences, claims] = ["client_id", "bearer_audience", "claims"].map(|key| {
        Vec::from_iter(reader.one_or_more(Section::Web, key).iter().map(|found| name(reader, key, found)))
    });
    let roles_claim = optional(reader, "roles_claim").map(|found| name(reader, "roles_claim", &found));
    let login =
        reader.stated(Section::Web, "login").and_then(|_| reader.quantity(Section::Web, "login", &LOGIN));
    let keys = keys(reader);
    let has_others = OF_PROVIDER.iter().any(|key| reader.stated(Section::Web, key).is_some());
    let found = if has_others { reader.text(Section::Web, "issuer") } else { optional(reader, "issuer") }?;
    let defaults = OpenId::new(found.value.trim());
    let provider = OpenId {
        issuer: defaults.issuer,
        roles_claim: roles_claim.unwrap_or(defaults.roles_claim),
        login_ms: login.map_or(defaults.login_ms, |login| login.value),
        client_ids,
        bearer_audiences,
        claims,
        keys,
    };
    if let Err(help) = check_issuer(&provider, offer) {
        reader.problem(found.span.clone(), format!("`issuer` cannot be {}", quoted(found.value)), help);
    }
    check_rules(reader, &provider, found.span);
    Some(provider)
}

fn check_issuer(OpenId { issuer, keys, .. }: &OpenId, offer: Option<&Offer>) -> Result<(), String> {
    let is_plain = !issuer.contains(['?', '#', '@']) && !issuer.contains("/.well-known/");
    let help = "write the URL in the claim `iss` of its tokens, such as \"https://id.example.org\"";
    let url = issuer.parse::<Url>().ok().filter(|_| is_plain).ok_or(help)?;
    // An offer judges the URL by its own list of hosts.
    if keys.is_some() || offer.is_some() {
        Ok(())
    } else {
        Guard::open().admits(&url).map_err(|why| why.to_string())
    }
}

fn check_rules(reader: &mut Reader<'_>, provider: &OpenId, at_issuer: Span) {
    let rules = provider.rules();
    if rules.client_ids.is_empty() && rules.bearer_audiences.is_empty() {
        if !reader.excused(Section::Web, &["client_id", "bearer_audience"]) {
            let help = "add the `client_id` that it has given your page, or a `bearer_audience` for servers";
            reader.problem(at_issuer, "no token of this provider would be accepted", help);
        }
    } else if !rules.client_ids.is_disjoint(&rules.bearer_audiences) {
        let span = reader.stated(Section::Web, "bearer_audience").unwrap_or(at_issuer);
        let help =
            "any reader of an ID token could act as its user; register an API at the provider, and name that";
        reader.problem(span, "`bearer_audience` cannot be the `client_id`", help);
    } else if provider.issuer.len() + smr_wire::encoded_len(&rules) > PROVIDER_BYTES_MAX {
        let message =
            format!("the names and keys of this provider take more than {PROVIDER_BYTES_MAX} bytes");
        reader.problem(at_issuer, message, "list fewer `keys` or `claims`");
    }
}

fn keys(reader: &mut Reader<'_>) -> Option<String> {
    let Found { value, span } = optional(reader, "keys")?;
    let text = smr_text::unmarked(value.trim());
    if let Err(why) = pinned(text) {
        let help = "paste the document at the provider's `jwks_uri` between ''' and '''";
        reader.problem(span, format!("`keys` cannot be used: {why}"), help);
    }
    Some(text.to_owned())
}

fn pinned(jwks: &str) -> Result<Vec<ProviderKey>, String> {
    ProviderKey::all_in(jwks.as_bytes())
}

fn optional<'a>(reader: &mut Reader<'a>, key: &'static str) -> Option<Found<&'a str>> {
    reader.stated(Section::Web, key).and_then(|_| reader.text(Section::Web, key))
}

fn name(reader: &mut Reader<'_>, key: &str, found: &Found<&str>) -> String {
    let name = found.value.trim();
    if name.is_empty() || name.contains("..") || name.contains(char::is_control) {
        let message = format!("`{key}` cannot be {}", quoted(found.value));
        reader.problem(found.span.clone(), message, "write it as it stands in the provider's tokens");
    } else if key == "claims" && name.contains([',', ' ']) {
        let message = format!("{} would be the name of one claim", quoted(found.value));
        reader.problem(found.span.clone(), message, r#"write a list, such as claims = ["name", "email"]"#);
    }
    name.to_owned()
}

#[cfg(test)]
mod tests {
    use crate::description::Offer;
    use crate::{Blueprint, Description, Facts, plan};

    const PROVIDER: &str = "issuer = 'https://id.example/'\nclient_id = 'page'";

    fn planned(offer: Option<&Offer>, lines: &str) -> Result<Blueprint, String> {
        let text = format!("name = 'a'\napplication.builtin = 'kv'\n[wish]\n{lines}");
        let description =
            Description::parse_for(offer, &text, "a.toml", &["kv"]).map_err(|it| format!("{it:?}"))?;
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        plan(&description, &Facts { protocols, cores: 1, ..Facts::default() }).map_err(|it| it.to_string())
    }

    fn own(wish: &str, web: &str) -> Result<Blueprint, String> {
        planned(None, &format!("{wish}\n[access]\nclients = ['{}']\n[web]\n{web}", key()))
    }

    fn key() -> smr_crypto::PublicKey {
        smr_crypto::IdentityKey::from_seed(&[1; 32]).public()
    }

    #[test]
    fn origins_are_normalised_and_the_issuer_is_kept_exactly() {
        let web = own("", &format!("origins = 'https://Shop.example:443/'\nlogin = '2h'\n{PROVIDER}"))
            .unwrap()
            .web
            .unwrap();
        assert_eq!(web.origins, ["https://shop.example"]);
        let provider = web.provider.unwrap();
        assert_eq!((provider.issuer.as_str(), provider.rules().login_ms), ("https://id.example/", 7_200_000));
        assert_eq!(own("", "").unwrap().web.unwrap().provider, None);
    }

    #[test]
    fn a_wrong_section_is_refused_with_the_reason() {
        for (lines, reason) in [
            ("origins = '*'", "no wildcard"),
            ("origins = 'https://a.example/shop'", "only scheme, host and port"),
            ("client_id = 'page'", "does not say `issuer`"),
            ("issuer = 'https://id.example'", "no token of this provider"),
            ("issuer = 'http://id.example'", "needs https://"),
            ("issuer = 'dev'", "the claim `iss`"),
            ("issuer = 'https://id.example/.well-known/openid-configuration'", "the claim `iss`"),
            ("PROVIDER\nbearer_audience = 'page'", "cannot be the `client_id`"),
            ("PROVIDER\nlogin = '25 h'", "`login` cannot be"),
            ("PROVIDER\nroles_claim = ''", "`roles_claim` cannot be"),
            ("PROVIDER\nkeys = 'jwks.json'", "paste the document"),
            ("PROVIDER\nkeys = '{\"keys\":[]}'", "paste the document"),
            (&format!("PROVIDER\nclaims = '{}'", "a".repeat(13_000)), "take more than"),
            (&format!("gateways = '{}'", key()), "also in [access]"),
            ("PROVIDER\nclaims = 'name,email'", "name of one claim"),
        ] {
            let error = own("", &lines.replace("PROVIDER", PROVIDER)).unwrap_err();
            assert!(error.contains(reason), "{lines}: {error}");
        }
        for open in ["[web]", "[web]\n[access]\nclients = 'all'"] {
            assert!(planned(None, open).unwrap_err().contains("needs a list of clients"));
        }
    }

    #[test]
    fn a_byzantine_service_takes_bearer_tokens_only_if_the_description_accepts_the_risk() {
        let web = format!("{PROVIDER}\nbearer_audience = 'api'");
        own("against = 'crash'", &web).unwrap();
        assert!(own("against = 'byzantine'", &web).unwrap_err().contains("bearer_despite_byzantine"));
        own("against = 'byzantine'", &format!("{web}\nbearer_despite_byzantine = true")).unwrap();
    }

    #[test]
    fn an_offer_lists_the_clients_and_runs_the_webhooks() {
        let (offer, webhook) =
            (Offer { places: Vec::new(), is_trusted: false }, "[[webhook]]\nstream = 'a'\nurl = 'https://a'");
        let warns = |blueprint: Blueprint| blueprint.warnings.concat().contains("smrcloud deliver");
        assert!(!warns(planned(Some(&offer), &format!("[web]\n{webhook}")).unwrap()));
        assert!(warns(planned(None, webhook).unwrap()));
    }
}
