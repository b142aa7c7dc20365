//! The headers for browsers (Fetch Standard, section 3.3). There are no cookies, so no response allows
//! credentials.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, CACHE_CONTROL, ORIGIN, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

use crate::error::{Code, Error};

/// The origin of the page that calls. `None` for other callers.
pub(super) fn origin(headers: &HeaderMap, allowed: &[String]) -> Result<Option<HeaderValue>, Error> {
    match headers.get(ORIGIN) {
        Some(origin) if !allowed.iter().any(|allowed| origin == allowed) => {
            Err(Code::Forbidden
                .because("the origin of this page is not among `origins` in [web] of the service"))
        }
        origin => Ok(origin.cloned()),
    }
}

/// Chromium keeps it for two hours at most. Each request is checked, so a removed origin ends at once.
pub(super) fn preflight() -> Response {
    let headers = [
        (ACCESS_CONTROL_ALLOW_METHODS, "GET, POST"),
        (ACCESS_CONTROL_ALLOW_HEADERS, "authorization, content-type, idempotency-key, last-event-id"),
        (ACCESS_CONTROL_MAX_AGE, "7200"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

/// Lets the page at `origin` read the response. No cache keeps it, and no browser takes it for a page.
pub(super) fn finish(mut response: Response, origin: Option<HeaderValue>) -> Response {
    let headers = response.headers_mut();
    headers.insert(VARY, HeaderValue::from_static("origin"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if let Some(origin) = origin {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("retry-after"));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_origin_is_allowed() {
        let allowed = ["https://shop.example".to_owned()];
        let of = |text| origin(&HeaderMap::from_iter([(ORIGIN, HeaderValue::from_static(text))]), &allowed);
        assert_eq!(of("https://shop.example").unwrap().unwrap(), allowed[0]);
        for other in
            ["null", "", "http://shop.example", "https://shop.example:8", "https://shop.example.test"]
        {
            assert_eq!(of(other).unwrap_err().code, Code::Forbidden, "{other}");
        }
    }
}
