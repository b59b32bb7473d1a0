"""A manager from a checkpoint, which may come from a stranger."""

from __future__ import annotations

from types import MethodType

import msgspec

from quorate.core.manager import Manager
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import parse_fragment
from quorate.model.node_names import ByNodeName
from quorate.model.sentences import say

from .checkpoint import OWNERS, WIRES, Checkpoint, Document, Text, Wire
from .completing import complete
from .reading import CheckpointError, Reader

_decoder = msgspec.msgpack.Decoder(Checkpoint)


def _document(text: Text) -> Cib:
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
        function = WIRES.get(name) if isinstance(name, str) else None
        if function is None or not isinstance(owner, OWNERS[function.__qualname__.partition(".")[0]]):
            raise CheckpointError(say("recordings.method", name=str(name)[:80]))
        return MethodType(function, owner)

    def document(number: object) -> object:
        if not isinstance(number, int) or not 0 <= number < len(documents):
            raise CheckpointError(say("recordings.no-document"))
        return documents[number]

    manager = Reader(checkpoint.manager, {Wire: wire, Document: document, ByNodeName: ByNodeName}).read()
    if not isinstance(manager, Manager):
        raise CheckpointError(say("recordings.no-manager", kind=type(manager).__name__))
    try:
        complete(manager, Manager(manager.configuration))
    except Exception as error:  # whatever a stranger has put there
        why = f"{type(error).__name__}: {str(error)[:200]}"
        raise CheckpointError(say("recordings.not-whole", why=why)) from None
    return manager

