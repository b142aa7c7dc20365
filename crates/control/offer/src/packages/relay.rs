//! Answers the requests of one installer from the index. No header or body of a request is passed on.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard};

use smr_pack::installation::Installer;
use smr_text::untrusted::one_line;
use tokio::net::UnixListener;
use tokio::sync::Semaphore;
use tracing::warn;
use ureq::{Body, ResponseExt};
use url::Url;

use super::index::{Index, failure};
use super::links::{Links, Wanted, file_name};

/// Each has a thread.
const CONNECTIONS_MAX: usize = 8;

const REQUEST_BYTES_MAX: u64 = 16 << 10;

const PAGE_BYTES_MAX: u64 = 64 << 20;

/// Bounds the memory for links.
const ALL_PAGES_BYTES_MAX: usize = 512 << 20;

pub(super) struct Relay {
    index: Index,
    installer: Installer,
    state: Mutex<State>,
}

struct State {
    links: Links,
    page_bytes: usize,
    last_file: Option<String>,
    /// For each path whose last request has failed, the reason.
    failures: BTreeMap<String, String>,
}

impl Relay {
    pub(super) fn new(index: Index, installer: Installer) -> Relay {
        let state =
            State { links: Links::new(installer), page_bytes: 0, last_file: None, failures: BTreeMap::new() };
        Relay { index, installer, state: Mutex::new(state) }
    }

    pub(super) async fn serve(self: &Arc<Relay>, listener: UnixListener) -> io::Error {
        let threads = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            let (thread, relay) = (threads.clone().acquire_owned().await, self.clone());
            match listener.accept().await.and_then(|(stream, _)| stream.into_std()) {
                // The installer notices a broken connection.
                Ok(stream) => drop(tokio::task::spawn_blocking(move || (relay.answer(&stream), thread))),
                Err(error) => return error,
            }
        }
    }

    pub(super) fn last_file(&self) -> Option<String> {
        self.state().last_file.clone()
    }

    /// A failure of the index that no repeated request has made up for.
    pub(super) fn failure(&self) -> Option<String> {
        let (path, why) = self.state().failures.pop_first()?;
        let name = one_line(path.trim_end_matches('/').rsplit('/').next()?);
        warn!(%name, %why, "the index of packages fails");
        Some(format!("the provider's index fails for {name}: {why}. Try again, or ask the provider"))
    }

    fn answer(&self, mut stream: &UnixStream) -> io::Result<()> {
        stream.set_nonblocking(false)?;
        let lines = BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let path =
            head.first().and_then(|line| line.strip_prefix("GET ")?.split(' ').next()).unwrap_or_default();
        let (status, body) = match self.fetch(path) {
            Ok(Some(body)) => ("200 OK", body),
            Ok(None) => ("404 Not Found", Body::builder().data("")),
            Err(why) => {
                self.state().failures.insert(path.to_owned(), why);
                // Both installers repeat a request after this status.
                ("503 Service Unavailable", Body::builder().data(""))
            }
        };
        let media_type = body.mime_type().unwrap_or("application/octet-stream");
        let length =
            body.content_length().map(|bytes| format!("Content-Length: {bytes}\r\n")).unwrap_or_default();
        write!(
            stream,
            "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Type: {media_type}\r\n{length}\r\n"
        )?;
        io::copy(&mut body.into_reader(), &mut stream).map(drop)
    }

    fn fetch(&self, path: &str) -> Result<Option<Body>, String> {
        let wanted = self.state().links.wanted(path);
        let body = match wanted {
            Some(Wanted::Page(page)) => self.page(&self.index.page(&page))?,
            Some(Wanted::File(url)) => {
                self.state().last_file = Some(one_line(file_name(&url).trim_end_matches(".metadata")));
                self.index.get(&url, "*/*")?.map(|response| response.into_body())
            }
            None => None,
        };
        self.state().failures.remove(path);
        Ok(body)
    }

    fn page(&self, url: &Url) -> Result<Option<Body>, String> {
        let (accepted, media_type) = match self.installer {
            Installer::Pip => ("text/html", "text/html"),
            Installer::Npm => {
                ("application/vnd.npm.install-v1+json, application/json; q=0.8", "application/json")
            }
        };
        let Some(mut response) = self.index.get(url, accepted)? else { return Ok(None) };
        let page = response.body_mut().with_config().limit(PAGE_BYTES_MAX).read_to_vec();
        let (page, mut state) = (page.map_err(|error| failure(&error))?, self.state());
        state.page_bytes += page.len();
        if state.page_bytes > ALL_PAGES_BYTES_MAX {
            return Err(format!("the pages of all packages have more than {ALL_PAGES_BYTES_MAX} bytes"));
        }
        // The index may have redirected the request.
        let base = Url::parse(&response.get_uri().to_string()).ok();
        let page = base.and_then(|base| state.links.rewrite(&String::from_utf8_lossy(&page), &base));
        Ok(Some(Body::builder().mime_type(media_type).data(page.ok_or("its page is damaged")?)))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}
