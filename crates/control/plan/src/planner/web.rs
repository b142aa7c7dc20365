//! What a plan says about `[web]`.

use super::{Refusal, choice};
use crate::blueprint::{Blueprint, Choice};
use crate::description::{Description, FaultModel, Web};

/// Each replica sees a bearer token, which works without a key.
pub(super) fn check_bearers(description: &Description, blueprint: &Blueprint) -> Result<(), Refusal> {
    match &description.spans.unaccepted_bearers {
        Some(span) if blueprint.faults > 0 && blueprint.against != FaultModel::Crash => Err(Refusal::new(
            span,
            "with bearer tokens, one faulty replica can act as their users until the tokens expire"
                .to_owned(),
            "give servers API keys instead, or accept that with bearer_despite_byzantine = true".to_owned(),
        )),
        _ => Ok(()),
    }
}

pub(super) fn reason(web: &Web) -> Choice {
    let Some(provider) = &web.provider else {
        return choice("web", "API keys", "[web] names no provider; other callers are anonymous");
    };
    let keys = if provider.keys.is_some() { "the pinned keys" } else { "keys that each of them fetches" };
    choice(
        "web",
        "users and API keys",
        format!("users sign in at {}; replicas check that with {keys}", provider.issuer),
    )
}

pub(super) fn warning(description: &Description) -> Option<String> {
    let text = "Only an offer runs [[webhook]]; here, `smrcloud deliver` posts the events of a stream.";
    (!description.is_offered && !description.webhooks.is_empty()).then(|| text.to_owned())
}
