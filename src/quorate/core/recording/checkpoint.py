"""A manager as bytes.

A pickle, because the manager is a web of objects that refer to each other. It is never read by `pickle`: `restoring` makes values and
state objects only. Documents stand beside the pickle.
"""

from __future__ import annotations

import enum
import io
import pickle
from types import MethodType
from typing import Any

import msgspec
from lxml import etree

from quorate.core.alerts import Alerts
from quorate.core.controller import Controller
from quorate.core.executor import Executor
from quorate.core.manager import Manager
from quorate.core.manager.arbitration_inputs import ArbitrationInputs
from quorate.model.cib import Cib

# What objects of the manager call each other by. A checkpoint names one of these with its owner, and nothing else that can be called.
WIRES = {
    function.__qualname__: function
    for function in (
        Alerts._dropped, Alerts._keep, Alerts._put_question, Controller._tell_habit, Executor._log, Executor.new_call,
        Executor.activities, ArbitrationInputs._all_have, ArbitrationInputs._place, ArbitrationInputs._serves, ArbitrationInputs._wall,
        Manager._active, Manager._epoch, Manager._outdated, Manager._proposal, Manager._running, Manager._serves, Manager._stop_ms,
        Manager._only_tells,
    )
}  # fmt: skip
OWNERS: dict[str, type] = {owner.__name__: owner for owner in (Alerts, Controller, Executor, ArbitrationInputs, Manager)}


class BoundMethod:
    """The placeholder for a method of an object in a checkpoint."""


class CibReference:
    """The placeholder for a `Cib` in a checkpoint: its number among the documents."""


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
        if isinstance(value, Cib):
            self.documents.append(self.text(value))
            return CibReference, (len(self.documents) - 1,)
        if isinstance(value, MethodType):
            name = value.__func__.__qualname__
            if WIRES.get(name) is not value.__func__:
                raise pickle.PicklingError(f"no checkpoint knows the method {name}")
            return BoundMethod, (name, value.__self__)
        if isinstance(value, enum.Enum):  # by itself some releases of Python name `getattr`
            return type(value), (value.value,)
        return NotImplemented

    def text(self, cib: Cib) -> CibText:
        return text_of(cib, cib.configuration_changes)


def text_of(cib: Cib, changes: int) -> CibText:
    configuration = cib.configuration
    children = tuple(
        cib.configuration_text() if child is configuration else etree.tostring(child, encoding="utf-8", xml_declaration=False)
        for child in cib.root
    )
    return CibText(changes, {str(name): str(value) for name, value in cib.root.attrib.items()}, children)
