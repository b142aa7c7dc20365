"""Binds the words of a usage to the parameters of a handler, and declares their types."""

import inspect
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from inspect import Parameter
from typing import Any

from ._agreed import branch
from ._annotations import ABSENT, Annotations, Unresolved, accepts_text, is_reply
from ._changes import Change, changes, has_objects, refuse
from ._codec import read_with_decimals
from ._context import Context
from ._generated import application_pb2 as pb
from ._values import write_value
lazy from ._types import JsonType, schemas_of


class Command:
    """A handler. It gets text and gives a reply, until `resolve` finds other types in its annotations."""

    def __init__(
        self, declared: pb.Command, handler: Callable[..., object], scope: Mapping[str, Any]
    ) -> None:
        self.declared = declared
        self.arguments: list[_Argument] = []
        self.result: JsonType | None = None
        self._handler = handler
        self.is_decorated = hasattr(handler, "__wrapped__")
        self._annotations = Annotations(handler, scope)
        self._parameters = self._annotations.parameters
        self._has_usage = bool(declared.usage)
        if not self._has_usage:
            self._parameters = sorted(self._parameters, key=lambda each: (_repeats(each), _is_optional(each)))
            declared.usage = " ".join([_verb(handler), *map(_word, self._parameters)])
        if inspect.isfunction(handler) or inspect.ismethod(handler):
            declared.description = inspect.cleandoc(handler.__doc__ or "")

    def resolve(self) -> None:
        """Runs at the start, so annotations may name classes that are defined after the handler."""
        types = {each.name: self._annotations.resolve(each.annotation) for each in self._parameters}
        bound = self._bind()
        result = self._annotations.resolve(self._annotations.result)
        named = {f"parameter `{each.name}`": types[each.name] for _, each in bound} | {"its result": result}
        # A decorator may supply parameters, so the words need not be those of the signature.
        is_supplied = self.is_decorated and self._mismatch(bound) is not None
        used = [each for _, each in bound] + [each for each in self._parameters if not _is_optional(each)]
        has_types = not is_supplied and not all(accepts_text(types[each.name]) for each in used)
        self._check_resolved(named, is_strict=has_types or not self._has_usage)
        if has_types or not (self._has_usage or all(_is_plain(each, types[each.name]) for each in used)):
            if mismatch := self._mismatch(bound):
                raise TypeError(f"{self._place}: {mismatch}")
            self.arguments = [self._argument(word, each, types[each.name]) for word, each in bound]
        if not is_reply(result):
            self._resolve_result(result)

    def call(self, ctx: Context, start: pb.Start) -> object:
        if not self.arguments:
            return self._handler(ctx, *start.arguments)
        values = self.decode(start)
        positional: list[object] = []
        keywords: dict[str, object] = {}
        for each in self._annotations.parameters:
            if each.kind is not each.KEYWORD_ONLY:
                positional += values.get(each.name) or ([] if _repeats(each) else [each.default])
            elif values.get(each.name):
                keywords[each.name] = values[each.name][0]
        return self._handler(ctx, *positional, **keywords)

    def decode(self, start: pb.Start) -> dict[str, list[object]]:
        """The values of the typed arguments, by the name of their parameter."""
        given = read_with_decimals(start.typed_arguments)
        values: dict[str, list[object]] = {}
        for argument in self.arguments:
            values.setdefault(argument.parameter.name, []).extend(argument.read(given))
        return values

    def check_arguments(self, values: Sequence[object]) -> None:
        """Refuses an object that a timer or a further command would get as another one."""
        repeated = [each for each in self.arguments if each.repeats] * len(values)
        for argument, value in zip(self.arguments + repeated, values, strict=False):
            if has_objects(value):
                refuse(argument.changes(value), argument.type.place)

    @property
    def _place(self) -> str:
        return f"command `{self.declared.usage}`"

    def _bind(self) -> list[tuple[str, Parameter]]:
        """Each word of the usage with its parameter. `*args` takes all the remaining ones."""
        bound, parameters = [], list(self._parameters)
        for word in self.declared.usage.split()[1:]:
            if parameters:
                bound.append((word, parameters[0] if _repeats(parameters[0]) else parameters.pop(0)))
        return bound

    def _mismatch(self, bound: list[tuple[str, Parameter]]) -> str | None:
        if len(bound) < len(self.declared.usage.split()[1:]):
            return "the handler has fewer parameters than the usage"
        for word, parameter in bound:
            if "..." in word and not _repeats(parameter):
                return f"{word} repeats, so its parameter must be `*{parameter.name}`"
            if word.startswith("[") and not _is_optional(parameter):
                return f"{word} is optional, so parameter `{parameter.name}` needs a default"
        names = {parameter.name for _, parameter in bound}
        for parameter in self._parameters:
            if parameter.name not in names and not _is_optional(parameter):
                return f"parameter `{parameter.name}` has no word in the usage; add one, or give no usage"
        return None

    def _check_resolved(self, named: dict[str, object], *, is_strict: bool) -> None:
        """A handler that takes only the words of its usage runs without its annotations."""
        for name, annotation in named.items():
            if isinstance(annotation, Unresolved):
                message = f"{self._place}, {name}: {annotation.reason}"
                if is_strict:
                    raise TypeError(message)
                print(f"warning: {message}; it counts as text", file=sys.stderr)

    def _resolve_result(self, annotation: object) -> None:
        try:
            self.result = JsonType(annotation, f"{self._place}, its result")
        except TypeError:
            # A decorator may write the result as text.
            if not self.is_decorated or self.arguments or not self._has_usage:
                raise

    def _argument(self, word: str, parameter: Parameter, annotation: object) -> _Argument:
        place = f"{self._place}, parameter `{parameter.name}`"
        if type(parameter.default).__name__ == "FieldInfo":
            raise TypeError(f"{place}: write `Annotated[TYPE, Field(...)]`, not a Field as the default")
        kind = JsonType(str if annotation is ABSENT else annotation, place)
        return _Argument(word.strip("[].").lower(), "..." in word, parameter, kind)


