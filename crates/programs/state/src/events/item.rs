//! The entries of a stream that an export has. Leases and attempts have no meaning outside the service.

use smr_crypto::Digest;
use smr_wire::stream::{Record, SetAside};

use super::log::{ASIDE, CONSUMER, PREFIX, number_in};
use super::progress::Consumer;

/// An event, the position of a consumer, or an event that a consumer has set aside.
#[derive(Debug, Default)]
pub struct StreamItem {
    /// Of the event. For a position, that of the last acknowledged one.
    pub number: u64,
    /// `None` for a position.
    pub record: Option<Record>,
    /// `None` for an event in the stream itself.
    pub consumer: Option<String>,
    /// Why the event was set aside.
    pub reason: Option<String>,
}

impl StreamItem {
    /// `None` for all other entries.
    #[must_use]
    pub fn of(key: &[u8], value: &[u8]) -> Option<StreamItem> {
        let name = |rest: &[u8]| String::from_utf8(rest.split(|byte| *byte == 0).next()?.to_vec()).ok();
        Some(match key {
            [PREFIX, CONSUMER, rest @ ..] => {
                let number = borsh::from_slice::<Consumer>(value).ok()?.acknowledged;
                StreamItem { number, consumer: name(rest), ..StreamItem::default() }
            }
            [PREFIX, ASIDE, rest @ ..] => {
                let SetAside { cursor, record, reason } = borsh::from_slice(value).ok()?;
                let (record, reason) = (Some(record), Some(reason));
                StreamItem { number: cursor.number, record, consumer: name(rest), reason }
            }
            _ => {
                let number = number_in(key)?;
                let (_, record) = borsh::from_slice::<(Digest, Record)>(value).ok()?;
                StreamItem { number, record: Some(record), ..StreamItem::default() }
            }
        })
    }
}
