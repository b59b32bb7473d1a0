"""What a waiting command knows about its own change."""

from __future__ import annotations

import msgspec

from quorate.model.cib import Cib


class AwaitedChange(msgspec.Struct, kw_only=True):
    """A change that a command has requested."""

    before: Cib | None = None  # None if it is not known, so that any service may be touched
    names: tuple[str, ...] = ()  # the command's arguments; those that name a resource are touched
    target_node: str = ""  # where the named resources should run
    emptied_nodes: tuple[str, ...] = ()  # where nothing should run, or none of the named resources
