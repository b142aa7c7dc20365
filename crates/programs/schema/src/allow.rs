//! The declaration `allow` of a verb or a stream: its check, and its forms in the catalog and in `help`.

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use smr_wire::web::Allow;

use crate::json::Json;

/// Refuses a declaration that would exclude all visitors by mistake.
pub(crate) fn check(allow: &Allow) -> Result<(), &'static str> {
    let is_odd = |role: &String| role.is_empty() || role.trim() != role || role.contains(char::is_control);
    match allow {
        Allow::Roles(roles) if roles.is_empty() => Err("`allow` needs at least one role"),
        Allow::Roles(roles) if roles.iter().any(is_odd) => {
            Err("a role of `allow` needs printable characters, without spaces around them")
        }
        _ => Ok(()),
    }
}

pub(crate) fn words(allow: &Allow) -> String {
    match allow {
        Allow::Anyone => "anyone".to_owned(),
        Allow::Roles(roles) => format!("roles {}", Vec::from_iter(roles.iter().cloned()).join(", ")),
        _ => "users".to_owned(),
    }
}

pub(crate) fn write(allow: &Allow) -> Json {
    match allow {
        Allow::Roles(roles) => Json::Array(roles.iter().cloned().map(Json::String).collect()),
        _ => Json::String(words(allow)),
    }
}

pub(crate) fn read<'de, D: Deserializer<'de>, T: From<Allow>>(deserializer: D) -> Result<T, D::Error> {
    Ok(T::from(match Value::deserialize(deserializer)? {
        word if word == "anyone" => Allow::Anyone,
        word if word == "users" => Allow::Users,
        roles => Allow::Roles(serde_json::from_value(roles).map_err(serde::de::Error::custom)?),
    }))
}
