//! The files of the web console, which `console/build` has made.

use http_body_util::Either;
use hyper::body::Bytes;

use super::reply::{Response, typed};

/// Only the console's own files, and no way from a text to markup.
pub(super) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

macro_rules! built {
    ($name:literal) => {
        include_bytes!(concat!("../../../../../console/dist/", $name))
    };
}

pub(super) fn respond(path: &str) -> Option<Response> {
    let (media_type, bytes): (_, &'static [u8]) = match path {
        "/" => ("text/html; charset=utf-8", built!("index.html")),
        "/main.js" => ("text/javascript; charset=utf-8", built!("main.js")),
        "/style.css" => ("text/css; charset=utf-8", built!("style.css")),
        "/icon.svg" => ("image/svg+xml", built!("icon.svg")),
        "/licenses.txt" => ("text/plain; charset=utf-8", built!("licenses.txt")),
        _ => return None,
    };
    Some(typed(media_type, Either::Left(Bytes::from_static(bytes).into())))
}
