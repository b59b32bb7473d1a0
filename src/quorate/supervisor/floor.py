"""Refuses a reload on or beside a node whose release is older than the floor (`model.rule_versions`).

The installed version makes this check, both in `quorate reload` and in the trial that the running supervisor starts. So
it also holds if an older release's command asks for the reload. See docs/decisions/0940-a-reload-checks-the-floor.md.
"""

from __future__ import annotations

import re

from quorate._version import FULL_VERSION
from quorate.host import places
from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model.cib import Cib
from quorate.model.cib.machine_kinds import machine_kind_of
from quorate.model.messages import protocol
from quorate.model.rule_versions import OLDEST_RELEASE
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import Settings
from quorate.model.words import LocalizedError

_TIMEOUT_SECONDS = 30


class FloorError(LocalizedError):
    """These nodes run a release below the floor, or were last seen with one."""

    def __init__(self, *nodes: str) -> None:
        super().__init__(say("upgrade.below-floor", nodes=nodes, oldest=OLDEST_RELEASE))


def check_floor(settings: Settings, running_version: str) -> LocalizedText:
    """Raise FloorError if this node or another is too old. Return a warning about those of unknown release, or ""."""
    running_release, floor = _release_numbers(running_version), _release_numbers(OLDEST_RELEASE)
    if running_release < floor:
        raise FloorError(settings.node)
    if running_release > floor or running_version == FULL_VERSION:
        return ""  # The running manager admits no older node itself.
    status = _query_status(settings)
    if status is None or status.cib is None:
        older_nodes, unknown_nodes = list[str](), [node.name for node in settings.nodes if node.name != settings.node]
    else:
        older_nodes, unknown_nodes = _find_older_and_unknown(status, Cib.parse(status.cib))
    if older_nodes:
        raise FloorError(*older_nodes)
    return say("upgrade.release-unknown", nodes=tuple(unknown_nodes), oldest=OLDEST_RELEASE) if unknown_nodes else ""


def _release_numbers(version: str) -> tuple[int, ...]:
    """Return (0, 5, 0) for `0.5.0+g1a2b3c4d`."""
    return tuple(map(int, re.findall(r"\d+", version.partition("+")[0])[:3]))


def _query_status(settings: Settings) -> protocol.StatusReply | None:
    try:
        reply = ask(places.places(settings).manager_socket, protocol.StatusQuery(serial=1), _TIMEOUT_SECONDS)
    except NotRunning:
        return None
    return reply if isinstance(reply, protocol.StatusReply) else None


def _find_older_and_unknown(status: protocol.StatusReply, cib: Cib) -> tuple[list[str], list[str]]:
    """Return the other nodes that a manager of 0.5.0 shows to be older than itself, and those of which it cannot tell.

    That release stores no version of an absent node. But it records the kind of each member's machine whenever no member
    is older. So a node without that record has not been a member since the last older one was upgraded or left. If this
    node lacks it too, the machines may not know their kind.
    """
    older_nodes, unknown_nodes = list[str](), list[str]()
    for node in status.nodes:
        if node.name == status.node:
            continue
        if node.relative_release == "older" or not node.supports_remotes:  # The second is kept out for its age.
            older_nodes.append(node.name)
        elif not (node.synced and status.configuration_synced) and not machine_kind_of(cib, node.name):
            was_seen_older = node.boot_id and machine_kind_of(cib, status.node)
            (older_nodes if was_seen_older else unknown_nodes).append(node.name)
    return older_nodes, unknown_nodes
