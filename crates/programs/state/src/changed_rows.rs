//! Finds the rows that differ between two copies of a container. It reads no page that they share.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::batch::up_to_a_batch;
use crate::index_definition::is_index;
use crate::page::Page;
use crate::row::Row;
use crate::stored::Stored;
use crate::tree::Tree;

/// The row of one key in each copy. At least one has it.
type ChangedRow = [Option<Row>; 2];

/// The name of a container, and some of its encoded keys and values.
#[doc(hidden)]
pub type WrittenBatch<'a> = (&'a str, Vec<(Vec<u8>, Vec<u8>)>);

/// Each copy has a tree for each stripe, or none.
pub(super) fn changed_rows(copies: [&[Tree]; 2]) -> impl Iterator<Item = ChangedRow> {
    let stripes = 0..copies[0].len().max(copies[1].len());
    stripes.flat_map(move |stripe| in_stripe(copies.map(|trees| trees.get(stripe))))
}

#[doc(hidden)]
impl Stored {
    /// The encoded entries that `before` lacks or has with another value, in batches of one container each.
    pub fn written_since<'a>(&'a self, before: &'a Stored) -> impl Iterator<Item = WrittenBatch<'a>> {
        self.tables.iter().filter(|(name, _)| !is_index(name)).flat_map(|(name, trees)| {
            let changed = changed_rows([before.trees(name), trees]);
            let mut written = changed.filter_map(|[_, row]| row);
            let batches = std::iter::repeat_with(move || up_to_a_batch(&mut written));
            batches.take_while(|batch| !batch.is_empty()).map(|batch| (&**name, batch))
        })
    }
}

fn in_stripe([old, new]: [Option<&Tree>; 2]) -> impl Iterator<Item = ChangedRow> {
    let rows_of = |tree, other| unshared(tree, other).flat_map(|page| Row::all(page.peek())).peekable();
    let (mut old, mut new) = (rows_of(old, new), rows_of(new, old));
    let rows = std::iter::from_fn(move || {
        let order = old.peek().zip(new.peek()).map_or(Ordering::Equal, |(old, new)| old.key().cmp(new.key()));
        let (old, new) = (old.next_if(|_| order.is_le()), new.next_if(|_| order.is_ge()));
        (old.is_some() || new.is_some()).then_some([old, new])
    });
    rows.filter(|[old, new]| old.as_ref().map(Row::value) != new.as_ref().map(Row::value))
}

/// The pages of `tree` that `other` does not have.
pub(super) fn unshared<'a>(
    tree: Option<&'a Tree>,
    other: Option<&'a Tree>,
) -> impl Iterator<Item = Arc<Page>> + use<'a> {
    let blocks = tree.into_iter().flat_map(Tree::shared_blocks);
    let blocks = blocks.filter(move |block| other.is_none_or(|other| !other.has_block(block)));
    blocks.flat_map(|block| block.each_page()).filter(move |page| other.is_none_or(|it| !it.has_page(page)))
}
