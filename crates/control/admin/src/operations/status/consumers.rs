//! The table of consumers, for `status` and `consumers`.

use smr_text::layout::{fitted, table};
use smr_text::time::utc;
use smr_text::untrusted::one_line;
use smr_wire::Timestamp;
use smr_wire::delivery::DeliveryStatus;
use smr_wire::stream::ConsumerStatus;

/// `deliveries` gives those of a stream.
pub fn render<'a>(consumers: &[ConsumerStatus], deliveries: impl Fn(&str) -> &'a [DeliveryStatus]) -> String {
    let row = |it: &ConsumerStatus| {
        let lost = if it.behind > 0 { "events were trimmed" } else { "" };
        let since = it.waiting_since_ms.map_or_else(|| lost.to_owned(), |ms| utc(Timestamp(ms)));
        let name = format!("{}/{}", it.stream, it.consumer);
        [name, it.acknowledged.to_string(), it.behind.to_string(), it.aside.to_string(), since]
    };
    let head = ["consumer", "acknowledged", "behind", "aside", "waiting since (UTC)"];
    let mut lines = vec![table(head, consumers.iter().map(row))];
    for it in consumers {
        let delivery = deliveries(&it.stream).iter().filter(|delivery| delivery.consumer == it.consumer);
        let remarks = delivery.flat_map(|delivery| remarks(it, delivery));
        lines.extend(remarks.map(|remark| fitted(&format!("{}/{}: {remark}", it.stream, it.consumer))));
    }
    lines.join("\n")
}

fn remarks(consumer: &ConsumerStatus, delivery: &DeliveryStatus) -> Vec<String> {
    let DeliveryStatus { number, failures, reason, retry_at_ms, redeliveries, .. } = delivery;
    let mut remarks = Vec::new();
    if *failures > 0 {
        let next = retry_at_ms.map(|ms| format!(" The next one is due at {} UTC.", utc(Timestamp(ms))));
        remarks.push(format!(
            "attempt {failures} at event {number} failed: {}.{} `smrcloud consumers --skip` sets the event aside.",
            one_line(reason),
            next.unwrap_or_default()
        ));
    }
    if *redeliveries > 0 {
        remarks.push(format!("events that wait for their redelivery: {redeliveries}"));
    }
    if u64::from(consumer.aside) > *redeliveries {
        let advice = "`smrcloud consumers --aside` lists them, and `--redeliver` delivers them again.";
        remarks.push(format!("events are set aside. {advice}"));
    }
    remarks
}
