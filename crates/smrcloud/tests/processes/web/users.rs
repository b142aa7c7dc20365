//! Bearer tokens and API keys at a public gateway, through the life of a service.

use std::io::{Read, Write};
use std::net::TcpStream;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::provider::Provider;
use crate::processes::deployed::signal;
use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::{Project, Running};
use crate::processes::until;

const PROGRAM: &str = r#"
from smrcloud import Application, Context

app = Application("shop", atomic=True)
sold = app.cell("sold", 0)

@app.command(allow=["clerk"])
def sell(ctx: Context) -> str:
    sold.set(ctx, sold.get(ctx) + 1)
    return f"{sold.get(ctx)} by {ctx.require_user().claims.get('email')}"

app.run()
"#;

const UP: &str = "smrcloud up shop.toml --detach --no-supervisor";

/// Its services are erased when it is dropped.
struct Shop(Project);

/// A public gateway.
struct Site {
    url: String,
    _process: Running,
}

impl Shop {
    /// `lines` continue the section `[application]`.
    fn new(lines: &str) -> Shop {
        let mut project = Project::new();
        project.path.insert(0, PYTHON.built("venv/bin"));
        project.write("shop.py", PROGRAM);
        let application = "[application]\ncommand = ['python3', 'shop.py']\nfuzz = 'off'";
        project.write("shop.toml", &format!("name = 'shop'\naccess.clients = []\n{application}\n{lines}"));
        Shop(project)
    }

    fn site(&self, name: &str) -> Site {
        let process = self.0.start(&format!("smrcloud gateway {name} --public --listen 127.0.0.1:0 --json"));
        Site { url: format!("http://{}", process.address()), _process: process }
    }

    fn status(&self, name: &str) -> Value {
        serde_json::from_slice(&self.0.output(&format!("smrcloud status {name} --json")).stdout)
            .expect("JSON")
    }

    fn issue(&self, name: &str) -> String {
        self.0.run(&format!("smrcloud users issue shop {name} --role clerk"))
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        self.0.output(
            "for dir in \"$SMRCLOUD_HOME\"/services/*; do smrcloud down \"${dir##*/}\" --erase; done",
        );
    }
}

impl Site {
    fn sell(&self, token: &str) -> Result<String, u16> {
        sell(&self.url, token)
    }
}

/// The reply, or the status of an error.
fn sell(url: &str, token: &str) -> Result<String, u16> {
    let head = format!("POST /v1/commands/sell HTTP/1.0\r\nAuthorization: Bearer {token}");
    let body = exchange(url, &format!("{head}\r\nContent-Type: application/json"), "{}")?;
    Ok(serde_json::from_str(&body).expect("a text"))
}

fn exchange(url: &str, head: &str, body: &str) -> Result<String, u16> {
    let address = url.trim_start_matches("http://");
    let (mut stream, mut answer) = (TcpStream::connect(address).expect("a server"), String::new());
    let request = format!("{head}\r\nHost: {address}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream
        .write_all(request.as_bytes())
        .and_then(|()| stream.read_to_string(&mut answer))
        .expect("an answer");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
    println!("{body}");
    match head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status") {
        200 => Ok(body.to_owned()),
        status => Err(status),
    }
}

#[tokio::test]
#[ignore = "needs Python; .ci/run runs it"]
async fn users_call_through_a_rotation_until_they_are_revoked_and_the_log_replays_without_the_provider() {
    let provider = Provider::start();
    let shop = Shop::new(&format!("[wish]\nagainst = 'byzantine'\n[web]\n{}", provider.described()));
    shop.0.run(UP);
    let (site, key) = (shop.site("shop"), shop.issue("till"));
    until("the keys are fetched", || shop.status("shop")["web"]["provider"]["keys"] == 2).await;
    let ann = provider.bearer("ann", &["clerk"]);
    assert_eq!(site.sell(&ann).unwrap(), "1 by ann@example.org");
    assert_eq!(site.sell(&key).unwrap(), "2 by None");
    assert_eq!(site.sell(&provider.bearer("bob", &[])), Err(403));
    assert_eq!(shop.0.output(&format!("grep -rq {} \"$SMRCLOUD_HOME\"", &key[5..])).status.code(), Some(1));

    // Each of these calls signs in, with the previous key or with the next one.
    let tokens = || ["cy", "di", "ed"].map(|name| provider.bearer(name, &["clerk"]));
    let (before, (), after) = (tokens(), provider.rotate(), tokens());
    std::thread::scope(|scope| {
        for token in before.iter().chain(&after) {
            scope.spawn(|| sell(&site.url, token).unwrap());
        }
    });

    shop.0.run(&format!("smrcloud users revoke-key shop {key}; smrcloud users revoke shop ann --block"));
    let later = || {
        let iat = smr_node::clock().0 / 1000 + 1;
        provider.token(&json!({ "aud": "api", "sub": "ann", "roles": "clerk", "iat": iat }))
    };
    assert_eq!([&key, &ann, &later()].map(|token| site.sell(token).err()), [Some(401); 3]);
    shop.0.run("smrcloud users unblock shop ann");
    assert_eq!((site.sell(&ann), site.sell(&later())), (Err(401), Ok("9 by None".into())));

    let (unused, status) = (provider.bearer("flo", &["clerk"]), shop.status("shop"));
    drop((provider, site));
    for replica in status["replicas"].as_array().unwrap() {
        signal(replica["pid"].as_u64().unwrap().try_into().unwrap(), Signal::KILL);
    }
    let all =
        |holds: fn(&Value) -> bool| shop.status("shop")["replicas"].as_array().unwrap().iter().all(holds);
    until("the replicas have exited", || all(|replica| replica["state"] == "down")).await;
    shop.0.run(UP);
    assert_eq!(shop.status("shop")["web"]["logins"], status["web"]["logins"]);
    let site = shop.site("shop");
    assert_eq!((site.sell(&unused), site.sell(&key)), (Ok("10 by flo@example.org".into()), Err(401)));
    assert!(all(|replica| replica["replay_differs"].is_null() && replica["heals"] == 0));
}

