//! The progress of consumers, as a stream stores it beside its events.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Timestamp;
use smr_wire::delivery::Failures;

#[derive(Clone, Copy, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Consumer {
    /// The number of its last acknowledged event.
    pub(super) acknowledged: u64,
    pub(super) epoch: u64,
    pub(super) worker: Option<u64>,
    pub(super) until: Timestamp,
    pub(super) aside: u32,
}

/// An unfinished delivery. One at or before the consumer's cursor is a redelivery.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Delivery {
    pub(super) failures: Failures,
    pub(super) is_announced: bool,
    pub(super) is_suspected: bool,
    pub(super) retry_at: Option<Timestamp>,
}

/// The worker of the last lease.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Holder {
    /// Later epochs are interruptions by an operator.
    pub(super) first_epoch: u64,
    /// A worker that has not renewed by then has seen no later event.
    pub(super) renews_by: Timestamp,
}
