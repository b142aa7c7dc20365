//! The OpenID provider of `dev`. It gives a token for any user with any roles.
//!
//! Its key lives only in this process, and only the service of `dev` has it pinned. The replica checks these
//! tokens like all others, so it needs no mode for development. The code of a sign-in is the ID token itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use hyper::header::{ACCESS_CONTROL_ALLOW_ORIGIN, CONTENT_TYPE, HOST, HeaderValue, LOCATION, ORIGIN};
use hyper::{Request, Response, StatusCode};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use smr_plan::description::DEV_ISSUER as ISSUER;
use smr_plan::{OpenId, Web};
use smr_text::units::{DAY_MS, SECOND_MS};
use smr_transport::outbound::Url;
use smr_wire::Timestamp;

/// No description can name it, because it is no URL. Users have the ids that they have in `try`.
pub(super) const CLIENT_ID: &str = "dev";
const BEARER_AUDIENCE: &str = "dev-bearer";

const USAGE: &str = "for a bearer token, ask for /token?user=ann&roles=clerk,admin\n";

#[derive(Clone)]
pub(super) struct Provider {
    key: Arc<Ed25519KeyPair>,
    /// The pages that may sign in.
    origins: Vec<String>,
    /// The claims that handlers get.
    claims: Vec<String>,
}

/// Those of a query and of a form together.
type Fields = BTreeMap<String, String>;

impl Provider {
    pub(super) fn new(seed: &[u8; 32]) -> Provider {
        let key = Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a seed");
        Provider { key: Arc::new(key), origins: Vec::new(), claims: Vec::new() }
    }

    /// Takes the place of the described provider.
    pub(super) fn stand_in(&mut self, web: &mut Web) {
        self.origins.clone_from(&web.origins);
        self.claims = web.provider.take().map(|described| described.claims).unwrap_or_default();
        let key =
            json!({ "kty": "OKP", "crv": "Ed25519", "kid": ISSUER, "x": base64(self.key.public_key()) });
        web.provider = Some(OpenId {
            client_ids: vec![CLIENT_ID.to_owned()],
            bearer_audiences: vec![BEARER_AUDIENCE.to_owned()],
            claims: self.claims.clone(),
            login_ms: DAY_MS,
            keys: Some(json!({ "keys": [key] }).to_string()),
            ..OpenId::new(ISSUER)
        });
    }

    pub(super) fn answer(&self, request: &Request<Vec<u8>>, now: Timestamp) -> Response<String> {
        let header = |name| request.headers().get(name);
        let own = header(HOST).and_then(|host| format!("http://{}", host.to_str().ok()?).parse().ok());
        // A foreign page can have its own name resolve to loopback.
        let Some(own) = own.filter(Url::is_loopback).map(|url| url.origin()) else {
            return refusal("the header Host does not name this machine\n");
        };
        let encoded = [request.uri().query().unwrap_or_default().as_bytes(), b"&", request.body()].concat();
        let fields: Fields = serde_urlencoded::from_bytes(&encoded).unwrap_or_default();
        let mut response = match request.uri().path() {
            "/.well-known/openid-configuration" => document(&json!({
                "issuer": ISSUER,
                "authorization_endpoint": format!("{own}/authorize"),
                "token_endpoint": format!("{own}/token"),
            })),
            "/authorize" => self.authorize(&fields, now),
            "/token" if let Some(code) = fields.get("code") => document(&json!({ "id_token": code })),
            "/token" if let Some(token) = self.token(BEARER_AUDIENCE, &fields, now) => {
                response(StatusCode::OK, "text/plain", token)
            }
            _ => refusal(USAGE),
        };
        if let Some(origin) = header(ORIGIN).filter(|origin| self.origins.iter().any(|it| *origin == it)) {
            response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        }
        response
    }

    fn authorize(&self, fields: &Fields, now: Timestamp) -> Response<String> {
        let page = field(fields, "redirect_uri").parse::<Url>().ok();
        let Some(page) = page.filter(|page| self.origins.contains(&page.origin())) else {
            return refusal("list the origin of the page in [web], or give it to `smrcloud dev --origin`\n");
        };
        let result = match self.token(CLIENT_ID, fields, now) {
            Some(token) => ("code", token),
            None if field(fields, "prompt") == "none" => ("error", "login_required".to_owned()),
            None => return response(StatusCode::OK, "text/html; charset=utf-8", self.form(fields)),
        };
        let query = serde_urlencoded::to_string([result, ("state", field(fields, "state").to_owned())]);
        let mark = if page.to_string().contains('?') { '&' } else { '?' };
        let location = format!("{page}{mark}{}", query.expect("pairs of texts"));
        let redirect = Response::builder().status(StatusCode::SEE_OTHER).header(LOCATION, location);
        redirect.body(String::new()).unwrap_or_else(|_| refusal("`redirect_uri` is no URL\n"))
    }

