"""The private node attribute in which a node reports the managed file systems that are nearly full.

Earlier releases replicate the attribute like any other and do not read it.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.model.encoding.untrusted import decode_attribute
from quorate.model.sentences import Sentence, say

ATTRIBUTE = "#full-file-systems"
MESSAGE_CODES = ("failures.low-space", "failures.low-inodes")
REPORTED_MAX = 10


class FileSystemUsage(msgspec.Struct, frozen=True, kw_only=True):
    resource: str
    mount_point: str
    percent: int
    counts_inodes: bool = False  # The percentage is that of the inodes, which are scarcer than the space.

    def describe(self, node: str) -> Sentence:
        code = MESSAGE_CODES[self.counts_inodes]
        return say(code, point=self.mount_point, resource=self.resource, node=node, percent=self.percent)


def format_attribute(usages: Iterable[FileSystemUsage]) -> str | None:
    """Return the attribute's value for the fullest of these file systems, or None if there are none."""
    fullest = sorted(usages, key=lambda usage: (-usage.percent, usage.resource))[:REPORTED_MAX]
    return msgspec.json.encode(fullest).decode() if fullest else None


def status_messages(node: str, value: str | None) -> list[Sentence]:
    """Return a warning for each file system in a node's attribute, or none if this release cannot read the value."""
    return [usage.describe(node) for usage in (decode_attribute(value, list[FileSystemUsage]) or [])[:REPORTED_MAX]]
