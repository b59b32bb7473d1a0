"""What each node served at the last moment that all are known to share.

A loss is noticed a token after the cut. In between the log goes on at one side, or at both in different ways, and each would count the
other's services and its own by a state that the other does not have: both might wait, or both shoot. So each goes by the newest state
that every member has confirmed. Where the two still differ, it is by what was under way in the moment of the cut.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping

import msgspec

from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.private import known_attribute
from quorate.model.cib.remotes import remote_names
from quorate.model.fencing.devices import service_state, started_resources
from quorate.model.store import won
from quorate.model.values import parse_score

STEPS_MAX = 256  # a member that confirms nothing for so long is about to be lost

Load = tuple[int, int, int]


def load(state: ReplicatedState, node: str, *, with_won: bool = False) -> Load:
    """Priorities, promoted instances and instances of what runs there, and on the remote and guest nodes that it is connected to."""
    counted = _Counted(state.cib, node)
    own = _sum([counted.load, won_load(state.cib, node)]) if with_won else counted.load
    return _sum([own, *(_Counted(state.cib, name).load for name in remote_names(state.cib) if name in counted)])


def won_load(cib: Cib, node: str) -> Load:
    """What the node has won in the store of two nodes: a primary that no agent of the cluster runs, such as Patroni's."""
    found = won.read(known_attribute(cib, node, won.ATTRIBUTE))
    return (0, found.keys, found.claims)


def _sum(loads: Iterable[Load]) -> Load:
    priorities, promoted, count = (sum(each) for each in zip(*loads, strict=True))
    return (priorities, promoted, count)


def resource_priority(cib: Cib, instance: str) -> int:
    """The meta attribute `priority` of a primitive or of what it is in; 0 if it has none."""
    element = cib.find_id(instance.partition(":")[0])
    while element is not None and element.tag in ("primitive", "group", "clone", "master", "bundle"):
        pair = element.find("meta_attributes/nvpair[@name='priority']")
        priority = parse_score(pair.get("value")) if pair is not None else None
        if priority is not None:
            return max(0, priority)
        element = element.getparent()
    return 0


class _Step(msgspec.Struct, frozen=True):
    """What the nodes serve since the entry of this number."""

    index: int
    loads: Mapping[str, Load]


class _Counted:
    """The load of one node, resource by resource: an entry is about one of them, and only that one is counted anew."""

    def __init__(self, cib: Cib, node: str) -> None:
        self._node = node
        self._shares: dict[str, Load] = {}
        self.load: Load = (0, 0, 0)
        for resource, is_promoted in started_resources(cib, node):
            self._count(resource, (resource_priority(cib, resource), int(is_promoted), 1))

    def __contains__(self, resource: str) -> bool:
        return resource in self._shares

    def look(self, cib: Cib, resource: str) -> None:
        history = status.find_history(cib, self._node, resource)
        how = service_state(history) if history is not None else ""
        self._count(resource, (resource_priority(cib, resource), int(how == "promoted"), 1) if how else (0, 0, 0))

    def _count(self, resource: str, share: Load) -> None:
        before = self._shares.pop(resource, (0, 0, 0))
        if share[2]:
            self._shares[resource] = share
        priorities, promoted, count = self.load
        self.load = (priorities + share[0] - before[0], promoted + share[1] - before[1], count + share[2] - before[2])


_SAYS_NOTHING = (  # entries after which every node runs what it ran
    entries.AttributeUpdate,
    entries.ActionCancel,
    entries.FenceRequest,
    entries.ArbiterGrant,
    entries.TakeoverWord,
    entries.ShutdownAsked,
    entries.IdleAsked,
    entries.Noted,
    entries.PromiseStated,
    entries.PromisesStored,
    entries.LineageOpened,
)


class LastOwners:
    """Keeps what each node served at the last moment that all members are known to share. `shared`: what the nodes served when a member was
    lost; None while nobody has been, or a node has come since. `parted`: ids of those who were lost then. `met`: ids of all who have been
    in a view with this node since its manager began."""

    def __init__(self) -> None:
        self.shared: Mapping[str, Load] | None = None
        self.parted: frozenset[int] = frozenset()
        self.met: frozenset[int] = frozenset()
        self.has_earlier_release = (
            False  # the last shared view had a member whose fencing delay leaves no room for retries
        )
        self._members: frozenset[int] = frozenset()
        self._steps: deque[_Step] = deque(maxlen=STEPS_MAX)
        self._seen: tuple[int, ...] = ()
        self._counted: dict[str, _Counted] = {}
        self._counted_at = 0  # `configuration_changes` of the document
        self._heard: set[str] | None = (
            None  # resources that applied entries were about since `note`; None: nothing was heard
        )

    def applied(self, entry: entries.Entry) -> None:
        """What can be different at the next `note`."""
        if not self._counted:
            return  # nobody notes, or all is counted then
        if self._heard is None:
            self._heard = set()
        if isinstance(entry, (entries.ActionRequest, entries.ActionResult)):
            self._heard.add(entry.resource)  # on any node: a migration is about two
        elif not isinstance(entry, _SAYS_NOTHING):
            self._counted.clear()

    def note(self, index: int, state: ReplicatedState, *, with_won: bool = True) -> None:
        """Record what each node serves after entry `index` of the view. Where nobody has said what has changed, all is counted. `with_won`:
        all members count what the nodes have won in the store."""
        version = state.cib.version
        seen = (version.admin_epoch, version.epoch, version.num_updates)
        if self._steps and seen == self._seen:
            return
        self._seen = seen
        loads = self._loads(state)
        if with_won:
            loads = {name: _sum((each, won_load(state.cib, name))) for name, each in loads.items()}
        if not self._steps or loads != self._steps[-1].loads:
            self._steps.append(_Step(index, loads))

    def _loads(self, state: ReplicatedState) -> dict[str, Load]:
        cib, heard = state.cib, self._heard
        if heard is None or cib.configuration_changes != self._counted_at:
            self._counted.clear()
        self._counted_at, self._heard = cib.configuration_changes, None
        for counted in self._counted.values():
            for resource in heard or ():
                counted.look(cib, resource)
        remotes = remote_names(cib)
        self._counted = {name: self._counted.get(name) or _Counted(cib, name) for name in (*state.nodes, *remotes)}
        loads = {}
        for name in state.nodes:
            counted = self._counted[name]
            loads[name] = _sum([counted.load, *(self._counted[each].load for each in remotes if each in counted)])
        return loads

    def leave_view(self, all_have: Callable[[int], bool]) -> None:
        """The view has ended. `all_have`: whether every member has confirmed that entry of it."""
        while len(self._steps) > 1 and all_have(self._steps[1].index):
            self._steps.popleft()
        while len(self._steps) > 1:
            self._steps.pop()

    def enter_view(self, members: Collection[int]) -> None:
        """Begin a new view; if a member was lost, keep what the nodes served before. It is called after `leave_view`."""
        if self._members - set(members):
            self.parted = self._members - set(members)
            self.shared = self._steps[0].loads if self._steps else None
        elif set(members) - self._members:
            self.shared, self.parted = None, frozenset()
        self._members = frozenset(members)
        self.met |= self._members
        self._steps.clear()
        self._counted.clear()
