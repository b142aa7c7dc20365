//! Lets the cache of pages follow its setting, and the memory that the replica can get. Replicas on one
//! machine thus leave each other room.

use std::time::Duration;

use smr_replica::Config;
use smr_state::cache;
use tokio::time::Instant;

use crate::store::paging::Share;

/// Time between two looks at the memory, each of which reads several files of the system.
const PERIOD: Duration = Duration::from_secs(5);

/// The setting at the last look, and its time.
#[derive(Default)]
pub(super) struct CacheLimit(Option<(u64, Instant)>);

impl CacheLimit {
    pub(super) fn tick(&mut self, config: &Config, now: Instant) {
        if self.0.is_none_or(|(setting, at)| setting != config.cache_bytes || now >= at + PERIOD) {
            self.0 = Some((config.cache_bytes, now));
            cache::current().inspect(|cache| cache.limit(Share::of_setting(config.cache_bytes).bytes()));
        }
    }
}
