"""The follower of sdk/conformance/README.md."""

import io
import logging
import sys
import threading
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from itertools import islice
from queue import SimpleQueue
from typing import Any

from smrcloud._codec import write_exactly
from smrcloud.client import Client, Event, Gap, SetAside, StreamError

verdicts: SimpleQueue[list[str]] = SimpleQueue()


def show(event: Event[Any] | Gap) -> None:
    value = "gap" if event.gap else write_exactly(event.value)
    print(event.number, event.cursor, event.key, event.time_ms, value, flush=True)


def subscribe(url: str, deadline_ms: str, start: str, count: str, token: str | None = None) -> None:
    client = Client(url, deadline=timedelta(milliseconds=int(deadline_ms)), token=token)
    with client.subscribe("events") if start == "-" else client.subscribe("events", start=start) as events:
        for event in islice(events, int(count)):
            show(event)


def handle(event: Event[Any]) -> None:
    show(event)
    match verdicts.get():
        case ["fail"]:
            raise RuntimeError("on purpose")
        case ["aside", reason]:
            raise SetAside(reason)


def report(work: Callable[[], None]) -> None:
    try:
        work()
        print("end", flush=True)
    except StreamError as error:
        print("failed", error.code, flush=True)


def main() -> None:
    assert isinstance(sys.stdout, io.TextIOWrapper)
    sys.stdout.reconfigure(encoding="utf-8")
    logging.disable()
    stop = threading.Event()
    for line in sys.stdin:
        match line.split():
            case ["subscribe", *arguments]:
                report(partial(subscribe, *arguments))
            case ["consume", url, attempts]:
                stop, most = threading.Event(), int(attempts) or None
                work = partial(Client(url).consume, "events", "mail", handle, attempts=most, stop=stop)
                threading.Thread(target=report, args=(work,)).start()
            case ["stop"]:
                stop.set()
            case verdict:
                verdicts.put(verdict)


if __name__ == "__main__":
    main()
