"""Decides what must happen to a Patroni primary on this node before its leader key may expire.

Patroni demotes its primary when it cannot renew the key's lease. If Patroni hangs or has crashed, nobody does. So an
expired lease keeps its leader key until the host reports that no primary runs here (`PrimaryAbsent`). The host ends one
that does, unless no replica could take over. If that node has withdrawn, the other one frees the key, but not while
it sees the primary (`PeerPrimaryUnseen`). This module reads Patroni's keys, and nothing else of the store does.
"""

from __future__ import annotations

from typing import TypeVar
from urllib.parse import urlsplit

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.values import is_true

from .leases import TrackedLease
from .replica import Replica
from .table import KeyTable

_LEADER = b"leader"
# If this node's store has closed, the other node frees the key when the TTL has passed. The primary is ended this long
# before. A Patroni that works has begun to demote it by then.
CLOSED_MARGIN_NS = 2 * SECOND
# When this node leaves, a Patroni counts as hung if its renewal is this late.
LEAVING_GRACE_NS = 5 * SECOND
_DEFAULT_PORT = 5432
_DEFAULT_LOOP_WAIT_SECONDS = 10
_DEFAULT_LAG_BYTES_MAX = 1 << 20
T = TypeVar("T")


# People write the settings and tags, and Patroni accepts several spellings. One of them must not hide the other fields.
class _Config(msgspec.Struct, frozen=True):
    loop_wait: object = None
    maximum_lag_on_failover: object = None
    pause: object = None
    failsafe_mode: object = None
    synchronous_mode: object = None
    check_timeline: object = None


class _Tags(msgspec.Struct, frozen=True):
    nofailover: object = None
    failover_priority: object = None


class _Member(msgspec.Struct, frozen=True):
    conn_url: str = ""
    api_url: str = ""
    state: str = "running"
    xlog_location: int | None = None
    timeline: int | None = None
    tags: _Tags = _Tags()


class _Status(msgspec.Struct, frozen=True):
    optime: int | None = None  # the primary's last known WAL position


class _Sync(msgspec.Struct, frozen=True):
    leader: str | None = None
    sync_standby: str | None = None


class _Failover(msgspec.Struct, frozen=True):
    member: str | None = None
    scheduled_at: str | None = None


class PrimaryCheck(msgspec.Struct, frozen=True, kw_only=True):
    """A leader key whose lease is not renewed, and what identifies its PostgreSQL."""

    key: bytes
    system_id: str  # PostgreSQL's system identifier, or "" during the bootstrap
    port: int
    neighbours: tuple[tuple[bytes, int], ...] = ()  # the key prefix and port of other clusters' members on this node
    reason_to_spare: str  # the code of a `store` message, or "" if the primary must be ended


class PeerPrimary(msgspec.Struct, frozen=True, kw_only=True):
    """Where the holder of a leader key on the other node answers. A client has written these values."""

    key: bytes
    api_url: str  # Patroni's REST API
    conn_url: str  # PostgreSQL
    port: int  # the port of `conn_url`


def leader_keys(table: KeyTable, lease_id: int) -> list[bytes]:
    """Return the leader keys of Patroni clusters that have this lease."""
    return sorted(key for key in table.keys_of_lease(lease_id) if _is_leader_key(table, key))


def outlasts_store(table: KeyTable, key: bytes) -> bool:
    """Return whether this is the leader key of a Patroni that keeps its primary when it cannot reach the store."""
    if not _is_leader_key(table, key):
        return False
    config = _read(table, key.removesuffix(_LEADER) + b"config", _Config)
    return bool(config.pause) or _is_on(config.failsafe_mode)


def _is_leader_key(table: KeyTable, key: bytes) -> bool:
    return key.endswith(b"/" + _LEADER) and key.removesuffix(_LEADER) + b"initialize" in table.rows


def may_expire(replica: Replica, lease_id: int) -> bool:
    """Return whether a lease of this node may end now that its TTL has passed."""
    return _is_cleared(replica.leases.tracked_by_id[lease_id]) or not leader_keys(replica.log.table, lease_id)


def may_free(replica: Replica, lease_id: int) -> bool:
    """Return whether a lease of the other node, which has withdrawn, may end now that its TTL has passed."""
    return lease_id in replica.peer.cleared_lease_ids or not leader_keys(replica.log.table, lease_id)


def peer_primaries(table: KeyTable, lease_id: int) -> list[PeerPrimary]:
    members = {
        key: _read(table, key.removesuffix(_LEADER) + b"members/" + table.rows[key].value, _Member)
        for key in leader_keys(table, lease_id)
    }
    return [
        PeerPrimary(key=key, api_url=member.api_url, conn_url=member.conn_url, port=_port(member.conn_url))
        for key, member in members.items()
    ]


