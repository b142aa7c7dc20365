import pytest

from life.model.facts import Entry, Event, Violation
from life.model.fatal_event import FatalEvent

EVENTS = {key: Event(number, key, Entry("deposit", key, 0)) for number, key in enumerate("abc", 1)}
MODEL = FatalEvent(list(EVENTS.values()), EVENTS["b"], attempts=2)


def events(keys: str) -> list[Event]:
    return [EVENTS[key] for key in keys]


@pytest.mark.parametrize(
    ("received", "aside"), [("abbbc", "b"), ("abc", "b"), ("abb", "b"), ("abbc", ""), ("abbc", "bc")]
)
def test_only_the_fatal_event_is_set_aside_after_its_attempts(received: str, aside: str) -> None:
    MODEL.verify_set_aside(events("aabbc"), ["b"])
    with pytest.raises(Violation):
        MODEL.verify_set_aside(events(received), list(aside))


@pytest.mark.parametrize(("received", "aside"), [("", ""), ("ab", ""), ("b", "b")])
def test_only_the_fatal_event_comes_again(received: str, aside: str) -> None:
    MODEL.verify_redelivered(events("b"), [])
    with pytest.raises(Violation):
        MODEL.verify_redelivered(events(received), list(aside))
