//! When to propose, and how much. A lone entry is proposed at once. While enough slots are open, entries
//! gather. So batches grow and shrink with the load.

use smr_wire::Timestamp;

use crate::batch::Batch;
use crate::config::Config;
use crate::pool::Pool;

/// The batch to propose now, if it is time for one, given the proposer's clock, how many slots are open, and
/// how many are left until execution continues.
pub fn cut(
    pool: &mut Pool,
    (open_slots, slots_left): (u64, u64),
    clock: Timestamp,
    config: &Config,
) -> Option<Batch> {
    // Urgent entries open as many slots again, and no more, so that their authors cannot keep all batches
    // small.
    let open_max = if pool.is_urgent() { config.urgent_slots() } else { config.pipeline_slots };
    if open_slots >= open_max {
        // Execution may wait for them, and then no slot is settled before.
        let hurries = pool.is_in_hurry();
        let urgent = hurries.then(|| pool.take_system(clock, slots_left, config)).flatten()?;
        return Some(Batch::new(clock, urgent));
    }
    if !pool.has_unproposed() {
        return None;
    }
    Some(Batch::new(clock, pool.take(config.batch_limits())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{Entry, EntryBody, SystemEntry};
    use crate::pool::tests::entry;

    #[test]
    fn a_lone_entry_goes_at_once_and_others_gather_while_the_pipeline_is_full() {
        let config = Config { pipeline_slots: 2, ..Config::default() };
        let mut pool = Pool::new(&config, 1);
        assert_eq!(cut(&mut pool, (0, 9), Timestamp(1), &config), None);
        pool.add(entry(1, 1));
        assert_eq!(
            cut(&mut pool, (0, 9), Timestamp(1), &config),
            Some(Batch::new(Timestamp(1), vec![entry(1, 1)]))
        );
        pool.add(entry(1, 2));
        pool.add(entry(1, 3));
        assert_eq!(cut(&mut pool, (2, 9), Timestamp(2), &config), None);
        assert_eq!(cut(&mut pool, (1, 9), Timestamp(2), &config).map(|b| b.entries().len()), Some(2));
        pool.add(entry(1, 4));
        assert_eq!(cut(&mut pool, (2, 9), Timestamp(2), &config), None);
        let local = crate::pbft::tests::local(0);
        pool.add(Entry::new(EntryBody::System(SystemEntry::sign(&local, vec![1]))));
        let batch = cut(&mut pool, (2, 9), Timestamp(2), &config);
        assert_eq!(batch.map(|b| b.entries().len()), Some(2), "open slots may depend on the command");
        pool.add(Entry::new(EntryBody::System(SystemEntry::sign(&local, vec![2]))));
        assert_eq!(cut(&mut pool, (4, 9), Timestamp(2), &config), None, "but only on some");
    }
}
