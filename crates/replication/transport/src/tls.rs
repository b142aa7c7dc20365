//! TLS 1.3 channels with raw Ed25519 keys. Sources: RFC 8446, and RFC 7250 for raw public keys. There are no
//! X.509 certificates, no resumption and no early data. ALPN names the protocol of every channel.
//!
//! A client accepts only the key that it expects, or any key, which its caller then checks. A server accepts
//! any key, and clients without one. Its caller checks [`Peer::key`].

use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, ResolvesClientCert, Resumption};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{Acceptor, AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::sign::{CertifiedKey, SigningKey};
use rustls::{
    CertificateError, CommonState, ConnectionCommon, DigitallySignedStruct, DistinguishedName, Error,
    NamedGroup, OtherError, PeerIncompatible, SignatureScheme,
};
use smr_crypto::PublicKey;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake, TlsConnector};

pub use rustls::{ClientConfig, ServerConfig};
pub use tokio_rustls::client::TlsStream as ClientStream;
pub use tokio_rustls::server::TlsStream as ServerStream;

/// Protocol between a client and a contact.
pub const ALPN_CLIENT: &str = "smr-client/1";

/// As [`ALPN_CLIENT`], with deadlines for commands. A contact offers it once all replicas know them.
pub const ALPN_CLIENT_TIMED: &str = "smr-client/2";

/// As [`ALPN_CLIENT_TIMED`], and the contact also reports where the replicas are now.
pub const ALPN_CLIENT_ADDRESSES: &str = "smr-client/3";

/// As [`ALPN_CLIENT_ADDRESSES`], and the contact knows a client by its channel, if the service tolerates only
/// crashes.
pub const ALPN_CLIENT_KNOWN: &str = "smr-client/4";

/// As [`ALPN_CLIENT_KNOWN`], and a request may accept replies that the replicas sign with their reply keys.
pub const ALPN_CLIENT_COSIGNED: &str = "smr-client/5";

/// Protocol between replicas.
pub const ALPN_PEER: &str = "smr-peer/1";

/// Protocol between an administrator and a replica.
pub const ALPN_OPERATOR: &str = "smr-operator/1";

/// Precedes the 32 bytes of an Ed25519 public key in DER. Source: RFC 8410, section 4.
const PUBLIC_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// Precedes the 32 bytes of an Ed25519 seed in PKCS #8. Source: RFC 8410, section 7.
const SECRET_PREFIX: [u8; 16] =
    [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];

/// A private key that signs handshakes only.
#[derive(Clone)]
pub struct ChannelKey {
    signing: Arc<dyn SigningKey>,
    public: PublicKey,
}

impl ChannelKey {
    /// Derives the key from a secret random seed, which must not be the seed of an identity key.
    ///
    /// # Panics
    /// Never: every 32 bytes are the seed of some key.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> ChannelKey {
        let der = PrivatePkcs8KeyDer::from([&SECRET_PREFIX[..], seed].concat());
        let signing = rustls::crypto::ring::sign::any_eddsa_type(&der);
        let signing = signing.expect("every 32 bytes are an Ed25519 seed");
        let public = signing.public_key().expect("an Ed25519 signing key knows its public key");
        let public = parse(public.as_ref()).expect("the public key is Ed25519");
        ChannelKey { signing, public }
    }

    /// The public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.public
    }

    fn certified(&self) -> Arc<CertifiedKey> {
        let public = CertificateDer::from([&PUBLIC_PREFIX[..], &self.public.0].concat());
        Arc::new(CertifiedKey::new(vec![public], Arc::clone(&self.signing)))
    }
}

impl std::fmt::Debug for ChannelKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ChannelKey(of {:?})", self.public)
    }
}

/// The key that the server must have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expect {
    /// This one.
    Pinned(PublicKey),
    /// Any key. The caller checks it against an endpoint certificate.
    Any,
}

/// The other end, as the handshake proved it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Peer {
    /// `None` for an anonymous client.
    pub key: Option<PublicKey>,
    /// The protocol on which both ends agreed.
    pub alpn: String,
}

/// Settings of a client for the protocol `alpn`. Without its `own` key, the client is anonymous.
///
/// # Panics
/// Never: the cryptography named here has what TLS 1.3 needs.
#[must_use]
pub fn client_config(own: Option<&ChannelKey>, expect: Expect, alpn: &str) -> Arc<ClientConfig> {
    client_config_any(own, expect, &[alpn])
}

