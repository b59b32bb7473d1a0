"""Notifies systemd (`Type=notify`) that the node is ready or stopping, and sets the status text for `systemctl status`."""

from __future__ import annotations

import os
import socket
from collections.abc import Sequence


class Notifier:
    """Sends the node's state to systemd. It does nothing if there is no notification socket, and sends a status text
    only when it changes.

    `nodes` has the node names in the order of the settings.
    """

    def __init__(self, address: str | None, nodes: Sequence[str] = ()) -> None:
        self.nodes = nodes
        self.socket_address = address or ""
        self._address = None if not address else "\0" + address[1:] if address.startswith("@") else address
        self._is_ready = False
        self._status = ""

    @classmethod
    def from_environment(cls, nodes: Sequence[str]) -> Notifier:
        """Create a notifier from `NOTIFY_SOCKET`, and remove the variable so that no child notifies on behalf of the
        node.
        """
        return cls(os.environ.pop("NOTIFY_SOCKET", None), nodes)

    def report_members(self, view: int) -> None:
        """Report the current cluster members. `view` is a bit mask with one bit for each entry of `nodes`.

        The node counts as ready once the mask is not empty.
        """
        members = [name for index, name in enumerate(self.nodes) if view >> index & 1]
        if not members:
            return self.report_waiting("Looking for the other nodes")
        variables = [] if self._is_ready else ["READY=1"]
        self._is_ready = True
        self._send(f"In the cluster: {' '.join(members)} ({len(members)} of {len(self.nodes)} nodes)", *variables)

    def report_waiting(self, status: str, *, is_ready: bool = False) -> None:
        """Report what the node is waiting for. With `is_ready`, systemd stops waiting for the unit to start."""
        variables = ["READY=1"] if is_ready and not self._is_ready else []
        self._is_ready = self._is_ready or is_ready
        self._send(status, *variables)

    def report_stopping(self, status: str) -> None:
        self._send(status, "STOPPING=1")

    def _send(self, status: str, *variables: str) -> None:
        if self._address is None or (status == self._status and not variables):
            return
        self._status = status
        message = "\n".join([*variables, f"STATUS={status}"]).encode()
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as connection:
                connection.setblocking(False)  # The supervisor must never block.
                connection.sendto(message, self._address)
        except OSError:
            self._status = ""  # Send it again at the next check.
            self._is_ready = self._is_ready and "READY=1" not in variables
