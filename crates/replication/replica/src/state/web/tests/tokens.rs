//! Each way in which a token can be wrong, and fuzzing of the parsers.

use serde_json::{Value, json};
use smr_wire_fuzz::{Dice, runs, text};

use super::super::json::Object;
use super::*;
use crate::common::provider::{jwk, signed};

const HEADER: &str = r#"{"alg":"EdDSA","kid":"1"}"#;
const SECOND: u64 = NOW.0 / 1000;

/// A key set, with a token for each key.
const OF_OPENSSL: &str = include_str!("signed_by_openssl.json");

/// A valid token with these other claims. `null` removes one.
fn with(changes: &Value) -> String {
    let Value::Object(mut claims) = claims("ann", "bound", NOW) else { unreachable!() };
    claims.extend(changes.as_object().unwrap().clone());
    claims.retain(|_, value| !value.is_null());
    token(1, &claims.into())
}

fn assert_verdict(service: &Service, token: &str, purpose: &Purpose, expected: Result<(), BadToken>) {
    let mut web = service.web.clone();
    let verdict = web.sign_in(browser(0), (token, purpose), NOW, &service.group);
    assert_eq!(
        (verdict, web == service.web),
        (expected.map_err(NoLogin::from), expected.is_err()),
        "{token}"
    );
}

#[test]
fn each_wrong_claim_of_an_id_token_is_refused_with_its_cause() {
    use BadToken::*;
    let service = Service::new(keys(&[1]));
    for (changes, expected) in [
        (json!({}), Ok(())),
        (json!({"iss": null}), Err(Field("iss"))),
        (json!({"iss": [ISSUER]}), Err(Field("iss"))),
        (json!({"iss": format!("{ISSUER}/")}), Err(Issuer)),
        (json!({"iss": ISSUER.to_uppercase()}), Err(Issuer)),
        (json!({"sub": null}), Err(Field("sub"))),
        (json!({"sub": ""}), Err(Field("sub"))),
        (json!({"sub": 7}), Err(Field("sub"))),
        (json!({"aud": null}), Err(Field("aud"))),
        (json!({"aud": ["page", 7]}), Err(Field("aud"))),
        (json!({"aud": []}), Err(Audience)),
        (json!({"aud": "other"}), Err(Audience)),
        (json!({"aud": "api", "azp": "page"}), Err(Audience)),
        (json!({"aud": ["page", "other"]}), Err(Audience)),
        (json!({"aud": ["page", "other"], "azp": "page"}), Ok(())),
        (json!({"azp": "other"}), Err(Audience)),
        (json!({"azp": ["page"]}), Err(Audience)),
        (json!({"nonce": null}), Err(Nonce)),
        (json!({"nonce": "of another key"}), Err(Nonce)),
        (json!({"exp": null}), Err(Field("exp"))),
        (json!({"exp": "1900000000"}), Err(Field("exp"))),
        (json!({"exp": -1}), Err(Field("exp"))),
        (json!({"exp": u64::MAX}), Err(Field("exp"))),
        (json!({"exp": 1.5e300}), Err(Field("exp"))),
        (json!({"exp": 1_900_000_000.5}), Ok(())),
        (json!({"exp": SECOND - 59}), Ok(())),
        (json!({"exp": SECOND - 60}), Err(Expired)),
        (json!({"nbf": true}), Err(Field("nbf"))),
        (json!({"nbf": SECOND + 60}), Ok(())),
        (json!({"nbf": SECOND + 61}), Err(Early)),
        (json!({"iat": null}), Err(Field("iat"))),
        (json!({"iat": SECOND + 61}), Err(Early)),
        (json!({"iat": SECOND - 299}), Ok(())),
        (json!({"iat": SECOND - 300}), Err(Old)),
        (json!({"name": "n".repeat(4096)}), Err(TooManyClaims)),
        (json!({"other": "n".repeat(6200)}), Err(TooLong)),
    ] {
        assert_verdict(&service, &with(&changes), &Purpose::Bound("bound".into()), expected);
    }
}

