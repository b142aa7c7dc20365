//! Asks the kernel which user has the other end of a TCP connection, by sock_diag(7).
//!
//! One lookup takes microseconds. `/proc/net/tcp` lists all sockets instead, and may skip some.

use std::net::{IpAddr, SocketAddr};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use rustix::net::{netlink, recv, send, socket_with};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;

/// A `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;

/// The offsets of fields in the reply, which is a `nlmsghdr` and an `inet_diag_msg`.
const KIND_AT: usize = 4;
const PORTS_AT: usize = 20;
const USER_AT: usize = 80;
const INODE_AT: usize = 84;

/// The two addresses of a socket, as that socket sees them.
#[derive(Clone, Copy)]
pub(crate) struct Ends {
    pub(crate) own: SocketAddr,
    pub(crate) remote: SocketAddr,
}

/// The user id of the socket with these ends. `None` unless a process in this network namespace has it open.
pub(crate) fn socket_owner(ends: Ends) -> Option<u32> {
    let protocol = Some(netlink::SOCK_DIAG);
    let kernel =
        socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol).ok()?;
    send(&kernel, &request(ends), SendFlags::empty()).ok()?;
    // The kernel has replied when `send` returns.
    let mut reply = [0; INODE_AT + 4];
    let (length, _) = recv(&kernel, &mut reply[..], RecvFlags::DONTWAIT).ok()?;
    owner_in(&reply[..length], ends)
}

fn request(ends: Ends) -> Vec<u8> {
    let family =
        if ends.own.ip().to_canonical().is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let [family, _] = family.as_raw().to_le_bytes();
    let (sequence_and_sender, all_states, any_interface, no_cookie) = ([0; 8], [0xff; 4], [0; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_sender,
        &[family, IPPROTO_TCP, 0, 0],
        &all_states,
        ports(ends).as_flattened(),
        &octets(ends.own),
        &octets(ends.remote),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

fn owner_in(reply: &[u8], ends: Ends) -> Option<u32> {
    let number = |at| Some(u32::from_ne_bytes(*reply.get(at..)?.first_chunk()?));
    // Without the connection, the kernel describes a listener on its port.
    let is_found = reply.get(KIND_AT..)?.starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes())
        && reply.get(PORTS_AT..)?.starts_with(ports(ends).as_flattened());
    // A closed socket has no inode, and the kernel may name root as its user.
    if is_found && number(INODE_AT)? != 0 { number(USER_AT) } else { None }
}

fn ports(ends: Ends) -> [[u8; 2]; 2] {
    [ends.own, ends.remote].map(|address| address.port().to_be_bytes())
}

fn octets(address: SocketAddr) -> [u8; 16] {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Shutdown, TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_socket_has_its_user_until_it_is_closed() {
        let user = Some(rustix::process::geteuid().as_raw());
        for (listen, host) in [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("::ffff:127.0.0.1", "127.0.0.1")]
        {
            let listener = match TcpListener::bind((listen, 0)) {
                // The machine may have no IPv6.
                Err(_) if listen.contains(':') => continue,
                listener => listener.unwrap(),
            };
            let caller = TcpStream::connect((host, listener.local_addr().unwrap().port())).unwrap();
            let (accepted, own) = listener.accept().unwrap();
            let ends = Ends { own, remote: accepted.local_addr().unwrap() };
            assert_eq!(socket_owner(ends), user, "{listen}");
            caller.shutdown(Shutdown::Write).unwrap();
            assert_eq!(socket_owner(ends), user, "{listen}");
            drop(caller);
            assert_eq!(socket_owner(ends), None, "{listen}");
        }
    }

    #[test]
    fn a_listener_does_not_stand_for_a_connection_from_its_port() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let own = listener.local_addr().unwrap();
        assert_eq!(socket_owner(Ends { own, remote: SocketAddr::new(own.ip(), 1) }), None);
    }
}
