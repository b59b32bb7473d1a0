"""Restores a cluster manager from a checkpoint (its saved state in a recording), so that the recording can be replayed.

The checkpoint may come from an untrusted source, or from an earlier release.
"""

from __future__ import annotations

from functools import reduce
from types import MethodType
from typing import Any

import msgspec

from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import parse_fragment
from quorate.model.encoding.decoding import decoded
from quorate.model.entries import Position
from quorate.model.node_names import ByNodeName
from quorate.model.sentences import say

from . import format_1
from .checkpoint import Checkpoint, CibText
from .migrations import ADDED_ATTRIBUTES, RETIRED_TAGS
from .reading import ALLOWED_PACKAGES, RETIRED_VALUE, CheckpointError, PickleReader
from .tags import CLASS_TAGS, CLASSES, METHODS, BoundMethod, CibReference

# A manager from a checkpoint of an earlier release lacks the attributes that were added since. They are copied from a
# freshly built manager, and rewired to refer to the parts (component objects) of the restored one. So most recordings
# can be replayed after an upgrade. The replay checks that each event still gives the recorded outputs.


def _add_missing_attributes(manager: Manager, objects: list[object]) -> None:
    """Give a restored manager the attributes that it lacks. `objects` lists all objects that were read from its
    checkpoint.
    """
    missing_attributes = [
        (owner, name, compute)
        for owner in objects
        for name, compute in ADDED_ATTRIBUTES.get(CLASS_TAGS.get(type(owner), ""), {}).items()
        if not hasattr(owner, name)
    ]
    # (restored, fresh), by `id(fresh)`. Keeping `fresh_part` alive keeps its id unique.
    pairs: dict[int, tuple[object, object]] = {}
    _pair_parts(manager, _fresh_manager(manager), pairs)
    for restored_part, fresh_part in [pair for pair in pairs.values() if _is_part(pair[1])]:
        for name, value in vars(fresh_part).items():
            if name not in vars(restored_part):
                object.__setattr__(restored_part, name, _rewire(value, pairs, set()))
        # A recorded attribute named `part.name` has moved into that part (see `migrations.RENAMED_ATTRIBUTES`).
        for path in [name for name in vars(restored_part) if "." in name]:
            *parts, name = path.split(".")
            owner = reduce(lambda outer, part: vars(outer)[part], parts, restored_part)
            object.__setattr__(owner, name, vars(restored_part).pop(path))
    for owner, name, compute in missing_attributes:
        object.__setattr__(owner, name, compute(owner, manager))


def _fresh_manager(restored: Manager) -> Manager:
    """Return a new manager with the same configuration. It has a replica of the log if the restored one has started."""
    fresh = Manager(restored.configuration)
    if restored.replication is not None:
        identity, stored = (
            restored.replication.identity,
            ev.StoredState(promised_epoch=0, position=Position(0, 0), cib=None),
        )
        started = ev.ManagerStarted(
            boot_id=identity.boot_id, incarnation=identity.incarnation, stored=stored, wall_time=0
        )
        fresh._cluster.replica = fresh._create_replica(started)
    return fresh


def _is_part(value: object) -> bool:
    return (
        type(value).__module__.startswith(ALLOWED_PACKAGES)
        and hasattr(value, "__dict__")
        and not isinstance(value, (msgspec.Struct, type))
    )


def _pair_parts(restored: object, fresh: object, pairs: dict[int, tuple[object, object]]) -> None:
    """Record in `pairs` which restored part corresponds to each fresh part, recursively.

    Mutable structs are paired too, because a new part may share one with its owner.
    """
    if id(fresh) in pairs or type(restored) is not type(fresh):
        return
    if isinstance(fresh, msgspec.Struct) and not fresh.__struct_config__.frozen:
        pairs[id(fresh)] = restored, fresh
    elif _is_part(fresh):
        pairs[id(fresh)] = restored, fresh
        for name, value in vars(fresh).items():
            _pair_parts(vars(restored).get(name), value, pairs)


def _rewire(value: Any, pairs: dict[int, tuple[object, object]], visited_ids: set[int]) -> Any:
    """Return `value`, with its references to fresh parts replaced by references to the restored ones."""
    if id(value) in pairs:
        return pairs[id(value)][0]
    if isinstance(value, MethodType):
        return MethodType(value.__func__, _rewire(value.__self__, pairs, visited_ids))
    if _is_part(value) and id(value) not in visited_ids:
        visited_ids.add(id(value))
        for name, attribute in list(vars(value).items()):
            object.__setattr__(value, name, _rewire(attribute, pairs, visited_ids))
    return value


_decoder = msgspec.msgpack.Decoder(Checkpoint)


def _restore_cib(text: CibText) -> Cib:
    root = parse_fragment(b"<cib>" + b"".join(text.children) + b"</cib>")
    for name, value in text.attributes.items():
        root.set(name, value)
    return Cib.restore(root, text.configuration_changes)


def _bind_method(name: object, owner: object) -> object:
    tag = format_1.METHOD_TAGS.get(name, name) if isinstance(name, str) else ""
    if tag in RETIRED_TAGS or owner is RETIRED_VALUE:
        return RETIRED_VALUE
    if tag not in METHODS or not isinstance(owner, CLASSES[tag.partition(".")[0]]):
        raise CheckpointError(say("recordings.method", name=str(name)[:80]))
    return MethodType(METHODS[tag], owner)


def restore_manager(data: bytes) -> Manager:
    """Return the manager that a checkpoint holds. Raises CheckpointError if `data` is not a checkpoint that this
    release can read.
    """
    try:
        checkpoint = decoded(_decoder, data)
        documents = [_restore_cib(text) for text in checkpoint.documents]
    except (msgspec.MsgspecError, CibError, ValueError) as error:
        raise CheckpointError(say("recordings.no-configuration", error=str(error))) from None

    def document_at(number: object) -> object:
        if not isinstance(number, int) or not 0 <= number < len(documents):
            raise CheckpointError(say("recordings.no-document"))
        return documents[number]

    reader = PickleReader(
        checkpoint.manager, {BoundMethod: _bind_method, CibReference: document_at, ByNodeName: ByNodeName}
    )
    manager = reader.read()
    if not isinstance(manager, Manager):
        raise CheckpointError(say("recordings.no-manager", kind=type(manager).__name__))
    try:
        _add_missing_attributes(manager, reader.restored_objects)
    except Exception as error:  # Untrusted data can cause any exception.
        reason = f"{type(error).__name__}: {str(error)[:200]}"
        raise CheckpointError(say("recordings.not-whole", why=reason)) from None
    return manager
