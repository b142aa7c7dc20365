"""Connects the clock, `random` and `uuid` of the standard library to the agreed sources of the current run.

Outside a run, each function does what it did before. Monotonic clocks and cryptographic sources stay real.
Each wrapper gets the original function as `real`.
"""

import _random
import logging
import random
import sys
import tempfile
import time
import uuid
from datetime import UTC, date, datetime, tzinfo
from functools import cache, partial
from typing import Any

from ._agreed import Agreed, Using, current
from ._wrap import Function, wrap
lazy from ._wrap_native import wrap_native, wrap_native_methods

# The generator behind the functions of the module `random`.
_SHARED = vars(random)["_inst"]
_IS_SEEDED = "_smrcloud_is_seeded"
# From 1582-10-15 to 1970, in the ticks of a UUID, which have 100 ns.
_GREGORIAN_TICKS = 0x01B21DD213814000
_MULTICAST = 1 << 40


@cache
def install() -> None:
    """Raises unless the interpreter then passes a test, since the means are unofficial."""
    try:
        if sys.implementation.name != "cpython":
            raise RuntimeError("it is not CPython")
        earlier = _probes()
        _wrap_all()
        _verify(earlier)
        _verify(_probes())
    except Exception as error:
        raise RuntimeError(
            f"the clock and the random numbers of {sys.executable} cannot be agreed: {error}. Use CPython "
            "with ctypes, and replace none of these functions before the application is created"
        ) from error


def _wrap_all() -> None:
    clocks: dict[str, Function] = {
        "time": partial(_agreed_or_real, Agreed.read_clock_s),
        "time_ns": partial(_agreed_or_real, Agreed.read_clock_ns),
        "clock_gettime": partial(_clock_gettime, Agreed.read_clock_s),
        "clock_gettime_ns": partial(_clock_gettime, Agreed.read_clock_ns),
        "gmtime": _of_seconds,
        "localtime": _of_seconds,
        "ctime": _of_seconds,
        "asctime": partial(_of_fields, 0),
        "strftime": partial(_of_fields, 1),
        "sleep": _sleep,
    }
    for name, wrapper in clocks.items():
        wrap_native(time, name, wrapper)
    wrap_native_methods(
        {
            (datetime, "now"): partial(_agreed_or_real, _now),
            (datetime, "utcnow"): partial(_agreed_or_real, _utcnow),
            (date, "today"): partial(_agreed_or_real, _today),
            (_random.Random, "random"): _draw,
            (_random.Random, "getrandbits"): _draw,
            (_random.Random, "getstate"): _draw,
            (_random.Random, "seed"): _seed,
            (_random.Random, "setstate"): _seed,
        }
    )
    # The type stubs lack this attribute.
    random.Random.gauss_next = property(_gauss_next, _set_gauss_next)  # type: ignore[attr-defined]
    ids: dict[str, Function] = {"uuid1": _uuid1, "uuid4": _uuid4, "uuid6": _uuid6, "uuid7": _uuid7}
    for name, make in ids.items():
        wrap(uuid, name, partial(_agreed_or_real, make))
    # Replicas differ in what they have imported, what they log, and which temporary names are free.
    wrap(sys.modules["_frozen_importlib"], "_find_and_load", _locally)
    wrap(logging.Logger, "makeRecord", _locally)
    wrap(logging.Logger, "handle", _locally)
    wrap(vars(tempfile)["_RandomNameSequence"], "__next__", _locally)


def _probes() -> list[Function]:
    return [
        time.time,
        time.gmtime,
        datetime.now,
        date.today,
        random.random,
        random.Random().random,
        uuid.uuid4,
    ]


def _verify(probes: list[Function]) -> None:
    for probe in probes:
        results = []
        for agreed in (Agreed(10**9, b""), Agreed(10**9, b""), None):
            with Using(agreed):
                results.append(probe())
        if not results[0] == results[1] != results[2]:
            raise RuntimeError(f"{probe!r} ignores the agreed values")


def _agreed_or_real(make: Function, real: Function, /, *args: object, **kwargs: object) -> Any:
    agreed = current()
    return make(agreed, *args, **kwargs) if agreed else real(*args, **kwargs)


