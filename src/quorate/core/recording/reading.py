"""A restricted unpickler for the checkpoints in recordings, which are untrusted input.

A checkpoint is the saved state of a cluster manager. The reader can build values and state objects of this program and
plain containers, and nothing else.

`pickle.Unpickler` is not used, because it calls any class that it is allowed to find, and a pickle can set attributes
of classes. Instead, each opcode is executed by a few lines that spell out what they accept. Only classes of
`quorate.core` and `quorate.model` that are already loaded can be used. A class is never a value itself, and a pickle
cannot name a function.

A checkpoint names a class by a fixed tag (see `tags`). A class is "retired" if this release no longer has it; its
values are dropped. The state of an earlier release is migrated while it is read, by the tables in `format_1` and
`migrations`.

Source: the opcodes as `pickletools` describes them.
"""

from __future__ import annotations

import enum
import pickletools
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.model.options.reading import DEFAULT_CLUSTER_OPTIONS, ClusterOptions
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from . import format_1
from .migrations import RETIRED_TAGS, migrate_names
from .tags import CLASS_TAGS, CLASSES, StructFields

ALLOWED_PACKAGES = ("quorate.core.", "quorate.model.")
BYTES_MAX = 256 * 1024 * 1024
_CONTAINERS = {
    ("builtins", "list"): list, ("builtins", "dict"): dict, ("builtins", "set"): set, ("builtins", "int"): int,
    ("collections", "OrderedDict"): OrderedDict, ("collections", "deque"): deque, ("collections", "Counter"): Counter,
    ("collections", "defaultdict"): defaultdict,
}  # fmt: skip
_REBUILD = object()  # Represents msgspec's `rebuild`, which builds a struct from keyword fields.
_BY_TAG = object()  # Stands for `type(TAG)`, by which a checkpoint names a class.
RETIRED_VALUE = object()  # The placeholder for a retired class and for each of its values.
_UNSET = ("msgspec._core", "UNSET")  # The value of a field that was omitted.
_CONSTANTS = {"NONE": None, "NEWTRUE": True, "NEWFALSE": False}
_LITERAL_OPCODES = frozenset(
    {
        "BININT",
        "BININT1",
        "BININT2",
        "LONG1",
        "LONG4",
        "BINFLOAT",
        "SHORT_BINUNICODE",
        "BINUNICODE",
        "BINUNICODE8",
        "SHORT_BINBYTES",
        "BINBYTES",
        "BINBYTES8",
    }
)
_EMPTY_CONTAINERS: Mapping[str, Callable[[], object]] = {
    "EMPTY_LIST": list,
    "EMPTY_DICT": dict,
    "EMPTY_SET": set,
    "EMPTY_TUPLE": tuple,
}
_TUPLE_LENGTHS = {"TUPLE1": 1, "TUPLE2": 2, "TUPLE3": 3}


class CheckpointError(LocalizedError):
    """A checkpoint cannot be read: it is damaged, from another release, or not written by this program.

    The message is worded as the end of a sentence.
    """


class _ClassReference(msgspec.Struct, frozen=True):
    """A class reference on the stack. The wrapper lets a pickle instantiate the class, but never use it as a value."""

    target: Any  # The class, or one of the placeholders above.
    # Set if the class was named as in the first checkpoint format, which has its own order of fields.
    format_1_tag: str = ""


class _Mark:
    """The stack marker that the MARK opcode pushes."""

    pass