#[test]
#[ignore = "needs Python; .ci/full runs it"]
fn extended_a_revoked_key_stays_revoked_through_rescues_and_restores() {
    let shop = Shop::new("[wish]\nagainst = 'crash'\n[web]");
    shop.0.run(UP);
    let keys = ["kept", "leaked"].map(|name| shop.issue(name));
    shop.0.run("smrcloud backup shop file --with-keys --passphrase-file <(echo $PWD)");
    shop.0.run("smrcloud users revoke-key shop leaked");
    let restore = "smrcloud restore file --passphrase-file <(echo $PWD)";
    for (name, script) in [
        ("shop", "smrcloud administrator rekey shop"),
        ("shop", "rm -r ../home/services/shop/replicas/[12]/store; smrcloud rescue shop --yes"),
        ("shop", "rm -r ../home/services/shop/replicas/[12]; smrcloud rescue shop --new-key --yes"),
        ("copy", &format!("{restore} --name copy --new-key")),
        ("moved", &format!("{restore} --name moved --take-over")),
        ("shop", &format!("for name in shop moved; do smrcloud down $name --erase; done; {restore}")),
    ] {
        shop.0.run(script);
        let (site, kept) = (shop.site(name), (name == "copy").then_some(401));
        assert_eq!(keys.each_ref().map(|key| site.sell(key).err()), [kept, Some(401)], "{script}");
        drop(site);
        shop.0.run(&format!("smrcloud down {name}"));
    }
    let lost = "smrcloud down shop --erase; rm -r ../home/seen";
    assert!(shop.0.run(&format!("{lost}; {restore} --take-over 2>&1")).contains("accepted"));
    assert!(shop.site("shop").sell(&keys[0]).is_ok());
}

#[tokio::test]
#[ignore = "needs Python and bubblewrap; .ci/full runs it"]
async fn extended_a_confined_service_gets_and_loses_its_web_and_status_explains_a_wrong_issuer() {
    let (provider, shop) = (Provider::start(), Shop::new("confine = true\n[wish]\n# web"));
    let apply = |old: &str, new: &str| {
        shop.0.edit("shop.toml", old, new);
        shop.0.run("smrcloud apply shop.toml");
    };
    shop.0.run(UP);
    let right = format!("[web]\n{}", provider.described());
    let wrong = right.replace(&provider.issuer(), &format!("{}/", provider.issuer()));
    apply("# web", &wrong);
    until("status has the reason", || shop.status("shop")["web"].to_string().contains("calls itself")).await;
    assert!(shop.0.run("smrcloud status shop").contains("no user can sign in"));
    apply(&wrong, &right);
    assert_eq!(shop.site("shop").sell(&provider.bearer("ann", &["clerk"])).unwrap(), "1 by ann@example.org");
    apply(&right, "# web");
    assert_eq!(shop.status("shop")["rights"]["clients"], json!({}));
}

#[test]
#[ignore = "needs Python; .ci/run runs it"]
fn dev_signs_in_any_user_with_a_key_that_ends_with_its_process() {
    let described = Provider::start();
    let (shop, mut earlier) = (
        Shop::new(&format!("[wish]\n[web]\n{}", described.described())),
        described.bearer("ann", &["clerk"]),
    );
    for run in 1..=2 {
        let dev = shop.0.start("smrcloud dev --json --listen 127.0.0.1:0");
        let urls = dev.until("issuer");
        let site = Site { url: urls["url"].as_str().unwrap().to_owned(), _process: dev };
        let token = |form| exchange(urls["issuer"].as_str().unwrap(), "POST /token HTTP/1.0", form).unwrap();
        assert_eq!((site.sell(&earlier), site.sell(&token("user=bob"))), (Err(401), Err(403)));
        earlier = token("user=ann&roles=admin,clerk&email=a@b");
        assert_eq!(site.sell(&earlier), Ok(format!("{run} by a@b")));
    }
}
