//! The processor limits and core-seconds of containers, for `status`.

use serde::Serialize;
use smr_node::clock;
use smr_plan::{Cores, Millicores};
use smr_records::core_seconds::CoreSeconds;
use smr_records::service::ServiceDir;
use smr_wire::ReplicaId;

/// Bounds and limit are in cores.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct CoreUse {
    pub least: f64,
    pub most: f64,
    /// `None` if no supervisor of this machine has read it lately.
    pub limit: Option<f64>,
    pub used_core_seconds: f64,
    pub reserved_core_seconds: f64,
}

impl CoreUse {
    pub(super) fn read(service: &ServiceDir, replica: ReplicaId, cores: Cores) -> CoreUse {
        let counted = CoreSeconds::read(service, replica);
        CoreUse {
            least: cores.least(),
            most: cores.most(),
            limit: counted.present_limit(clock()).map(Millicores::cores),
            used_core_seconds: counted.used,
            reserved_core_seconds: counted.reserved,
        }
    }
}
