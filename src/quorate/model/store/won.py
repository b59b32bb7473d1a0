"""The private node attribute in which a node's key-value store reports its state to the cluster.

The attribute says how many leader keys and locks the node holds, and why the store is closed (accepts no changes).

A key is *won* if it has a lease and was created by a transaction that required it to be absent. That is how a primary,
such as Patroni's, takes its leader key. A *claim* is a named lock from `quorate claim`.

When the nodes lose contact, the cluster decides which node fences first. In that decision, won keys count like promoted
instances, and a claim counts like a started instance. Otherwise the replica's node could fence the primary's node.
"""

from __future__ import annotations

import msgspec

ATTRIBUTE = "#store"
# The error that has disabled the store; valid only while `closed_reason` is `DISABLED`.
FAULT_ATTRIBUTE = "#store-fault"
# Each won key is published as a node attribute with this value. A private attribute lists their names.
PUBLISHED_VALUE = "1"
INDEX_ATTRIBUTE = "#store-shown"
DISABLED = "disabled"
COUNT_MAX = 1000
_NAME_CHARACTERS_MAX = 255
_OUTLASTS_STORE = "outlasts"  # in the place of a reason for being closed, where earlier releases ignore it
# The reasons for being closed that persist until an operator acts. They are codes in the message table `store`.
PERSISTENT_REASONS = (
    "may-be-old",  # the other node may have newer data
    "missing-disk",
    "new-disk",
    "other-store",
    "held-for-off",  # this node was reported as powered off, so the other has continued alone
    "disk",
    "disk-full",
    "disk-slow",
    DISABLED,
)


class WonKeysReport(msgspec.Struct, frozen=True):
    """The report of a node's store to the managers."""

    won_keys: int = msgspec.field(default=0, name="keys")  # the number of keys that programs have won
    claims: int = 0  # 1 if there are any claims; their number says nothing about their importance
    closed_reason: str = msgspec.field(
        default="", name="why"
    )  # Why the store accepts no changes, if that is one of `PERSISTENT_REASONS`.
    other_node: str = msgspec.field(default="", name="other")  # the other node of the store
    # The node attributes that stand for the won keys. The manager adds them from `INDEX_ATTRIBUTE` for a status reply.
    # None from a release that does not.
    attributes: tuple[str, ...] | None = None
    # A primary here keeps running if the store stops, so that no other is elected. False from a release that cannot tell.
    outlasts_store: bool = False


def format_attribute(report: WonKeysReport) -> str:
    state = report.closed_reason or (_OUTLASTS_STORE if report.outlasts_store else "")
    return f"{report.won_keys},{report.claims},{state},{report.other_node}"


def with_attributes(report: WonKeysReport, index_text: str | None) -> WonKeysReport:
    """Return the report with the names that the node's `INDEX_ATTRIBUTE` lists."""
    return msgspec.structs.replace(report, attributes=tuple((index_text or "").split()))


def parse_attribute(text: str | None) -> WonKeysReport:
    """Parse the value of the attribute. Malformed text, such as a value set by hand, gives an empty report."""
    parts = (text or "").split(",", 3)
    if len(parts) != 4 or not all(part.isascii() and part.isdecimal() and len(part) < 6 for part in parts[:2]):
        return WonKeysReport()
    keys, claims = (min(int(part), COUNT_MAX) for part in parts[:2])
    closed_reason = parts[2] if parts[2] in PERSISTENT_REASONS else ""
    return WonKeysReport(
        keys, claims, closed_reason, parts[3][:_NAME_CHARACTERS_MAX], outlasts_store=parts[2] == _OUTLASTS_STORE
    )
