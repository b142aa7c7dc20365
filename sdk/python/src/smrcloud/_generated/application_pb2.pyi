from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FromApplication(_message.Message):
    __slots__ = ("declaration", "steps", "memory", "previews")
    DECLARATION_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    PREVIEWS_FIELD_NUMBER: _ClassVar[int]
    declaration: Declaration
    steps: _containers.RepeatedCompositeFieldContainer[Step]
    memory: Memory
    previews: _containers.RepeatedCompositeFieldContainer[Step]
    def __init__(self, declaration: _Optional[_Union[Declaration, _Mapping]] = ..., steps: _Optional[_Iterable[_Union[Step, _Mapping]]] = ..., memory: _Optional[_Union[Memory, _Mapping]] = ..., previews: _Optional[_Iterable[_Union[Step, _Mapping]]] = ...) -> None: ...

class FromHost(_message.Message):
    __slots__ = ("turns", "snapshot", "restore")
    TURNS_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    turns: _containers.RepeatedCompositeFieldContainer[Turn]
    snapshot: Nothing
    restore: bytes
    def __init__(self, turns: _Optional[_Iterable[_Union[Turn, _Mapping]]] = ..., snapshot: _Optional[_Union[Nothing, _Mapping]] = ..., restore: _Optional[bytes] = ...) -> None: ...

class Nothing(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Memory(_message.Message):
    __slots__ = ("snapshot", "restored", "failure")
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    snapshot: bytes
    restored: Nothing
    failure: str
    def __init__(self, snapshot: _Optional[bytes] = ..., restored: _Optional[_Union[Nothing, _Mapping]] = ..., failure: _Optional[str] = ...) -> None: ...

class Declaration(_message.Message):
    __slots__ = ("version", "token", "name", "commands", "containers", "has_fallback", "own_memory", "atomic", "schemas", "migrations", "reads_samples", "keeps_fields")
    class SchemasEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    VERSION_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    HAS_FALLBACK_FIELD_NUMBER: _ClassVar[int]
    OWN_MEMORY_FIELD_NUMBER: _ClassVar[int]
    ATOMIC_FIELD_NUMBER: _ClassVar[int]
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    MIGRATIONS_FIELD_NUMBER: _ClassVar[int]
    READS_SAMPLES_FIELD_NUMBER: _ClassVar[int]
    KEEPS_FIELDS_FIELD_NUMBER: _ClassVar[int]
    version: int
    token: str
    name: str
    commands: _containers.RepeatedCompositeFieldContainer[Command]
    containers: _containers.RepeatedCompositeFieldContainer[Container]
    has_fallback: bool
    own_memory: bool
    atomic: bool
    schemas: _containers.ScalarMap[str, str]
    migrations: _containers.RepeatedCompositeFieldContainer[Migration]
    reads_samples: bool
    keeps_fields: bool
    def __init__(self, version: _Optional[int] = ..., token: _Optional[str] = ..., name: _Optional[str] = ..., commands: _Optional[_Iterable[_Union[Command, _Mapping]]] = ..., containers: _Optional[_Iterable[_Union[Container, _Mapping]]] = ..., has_fallback: _Optional[bool] = ..., own_memory: _Optional[bool] = ..., atomic: _Optional[bool] = ..., schemas: _Optional[_Mapping[str, str]] = ..., migrations: _Optional[_Iterable[_Union[Migration, _Mapping]]] = ..., reads_samples: _Optional[bool] = ..., keeps_fields: _Optional[bool] = ...) -> None: ...

class Command(_message.Message):
    __slots__ = ("usage", "reads_only", "frees_space", "parameters", "result_schema", "is_private", "description", "allow")
    USAGE_FIELD_NUMBER: _ClassVar[int]
    READS_ONLY_FIELD_NUMBER: _ClassVar[int]
    FREES_SPACE_FIELD_NUMBER: _ClassVar[int]
    PARAMETERS_FIELD_NUMBER: _ClassVar[int]
    RESULT_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    IS_PRIVATE_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FIELD_NUMBER: _ClassVar[int]
    usage: str
    reads_only: bool
    frees_space: bool
    parameters: _containers.RepeatedCompositeFieldContainer[Parameter]
    result_schema: str
    is_private: bool
    description: str
    allow: Allow
    def __init__(self, usage: _Optional[str] = ..., reads_only: _Optional[bool] = ..., frees_space: _Optional[bool] = ..., parameters: _Optional[_Iterable[_Union[Parameter, _Mapping]]] = ..., result_schema: _Optional[str] = ..., is_private: _Optional[bool] = ..., description: _Optional[str] = ..., allow: _Optional[_Union[Allow, _Mapping]] = ...) -> None: ...

class Allow(_message.Message):
    __slots__ = ("kind", "roles")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        ROLES: _ClassVar[Allow.Kind]
        USERS: _ClassVar[Allow.Kind]
        ANYONE: _ClassVar[Allow.Kind]
    ROLES: Allow.Kind
    USERS: Allow.Kind
    ANYONE: Allow.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    ROLES_FIELD_NUMBER: _ClassVar[int]
    kind: Allow.Kind
    roles: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, kind: _Optional[_Union[Allow.Kind, str]] = ..., roles: _Optional[_Iterable[str]] = ...) -> None: ...