def declare_types(
    commands: Sequence[Command], events: Mapping[int, JsonType], declaration: pb.Declaration
) -> None:
    """Adds the schemas of all commands and events together, since they share the named ones."""
    arguments = [argument.type for command in commands for argument in command.arguments]
    results = [command.result for command in commands if command.result]
    if not (arguments or results or events):
        return
    # An event is stored in the form that its type reads, so it has no computed fields.
    schemas, shared = schemas_of([*arguments, *events.values()], results)
    declaration.schemas.update({name: json.dumps(schema) for name, schema in shared.items()})
    for command in commands:
        for argument in command.arguments:
            schema = schemas[argument.type] | argument.default()
            command.declared.parameters.add(name=argument.name, schema=json.dumps(schema))
        if command.result:
            command.declared.result_schema = json.dumps(schemas[command.result])
    for index, event in events.items():
        declaration.containers[index].stream.event_schema = json.dumps(schemas[event])


# A dataclass evaluates its annotations, but not an alias. Otherwise each program would import pydantic.
type _LazyJsonType = JsonType


@dataclass(frozen=True)
class _Argument:
    name: str
    repeats: bool
    parameter: Parameter
    type: _LazyJsonType

    def read(self, given: dict[str, Any]) -> list[object]:
        if self.repeats:
            items = enumerate(given[self.name])
            return [self.type.read_argument(f"{self.name}[{index}]", item) for index, item in items]
        return [self.type.read_argument(self.name, given[self.name])] if self.name in given else []

    def changes(self, value: object) -> list[Change]:
        try:
            with branch(b"check"):
                read = self.type.read(write_value(value))
        except Exception as error:
            return [Change(f"the command could not read it: {error}")]
        return changes(self.type.shape, value, read)

    def default(self) -> dict[str, object]:
        """The keyword of a schema, if JSON can hold the default."""
        with suppress(ValueError, TypeError):
            if self.parameter.default is not ABSENT and self.parameter.default is not None:
                return {"default": json.loads(write_value(self.parameter.default))}
        return {}


def _verb(handler: Callable[..., object]) -> str:
    name = getattr(handler, "__name__", "")
    if not name.isidentifier():
        raise TypeError(f"{handler!r} has no name that can be its verb; give a usage")
    return name


def _word(parameter: Parameter) -> str:
    word = parameter.name.upper() + ("..." if _repeats(parameter) else "")
    return f"[{word}]" if _is_optional(parameter) else word


def _is_plain(parameter: Parameter, annotation: object) -> bool:
    """Whether a word says all about it, so that it needs no schema and no pydantic."""
    is_text = annotation is str or annotation is ABSENT
    return is_text and parameter.default is ABSENT and parameter.kind is not parameter.KEYWORD_ONLY


def _repeats(parameter: Parameter) -> bool:
    return parameter.kind is parameter.VAR_POSITIONAL


def _is_optional(parameter: Parameter) -> bool:
    return _repeats(parameter) or parameter.default is not ABSENT
