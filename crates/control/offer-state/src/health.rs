//! The health of a place, as the leader has judged it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PlaceHealth")]
pub enum Health {
    #[default]
    Healthy,
    /// It takes no new replicas, and keeps those that it has.
    Sick,
    /// It has been silent for the grace period, and gives up its replicas.
    Dead,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Condition {
    pub health: Health,
    /// Why it is not healthy.
    pub trouble: Option<String>,
    /// Whether it keeps its replicas, because too many places are silent together with it.
    pub is_held: bool,
}

impl Condition {
    pub(crate) fn is_default(&self) -> bool {
        *self == Condition::default()
    }
}