/// As [`client_config`], for any of several protocols. The server chooses.
///
/// # Panics
/// Never: the cryptography named here has what TLS 1.3 needs.
#[must_use]
pub fn client_config_any(own: Option<&ChannelKey>, expect: Expect, alpns: &[&str]) -> Arc<ClientConfig> {
    let provider = provider();
    let verifier = Arc::new(RawKeys { expect, algorithms: provider.signature_verification_algorithms });
    let own: Arc<dyn ResolvesClientCert> = match own {
        Some(key) => Arc::new(AlwaysResolvesClientRawPublicKeys::new(key.certified())),
        None => Arc::new(Anonymous),
    };
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring has suites of TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_cert_resolver(own);
    config.alpn_protocols = alpns.iter().map(|alpn| alpn.as_bytes().to_vec()).collect();
    config.enable_sni = false;
    // A resumed channel would show the key of an earlier handshake.
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

/// Settings of a server for the protocols `alpns`, the preferred one first.
///
/// # Panics
/// Never: the cryptography named here has what TLS 1.3 needs.
#[must_use]
pub fn server_config(own: &ChannelKey, alpns: &[&str]) -> Arc<ServerConfig> {
    let provider = provider();
    let verifier =
        Arc::new(RawKeys { expect: Expect::Any, algorithms: provider.signature_verification_algorithms });
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring has suites of TLS 1.3")
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own.certified())));
    config.alpn_protocols = alpns.iter().map(|alpn| alpn.as_bytes().to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}

/// Connects to a server over `stream`.
///
/// # Errors
/// The handshake fails, or the server names no protocol.
pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
    config: &Arc<ClientConfig>,
    stream: S,
) -> io::Result<(ClientStream<S>, Peer)> {
    // The name is neither sent nor checked.
    let name = ServerName::try_from("smrcloud").expect("a valid name");
    let stream = TlsConnector::from(Arc::clone(config)).connect(name, stream).await.map_err(explained)?;
    let peer = peer(stream.get_ref().1)?;
    Ok((stream, peer))
}

/// Accepts a client over `stream`.
///
/// # Errors
/// The handshake fails, or the client names no protocol.
pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
    config: &Arc<ServerConfig>,
    stream: S,
) -> io::Result<(ServerStream<S>, Peer)> {
    Arrival::hear(stream).await?.accept(config).await
}

/// A connection that has named its protocols, but has not proven a key yet.
pub struct Arrival<S>(StartHandshake<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Arrival<S> {
    /// Reads the first message of the handshake.
    ///
    /// # Errors
    /// The stream fails, or sends something else.
    pub async fn hear(stream: S) -> io::Result<Arrival<S>> {
        LazyConfigAcceptor::new(Acceptor::default(), stream).await.map(Arrival)
    }

    /// Whether the client offers this protocol.
    #[must_use]
    pub fn names(&self, alpn: &str) -> bool {
        self.0.client_hello().alpn().is_some_and(|mut named| named.any(|one| one == alpn.as_bytes()))
    }

    /// Completes the handshake.
    ///
    /// # Errors
    /// As [`accept`].
    pub async fn accept(self, config: &Arc<ServerConfig>) -> io::Result<(ServerStream<S>, Peer)> {
        let stream = self.0.into_stream(Arc::clone(config)).await?;
        let peer = peer(stream.get_ref().1)?;
        Ok((stream, peer))
    }
}

/// 32 bytes that only the two ends of this channel know. A signature over them holds for no other channel.
/// Source: RFC 8446, section 7.5.
///
/// # Errors
/// Never after the handshake.
pub fn channel_secret<D>(connection: &ConnectionCommon<D>) -> io::Result<[u8; 32]> {
    let secret = connection.export_keying_material([0; 32], b"smrcloud client", None);
    secret.map_err(io::Error::other)
}

/// The TLS library shows a [`WrongKey`] only in its debug format.
fn explained(error: io::Error) -> io::Error {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    match inner {
        Some(Error::InvalidCertificate(CertificateError::Other(OtherError(reason)))) => {
            io::Error::new(io::ErrorKind::PermissionDenied, reason.to_string())
        }
        _ => error,
    }
}

/// The TLS library rejects ends without a common protocol, but accepts one that names no protocol.
fn peer(connection: &CommonState) -> io::Result<Peer> {
    let alpn = connection.alpn_protocol().and_then(|alpn| std::str::from_utf8(alpn).ok());
    let Some(alpn) = alpn else {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the other end names no protocol (ALPN), so it is no program of smrcloud",
        ));
    };
    let key = connection.peer_certificates().and_then(<[_]>::first).and_then(|key| parse(key));
    Ok(Peer { key, alpn: alpn.to_string() })
}

