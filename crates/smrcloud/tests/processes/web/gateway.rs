//! `smrcloud gateway --public` in front of a real service, and proofs that name their question.

mod scene;

use std::process::Command;
use std::sync::mpsc::channel;
use std::thread::scope;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use smr_schema::form::named;
use smr_wire::stream::{Answer, Request, Start, Verb};
use smr_wire::web::{Bound, Envelope, Sealed, Sender};
use smr_wire::{Outcome, decode};

use self::scene::{Gateway, ORIGIN, Response, Shop};
use crate::processes::project::repository;
use crate::processes::until;

const HERE: &str = "X-Forwarded-For: 192.0.2.1";
const THERE: &str = "X-Forwarded-For: 192.0.2.2";

/// The parts share one service, because its start takes longer than they do.
#[test]
#[ignore = "needs Python with a BLS library; .ci/run runs it"]
fn a_public_gateway_serves_only_exposed_verbs_and_refuses_a_caller_at_each_limit() {
    let shop = Shop::up();
    let gateway = shop.gateway("--public");
    undeclared_verbs_and_other_origins_are_refused(&shop, &gateway);
    keys_belong_to_their_caller_at_each_gateway(&shop, &gateway);
    proofs_name_their_question(&shop, &gateway);
    followers_share_proven_pages(&gateway);
    only_a_signed_envelope_counts_for_its_key(&shop);
    rates_and_sizes_are_limited(&shop, &gateway);
    open_streams_and_connections_are_limited(&shop);
    commands_that_wait_are_limited_and_hold_up_no_other(&shop);
    let events = gateway.get("streams/news", &[]);
    assert!(gateway.process.lock().unwrap().interrupt());
    assert!(String::from_utf8_lossy(&events.bytes()).contains("the gateway ends"));
}

/// `reset` and `books` are declared as in a program of an earlier release.
fn undeclared_verbs_and_other_origins_are_refused(shop: &Shop, gateway: &Gateway) {
    let (ann, page) = (shop.user("ann", 0), format!("Origin: {ORIGIN}"));
    for request in [
        "POST /v1/commands/reset",
        "GET /v1/streams/books",
        "GET /v1/streams/news/consumers",
        "POST /v1/call",
        "GET /",
    ] {
        let response = gateway.send(request, &[&ann, &page], b"");
        assert!(
            response.has(&format!("access-control-allow-origin: {ORIGIN}")) && response.has("vary: origin")
        );
        assert_eq!(response.status, 404, "{request}");
    }
    let document = gateway.get("openapi.json", &[]).json().to_string();
    assert!(document.contains("commands/sell") && !document.contains("reset"), "{document}");
    assert_eq!([&page, &ann].map(|header| gateway.get("streams/sales", &[header]).status), [401, 200]);
    assert!(gateway.send("OPTIONS /v1/envelopes", &[&page], b"").has("access-control-max-age: 7200"));
    let other = gateway.call("sell", &["Origin: https://other.example"], "");
    assert!(other.status == 403 && !other.head.concat().contains("access-control"));
}