class Parameter(_message.Message):
    __slots__ = ("name", "schema")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    name: str
    schema: str
    def __init__(self, name: _Optional[str] = ..., schema: _Optional[str] = ...) -> None: ...

class Migration(_message.Message):
    __slots__ = ("name", "drop", "rename", "convert")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DROP_FIELD_NUMBER: _ClassVar[int]
    RENAME_FIELD_NUMBER: _ClassVar[int]
    CONVERT_FIELD_NUMBER: _ClassVar[int]
    name: str
    drop: str
    rename: Rename
    convert: Convert
    def __init__(self, name: _Optional[str] = ..., drop: _Optional[str] = ..., rename: _Optional[_Union[Rename, _Mapping]] = ..., convert: _Optional[_Union[Convert, _Mapping]] = ...) -> None: ...

class Rename(_message.Message):
    __slots__ = ("to",)
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    to: str
    def __init__(self, to: _Optional[str] = ..., **kwargs) -> None: ...

class Convert(_message.Message):
    __slots__ = ("container", "json", "has_reverse")
    CONTAINER_FIELD_NUMBER: _ClassVar[int]
    JSON_FIELD_NUMBER: _ClassVar[int]
    HAS_REVERSE_FIELD_NUMBER: _ClassVar[int]
    container: str
    json: bool
    has_reverse: bool
    def __init__(self, container: _Optional[str] = ..., json: _Optional[bool] = ..., has_reverse: _Optional[bool] = ...) -> None: ...

class Container(_message.Message):
    __slots__ = ("name", "kind", "json", "stream", "has_gaps", "indexes", "row_schema")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        TABLE: _ClassVar[Container.Kind]
        CELL: _ClassVar[Container.Kind]
        COUNTER: _ClassVar[Container.Kind]
        MUTEX: _ClassVar[Container.Kind]
        STREAM: _ClassVar[Container.Kind]
    TABLE: Container.Kind
    CELL: Container.Kind
    COUNTER: Container.Kind
    MUTEX: Container.Kind
    STREAM: Container.Kind
    NAME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    JSON_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    HAS_GAPS_FIELD_NUMBER: _ClassVar[int]
    INDEXES_FIELD_NUMBER: _ClassVar[int]
    ROW_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    name: str
    kind: Container.Kind
    json: bool
    stream: Stream
    has_gaps: bool
    indexes: _containers.RepeatedCompositeFieldContainer[Index]
    row_schema: str
    def __init__(self, name: _Optional[str] = ..., kind: _Optional[_Union[Container.Kind, str]] = ..., json: _Optional[bool] = ..., stream: _Optional[_Union[Stream, _Mapping]] = ..., has_gaps: _Optional[bool] = ..., indexes: _Optional[_Iterable[_Union[Index, _Mapping]]] = ..., row_schema: _Optional[str] = ...) -> None: ...

