//! Finds the links that stay down while a command waits for replicas, so that a wrong address or a firewall
//! does not look like a slow machine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smr_plan::Blueprint;
use smr_wire::ReplicaId;

use crate::inventory::links::{self, BrokenLinks};
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::planner::news::Progress;

/// A link that is down for this time is reported. Replicas that have just started need less to connect.
const DOWN_MAX: Duration = Duration::from_secs(5);

/// Most links that a report names.
const NAMED_MAX: usize = 10;

const ADVICE: &str = "The `address` of each place has to lead there from all other places, and no firewall may close its ports.";

/// Remembers since when each link is down.
#[derive(Debug, Default)]
pub(crate) struct LinkWatch {
    down_since: BTreeMap<Link, Duration>,
    reported: BTreeSet<Link>,
    /// Names the links that are down for too long, on lines of its own. Empty if there are none.
    report: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Link {
    /// From this machine.
    To(ReplicaId),
    Between(links::Link),
}

impl LinkWatch {
    /// Returns a report if another link has been down for too long. `now` is a monotonic time.
    pub(crate) fn step(
        &mut self,
        blueprint: &Blueprint,
        replicas: &[ReplicaHealth],
        now: Duration,
    ) -> Option<Progress> {
        let since = |link| (link, self.down_since.get(&link).copied().unwrap_or(now));
        self.down_since = down(replicas).map(since).collect();
        let failing = self.down_since.iter().filter(|(_, since)| now.saturating_sub(**since) >= DOWN_MAX);
        let failing: BTreeSet<Link> = failing.map(|(link, _)| *link).collect();
        let is_news = !failing.is_subset(&self.reported);
        self.report = describe(&failing, blueprint, replicas);
        self.reported = failing;
        is_news.then(|| Progress::LinksDown { report: self.report.trim_start().to_owned() })
    }

    /// Adds the links that fail to the reason of a timeout.
    pub(crate) fn explain(&self, waiting: &str) -> String {
        format!("{waiting}{}", self.report)
    }
}

/// A replica that has ended has no links.
fn down(replicas: &[ReplicaHealth]) -> impl Iterator<Item = Link> {
    let listening = replicas.iter().filter(|health| !health.has_ended() && health.address.is_some());
    let between = BrokenLinks::among(listening.clone()).all().into_iter().map(Link::Between);
    listening.filter(|health| health.status().is_none()).map(|health| Link::To(health.replica)).chain(between)
}

fn describe(links: &BTreeSet<Link>, blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> String {
    if links.is_empty() {
        return String::new();
    }
    let end = |replica: ReplicaId| {
        let place = blueprint.place_of(replica.index()).map(|place| format!("{}, ", place.name));
        let address = replicas[replica.index()].address.as_deref();
        format!("replica {replica} ({}{})", place.unwrap_or_default(), address.unwrap_or_default())
    };
    let line = |link: &Link| match *link {
        Link::Between(links::Link(one, other)) => format!("\n  {} - {}", end(one), end(other)),
        Link::To(replica) => match &replicas[replica.index()].state {
            ReplicaState::Down { reason, .. } => format!("\n  this machine - {}: {reason}", end(replica)),
            _ => unreachable!("replica {replica} is linked to this machine unless it is down"),
        },
    };
    let lines: String = links.iter().take(NAMED_MAX).map(line).collect();
    let more = links.len().saturating_sub(NAMED_MAX);
    let more = if more > 0 { format!("\n  and {more} more") } else { String::new() };
    let advice = if blueprint.places.is_empty() { String::new() } else { format!("\n{ADVICE}") };
    format!("\nthese links are down:{lines}{more}{advice}")
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;
    use crate::inventory::diagnosis::tests::{gone, up};
    use crate::inventory::links::tests::unlink;

    /// One of four replicas, without links to `peers`.
    fn without(replica: u16, peers: &[u16]) -> ReplicaHealth {
        let mut of = ReplicaHealth { address: Some(format!("host{replica}:7")), ..up(replica) };
        let ReplicaState::Up { status } = &mut of.state else { unreachable!("it is up") };
        unlink(status, 4, |peer| peers.contains(&peer.0));
        of
    }

    #[test]
    fn a_link_is_named_once_when_it_stays_down_and_again_at_a_timeout() {
        let (blueprint, mut watch) = (blueprint("kv", 1), LinkWatch::default());
        let silent = ReplicaState::Down { reason: "no answer".to_owned(), is_away: true };
        let silent = ReplicaHealth { state: silent, ..without(2, &[]) };
        let broken = [without(0, &[1, 3]), without(1, &[0, 3]), silent, gone(3)];
        let report = "these links are down:\n  this machine - replica 2 (host2:7): no answer\n  \
                      replica 0 (host0:7) - replica 1 (host1:7)";
        assert_eq!(watch.step(&blueprint, &broken, Duration::ZERO), None);
        let named = watch.step(&blueprint, &broken, DOWN_MAX);
        assert_eq!(named, Some(Progress::LinksDown { report: report.to_owned() }));
        assert_eq!(watch.step(&blueprint, &broken, 2 * DOWN_MAX), None);
        assert_eq!(watch.explain("too slow"), format!("too slow\n{report}"));

        let whole = [0, 1, 2, 3].map(|replica| without(replica, &[]));
        assert_eq!(watch.step(&blueprint, &whole, 3 * DOWN_MAX), None);
        assert_eq!(
            watch.step(&blueprint, &broken, 4 * DOWN_MAX),
            None,
            "the time counts from the start again"
        );
        assert_eq!(watch.explain("too slow"), "too slow");
    }
}