fn keys_belong_to_their_caller_at_each_gateway(shop: &Shop, first: &Gateway) {
    let key = "Idempotency-Key: 5b0e4c1e-8f0a-4f59-9d55-2f6f3c1d7a10";
    for (login, gateway) in [first, &shop.gateway("--public")].into_iter().enumerate() {
        let callers = [shop.user("ann", login), shop.user("bob", login), HERE.to_owned()];
        assert_eq!(
            callers.each_ref().map(|caller| gateway.call("sell", &[caller, key], "").json()),
            [1, 2, 3]
        );
        assert_eq!(gateway.call("sell", &[&callers[0], key], r#"{"after": 1}"#).status, 422);
        assert_eq!(gateway.call("count", &[&callers[0], key], "").json(), 3);
    }
    let headers = [&shop.user("ann", 0), "Idempotency-Key: freed"];
    let mut hurried =
        (0..100).map(|_| first.call("sell?deadline_ms=300", &headers, r#"{"after": 4}"#).status);
    assert_eq!(hurried.find(|status| *status != 503), Some(504));
    assert_eq!(first.call("sell", &[], "").json(), 4);
    assert_eq!(first.call("sell", &headers, r#"{"after": 4}"#).json(), 5);
}

fn proofs_name_their_question(shop: &Shop, public: &Gateway) {
    let (private, key) = (shop.gateway("--key ../client.key"), ["Idempotency-Key: one"]);
    let sold = private.call("sell", &key, "").json();
    let repeat = private.call("sell?proof=true", &key, "").json();
    assert_eq!(repeat["result"], sold, "{repeat}");
    let refusal = public.call("sell?proof=true", &[], r#"{"after": -1}"#).json();
    let call =
        shop.project.run("smrcloud call shop count --key ../client.key --proof ../p --question --json");
    let mut swapped = repeat.clone();
    swapped["proof"]["envelope"] = refusal["proof"]["envelope"].clone();
    let proofs = [repeat, refusal, call.parse().expect("JSON"), swapped].map(|mut it| it["proof"].take());
    shop.project.write("../p", &json!(proofs).to_string());
    let input = std::fs::File::open(shop.project.file("../p")).expect("a file");
    let said =
        Command::new("python3").arg(repository().join("examples/verify_reply.py")).stdin(input).output();
    let said = String::from_utf8(said.expect("Python").stdout).expect("text");
    for line in [
        &format!(r"verified: a client asked 'sell\n{{}}', and got the answer '{sold}'"),
        r#"asked 'sell\n{"after":-1}', and got the refusal 'sold out'"#,
        "verified: a client asked 'count'",
        "refused: the signature",
    ] {
        assert!(said.contains(line), "{said}");
    }
    let raw =
        json!({ "command_base64": BASE64_STANDARD.encode(public.sealed(named("count", "{}")).command()) });
    assert_eq!(
        private.send("POST /v1/call", &["Content-Type: application/json"], raw.to_string().as_bytes()).status,
        400
    );
}

fn followers_share_proven_pages(gateway: &Gateway) {
    let descriptor = gateway.descriptor();
    let read = |name: &str| {
        gateway.sealed(Request { stream: name.into(), verb: Verb::Read(Start::Oldest) }.command())
    };
    let next = |response: &mut Response| {
        let bytes = BASE64_STANDARD.decode(response.event()).expect("Base64");
        let (envelope, bound): (Envelope, Bound) = decode(&bytes, bytes.len()).expect("Borsh");
        assert!(
            bound.question == envelope.digest() && bound.verify(&descriptor.service, &descriptor.service_key)
        );
        let Outcome::Answer(reply) = bound.outcome else { panic!("{bound:?}") };
        (envelope, Answer::of(&reply))
    };
    let mut refused = gateway.relay("follow", &read("sales"));
    assert!(matches!(next(&mut refused).1, Answer::Refused(_)) && refused.bytes() == b"\n");
    let own = read("news");
    let mut followers = [(); 2].map(|()| gateway.relay("follow", &own));
    assert!(followers.iter_mut().all(|it| it.has("x-accel-buffering: no") && next(it).0 == own.envelope));
    for _ in 0..2 {
        let sold = gateway.call("sell", &[], "").json();
        let [first, second] = followers.each_mut().map(next);
        assert_eq!(first, second);
        assert!(
            matches!(first.1, Answer::Page(page) if sold == page.after.number + 1 && page.records.len() == 1)
        );
    }
}

fn only_a_signed_envelope_counts_for_its_key(shop: &Shop) {
    let gateway = shop.gateway("--public --limit user-rate=1");
    let sealed = gateway.sealed(named("count", "{}"));
    let mut wrong: [Sealed; 3] = std::array::from_fn(|_| sealed.clone());
    wrong[0].envelope.nonce[0] ^= 1;
    wrong[1].envelope.sender = Sender::Client;
    wrong[2].envelope.service.0.0[0] ^= 1;
    for _ in 0..3 {
        assert_eq!(wrong.each_ref().map(|it| gateway.relay("envelopes", it).status), [400, 403, 421]);
    }
    assert!(gateway.relay("envelopes", &sealed).bytes().starts_with(&sealed.envelope.digest().0));
    reaches("user is at its limit of 1 calls a second", |_| gateway.relay("envelopes", &sealed));
}

fn rates_and_sizes_are_limited(shop: &Shop, usual: &Gateway) {
    for (limit, refusal) in [
        ("user-rate=1", "user is at its limit of 1 calls"),
        ("address-rate=1", "address is at its limit of 1 requests"),
        ("sign-ins=1", "address is at its limit of 1 sign-ins"),
    ] {
        let gateway = limited(shop, limit);
        reaches(refusal, |login| gateway.call("count", &[&shop.user("cy", login), HERE], ""));
        assert_eq!(gateway.call("count", &[&shop.user("di", 0), THERE], "").status, 200, "{limit}");
    }
    let gateway = limited(shop, "service-rate=1");
    reaches("anonymous callers is at its limit", |_| gateway.call("count", &[], ""));
    let (gateway, user) = (limited(shop, "service-rate=4"), shop.user("ed", 0));
    reaches("service is at its limit", |_| gateway.call("count", &[&user], ""));
    let gateway = limited(shop, "address-rate=9999");
    let head = format!("POST /v1/envelopes HTTP/1.0\r\n{HERE}\r\nContent-Length: 262144\r\n\r\n");
    let (mut unfinished, large) = (Vec::new(), format!("{{{}}}", " ".repeat(20 << 10)));
    reaches("KiB of bodies", |_| {
        unfinished.push(gateway.connect(head.as_bytes()));
        gateway.call("count", &[HERE], &large)
    });
    assert_eq!(gateway.call("count", &[THERE], &large).status, 200);
    let announced = usual.connect(b"POST /v1/envelopes HTTP/1.0\r\nContent-Length: 300000\r\n\r\n");
    assert_eq!(Response::of(announced).status, 413);
    assert_eq!(usual.call("sell", &[], &json!({ "a": "a".repeat(256 << 10) }).to_string()).status, 413);
    assert_eq!(usual.get("health", &[&format!("Padding: {}", "a".repeat(40 << 10))]).status, 431);
}

fn open_streams_and_connections_are_limited(shop: &Shop) {
    let gateway = limited(shop, "user-streams=1,address-streams=2");
    let callers = [("ed", HERE), ("ed", THERE), ("flo", HERE), ("gus", HERE), ("gus", THERE)];
    let open = callers.map(|(user, address)| gateway.get("streams/sales", &[&shop.user(user, 0), address]));
    assert_eq!(open.map(|response| response.status), [200, 429, 200, 429, 200]);
    let gateway = shop.gateway("--public --limit connections=1");
    let _open = gateway.connect(b"");
    assert_eq!(gateway.get("health", &[THERE]).status, 0);
    shop.project
        .run(&format!("curl -fsS --noproxy '*' --interface 127.0.0.2 http://{}/v1/health", gateway.address));
}

/// In the first round, more commands of the same verb pass the waiting one than a window has.
fn commands_that_wait_are_limited_and_hold_up_no_other(shop: &Shop) {
    for (limit, callers, each) in [("user-calls=1", 20, 14), ("address-calls=1", 1, 1)] {
        let (gateway, ann) = (limited(shop, &format!("{limit},address-rate=999")), shop.user("ann", 0));
        let after = gateway.call("count", &[], "").json().as_u64().expect("a number") + callers * each;
        let ((sender, responses), body) = (channel::<Value>(), json!({ "after": after }).to_string());
        scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| {
                    sender.send(gateway.call("sell?deadline_ms=120000", &[&ann, HERE], &body).json())
                });
            }
            let refusal = responses.recv().expect("a response").to_string();
            assert!(refusal.contains("limit of 1 ") && refusal.contains("in progress"), "{refusal}");
            for _ in 0..callers {
                scope.spawn(|| {
                    (0..each).for_each(|_| assert_eq!(gateway.call("sell", &[THERE], "").status, 200));
                });
            }
        });
        assert_eq!(responses.recv().expect("a response"), after + 1);
    }
}

#[tokio::test]
#[ignore = "waits for timeouts, and needs Python and openssl; .ci/full runs it"]
async fn extended_slow_and_revoked_callers_are_dropped_and_new_certificates_and_origins_count() {
    let shop = Shop::up();
    let (gateway, project) = (shop.gateway("--public"), &shop.project);
    let slow =
        ["", "GET /v1/health HTTP/1.1\r\n", "POST /v1/envelopes HTTP/1.0\r\nContent-Length: 9\r\n\r\n"];
    let slow = slow.map(|beginning| gateway.connect(beginning.as_bytes()));
    let mut events = gateway.get("streams/sales", &[&shop.user("ann", 0)]);
    assert!(events.event().contains("cursor"));
    project.run("smrcloud users revoke shop ann");

    // The later logins of a user end the first one.
    let logins = Vec::from_iter((0..20).map(|login| shop.user("bob", login)));
    logins.iter().chain(&logins).for_each(|bob| assert_eq!(gateway.call("count", &[bob], "").json(), 0));

    let issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop \
                 -addext subjectAltName=IP:127.0.0.1 -keyout ../key.pem -out ../cert.pem";
    project.run(issue);
    let secure = shop.gateway("--public --tls-cert ../cert.pem --tls-key ../key.pem 2>../log");
    let url = format!("https://{}/v1/commands/count", secure.address);
    let trusts = |file: &str| {
        project.output(&format!("curl -f --noproxy '*' -X POST --cacert ../{file} {url}")).status.success()
    };
    project.run("cp ../cert.pem ../first.pem; echo half >../cert.pem");
    until("the gateway warns", || project.run("cat ../log").contains("previous certificate")).await;
    assert!(trusts("first.pem"));
    project.run(issue);
    until("the new certificate counts", || trusts("cert.pem")).await;

    project.edit("shop.toml", ORIGIN, "https://new.example");
    project.run("smrcloud apply shop.toml");
    until("the origin counts", || gateway.get("descriptor", &["Origin: https://new.example"]).status == 200)
        .await;
    assert_eq!(slow.map(|stream| Response::of(stream).status), [0, 0, 400]);
    let end = events.event();
    assert!(end.contains("unauthorized"), "{end}");
}

fn limited(shop: &Shop, limit: &str) -> Gateway {
    shop.gateway(&format!("--public --proxy 127.0.0.1 --limit {limit}"))
}

/// Calls until a limit refuses with this text.
fn reaches(text: &str, call: impl FnMut(usize) -> Response) {
    let refusal = (0..100).map(call).find(|response| response.status != 200).expect("a refusal");
    let (is_limit, error) =
        (refusal.status == 429 && refusal.has("retry-after: 1"), refusal.json().to_string());
    assert!(is_limit && error.contains(text), "{error}");
}