class PickleReader:
    """A reader for one untrusted pickle.

    `factories` maps a class to a function of the caller that builds the value in its place.

    After `read`, `restored_objects` lists the objects whose attributes were restored.
    """

    def __init__(self, data: bytes, factories: Mapping[type, Callable[..., object]]) -> None:
        self._data = data
        self._factories = factories
        self._stack: list[Any] = []
        self._memo: list[Any] = []
        self._has_retired = False
        self._incomplete_dicts: dict[int, object] = {}  # The dicts from which a retired value was dropped, by `id()`.
        self.restored_objects: list[object] = []

    def read(self) -> object:
        """Return the value that the pickle holds. Raises CheckpointError."""
        if len(self._data) > BYTES_MAX:
            raise CheckpointError(say("recordings.too-long", most=BYTES_MAX))
        try:
            for instruction, argument, _ in pickletools.genops(self._data):
                if instruction.name == "STOP":
                    return self._pop_value()
                self._execute_opcode(instruction.name, argument)
        except CheckpointError:
            raise
        except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError, RecursionError) as error:
            reason = f"{type(error).__name__}: {str(error)[:200]}"
            raise CheckpointError(say("recordings.other-release", why=reason)) from None
        raise CheckpointError(say("recordings.no-end"))

    def _pop_value(self) -> Any:
        value = self._stack.pop()
        if isinstance(value, _Mark):
            raise CheckpointError(say("recordings.no-value"))
        return value

    def _pop_to_mark(self) -> list[Any]:
        values: list[Any] = []
        while not isinstance(self._stack[-1], _Mark):
            values.append(self._pop_value())
        self._stack.pop()
        return values[::-1]

    def _execute_opcode(self, name: str, argument: Any) -> None:
        stack = self._stack
        if name in _LITERAL_OPCODES:
            stack.append(argument)
        elif name in _CONSTANTS:
            stack.append(_CONSTANTS[name])
        elif name in _EMPTY_CONTAINERS:
            stack.append(_EMPTY_CONTAINERS[name]())
        elif name in _TUPLE_LENGTHS:
            stack.append(tuple([self._pop_value() for _ in range(_TUPLE_LENGTHS[name])][::-1]))
        elif name in _OPCODE_HANDLERS:
            _OPCODE_HANDLERS[name](self, argument)
        else:
            raise CheckpointError(say("recordings.instruction", name=name))

    def _on_proto(self, number: int) -> None:
        if number > 5:
            raise CheckpointError(say("recordings.pickle-version", number=number))

    def _on_frame(self, _: int) -> None:
        return

    def _on_mark(self, _: None) -> None:
        self._stack.append(_Mark())

    def _on_memoize(self, _: None) -> None:
        self._memo.append(self._stack[-1])

    def _on_binget(self, number: int) -> None:
        self._stack.append(self._memo[number])

    _on_long_binget = _on_binget

    def _on_pop(self, _: None) -> None:
        self._stack.pop()

    def _on_pop_mark(self, _: None) -> None:
        self._pop_to_mark()

    def _is_retired_value(self, value: object) -> bool:
        return self._has_retired and (
            value is RETIRED_VALUE or (type(value) is tuple and any(map(self._is_retired_value, value)))
        )

    def _without_retired(self, values: list[Any]) -> list[Any]:
        return [value for value in values if not self._is_retired_value(value)]

    def _on_tuple(self, _: None) -> None:
        self._stack.append(tuple(self._pop_to_mark()))

    def _on_frozenset(self, _: None) -> None:
        self._stack.append(frozenset(self._without_retired(self._pop_to_mark())))

    def _on_append(self, _: None) -> None:
        self._extend([self._pop_value()])

    def _on_appends(self, _: None) -> None:
        self._extend(self._pop_to_mark())

    def _extend(self, values: list[Any]) -> None:
        container, values = self._stack[-1], self._without_retired(values)
        if isinstance(container, deque):
            deque.extend(container, values)
        elif container is not RETIRED_VALUE:
            list.extend(container, values)

    def _on_additems(self, _: None) -> None:
        values = self._without_retired(self._pop_to_mark())
        set.update(self._stack[-1], values)

    def _on_setitem(self, _: None) -> None:
        value = self._pop_value()
        self._set_items([self._pop_value(), value])

    def _on_setitems(self, _: None) -> None:
        self._set_items(self._pop_to_mark())

    def _set_items(self, pairs: list[Any]) -> None:
        mapping = self._stack[-1]
        set_item = OrderedDict.__setitem__ if isinstance(mapping, OrderedDict) else dict.__setitem__
        for index in range(0, len(pairs), 2):
            if self._is_retired_value((mapping, pairs[index], pairs[index + 1])):
                self._incomplete_dicts[id(mapping)] = mapping
            else:
                set_item(mapping, pairs[index], pairs[index + 1])

    def _on_stack_global(self, _: None) -> None:
        name, module = self._pop_value(), self._pop_value()
        if (module, name) == _UNSET:
            self._stack.append(msgspec.UNSET)
            return
        if not isinstance(module, str) or not isinstance(name, str):
            raise CheckpointError(say("recordings.nameless-class"))
        if name == "rebuild" and module.startswith("msgspec."):
            self._stack.append(_ClassReference(_REBUILD))
        elif (module, name) == ("builtins", "type"):
            self._stack.append(_ClassReference(_BY_TAG))
        elif tag := format_1.CLASS_TAGS.get(module, {}).get(name):
            self._stack.append(_ClassReference(self._tagged_class(tag), tag))
        else:
            self._stack.append(_ClassReference(_untagged_class(module, name)))

    def _tagged_class(self, tag: str) -> object:
        if tag in RETIRED_TAGS:
            self._has_retired = True
            return RETIRED_VALUE
        if tag not in CLASSES:
            raise CheckpointError(say("recordings.unknown-class", name=str(tag)[:80]))
        return CLASSES[tag]

    def _on_newobj(self, _: None) -> None:
        """Create an object without its state. None of its own methods is called."""
        arguments, cls = self._pop_value(), self._pop_class().target
        if cls is RETIRED_VALUE:
            self._stack.append(RETIRED_VALUE)
            return
        if not isinstance(cls, type) or issubclass(cls, (msgspec.Struct, enum.Enum)) or cls in self._factories:
            raise CheckpointError(say("recordings.wrong-object"))
        base = next((kind for kind in (list, dict, set, tuple, int, str) if issubclass(cls, kind)), object)
        self._stack.append(base.__new__(cls, *arguments))

    def _pop_class(self) -> _ClassReference:
        reference = self._stack.pop()
        if not isinstance(reference, _ClassReference):
            raise CheckpointError(say("recordings.no-class"))
        return reference

    def _on_reduce(self, _: None) -> None:
        """Build a value from a class reference and its arguments."""
        arguments, reference = self._pop_value(), self._pop_class()
        cls = reference.target
        if cls is RETIRED_VALUE:
            self._stack.append(RETIRED_VALUE)
        elif cls is _BY_TAG:
            (tag,) = arguments
            self._stack.append(_ClassReference(self._tagged_class(tag)))
        elif cls is _REBUILD or cls is StructFields:
            owner, fields = arguments
            self._stack.append(self._build_struct(owner.target, fields))
        elif cls in self._factories:
            self._stack.append(self._factories[cls](*arguments))
            self._has_retired |= self._stack[-1] is RETIRED_VALUE
        elif cls is defaultdict:
            (kind,) = arguments
            self._stack.append(
                defaultdict(
                    kind.target if isinstance(kind, _ClassReference) and kind.target in _CONTAINERS.values() else None
                )
            )
        elif cls in _CONTAINERS.values():
            self._stack.append(cls(*arguments))
        elif issubclass(cls, enum.Enum):
            (value,) = arguments  # With more arguments, calling an enum creates a class.
            self._stack.append(cls(value))
        else:
            names = _field_order(reference, len(arguments))
            self._stack.append(self._build_struct(cls, dict(zip(names, arguments, strict=True))))

    def _build_struct(self, cls: Any, recorded_fields: dict[str, object]) -> object:
        if cls is RETIRED_VALUE:
            return RETIRED_VALUE
        fields = {name: value for name, value in recorded_fields.items() if not self._is_retired_value(value)}
        struct = _require_struct_class(cls)
        attribute_names = dict(zip(struct.__struct_encode_fields__, struct.__struct_fields__, strict=True))
        values = migrate_names(CLASS_TAGS.get(cls, ""), fields)
        if struct is ClusterOptions:  # An option that is newer than the recording has its default.
            values = {**msgspec.structs.asdict(DEFAULT_CLUSTER_OPTIONS), **values}
        try:
            return struct(**{attribute_names.get(name, name): value for name, value in values.items()})
        except TypeError:
            # A required field held a retired value.
            if len(fields) < len(recorded_fields) or id(recorded_fields) in self._incomplete_dicts:
                return RETIRED_VALUE
            raise

    def _on_build(self, _: None) -> None:
        """Write an object's state directly into it. No method of the object is called."""
        state, owner = self._pop_value(), self._stack[-1]
        if owner is RETIRED_VALUE:
            return
        if not type(owner).__module__.startswith(ALLOWED_PACKAGES) or isinstance(
            owner, (msgspec.Struct, enum.Enum, type)
        ):
            raise CheckpointError(say("recordings.changes-value", kind=type(owner).__name__))
        attributes, slots = state if isinstance(state, tuple) else (state, None)
        for name, value in migrate_names(
            CLASS_TAGS.get(type(owner), ""), {**(attributes or {}), **(slots or {})}
        ).items():
            if not isinstance(name, str) or name.startswith("__"):
                raise CheckpointError(say("recordings.sets", name=str(name)[:80]))
            object.__setattr__(owner, name, value)
        self.restored_objects.append(owner)