#[test]
fn a_bearer_token_needs_its_own_audience_and_is_at_most_a_day_old() {
    let service = Service::new(keys(&[1]));
    for (changes, expected) in [
        (json!({"aud": "api", "nonce": null, "azp": "job", "iat": SECOND - 86_399}), Ok(())),
        (json!({"aud": "api", "iat": SECOND - 86_400}), Err(BadToken::Old)),
        (json!({"aud": "api", "exp": SECOND - 60}), Err(BadToken::Expired)),
        (json!({}), Err(BadToken::BearerAudience)),
        (json!({"aud": ["api", "page"], "azp": "page"}), Err(BadToken::BearerAudience)),
    ] {
        assert_verdict(&service, &with(&changes), &Purpose::Bearer, expected);
    }
}

#[test]
fn each_wrong_form_header_and_signature_is_refused_with_its_cause() {
    use BadToken::*;
    let (service, claims) = (Service::new(keys(&[1, 2])), claims("ann", "bound", NOW).to_string());
    let (valid, of_bob) = (signed(1, HEADER, &claims), with(&json!({"sub": "bob"})));
    let [(unsigned, _), (_, of_bob)] = [&valid, &of_bob].map(|token| token.rsplit_once('.').unwrap());
    let headed = |key, header: Value| signed(key, &header.to_string(), &claims);
    let beginning = |fields: &str| signed(1, HEADER, &format!("{{{fields},{}", &claims[1..]));
    for (token, expected) in [
        (String::new(), Err(Malformed)),
        (unsigned.to_owned(), Err(Malformed)),
        (format!("{valid}.AA.AA"), Err(Malformed)),
        (format!("{valid}=="), Err(Malformed)),
        (format!(" {valid}"), Err(Malformed)),
        (signed(1, "[]", &claims), Err(Malformed)),
        (signed(1, HEADER, &format!("{claims}{{}}")), Err(Malformed)),
        (signed(1, r#"{"alg":"none","alg":"EdDSA"}"#, &claims), Err(Malformed)),
        (beginning(r#""a":"\ud83d\ude00""#), Ok(())),
        (beginning(r#""a":"\ud83d""#), Err(Malformed)),
        (beginning(r#""su\u0062":"bob""#), Err(Malformed)),
        (beginning(r#""realm":{"roles":[],"roles":["clerk"]}"#), Err(Malformed)),
        (beginning(&format!(r#""a":{}{}"#, "[".repeat(2000), "]".repeat(2000))), Err(Malformed)),
        (headed(1, json!({})), Err(Algorithm)),
        (headed(1, json!({"alg": "none"})), Err(Algorithm)),
        (headed(1, json!({"alg": "eddsa"})), Err(Algorithm)),
        (headed(1, json!({"alg": "HS256", "kid": "1"})), Err(Algorithm)),
        (headed(1, json!({"alg": "RS256", "kid": "1"})), Err(Signature)),
        (headed(1, json!({"alg": "EdDSA", "crit": ["b64"]})), Err(Critical)),
        (headed(1, json!({"alg": "EdDSA", "kid": 1})), Err(Field("kid"))),
        (headed(1, json!({"alg": "EdDSA", "kid": "3"})), Err(UnknownKey)),
        (headed(1, json!({"alg": "EdDSA", "kid": "2"})), Err(Signature)),
        (headed(2, json!({"alg": "EdDSA"})), Ok(())),
        (headed(3, json!({"alg": "EdDSA", "jwk": jwk(3)})), Err(UnknownKey)),
        (headed(3, json!({"alg": "EdDSA", "kid": "3", "jku": ISSUER, "x5u": ISSUER})), Err(UnknownKey)),
        (signed(3, HEADER, &claims), Err(Signature)),
        (format!("{unsigned}."), Err(Signature)),
        (format!("{unsigned}.{of_bob}"), Err(Signature)),
    ] {
        assert_verdict(&service, &token, &Purpose::Bound("bound".into()), expected);
    }
}

#[test]
fn the_token_of_a_revoked_or_blocked_user_is_refused() {
    let (mut service, ann) =
        (Service::new(Vec::new()), Identity::Subject { issuer: ISSUER.into(), subject: "ann".into() });
    for (time, expected) in
        [(NOW.0 - 1, Ok(())), (NOW.0, Err(BadToken::Revoked)), (u64::MAX, Err(BadToken::Blocked))]
    {
        service.web.set_policy(
            2,
            Some(Policy { revoked: [(ann.id(), Timestamp(time))].into(), ..policy(keys(&[1])) }),
        );
        assert_verdict(&service, &with(&json!({})), &Purpose::Bound("bound".into()), expected);
    }
}

#[test]
fn a_key_set_gives_only_keys_that_may_sign_tokens() {
    let count = |keys: Vec<Value>| {
        ProviderKey::all_in(json!({"keys": keys}).to_string().as_bytes()).map(|all| all.len())
    };
    let [mut encrypts, mut other, mut short] = [2, 3, 4].map(jwk);
    (encrypts["use"], other["alg"], short["x"]) = (json!("enc"), json!("ES256"), json!("AQAB"));
    let weak = json!({"kty": "RSA", "n": "_".repeat(172), "e": "AQAB"});
    assert_eq!(count(vec![jwk(1), encrypts, other, short, weak, json!({"kty": "oct", "k": "AQAB"})]), Ok(1));
    assert!(count(Vec::new()).is_err() && count((0..33).map(jwk).collect()).is_err());
}

#[test]
fn tokens_of_all_algorithms_hold_and_no_fuzzed_one_does() {
    let service = Service::new(ProviderKey::all_in(OF_OPENSSL.as_bytes()).unwrap());
    let file: Value = serde_json::from_str(OF_OPENSSL).unwrap();
    let tokens = [0, 1, 2].map(|index| file["tokens"][index].as_str().unwrap());
    assert_eq!(tokens.map(|token| service.clone().present(0, token)), [Ok(()), Ok(()), Ok(())]);
    let (mut dice, mut counted) = (Dice::new(runs::seed()), runs::Counted::new("tokens"));
    for _ in 0..runs::executions(5_000) {
        let changed = text::change(tokens[dice.below(3)], tokens[dice.below(3)], &mut dice);
        assert_eq!(service.clone().present(0, &changed).is_ok(), tokens.contains(&&*changed), "{changed}");
        counted.one();
    }
}

#[test]
fn fuzzed_claims_and_key_sets_mean_what_they_mean_to_another_parser() {
    let (service, mut claims) = (Service::new(keys(&[1])), claims("a\n\u{1}ü😀", "bound", NOW));
    (claims["name"], claims["realm"]) = (json!([-1.5e-30, null, {"a": true}]), json!({"roles": ["clerk"]}));
    let (mut dice, mut counted, mut accepted) = (Dice::new(runs::seed()), runs::Counted::new("claims"), 0);
    for _ in 0..runs::executions(5_000) {
        let (changed, mut service) = (text::change(&claims.to_string(), HEADER, &mut dice), service.clone());
        let is_json = |text: &str| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
        assert!(Object::parse(changed.as_bytes()).is_none() || is_json(&changed), "{changed}");
        if service.present(0, &signed(1, HEADER, &changed)).is_ok()
            && let Ok(other) = serde_json::from_str::<Value>(&changed)
        {
            let (user, subject) = (service.user(0).unwrap(), other["sub"].as_str().unwrap().into());
            assert_eq!(user.identity, Identity::Subject { issuer: ISSUER.into(), subject });
            assert_eq!(serde_json::from_str::<Value>(&user.claims).unwrap()["name"], other["name"]);
            assert!(other["iss"] == ISSUER && other["nonce"] == "bound", "{changed}");
            accepted += 1;
        }
        let set = text::change(&json!({"keys": [jwk(1)]}).to_string(), OF_OPENSSL, &mut dice);
        assert!(ProviderKey::all_in(set.as_bytes()).is_err() || is_json(&set), "{set}");
        counted.one();
    }
    assert!(accepted > 0);
}