def due_checks(replica: Replica, now: int, *, is_leaving: bool = False) -> dict[int, list[PrimaryCheck]]:
    """Return the checks that the host must make now, by lease."""
    table, expired_ids = replica.log.table, set(replica.leases.expired_leases())
    checks: dict[int, list[PrimaryCheck]] = {}
    for lease_id, tracked_lease in replica.leases.tracked_by_id.items():
        if not tracked_lease.lease.ttl_ms or _is_cleared(tracked_lease):
            continue
        silence_ns = now - tracked_lease.renewed_at_boottime
        if not replica.is_renewable:
            is_due = silence_ns >= tracked_lease.lease.ttl_ms * MILLISECOND - CLOSED_MARGIN_NS
        else:
            is_due = is_leaving or (lease_id in expired_ids and not replica.reason_to_refuse_writes())
        for key in leader_keys(table, lease_id) if is_due else ():
            checks.setdefault(lease_id, []).append(_check(replica, key, silence_ns, is_leaving=is_leaving))
    return checks


def _is_cleared(tracked_lease: TrackedLease) -> bool:
    return tracked_lease.primary_absent_for == tracked_lease.renewed_at_boottime


def _check(replica: Replica, key: bytes, silence_ns: int, *, is_leaving: bool) -> PrimaryCheck:
    table, prefix = replica.log.table, key.removesuffix(_LEADER)
    config, name = _read(table, prefix + b"config", _Config), table.rows[key].value
    failover = _read(table, prefix + b"failover", _Failover)
    if not replica.is_renewable:  # This node cannot keep the key.
        reason = "paused" if config.pause else "failsafe" if _is_on(config.failsafe_mode) else ""
    elif is_leaving:
        is_working = silence_ns < _number(config.loop_wait, _DEFAULT_LOOP_WAIT_SECONDS) * SECOND + LEAVING_GRACE_NS
        reason = "paused" if config.pause else "working" if is_working else ""
    elif failover.member and not failover.scheduled_at:  # An operator has named the successor.
        reason = ""
    else:
        reason = "paused" if config.pause else "" if _has_successor(table, prefix, name, config) else "no-successor"
    return PrimaryCheck(
        key=key,
        system_id=table.rows[prefix + b"initialize"].value.decode(errors="replace"),
        port=_port(_read(table, prefix + b"members/" + name, _Member).conn_url),
        neighbours=_neighbours(replica, prefix),
        reason_to_spare=reason,
    )


def _neighbours(replica: Replica, own_prefix: bytes) -> tuple[tuple[bytes, int], ...]:
    table = replica.log.table
    keys = sorted(key for lease_id in replica.leases.tracked_by_id for key in table.keys_of_lease(lease_id))
    return tuple(
        (key.rpartition(b"members/")[0], _port(_read(table, key, _Member).conn_url))
        for key in keys
        if b"/members/" in key and not key.startswith(own_prefix + b"members/")
    )


def _has_successor(table: KeyTable, prefix: bytes, leader: bytes, config: _Config) -> bool:
    """Return whether another member may be promoted without an operator."""
    start = prefix + b"members/"
    members = {
        key.removeprefix(start): _read(table, key, _Member) for key, _ in table.read_range(start, prefix + b"members0")
    }
    # Patroni wrote the position into `optime/leader` before it had the key `status`.
    position = _read(table, prefix + b"status", _Status).optime or _read(table, prefix + b"optime/leader", int)
    lag_max = _number(config.maximum_lag_on_failover, _DEFAULT_LAG_BYTES_MAX)
    timeline_min = (members.get(leader, _Member()).timeline or 0) if _is_on(config.check_timeline) else 0
    names = {
        name.decode(errors="replace").lower()
        for name, member in members.items()
        if name != leader
        and _is_candidate(member)
        and position - (member.xlog_location or 0) <= lag_max
        and (member.timeline or 0) >= timeline_min
    }
    sync = _read(table, prefix + b"sync", _Sync)
    if sync.leader and (_is_on(config.synchronous_mode) or str(config.synchronous_mode).lower() == "quorum"):
        names &= {name.strip().lower() for name in (sync.leader, *(sync.sync_standby or "").split(","))}
    return bool(names)


def _is_candidate(member: _Member) -> bool:
    tags = member.tags
    is_barred = _number(tags.failover_priority, 1) <= 0 if tags.nofailover is None else bool(tags.nofailover)
    return member.state in ("running", "streaming") and not is_barred


def _is_on(value: object) -> bool:
    return is_true(str(value))


def _number(value: object, default: float) -> float:
    try:
        return float(str(value))
    except ValueError:
        return default


def _read(table: KeyTable, key: bytes, kind: type[T]) -> T:
    """Return the JSON value of a key, or the defaults if it is missing or malformed."""
    try:
        return decode_json(table.rows[key].value, kind, strict=False) if key in table.rows else kind()
    except msgspec.DecodeError:
        return kind()


def _port(url: str) -> int:
    try:
        return urlsplit(url).port or _DEFAULT_PORT
    except ValueError:
        return _DEFAULT_PORT
