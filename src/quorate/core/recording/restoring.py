"""A manager from a checkpoint, which may come from a stranger."""

from __future__ import annotations

from types import MethodType
from typing import Any

import msgspec

from quorate.core.manager import Manager
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import parse_fragment
from quorate.model.node_names import ByNodeName
from quorate.model.sentences import say

from .checkpoint import OWNERS, WIRES, BoundMethod, Checkpoint, CibReference, CibText
from .former_names import ATTRIBUTES, METHOD_OWNERS
from .reading import ROOMS, CheckpointError, PickleReader

# ---- checkpoints of an earlier release -------------------------------------------------------------------------------
# A manager from a checkpoint of an earlier release gets what that release did not have.
# A manager that was just made stands beside it: what is missing is taken from there, and told to use the parts of the restored one. So
# most recordings can be played after an upgrade; whether the same comes of them, their digests say.



def complete(restored: object, fresh: object) -> None:
    """`fresh` must not be used any more."""
    pairs: dict[int, tuple[object, object]] = {}  # by the fresh one, which is kept so that its number stays its own
    _pair(restored, fresh, pairs)
    for old, new in list(pairs.values()):
        for name, value in vars(new).items():
            if name not in vars(old):
                object.__setattr__(old, name, _joined(value, pairs, set()))
        for former, place in _former(old):
            part, _, name = place.partition(".")
            object.__setattr__(vars(old)[part], name, vars(old).pop(former))


def _former(restored: object) -> list[tuple[str, str]]:
    """The attributes that the object still has under a former name, each with its place of today."""
    return [(former, place) for former, place in ATTRIBUTES.get(type(restored).__name__, {}).items() if former in vars(restored)]


def _is_part(value: object) -> bool:
    return type(value).__module__.startswith(ROOMS) and hasattr(value, "__dict__") and not isinstance(value, (msgspec.Struct, type))


def _pair(restored: object, fresh: object, pairs: dict[int, tuple[object, object]]) -> None:
    if id(fresh) in pairs or type(restored) is not type(fresh) or not _is_part(fresh):
        return
    pairs[id(fresh)] = restored, fresh
    for former, place in _former(restored):
        if "." not in place:
            vars(restored)[place] = vars(restored).pop(former)
    for name, value in vars(fresh).items():
        _pair(vars(restored).get(name), value, pairs)


def _joined(value: Any, pairs: dict[int, tuple[object, object]], seen: set[int]) -> Any:
    """A new part, which refers to the restored ones."""
    if id(value) in pairs:
        return pairs[id(value)][0]
    if isinstance(value, MethodType):
        return MethodType(value.__func__, _joined(value.__self__, pairs, seen))
    if _is_part(value) and id(value) not in seen:
        seen.add(id(value))
        for name, each in list(vars(value).items()):
            object.__setattr__(value, name, _joined(each, pairs, seen))
    return value


# ---- restoring -------------------------------------------------------------------------------------------------------


_decoder = msgspec.msgpack.Decoder(Checkpoint)


def _document(text: CibText) -> Cib:
    root = parse_fragment(b"<cib>" + b"".join(text.children) + b"</cib>")
    for name, value in text.attributes.items():
        root.set(name, value)
    return Cib.restored(root, text.changes)


def restore(data: bytes) -> Manager:
    """The manager as it was. Raises CheckpointError for whatever is no checkpoint of this release."""
    try:
        checkpoint = _decoder.decode(data)
        documents = [_document(text) for text in checkpoint.documents]
    except (msgspec.MsgspecError, CibError, ValueError) as error:
        raise CheckpointError(say("recordings.no-configuration", error=str(error))) from None

    def wire(name: object, owner: object) -> object:
        kind, _, method = name.partition(".") if isinstance(name, str) else ("", "", "")
        function = WIRES.get(f"{METHOD_OWNERS.get(kind, kind)}.{method}")
        if function is None or not isinstance(owner, OWNERS[function.__qualname__.partition(".")[0]]):
            raise CheckpointError(say("recordings.method", name=str(name)[:80]))
        return MethodType(function, owner)

    def document(number: object) -> object:
        if not isinstance(number, int) or not 0 <= number < len(documents):
            raise CheckpointError(say("recordings.no-document"))
        return documents[number]

    manager = PickleReader(checkpoint.manager, {BoundMethod: wire, CibReference: document, ByNodeName: ByNodeName}).read()
    if not isinstance(manager, Manager):
        raise CheckpointError(say("recordings.no-manager", kind=type(manager).__name__))
    try:
        complete(manager, Manager(manager.configuration))
    except Exception as error:  # whatever a stranger has put there
        why = f"{type(error).__name__}: {str(error)[:200]}"
        raise CheckpointError(say("recordings.not-whole", why=why)) from None
    return manager
