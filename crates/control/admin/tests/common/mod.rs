//! Shared code of the tests that start processes.

pub(crate) mod clinic;

use std::time::Duration;

use smr_client::connect::Client;
use smr_crypto::IdentityKey;
use smr_orchestrator::Deployed;
use tokio::time::timeout;

/// Limit for every step of a test.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// Makes ignored tests of async functions. The harness prints the kind of a test, and has no other reason.
macro_rules! trials {
    ($($test:ident),* $(,)?) => {{
        let (_, module) = module_path!().split_once("::").unwrap();
        vec![$(libtest_mimic::Trial::test(format!("{module}::{}", stringify!($test)), || {
            tokio::runtime::Runtime::new()?.block_on($test());
            Ok(())
        })
        .with_kind("starts real replicas; .ci/run runs it")
        .with_ignored_flag(true)),*]
    }};
}
pub(crate) use trials;

/// The service's answer to `command`.
pub(crate) async fn call(deployed: &Deployed, command: &str) -> String {
    let key = IdentityKey::from_seed(&[5; 32]);
    let client = Client::connect(deployed.descriptor.clone(), key, smr_client::Config::default()).unwrap();
    let certified = timeout(DEADLINE, client.call(command.as_bytes().to_vec())).await.unwrap().unwrap();
    client.close().await;
    String::from_utf8(certified.outcome).unwrap()
}
