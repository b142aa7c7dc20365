"""The application of the drill: `application.py BUILD MIGRATIONS FIELDS`.

It hides no fault of the service: a command that runs twice leaves two entries, and a migration that runs
twice doubles the balances twice. Arguments are text, so its many processes load pydantic only with FIELDS.
It takes times and ids from the standard library, as ordinary programs do. An offer fuzzes it, so its
deliberate mistakes need a word that the fuzzer does not guess.
"""

import json
import secrets
import sys
from dataclasses import dataclass
from datetime import timedelta
from time import sleep, time_ns
from typing import Any
from uuid import uuid4

from smrcloud import Application, Context, Refusal

BUILD, MIGRATIONS, FIELDS = map(int, sys.argv[1:])
UNIT = 2**MIGRATIONS
PAGE_ENTRIES = 1000
# Confined processes have equal ids.
OF_THIS_PROCESS = secrets.randbelow(1_000_000)


@dataclass
class Patient:
    bed: str


@dataclass
class AllergicPatient(Patient):
    allergy: str = ""


app = Application("drill", atomic=True)
balances = app.table("balances")
journal = app.table("journal")
patients = app.table("patients", [None, Patient, AllergicPatient][FIELDS])
length = app.counter("length")
tickets = app.sequence("tickets")
drawn = app.table("drawn")
entries = app.stream("entries", readable=True, until_acknowledged=True)
notices = app.stream("notices", readable=True, until_acknowledged=True, bytes_max=1024)
runs = app.table("runs")
permits = app.table("permits")
imported = app.table("imported")
secrets_of = app.table("secrets")
recent = app.table("recent")
# Releases and rollbacks build, change and drop the index.
INDEXED = [[], ["account", "amount"], ["amount"]][BUILD % 3]
by_fields = recent.index("by_fields", INDEXED) if INDEXED else None


def double(ctx: Context, account: str, balance: Any) -> Any:
    return balance * 2


def halve(ctx: Context, account: str, balance: Any) -> Any:
    return balance // 2


for number in range(MIGRATIONS):
    app.convert(f"double-{number}", "balances", double, reverse=halve)


def whole(text: str) -> int:
    if not (text.isdecimal() and len(text) < 10):
        raise Refusal("no whole number")
    return int(text)


def meant(word: str) -> str:
    """The drill writes it twice, with a slash between."""
    first, _, second = word.partition("/")
    if not first.isidentifier() or first != second:
        raise Refusal("only the drill asks for this")
    return first


