"""The kinds of steps. Each module of this package is one, and has the name of its file.

- `run(service, random)` performs the operation, and updates the model.
- `needs(model)` is optional. It names a step that must come first, or returns None.
- `ADMINISTERS = True` lets `interrupt` kill the command that the step gives to `Service.administer`.
"""

import importlib
import itertools
import pkgutil
from collections.abc import Callable, Iterator
from random import Random
from typing import NamedTuple

from ..model.service import Model
from ..service import Service


class Step(NamedTuple):
    run: Callable[[Service, Random], None]
    needs: Callable[[Model], str | None]
    administers: bool


def kinds() -> list[str]:
    return sorted(module.name for module in pkgutil.iter_modules(__path__))


def load(kind: str) -> Step:
    module = importlib.import_module(f"{__name__}.{kind}")
    return Step(module.run, getattr(module, "needs", lambda _: None), getattr(module, "ADMINISTERS", False))


def deal(seed: int) -> Iterator[str]:
    """Deals the kinds like shuffled cards, so that each comes once before any comes again."""
    for deck in itertools.count():
        yield from Random(f"{seed}/deck {deck}").sample(kinds(), len(kinds()))
