//! The page of error codes. Names and statuses come from the code, and the text explains each of them.

use super::source::{Source, after, literal, tails, until};
use super::template::{self, Facts};
use crate::process::{Trouble, read};
use crate::root;

/// The constants of `http::StatusCode` that errors have.
const STATUSES: [(&str, u16); 15] = [
    ("BAD_REQUEST", 400),
    ("UNAUTHORIZED", 401),
    ("FORBIDDEN", 403),
    ("NOT_FOUND", 404),
    ("METHOD_NOT_ALLOWED", 405),
    ("CONFLICT", 409),
    ("GONE", 410),
    ("PRECONDITION_FAILED", 412),
    ("PAYLOAD_TOO_LARGE", 413),
    ("MISDIRECTED_REQUEST", 421),
    ("UNPROCESSABLE_ENTITY", 422),
    ("TOO_MANY_REQUESTS", 429),
    ("INTERNAL_SERVER_ERROR", 500),
    ("SERVICE_UNAVAILABLE", 503),
    ("GATEWAY_TIMEOUT", 504),
];

/// The public gateway has no gRPC.
const ONLY_PUBLIC: [&str; 2] = ["OtherService", "Limited"];

const WEB_CLIENT: &str = "sdk/typescript/src/web/errors.ts";

pub(super) fn page() -> Result<String, Trouble> {
    let mut facts = Facts::new();
    for Arm { variant, status, value } in arms("gateway::error", &["fn", "forms"], "Code")? {
        let name = value.iter().find_map(|token| literal(token)).unwrap_or_default();
        let grpc = value.iter().skip_while(|token| *token != "Grpc").nth(2).map(|code| snake_case(code));
        let grpc = grpc.unwrap_or_default().to_uppercase();
        if ONLY_PUBLIC.contains(&variant.as_str()) {
            facts.insert(format!("public {variant}"), format!("`{name}` | {status}"));
        } else {
            facts.insert(format!("gateway {variant}"), format!("`{name}` | {status} | `{grpc}`"));
        }
    }
    for Arm { variant, status, .. } in arms("offer::api::reply", &["match", "self", ".", "reason"], "Reason")?
    {
        facts.insert(format!("offer {variant}"), format!("`{}` | {status}", snake_case(&variant)));
    }
    let client = read(root().join(WEB_CLIENT))?;
    let codes = client.split_once("type ErrorCode =").and_then(|(_, rest)| rest.split(';').next());
    for code in codes.unwrap_or_default().split('"').skip(1).step_by(2) {
        facts.insert(format!("web {code}"), format!("`{code}`"));
    }
    template::page("errors", &facts)
}

/// An arm of a `match` that gives a variant its status. The compiler ensures that each variant has one.
struct Arm {
    variant: String,
    status: u16,
    /// The tokens of its value.
    value: Vec<String>,
}

/// The arms for the enum `kind` in the block that follows `head`.
fn arms(module: &str, head: &[&str], kind: &str) -> Result<Vec<Arm>, Trouble> {
    let source = Source::of(module)?;
    let tokens = source.tokens();
    let block = after(&tokens, head).and_then(|rest| after(rest, &["{"]));
    let block = until(block.ok_or_else(|| source.lacks(head.join(" ")))?, &[]);
    let mut arms = Vec::new();
    for tail in tails(block) {
        let [first, "::", variant, "=>" | "|", ..] = tail else { continue };
        let Some(value) = after(tail, &["=>"]).filter(|_| *first == kind) else { continue };
        let value = until(value, &[",", "}"]);
        let status = STATUSES.into_iter().find(|(name, _)| value.contains(name));
        let (_, status) =
            status.ok_or_else(|| source.lacks(format!("a status that xtask knows for {variant}")))?;
        arms.push(Arm {
            variant: variant.to_string(),
            status,
            value: value.iter().map(ToString::to_string).collect(),
        });
    }
    Ok(arms)
}

fn snake_case(name: &str) -> String {
    let mut words = String::new();
    for c in name.chars() {
        if c.is_uppercase() && !words.is_empty() {
            words.push('_');
        }
        words.push(c.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_openapi_document_of_the_gateway_has_the_statuses_of_the_code() {
        let (page, document) = (page().unwrap(), read(root().join("proto/openapi.yaml")).unwrap());
        let rows = document.lines().map(|line| Vec::from_iter(line.split('|').map(str::trim)));
        let rows = Vec::from_iter(rows.filter(|row| row.len() > 3 && row[1].parse::<u16>().is_ok()));
        assert!(rows.len() > 10, "the check looks in the wrong place");
        for row in rows {
            assert!(page.contains(&format!("| `{}` | {} | `", row[2], row[1])), "{row:?}");
        }
    }
}
