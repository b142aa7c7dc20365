import threading
from unittest.mock import Mock

import pytest
from host import TIMEOUT_S, Host, abort, result, start

from smrcloud import Application, Context
from smrcloud._generated import application_pb2 as pb
from smrcloud._window import Look, Window


@pytest.fixture
def app(monkeypatch: pytest.MonkeyPatch) -> Application:
    monkeypatch.setattr("smrcloud._relay._SINGLE_STEPS", 0)
    return Application("test", atomic=True)


def replies(host: Host, count: int) -> dict[int, bytes]:
    steps: list[pb.Step] = []
    while len(steps) < count:
        steps += host.receive().steps
    return {step.run: step.data or step.text.encode() or step.reply for step in steps}


def test_handlers_overlap_while_they_block(host: Host, app: Application) -> None:
    runs = range(32)
    all_inside = threading.Barrier(len(runs), timeout=TIMEOUT_S)

    @app.command("meet")
    def meet(ctx: Context) -> None:
        all_inside.wait()

    host.serve(app)
    host.send(pb.FromHost(turns=map(start, runs)))
    assert replies(host, len(runs)) == dict.fromkeys(runs, b"ok")


def test_a_blocked_handler_holds_back_no_turn_and_no_step_of_another(host: Host, app: Application) -> None:
    items = app.bytes_table("items")
    released = threading.Event()
    app.command("block")(lambda ctx: str(released.wait(TIMEOUT_S)))
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    host.serve(app)

    assert host.step(start(1, command=1), start(2)).run == 1
    assert host.step(result(1, b"value")).data == b"value"
    released.set()
    assert replies(host, 1) == {2: b"True"}


def test_each_of_many_open_runs_gets_its_own_answer(host: Host, app: Application) -> None:
    items = app.bytes_table("items")
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    host.serve(app)
    runs = range(300)
    host.send(pb.FromHost(turns=map(start, runs)))
    replies(host, len(runs))

    values = {run: b"%d" % run for run in runs[::-2]}
    host.send(pb.FromHost(turns=[result(run, values[run]) if run in values else abort(run) for run in runs]))
    assert replies(host, len(values)) == values


def test_a_lack_of_threads_ends_the_application(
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


def test_a_new_process_sends_a_step_before_the_next_turn_can_end_it(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smrcloud._relay._SINGLE_STEPS", 2)
    app.command("nothing")(lambda ctx: None)
    host.serve(app)
    host.send(pb.FromHost(turns=map(start, range(3))))
    assert len(host.receive().steps) == 1


def test_endless_recursion_around_a_read_fails_only_its_command(host: Host, app: Application) -> None:
    items = app.bytes_table("items")

    @app.command("descend")
    def descend(ctx: Context) -> None:
        items.get(ctx, "key")
        descend(ctx)

    host.serve(app)
    step = host.step(start(1))
    while not step.failure:
        step = host.step(result(1))
    assert step.failure_type == "RecursionError"


def test_only_blocked_handlers_widen_the_window_beyond_a_few_turns() -> None:
    window, serial, widths = Window(may_overlap=True), Window(may_overlap=False), []
    for is_blocked, stalled in [(False, 1), (True, 0), (True, 4), (False, 8), (True, 8)]:
        for each in (window, serial):
            each.on_slow_handler(Look(0, is_blocked, stalled))
        widths.append(window.turns)
    for now_s in (0.1, 1):
        window.on_rest(now_s)
        widths.append(window.turns)
    assert (widths, serial.turns) == ([4, 4, 8, 4, 16, 4, 1], 1)
