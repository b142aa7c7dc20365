//! The version of Docker's API that requests name. Requests without one are deprecated, and mean the latest
//! version of the engine, whose answers may have another form.
//!
//! Source: <https://docs.docker.com/reference/api/engine/>.

use std::fmt;

use bollard::{API_DEFAULT_VERSION, ClientVersion};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ApiVersion {
    major: usize,
    minor: usize,
}

impl ApiVersion {
    /// The first version with all that is used here, that of Docker 20.10.
    pub(crate) const MIN: ApiVersion = ApiVersion { major: 1, minor: 41 };

    /// The version that the types of `bollard` describe.
    const KNOWN: ApiVersion =
        ApiVersion { major: API_DEFAULT_VERSION.major_version, minor: API_DEFAULT_VERSION.minor_version };

    /// The version of an engine's range that is nearest to the known one. `None` if the engine is too old.
    pub(crate) fn negotiate(latest: &str, earliest: Option<&str>) -> Option<ApiVersion> {
        let latest = ApiVersion::parse(latest).filter(|latest| *latest >= ApiVersion::MIN)?;
        let earliest = earliest.and_then(ApiVersion::parse).unwrap_or(ApiVersion::MIN);
        Some(ApiVersion::KNOWN.max(earliest).min(latest))
    }

    fn parse(text: &str) -> Option<ApiVersion> {
        let (major, minor) = text.split_once('.')?;
        Some(ApiVersion { major: major.parse().ok()?, minor: minor.parse().ok()? })
    }
}

impl From<ApiVersion> for ClientVersion {
    fn from(version: ApiVersion) -> ClientVersion {
        ClientVersion { major_version: version.major, minor_version: version.minor }
    }
}

impl fmt::Display for ApiVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_known_version_is_named_if_the_engine_has_it_and_else_the_nearest() {
        let named = |latest, earliest| ApiVersion::negotiate(latest, earliest).map(|it| it.to_string());
        assert_eq!(named("1.41", Some("1.12")).unwrap(), "1.41");
        assert_eq!(named("1.100", Some("1.44")).unwrap(), ApiVersion::KNOWN.to_string());
        assert_eq!(named("2.0", Some("1.100")).unwrap(), "1.100");
        assert!(["1.40", "1.5", "", "1"].iter().all(|latest| named(latest, None).is_none()));
    }
}
