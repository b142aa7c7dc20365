//! Replicas in containers fetch the keys of a provider, by its name and with TLS.

use super::{Site, shell};
use crate::hosts::Network;
use crate::processes::until;

const PROVIDER: &str = r#"
openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -out cert.pem -subj /CN=user \
    -addext subjectAltName=DNS:user -addext basicConstraints=CA:FALSE
mkdir .well-known
echo '{"issuer": "https://user", "jwks_uri": "https://user/keys"}' >.well-known/openid-configuration
echo '{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}' >keys
openssl s_server -accept 443 -key key.pem -cert cert.pem -WWW </dev/null >/dev/null 2>&1 &
"#;

#[tokio::test]
#[ignore = "needs root and Docker; .ci/full runs it"]
async fn extended_containers_fetch_keys_with_the_authorities_of_the_machine_that_made_their_image() {
    let network = Network::new();
    let oslo = network.host("oslo");
    let (engine, site) = (oslo.engine(&[]), Site::new(&network, ""));
    let dir = site.home.path().display();
    shell(&site.user, &format!("cd {dir}{PROVIDER}"));
    // Only this host sees the mount.
    shell(&site.user, &format!("mount --bind {dir}/cert.pem /etc/ssl/certs/ca-certificates.crt"));
    site.deploy(&format!(
        "\n[access]\nclients = []\n[web]\nissuer = 'https://user'\nclient_id = 'page'\n\
         [[place]]\nname = 'oslo'\ndocker = '{}'\naddress = '{}'\n",
        engine.address(),
        oslo.ipv4
    ));
    until("the key is fetched", || site.status()["web"]["provider"]["keys"] == 1).await;
}