def record(ctx: Context, verb: str, name: str) -> int:
    ticket = str(tickets.next(ctx))
    if drawn.get(ctx, ticket):
        raise AssertionError(f"the sequence gave {ticket} twice")
    drawn.put(ctx, ticket, True)
    position = length.add(ctx, 1)
    entry = [verb, name, time_ns() // 1_000_000]
    journal.put(ctx, f"{position:09}/{uuid4()}", entry)
    entries.append(ctx, entry)
    return position


@app.command(allow=["teller"])
def deposit(ctx: Context, name: str, account: str, amount: str, delay_ms: str) -> str:
    """Adds to a balance, and sets a timer unless the delay is 0."""
    position = record(ctx, "deposit", name)
    balance = (balances.get(ctx, account) or 0) + whole(amount) * UNIT
    balances.put(ctx, account, balance)
    shown = whole(amount) if position % 7 else None
    recent.put(ctx, str(position % 50), {"account": account[:9], "amount": shown})
    if whole(delay_ms):
        ctx.set_timer(name, timedelta(milliseconds=whole(delay_ms)), "remind", name)
    return json.dumps({"position": position, "balance": balance // UNIT})


@app.command(private=True)
def remind(ctx: Context, name: str) -> None:
    record(ctx, "remind", name)


@app.command(reads_only=True)
def audit(ctx: Context) -> str:
    """The state at one moment, without the journal."""
    state = {
        "version": [BUILD, MIGRATIONS, FIELDS],
        "length": length.get(ctx),
        "balances": dict(balances.scan(ctx)),
        "timers": {timer.name: timer.due_ms for timer in ctx.timers()},
        "now_ms": ctx.now_ms,
    }
    return json.dumps(state)


@app.command(reads_only=True)
def page(ctx: Context, first: str, last: str) -> str:
    """The first entries of the journal between two positions."""
    found = journal.scan(ctx, f"{whole(first):09}", f"{whole(last) + 1:09}", PAGE_ENTRIES)
    return json.dumps([entry for _, entry in found])


@app.command(reads_only=True)
def tail(ctx: Context) -> str:
    """The length of the journal by its counter, and by its last key."""
    counted, last = length.get(ctx), journal.scan(ctx, limit=1, backwards=True)
    keys = [key for key, _ in last]
    return json.dumps([counted, int(keys[0][:9]) if any(journal.get_many(ctx, keys)) else 0])


@app.command(reads_only=True)
def index_and_scan(ctx: Context) -> str:
    """The rows of one table at one moment: from the pages of its index, and from a scan."""
    indexed: list[Any] = []
    cursor = None
    while by_fields:
        found = by_fields.range(ctx, limit=20, cursor=cursor)
        indexed += ([key, row] for key, row in found)
        if not (cursor := found.cursor):
            break
    return json.dumps({"fields": INDEXED, "indexed": indexed, "scanned": dict(recent.scan(ctx))})


@app.command
def confide(ctx: Context, secret: str) -> str:
    """Replaces the secret, and replies with the previous one."""
    previous = secrets_of.get(ctx, "patient")
    secrets_of.put(ctx, "patient", secret)
    return json.dumps([previous])


@app.command
def admit(ctx: Context, name: str, bed: str, allergy: str) -> None:
    if FIELDS < 2:
        raise Refusal("this version has no allergies")
    patients.put(ctx, name, AllergicPatient(bed, allergy))


@app.command
def move(ctx: Context, name: str, bed: str) -> None:
    patient: Any = patients.get(ctx, name)
    if patient is None:
        raise Refusal("no such patient")
    patient.bed = bed
    patients.put(ctx, name, patient)


@app.command
def plan_jobs(ctx: Context, verb: str, prefix: str, count: str) -> str:
    for number in range(whole(count)):
        ctx.set_timer(f"{prefix}{number}", timedelta(), meant(verb), prefix, str(number))
    return count


def count_run(ctx: Context, name: str) -> None:
    runs.put(ctx, name, (runs.get(ctx, name) or 0) + 1)


@app.command(private=True)
def announce(ctx: Context, prefix: str, number: str) -> None:
    count_run(ctx, prefix + number)
    notices.append(ctx, prefix + number)


@app.command(private=True)
def attempt(ctx: Context, prefix: str, number: str) -> None:
    count_run(ctx, prefix + number)
    if not permits.get(ctx, prefix):
        raise LookupError(prefix)


@app.command
def permit_jobs(ctx: Context, prefix: str) -> str:
    permits.put(ctx, prefix, True)
    return "true"


@app.command(reads_only=True)
def job_runs(ctx: Context, prefix: str) -> str:
    return json.dumps(dict(runs.scan(ctx, prefix, prefix + "~")))


def err(ctx: Context, word: str) -> str:
    """Changes the journal, the stream, a balance and the timers, with one mistake."""
    mistake = meant(word)
    own = {mistake: OF_THIS_PROCESS}
    record(ctx, "err", mistake)
    balances.put(ctx, f"err{own.get('key', 0)}", own.get("value", 0))
    ctx.set_timer("err", timedelta(seconds=own.get("delay", 0)), "remind", "err")
    while mistake in ("sleep", "spin", "poll"):
        if mistake == "poll":
            runs.get(ctx, str(uuid4()))
        if mistake != "spin":
            sleep(0.05)
    return str(own.get("reply"))


for number in range(32):
    app.command(f"err{number} MISTAKE")(err)

app.run()
