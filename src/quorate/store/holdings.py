"""Determines what this node holds in the store, and publishes its keys as node attributes.

A node's *holdings* help to decide which node fences first when the two lose contact. They are its claims (named locks)
and its *won* keys. A won (or contested) key has a lease and was created on the condition that it did not exist, like
Patroni's leader key.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable

import msgspec

from quorate.model.store import won
from quorate.model.store.won import INDEX_ATTRIBUTE, PUBLISHED_VALUE
from quorate.store.core.leaders import outlasts_store
from quorate.store.core.machine import Store
from quorate.store.core.table import may_delete

# The keys that this node has won are published as node attributes, such as `service-main-leader` for Patroni's
# `/service/main/leader`. Rules can refer to them, so a virtual IP can follow a primary that no cluster agent manages. A
# private attribute lists the published names, so that the next process can delete those whose keys have disappeared
# meanwhile.


PUBLISHED_KEYS_MAX = 10
# these prefixes have another meaning to the cluster
_RESERVED_PREFIXES = ("fail-count-", "last-failure-", "master-")
# why a store is closed while its disk fails, and while it rejoins afterwards
_DISK_REASONS = ("disk", "disk-slow", "disk-full", "may-be-old")

GetAttribute = Callable[[str], Awaitable[str]]
SetAttribute = Callable[[str, str | None], Awaitable[bool]]  # returns whether it succeeded; None deletes the attribute


def local_holdings(store: Store, reported_keys: Iterable[bytes] = ()) -> tuple[won.WonKeysReport, list[bytes]] | None:
    """Return the report for the managers, and the keys that this node's programs have won.

    The report lists this node's holdings, or says why its store does not serve requests. Return None if neither is
    known yet. The last report to the managers, which had `reported_keys`, then remains valid.
    """
    reason, table = store.reason_to_refuse_writes(), store.log.table
    if not store.is_readable and not store.closed_reason:
        return None
    holdings, keys = (
        (table.contested_key_counts(store.node), table.contested_keys_without_claims(store.node))
        if store.is_readable
        else (won.WonKeysReport(), _keys_still_held(store, reported_keys) if reason in _DISK_REASONS else [])
    )
    if store.is_readable and any(outlasts_store(table, key) for key in keys):
        holdings = msgspec.structs.replace(holdings, outlasts_store=True)
    return (
        msgspec.structs.replace(holdings, closed_reason=reason, other_node=store.peer_name)
        if reason in won.PERSISTENT_REASONS
        else holdings
    ), keys


def _keys_still_held(store: Store, keys: Iterable[bytes]) -> list[bytes]:
    """Return the keys that the other node cannot win yet, so that their virtual IPs stay.

    That node commits the entries that this disk could not save, so a key that they give up is gone already.
    """
    lease_ids = {number for number, lease in store.leases.tracked_by_id.items() if not lease.is_ending}
    lease_ids.difference_update(store.leases.expired_leases())
    leased_keys = (key for key in keys if (row := store.log.table.rows.get(key)) is not None and row.lease in lease_ids)
    return [key for key in leased_keys if not any(may_delete(entry, key) for entry in store.log.uncommitted_entries())]


def attribute_names(keys: Iterable[bytes]) -> frozenset[str]:
    """Return the attribute names for these keys.

    Only keys with at least two path segments are published. Otherwise a key such as `/standby` would become the
    attribute `standby`, which the cluster would obey. If there are too many, the leader keys come first.
    """
    split_keys = (
        [part for part in key.split(b"/") if part]
        for key in sorted(keys, key=lambda key: (not key.endswith(b"/leader"), key))
    )
    texts = (b"/".join(segments).decode(errors="replace") for segments in split_keys if len(segments) > 1)
    names = (re.sub(r"[^A-Za-z0-9_.-]+", "-", text).strip("-.") for text in texts)
    return frozenset(
        [name for name in names if "-" in name and not name.startswith(_RESERVED_PREFIXES)][:PUBLISHED_KEYS_MAX]
    )


class PublishedKeys:
    """Publishes keys of the store as attributes of this node."""

    def __init__(self) -> None:
        self.desired_names: frozenset[str] | None = None  # the attributes that should exist; None: not known yet
        self._published_names: frozenset[str] | None = None  # None unless the last update was completed
        self._possible_names: frozenset[str] | None = None  # the attributes that may exist

    def forget(self) -> None:
        """Forget which attributes are published, so that they are read again from a restarted manager."""
        self._published_names = self._possible_names = None

    async def publish(self, get_attribute: GetAttribute, set_attribute: SetAttribute) -> None:
        """Set and delete attributes until they match `desired_names`."""
        desired_names = self.desired_names
        if desired_names is None or desired_names == self._published_names:
            return
        # After an interrupted update, the index may list attributes that do not exist. So each one is written.
        self._published_names = None
        if self._possible_names is None:
            self._possible_names = frozenset((await get_attribute(INDEX_ATTRIBUTE)).split())
        all_names = self._possible_names = self._possible_names | desired_names
        if desired_names and not await set_attribute(INDEX_ATTRIBUTE, " ".join(sorted(all_names))):
            return  # retried in the next call
        results = [
            await set_attribute(name, PUBLISHED_VALUE if name in desired_names else None) for name in sorted(all_names)
        ]
        if all(results) and (
            all_names == desired_names or await set_attribute(INDEX_ATTRIBUTE, " ".join(sorted(desired_names)) or None)
        ):
            self._published_names = self._possible_names = desired_names
