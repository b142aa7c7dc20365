//! Ranges of IP addresses, and those that are public by IANA's registries of special purposes (RFC 6890).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;

/// A range such as `10.0.0.0/8`, or a single address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Network(IpNet);

/// A text that is no [`Network`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("write an IP address, or a network such as 10.0.0.0/8")]
pub struct BadNetwork;

/// All other IPv6 addresses are local, multicast or reserved, or stand for IPv4 addresses.
const GLOBAL_UNICAST: Network = Network::v6([0x2000, 0], 3);

/// A host without IPv4 reaches all of IPv4 through this prefix (RFC 6052).
const NAT64: Network = Network::v6([0x64, 0xff9b], 96);

const SPECIAL: [Network; 19] = [
    Network::v4([0, 0, 0, 0], 8),        // this host
    Network::v4([10, 0, 0, 0], 8),       // private
    Network::v4([100, 64, 0, 0], 10),    // carrier-grade NAT
    Network::v4([127, 0, 0, 0], 8),      // loopback
    Network::v4([168, 63, 129, 16], 32), // the host of a virtual machine at Azure
    Network::v4([169, 254, 0, 0], 16),   // link-local
    Network::v4([172, 16, 0, 0], 12),    // private
    Network::v4([192, 0, 0, 0], 24),     // protocols of the IETF
    Network::v4([192, 0, 2, 0], 24),     // documentation
    Network::v4([192, 88, 99, 0], 24),   // relays of 6to4
    Network::v4([192, 168, 0, 0], 16),   // private
    Network::v4([198, 18, 0, 0], 15),    // benchmarks
    Network::v4([198, 51, 100, 0], 24),  // documentation
    Network::v4([203, 0, 113, 0], 24),   // documentation
    Network::v4([224, 0, 0, 0], 3),      // multicast, reserved, broadcast
    Network::v6([0x2001, 0], 23),        // protocols of the IETF, with Teredo
    Network::v6([0x2001, 0xdb8], 32),    // documentation
    Network::v6([0x2002, 0], 16),        // 6to4
    Network::v6([0x3fff, 0], 20),        // documentation
];

impl Network {
    /// An IPv4 address that is mapped into IPv6 counts as that IPv4 address.
    #[must_use]
    pub fn contains(&self, ip: IpAddr) -> bool {
        self.0.contains(&ip.to_canonical())
    }

    const fn v4(octets: [u8; 4], prefix_bits: u8) -> Network {
        Network(IpNet::new_assert(IpAddr::V4(Ipv4Addr::from_octets(octets)), prefix_bits))
    }

    const fn v6([a, b]: [u16; 2], prefix_bits: u8) -> Network {
        Network(IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(a, b, 0, 0, 0, 0, 0, 0)), prefix_bits))
    }
}

impl From<IpAddr> for Network {
    fn from(ip: IpAddr) -> Network {
        Network(ip.to_canonical().into())
    }
}

impl FromStr for Network {
    type Err = BadNetwork;

    fn from_str(text: &str) -> Result<Network, BadNetwork> {
        // The parser of `ipnet` would keep a mapped address, whose range then contains nothing.
        let address = |ip: &str| ip.parse().map(|ip: IpAddr| ip.to_canonical()).map_err(|_| BadNetwork);
        let Some((ip, bits)) = text.trim().split_once('/') else {
            return address(text.trim()).map(Network::from);
        };
        IpNet::new(address(ip)?, bits.parse().map_err(|_| BadNetwork)?).map(Network).map_err(|_| BadNetwork)
    }
}

pub(super) fn is_public(ip: IpAddr, withheld: &[Network]) -> bool {
    let is_ordinary = !SPECIAL.iter().chain(withheld).any(|network| network.contains(ip));
    let IpAddr::V6(v6) = ip.to_canonical() else { return is_ordinary };
    let [.., a, b, c, d] = v6.octets();
    let ends_public = is_public([a, b, c, d].into(), withheld);
    // Under any prefix, such an address is tunnelled to the IPv4 address at its end (RFC 5214).
    let is_isatap = matches!(v6.segments(), [.., 0 | 0x200, 0x5efe, _, _]);
    if NAT64.contains(ip) {
        ends_public
    } else {
        GLOBAL_UNICAST.contains(ip) && is_ordinary && (ends_public || !is_isatap)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_form_of_a_special_address_is_public() {
        let special = "0.0.0.0 10.255.255.255 100.64.0.0 100.127.255.255 127.9.9.9 168.63.129.16 169.254.1.1 \
                       172.16.0.0 172.31.255.255 192.0.0.192 192.0.2.1 192.88.99.1 192.168.0.1 198.19.0.1 \
                       198.51.100.1 203.0.113.1 224.0.0.1 240.0.0.1 255.255.255.255";
        let public = "1.2.3.4 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 223.255.255.255";
        for form in ["", "::ffff:", "64:ff9b::", "2600::5efe:", "2600::200:5efe:"] {
            for (list, expected) in [(special, false), (public, true)] {
                for ip in list.split(' ') {
                    assert_eq!(
                        is_public(format!("{form}{ip}").parse().unwrap(), &[]),
                        expected,
                        "{form}{ip}"
                    );
                }
            }
        }
        let special = ":: ::1 ::10.0.0.1 ::ffff:0:10.0.0.1 64:ff9b:1::1.2.3.4 100::1 2001::1 2001:db8::1 \
                       2002:a00:1:: 3fff::1 5f00::1 fc00::1 fd00::1 fe80::1 fec0::1 ff02::1";
        special.split(' ').for_each(|ip| assert!(!is_public(ip.parse().unwrap(), &[]), "{ip}"));
        assert!(is_public("2001:200::1".parse().unwrap(), &[]));
    }
}