class Index(_message.Message):
    __slots__ = ("name", "fields", "unique", "orders", "defaults")
    class Order(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        BYTES: _ClassVar[Index.Order]
        TIME: _ClassVar[Index.Order]
        NUMBER: _ClassVar[Index.Order]
    BYTES: Index.Order
    TIME: Index.Order
    NUMBER: Index.Order
    NAME_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    UNIQUE_FIELD_NUMBER: _ClassVar[int]
    ORDERS_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    fields: _containers.RepeatedScalarFieldContainer[str]
    unique: bool
    orders: _containers.RepeatedScalarFieldContainer[Index.Order]
    defaults: _containers.RepeatedCompositeFieldContainer[Default]
    def __init__(self, name: _Optional[str] = ..., fields: _Optional[_Iterable[str]] = ..., unique: _Optional[bool] = ..., orders: _Optional[_Iterable[_Union[Index.Order, str]]] = ..., defaults: _Optional[_Iterable[_Union[Default, _Mapping]]] = ...) -> None: ...

class Default(_message.Message):
    __slots__ = ("field", "depth", "value", "replaces_null")
    FIELD_FIELD_NUMBER: _ClassVar[int]
    DEPTH_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    REPLACES_NULL_FIELD_NUMBER: _ClassVar[int]
    field: int
    depth: int
    value: str
    replaces_null: bool
    def __init__(self, field: _Optional[int] = ..., depth: _Optional[int] = ..., value: _Optional[str] = ..., replaces_null: _Optional[bool] = ...) -> None: ...

class Stream(_message.Message):
    __slots__ = ("readable", "until_acknowledged", "bytes_max", "allow", "event_schema", "age_ms_max", "drops_unacknowledged")
    READABLE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_ACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FIELD_NUMBER: _ClassVar[int]
    EVENT_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    DROPS_UNACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    readable: bool
    until_acknowledged: bool
    bytes_max: int
    allow: Allow
    event_schema: str
    age_ms_max: int
    drops_unacknowledged: bool
    def __init__(self, readable: _Optional[bool] = ..., until_acknowledged: _Optional[bool] = ..., bytes_max: _Optional[int] = ..., allow: _Optional[_Union[Allow, _Mapping]] = ..., event_schema: _Optional[str] = ..., age_ms_max: _Optional[int] = ..., drops_unacknowledged: _Optional[bool] = ...) -> None: ...

class Turn(_message.Message):
    __slots__ = ("run", "start", "result", "abort")
    RUN_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    ABORT_FIELD_NUMBER: _ClassVar[int]
    run: int
    start: Start
    result: Result
    abort: Nothing
    def __init__(self, run: _Optional[int] = ..., start: _Optional[_Union[Start, _Mapping]] = ..., result: _Optional[_Union[Result, _Mapping]] = ..., abort: _Optional[_Union[Nothing, _Mapping]] = ...) -> None: ...

class Start(_message.Message):
    __slots__ = ("command", "raw", "batch", "sample", "arguments", "typed_arguments", "caller", "now_ms", "decided_ms", "seed", "only_decodes", "user")
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    SAMPLE_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    TYPED_ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    DECIDED_MS_FIELD_NUMBER: _ClassVar[int]
    SEED_FIELD_NUMBER: _ClassVar[int]
    ONLY_DECODES_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    command: int
    raw: bytes
    batch: Batch
    sample: Sample
    arguments: _containers.RepeatedScalarFieldContainer[str]
    typed_arguments: str
    caller: bytes
    now_ms: int
    decided_ms: int
    seed: bytes
    only_decodes: bool
    user: User
    def __init__(self, command: _Optional[int] = ..., raw: _Optional[bytes] = ..., batch: _Optional[_Union[Batch, _Mapping]] = ..., sample: _Optional[_Union[Sample, _Mapping]] = ..., arguments: _Optional[_Iterable[str]] = ..., typed_arguments: _Optional[str] = ..., caller: _Optional[bytes] = ..., now_ms: _Optional[int] = ..., decided_ms: _Optional[int] = ..., seed: _Optional[bytes] = ..., only_decodes: _Optional[bool] = ..., user: _Optional[_Union[User, _Mapping]] = ...) -> None: ...

class User(_message.Message):
    __slots__ = ("id", "roles", "claims")
    ID_FIELD_NUMBER: _ClassVar[int]
    ROLES_FIELD_NUMBER: _ClassVar[int]
    CLAIMS_FIELD_NUMBER: _ClassVar[int]
    id: bytes
    roles: _containers.RepeatedScalarFieldContainer[str]
    claims: str
    def __init__(self, id: _Optional[bytes] = ..., roles: _Optional[_Iterable[str]] = ..., claims: _Optional[str] = ...) -> None: ...

class Batch(_message.Message):
    __slots__ = ("migration", "reverse", "entries", "row_seed")
    MIGRATION_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    ROW_SEED_FIELD_NUMBER: _ClassVar[int]
    migration: int
    reverse: bool
    entries: _containers.RepeatedCompositeFieldContainer[Entry]
    row_seed: bytes
    def __init__(self, migration: _Optional[int] = ..., reverse: _Optional[bool] = ..., entries: _Optional[_Iterable[_Union[Entry, _Mapping]]] = ..., row_seed: _Optional[bytes] = ...) -> None: ...

class Sample(_message.Message):
    __slots__ = ("container", "entries", "encodes_again")
    CONTAINER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    ENCODES_AGAIN_FIELD_NUMBER: _ClassVar[int]
    container: int
    entries: _containers.RepeatedCompositeFieldContainer[Entry]
    encodes_again: bool
    def __init__(self, container: _Optional[int] = ..., entries: _Optional[_Iterable[_Union[Entry, _Mapping]]] = ..., encodes_again: _Optional[bool] = ...) -> None: ...

class Step(_message.Message):
    __slots__ = ("run", "operations", "reply", "failure", "result", "converted", "text", "data", "refusal_code", "failure_type", "wants_earlier")
    RUN_FIELD_NUMBER: _ClassVar[int]
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    REPLY_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    CONVERTED_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_CODE_FIELD_NUMBER: _ClassVar[int]
    FAILURE_TYPE_FIELD_NUMBER: _ClassVar[int]
    WANTS_EARLIER_FIELD_NUMBER: _ClassVar[int]
    run: int
    operations: _containers.RepeatedCompositeFieldContainer[Operation]
    reply: bytes
    failure: str
    result: str
    converted: Converted
    text: str
    data: bytes
    refusal_code: str
    failure_type: str
    wants_earlier: bool
    def __init__(self, run: _Optional[int] = ..., operations: _Optional[_Iterable[_Union[Operation, _Mapping]]] = ..., reply: _Optional[bytes] = ..., failure: _Optional[str] = ..., result: _Optional[str] = ..., converted: _Optional[_Union[Converted, _Mapping]] = ..., text: _Optional[str] = ..., data: _Optional[bytes] = ..., refusal_code: _Optional[str] = ..., failure_type: _Optional[str] = ..., wants_earlier: _Optional[bool] = ...) -> None: ...

class Converted(_message.Message):
    __slots__ = ("entries",)
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[Entry]
    def __init__(self, entries: _Optional[_Iterable[_Union[Entry, _Mapping]]] = ...) -> None: ...

class Operation(_message.Message):
    __slots__ = ("container", "lock", "lock_all", "unlock", "read", "write", "scan", "count", "wait", "notify", "spawn", "scan_back", "set_timer", "cancel_timer", "list_timers", "append", "query")
    CONTAINER_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    LOCK_ALL_FIELD_NUMBER: _ClassVar[int]
    UNLOCK_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    NOTIFY_FIELD_NUMBER: _ClassVar[int]
    SPAWN_FIELD_NUMBER: _ClassVar[int]
    SCAN_BACK_FIELD_NUMBER: _ClassVar[int]
    SET_TIMER_FIELD_NUMBER: _ClassVar[int]
    CANCEL_TIMER_FIELD_NUMBER: _ClassVar[int]
    LIST_TIMERS_FIELD_NUMBER: _ClassVar[int]
    APPEND_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    container: int
    lock: Lock
    lock_all: Nothing
    unlock: Nothing
    read: bytes
    write: Entry
    scan: Scan
    count: int
    wait: Wait
    notify: bytes
    spawn: Spawn
    scan_back: Scan
    set_timer: SetTimer
    cancel_timer: str
    list_timers: ListTimers
    append: bytes
    query: Query
    def __init__(self, container: _Optional[int] = ..., lock: _Optional[_Union[Lock, _Mapping]] = ..., lock_all: _Optional[_Union[Nothing, _Mapping]] = ..., unlock: _Optional[_Union[Nothing, _Mapping]] = ..., read: _Optional[bytes] = ..., write: _Optional[_Union[Entry, _Mapping]] = ..., scan: _Optional[_Union[Scan, _Mapping]] = ..., count: _Optional[int] = ..., wait: _Optional[_Union[Wait, _Mapping]] = ..., notify: _Optional[bytes] = ..., spawn: _Optional[_Union[Spawn, _Mapping]] = ..., scan_back: _Optional[_Union[Scan, _Mapping]] = ..., set_timer: _Optional[_Union[SetTimer, _Mapping]] = ..., cancel_timer: _Optional[str] = ..., list_timers: _Optional[_Union[ListTimers, _Mapping]] = ..., append: _Optional[bytes] = ..., query: _Optional[_Union[Query, _Mapping]] = ...) -> None: ...

class Lock(_message.Message):
    __slots__ = ("keys",)
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, keys: _Optional[_Iterable[bytes]] = ...) -> None: ...

