//! Declared commands through the gateway and `call`, and their faults in the log.

use hyper::Request;
use serde_json::json;

use super::sdk::PYTHON;
use super::service::{Service, text};
use crate::processes::deployed::PAXOS;
use crate::processes::gateway::{brief, start};
use crate::processes::until;

/// It has no typed command, so its fallback gets `help`.
const RELEASED: &str = r#"
from smrcloud import Application, Refusal
app = Application("shop")

@app.command("triple COUNT")
def triple(ctx, count):
    return str(3 * int(count))

@app.fallback
def other(ctx, command):
    raise Refusal("fallback")

app.run()
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn routes_follow_a_release_and_a_traceback_is_logged_once() {
    let command = format!("command = [{:?}, 'shop.py']", PYTHON.built("venv/bin/python"));
    let service = Service::described(PAXOS, &command);
    service.write("shop.py", RELEASED);
    service.up_again();
    let (_process, gateway) = start(&service);
    let post = async |verb: &str, body: &str| {
        gateway.http(Request::post(format!("/v1/commands/{verb}")), &[], body.to_owned()).await
    };
    assert_eq!(post("triple", r#"{"count": "7"}"#).await, (200, json!("21")));
    assert_eq!(brief(post("triple", r#"{"count": 7}"#).await), "400 invalid");
    assert_eq!(brief(post("other", "").await), "404 not_found");
    assert_eq!(brief(gateway.get("/v1/commands/triple").await), "405 method_not_allowed");
    assert_eq!(service.succeeds("call kv help").trim(), "triple COUNT");

    let fault = "it raised ValueError; `smrcloud logs kv` shows the traceback";
    let (status, failure) = post("triple", r#"{"count": "ten"}"#).await;
    assert!(status == 500 && failure["error"].as_str().unwrap().ends_with(fault), "{failure}");
    assert!(text(&service.run(&["call", "kv", "triple", "ten"])).contains("`smrcloud logs kv` shows"));
    let logged = |line: &str| service.succeeds("logs kv 0 --lines 10000").matches(line).count();
    until("the replica has both faults", || logged("application: | ValueError: invalid literal") == 2).await;
    service.agrees().await;
    service.kill(0);
    service.up_again();
    service.agrees().await;
    assert_eq!(logged("a command failed verb=triple slot="), 2);
    assert_eq!(logged("|     return str(3 * int(count))"), 2);

    let typed = "count: int) -> int:\n    if count < 0: raise Refusal('no')\n    return 3 * count";
    service.write("shop.py", &RELEASED.replace("count):\n    return str(3 * int(count))", typed));
    service.up_again();
    assert_eq!(post("triple", r#"{"count": 7}"#).await, (200, json!(21)));
    assert_eq!(post("triple", r#"{"count": -7}"#).await, (409, json!({"code": "refused", "error": "no"})));
    let (_, document) = gateway.get("/v1/openapi.json").await;
    let result = &document["paths"]["/v1/commands/triple"]["post"]["responses"]["200"]["content"];
    assert_eq!(result["application/json"]["schema"]["type"], "integer", "{document}");
}
