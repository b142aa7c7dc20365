"""The kinds of steps. Each module of this package is one, and has the name of its file.

- `run(service, random)` performs the operation, and updates the model.
- `needs(model)` is optional. It names a step that must come first, or returns None.
- `ADMINISTERS = True` lets `interrupt` kill the command that the step gives to `Service.administer`.
- `IS_LOCAL = True` leaves the step out at an offer.
"""

import importlib
import itertools
import pkgutil
from collections.abc import Callable, Iterator
from random import Random
from types import ModuleType
from typing import NamedTuple

from ..model.service import Model
from ..service import Service


class Step(NamedTuple):
    run: Callable[[Service, Random], None]
    needs: Callable[[Model], str | None]
    administers: bool


def kinds(*, is_offered: bool = False) -> list[str]:
    names = sorted(module.name for module in pkgutil.iter_modules(__path__))
    return [name for name in names if not (is_offered and getattr(_module(name), "IS_LOCAL", False))]


def _module(kind: str) -> ModuleType:
    return importlib.import_module(f"{__name__}.{kind}")


def load(kind: str) -> Step:
    module = _module(kind)
    return Step(module.run, getattr(module, "needs", lambda _: None), getattr(module, "ADMINISTERS", False))


def deal(seed: int, *, is_offered: bool = False) -> Iterator[str]:
    """Deals the kinds like shuffled cards, so that each comes once before any comes again."""
    cards = kinds(is_offered=is_offered)
    for deck in itertools.count():
        yield from Random(f"{seed}/deck {deck}").sample(cards, len(cards))
