"""The finding about managed file systems that are nearly full."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.state import full_file_systems

from .findings import Finding, Severity


def find_full_file_systems(status: protocol.StatusReply) -> Iterator[Finding]:
    for message in status.banner_messages:
        if message.code in full_file_systems.MESSAGE_CODES:
            yield Finding(
                code="file-system-full",
                severity=Severity.WARNING,
                problem=message,
                location=str(message.fields["resource"]),
                remedy=say("failures.free-space", node=message.fields["node"]),
            )
