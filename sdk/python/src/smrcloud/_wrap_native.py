"""Changes what a built-in function of CPython does, also for code that holds it already.

An assignment to `time.time` would miss an earlier `from time import time`, and a `default_factory` that
pydantic's native code has stored. So the function object itself changes.
"""

import ctypes
import gc
import struct
from collections.abc import Mapping
from functools import partial
from types import BuiltinFunctionType, ClassMethodDescriptorType, ModuleType
from typing import Any

from ._wrap import Function, wrap, wrapped

# CPython's PyCFunctionObject after its header: m_ml, m_self, m_module, m_weakreflist and vectorcall.
_FUNCTION = struct.Struct("5P")
# PyMethodDef: ml_name, ml_meth, ml_flags and ml_doc.
_DEFINITION = struct.Struct("PPiP")
_METH_VARARGS_AND_KEYWORDS = 3


def wrap_native(module: ModuleType, name: str, wrapper: Function) -> None:
    """As `wrap`, for a function that is written in C."""
    function = getattr(module, name)
    if type(function) is not BuiltinFunctionType:
        # Another library has replaced it.
        wrap(module, name, wrapper)
        return
    create = ctypes.PYFUNCTYPE(ctypes.py_object, *[ctypes.c_void_p] * 3)
    original = create(("PyCFunction_NewEx", ctypes.pythonapi))(*_FUNCTION.unpack(_memory_of(function))[:3])
    _redirect(function, partial(wrapper, original))


def wrap_native_methods(wrappers: Mapping[tuple[type, str], Function]) -> None:
    """As `wrap`, for methods of types that are written in C, and for their bound methods that exist."""
    existing = _native_functions()
    for (kind, name), wrapper in wrappers.items():
        original = vars(kind)[name]
        is_of_class = isinstance(original, ClassMethodDescriptorType)
        method = wrapped(original, wrapper)
        # The type refuses `setattr`. This is the dictionary behind its read-only view.
        gc.get_referents(vars(kind))[0][name] = classmethod(method) if is_of_class else method
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(kind))
        for bound in (each for each in existing if each.__name__ == name):
            owner = bound.__self__
            if kind in getattr(owner if is_of_class else type(owner), "__mro__", ()):
                _redirect(bound, partial(method, owner))


def _redirect(function: Any, target: Function) -> None:
    """Turns a built-in function into `PyObject_Call(target, args, kwargs)`."""
    memory = _memory_of(function)
    definition, _, module, weak_references, _ = _FUNCTION.unpack(memory)
    name, _, _, doc = _DEFINITION.unpack(ctypes.string_at(definition, _DEFINITION.size))
    call = ctypes.cast(ctypes.pythonapi.PyObject_Call, ctypes.c_void_p).value
    changed = ctypes.create_string_buffer(_DEFINITION.pack(name, call, _METH_VARARGS_AND_KEYWORDS, doc))
    # `repr` and `pickle` treat the function as before only if it belongs to a module.
    owner = type("Redirected", (ModuleType,), {"__call__": staticmethod(target)})(function.__name__)
    for needed_forever in (changed, owner):
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(needed_forever))
    # One assignment, so that no other thread calls a function that is half changed.
    memory[:] = _FUNCTION.pack(ctypes.addressof(changed), id(owner), module, weak_references, 0)


def _native_functions() -> list[BuiltinFunctionType]:
    was_frozen = gc.get_freeze_count() > 0
    gc.unfreeze()
    found = [each for each in gc.get_objects() if type(each) is BuiltinFunctionType]
    if was_frozen:
        gc.freeze()
    return found


def _memory_of(function: BuiltinFunctionType) -> memoryview:
    """The layout is no official interface, so it is checked before anything is written."""
    if type(function).__basicsize__ == object.__basicsize__ + _FUNCTION.size:
        fields = (ctypes.c_char * _FUNCTION.size).from_address(id(function) + object.__basicsize__)
        memory = memoryview(fields).cast("B")
        if _FUNCTION.unpack(memory)[1] == id(function.__self__):
            return memory
    raise RuntimeError("its built-in functions have an unknown layout")
