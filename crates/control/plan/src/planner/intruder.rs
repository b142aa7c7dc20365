//! What a plan adds against an intruder: rejuvenation, and warnings about trusted cores and about replicas
//! that are alike.

use smr_predict::layout::Level;
use smr_text::units::Kind;

use super::choice;
use super::sites::Sites;
use crate::blueprint::{Blueprint, Choice};
use crate::wishes::Hazard;

impl Blueprint {
    /// Whether the service counts on trusted cores that `hazard` defeats. They are processes, also with a
    /// TPM. The search for a plan ignores this, so that such a description deploys.
    #[must_use]
    pub fn do_cores_fail(&self, hazard: Hazard) -> bool {
        hazard == Hazard::Intruder && self.trusted_hardware.is_some() && self.replicas <= 3 * self.faults
    }

    /// Why trusted cores do not keep the wish `"intruder"`, and the cure.
    #[must_use]
    pub fn intruder_advice(&self) -> String {
        format!(
            "\"intruder\" is not kept, and needs {} replicas without trusted_hardware: root on one machine can \
             read the key of a trusted core in software. Remove trusted_hardware and any [protocol] from the \
             description, and apply it. Or wish for \"bit-flips\" instead.",
            3 * self.faults + 1
        )
    }
}

pub(super) fn unkept(blueprint: &Blueprint) -> Option<String> {
    let mut wished = blueprint.wishes.survives.iter();
    wished.any(|hazard| blueprint.do_cores_fail(*hazard)).then(|| blueprint.intruder_advice())
}

pub(super) fn rejuvenation(blueprint: &Blueprint) -> Option<Choice> {
    let every = Kind::Duration.show(blueprint.wishes.rejuvenation_ms()?);
    let because = "against an intruder: the supervisor replaces the replicas in turn, with new keys and key shares, so \
                   an intruder cannot collect them over time";
    Some(choice("rejuvenation", format!("a replica every {every}"), because))
}

/// A warning if one vulnerability can open more than f replicas.
pub(super) fn monoculture(blueprint: &Blueprint) -> Option<String> {
    blueprint.wishes.rejuvenation_ms()?;
    let sites = Sites::new(&blueprint.places, &[]);
    let (spread, faults) = (sites.spread_of(blueprint), usize::from(blueprint.faults));
    let sharing = |site: &usize| sites.layout.sharing(Level::Platform, *site, &spread);
    let commonest = spread.iter().copied().max_by_key(sharing).filter(|site| sharing(site) > faults);
    let platform = commonest.map(|site| match &sites.places[site].traits.platform {
        Some(platform) => format!("{} replicas share the platform {platform}", sharing(&site)),
        None => format!("{} replicas may share a platform", sharing(&site)),
    });
    // Several builds that are too few have a warning of their own.
    let build = blueprint.builds().is_empty().then(|| "all run one build".to_owned());
    let alike = match (platform, build) {
        (Some(platform), Some(build)) => format!("{platform}, and {build}"),
        (Some(platform), None) => platform,
        (None, build) => build?.replace("all", "All replicas"),
    };
    Some(format!(
        "{alike}: one vulnerability can then open more than the {faults} that the service survives. Give places \
         different values of `platform`, and list several `programs` or `commands`."
    ))
}
