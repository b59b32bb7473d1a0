"""Sends log entries to systemd's journal with fields, so that `journalctl QUORATE_RESOURCE=web` finds them.

Source: systemd's "Native Journal Protocol".
"""

from __future__ import annotations

import socket
from collections.abc import Mapping

from quorate.model.sentences import LocalizedText
from quorate.model.words import in_words

SOCKET_PATH = "/run/systemd/journal/socket"
_VALUE_CHARACTERS_MAX = 4096
_DAEMON_FACILITY = "3"


class Journal:
    """A connection to the journal that never waits. `node` is the subject of the entries that name no other."""

    def __init__(self, node: str, path: str = SOCKET_PATH) -> None:
        self._node, self._path = node, path

    def send(self, priority: int, code: str, message: str, fields: Mapping[str, LocalizedText]) -> bool:
        """Send an entry, and return whether the journal has taken it."""
        values = {
            "MESSAGE": message,
            "PRIORITY": str(priority),
            "SYSLOG_FACILITY": _DAEMON_FACILITY,
            "SYSLOG_IDENTIFIER": "quorate",
            "QUORATE_CODE": code,
            "QUORATE_RESOURCE": in_words(fields.get("resource", "")).partition(":")[0],
            "QUORATE_NODE": in_words(fields.get("node") or fields.get("target") or fields.get("peer") or self._node),
            "QUORATE_INCIDENT": in_words(fields.get("incident", "")),
        }
        lines = (
            f"{name}={value[:_VALUE_CHARACTERS_MAX]}".replace("\n", " ") for name, value in values.items() if value
        )
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as sender:
                sender.sendto("".join(f"{line}\n" for line in lines).encode(errors="replace"), self._path)
        except OSError:
            return False
        return True
