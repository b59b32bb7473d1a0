"""Serializes the whole state of the manager as a *checkpoint*.

A recording consists of a checkpoint and the events that followed it. Replaying it reproduces the manager's decisions.

The format is a pickle, because the manager is a graph of objects that refer to each other. It is never loaded with
`pickle`; `restoring` reads it and creates only values and state objects. CIB documents are stored next to the pickle.

Each class has a *tag*, a fixed name from the module `tags` that survives renaming. The pickle names the class by the
call `type(TAG)`. A class without a tag is written by module and name, so that recording can continue; a unit test
reports such classes.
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
    """A serialized CIB: its `configuration_changes` counter, the attributes of its root element, and the XML text of
    each child.
    """

    configuration_changes: int = msgspec.field(name="changes")
    attributes: dict[str, str]
    children: tuple[bytes, ...]


class Checkpoint(msgspec.Struct, frozen=True, array_like=True):
    """A pickled manager, and the CIB documents that the pickle refers to by index."""

    manager: bytes
    documents: tuple[CibText, ...]


_encoder = msgspec.msgpack.Encoder()


def take_checkpoint(manager: Manager) -> bytes:
    """Return a checkpoint of the manager. Raises pickle.PicklingError for a value that a checkpoint cannot hold."""
    return dump_checkpoint(StatePickler, manager)


def dump_checkpoint(pickler_class: type[StatePickler], manager: Manager) -> bytes:
    file = io.BytesIO()
    pickler = pickler_class(file, protocol=5)
    pickler.documents = []
    pickler.dump(manager)
    return _encoder.encode(Checkpoint(file.getvalue(), tuple(pickler.documents)))


class StatePickler(pickle.Pickler):
    """Pickles a manager's state. It writes classes and methods by tag, and collects CIBs in `documents`."""

    documents: list[CibText]

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, msgspec.Struct):
            return reduce_struct(value)
        if isinstance(value, type):
            return (type, (CLASS_TAGS[value],)) if value in CLASS_TAGS else NotImplemented
        if isinstance(value, Cib):
            self.documents.append(self.serialize_document(value))
            return CibReference, (len(self.documents) - 1,)
        if isinstance(value, MethodType):
            if value.__func__ not in METHOD_TAGS:
                raise pickle.PicklingError(
                    f"the method {value.__func__.__qualname__} has no tag in core/recording/tags.py"
                )
            return BoundMethod, (METHOD_TAGS[value.__func__], value.__self__)
        # by default, some Python releases pickle an enum member through `getattr`
        if isinstance(value, enum.Enum):
            return type(value), (value.value,)
        return NotImplemented

    def serialize_document(self, cib: Cib) -> CibText:
        return serialize_cib(cib, cib.configuration_changes)


def reduce_struct(value: msgspec.Struct) -> tuple[object, ...]:
    """Return how a struct is pickled: with the encoded names of its fields, so that they can be reordered and renamed."""
    fields = zip(value.__struct_encode_fields__, msgspec.structs.astuple(value), strict=True)
    return StructFields, (type(value), dict(fields))


def serialize_cib(cib: Cib, configuration_changes: int) -> CibText:
    configuration = cib.configuration
    children = tuple(
        cib.configuration_text()
        if child is configuration
        else etree.tostring(child, encoding="utf-8", xml_declaration=False)
        for child in cib.root
    )
    return CibText(configuration_changes, {str(name): str(value) for name, value in cib.root.attrib.items()}, children)
