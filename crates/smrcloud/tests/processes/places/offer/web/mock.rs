//! An HTTP server that stands for the receiver of webhooks, or for an OpenID provider.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::hmac;

pub(super) struct Mock {
    pub(super) port: u16,
    answer: Arc<Mutex<String>>,
    requests: Arc<Mutex<Vec<Request>>>,
}

#[derive(Clone)]
pub(super) struct Request {
    head: String,
    pub(super) body: String,
}

impl Mock {
    /// Listens at all addresses of the network namespace that this thread has entered.
    pub(super) fn start() -> Mock {
        let listener = TcpListener::bind("0.0.0.0:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let mock = Mock { port, answer: Arc::default(), requests: Arc::default() };
        mock.answer("200 OK", "");
        let (answer, requests) = (mock.answer.clone(), mock.requests.clone());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let request = Request::read(&stream);
                let _ = stream.write_all(answer.lock().expect("a lock").as_bytes());
                requests.lock().expect("a lock").push(request);
            }
        });
        mock
    }

    /// Further headers may follow the `status`.
    pub(super) fn answer(&self, status: &str, body: &str) {
        *self.answer.lock().expect("a lock") =
            format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    }

    pub(super) fn requests(&self) -> Vec<Request> {
        self.requests.lock().expect("a lock").clone()
    }

    pub(super) fn has_event(&self, number: usize) -> bool {
        self.requests().iter().any(|it| it.body.ends_with(&format!(r#""data":{number}}}"#)))
    }
}

impl Request {
    fn read(stream: &TcpStream) -> Request {
        let (mut reader, mut request) =
            (BufReader::new(stream), Request { head: String::new(), body: String::new() });
        while reader.read_line(&mut request.head).is_ok_and(|bytes| bytes > 2) {}
        let _ = reader
            .take(request.header("content-length").parse().unwrap_or(0))
            .read_to_string(&mut request.body);
        request
    }

    fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    pub(super) fn is_signed_by(&self, secret: &str) -> bool {
        let secret = BASE64_STANDARD.decode(secret.trim_start_matches("whsec_")).expect("Base64");
        let content =
            format!("{}.{}.{}", self.header("webhook-id"), self.header("webhook-timestamp"), self.body);
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &secret), content.as_bytes());
        self.header("webhook-signature") == format!("v1,{}", BASE64_STANDARD.encode(signature))
    }
}
