import hashlib
import math
import threading
from unittest.mock import Mock

import pytest
from host import TIMEOUT_S, Host, result, start

from smrcloud import Application
from smrcloud._generated import application_pb2 as pb


def test_many_open_runs_end_in_any_order_and_share_messages(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smrcloud._relay._BATCH_AGE_MAX_S", math.inf)
    items = app.bytes_table("items")
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    host.serve(app)
    runs = list(range(1300))

    host.send(pb.FromHost(turns=map(start, runs)))
    assert [step.run for step in host.receive().steps] == runs
    values = [(run, b"%d" % run) for run in runs[::2] + runs[::-2]]
    host.send(pb.FromHost(turns=[result(run, value) for run, value in values]))
    assert [(step.run, step.data) for step in host.receive().steps] == values


def test_commands_in_a_row_stay_on_one_thread(host: Host, app: Application) -> None:
    app.command("thread")(lambda ctx: str(threading.get_native_id()))
    host.serve(app)
    assert len({host.step(start(run)).text for run in range(10)}) == 1


@pytest.mark.parametrize("limit", ["_BATCH_AGE_MAX_S", "BATCH_BYTES_MAX"])
def test_an_old_or_large_batch_is_sent_early(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    monkeypatch.setattr(f"smrcloud._relay.{limit}", -1)
    app.command("nothing")(lambda ctx: None)
    host.serve(app)
    assert host.step(start(1), start(2)).run == 1


def test_messages_keep_their_order_when_the_watcher_reads_ahead(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smrcloud._window._PAUSE_SERIAL_S", 0.0001)
    monkeypatch.setattr("smrcloud._relay.BATCH_BYTES_MAX", 0)
    # Hashing releases the interpreter's lock, so the watcher runs meanwhile.
    app.command("hash")(lambda ctx: hashlib.sha256(bytes(1 << 20)).digest())
    host.serve(app)
    for run in range(100):
        host.send(pb.FromHost(turns=[start(run)]))
    assert [host.receive().steps[0].run for _ in range(100)] == list(range(100))


def test_a_lack_of_threads_ends_the_application_and_reaches_no_handler(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    items = app.bytes_table("items")
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    running = host.serve(app)
    host.step(start(1))

    lack = RuntimeError("can't start new thread")
    monkeypatch.setattr("smrcloud._relay.Relay._start_thread", Mock(side_effect=lack))
    host.send(pb.FromHost(turns=[start(2)]))
    assert running.exception(TIMEOUT_S) is lack
