//! Streams for the web. A read in the caller's own name shows its right. For a minute after that, it gets the
//! events that the gateway reads for all callers.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::stream::{self, BoxStream, StreamExt};
use smr_client::{Failure, StreamFailure};
use smr_wire::encode;
use smr_wire::stream::{Answer, Cursor, Page, Request, Start, StreamError, Verb};
use smr_wire::web::Content;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::callers::Caller;
use crate::envelopes::{Exchange, client_question, from_now};
use crate::error::{Code, Error};
use crate::feed::{Feed, Ring};
use crate::gateway::Gateway;
use crate::proven_pages::ProvenPage;
use crate::streams;

/// Time for which a read shows the right of its caller.
const RIGHT_KEPT: Duration = Duration::from_secs(60);

const READ_MAX: Duration = Duration::from_secs(15);

/// Least time between two proven reads of a stream. A browser needs about as long to verify one.
const READ_PAUSE: Duration = Duration::from_millis(100);

type Events = BoxStream<'static, Bytes>;

/// The events as JSON, while the caller has the right to read them.
pub(super) async fn plain(caller: Caller, name: String, from: &str) -> Result<Events, Error> {
    // The private gateway also takes the position of a consumer.
    if let (false, Err(why)) = (from.is_empty(), from.parse::<Start>()) {
        return Err(Code::Invalid.because(format!("no place to begin: {why}")));
    }
    check(&caller, &name).await?;
    let (gateway, stream, mut checks) = (Arc::clone(&caller.gateway), name.clone(), JoinSet::new());
    checks.spawn(async move {
        loop {
            sleep(RIGHT_KEPT - READ_MAX).await;
            if let Err(error) = check(&caller, &stream).await {
                return error;
            }
        }
    });
    let end = async move {
        checks.join_next().await.and_then(Result::ok).unwrap_or_else(|| Error::from(&Failure::Closed))
    };
    streams::events(gateway, &name, from, end).await
}

async fn check(caller: &Caller, name: &str) -> Result<Page, Error> {
    let until = Instant::now() + READ_MAX;
    let envelope = caller.question(Content::Call { once: None, command: read(name, Start::Newest) }, until);
    caller.ask(envelope, until).await.and_then(page_in).map_err(|error| error.without_effect().for_visitor())
}

/// The caller's `own` read. If that has reached the end of the stream, shared pages follow.
pub(super) fn proven(gateway: &Arc<Gateway>, name: String, own: Exchange) -> Result<Events, Error> {
    let life = Duration::from_millis(own.envelope.not_after.since(from_now(Duration::ZERO))).min(RIGHT_KEPT);
    let first = stream::iter([event(&own)]);
    let reached = |page: Page| Some(end_of(&page)).filter(|end| end.number >= page.last);
    let Some(cursor) = page_in(own).ok().and_then(reached) else { return Ok(first.boxed()) };
    let feed = gateway.feeds.join(gateway.streams(), &name)?;
    let follower = Follower { gateway: Arc::clone(gateway), feed, name, cursor };
    // A body is not polled while its caller reads nothing, so it must not hold the lock of the pages itself.
    let ((sender, mut pages), mut task) = (mpsc::channel(1), JoinSet::new());
    task.spawn(timeout(life, follower.run(sender)));
    let later = stream::poll_fn(move |context| {
        let _ = &task;
        pages.poll_recv(context)
    });
    Ok(first.chain(later).boxed())
}

struct Follower {
    gateway: Arc<Gateway>,
    feed: Arc<Feed>,
    name: String,
    cursor: Cursor,
}

impl Follower {
    /// It ends at any obstacle. The caller's next read then brings a proven reason.
    async fn run(mut self, sender: mpsc::Sender<Bytes>) {
        while self.has_news().await
            && let Some(page) = self.next_page().await
            && sender.send(page.text).await.is_ok()
        {
            self.cursor = page.end;
        }
    }

    /// Waits for a later event, or for the end of the feed.
    async fn has_news(&self) -> bool {
        let is_ahead = |ring: &Ring| ring.last().is_some_and(|last| last.number > self.cursor.number);
        let mut ring = self.feed.ring.subscribe();
        ring.wait_for(|ring| ring.end.is_some() || is_ahead(ring)).await.is_ok_and(|ring| ring.end.is_none())
    }

    async fn next_page(&self) -> Option<ProvenPage> {
        let mut pages = self.feed.proven.lock().await;
        let known = pages.continuing(self.cursor.number).cloned();
        if known.is_some() || pages.has_passed(self.cursor.number) {
            return known;
        }
        sleep_until(pages.due.unwrap_or_else(Instant::now)).await;
        pages.due = Some(Instant::now() + READ_PAUSE);
        let command = read(&self.name, Start::After(self.cursor));
        let sealed = client_question(self.gateway.descriptor().service, command).unsigned();
        let bound = self.gateway.streams().relay(&sealed, READ_MAX).await.ok()?;
        let exchange = Exchange::new(sealed.envelope, bound);
        let text = event(&exchange);
        let page = ProvenPage { after: self.cursor.number, end: end_of(&page_in(exchange).ok()?), text };
        pages.add(page.clone());
        Some(page)
    }
}

fn read(name: &str, start: Start) -> Vec<u8> {
    Request { stream: name.to_owned(), verb: Verb::Read(start) }.command()
}

fn page_in(exchange: Exchange) -> Result<Page, Error> {
    match Answer::of(&exchange.reply()?) {
        Answer::Page(page) => Ok(page),
        Answer::Refused(error) => Err(StreamFailure::from(error).into()),
        _ => Err(StreamFailure::from(StreamError::NoSuchStream).into()),
    }
}

fn end_of(page: &Page) -> Cursor {
    page.records.iter().fold(page.after, Cursor::then)
}

fn event(Exchange { envelope, bound, .. }: &Exchange) -> Bytes {
    format!("data: {}\n\n", BASE64_STANDARD.encode(encode(&(envelope, bound)))).into()
}
