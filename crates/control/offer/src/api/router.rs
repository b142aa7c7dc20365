//! Finds the route of a request, and checks its token and role.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use hyper::body::Incoming;
use hyper::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, HeaderMap, HeaderValue,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, Request, StatusCode};
use smr_offer_state::{Name, Reason, Token};
use tokio::sync::Semaphore;

use super::backend::Backend;
use super::call::Call;
use super::openapi::{self, DOCUMENT_PATH, HEALTH_PATH};
use super::pages;
use super::reach;
use super::reply::{Json, Reply, Response};
use super::route::Route;
use super::tokens::digest_of;
use crate::documents::Error;

/// Requests of one customer that a server works on at the same time.
const REQUESTS_MAX: usize = 32;

pub(super) struct Router<B> {
    server: Arc<B>,
    /// The two paths without a token have no routes.
    paths: matchit::Router<Vec<Route<B>>>,
    document: serde_json::Value,
    slots: Mutex<BTreeMap<Name, Arc<Semaphore>>>,
}

impl<B: Backend> Router<B> {
    pub(super) fn new(server: Arc<B>, routes: Vec<Route<B>>) -> Router<B> {
        let (document, mut paths) = (openapi::document(&routes), matchit::Router::new());
        let mut grouped =
            BTreeMap::from([DOCUMENT_PATH, HEALTH_PATH].map(|path| (path.to_owned(), Vec::new())));
        routes.into_iter().for_each(|route| grouped.entry(route.path.clone()).or_default().push(route));
        grouped.into_iter().for_each(|(path, routes)| paths.insert(path, routes).expect("the paths differ"));
        Router { server, paths, document, slots: Mutex::default() }
    }

    pub(super) async fn respond(&self, request: Request<Incoming>) -> Response {
        let mut response = self.answer(request).await.unwrap_or_else(Reply::respond);
        let headers = [
            (CACHE_CONTROL, "no-store"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (CONTENT_SECURITY_POLICY, pages::POLICY),
        ];
        response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response
    }

    async fn answer(&self, request: Request<Incoming>) -> Result<Response, Error> {
        let (head, body) = request.into_parts();
        let host = head.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        if self.server.domain().is_some_and(|domain| domain.covers(host)) {
            // The gateways have a certificate for this name, and must never get a customer's token.
            let why = "the API and the console need a name outside of --domain, which is for services";
            return Err(Reason::Forbidden.because(why).into());
        }
        if let Some(page) = pages::respond(head.uri.path()).filter(|_| head.method.is_safe()) {
            return Ok(page);
        }
        let unknown =
            |_| Reason::NotFound.because(format!("there is no such route; {DOCUMENT_PATH} lists all"));
        let found = self.paths.at(head.uri.path()).map_err(unknown)?;
        // hyper leaves out the body.
        let method = if head.method == Method::HEAD { &Method::GET } else { &head.method };
        let Some(route) = found.value.iter().find(|route| route.method == method) else {
            return match (head.uri.path(), method) {
                (DOCUMENT_PATH, &Method::GET) => Ok(Json(self.document.clone()).respond()),
                (HEALTH_PATH, &Method::GET) => Ok(Json(self.server.health()?).respond()),
                _ => Ok(not_allowed(found.value)),
            };
        };
        let token = self.authenticate(&head.headers).await?;
        if !token.role.includes(route.role) {
            return Err(Reason::Forbidden
                .because(format!("this needs the role `{}`, and the token has `{}`", route.role, token.role))
                .into());
        }
        let slots = self
            .slots
            .lock()
            .expect("no holder panics")
            .entry(token.customer.clone())
            .or_insert_with(|| Arc::new(Semaphore::new(REQUESTS_MAX)))
            .clone();
        let busy = |_| {
            Reason::TooMany.because(format!(
                "a customer has at most {REQUESTS_MAX} requests at a time, or 4 for uploads and data"
            ))
        };
        let _slot = slots.try_acquire_many(route.weight).map_err(busy)?;
        let subject = found.params.iter().next().map(|(_, value)| value.to_owned()).unwrap_or_default();
        reach::admit(&token, &route.path, &subject)?;
        (route.answer)(Call::new(self.server.clone(), token, head.clone(), subject), body).await
    }

    async fn authenticate(&self, headers: &HeaderMap) -> Result<Token, Error> {
        let (scheme, secret) =
            headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok()?.split_once(' ')).unwrap_or_default();
        let digest = digest_of(secret.trim()).filter(|_| scheme.eq_ignore_ascii_case("bearer"));
        let missing = || {
            Reason::Unauthenticated
                .because("the token is missing or cut off; a request has it in `Authorization: Bearer TOKEN`")
        };
        self.server.authenticate(digest.ok_or_else(missing)?).await
    }
}

fn not_allowed<B>(routes: &[Route<B>]) -> Response {
    let methods: Vec<&str> = routes.iter().map(|route| route.method.as_str()).collect();
    let methods = if methods.is_empty() { "GET".to_owned() } else { methods.join(", ") };
    let methods = methods.replace("GET", "GET, HEAD");
    let mut response =
        Error::from(Reason::Malformed.because(format!("this route takes {methods}"))).respond();
    *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
    response.headers_mut().insert(ALLOW, methods.parse().expect("they are words"));
    response
}
