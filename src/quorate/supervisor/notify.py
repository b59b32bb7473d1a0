"""What systemd is told of the node (`Type=notify`): that it runs, that it stops, and its state in words for `systemctl status`."""

from __future__ import annotations

import os
import socket
from collections.abc import Sequence


class Notifier:
    """Tells systemd the state of the node. It is silent where nobody listens. Texts go out once, when they change. `nodes`: the names, in
    the order of the settings."""

    def __init__(self, address: str | None, nodes: Sequence[str] = ()) -> None:
        self.nodes = nodes
        self.given = address or ""
        self._address = None if not address else "\0" + address[1:] if address.startswith("@") else address
        self._is_ready = False
        self._status = ""

    @classmethod
    def from_environment(cls, nodes: Sequence[str]) -> Notifier:
        """Takes the address out, so that no child speaks for the node."""
        return cls(os.environ.pop("NOTIFY_SOCKET", None), nodes)

    def sees(self, view: int) -> None:
        """The members of the manager's view, a bit for each node. The node runs when it has one."""
        members = [name for place, name in enumerate(self.nodes) if view >> place & 1]
        if not members:
            return self.waits("Looks for the other nodes")
        ready = [] if self._is_ready else ["READY=1"]
        self._is_ready = True
        self._say(f"In the cluster: {' '.join(members)} ({len(members)} of {len(self.nodes)} nodes)", *ready)

    def waits(self, what: str, *, is_ready: bool = False) -> None:
        """Show what the node waits for. With `is_ready`, systemd stops waiting for the node's start."""
        ready = ["READY=1"] if is_ready and not self._is_ready else []
        self._is_ready = self._is_ready or is_ready
        self._say(what, *ready)

    def stops(self, what: str) -> None:
        self._say(what, "STOPPING=1")

    def _say(self, status: str, *variables: str) -> None:
        if self._address is None or (status == self._status and not variables):
            return
        self._status = status
        message = "\n".join([*variables, f"STATUS={status}"]).encode()
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as connection:
            connection.setblocking(False)  # the guardian of a node waits for nobody
            try:
                connection.sendto(message, self._address)
            except OSError:
                self._status = ""  # said again at the next look
                self._is_ready = self._is_ready and "READY=1" not in variables
