"""Replicated services for SMRCloud. `smrcloud.client` calls them, and `smrcloud.testing` tests them."""

from ._agreed import local
from ._application import Application
from ._containers import Cell, Counter, Mutex, Sequence, Stream, Table
from ._context import Context, Timer
from ._errors import InvalidProof, LossyWrite, OutOfRange, Refusal
from ._indexes import Index
from ._locks import Entry, Guard
from ._pages import Page, Row
from ._proof import verify
from ._users import Allow, User

__all__ = [
    "Allow",
    "Application",
    "Cell",
    "Context",
    "Counter",
    "Entry",
    "Guard",
    "Index",
    "InvalidProof",
    "LossyWrite",
    "Mutex",
    "OutOfRange",
    "Page",
    "Refusal",
    "Row",
    "Sequence",
    "Stream",
    "Table",
    "Timer",
    "User",
    "local",
    "verify",
]
