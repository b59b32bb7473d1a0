"""Requests whose answer is not due yet."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model import entries
from quorate.model.cib import acl
from quorate.model.ids import SECOND, ViewId
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say

from ..cluster import KnownCluster
from .answers import RC_INDETERMINATE, answer

OPEN_MAX = 2_000
WAIT_NS = 20 * SECOND
TIMER = "request-deadline"


class OpenRequest(msgspec.Struct):
    """A client's request that is not answered yet. `entry` is the log entry that was made of it; None for a fencing, which has several.
    `index` is where the entry stands in this view, once applied."""

    client: int
    serial: int
    request: protocol.Request
    entry: entries.Entry | None
    deadline: int
    index: int = 0
    view: ViewId | None = None
    applied: bool = False
    committed: bool = False
    logged: bool = False
    not_before: int = 0
    rc: int = 0
    message: Said = ""
    boot_id: str = ""  # of a fencing's target when it was asked for
    is_roots: bool = False


def _is_roots(event: ev.Asked) -> bool:
    """Root of a remote node can name anybody."""
    return event.user in acl.UNRESTRICTED and not event.remote


class OpenRequests:
    """The requests of clients that are not answered yet, by request id, in the order in which they came."""

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._open: dict[str, OpenRequest] = {}
        self._number = 0

    def __len__(self) -> int:
        return len(self._open)

    def __contains__(self, key: str) -> bool:
        return key in self._open

    def __iter__(self) -> Iterator[tuple[str, OpenRequest]]:
        """What is answered meanwhile is no trouble."""
        return iter(list(self._open.items()))

    def is_full(self, event: ev.Asked) -> bool:
        """Whether there is no room for another request of the one who asks. Root has as much room as all others together."""
        is_roots = _is_roots(event)
        return len(self._open) >= OPEN_MAX and sum(waiting.is_roots == is_roots for waiting in self._open.values()) >= OPEN_MAX

    def number(self) -> int:
        """Another one each time, in this manager's run."""
        self._number += 1
        return self._number

    def new_id(self) -> str:
        number = self.number()
        return f"{self._cluster.node}-{self._cluster.situation.incarnation}-{number}"

    def add(self, key: str, event: ev.Asked, entry: entries.Entry | None, deadline: int, boot_id: str = "") -> OpenRequest:
        waiting = self._open[key] = OpenRequest(
            client=event.client, serial=event.request.serial, request=event.request, entry=entry, deadline=deadline, boot_id=boot_id,
            is_roots=_is_roots(event),
        )  # fmt: skip
        return waiting

    def get(self, key: str) -> OpenRequest | None:
        return self._open.get(key)

    def find(self, fits: Callable[[OpenRequest], bool]) -> OpenRequest | None:
        return next((waiting for waiting in self._open.values() if fits(waiting)), None)

    def client_gone(self, client: int) -> None:
        self._open = {key: waiting for key, waiting in self._open.items() if waiting.client != client}

    def take_over(self, key: str, event: ev.Asked) -> list[fx.Answer]:
        """The same request once more while it is open: the answer goes to whoever asked last, and it is done once."""
        waiting = self._open.get(key)
        if waiting is None:
            return []
        message = say("refusals.asked-again")
        told = self.answer(waiting.client, waiting.serial, rc=RC_INDETERMINATE, message=message)
        waiting.client, waiting.serial = event.client, event.request.serial
        return [told]

    def close(self, key: str, rc: int = 0, message: Said = "") -> fx.Answer:
        """Close a request whose answer is due, and return that answer."""
        waiting = self._open.pop(key)
        return self.answer(waiting.client, waiting.serial, rc, message)

    def answer(self, client: int, serial: int, rc: int = 0, message: Said = "") -> fx.Answer:
        """An answer to a client, with the version of the configuration that it stands for."""
        version = self._cluster.state.cib.version
        data = {"version": [version.admin_epoch, version.epoch, version.num_updates]}
        return answer(client, serial, rc, message, data)
