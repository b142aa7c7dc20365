//! TLS 1.3 connections with raw public keys on both sides. The ALPN names the purpose of a connection, and
//! the handshake proves the key of the other side.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_transport::dial::{self, dial};
use smr_transport::tls::{
    self, ALPN_CLIENT, ALPN_CLIENT_ADDRESSES, ALPN_CLIENT_COSIGNED, ALPN_CLIENT_KNOWN, ALPN_CLIENT_TIMED,
    ALPN_OPERATOR, ALPN_PEER, Arrival, ChannelKey, ClientConfig, ClientStream, Expect, ServerConfig,
    ServerStream,
};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The purpose of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    /// Messages of another replica.
    Peer,
    /// Requests of a client.
    Client,
    /// Questions and orders of the administrator.
    Operator,
}

const ROLES: [Role; 3] = [Role::Peer, Role::Client, Role::Operator];

impl Role {
    fn alpn(self) -> &'static str {
        match self {
            Role::Peer => ALPN_PEER,
            Role::Client => ALPN_CLIENT,
            Role::Operator => ALPN_OPERATOR,
        }
    }
}

fn role(is: impl Fn(&Role) -> bool) -> io::Result<Role> {
    let role = ROLES.into_iter().find(is);
    role.ok_or_else(|| io::Error::other("the connection names no known protocol (ALPN)"))
}

/// A connection that has named its purpose but has not proven a key yet.
pub(crate) struct Arrived {
    arrival: Arrival<TcpStream>,
    pub(crate) role: Role,
}

impl Arrived {
    /// Reads the purpose of a connection, within `time_limit`.
    pub(crate) async fn hear(stream: TcpStream, time_limit: Duration) -> io::Result<Arrived> {
        dial::prepare(&stream)?;
        let arrival = timeout(time_limit, Arrival::hear(stream)).await??;
        // If a client offers several, the server chooses by the same order.
        let role = role(|role| arrival.names(role.alpn()))?;
        Ok(Arrived { arrival, role })
    }
}

/// A connection after its handshake.
pub(crate) struct Accepted {
    pub(crate) stream: ServerStream<TcpStream>,
    pub(crate) role: Role,
    /// `None` for an anonymous client.
    pub(crate) key: Option<PublicKey>,
    pub(crate) hears: Hears,
}

/// Messages that a client understands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Hears {
    /// Those of every protocol.
    Usual,
    /// Also [`smr_wire::FromContact::Addresses`].
    Addresses,
    /// The same, and the client can prove itself for the whole channel. Only the two ends know these bytes.
    AddressesAsKnown(Digest),
}

#[derive(Clone)]
pub(crate) struct Acceptor(Arc<ServerConfig>);

impl Acceptor {
    pub(crate) fn new(own: &ChannelKey) -> Acceptor {
        let [peer, client, operator] = ROLES.map(Role::alpn);
        let [cosigned, known, addresses, timed] = LATER;
        Acceptor(tls::server_config(own, &[peer, cosigned, known, addresses, timed, client, operator]))
    }

    /// Completes the handshake, within `time_limit`.
    pub(crate) async fn accept(&self, arrived: Arrived, time_limit: Duration) -> io::Result<Accepted> {
        let (stream, peer) = timeout(time_limit, arrived.arrival.accept(&self.0)).await??;
        let role = role(|role| role.alpn() == peer.alpn || is_later(*role, &peer.alpn))?;
        let hears = match &*peer.alpn {
            ALPN_CLIENT_KNOWN | ALPN_CLIENT_COSIGNED => {
                Hears::AddressesAsKnown(Digest(tls::channel_secret(stream.get_ref().1)?))
            }
            ALPN_CLIENT_ADDRESSES => Hears::Addresses,
            _ => Hears::Usual,
        };
        Ok(Accepted { stream, role, key: peer.key, hears })
    }
}

/// The later protocols of clients, the latest first.
const LATER: [&str; 4] = [ALPN_CLIENT_COSIGNED, ALPN_CLIENT_KNOWN, ALPN_CLIENT_ADDRESSES, ALPN_CLIENT_TIMED];

fn is_later(role: Role, alpn: &str) -> bool {
    role == Role::Client && LATER.contains(&alpn)
}

/// Opens connections to a server with one pinned key.
#[derive(Clone)]
pub(crate) struct Dialer {
    config: Arc<ClientConfig>,
    pub(crate) address: String,
}

impl Dialer {
    pub(crate) fn new(own: &ChannelKey, pinned: PublicKey, role: Role, address: &str) -> Dialer {
        let config = tls::client_config(Some(own), Expect::Pinned(pinned), role.alpn());
        Dialer { config, address: address.to_owned() }
    }

    /// Connects, and proves both keys, within `time_limit`.
    pub(crate) async fn dial(&self, time_limit: Duration) -> io::Result<ClientStream<TcpStream>> {
        let greet = async |stream| tls::connect(&self.config, stream).await.map(|(stream, _)| stream);
        dial(&self.address, time_limit, greet).await
    }
}
