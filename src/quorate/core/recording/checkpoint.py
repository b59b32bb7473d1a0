"""A manager as bytes.

A pickle, because the manager is a web of objects that refer to each other. It is never read by `pickle`: `restoring` makes values and
state objects only. Documents stand beside the pickle.

A class is written as the call `type(TAG)`, with its tag from `tags`. A class without a tag is written by module and name, so that the
recording goes on; the tests report it.
"""

from __future__ import annotations

import enum
import io
import pickle
from types import MethodType
from typing import Any

import msgspec
from lxml import etree

from quorate.core.manager import Manager
from quorate.model.cib import Cib

from .tags import CLASS_TAGS, METHOD_TAGS, BoundMethod, CibReference, StructFields


class CibText(msgspec.Struct, frozen=True, array_like=True):
    """A CIB: the attributes of its element, and the text of each child. `changes`: its `configuration_changes`."""

    changes: int
    attributes: dict[str, str]
    children: tuple[bytes, ...]


class Checkpoint(msgspec.Struct, frozen=True, array_like=True):
    manager: bytes
    documents: tuple[CibText, ...]


_encoder = msgspec.msgpack.Encoder()


def taken(manager: Manager) -> bytes:
    """A checkpoint of the manager. Raises pickle.PicklingError for what no checkpoint can hold."""
    return finished(StatePickler, manager)


def finished(kind: type[StatePickler], manager: Manager) -> bytes:
    file = io.BytesIO()
    pickler = kind(file, protocol=5)
    pickler.documents = []
    pickler.dump(manager)
    return _encoder.encode(Checkpoint(file.getvalue(), tuple(pickler.documents)))


class StatePickler(pickle.Pickler):
    documents: list[CibText]

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, msgspec.Struct):
            return reduce_struct(value)
        if isinstance(value, type):
            return (type, (CLASS_TAGS[value],)) if value in CLASS_TAGS else NotImplemented
        if isinstance(value, Cib):
            self.documents.append(self.text(value))
            return CibReference, (len(self.documents) - 1,)
        if isinstance(value, MethodType):
            if value.__func__ not in METHOD_TAGS:
                raise pickle.PicklingError(
                    f"the method {value.__func__.__qualname__} has no tag in core/recording/tags.py"
                )
            return BoundMethod, (METHOD_TAGS[value.__func__], value.__self__)
        if isinstance(value, enum.Enum):  # by itself some releases of Python name `getattr`
            return type(value), (value.value,)
        return NotImplemented

    def text(self, cib: Cib) -> CibText:
        return text_of(cib, cib.configuration_changes)


def reduce_struct(value: msgspec.Struct) -> tuple[object, ...]:
    """Return how a struct is pickled: with the names of its fields, so that their order may change."""
    return StructFields, (type(value), msgspec.structs.asdict(value))


def text_of(cib: Cib, changes: int) -> CibText:
    configuration = cib.configuration
    children = tuple(
        cib.configuration_text()
        if child is configuration
        else etree.tostring(child, encoding="utf-8", xml_declaration=False)
        for child in cib.root
    )
    return CibText(changes, {str(name): str(value) for name, value in cib.root.attrib.items()}, children)
