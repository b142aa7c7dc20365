"""The forms of bytes and decimals in JSON, which differ from pydantic's.

`exact` changes a copy of a core schema, so the program's own use of its models stays as it is.
"""

import binascii
import dataclasses
from collections.abc import Mapping
from decimal import Decimal
from functools import cache
from typing import Any

from pydantic_core import (
    PydanticCustomError,
    PydanticSerializationUnexpectedValue,
    SchemaSerializer,
    SchemaValidator,
    core_schema,
)

from ._shapes import DICTS, SEQUENCES, Schema

# The host's limit for a number.
_DIGITS_MAX = 4096

# The keys under which a schema has its parts. The keys of a dictionary stay text.
_PARTS = {"schema", "items_schema", "values_schema", "extras_schema", "arguments_schema", "return_schema"}
_PARTS |= {"lax_schema", "strict_schema", "json_schema", "python_schema", "serialization"}
_GROUPS = {"fields", "computed_fields", "choices", "steps", "definitions"}


def validator_of(schema: Any, config: Any = None) -> SchemaValidator:
    # A model would otherwise bring the validator of its class.
    return SchemaValidator(exact(schema), config, _use_prebuilt=False)


def serializer_of(schema: Any, config: Any = None) -> SchemaSerializer:
    return SchemaSerializer(exact(schema), config, _use_prebuilt=False)


def has_own_form(schema: Schema) -> bool:
    """Whether a serializer of the program replaces the form of the type."""
    return bool(schema.get("serialization", {}).get("type") == "function-plain")


def exact(schema: Any) -> Any:
    """The schema, or a list of them, with the forms of this module."""
    if isinstance(schema, list | tuple):
        return type(schema)(map(exact, schema))
    if not isinstance(schema, dict) or has_own_form(schema):
        return schema
    match schema.get("type"):
        case "bytes":
            inner = schema | {"strict": False}
            return _around(inner, core_schema.no_info_before_validator_function, _read_bytes, _write_bytes)
        case "decimal":
            return _around(
                schema, core_schema.no_info_after_validator_function, _check_decimal, _write_decimal
            )
        case "model" if schema.get("custom_init"):
            inner = {key: _exact_part(key, part) for key, part in schema.items() if key != "ref"}
            return core_schema.no_info_before_validator_function(
                _read_all_bytes, inner, ref=schema.get("ref")
            )
        case "any" if "serialization" not in schema:
            return schema | {"serialization": _ANY}
    return {key: _exact_part(key, part) for key, part in schema.items()}


def _exact_part(key: str, part: Any) -> Any:
    if key in _GROUPS and isinstance(part, dict):
        return {name: exact(each) for name, each in part.items()}
    return exact(part) if key in _PARTS or key in _GROUPS else part


def _around(schema: Schema, wrap: Any, read: object, write: Any) -> Any:
    inner = {key: part for key, part in schema.items() if key not in ("ref", "serialization")}
    written = core_schema.plain_serializer_function_ser_schema(write, when_used="json")
    return wrap(read, inner, ref=schema.get("ref"), serialization=schema.get("serialization", written))


def _read_bytes(given: object) -> object:
    if not isinstance(given, dict) or given.keys() != {"base64"}:
        return given
    try:
        return binascii.a2b_base64(given["base64"], strict_mode=True)
    except TypeError, ValueError:
        raise PydanticCustomError("base64", "`base64` is not Base64 with its padding") from None


def _read_all_bytes(given: object) -> object:
    """A model with its own `__init__` validates its fields by the schema of its class."""
    if isinstance(given, list):
        return list(map(_read_all_bytes, given))
    if isinstance(given, dict):
        return _read_bytes({key: _read_all_bytes(item) for key, item in given.items()})
    return given


def _write_bytes(value: object) -> dict[str, str]:
    if not isinstance(value, bytes | bytearray):
        raise PydanticSerializationUnexpectedValue("expected bytes")
    return {"base64": binascii.b2a_base64(value, newline=False).decode()}


def _check_decimal(value: Decimal) -> Decimal:
    if not _is_writable(value):
        raise PydanticCustomError("decimal", f"expected a finite decimal of at most {_DIGITS_MAX} digits")
    return value


def _write_decimal(value: object) -> str:
    """The reader refuses the other form, and names the field."""
    # pydantic does not convert the field of a dataclass, such as the 0 of an empty `sum`.
    if type(value) in (int, float):
        value = Decimal(str(value))
    if not isinstance(value, Decimal):
        raise PydanticSerializationUnexpectedValue("expected a Decimal")
    return f"{value:f}" if _is_writable(value) else str(value)


def _is_writable(value: Decimal) -> bool:
    exponent = value.as_tuple().exponent
    return isinstance(exponent, int) and max(value.adjusted(), 0) + 1 - min(exponent, 0) <= _DIGITS_MAX


def _write_any(value: Any, info: core_schema.SerializationInfo[Any]) -> object:
    """pydantic writes what remains by the types of its values."""
    if isinstance(value, str | int | float | None):
        return value
    if isinstance(value, bytes | bytearray):
        return _write_bytes(value)
    if isinstance(value, Decimal):
        return _write_decimal(value)
    if isinstance(value, (*SEQUENCES, set, frozenset)):
        return [_write_any(item, info) for item in value]
    kind: Any = type(value)
    if hasattr(kind, "__pydantic_core_schema__"):
        options: Mapping[str, Any] = {"by_alias": True, "round_trip": info.round_trip, "warnings": False}
        return _serializer_of_class(kind).to_python(value, mode="json", **options)
    if dataclasses.is_dataclass(value):
        value = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    return {key: _write_any(item, info) for key, item in value.items()} if isinstance(value, DICTS) else value


@cache
def _serializer_of_class(kind: Any) -> SchemaSerializer:
    return serializer_of(kind.__pydantic_core_schema__)


_ANY = core_schema.plain_serializer_function_ser_schema(_write_any, info_arg=True, when_used="json")
