//! The spreads that the planner compares: all of them while they are few, and greedy ones in any case.

use std::collections::BTreeSet;

use crate::layout::{Layout, Level};

/// The search for spreads of one size.
pub struct Placement<'a> {
    pub layout: &'a Layout,
    pub replicas: usize,
    pub faults: usize,
    /// Costs of a replica at each site, such as its distance from the clients. Each gets greedy spreads.
    pub measures: &'a [Vec<f64>],
    /// Above this number, spreads are not enumerated.
    pub spreads_max: usize,
}

/// The two parts of all spreads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Crowding {
    /// No site has more than f replicas. The greedy spreads belong here, whatever they have.
    AtMostF,
    /// The others.
    Beyond,
}

impl Placement<'_> {
    /// Each spread is sorted. None if the sites lack room.
    #[must_use]
    pub fn spreads(&self, crowding: Crowding) -> BTreeSet<Vec<usize>> {
        let most = self.faults.max(1);
        if crowding == Crowding::Beyond {
            let is_crowded = |spread: &Vec<usize>| self.layout.most_hit(Level::Site, spread) > most;
            return self.enumerated(self.replicas).into_iter().flatten().filter(is_crowded).collect();
        }
        let mut spreads: BTreeSet<Vec<usize>> = self.enumerated(most).into_iter().flatten().collect();
        let wide = [self.layout.separation(), Level::Zone, Level::Region];
        for measure in self.measures {
            for levels in (0..=wide.len()).map(|count| &wide[..count]) {
                spreads
                    .extend([false, true].into_iter().filter_map(|even| self.greedy(measure, levels, even)));
            }
        }
        spreads
    }

    /// All spreads with at most `most` replicas at a site. `None` if they are too many.
    fn enumerated(&self, most: usize) -> Option<Vec<Vec<usize>>> {
        let rooms: Vec<usize> = self.layout.sites.iter().map(|site| site.room.min(most)).collect();
        let mut spreads = vec![Vec::new()];
        for (site, room) in rooms.iter().enumerate() {
            let later: usize = rooms[site + 1..].iter().sum();
            let mut longer = Vec::new();
            for spread in spreads {
                let lacking = self.replicas - spread.len();
                // Each of these can be completed, so their number never falls.
                for count in lacking.saturating_sub(later)..=lacking.min(*room) {
                    longer.push([spread.clone(), vec![site; count]].concat());
                }
            }
            spreads = Some(longer).filter(|longer| longer.len() <= self.spreads_max)?;
        }
        Some(spreads)
    }

    /// Takes the cheapest site by `measure` that keeps each of `levels` within f replicas. With `even`, the
    /// replicas are first spread evenly over these levels and the platforms.
    fn greedy(&self, measure: &[f64], levels: &[Level], even: bool) -> Option<Vec<usize>> {
        let (layout, mut spread) = (self.layout, Vec::new());
        for _ in 0..self.replicas {
            let sharing = |level, site| layout.sharing(level, site, &spread);
            let rank = |site: &usize| {
                let full =
                    levels.iter().filter(|level| sharing(**level, *site) >= self.faults.max(1)).count();
                let mut crowd = [0; 4];
                for (count, level) in crowd.iter_mut().zip(levels.iter().rev().chain(&[Level::Platform])) {
                    *count = if even { sharing(*level, *site) } else { 0 };
                }
                let near = (sharing(Level::Zone, *site), sharing(Level::Machine, *site));
                // The bits of numbers that are not negative have the order of these numbers.
                (layout.sites[*site].is_small, full, crowd, measure[*site].to_bits(), near)
            };
            let has_room = |site: &usize| sharing(Level::Site, *site) < layout.sites[*site].room;
            let next = (0..layout.sites.len()).filter(has_room).min_by_key(rank)?;
            spread.push(next);
        }
        spread.sort_unstable();
        Some(spread)
    }
}

/// The replicas of `spread`, numbered from one at `first`. Those that follow each other as primary are in
/// different zones, as far as possible, so that the loss of a zone costs one view change.
#[must_use]
pub fn numbered(layout: &Layout, spread: &[usize], first: usize) -> Vec<usize> {
    let (mut rest, mut numbered) = (spread.to_vec(), Vec::new());
    let mut next = rest.iter().position(|site| *site == first);
    while let Some(index) = next {
        numbered.push(rest.remove(index));
        let crowd = |level, index: &usize| layout.sharing(level, rest[*index], &numbered);
        next = (0..rest.len()).min_by_key(|index| (crowd(Level::Zone, index), crowd(Level::Region, index)));
    }
    numbered
}

/// `wanted` in an order in which each replica keeps its `present` place, as far as `wanted` has room there.
#[must_use]
pub fn with_present<T: PartialEq + Clone>(wanted: &[T], present: &[T]) -> Vec<T> {
    let mut free = wanted.to_vec();
    let mut take = |place: &T| free.iter().position(|other| other == place).map(|index| free.remove(index));
    let kept: Vec<Option<T>> = (0..wanted.len()).map(|replica| take(present.get(replica)?)).collect();
    let mut free = free.into_iter();
    kept.into_iter().map(|place| place.or_else(|| free.next()).expect("a place for each replica")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Site;

    fn layout(sites: usize, zones: usize) -> Layout {
        let site = |machine| Site { machine, zone: machine % zones, room: 16, ..Site::default() };
        Layout { sites: (0..sites).map(site).collect(), is_trial: false }
    }

    #[test]
    fn few_spreads_are_all_found_and_many_include_one_that_survives_a_zone() {
        let (few, many) = (layout(4, 4), layout(60, 4));
        let placement = Placement { layout: &few, replicas: 3, faults: 1, measures: &[], spreads_max: 100 };
        assert_eq!([Crowding::AtMostF, Crowding::Beyond].map(|part| placement.spreads(part).len()), [4, 16]);
        assert!(Placement { spreads_max: 19, ..placement }.spreads(Crowding::Beyond).is_empty());
        let prices = [(0..60).map(|site| f64::from(site % 4)).collect()];
        let spreads = Placement { layout: &many, replicas: 7, faults: 2, measures: &prices, ..placement }
            .spreads(Crowding::AtMostF);
        assert!(spreads.iter().any(|spread| many.most_hit(Level::Zone, spread) == 2), "{spreads:?}");
    }

    #[test]
    fn neighbours_are_in_different_zones_and_replicas_keep_their_numbers() {
        assert_eq!(numbered(&layout(6, 3), &[0, 1, 2, 3, 4], 3), [3, 1, 2, 0, 4]);
        assert_eq!(with_present(&['d', 'a', 'c', 'e'], &['a', 'b', 'c']), ['a', 'd', 'c', 'e']);
    }
}