# Each `_on_*` method handles the opcode of that name.
_OPCODE_HANDLERS: Mapping[str, Callable[[PickleReader, Any], None]] = {
    name.removeprefix("_on_").upper(): handler
    for name, handler in vars(PickleReader).items()
    if name.startswith("_on_")
}


def _field_order(reference: _ClassReference, count: int) -> tuple[str, ...]:
    """Return the names of the fields of a struct that was stored with `count` fields by position."""
    tag = reference.format_1_tag
    return (
        format_1.EARLIER_FIELDS.get((tag, count))
        or format_1.FIELDS.get(tag)
        or _require_struct_class(reference.target).__struct_encode_fields__
    )[:count]


def _untagged_class(module: str, name: str) -> type:
    """Return a container type or a class that is already loaded. Nothing is imported, because an import runs code."""
    container_type = _CONTAINERS.get((module, name))
    if container_type is not None:
        return container_type
    cls = vars(sys.modules[module]).get(name) if module.startswith(ALLOWED_PACKAGES) and module in sys.modules else None
    if not isinstance(cls, type) or cls.__module__ != module or issubclass(cls, BaseException):
        raise CheckpointError(say("recordings.unknown-class", name=f"{module[:80]}.{name[:80]}"))
    return cls


def _require_struct_class(cls: object) -> type[msgspec.Struct]:
    if isinstance(cls, type) and issubclass(cls, msgspec.Struct):
        return cls
    raise CheckpointError(say("recordings.wrong-object"))