fn parse(der: &[u8]) -> Option<PublicKey> {
    let key = der.strip_prefix(&PUBLIC_PREFIX)?;
    key.try_into().ok().map(PublicKey)
}

/// Accepts only raw Ed25519 keys.
#[derive(Debug)]
struct RawKeys {
    expect: Expect,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the other end has the channel key {found}, but {expected} was expected: another program listens at this address"
)]
struct WrongKey {
    expected: PublicKey,
    found: PublicKey,
}

impl RawKeys {
    fn check(&self, der: &CertificateDer<'_>, more: &[CertificateDer<'_>]) -> Result<(), Error> {
        let found = parse(der).filter(|_| more.is_empty());
        let found = found.ok_or(Error::InvalidCertificate(CertificateError::BadEncoding))?;
        match self.expect {
            Expect::Pinned(expected) if expected != found => {
                let wrong = OtherError(Arc::new(WrongKey { expected, found }));
                Err(Error::InvalidCertificate(CertificateError::Other(wrong)))
            }
            Expect::Pinned(_) | Expect::Any => Ok(()),
        }
    }
}

/// The methods that both verifiers have.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _key: &CertificateDer<'_>,
            _signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::ServerDoesNotSupportTls12Or13.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = SubjectPublicKeyInfoDer::from(key.as_ref());
            verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for RawKeys {
    signatures!();

    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        more: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(key, more).map(|()| ServerCertVerified::assertion())
    }
}

impl ClientCertVerifier for RawKeys {
    signatures!();

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        more: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(key, more).map(|()| ClientCertVerified::assertion())
    }
}

/// A client without a key. It still offers raw keys, since the server would refuse it otherwise.
#[derive(Debug)]
struct Anonymous;

impl ResolvesClientCert for Anonymous {
    fn resolve(&self, _hints: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        None
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }

    fn has_certs(&self) -> bool {
        false
    }
}

/// The cryptography of all TLS. rustls deprecates it from 0.23.48 on, because it is not post-quantum.
#[allow(deprecated, reason = "a user's project takes the newest rustls, and would show the warning")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let mut provider = rustls::crypto::ring::default_provider();
    // A client offers a key of the first group. That would be P-384, which is many times slower.
    provider.kx_groups.sort_by_key(|group| group.name() != NamedGroup::X25519);
    Arc::new(provider)
}

