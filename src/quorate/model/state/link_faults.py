"""The private node attribute in which a node publishes the heartbeat link faults that it has detected."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

import msgspec

from quorate.model.encoding.untrusted import decode_attribute
from quorate.model.sentences import Sentence, say

ATTRIBUTE = "#link-faults"
SMALL_MTU = "small-mtu"  # the path to the peer has a smaller MTU than expected
LARGE_PACKETS_LOST = "large-lost"  # the peer's large heartbeats do not reach the node
LINK_NOT_OPEN = "not-open"  # the node cannot open its end of the link
FORWARDED = "forwarded"  # the node hears the peer only through another node
# The heartbeat layer (the engine) uses the same codes when it diagnoses a link.
FAULT_CODES = (SMALL_MTU, LARGE_PACKETS_LOST, LINK_NOT_OPEN, FORWARDED)
PATHS_SHOWN_MAX = 6
FAULTS_MAX = 1_000  # a sanity limit per node, far above any real count
_PACKET_BYTES_MAX = 1 << 20


class KnownLinkFault(msgspec.Struct, frozen=True, array_like=True, order=True):
    """One fault, as published by the node that detected it."""

    code: str
    link: str
    peer: str = ""
    # with SMALL_MTU: the size of the packets that the node sends; 0 if it cannot make them small enough
    limit_bytes: int = 0
    cause: str = ""  # with LINK_NOT_OPEN: why the link cannot be opened


def fault_from_diagnosis(code: str, link: str, peer: str, fields: Mapping[str, str]) -> KnownLinkFault:
    """Return the fault that a diagnosis of the heartbeat engine describes. `code` is one of `FAULT_CODES`."""
    return KnownLinkFault(code, link, peer, int(fields.get("limit", "0")), fields.get("cause", ""))


def encode_faults(faults: Iterable[KnownLinkFault]) -> str | None:
    """Return the value of the attribute, or None if there is no fault."""
    sorted_faults = sorted(faults)
    return msgspec.json.encode(sorted_faults).decode() if sorted_faults else None


def decode_faults(value: str | None) -> tuple[KnownLinkFault, ...]:
    """Return the faults in a value of the attribute. A malformed value, such as one set by hand, gives none."""
    faults = decode_attribute(value, tuple[KnownLinkFault, ...]) or ()
    return tuple(fault for fault in faults[:FAULTS_MAX] if 0 <= fault.limit_bytes <= _PACKET_BYTES_MAX)


def format_mtu_faults(faults: Mapping[str, Iterable[KnownLinkFault]], only_node: str = "") -> Iterator[Sentence]:
    """Describe the paths that lose large packets, link by link.

    `faults` is keyed by the node that detected them. If `only_node` is given, only the paths from and to that node are
    described.
    """
    # By link, then by sender and receiver. 0 means that the sender does not adapt its packet size.
    limits: dict[str, dict[tuple[str, str], int]] = {}
    for node, node_faults in faults.items():
        for fault in node_faults:
            if only_node not in ("", node, fault.peer):
                continue
            if fault.code == SMALL_MTU:
                limits.setdefault(fault.link, {})[node, fault.peer] = fault.limit_bytes
            elif fault.code == LARGE_PACKETS_LOST:
                limits.setdefault(fault.link, {}).setdefault((fault.peer, node), 0)
    for link, paths in sorted(limits.items()):
        if measured_paths := {path: limit for path, limit in paths.items() if limit}:
            yield say(
                "manager.small-mtu", link=link, paths=_format_paths(measured_paths), limit=min(measured_paths.values())
            )
        if unmeasured_paths := [path for path, limit in paths.items() if not limit]:
            yield say("manager.large-lost", link=link, paths=_format_paths(unmeasured_paths))


def format_faults(faults: Mapping[str, tuple[KnownLinkFault, ...]]) -> Iterator[Sentence]:
    """Describe all faults for the status. `faults` is keyed by the node that detected them."""
    for node, node_faults in sorted(faults.items()):
        for fault in node_faults:
            if fault.code == LINK_NOT_OPEN:
                yield say("manager.link-not-open", node=node, link=fault.link, cause=fault.cause)
    if paths := [(fault.peer, node) for node in faults for fault in faults[node] if fault.code == FORWARDED]:
        yield say("manager.forwarded", paths=_format_paths(paths))
    yield from format_mtu_faults(faults)


def _format_paths(paths: Iterable[tuple[str, str]]) -> str:
    names = [f"{sender} -> {receiver}" for sender, receiver in sorted(paths)]
    return ", ".join(names[:PATHS_SHOWN_MAX]) + (", ..." if len(names) > PATHS_SHOWN_MAX else "")
