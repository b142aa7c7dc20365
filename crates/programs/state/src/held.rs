//! The locks behind a guard of several entries.

use std::sync::Arc;

use smr_scheduler::MutexGuard;

use crate::stripes::Stripes;
use crate::transaction::Transaction;
use crate::tree::Tree;
use crate::value::{Value, decode, write_back};

pub(super) enum Held<'a> {
    /// The locks of stripes, each with the index of its stripe, in ascending order.
    Stripes(Vec<(usize, MutexGuard<'a, Tree>)>),
    /// The transaction of an atomic command has locked the keys.
    Keys(Arc<Transaction>),
}

impl<'a> Held<'a> {
    /// Locks the entries of `keys`. No two such calls wait for each other in a cycle.
    pub(super) async fn lock(table: &'a Arc<Stripes>, keys: &[Vec<u8>]) -> Held<'a> {
        let Some(transaction) = table.transaction() else {
            return Held::Stripes(table.lock_each(keys).await);
        };
        transaction.lock(table, keys).await;
        Held::Keys(transaction)
    }

    /// The value of a locked key.
    pub(super) fn get<V: Value>(&self, table: &Arc<Stripes>, key: &[u8]) -> Option<V> {
        match self {
            Held::Stripes(trees) => trees[index(trees, table, key)].1.get(key).as_deref().map(decode),
            Held::Keys(transaction) => transaction.read(table, key).as_deref().map(decode),
        }
    }

    /// Sets or removes the value of a locked key.
    pub(super) fn set<V: Value>(&mut self, table: &Arc<Stripes>, key: &[u8], value: Option<&V>) {
        match self {
            Held::Stripes(trees) => {
                let index = index(trees, table, key);
                write_back(&table.name, &mut trees[index].1, key, value);
            }
            Held::Keys(transaction) => transaction.write(table, key, value),
        }
    }
}

fn index(trees: &[(usize, MutexGuard<'_, Tree>)], table: &Stripes, key: &[u8]) -> usize {
    trees.binary_search_by_key(&table.place_of(key), |(place, _)| *place).expect("the key is locked")
}