class Entry(_message.Message):
    __slots__ = ("key", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ...) -> None: ...

class Scan(_message.Message):
    __slots__ = ("start", "end", "limit")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    start: bytes
    end: bytes
    limit: int
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., limit: _Optional[int] = ...) -> None: ...

class Query(_message.Message):
    __slots__ = ("keys", "index", "reverse", "limit", "cursor")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    keys: KeyRange
    index: IndexRange
    reverse: bool
    limit: int
    cursor: str
    def __init__(self, keys: _Optional[_Union[KeyRange, _Mapping]] = ..., index: _Optional[_Union[IndexRange, _Mapping]] = ..., reverse: _Optional[bool] = ..., limit: _Optional[int] = ..., cursor: _Optional[str] = ...) -> None: ...

class KeyRange(_message.Message):
    __slots__ = ("start", "end")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    start: bytes
    end: bytes
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ...) -> None: ...

class IndexRange(_message.Message):
    __slots__ = ("index", "equal", "start", "end", "starts_with")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    EQUAL_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    STARTS_WITH_FIELD_NUMBER: _ClassVar[int]
    index: int
    equal: _containers.RepeatedScalarFieldContainer[str]
    start: str
    end: str
    starts_with: str
    def __init__(self, index: _Optional[int] = ..., equal: _Optional[_Iterable[str]] = ..., start: _Optional[str] = ..., end: _Optional[str] = ..., starts_with: _Optional[str] = ...) -> None: ...

