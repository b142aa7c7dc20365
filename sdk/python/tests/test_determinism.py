"""Agreed clocks and random numbers, in two processes that must not differ."""

import itertools
import json
import os
import random
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from host import RULES, Host

from smrcloud._generated import application_pb2 as pb

RUNS = itertools.count()


@contextmanager
def replica(*arguments: str) -> Iterator[Host]:
    host = Host()
    variables = {"SMRCLOUD_HOST": host.address, "SMRCLOUD_RULES": RULES, "TZ": "UTC", "PYTHONHASHSEED": "7"}
    program = Path(__file__).with_name("ordinary.py")
    with subprocess.Popen([sys.executable, program, *arguments], env=os.environ | variables):
        try:
            host.receive()
            yield host
        finally:
            host.stop()


@pytest.fixture(scope="module")
def pair() -> Iterator[list[Host]]:
    with replica() as one, replica("atomic") as other:
        yield [one, other]


def run(host: Host, start: pb.Start, seed: int = 0) -> pb.Step:
    start.now_ms, start.seed = 86_400_123, start.seed or bytes([seed] * 32)
    step = host.step(pb.Turn(run=next(RUNS), start=start))
    assert not step.failure
    return step


def evaluate(host: Host, expression: str, seed: int = 0) -> str:
    return run(host, pb.Start(command=0, arguments=[expression]), seed).text


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("time.time(), time.time_ns()", "(86400.123, 86400123000000)"),
        ("time.clock_gettime(time.CLOCK_REALTIME)", "86400.123"),
        ("time.strftime('%F'), time.strftime('%F', time.gmtime(0))", "('1970-01-02', '1970-01-01')"),
        ("{time.ctime(), time.asctime()}", "{'Fri Jan  2 00:00:00 1970'}"),
        ("{time.gmtime()[:3], time.localtime(None)[:3]}", "{(1970, 1, 2)}"),
        ("datetime.now(tz=ctx.now.tzinfo) == ctx.now", "True"),
        ("{str(datetime.utcnow()), str(datetime.today())}", "{'1970-01-02 00:00:00.123000'}"),
        ("type(type('Own', (datetime,), {}).now()).__name__", "Own"),
        ("time.sleep(0.002) or time.time()", "86400.125"),
        ("len({time.time() for _ in range(10_000)})", "1"),
        ("any(time.time() > 86400.2 for _ in range(20_000))", "True"),
        ("min(on_thread(time.time), local()(time.time)()) > 10**9 > time.time()", "True"),
        ("random.Random(5).random()", str(random.Random(5).random())),
        ("random.seed(5) or random.random()", str(random.Random(5).random())),
        ("pickle.loads(pickle.dumps(time.time)) is time.time", "True"),
    ],
)
def test_a_handler_has_the_agreed_clock(pair: list[Host], expression: str, expected: str) -> None:
    assert [evaluate(host, expression) for host in pair] == [expected] * 2


@pytest.mark.parametrize(
    "expression",
    [
        "random.sample(range(99), 9), random.randbytes(3), random.gauss(0, 1)",
        "random.seed() or random.random()",
        "random.Random().random(), GENERATOR.randint(0, 10**9), GENERATOR.gauss(0, 1)",
        "{*'abcdefg', *Color, uuid4(), date.today()}",
        *(f"uuid.uuid{version}()" for version in (1, 4, 6, 7, 8)),
        "random.binomialvariate(10**9, 0.5), statistics.kde_random([1, 2], 1)()",
    ],
)
def test_chance_depends_only_on_the_seed(pair: list[Host], expression: str) -> None:
    [drawn] = {evaluate(host, expression) for host in pair * 2}
    assert drawn != evaluate(pair[0], expression, seed=1)


@pytest.mark.parametrize(
    ("other", "draw"),
    [
        ("log_and_import(), tempfile.TemporaryFile().close(), random.Random()", "Order()"),
        ("import_lazily()", "Order()"),
        ("random.random(), ctx.new_id()", "uuid4()"),
        ("uuid4(), ctx.new_id()", "random.random()"),
        ("Order()", "ctx.new_id()"),
    ],
)
def test_other_work_takes_nothing_from_a_stream(pair: list[Host], other: str, draw: str) -> None:
    assert evaluate(pair[0], f"[{other}, {draw}][-1]") == evaluate(pair[1], draw)


@pytest.mark.parametrize(
    "expression", ["secrets.token_hex()", "secrets.randbelow(10**30)", "time.monotonic()"]
)
def test_secrets_and_monotonic_clocks_stay_real(pair: list[Host], expression: str) -> None:
    assert evaluate(pair[0], expression) != evaluate(pair[0], expression)


def test_the_defaults_of_an_argument_are_agreed(pair: list[Host]) -> None:
    [order] = {run(host, pb.Start(command=1, typed_arguments='{"order":{}}')).result for host in pair}
    assert '"at":"1970-01-02T00:00:00.123000","day":"1970-01-02"' in order


def test_a_migration_gives_each_row_its_own_agreed_id(pair: list[Host]) -> None:
    batch = pb.Batch(entries=[pb.Entry(key=key, value=b"0") for key in (b"a", b"b")])
    one, other = (run(host, pb.Start(batch=batch)).converted for host in pair)
    times, ids = zip(*(json.loads(entry.value) for entry in one.entries), strict=True)
    assert (one, set(times), len(set(ids))) == (other, {86400.123}, 2)


@pytest.mark.parametrize("draw", ["ctx.new_id()", "uuid4()", "random.gauss(0, 1)"])
def test_a_row_seed_makes_a_row_independent_of_its_batch(pair: list[Host], draw: str) -> None:
    value = json.dumps(f"{draw}, time.sleep(0.001), max(time.time() for _ in range(6000))").encode()

    def convert(keys: str, *, seed: bytes, row_seed: bytes) -> list[bytes]:
        entries = [pb.Entry(key=key.encode(), value=value) for key in keys]
        start = pb.Start(seed=seed, batch=pb.Batch(migration=1, entries=entries, row_seed=row_seed))
        return [entry.value for entry in run(pair[0], start).converted.entries]

    a, b = convert("ab", seed=b"1", row_seed=b"row")
    assert a != b
    assert convert("bca", seed=b"2", row_seed=b"row")[::2] == [b, a]


def test_an_application_does_not_start_if_a_source_escapes() -> None:
    script = "import os, random, smrcloud; random.random = lambda: os.urandom(9); smrcloud.Application('a')"
    variables = os.environ | {"SMRCLOUD_HOST": "unix:unused"}
    ended = subprocess.run([sys.executable, "-c", script], env=variables, capture_output=True, text=True)
    assert (ended.returncode, "cannot be agreed" in ended.stderr) == (1, True)
