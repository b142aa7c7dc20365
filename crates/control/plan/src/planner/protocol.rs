//! The protocol for a fault model and a number of faults, or the reason why there is none.

use smr_consensus::profile::Profile;
use smr_text::words::{alternatives, nearest, quoted};

use super::Refusal;
use crate::description::{Description, FaultModel, against_value};

/// The named protocol, or the fitting one with the fewest replicas. With `faults = 0`, every protocol fits.
pub(super) fn choose<'a>(
    description: &Description,
    protocols: &'a [Profile],
) -> Result<&'a Profile, Refusal> {
    if let Some((name, span)) = &description.protocol {
        let named = protocols.iter().find(|protocol| protocol.name == *name);
        let unknown = || {
            Refusal::new(span, format!("there is no protocol {}", quoted(name)), nearest_to(name, protocols))
        };
        let named = named.ok_or_else(unknown)?;
        return match unfit(description, named) {
            None => Ok(named),
            Some(why) => Err(Refusal::new(span, format!("{name} cannot serve this description"), why)),
        };
    }
    let exact = |protocol: &&Profile| {
        description.faults == 0
            || protocol.model != FaultModel::Byzantine
            || description.against == FaultModel::Byzantine
    };
    let serves = |protocol: &&Profile| exact(protocol) && unfit(description, protocol).is_none();
    let chosen = protocols.iter().filter(serves).min_by_key(|protocol| protocol.per_fault);
    chosen.ok_or_else(|| refusal(description, protocols))
}

/// The probable spelling of a protocol, or the list of all.
fn nearest_to(name: &str, protocols: &[Profile]) -> String {
    let known: Vec<&str> = protocols.iter().map(|protocol| protocol.name).collect();
    match nearest(name, &known) {
        Some(meant) => format!("did you mean {meant:?}?"),
        None => format!("there are {}; without [protocol] one is chosen for you", known.join(", ")),
    }
}

/// Refuses trusted hardware that the protocol does not use, since the customer would rely on its protection.
/// With `faults = 0` it is accepted: the plan warns already, and a description may be tried with one replica.
pub(super) fn uses_hardware(
    description: &Description,
    chosen: &Profile,
    protocols: &[Profile],
) -> Result<(), Refusal> {
    let span = match &description.spans.trusted_hardware {
        Some(span) if description.faults > 0 && chosen.model != FaultModel::Hybrid => span,
        _ => return Ok(()),
    };
    let hybrids = protocols.iter().filter(|protocol| protocol.model == FaultModel::Hybrid);
    let hybrids: Vec<String> = hybrids.map(|protocol| format!("{:?}", protocol.name)).collect();
    let instead = if description.protocol.is_some() {
        let named = match alternatives(&hybrids) {
            none if none.is_empty() => String::new(),
            some => format!(", or name a protocol that counts on cores: {some}"),
        };
        format!("leave it out{named}")
    } else if description.against == FaultModel::Crash {
        "machines that only stop need no core; leave it out, or say against = \"byzantine\" to survive lies with it"
            .to_owned()
    } else {
        "leave it out".to_owned()
    };
    let protocol = &chosen.name;
    let message =
        format!("`trusted_hardware` would not be used: {protocol} asks no trusted core for anything");
    Err(Refusal::new(span, message, instead))
}

/// The reason why `protocol` does not serve the description, and what would help. None if it does.
fn unfit(description: &Description, protocol: &Profile) -> Option<String> {
    if description.faults == 0 {
        return None;
    }
    let Description { faults, against, .. } = *description;
    match protocol.model {
        FaultModel::Crash if against != FaultModel::Crash && description.spans.against.is_none() => {
            Some("its machines may stop, but none may lie: leave [protocol] out".to_owned())
        }
        FaultModel::Crash if against != FaultModel::Crash => Some(
            "its machines may stop, but none may lie: say against = \"crash\", or leave [protocol] out"
                .to_owned(),
        ),
        FaultModel::Hybrid if description.trusted_hardware.is_none() => Some(
            "it counts on a trusted core in each replica: say trusted_hardware = \"software\" in [wish]"
                .to_owned(),
        ),
        _ if protocol.faults_max == 0 => Some(
            "it is one replica, which survives nothing: say faults = 0, or leave [protocol] out".to_owned(),
        ),
        _ if protocol.faults_max < faults => Some(format!(
            "it serves at most faults = {}: say that, or leave [protocol] out",
            protocol.faults_max
        )),
        _ => None,
    }
}

fn refusal(description: &Description, protocols: &[Profile]) -> Refusal {
    let (against, faults) = (against_value(description.against), description.faults);
    let strongest = |model| {
        let of_model = protocols.iter().filter(move |p| p.model == model && p.faults_max > 0);
        of_model.max_by_key(|p| p.faults_max)
    };
    if let Some(protocol) = strongest(description.against) {
        let Profile { faults_max, name, .. } = protocol;
        let message = format!(
            "against = \"{against}\" can be served for at most faults = {faults_max}, by {name}, not for {faults}"
        );
        return Refusal::new(
            description.spans.faults.as_ref().unwrap_or(&description.spans.wish),
            message,
            format!("say faults = {faults_max} or less"),
        );
    }
    let instead = match (strongest(FaultModel::Byzantine), strongest(FaultModel::Crash)) {
        (Some(protocol), _) if protocol.faults_max >= faults => format!(
            "against = \"byzantine\" survives crashes as well as lies: {} serves it with {} replicas",
            protocol.name,
            protocol.replicas(faults)
        ),
        (_, Some(protocol)) if protocol.faults_max >= faults => format!(
            "against = \"crash\" survives machines that stop, but none that lie: {} serves it with {} replicas",
            protocol.name,
            protocol.replicas(faults)
        ),
        _ if protocols.is_empty() => "no protocol is there at all".to_owned(),
        _ => "faults = 0 runs one unprotected copy".to_owned(),
    };
    let message = format!("there is no protocol yet for faults = {faults} against = \"{against}\"");
    Refusal::new(description.spans.against.as_ref().unwrap_or(&description.spans.wish), message, instead)
}