/// 32 random bytes from the operating system; `None` if it fails.
#[must_use]
pub fn system_seed() -> Option<[u8; 32]> {
    let mut seed = [0; 32];
    provider().secure_random.fill(&mut seed).ok().map(|()| seed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    fn key(seed: u8) -> ChannelKey {
        ChannelKey::from_seed(&[seed; 32])
    }

    /// Both ends of a handshake, and what each says of the other.
    async fn shake(
        client: Arc<ClientConfig>,
        server: Arc<ServerConfig>,
    ) -> (io::Result<Peer>, io::Result<Peer>) {
        let (near, far) = duplex(1 << 14);
        let near_end = async {
            let (mut stream, peer) = connect(&client, near).await?;
            stream.write_all(b"x").await?;
            stream.flush().await?;
            // A refusal by the server end shows when something should come back.
            stream.read_u8().await?;
            Ok(peer)
        };
        let far_end = async {
            let (mut stream, peer) = accept(&server, far).await?;
            assert_eq!(stream.read_u8().await?, b'x');
            stream.write_all(b"y").await?;
            stream.flush().await?;
            Ok(peer)
        };
        tokio::join!(near_end, far_end)
    }

    #[test]
    fn a_client_offers_x25519_first() {
        assert_eq!(provider().kx_groups[0].name(), NamedGroup::X25519);
    }

    fn server(alpns: &[&str]) -> Arc<ServerConfig> {
        server_config(&key(1), alpns)
    }

    #[test]
    fn a_channel_key_is_the_ed25519_key_of_its_seed() {
        let expected = smr_crypto::IdentityKey::from_seed(&[7; 32]).public();
        assert_eq!(key(7).public(), expected);
        assert!(!format!("{:?}", key(7)).contains("0707"));
    }

    #[tokio::test]
    async fn the_pinned_key_is_accepted_and_both_ends_see_each_other() {
        let config = client_config(Some(&key(2)), Expect::Pinned(key(1).public()), ALPN_PEER);
        let (near, far) = shake(config, server(&[ALPN_CLIENT, ALPN_PEER])).await;
        assert_eq!(near.unwrap(), Peer { key: Some(key(1).public()), alpn: ALPN_PEER.into() });
        assert_eq!(far.unwrap(), Peer { key: Some(key(2).public()), alpn: ALPN_PEER.into() });
    }

    #[tokio::test]
    async fn an_anonymous_client_is_accepted_as_such() {
        let config = client_config(None, Expect::Any, ALPN_CLIENT);
        let (near, far) = shake(config, server(&[ALPN_CLIENT])).await;
        assert_eq!(near.unwrap().key, Some(key(1).public()));
        assert_eq!(far.unwrap().key, None);
    }

    #[tokio::test]
    async fn of_several_protocols_the_server_chooses_one_that_both_know() {
        for (known, chosen) in
            [(&[ALPN_CLIENT][..], ALPN_CLIENT), (&[ALPN_CLIENT_TIMED, ALPN_CLIENT], ALPN_CLIENT_TIMED)]
        {
            let config = client_config_any(None, Expect::Any, &[ALPN_CLIENT_TIMED, ALPN_CLIENT]);
            let (near, far) = shake(config, server(known)).await;
            assert_eq!([near.unwrap().alpn, far.unwrap().alpn], [chosen; 2]);
        }
    }

    #[tokio::test]
    async fn another_key_than_the_pinned_one_is_refused_with_the_reason() {
        let config = client_config(None, Expect::Pinned(key(3).public()), ALPN_CLIENT);
        let (near, far) = shake(config, server(&[ALPN_CLIENT])).await;
        let text = near.unwrap_err().to_string();
        assert!(text.contains(&key(3).public().to_string()), "{text}");
        assert!(far.is_err());
    }

    #[tokio::test]
    async fn a_key_that_the_other_end_does_not_hold_is_refused() {
        let thief = ChannelKey { public: key(1).public(), ..key(9) };
        let stolen = server_config(&thief, &[ALPN_CLIENT]);
        let config = client_config(None, Expect::Pinned(key(1).public()), ALPN_CLIENT);
        assert!(shake(config, stolen).await.0.is_err());
        let config = client_config(Some(&thief), Expect::Any, ALPN_CLIENT);
        let (near, far) = shake(config, server(&[ALPN_CLIENT])).await;
        assert!(near.is_err() && far.is_err());
    }

    #[tokio::test]
    async fn ends_without_a_common_protocol_are_refused() {
        let config = client_config(None, Expect::Any, ALPN_OPERATOR);
        let (near, far) = shake(config, server(&[ALPN_CLIENT])).await;
        assert!(near.is_err() && far.is_err());
        let mut config = (*client_config(None, Expect::Any, ALPN_CLIENT)).clone();
        config.alpn_protocols.clear();
        let (near, far) = shake(Arc::new(config), server(&[ALPN_CLIENT])).await;
        assert!(near.is_err() && far.is_err(), "one that names none");
    }

    #[tokio::test]
    async fn an_end_that_knows_certificates_only_is_refused() {
        let provider = provider();
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_root_certificates(rustls::RootCertStore::empty())
            .with_no_client_auth();
        config.alpn_protocols = vec![ALPN_CLIENT.as_bytes().to_vec()];
        let (near, far) = shake(Arc::new(config), server(&[ALPN_CLIENT])).await;
        assert!(near.is_err() && far.is_err());
    }

    #[tokio::test]
    async fn bytes_that_are_no_handshake_are_an_error_at_either_end() {
        for seed in 0..20u8 {
            let garbage: Vec<u8> = (0..200u8).map(|at| at.wrapping_mul(31).wrapping_add(seed)).collect();
            let (mut near, far) = duplex(1 << 14);
            near.write_all(&garbage).await.unwrap();
            drop(near);
            assert!(accept(&server(&[ALPN_CLIENT]), far).await.is_err());
            let (near, mut far) = duplex(1 << 14);
            far.write_all(&garbage).await.unwrap();
            drop(far);
            assert!(connect(&client_config(None, Expect::Any, ALPN_CLIENT), near).await.is_err());
        }
    }
}
