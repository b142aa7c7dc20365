//! A protocol's description of itself, so that planner, simulator and tests need no list of names.

use smr_wire::client::FaultModel;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Profile {
    /// The name in a service description.
    pub name: &'static str,
    pub model: FaultModel,
    /// The protocol needs `per_fault` * f + 1 replicas.
    pub per_fault: u16,
    pub faults_max: u16,
    /// Its advantage, in one sentence.
    pub strength: &'static str,
    pub source: &'static str,
}

impl Profile {
    /// Number of replicas that tolerate `faults`; at most `u16::MAX`.
    pub const fn replicas(&self, faults: u16) -> u16 {
        self.per_fault.saturating_mul(faults).saturating_add(1)
    }
}

#[cfg(test)]
mod tests {
    use crate::ProtocolName;

    #[test]
    fn the_number_of_replicas_does_not_overflow() {
        let profile = ProtocolName::Pbft.profile();
        assert_eq!((profile.replicas(1), profile.replicas(u16::MAX)), (4, u16::MAX));
    }
}
