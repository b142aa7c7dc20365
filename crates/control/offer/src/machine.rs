//! What a server cannot offer because its machine cannot confine. Each question tries the machine again, so a
//! repair needs no restart. These answers only explain: a confined program never starts without its sandbox.

use smr_offer_state::{Reason, Refusal};
use smr_pack::confinement::{check, check_limits};
use smr_plan::{Blueprint, Place, PlaceKind};

/// For the provider. An offer in pods takes no program that needs confinement.
pub(crate) fn warnings(places: &[Place]) -> Vec<String> {
    let has_machines = places.iter().any(|place| place.cluster().is_none());
    has_machines.then(refusal).flatten().into_iter().chain(unlimited(places)).collect()
}

/// Returns a warning for the customer. A server fuzzes each program, wherever the replicas will run.
pub(crate) fn admit(blueprint: &Blueprint) -> Result<Option<String>, Refusal> {
    if blueprint.application.is_separate() {
        return refusal().map_or(Ok(None), |why| {
            Err(Reason::Unplannable.because(format!("{why} Ask the provider for that, or use a `builtin`.")))
        });
    }
    Ok(blueprint.is_confined.then(|| unlimited(&blueprint.places)).flatten())
}

/// Replicas at places on this machine share them.
pub(crate) fn cores() -> u32 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().try_into().unwrap_or(u32::MAX))
}

fn refusal() -> Option<String> {
    check().err().map(|why| format!("this server refuses every `command` and `image`, because {why}."))
}

fn unlimited(places: &[Place]) -> Option<String> {
    (places.iter().any(|place| place.kind == PlaceKind::Here) && check_limits().is_err()).then(|| {
        "Built-in applications run without limits of cores and memory: the server has no control groups."
            .to_owned()
    })
}
