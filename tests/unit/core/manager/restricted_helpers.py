"""A fake client connection, shared by test_restricted.py and other test files."""

from __future__ import annotations

import itertools
from typing import Any

from quorate.model.messages import protocol
from quorate.tools.client import _require_reply_type

from .rig import ManagerRig


class UserWire:
    """One user's connection to the manager of a rig."""

    client = user = ""

    def __init__(self, node: ManagerRig, who: str) -> None:
        self._node, self._who = node, who
        self._serials = itertools.count(1)

    def new_key(self) -> str:
        return f"{self._who}-{next(self._serials)}"

    def next_serial(self) -> int:
        return next(self._serials)

    def ask(self, request: protocol.Request, answer: type[Any], *, timeout: float = 0) -> Any:
        return _require_reply_type(self._node.ask(request, user=self._who), answer)

    def change(self, request: protocol.Request, request_key: str, *, timeout: float = 0) -> protocol.Reply:
        return self.ask(request, protocol.Reply)

    def close(self) -> None:
        pass
