//! What a user reads when an engine is missing, too old or silent. Sockets of the test stand for engines.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::{Duration, Instant};

use smr_docker::{Engine, EngineError};

/// Far less than a person waits, and enough for a slow machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Passes the first client to `serve`.
fn engine<T: Send + 'static>(socket: &Path, serve: impl FnOnce(UnixStream) -> T + Send + 'static) -> String {
    let listener = UnixListener::bind(socket).expect("a socket");
    std::thread::spawn(move || serve(listener.accept().expect("a client").0));
    format!("unix://{}", socket.display())
}

/// Returns the first line of the request.
fn answer(mut client: UnixStream, status: &str, body: &str) -> String {
    let request = BufReader::new(client.try_clone().expect("a socket")).lines();
    let mut lines: Vec<String> = request.map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    assert!(lines.len() > 1, "a request has a first line and a host");
    let length = body.len();
    write!(client, "HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}").expect("the client waits");
    lines.swap_remove(0)
}

#[tokio::test]
async fn requests_name_the_version_of_the_engine_and_a_rootless_one_shares_no_network() {
    let dir = tempfile::tempdir().expect("a directory");
    let socket = dir.path().join("socket");
    let listener = UnixListener::bind(&socket).expect("a socket");
    let bodies = [
        r#"{"ApiVersion": "1.47", "MinAPIVersion": "1.24"}"#,
        r#"{"SecurityOptions": ["name=seccomp,profile=builtin"]}"#,
        r#"{"SecurityOptions": ["name=seccomp,profile=builtin", "name=rootless"]}"#,
    ];
    let serve = move |body| answer(listener.accept().expect("a client").0, "200 OK", body);
    let serving = std::thread::spawn(move || bodies.map(serve));
    let engine = Engine::connect(&format!("unix://{}", socket.display())).await.expect("an engine");
    for shares in [true, false] {
        assert_eq!(engine.shares_network().await.expect("an answer"), shares);
    }
    let asked = serving.join().expect("requests");
    assert_eq!(asked, ["GET /version HTTP/1.1", "GET /v1.47/info HTTP/1.1", "GET /v1.47/info HTTP/1.1"]);
}

#[tokio::test]
async fn a_missing_engine_and_one_that_has_ended_are_reported_with_their_address() {
    let dir = tempfile::tempdir().expect("a directory");
    let socket = dir.path().join("socket");
    let address = format!("unix://{}", socket.display());
    for _ in ["missing", "ended"] {
        let error = Engine::connect(&address).await.expect_err("no engine");
        assert!(
            matches!(error, EngineError::NoEngine { .. }) && error.to_string().contains(&address),
            "{error}"
        );
        // Its end leaves the socket.
        let _ = UnixListener::bind(&socket);
    }
}

#[tokio::test]
async fn an_old_engine_is_reported_with_what_it_lacks() {
    let dir = tempfile::tempdir().expect("a directory");
    let version = r#"{"ApiVersion": "1.39", "Arch": "amd64"}"#;
    let address = engine(&dir.path().join("old"), move |client| answer(client, "200 OK", version));
    let error = Engine::connect(&address).await.expect_err("an old engine");
    assert!(matches!(error, EngineError::Old { .. }) && error.to_string().contains("1.39"), "{error}");
}

#[tokio::test]
async fn an_engine_that_refuses_or_hangs_up_does_not_count_as_missing() {
    let dir = tempfile::tempdir().expect("a directory");
    let refused = r#"{"message": "not today"}"#;
    let address = engine(&dir.path().join("refuses"), move |client| answer(client, "503 Busy", refused));
    let error = Engine::connect(&address).await.expect_err("a refusal");
    assert!(matches!(error, EngineError::Refused { code: 503, .. }), "{error:?}");
    assert!(error.to_string().ends_with("not today"), "{error}");
    let error = Engine::connect(&engine(&dir.path().join("breaks"), drop)).await.expect_err("no answer");
    assert!(matches!(error, EngineError::Broken { .. }), "{error:?}");
}

#[tokio::test]
#[ignore = "takes seconds; .ci/run runs it"]
async fn a_silent_engine_is_given_up_within_seconds() {
    let dir = tempfile::tempdir().expect("a directory");
    let address = engine(&dir.path().join("silent"), |client| {
        // Until the client closes the connection.
        BufReader::new(client).lines().map_while(Result::ok).for_each(drop);
    });
    let began = Instant::now();
    let error = Engine::connect(&address).await.expect_err("no answer");
    assert!(matches!(error, EngineError::Silent { .. }), "{error:?}");
    assert!(began.elapsed() < TIMEOUT, "{:?}", began.elapsed());
}
