//! Divides room among the addresses of connections, so that no address can take all of it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

/// The unit in which addresses are counted. For IPv6 this is a /64 network, since one machine may use all its
/// 2^64 addresses.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        address => address,
    }
}

/// Something that takes room for an address.
pub(crate) struct Holder<I, O> {
    pub(crate) id: I,
    pub(crate) address: IpAddr,
    pub(crate) room: usize,
    /// The least one of an address gives way first; `None` if this one must stay.
    pub(crate) order: Option<O>,
}

/// The holder that gives way: one of the address with the most room, among the addresses that have a holder
/// that need not stay.
pub(crate) fn gives_way<I, O: Ord + Copy>(holders: impl Iterator<Item = Holder<I, O>>) -> Option<I> {
    let mut addresses = BTreeMap::new();
    for Holder { id, address, room, order } in holders {
        let (taken, first) = addresses.entry(address).or_insert((0, None));
        *taken += room;
        if let Some(order) = order
            && first.as_ref().is_none_or(|(least, _)| order < *least)
        {
            *first = Some((order, id));
        }
    }
    let may_go = addresses.into_values().filter_map(|(taken, first)| Some((taken, first?)));
    let (_, (_, id)) = may_go.max_by_key(|(taken, (order, _))| (*taken, Reverse(*order)))?;
    Some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_the_largest_address_gives_way_unless_it_must_stay() {
        let holder =
            |(id, last, room, order)| Holder { id, address: IpAddr::from([10, 0, 0, last]), room, order };
        let first = |holders: &[(u8, u8, usize, Option<u8>)]| gives_way(holders.iter().copied().map(holder));
        assert_eq!(first(&[]), None);
        let all = [(1, 1, 5, Some(1)), (2, 2, 3, Some(4)), (3, 2, 3, Some(3)), (4, 3, 9, None)];
        assert_eq!(first(&all), Some(3));
        assert_eq!(first(&all[..2]), Some(1));
        assert_eq!(first(&all[3..]), None);
    }
}
