//! A shop under `paxos`, its gateways, and callers that speak HTTP/1.0.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::Mutex;

use serde_json::Value;
use smr_crypto::IdentityKey;
use smr_wire::web::{Content, Envelope, Sealed, Sender};
use smr_wire::{Descriptor, encode};

use crate::processes::DEADLINE;
use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::{Project, Running};
use crate::processes::web::provider::Provider;

const PROGRAM: &str = r#"
from smrcloud import Application, Context, Refusal

app = Application("shop", atomic=True)
sold = app.cell("sold", 0)
news = app.stream("news", int, allow="anyone")
sales = app.stream("sales", int, allow="users")
books = app.stream("books", int, readable=True)

@app.command(allow="anyone")
def sell(ctx: Context, after: int = 0) -> int:
    if after < 0:
        raise Refusal("sold out")
    with sold.lock(ctx) as entry:
        entry.wait_while(lambda count: count < after)
        entry.set(entry.get() + 1)
        entry.notify_all()
        news.append(ctx, entry.get())
        return entry.get()

@app.command(allow="anyone", reads_only=True)
def count(ctx: Context) -> int:
    return sold.get(ctx)

@app.command
def reset(ctx: Context) -> None:
    sold.set(ctx, 0)

app.run()
"#;

pub(super) const ORIGIN: &str = "https://shop.example";

/// The service is erased when it is dropped.
pub(super) struct Shop {
    pub(super) project: Project,
    provider: Provider,
}

impl Shop {
    pub(super) fn up() -> Shop {
        let mut shop = Shop { project: Project::new(), provider: Provider::start() };
        let project = &mut shop.project;
        project.path.insert(0, PYTHON.built("venv/bin"));
        project.write("shop.py", PROGRAM);
        let (client, web) = (project.run("smrcloud key ../client.key"), shop.provider.described());
        let description = format!(
            "name = 'shop'\naccess.clients = ['{client}']\n[application]\ncommand = ['python3', 'shop.py']\n\
             fuzz = 'off'\n[wish]\nagainst = 'crash'\n[web]\norigins = ['{ORIGIN}']\n{web}"
        );
        project.write("shop.toml", &description);
        project.run("smrcloud up shop.toml --detach --no-supervisor");
        shop
    }

    pub(super) fn gateway(&self, flags: &str) -> Gateway {
        let process =
            self.project.start(&format!("smrcloud gateway shop --listen 127.0.0.1:0 --json {flags}"));
        Gateway { address: process.address(), process: process.into() }
    }

    /// The header of a user. Each number gives another token, and so another login.
    pub(super) fn user(&self, name: &str, login: usize) -> String {
        format!("Authorization: Bearer {}", self.provider.bearer(name, &[&login.to_string()]))
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        self.project.output("smrcloud down shop --erase");
    }
}

pub(super) struct Gateway {
    pub(super) address: String,
    pub(super) process: Mutex<Running>,
}

impl Gateway {
    pub(super) fn connect(&self, first: &[u8]) -> TcpStream {
        let mut stream = TcpStream::connect(&self.address).expect("a gateway");
        stream
            .set_read_timeout(Some(DEADLINE * 2))
            .and_then(|()| stream.write_all(first))
            .expect("a connection");
        stream
    }

    pub(super) fn send(&self, request: &str, headers: &[&str], body: &[u8]) -> Response {
        let headers = String::from_iter(headers.iter().flat_map(|line| [line, "\r\n"]));
        let head = format!("{request} HTTP/1.0\r\nContent-Length: {}\r\n{headers}\r\n", body.len());
        Response::of(self.connect(&[head.as_bytes(), body].concat()))
    }

    pub(super) fn get(&self, path: &str, headers: &[&str]) -> Response {
        self.send(&format!("GET /v1/{path}"), headers, b"")
    }

    pub(super) fn call(&self, verb: &str, headers: &[&str], json: &str) -> Response {
        let headers = [headers, &["Content-Type: application/json"]].concat();
        self.send(&format!("POST /v1/commands/{verb}"), &headers, json.as_bytes())
    }

    pub(super) fn relay(&self, route: &str, sealed: &Sealed) -> Response {
        self.send(&format!("POST /v1/{route}"), &["Content-Type: application/octet-stream"], &encode(sealed))
    }

    pub(super) fn descriptor(&self) -> Descriptor {
        serde_json::from_value(self.get("descriptor", &[]).json()).expect("a descriptor")
    }

    /// A read of an anonymous browser, which asks for a proof.
    pub(super) fn sealed(&self, command: Vec<u8>) -> Sealed {
        let key = IdentityKey::from_seed(&[1; 32]);
        let envelope = Envelope {
            service: self.descriptor().service,
            sender: Sender::Anonymous(key.public()),
            nonce: [0; 16],
            not_after: smr_node::clock().plus_ms(200_000),
            wants_proof: true,
            content: Content::Call { once: None, command },
        };
        envelope.seal(&key)
    }
}

pub(super) struct Response {
    /// 0 if the gateway has closed the connection.
    pub(super) status: u16,
    pub(super) head: Vec<String>,
    body: BufReader<TcpStream>,
}

impl Response {
    pub(super) fn of(stream: TcpStream) -> Response {
        let mut body = BufReader::new(stream);
        let is_silent = body.fill_buf().is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
        assert!(!is_silent, "the gateway neither answers nor closes the connection");
        let head =
            Vec::from_iter((&mut body).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
        let status = head.first().and_then(|line| line.split(' ').nth(1)?.parse().ok()).unwrap_or(0);
        Response { status, head, body }
    }

    pub(super) fn has(&self, header: &str) -> bool {
        self.head.iter().any(|line| line == header)
    }

    pub(super) fn bytes(mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.body.read_to_end(&mut bytes).expect("a body");
        bytes
    }

    pub(super) fn json(self) -> Value {
        serde_json::from_slice(&self.bytes()).expect("JSON")
    }

    /// The data of the next server-sent event.
    pub(super) fn event(&mut self) -> String {
        // A comment of two lines comes every 15 s.
        let mut lines = (&mut self.body).lines().map_while(Result::ok).take(16);
        lines.find_map(|line| Some(line.strip_prefix("data: ")?.to_owned())).expect("an event")
    }
}
