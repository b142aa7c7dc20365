//! Decides which files of a chain are abandoned. The caller supplies their live chunks again.
//!
//! Files are abandoned until the remaining ones are within [`dead_bytes_max`], and are not too many. An
//! urgent checkpoint abandons only those that exceed [`URGENT_SLACK`] times that limit.

use crate::config::CHUNK_FILES_ADDED_MAX;

/// Up to this size, a state may have as many dead bytes as live ones. Their space costs less than the writes
/// that would reclaim it.
const SMALL_STATE_BYTES: u64 = 128 << 20;

/// The factor by which urgent checkpoints may exceed [`dead_bytes_max`].
pub(super) const URGENT_SLACK: u64 = 2;

/// The bytes of a file, and those of its chunks and lists that the state needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Use {
    pub(super) bytes: u64,
    pub(super) live: u64,
}

/// Bytes at which a new file ends, if `written` of a `state` of so many bytes are written. This keeps the
/// number of new files within its limit. Also, files of this size with half of their bytes dead are at most
/// half as many as may stay.
pub(super) fn file_bytes(state: u64, written: u64, files_max: usize) -> u64 {
    written.div_ceil(CHUNK_FILES_ADDED_MAX as u64).max((4 * state).div_ceil(stay_max(files_max) as u64))
}

/// Limit for the dead bytes of a chain whose state has `state` bytes. A higher limit takes more of the disk.
/// With a lower one, more live chunks are written again for each change.
fn dead_bytes_max(state: u64) -> u64 {
    state.min(SMALL_STATE_BYTES).max(state / 5)
}

/// Decides which files are abandoned, when `added` bytes are written in any case.
pub(super) fn left_behind(files: &[Use], added: u64, files_max: usize, slack: u64) -> Vec<bool> {
    let mut left: Vec<bool> = files.iter().map(|file| file.live == 0).collect();
    let state = added + files.iter().map(|file| file.live).sum::<u64>();
    let mut bytes = state + files.iter().map(|file| file.bytes - file.live).sum::<u64>();
    bytes -= files.iter().filter(|file| file.live == 0).map(|file| file.bytes).sum::<u64>();
    let mut staying: Vec<usize> = (0..files.len()).filter(|file| !left[*file]).collect();
    // Files with the largest dead share go first, since they free most bytes per byte rewritten.
    staying.sort_by_key(|file| std::cmp::Reverse((files[*file].bytes << 16) / files[*file].live));
    let frees = |file: usize| files[file].bytes - files[file].live;
    let going = staying.iter().take_while(|file| {
        let too_many = bytes > state + slack * dead_bytes_max(state);
        bytes -= if too_many { frees(**file) } else { 0 };
        too_many
    });
    let going = going.count();
    staying.drain(..going).for_each(|file| left[file] = true);
    // Several of the smallest at once. If they went one by one, each checkpoint
    // would rewrite the same chunks.
    let stay_max = stay_max(files_max);
    if staying.len() > stay_max {
        staying.sort_by_key(|file| files[*file].live);
        let going = staying.len() - stay_max / 4 * 3;
        staying.drain(..going).for_each(|file| left[file] = true);
    }
    left
}

/// Number of old files that may stay, since new ones are added.
fn stay_max(files_max: usize) -> usize {
    files_max - CHUNK_FILES_ADDED_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES_MAX: usize = CHUNK_FILES_ADDED_MAX + 4;

    fn files<const N: usize>(of: [(u64, u64); N]) -> Vec<Use> {
        of.iter().map(|(bytes, live)| Use { bytes: *bytes, live: *live }).collect()
    }

    #[test]
    fn files_stay_while_at_most_half_of_all_is_dead() {
        let half_dead = files([(1000, 500), (400, 200)]);
        assert_eq!(left_behind(&half_dead, 0, FILES_MAX, 1), [false, false]);
        let one_more = files([(1000, 500), (400, 199)]);
        assert_eq!(left_behind(&one_more, 0, FILES_MAX, 1), [false, true]);
        assert_eq!(left_behind(&one_more, 10, FILES_MAX, 1), [false, false], "what is added lives");
    }

    #[test]
    fn the_dead_bytes_of_a_large_state_are_at_most_a_fifth_of_it() {
        let with_dead = |bytes: u64| files([(4 << 30, 4 << 30), ((1 << 30) + bytes, 1 << 30)]);
        assert_eq!(left_behind(&with_dead(1 << 30), 0, FILES_MAX, 1), [false, false]);
        assert_eq!(left_behind(&with_dead((1 << 30) + 1), 0, FILES_MAX, 1), [false, true]);
    }

    #[test]
    fn those_go_first_of_which_least_lives() {
        let of = files([(1000, 900), (1000, 100), (1000, 0), (1000, 200)]);
        assert_eq!(left_behind(&of, 0, FILES_MAX, 1), [false, true, true, false]);
    }

    #[test]
    fn of_too_many_the_smallest_become_one() {
        let four = files([(10, 10), (900, 900), (30, 30), (20, 20)]);
        assert_eq!(left_behind(&four, 5, FILES_MAX, 1), [false; 4]);
        let five = files([(10, 10), (900, 900), (30, 30), (20, 20), (40, 40)]);
        assert_eq!(left_behind(&five, 5, FILES_MAX, 1), [true, false, false, true, false]);
    }
}
