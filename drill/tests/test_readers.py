import pytest

from life.model.facts import Entry, Event, Violation
from life.model.readers import Consumer, Subscriber, verify_stream

ONE, TWO, LOST = (
    Event(number, name, Entry("deposit", name, 0)) for number, name in [(1, "a"), (2, "b"), (2, "c")]
)
STREAM = [ONE, TWO]


def lacks_after(reader: Subscriber | Consumer, *events: Event) -> str | None:
    for event in events:
        reader.receive(event)
    return reader.lacks(STREAM)


@pytest.mark.parametrize("stream", [[ONE], [ONE, LOST], [ONE, TWO._replace(number=3)]])
def test_the_stream_equals_the_journal(stream: list[Event]) -> None:
    verify_stream(STREAM, [ONE.entry, TWO.entry])
    with pytest.raises(Violation):
        verify_stream(stream, [ONE.entry, TWO.entry])


@pytest.mark.parametrize("reader", [Subscriber(), Consumer()])
def test_a_reader_is_behind_until_it_has_all_events(reader: Subscriber | Consumer) -> None:
    assert lacks_after(reader, ONE)
    assert not lacks_after(reader, TWO, LOST._replace(number=3))


@pytest.mark.parametrize("events", [[TWO], [ONE, ONE], [ONE, LOST]])
def test_a_subscriber_gets_each_event_once(events: list[Event]) -> None:
    with pytest.raises(Violation):
        lacks_after(Subscriber(), *events)


def test_a_subscriber_diverges_once_after_a_restore() -> None:
    subscriber = Subscriber()
    subscriber.restore()
    assert lacks_after(subscriber, ONE, LOST)
    subscriber.diverge()
    assert not lacks_after(subscriber, ONE, TWO)
    with pytest.raises(Violation, match="no restore"):
        subscriber.diverge()


def test_a_consumer_may_get_an_event_again() -> None:
    assert not lacks_after(Consumer(), ONE, TWO, ONE, TWO)


@pytest.mark.parametrize(
    ("events", "reason"),
    [
        ([TWO, ONE], "event 2 before event 1"),
        ([ONE, TWO._replace(key=ONE.key)], "one key"),
        ([ONE, ONE._replace(key="other"), TWO], "the stream lacks"),
        ([ONE, LOST, TWO], "the stream lacks"),
    ],
)
def test_a_wrong_delivery_is_a_violation(events: list[Event], reason: str) -> None:
    with pytest.raises(Violation, match=reason):
        lacks_after(Consumer(), *events)


def test_a_consumer_needs_the_events_that_replace_lost_ones() -> None:
    consumer = Consumer()
    consumer.restore()
    assert lacks_after(consumer, ONE, LOST)
    assert not lacks_after(consumer, TWO)
