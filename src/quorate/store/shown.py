"""What the managers are told of the store: attributes of this node for keys that it has won there, such as `service-main-leader` for
Patroni's `/service/main/leader`.

A rule of the cluster can ask for them: so an address follows a primary that no agent of the cluster runs. Which of them there are is kept
in a private attribute, so that the next process deletes those whose keys have gone meanwhile.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable

import msgspec

from quorate.core.store.machine import Store
from quorate.model.store import won

KEPT = "#store-shown"
SHOWN_MAX = 10
VALUE = "1"
_READ_BY_THE_CLUSTER = ("fail-count-", "last-failure-", "master-")  # attributes that begin so mean something else to it

Get = Callable[[str], Awaitable[str]]
Set = Callable[[str, str | None], Awaitable[bool]]  # whether it was done; None deletes


def won_here(store: Store) -> tuple[won.Won, list[bytes]] | None:
    """What this node has won, why its store stays closed, and the keys of programs. None: this is not known yet, and what the managers were
    told before still holds."""
    why, table = store.why_not(), store.log.table
    if not store.is_readable and not store.closed:
        return None
    found, keys = (table.won(store.node), table.won_by_programs(store.node)) if store.is_readable else (won.Won(), [])
    return (msgspec.structs.replace(found, why=why, other=store.other) if why in won.LASTING else found), keys


def names(keys: Iterable[bytes]) -> frozenset[str]:
    """The names of the attributes for keys. Only for keys with two parts at least: an attribute such as `standby` is an order to the
    cluster. If there are many, the leaders' come first."""
    parts = ([part for part in key.split(b"/") if part] for key in sorted(keys, key=lambda key: (not key.endswith(b"/leader"), key)))
    texts = (b"/".join(each).decode(errors="replace") for each in parts if len(each) > 1)
    found = (re.sub(r"[^A-Za-z0-9_.-]+", "-", text).strip("-.") for text in texts)
    return frozenset([name for name in found if "-" in name and not name.startswith(_READ_BY_THE_CLUSTER)][:SHOWN_MAX])


class Shown:
    """Shows keys of the store as attributes of this node. `wanted`: names of the attributes that should be there; None: not known yet."""

    def __init__(self) -> None:
        self.wanted: frozenset[str] | None = None
        self._there: frozenset[str] | None = None

    def forget(self) -> None:
        """Forget which attributes are there: another manager answers, who may know more or less."""
        self._there = None

    async def tell(self, get: Get, set_: Set) -> None:
        if self.wanted is None:
            return
        if self._there is None:
            self._there = frozenset((await get(KEPT)).split())
        there, wanted = self._there, self.wanted
        if there == wanted:
            return
        if not there >= wanted and not await set_(KEPT, " ".join(sorted(there | wanted))):
            return  # it is tried again
        done = [await set_(name, VALUE if name in wanted else None) for name in sorted(there ^ wanted)]
        if all(done) and await set_(KEPT, " ".join(sorted(wanted)) or None):
            self._there = wanted
