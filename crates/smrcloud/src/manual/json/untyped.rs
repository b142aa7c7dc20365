//! Output that other crates write by hand, so that no type describes it. The tests compare it with these.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use smr_client::StreamEvent;
use smr_crypto::Digest;
use smr_recovery::inspect::Shown;
use smr_wire::stream::{Cursor, Record};
use smr_wire::{Slot, Timestamp};

#[derive(Serialize, Deserialize)]
struct Event {
    /// The events of a stream count from 1.
    number: u64,
    /// `watch --from` continues after it.
    cursor: String,
    /// An idempotency key for the effect of the event. It is the same at each delivery.
    key: String,
    /// The agreed time of the event.
    time_ms: u64,
    /// The event, as the program has appended it.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
    /// True in place of `value`, if the command gave the replicas different values.
    #[serde(skip_serializing_if = "Option::is_none")]
    gap: Option<bool>,
}

#[derive(Serialize, Deserialize)]
struct Data {
    /// The data, if it is JSON. Its numbers keep all their digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    json: Option<Value>,
    /// The data, if it is other text.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Any other bytes, in hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    hex: Option<String>,
    /// Beside `hex`: the texts and numbers that the bytes may encode.
    #[serde(skip_serializing_if = "Option::is_none")]
    guess: Option<Vec<Value>>,
    /// True in place of the data, if the replicas had different values.
    #[serde(skip_serializing_if = "Option::is_none")]
    differs: Option<bool>,
}

#[test]
fn the_event_of_a_stream_has_the_fields_that_the_page_names() {
    for value in [Some(b"1".to_vec()), None] {
        let cursor = Cursor { number: 1, slot: Slot(1), digest: Digest([0; 32]) };
        let event = StreamEvent { cursor, record: Record { slot: Slot(1), time: Timestamp(1), value } };
        let printed: Value = serde_json::from_str(&smr_gateway::event_json("orders", &event)).unwrap();
        assert_eq!(json!(Event::deserialize(&printed).unwrap()), printed);
    }
}

#[test]
fn inspected_data_has_the_fields_that_the_page_names() {
    let hex = Shown::Hex { hex: "01".to_owned(), guess: vec![json!(1)] };
    for shown in [Shown::Json("1".to_owned()), Shown::Text("a".to_owned()), hex, Shown::Differs] {
        let printed = json!(shown);
        assert_eq!(json!(Data::deserialize(&printed).unwrap()), printed);
    }
}
