import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from pathlib import Path

import pytest

from smrcloud import Refusal
from smrcloud.testing import Anomaly, Differences, Fault, Outcome, ReleaseRefused, Service

ROOT = Path(__file__).parents[3]


@pytest.fixture
def stub() -> Iterator[Service]:
    with Service(sys.executable, ROOT / "sdk/python/tools/stub.py") as stub:
        yield stub


def test_a_queued_patient_gets_a_cancelled_slot_after_a_restore() -> None:
    with Service(sys.executable, ROOT / "examples/clinic/python/clinic.py") as clinic:
        assert clinic.call("book", "mon 9", "Ann") == "error: no such slot"
        assert clinic.call("create", "mon 9", "Grey") == "ok"
        assert clinic.call("create", "mon 9", "Grey") == "error: there is such a slot already"
        assert clinic.call("list") == "mon 9 Grey free\n"
        assert clinic.call("book", "mon 9", "Ann") == "ok"
        assert clinic.call("book", "mon 9", "Zoë") == "taken"
        assert clinic.call("queue", "mon 9", "Zoë") is None
        clinic.restore()
        assert clinic.call("cancel", "mon 9", "Zoë") == "error: not booked by this patient"
        assert clinic.call("cancel", "mon 9", "Ann") == "ok"
        assert clinic.woken() == [Outcome("booked with Grey")]
        assert clinic.call("list") == "mon 9 Grey Zoë\n"


def test_a_test_chooses_client_time_and_bytes_and_sees_refusals(stub: Service) -> None:
    caller = str(stub.call("context")).split()[-1]
    stub.as_client(7)
    assert caller not in str(stub.call("context"))
    assert stub.call_raw(b"take key 1000") is None
    stub.pass_time(timedelta(seconds=2))
    assert stub.woken() == [Outcome("late")]
    assert stub.woken() == []
    assert str(stub.call_raw(b"\x00\xff")).encode(errors="surrogateescape") == b"\xff\x00"
    assert stub.command("echo", {"word": ["error: no"]}) == "error: no"
    with pytest.raises(Refusal, match=r"^no$") as raised:
        stub.command("refuse", {"text": "no", "code": "sold_out"})
    assert raised.value.code == "sold_out"


def test_faults_and_differences_are_raised(stub: Service) -> None:
    with pytest.raises(Fault):
        stub.call("fail", "key")
    with pytest.raises(Differences):
        stub.call("pid")


def test_commands_that_interfere_side_by_side_are_raised(stub: Service) -> None:
    assert stub.call_together(["echo", "a b"], ["take", "k"]) == [Outcome("a b"), Outcome(None)]
    with pytest.raises(Anomaly, match="lost update"):
        stub.call_together(["pause", "a", "0"], ["pause", "a", "0"])
    assert stub.call("pause", "b", "0") == "ok"
    stub.interleave()
    with pytest.raises(Anomaly, match=r"items\[c\]"):
        stub.call("pause", "c", "0")


def test_a_test_sees_each_committed_event_once() -> None:
    with Service(sys.executable, ROOT / "sdk/python/tools/stub.py", "atomic") as stub:
        stub.call("do", "emit [1]", "emit [2]")
        stub.call("do", "emit [3]", "refuse")
        stub.restore()
        stub.call("do", "emit [4]")
        assert stub.events("other") == []
        assert stub.events("events", tuple[int]) == [(1,), (2,), (4,)]
        assert stub.events("events") == []


def test_a_test_sees_parked_timers_and_differences() -> None:
    program = Path(__file__).with_name("ordinary.py")
    with Service(sys.executable, program, "atomic") as service:
        assert service.call("evaluate", "Order(), set('abcdefgh')")
        service.call("evaluate", "ctx.set_timer('t', ctx.now - ctx.now, 'evaluate', '1/0')")
        service.pass_time(timedelta(seconds=1))
        [parked] = service.parked()
        assert (parked.name, "ZeroDivisionError" in parked.reason, service.parked()) == ("t", True, [])
    with Service(sys.executable, program) as service, pytest.raises(Differences):
        service.call("evaluate", "__import__('os').urandom(16).hex()")


def test_an_application_that_does_not_start_is_reported() -> None:
    with Service(sys.executable, "-c", "") as service, pytest.raises(RuntimeError, match="ended with code"):
        service.call("list")


def test_a_test_calls_typed_commands_and_releases_versions() -> None:
    with Service(sys.executable, ROOT / "sdk/python/tools/stub.py", "releases") as stub:
        assert stub.command("set", {"key": "pen", "euros": 3}) == "ok"
        with pytest.raises(Refusal, match="argument `euros`"):
            stub.command("set", {"key": "pen", "euros": Decimal("0.5")})
        stub.release("3")
        with pytest.raises(ReleaseRefused, match="no-drafts"):
            stub.release("2")
        with pytest.raises(ValueError, match="one word"):
            stub.release("version 2")
        assert stub.command("show", result=Shown) == Shown(("pen",), {"pen": {"cents": 300}})


@dataclass
class Shown:
    motto: tuple[str]
    offers: dict[str, dict[str, int]]
