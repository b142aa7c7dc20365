//! The ports that agents keep on their machine, also while they do not run.
//!
//! The script that starts an agent names its first port, and lasts as long as its data. So a reservation
//! survives a stop, a crash and a reboot, and ends with the erasure. Of two new agents that want the same
//! ports, only one can listen at the first.

use smr_plan::Place;

use crate::new_agent::NewAgent;

/// In the directory of the agents: prints `NAME/start:--port PORT` for each.
pub(super) const LIST: &str = "grep -sHo -e '--port [0-9]*' */start";

/// Whose services share the places.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tenancy {
    /// One user's. A new replica takes the ports of a stopped service if there are no others.
    Single,
    /// Those of an offer's customers. No service gets the ports of another, or serves metrics, which need no
    /// key.
    Shared,
}

/// The name and the first port of each agent.
#[derive(Default)]
pub(super) struct Reservations(Vec<(String, u16)>);

impl Reservations {
    pub(super) fn read(listed: &str) -> Reservations {
        let agents = listed.lines().filter_map(|line| line.split_once("/start:--port "));
        Reservations(agents.filter_map(|(name, port)| Some((name.to_owned(), port.parse().ok()?))).collect())
    }

    /// The first of these `ports` that no other agent has reserved, or else the first that `agent` may take
    /// over. A rescued service takes those of its former self.
    pub(super) fn choose(&self, ports: &[u16], agent: &NewAgent, tenancy: Tenancy) -> Option<u16> {
        let first = |gives_way: &dyn Fn(&str) -> bool| {
            ports.iter().copied().find(|port| self.holders(*port).all(gives_way))
        };
        let (own, service) = (agent.name(), format!("smrcloud-{}", agent.service));
        first(&|name| name == own).or_else(|| {
            first(&|name| tenancy == Tenancy::Single || name.rsplitn(3, '-').last() == Some(&service))
        })
    }

    fn holders(&self, port: u16) -> impl Iterator<Item = &str> {
        let overlapping =
            self.0.iter().filter(move |(_, first)| first.abs_diff(port) < Place::PORTS_PER_REPLICA);
        overlapping.map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_plan::ServiceName;
    use smr_wire::ReplicaId;

    use super::*;

    #[test]
    fn a_customer_never_gets_the_ports_of_another_service_and_a_single_user_only_as_the_last() {
        let (service, key) = (ServiceName::new("a").unwrap(), PublicKey([0; 32]));
        let agent = NewAgent {
            service,
            replica: ReplicaId(0),
            is_interim: false,
            first: key,
            administrator: key,
            port: 0,
            token: None,
        };
        let agents = [("a-1-0-ffffffff", 10), ("a-0-ffffffff", 20), ("a-0-00000000", 30)];
        let listed = agents.map(|(name, port)| format!("smrcloud-{name}/start:--port {port}\n")).concat();
        let chosen = |ports: &[u16]| {
            [Tenancy::Single, Tenancy::Shared].map(|it| Reservations::read(&listed).choose(ports, &agent, it))
        };
        assert_eq!(chosen(&[8, 10, 12, 20, 13]), [Some(13); 2]);
        assert_eq!(chosen(&[10, 20, 30, 40]), [Some(30); 2]);
        assert_eq!(chosen(&[10, 20]), [Some(10), Some(20)]);
        assert_eq!(chosen(&[10]), [Some(10), None]);
    }
}
