import decimal
import hashlib
import math
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest
from host import Host, abort, result, start

from smrcloud import Application, Context, Refusal, Table
from smrcloud._generated import application_pb2 as pb


def kinds(step: pb.Step) -> list[str | None]:
    return [operation.WhichOneof("operation") for operation in step.operations]


def throw(error: Exception) -> None:
    raise error


def on_another_thread(ctx: Context) -> None:
    with ThreadPoolExecutor() as pool:
        pool.submit(ctx.spawn, "other").result()


def test_each_call_is_one_operation_in_call_order(host: Host, app: Application) -> None:
    items = app.table("items")

    @app.command("change")
    def change(ctx: Context) -> str:
        items.delete(ctx, "other")
        with items.lock(ctx, "key") as entry:
            entry.set(1)
            entry.set(1)
            entry.notify_all()
            items.put(ctx, "key", 2)
            return str(entry.get())

    host.serve(app)
    assert kinds(host.step(start(1))) == ["write", "lock"]
    last = host.step(result(1))
    assert kinds(last) == ["write", "write", "notify", "write", "unlock"]
    assert last.text == "2"


def test_an_abort_sends_nothing_even_if_the_handler_swallows_it(host: Host, app: Application) -> None:
    items = app.table("items")
    attempts = []

    @app.command("stubborn")
    def stubborn(ctx: Context) -> None:
        for attempt in range(2):
            with suppress(BaseException):
                with suppress(Exception):
                    items.get(ctx, "key")
                return
            attempts.append(attempt)

    host.serve(app)
    host.step(start(1))
    assert host.step(abort(1), start(2)).run == 2
    assert attempts == [0, 1]


@pytest.mark.parametrize(
    ("mistake", "expected"),
    [
        (lambda ctx, items: items.put(ctx, "key", math.nan), "ValueError"),
        (lambda ctx, items: items.put(ctx, "key", "\ud800"), "surrogates"),
        (lambda ctx, items: items.put(ctx, "\ud800", 1), "surrogates"),
        (lambda ctx, items: items.put(ctx, "key", {1}), "not JSON serializable"),
        (lambda ctx, items: items.scan(ctx, limit=-1), "ValueError"),
        (lambda ctx, items: items.lock_each(ctx, {"a", "b"}).__enter__(), "fixed order"),
        (lambda ctx, items: ctx.spawn("\ud800"), "surrogates"),
        (lambda ctx, items: ctx.after(timedelta(microseconds=-1), "x"), "must not be negative"),
        (lambda ctx, items: ctx.after(5, "x"), "must be a datetime.timedelta"),
        (lambda ctx, items: ctx.random_below(0), "must be from 1"),
        (lambda ctx, items: ctx.random_below(1e3), "TypeError"),
        (lambda ctx, items: ctx.random_bytes(-1), "must not be negative"),
        (lambda ctx, items: on_another_thread(ctx), "only on the thread of its handler"),
        (lambda ctx, items: throw(Refusal("\ud800")), "surrogates"),
        (lambda ctx, items: throw(ValueError("\ud800")), r"ValueError: \ud800"),
        (lambda ctx, items: sys.exit(1), "SystemExit"),
        (lambda ctx, items: "\ud800", "surrogates"),
        (lambda ctx, items: 7, "str, bytes or None, not int"),
    ],
)
def test_a_mistake_fails_only_its_command(
    host: Host, app: Application, mistake: Callable[[Context, Table[Any]], None], expected: str
) -> None:
    items = app.table("items")
    app.command("mistake")(lambda ctx: mistake(ctx, items))
    app.command("nothing")(lambda ctx: None)
    host.serve(app)
    failed = host.step(start(1))
    assert expected in failed.failure.splitlines()[-1]
    assert not failed.operations
    assert host.step(start(2, command=1)).reply == b"ok"


def test_a_step_that_is_too_large_fails_only_its_command(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smrcloud._run.PART_BYTES_MAX", 200)
    items = app.bytes_table("items")
    app.command("large")(lambda ctx: items.get(ctx, "k" * 200))
    host.serve(app)
    for run in (1, 2):
        assert "exceed 200 bytes" in host.step(start(run)).failure


def test_an_entry_does_not_work_under_a_later_lock(host: Host, app: Application) -> None:
    items = app.table("items")

    @app.command("stale")
    def stale(ctx: Context) -> None:
        with items.lock(ctx, "key") as entry:
            pass
        with items.lock(ctx, "key"):
            entry.set(1)

    host.serve(app)
    host.step(start(1))
    host.step(result(1))
    assert "this lock was released" in host.step(result(1)).failure


def test_a_context_does_not_work_after_its_command(host: Host, app: Application) -> None:
    kept: list[Context] = []
    app.command("keep")(kept.append)
    app.command("use")(lambda ctx: kept[0].new_id())
    host.serve(app)
    host.step(start(1))
    assert "has ended" in host.step(start(2, command=1)).failure


def test_a_command_cannot_change_the_first_value_of_a_cell(host: Host, app: Application) -> None:
    cell = app.cell("names", ["Ann"])
    app.command("pop")(lambda ctx: cell.get(ctx).pop())
    host.serve(app)
    for run in (1, 2):
        host.step(start(run))
        assert host.step(result(run)).text == "Ann"


def test_context_variables_do_not_reach_the_next_command(host: Host, app: Application) -> None:
    @app.command("refine")
    def refine(ctx: Context) -> str:
        decimal.getcontext().prec += 1
        return str(decimal.getcontext().prec)

    host.serve(app)
    assert [host.step(start(run)).text for run in (1, 2)] == ["29", "29"]


def test_times_are_exact_and_in_utc(host: Host, app: Application) -> None:
    app.command("times")(lambda ctx: f"{ctx.now} {ctx.decided}")
    host.serve(app)
    assert host.step(start(1)).text == "1970-01-01 00:00:02.001000+00:00 1970-01-01 00:00:01+00:00"


def test_random_bytes_continue_across_blocks(host: Host, app: Application) -> None:
    app.command("draw")(lambda ctx: b"".join(map(ctx.random_bytes, (5, 0, 70, 21))))
    host.serve(app)
    blocks = (hashlib.sha256(bytes(32) + bytes([index]) + bytes(7)).digest() for index in range(3))
    assert host.step(start(1)).data == b"".join(blocks)


def test_a_failed_restore_is_reported_and_an_empty_snapshot_is_one(host: Host, app: Application) -> None:
    app.memory(snapshot=bytes, restore=int)
    host.serve(app)
    host.send(pb.FromHost(restore=b""))
    assert "ValueError" in host.receive().memory.failure
    host.send(pb.FromHost(snapshot=pb.Nothing()))
    assert host.receive().memory.HasField("snapshot")


def test_a_declaration_after_the_start_is_refused(host: Host, app: Application) -> None:
    host.serve(app)
    with pytest.raises(RuntimeError, match="has started"):
        app.table("late")


def test_an_asynchronous_function_is_refused(app: Application) -> None:
    async def restore(snapshot: bytes) -> None:
        pass

    with pytest.raises(TypeError, match="async def"):
        app.memory(bytes, restore)
