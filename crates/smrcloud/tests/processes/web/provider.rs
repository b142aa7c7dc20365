//! A mock of an OpenID provider on loopback: discovery, keys, and EdDSA tokens. It stops when dropped.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread::{self, JoinHandle};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use crate::processes::DEADLINE;

const CLIENT_ID: &str = "page";
const AUDIENCE: &str = "api";

pub(crate) struct Provider {
    pub(crate) address: SocketAddr,
    /// The number of the key that signs. 0 ends the server.
    current: Arc<AtomicU8>,
    server: Option<JoinHandle<()>>,
}

impl Provider {
    pub(crate) fn start() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (address, current) = (listener.local_addr().expect("an address"), Arc::new(AtomicU8::new(1)));
        let shared = current.clone();
        let server = thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                match shared.load(Ordering::SeqCst) {
                    0 => return,
                    current => drop(answer(&stream, current)),
                }
            }
        });
        Provider { address, current, server: Some(server) }
    }

    pub(crate) fn issuer(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Its lines of `[web]`.
    pub(crate) fn described(&self) -> String {
        format!(
            "issuer = '{}'\nclient_id = '{CLIENT_ID}'\nbearer_audience = '{AUDIENCE}'\n\
             bearer_despite_byzantine = true\nclaims = ['email']\n",
            self.issuer()
        )
    }

    pub(crate) fn bearer(&self, subject: &str, roles: &[&str]) -> String {
        let email = format!("{subject}@example.org");
        self.token(&json!({ "aud": AUDIENCE, "sub": subject, "roles": roles, "email": email }))
    }

    /// The claims replace those of a fresh ID token, which lacks `sub` and `nonce`.
    pub(crate) fn token(&self, claims: &Value) -> String {
        let (now, number) = (smr_node::clock().0 / 1000, self.current.load(Ordering::SeqCst));
        let mut all = json!({ "iss": self.issuer(), "aud": CLIENT_ID, "iat": now, "exp": now + 3600 });
        claims.as_object().into_iter().flatten().for_each(|(name, value)| all[name] = value.clone());
        let header = json!({ "alg": "EdDSA", "kid": number.to_string() });
        let signed = [header, all].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(key(number).sign(signed.as_bytes())))
    }

    /// Signs at once with a key that was not published before. The previous key stays published.
    pub(crate) fn rotate(&self) {
        self.current.fetch_add(1, Ordering::SeqCst);
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.current.store(0, Ordering::SeqCst);
        // Wakes the server.
        let _ = TcpStream::connect(self.address);
        self.server.take().map(JoinHandle::join);
    }
}

fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).expect("a seed")
}

fn answer(mut stream: &TcpStream, current: u8) -> io::Result<()> {
    stream.set_read_timeout(Some(DEADLINE))?;
    let head: String =
        BufReader::new(stream).lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
    let jwk = |number: u8| {
        let x = BASE64_URL_SAFE_NO_PAD.encode(key(number).public_key());
        json!({ "kty": "OKP", "crv": "Ed25519", "kid": number.to_string(), "x": x })
    };
    let issuer = format!("http://{}", stream.local_addr()?);
    let (status, body) = match head.split(' ').nth(1) {
        Some("/.well-known/openid-configuration") => {
            (200, json!({ "issuer": issuer, "jwks_uri": format!("{issuer}/keys") }))
        }
        Some("/keys") => (200, json!({ "keys": [jwk(current - 1), jwk(current)] })),
        _ => (404, json!({})),
    };
    stream.write_all(format!("HTTP/1.1 {status} \r\nconnection: close\r\n\r\n{body}").as_bytes())
}
