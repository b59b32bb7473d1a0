"""The private node attribute in which a node reports the processes that stop actions have left running.

Earlier releases replicate the attribute like any other and do not read it. The number and the length of the names are
limited both on writing and on reading, because the value may come from an untrusted remote node.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.model.encoding.untrusted import decode_attribute
from quorate.model.sentences import Sentence, say
from quorate.model.text.escaping import escape_one_line

ATTRIBUTE = "#left-running"
MESSAGE_CODE = "services.left-running"
RESOURCES_MAX = 20
PROCESSES_MAX = 5  # per resource
_NAME_CHARACTERS_MAX = 48
_RESOURCE_CHARACTERS_MAX = 255


def format_attribute(processes: Mapping[str, Sequence[str]]) -> str | None:
    """Return the attribute's value for the names of processes by resource, or None if there are none."""
    return msgspec.json.encode(_truncate(processes)).decode() if processes else None


def status_messages(node: str, value: str | None) -> list[Sentence]:
    """Return a message for each resource in a node's attribute, or none if this release cannot read the value."""
    processes = _truncate(decode_attribute(value, dict[str, list[str]]) or {})
    return [
        say(MESSAGE_CODE, resource=resource, node=node, processes=tuple(names)) for resource, names in processes.items()
    ]


def select_messages(messages: Iterable[Sentence]) -> list[Sentence]:
    """Return the status messages that report processes left running."""
    return [message for message in messages if message.code == MESSAGE_CODE]


def _truncate(processes: Mapping[str, Sequence[str]]) -> dict[str, list[str]]:
    truncated = {}
    for resource in sorted(processes)[:RESOURCES_MAX]:
        names = [escape_one_line(name)[:_NAME_CHARACTERS_MAX] for name in processes[resource][:PROCESSES_MAX]]
        truncated[escape_one_line(resource)[:_RESOURCE_CHARACTERS_MAX]] = names + ["..."] * (
            len(processes[resource]) > PROCESSES_MAX
        )
    return truncated
