//! The events of `examples/bookings.rs`, for callers of a gateway and for `watch`.

use smr_proto::v1::{Event, SubscribeRequest};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};

use super::*;
use crate::processes::deployed::peak_kib;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn subscribers_get_the_events_of_accepted_commands_and_continue_after_a_restart() {
    let deployed = Deployed::up_example(PBFT.on_disk(), "bookings");
    let (process, gateway) = start(&deployed);
    assert_eq!(gateway.ask(&[], "book 1 Ann").await, "ok");
    let mut live = gateway.subscribe("", "").await;
    assert_eq!(gateway.ask(&[], "book 1 Bob").await, "error: the seat is taken");
    assert_eq!(gateway.ask(&[], "book 2 Cy\n\ndata: {}").await, "ok");
    let second = live.next().await;
    assert_eq!((&second["number"], &second["value"]), (&json!(2), &json!([2, "Cy\n\ndata: {}"])));

    let request = SubscribeRequest { stream: "booked".into(), from: "oldest".into() };
    let mut response = gateway.open("smrcloud.v1.Streams/Subscribe", &[], Full::new(frame(&request))).await;
    let bytes = response.frame().await.unwrap().unwrap().into_data().unwrap();
    let first = Event::decode(&bytes[5..][..usize::from(bytes[4])]).unwrap();
    assert_eq!((first.number, first.value_json()), (1, r#"[1,"Ann"]"#));

    let foreign = first.cursor.replacen('1', "2", 1);
    for (path, refusal) in [
        ("taken", "404 no_stream"),
        ("booked?from=1", "400 invalid"),
        (&format!("booked?from={foreign}"), "410 diverged"),
    ] {
        assert_eq!(brief(gateway.get(&format!("/v1/streams/{path}")).await), refusal);
    }

    drop(process);
    assert!(deployed.run(&["down", "kv"]).status.success());
    deployed.up_again();
    let (_process, gateway) = start(&deployed);
    assert_eq!(gateway.subscribe("?from=oldest", &first.cursor).await.next().await, second);
    let watched = deployed.run(&["watch", "kv", "booked", "--from", &first.cursor, "--count", "1", "--json"]);
    assert_eq!(serde_json::from_slice::<Value>(&watched.stdout).unwrap(), second);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "appends 200 MB; .ci/full runs it"]
async fn extended_a_subscriber_that_stops_reading_takes_bounded_memory_and_delays_no_other() {
    let deployed = Deployed::up_example(PAXOS, "bookings");
    let (process, gateway) = start(&deployed);
    let subscribe = || gateway.subscribe("", "");
    let (_stalled, mut late, mut reading) = (subscribe().await, subscribe().await, subscribe().await);
    let name = "x".repeat(100_000);
    let mut peak_kib_after = async |seats: std::ops::RangeInclusive<u64>| {
        for seat in seats {
            assert_eq!(gateway.ask(&[], &format!("book {seat} {name}")).await, "ok");
            assert_eq!(reading.next().await["number"], seat);
        }
        peak_kib(process.0.id())
    };
    let (tenth, mut last) = (peak_kib_after(1..=200).await, Value::Null);
    let end = loop {
        match late.next().await {
            event if event["code"].is_null() => last = event,
            end => break end,
        }
    };
    assert_eq!((&end["code"], &end["cursor"]), (&json!("slow"), &last["cursor"]));

    let all = peak_kib_after(201..=2000).await;
    println!("the gateway had {tenth} KiB after 20 MB, and {all} KiB after 200 MB");
    assert!(all < tenth + (32 << 10));
    let path = format!("/v1/streams/booked?from={}", end["cursor"].as_str().unwrap());
    assert_eq!(brief(gateway.get(&path).await), "410 trimmed");
}

struct Events(Lines<BufReader<TcpStream>>);

impl Gateway {
    /// Returns when the subscription is open. HTTP/1.0 has no chunks.
    async fn subscribe(self, query: &str, last_event_id: &str) -> Events {
        let head =
            format!("GET /v1/streams/booked{query} HTTP/1.0\r\nLast-Event-ID: {last_event_id}\r\n\r\n");
        let mut events = Events(BufReader::new(self.begin(&head, 0).await).lines());
        events.next().await;
        events
    }
}

impl Events {
    async fn next(&mut self) -> Value {
        loop {
            let line = tokio::time::timeout(DEADLINE, self.0.next_line()).await.expect("a line in time");
            if let Some(data) = line.expect("text").expect("a further line").strip_prefix("data: ") {
                return data.parse().expect("JSON");
            }
        }
    }
}
