"""Writers, a reader, a subscriber and a consumer. They work throughout, and report to the model."""

import itertools
import json
import logging
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from functools import partial
from random import Random
from typing import Any

from smrcloud import Refusal
from smrcloud import client as sdk

from .model.facts import Audit, Entry, Event, Receipt, Version, Violation, Write, require
from .model.history import History
from .model.service import Model

# For each condition that the drill waits for. Only a failing run waits so long.
_DEADLINE_S = 180
_POLL_S = 0.1
# Short, so that an outage makes writers repeat their calls at the other gateway.
_ATTEMPT = timedelta(seconds=5)
_WRITE_EVERY_S = 0.25
_READ_EVERY_S = 0.3
_ACCOUNTS = "abcde"
# In turn, so that each step meets timers that fire in it and timers that outlast it.
_DELAYS_MS = (600_000, 0, 300, 0, 3000, 0, 20_000, 0)
_STREAM = "entries"
_LOG = logging.getLogger(__name__)


class Clients:
    def __init__(self, model: Model, urls: Sequence[str], teller: sdk.Client, seed: int) -> None:
        # Guards the model's history and readers, and the fields below.
        self.lock = threading.RLock()
        self.urls = urls
        self._model = model
        # A subscription outlasts each outage. The drill has its own deadlines.
        self._gateways = [sdk.Client(url, deadline=timedelta(days=1)) for url in urls]
        # The gateways of each writer. Idempotency keys belong to one client or user.
        self._writers = [*(self._gateways for _ in urls), [teller]]
        self._failure: Exception | None = None
        self._pause_s = 0.0
        self._resumed_s = 0.0
        # For each writer, the time at which its last acknowledged write began.
        self._served_s = [0.0] * len(self._writers)
        self._repeated: set[str] = set()
        # Each writer holds its own while it has an open write.
        self._writing = [threading.Lock() for _ in self._writers]
        for writer in range(len(self._writers)):
            self.start(partial(self._write, writer, Random(f"{seed}/writer {writer}")))
        self.start(self._read_tails)
        self.start(self._subscribe)
        self.start(self._consume)

    def start(self, work: Callable[[], object]) -> None:
        """Runs `work` on a thread of its own. `wait` raises its failure."""
        threading.Thread(target=self._guard, args=(work,), daemon=True).start()

    def wait(self, problem: Callable[[], str | None]) -> None:
        """Waits until there is no problem. One that lasts is a violation."""
        began_s = time.monotonic()
        while (found := problem()) and not self._failure:
            waited_s = time.monotonic() - began_s
            require(waited_s < _DEADLINE_S, f"after {_DEADLINE_S} s, {found}")
            time.sleep(max(_POLL_S, min(waited_s / 20, 2)))
        if self._failure:
            raise self._failure

    def wait_until_served(self) -> None:
        """Waits until each writer has the reply to a new write."""
        now_s = time.monotonic()
        self.wait(lambda: None if min(self._served_s) > now_s else "a writer has no reply")

    def take_pause_s(self) -> float:
        """The longest time from the first attempt of a write to its reply, since the last call."""
        with self.lock:
            pause_s, self._pause_s = self._pause_s, 0.0
        return pause_s

    def is_served(self, within: timedelta) -> bool:
        """Tries one read."""
        return self._call(self._gateways[0], ["audit"], deadline=within) is not None

    def repeat_writes(self, random: Random) -> None:
        """Repeats the oldest, the newest and a random write."""
        with self.lock:
            history = self._model.history
            writes = [history.writes[name] for name in history.receipts if name not in self._repeated]
        for write in {writes[0], random.choice(writes), writes[-1]}:
            self._repeat(write)

    def repeat_lost_writes(self, before: History) -> None:
        """Repeats the last acknowledged writes that a restore has lost. Each has to run again, once."""
        with self.lock:
            lost = [name for name in before.receipts if name not in self._model.history.writes]
        for name in lost[-len(self._writers) :]:
            self._repeat(before.writes[name])

    @contextmanager
    def losing_idempotency_keys(self) -> Iterator[None]:
        """No write is open meanwhile, and none that the service keeps is repeated afterwards."""
        with self._holding_writers(self._writing):
            yield
            self.repeat_no_earlier_write()

    @contextmanager
    def without_writes(self) -> Iterator[None]:
        """The wait of the writers counts as no pause."""
        with self._holding_writers(self._writing):
            yield
            self._resumed_s = time.monotonic()

    @contextmanager
    def without_teller(self) -> Iterator[None]:
        """Only the writer behind the public gateway waits."""
        with self._holding_writers(self._writing[-1:]):
            yield

    def repeat_no_earlier_write(self) -> None:
        with self.lock:
            self._repeated.update(self._model.history.writes)

    def replace_teller(self, teller: sdk.Client) -> None:
        """No write may be open."""
        self._writers[-1] = [teller]

    def call_once(self, *words: str) -> Any:
        """Repeats a call under one idempotency key until it has a reply."""
        return self._insist(f"`{words[0]}`", partial(self._call, self._gateways[0], words, str(uuid.uuid4())))

    def drain(self, stream: str, handle: Callable[[Any], None], stop: threading.Event) -> None:
        """Starts a worker, which passes the value of each event to `handle`."""
        self.start(lambda: self._gateways[0].consume(stream, "drill", lambda it: handle(it.value), stop=stop))

    def read(self, *words: str) -> Any:
        return self._insist(f"`{words[0]}`", partial(self._call, self._gateways[0], words))

    def read_stream(self, count: int) -> list[Event]:
        """The first events, as a new subscriber gets them."""
        found: list[Event] = []

        def read() -> None:
            with self._gateways[-1].subscribe(_STREAM, start="oldest") as events:
                found.extend(map(_event, itertools.islice(events, count)))

        self.start(read)
        self.wait(lambda: None if len(found) == count else f"the stream has {len(found)} of {count} events")
        return found

    @contextmanager
    def _holding_writers(self, locks: Sequence[threading.Lock]) -> Iterator[None]:
        with ExitStack() as held:
            for writing in locks:
                require(writing.acquire(timeout=_DEADLINE_S), "a writer has no reply")
                held.callback(writing.release)
            yield

    def _write(self, writer: int, random: Random) -> None:
        for number, delay_ms in enumerate(itertools.cycle(_DELAYS_MS)):
            write = Write(f"w{writer}-{number}", random.choice(_ACCOUNTS), random.randint(1, 999), delay_ms)
            began_s = time.monotonic()
            with self._writing[writer]:
                gateways = itertools.islice(itertools.cycle(self._writers[writer]), writer, None)
                while not self._deposit(next(gateways), write):
                    time.sleep(_POLL_S)
            took_s = time.monotonic() - max(began_s, self._resumed_s)
            with self.lock:
                self._pause_s, self._served_s[writer] = max(self._pause_s, took_s), began_s
            # The consumer needs a command for each event, and must keep up also on a slow machine.
            time.sleep(min(_WRITE_EVERY_S + 3 * took_s, 1))

    def _read_tails(self) -> None:
        for gateway in itertools.cycle(self._gateways):
            with self.lock:
                history, seen = self._model.history, self._model.history.seen
            tail = self._call(gateway, ["tail"])
            with self.lock:
                if tail and history is self._model.history:
                    history.read(counted=tail[0], stored=tail[1], seen_before=seen)
            time.sleep(_READ_EVERY_S)

    def _subscribe(self) -> None:
        while True:
            try:
                with self._gateways[0].subscribe(_STREAM, start="oldest") as events:
                    for event in events:
                        with self.lock:
                            self._model.subscriber.receive(_event(event))
            except sdk.StreamError as error:
                if error.code != "diverged":
                    raise
                _LOG.info("subscriber: %s", error)
                with self.lock:
                    self._model.subscriber.diverge()

    def _consume(self) -> None:
        def handle(event: sdk.Event[Any]) -> None:
            # The SDK would only log an exception.
            with self.lock:
                self._guard(lambda: self._model.consumer.receive(_event(event)))

        self._gateways[-1].consume(_STREAM, "drill", handle)

    def _repeat(self, write: Write) -> None:
        self._repeated.add(write.name)
        writer, _ = write.name.removeprefix("w").split("-")
        for gateway in self._writers[int(writer)]:
            self._insist(f"the repeat of write {write.name}", partial(self._deposit, gateway, write))

    def _deposit(self, gateway: sdk.Client, write: Write) -> Receipt | None:
        with self.lock:
            attempt = self._model.history.send(write)
        reply = self._call(gateway, ["deposit", *map(str, write)], key=write.name)
        if reply is None:
            return None
        receipt = Receipt(**reply)
        _LOG.info("%s: %s", write, receipt)
        with self.lock:
            self._model.history.acknowledge(attempt, receipt)
        return receipt

    def _insist[T](self, what: str, attempt: Callable[[], T | None]) -> T:
        reply: T | None = None

        def problem() -> str | None:
            nonlocal reply
            reply = attempt()
            return f"{what} has no reply" if reply is None else None

        self.wait(problem)
        assert reply is not None, "the wait has ended"
        return reply

    def _call(
        self,
        gateway: sdk.Client,
        words: Sequence[str],
        key: str | None = None,
        deadline: timedelta = _ATTEMPT,
    ) -> Any:
        """Returns None if the call may be repeated."""
        try:
            if gateway not in self._gateways:
                named = dict(zip(Write._fields, words[1:], strict=True))
                return json.loads(gateway.command(words[0], named, deadline=deadline, idempotency_key=key))
            return json.loads(gateway.call(*words, deadline=deadline, idempotency_key=key))
        except (sdk.NotRun, sdk.Unknown) as error:
            _LOG.info("%s: %s: %s", " ".join(words), error.code, error)
            return None
        except (sdk.CallError, Refusal) as error:
            raise Violation(f"`{' '.join(words)}` failed: {error!r}") from error

    def _guard(self, work: Callable[[], object]) -> None:
        try:
            work()
        except sdk.StreamError as error:
            self._failure = self._failure or Violation(f"a reader of the stream failed: {error!r}")
        except Exception as error:
            self._failure = self._failure or error


def read_audit(read: Callable[..., Any]) -> Audit:
    state = read("audit")
    journal: list[Entry] = []
    while len(journal) < state["length"]:
        page = read("page", str(len(journal) + 1), str(state["length"]))
        require(page, f"the journal has {len(journal)} of {state['length']} entries")
        journal += map(Entry._make, page)
    return Audit(Version(*state["version"]), journal, state["balances"], state["timers"], state["now_ms"])


def _event(event: sdk.Event[Any] | sdk.Gap) -> Event:
    if event.gap:
        raise Violation(f"event {event.number} is a gap")
    return Event(event.number, event.key, Entry(*event.value))
