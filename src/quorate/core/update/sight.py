"""What the next step of an update depends on, read from the replicated state. Nothing is decided here."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.core.quorum.conditions import is_present
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib, options_at
from quorate.model.cib.holdings import held
from quorate.model.cib.private import known_attribute
from quorate.model.cib.remotes import is_connected, remote_nodes
from quorate.model.update import DAY_MINUTES, WORD, OrderResult, read_word
from quorate.model.zones import zone_of

_FAILURES = "fail-count-"


class UpdateFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The facts about the cluster on which the next step of an update depends. `nodes`: members and remote nodes; `boots`: of those that
    are here. `active`: the primitives that may run on each node. `failures`: (node, primitive) that nobody has cleaned up. `words`: told in
    the node's present boot. `is_idle`: the DC has nothing left to do. `waited_s`: since this DC has first seen the present step. `minute`:
    of the local day."""

    nodes: tuple[str, ...]
    boots: dict[str, str]
    remotes: tuple[str, ...] = ()
    fenced: tuple[str, ...] = ()  # at this moment
    active: dict[str, tuple[str, ...]] = {}
    failures: tuple[tuple[str, str], ...] = ()
    words: dict[str, OrderResult] = {}
    is_maintained: bool = False
    is_idle: bool = True
    waited_s: int = 0
    wall: int = 0
    minute: int = 0

    @property
    def serving(self) -> tuple[str, ...]:
        return tuple(sorted({name for names in self.active.values() for name in names}))


def failures_in(cib: Cib) -> tuple[tuple[str, str], ...]:
    """(node, primitive), of resources that still exist."""
    found = {
        (state.get("uname", ""), name.removeprefix(_FAILURES).partition("#")[0].partition(":")[0])
        for state in cib.status.iterchildren("node_state")
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair")
        if (name := pair.get("name", "")).startswith(_FAILURES) and pair.get("value", "0") != "0"
    }
    return tuple(sorted(each for each in found if cib.find_id(each[1]) is not None))


def words_in(state: ReplicatedState, nodes: Collection[str]) -> dict[str, OrderResult]:
    boots = state.boot_ids
    told = {name: read_word(known_attribute(state.cib, name, WORD)) for name in nodes}
    return {name: word for name, word in told.items() if word is not None and word.boot_id == boots.get(name)}


def sight_of(
    state: ReplicatedState,
    members: Collection[str],
    online: Collection[str],
    now: int,
    *,
    is_idle: bool,
    waited_s: int = 0,
) -> UpdateFacts:
    """Read from the state what the next step of an update depends on. `online` are the members that have the state of this view. Others may
    be here, too: for a moment after each change of the view, and while their manager is replaced. `now` is in wall seconds, with their
    zone."""
    cib, boots = state.cib, state.boot_ids
    remotes = remote_nodes(cib)
    present = [name for name in members if is_present(state.presence(name))]
    here = present + [name for name in remotes if is_connected(cib, name)]
    names = [each.get("uname", "") for each in cib.status.iterchildren("node_state")]
    return UpdateFacts(
        nodes=(*members, *remotes),
        boots={name: boots.get(name, "") for name in here},
        remotes=remotes,
        fenced=tuple(sorted(state.being_fenced)),
        active={name: tuple(each.partition(":")[0] for each in held(cib, name)) for name in names},
        failures=failures_in(cib),
        words=words_in(state, here),
        is_maintained=options_at(cib, now).maintenance_mode,
        is_idle=is_idle and all(name in online for name in present),
        waited_s=waited_s,
        wall=int(now),
        minute=(now + zone_of(now).offset(now)) // 60 % DAY_MINUTES,
    )