    fn form(&self, fields: &Fields) -> String {
        let hidden = ["redirect_uri", "state", "nonce"].map(|name| {
            format!(r#"<input type="hidden" name="{name}" value="{}">"#, escaped(field(fields, name)))
        });
        let asked = ["user", "roles"].into_iter().chain(self.claims.iter().map(String::as_str)).map(escaped);
        let asked = asked.map(|name| format!(r#"<p><label>{name}<br><input name="{name}"></label>"#));
        format!(
            "<!doctype html><html lang=\"en\"><title>smrcloud dev</title><h1>Sign in as any user</h1>\
             <p>Commas separate roles.<form>{}<p><button>Sign in</button></form>",
            String::from_iter(hidden.into_iter().chain(asked))
        )
    }

    /// `None` without a user.
    fn token(&self, audience: &str, fields: &Fields, now: Timestamp) -> Option<String> {
        let stated = |name: &str| Some(field(fields, name).trim()).filter(|value| !value.is_empty());
        let roles = field(fields, "roles").split(',').map(str::trim).filter(|role| !role.is_empty());
        let mut claims = json!({
            "iss": ISSUER,
            "aud": audience,
            "sub": stated("user")?,
            "roles": Vec::from_iter(roles),
            "iat": now.0 / SECOND_MS,
            "exp": now.plus_ms(DAY_MS).0 / SECOND_MS,
        });
        if let Some(nonce) = stated("nonce") {
            claims["nonce"] = nonce.into();
        }
        for name in &self.claims {
            if let Some(text) = stated(name).filter(|_| claims.get(name).is_none()) {
                claims[name] = serde_json::from_str(text).unwrap_or_else(|_| text.into());
            }
        }
        let signed =
            [json!({ "alg": "EdDSA", "kid": ISSUER }), claims].map(|it| base64(it.to_string())).join(".");
        Some(format!("{signed}.{}", base64(self.key.sign(signed.as_bytes()))))
    }
}

fn field<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).map_or("", String::as_str)
}

fn base64(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

fn document(value: &Value) -> Response<String> {
    response(StatusCode::OK, "application/json", value.to_string())
}

pub(super) fn refusal(text: &str) -> Response<String> {
    response(StatusCode::BAD_REQUEST, "text/plain", text.to_owned())
}

fn response(status: StatusCode, content_type: &'static str, body: String) -> Response<String> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "http://localhost:5173";

    fn ask(host: &str, origin: &str, target: &str) -> Response<String> {
        let mut provider = Provider::new(&[1; 32]);
        provider.stand_in(&mut Web { origins: vec![PAGE.to_owned()], ..Web::default() });
        let request = Request::get(target).header(HOST, host).header(ORIGIN, origin).body(Vec::new());
        provider.answer(&request.unwrap(), Timestamp(0))
    }

    #[test]
    fn a_listed_page_gets_a_form_and_then_a_token_with_its_nonce() {
        let target = format!("/authorize?redirect_uri={PAGE}/&state=%22%3C&nonce=7");
        assert!(ask("localhost", PAGE, &target).body().contains(r#"name="state" value="&quot;&lt;""#));
        let back = ask("localhost", PAGE, &format!("{target}&user=ann&roles=clerk,+admin"));
        let location = back.headers()[LOCATION].to_str().unwrap();
        assert!(location.starts_with(&format!("{PAGE}/?code=")) && location.ends_with("&state=%22%3C"));
        let claims = BASE64_URL_SAFE_NO_PAD.decode(location.split('.').nth(1).unwrap()).unwrap();
        let claims: Value = serde_json::from_slice(&claims).unwrap();
        assert_eq!(json!([claims["nonce"], claims["roles"]]), json!(["7", ["clerk", "admin"]]));
    }

    #[test]
    fn no_other_page_gets_a_token() {
        let (other, target) = ("https://other.example", "/token?user=ann");
        let may_read =
            |origin| ask("localhost", origin, target).headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN);
        assert_eq!([PAGE, other].map(may_read), [true, false]);
        assert_eq!(ask("other.example", other, target).status(), 400);
        assert_eq!(
            ask("localhost", other, &format!("/authorize?user=ann&redirect_uri={other}")).status(),
            400
        );
    }
}
