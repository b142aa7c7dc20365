//! The mix of `load.lua`, from callers that can sign: `wrk` cannot. Each has a thread and a connection. A
//! call that fails ends the measurement.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::json;
use smr_crypto::{Digest, IdentityKey};
use smr_exec::declared::MARK;
use smr_wire::client::is_error;
use smr_wire::idempotency::IdempotencyKey;
use smr_wire::web::{Bound, Content, Envelope, Once, Sender, sign_in_nonce};
use smr_wire::{Descriptor, Outcome, ReplyProof, ServiceId, Timestamp, decode, encode};

use super::{ITEMS, MIX};
use crate::process::Trouble;

const ISSUER: &str = "https://id.example.org";

pub(super) struct Callers {
    port: u16,
    /// One for each caller, or none.
    users: Vec<User>,
}

impl Callers {
    pub(super) fn plain(port: u16) -> Callers {
        Callers { port, users: Vec::new() }
    }

    /// Users that ask for the proof of one answer in `one_in`.
    pub(super) fn signed_in(port: u16, one_in: u32) -> Result<Callers, Trouble> {
        let users = || {
            let mut connection = Connection::open(port)?;
            let Descriptor { service, .. } =
                serde_json::from_slice(&connection.ask("GET /v1/descriptor", "json", &[])?)?;
            (0..MIX.clients)
                .map(|_| User::sign_in(&mut connection, service, one_in))
                .collect::<io::Result<_>>()
        };
        Ok(Callers { port, users: users().map_err(|error| failed(&error))? })
    }

    /// Calls a second.
    pub(super) fn rate(&self, seconds: u32) -> Result<f64, Trouble> {
        let began = Instant::now();
        let end = began + Duration::from_secs(seconds.into());
        let calls: io::Result<u32> = thread::scope(|scope| {
            let start =
                |caller: u32| scope.spawn(move || self.call_until(self.users.get(caller as usize), end));
            let callers: Vec<_> = (0..MIX.clients).map(start).collect();
            callers.into_iter().map(|caller| caller.join().expect("a call does not panic")).sum()
        });
        Ok(f64::from(calls.map_err(|error| failed(&error))?) / began.elapsed().as_secs_f64())
    }

    fn call_until(&self, user: Option<&User>, end: Instant) -> io::Result<u32> {
        let (mut connection, mut calls) = (Connection::open(self.port)?, 0);
        while Instant::now() < end {
            let (verb, arguments) = match any(10) {
                0 => ("deposit", json!({"customer": any(10_000), "cents": 5})),
                1 => ("order", json!({"customer": any(10_000), "items": ([ITEMS; 10].map(any))})),
                _ => ("browse", json!({"page": any(ITEMS / 10)})),
            };
            match user {
                Some(user) => user.call(&mut connection, verb, &arguments.to_string())?,
                None => {
                    _ = connection.ask(
                        &format!("POST /v1/commands/{verb}"),
                        "json",
                        arguments.to_string().as_bytes(),
                    )?;
                }
            }
            calls += 1;
        }
        Ok(calls)
    }
}

struct User {
    key: IdentityKey,
    service: ServiceId,
    one_in: u32,
}

impl User {
    fn sign_in(connection: &mut Connection, service: ServiceId, one_in: u32) -> io::Result<User> {
        let user = User { key: IdentityKey::from_seed(&Digest::plain(&[&nonce()]).0), service, one_in };
        let (nonce, iat) = (sign_in_nonce(service, user.key.public()), now().0 / 1000);
        let claims =
            json!({"iss": ISSUER, "sub": nonce, "aud": "shop", "nonce": nonce, "iat": iat, "exp": iat + 60});
        let signed = [json!({"alg": "EdDSA"}), claims]
            .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = BASE64_URL_SAFE_NO_PAD.encode(provider_key().sign(signed.as_bytes()));
        user.send(connection, Content::SignIn(format!("{signed}.{signature}"))).map(|()| user)
    }

    fn call(&self, connection: &mut Connection, verb: &str, arguments: &str) -> io::Result<()> {
        let once = Once { key: IdempotencyKey::of(&nonce()), kept_until: None, replaces: None };
        let command = [MARK, verb.as_bytes(), b"\n", arguments.as_bytes()].concat();
        self.send(connection, Content::Call { once: (verb != "browse").then_some(once), command })
    }

    /// The pairing is the work of each user's own device, so a proof only has to be there.
    fn send(&self, connection: &mut Connection, content: Content) -> io::Result<()> {
        let (sender, wants_proof) = (Sender::Login(self.key.public()), any(self.one_in) == 0);
        let not_after = now().plus_ms(60_000);
        let envelope =
            Envelope { service: self.service, sender, nonce: nonce(), not_after, wants_proof, content };
        let body =
            connection.ask("POST /v1/envelopes", "octet-stream", &encode(&envelope.seal(&self.key)))?;
        match decode(&body, body.len()).map_err(io::Error::other)? {
            Bound { proof: ReplyProof::Channel { .. }, .. } if wants_proof => {
                Err(io::Error::other("no proof"))
            }
            Bound { outcome: Outcome::Answer(answer), .. } if !is_error(&answer) => Ok(()),
            Bound { outcome, .. } => Err(io::Error::other(format!("{outcome:?}"))),
        }
    }
}

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(port: u16) -> io::Result<Connection> {
        TcpStream::connect(("127.0.0.1", port)).map(BufReader::new).map(Connection)
    }

    fn ask(&mut self, route: &str, subtype: &str, body: &[u8]) -> io::Result<Vec<u8>> {
        let fields = format!(
            "Host: 127.0.0.1\r\nContent-Type: application/{subtype}\r\nContent-Length: {}",
            body.len()
        );
        self.0
            .get_mut()
            .write_all(&[format!("{route} HTTP/1.1\r\n{fields}\r\n\r\n").as_bytes(), body].concat())?;
        let mut head = String::new();
        while self.0.read_line(&mut head)? > "\r\n".len() {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or_default()];
        self.0.read_exact(&mut body)?;
        if head.starts_with("HTTP/1.1 200") {
            Ok(body)
        } else {
            Err(io::Error::other(head + &String::from_utf8_lossy(&body)))
        }
    }
}

/// The lines of `[web]` with which the users can sign in.
pub(super) fn provider() -> String {
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": BASE64_URL_SAFE_NO_PAD.encode(provider_key().public_key())});
    format!("issuer = '{ISSUER}'\nclient_id = 'shop'\nkeys = '{}'\n", json!({"keys": [key]}))
}

fn provider_key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("any 32 bytes are a seed")
}

fn any(below: u32) -> u64 {
    RandomState::new().hash_one(()) % u64::from(below)
}

fn nonce() -> [u8; 16] {
    u128::from(RandomState::new().hash_one(())).to_le_bytes()
}

fn now() -> Timestamp {
    Timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() * 1000)
}

fn failed(error: &io::Error) -> Trouble {
    Trouble::Failed { command: "a call of the shop".to_owned(), said: error.to_string() }
}
