//! The page of HTTP routes. The gateway and the offer have OpenAPI documents, and a test of the offer writes
//! its own from its routes. The text describes each route of the public gateway and each method of gRPC.

use std::collections::BTreeSet;

use super::openapi::Api;
use super::source::{Source, after, literal, tails, until};
use super::template::{self, Facts};
use super::yaml;
use crate::process::{Trouble, read};
use crate::root;

const GATEWAY: &str = "proto/openapi.yaml";
const OFFER: &str = "docs/offer/openapi.json";

pub(super) fn page() -> Result<String, Trouble> {
    let mut facts = Facts::new();
    for api in [gateway()?, offer()?] {
        facts.insert(format!("{} routes", api.name), api.routes());
        facts.insert(format!("{} types", api.name), api.types());
    }
    facts.extend(public_routes()?.iter().map(|route| (format!("public {route}"), format!("`{route}`"))));
    facts.extend(grpc_methods()?.iter().map(|method| (format!("grpc {method}"), format!("`{method}`"))));
    template::page("http", &facts)
}

fn gateway() -> Result<Api, Trouble> {
    Ok(Api { name: "gateway", document: yaml::document(GATEWAY, &read(root().join(GATEWAY))?)?, common: &[] })
}

fn offer() -> Result<Api, Trouble> {
    let lacks = |error| Trouble::Lacks { place: OFFER.to_owned(), expected: format!("JSON: {error}") };
    let document = serde_json::from_str(&read(root().join(OFFER))?).map_err(lacks)?;
    Ok(Api { name: "offer", document, common: &["Idempotency-Key", "If-Match", "If-None-Match"] })
}

/// The arms of `Route::of`, and the paths that the gateway answers before it knows the service.
fn public_routes() -> Result<BTreeSet<String>, Trouble> {
    let (entrance, routes) = (Source::of("gateway::public")?, Source::of("gateway::public::routes")?);
    let paths = entrance.tokens().into_iter().filter_map(literal).filter(|text| text.starts_with("/v1/"));
    let mut found = BTreeSet::from_iter(paths.map(|path| format!("GET {path}")));
    for tail in tails(&routes.tokens()).filter(|tail| tail[0] == "[") {
        let pattern = until(&tail[1..], &[]);
        if let ["]", "=>", "(", method, ..] = tail[1 + pattern.len()..] {
            let parts = pattern.iter().filter(|token| **token != ",");
            let parts = parts.map(|part| literal(part).map_or_else(|| format!("{{{part}}}"), str::to_owned));
            found.insert(format!("{} /v1/{}", method.trim_matches('"'), Vec::from_iter(parts).join("/")));
        }
    }
    Ok(found)
}

fn grpc_methods() -> Result<Vec<String>, Trouble> {
    let source = Source::of("gateway::routes")?;
    let tokens = source.tokens();
    let paths =
        tails(&tokens).filter_map(|tail| literal(after(tail.get(..3)?, &["route_service", "("])?.first()?));
    Ok(paths.map(|path| path.trim_start_matches('/').to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The calls of `Router::route`. A handler stands in the call, or in a variable.
    fn served_by_gateway() -> BTreeSet<String> {
        let source = Source::of("gateway::routes").unwrap();
        let (tokens, mut routes) = (source.tokens(), BTreeSet::new());
        let consumer =
            after(&tokens, &["const", "CONSUMER"]).unwrap().iter().find_map(|it| literal(it)).unwrap();
        for tail in tails(&tokens).filter(|tail| tail.starts_with(&[".", "route", "("])) {
            let (path, arguments) = (until(&tail[3..], &[","]), until(&tail[3..], &[]));
            let handler = &arguments[path.len() + 1..];
            let handler = after(&tokens, &["let", handler[0], "="]).map_or(handler, |it| until(it, &[";"]));
            let path = path.iter().find_map(|it| literal(it)).unwrap().replace("{CONSUMER}", consumer);
            let methods = ["get", "post", "put", "patch", "delete", "any"].into_iter();
            let methods = methods.filter(|method| after(handler, &[*method, "("]).is_some());
            routes.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
        }
        routes
    }

    #[test]
    fn the_documented_routes_are_those_that_the_gateway_serves() {
        let gateway = gateway().unwrap();
        assert_eq!(BTreeSet::from_iter(gateway.operations().map(|(route, ..)| route)), served_by_gateway());
    }
}