def _locally(real: Function, /, *args: object, **kwargs: object) -> Any:
    with Using(None):
        return real(*args, **kwargs)


def _clock_gettime(read: Function, real: Function, clock: int) -> Any:
    agreed = current()
    return read(agreed) if agreed and clock == time.CLOCK_REALTIME else real(clock)


def _of_seconds(real: Function, seconds: float | None = None) -> Any:
    return real(time.time() if seconds is None and current() else seconds)


def _of_fields(position: int, real: Function, *args: object) -> Any:
    return real(*args, time.localtime()) if len(args) == position and current() else real(*args)


def _sleep(real: Function, seconds: float) -> None:
    real(seconds)
    if agreed := current():
        agreed.advance(seconds)


def _now(agreed: Agreed, kind: type[datetime], tz: tzinfo | None = None) -> Any:
    # Like the original, this calls no method that a subclass overrides.
    return vars(datetime)["fromtimestamp"](kind, agreed.read_clock_s(), tz)


def _utcnow(agreed: Agreed, kind: type[datetime]) -> Any:
    return _now(agreed, kind, UTC).replace(tzinfo=None)


def _today(agreed: Agreed, kind: type[date]) -> date:
    return kind.fromtimestamp(agreed.read_clock_s())


def _source_of(generator: object) -> Agreed | None:
    """All generators without a seed share the run's stream, so it does not matter when one was made."""
    agreed = current()
    if agreed is None or generator is _SHARED:
        return agreed
    has_own = getattr(generator, _IS_SEEDED, False) or isinstance(generator, random.SystemRandom)
    return agreed if isinstance(generator, random.Random) and not has_own else None


def _draw(real: Function, generator: object, *args: object) -> Any:
    agreed = _source_of(generator)
    return real(agreed.generator() if agreed else generator, *args)


def _seed(real: Function, generator: object, seed: object = None) -> None:
    if generator is _SHARED and (agreed := current()):
        real(agreed.generator(), random.getrandbits(256) if seed is None else seed)
        return
    real(generator, seed)
    if isinstance(generator, random.Random):
        vars(generator)[_IS_SEEDED] = seed is not None


def _gauss_next(generator: random.Random) -> object:
    return _memory_of_gauss(generator).get("gauss_next")


def _set_gauss_next(generator: random.Random, value: float | None) -> None:
    _memory_of_gauss(generator)["gauss_next"] = value


def _memory_of_gauss(generator: random.Random) -> dict[str, Any]:
    """`gauss` keeps a second number for its next call, which must not reach another run."""
    agreed = _source_of(generator)
    if agreed is None:
        return vars(generator)
    return agreed.gauss if generator is _SHARED else {}


def _uuid1(agreed: Agreed, node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    drawn = agreed.draw_id(128)
    # The clock stands still, so each id of a run takes the next tick.
    ticks = _GREGORIAN_TICKS + agreed.read_clock_ns() // 100 + agreed.ids_drawn
    node = drawn % (1 << 48) | _MULTICAST if node is None else node
    sequence = (drawn >> 48 if clock_seq is None else clock_seq) & 0x3FFF
    times = (ticks & 0xFFFFFFFF, ticks >> 32 & 0xFFFF, ticks >> 48 & 0xFFF)
    return uuid.UUID(fields=(*times, sequence >> 8, sequence & 0xFF, node), version=1)


def _uuid4(agreed: Agreed) -> uuid.UUID:
    return uuid.UUID(int=agreed.draw_id(128), version=4)


def _uuid6(agreed: Agreed, node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    first = _uuid1(agreed, node, clock_seq)
    return uuid.UUID(
        int=first.time >> 12 << 80 | (first.time & 0xFFF) << 64 | first.int % (1 << 62), version=6
    )


def _uuid7(agreed: Agreed) -> uuid.UUID:
    """A counter of 18 bits follows the time, around the variant, so that the ids of a run ascend."""
    carry_ms, count = divmod(agreed.ids_drawn, 1 << 18)
    now_ms = agreed.read_clock_ns() // 1_000_000 + carry_ms
    return uuid.UUID(
        int=now_ms << 80 | count >> 6 << 64 | (count & 0x3F) << 56 | agreed.draw_id(56), version=7
    )