class Wait(_message.Message):
    __slots__ = ("until_ms",)
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    until_ms: int
    def __init__(self, until_ms: _Optional[int] = ...) -> None: ...

class Spawn(_message.Message):
    __slots__ = ("words", "delay_ms", "json_words")
    WORDS_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    JSON_WORDS_FIELD_NUMBER: _ClassVar[int]
    words: _containers.RepeatedScalarFieldContainer[str]
    delay_ms: int
    json_words: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, words: _Optional[_Iterable[str]] = ..., delay_ms: _Optional[int] = ..., json_words: _Optional[_Iterable[int]] = ...) -> None: ...

class SetTimer(_message.Message):
    __slots__ = ("name", "words", "delay_ms", "json_words")
    NAME_FIELD_NUMBER: _ClassVar[int]
    WORDS_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    JSON_WORDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    words: _containers.RepeatedScalarFieldContainer[str]
    delay_ms: int
    json_words: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, name: _Optional[str] = ..., words: _Optional[_Iterable[str]] = ..., delay_ms: _Optional[int] = ..., json_words: _Optional[_Iterable[int]] = ...) -> None: ...

class ListTimers(_message.Message):
    __slots__ = ("prefix", "limit")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    limit: int
    def __init__(self, prefix: _Optional[str] = ..., limit: _Optional[int] = ...) -> None: ...

class Timer(_message.Message):
    __slots__ = ("name", "due_ms", "words")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DUE_MS_FIELD_NUMBER: _ClassVar[int]
    WORDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    due_ms: int
    words: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., due_ms: _Optional[int] = ..., words: _Optional[_Iterable[str]] = ...) -> None: ...

class Result(_message.Message):
    __slots__ = ("entries", "count", "timers", "earlier", "cursor")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    TIMERS_FIELD_NUMBER: _ClassVar[int]
    EARLIER_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[Entry]
    count: int
    timers: _containers.RepeatedCompositeFieldContainer[Timer]
    earlier: _containers.RepeatedCompositeFieldContainer[Result]
    cursor: str
    def __init__(self, entries: _Optional[_Iterable[_Union[Entry, _Mapping]]] = ..., count: _Optional[int] = ..., timers: _Optional[_Iterable[_Union[Timer, _Mapping]]] = ..., earlier: _Optional[_Iterable[_Union[Result, _Mapping]]] = ..., cursor: _Optional[str] = ...) -> None: ...
