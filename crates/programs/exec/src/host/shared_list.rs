//! A list whose successive versions share their unchanged parts. The end of each tentative slot has all
//! waiting commands, and a slot changes few of them.

use std::sync::Arc;

/// A changed part is copied, and each other one costs a reference.
const PART_ITEMS_MAX: usize = 128;

/// Items in order. Each has a number, which always stands for the same item.
#[derive(Clone, Debug)]
pub(super) struct SharedList<T>(Vec<Arc<Part<T>>>);

#[derive(Debug)]
struct Part<T> {
    numbers: Vec<u64>,
    items: Vec<T>,
}

impl<T> SharedList<T> {
    pub(super) fn new() -> SharedList<T> {
        SharedList(Vec::new())
    }

    /// The list of these `numbers`. It is cheap if items were only removed or appended.
    pub(super) fn updated(&self, numbers: &[u64], item: impl Fn(u64) -> T) -> SharedList<T> {
        let part = |numbers: &[u64]| {
            Arc::new(Part { numbers: numbers.to_vec(), items: numbers.iter().copied().map(&item).collect() })
        };
        // The numbers before `done` are in `parts`, and those before `found` were in this list.
        let (mut parts, mut done, mut found) = (Vec::new(), 0, 0);
        for (index, old) in self.0.iter().enumerate() {
            let (rest, len) = (&numbers[found..], old.numbers.len());
            // Short parts would multiply, so they take in their new neighbours.
            let grows = (found > done && found - done + len <= PART_ITEMS_MAX)
                || (index + 1 == self.0.len() && rest.len() > len);
            if !grows && rest.starts_with(&old.numbers) {
                parts.extend(numbers[done..found].chunks(PART_ITEMS_MAX).map(part).chain([Arc::clone(old)]));
                (done, found) = (found + len, found + len);
            } else {
                old.numbers
                    .iter()
                    .for_each(|number| found += usize::from(numbers.get(found) == Some(number)));
            }
        }
        parts.extend(numbers[done..].chunks(PART_ITEMS_MAX).map(part));
        SharedList(parts)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flat_map(|part| &part.items)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn an_update_copies_only_the_parts_around_its_changes() {
        let mut numbers: Vec<u64> = (0..2000).collect();
        let mut list = SharedList::new().updated(&numbers, |number| number);
        for step in 0..3000 {
            let moved = numbers.remove(step * 7919 % numbers.len());
            numbers.extend((step % 3 > 0).then_some(moved));
            let copied = Cell::new(0);
            list = list.updated(&numbers, |number| {
                copied.set(copied.get() + 1);
                number
            });
            assert!(list.iter().eq(&numbers));
            assert!(copied.get() <= 3 * PART_ITEMS_MAX && list.0.len() <= 40, "step {step}");
        }
    }
}
