"""What befell a cluster in a recorded incident, as a script for the simulated cluster: who was lost when, which service died, what people
typed, and how long each action took or that it failed.

Not in the script: what the cluster did about it. That is what the simulated cluster shows.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator

import msgspec

from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.scheduler import unpack
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Role
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND
from quorate.simulation.services import plain
from quorate.tools.history.incidents.account import Incident
from quorate.tools.history.incidents.entries import EntryKind, Fact

OCF_NOT_RUNNING = 7


class What(enum.Enum):
    LOST = "lost"  # a machine, without a word
    BACK = "back"
    STOPPED = "stopped"  # by a person
    DIED = "died"  # a service, by itself
    SICK = "sick"  # a service runs, and its monitor fails
    CHANGED = "changed"  # the configuration, or an attribute of a node


class Deed(msgspec.Struct, frozen=True, kw_only=True):
    """Something that befell the cluster, `after` so many ns from the beginning of the incident."""

    after: int
    what: What
    node: str = ""
    resource: str = ""
    change: entries.Change | entries.AttributeUpdate | None = None


class RecordedResult(msgspec.Struct, frozen=True):
    """The result of an agent's action. If it `is_cut_off`, nobody knows how long it would have taken."""

    rc: int
    took: int
    is_cut_off: bool = False


class Runs(msgspec.Struct, frozen=True):
    """A resource that runs on a node when the incident begins."""

    node: str
    instance: str
    is_promoted: bool


class Script(msgspec.Struct, frozen=True, kw_only=True):
    """`results` by (node, primitive, operation), in order; `fencing` by target: whether it worked, and how long it took."""

    configuration: ManagerConfiguration
    cib: Cib
    online: tuple[str, ...]
    running: tuple[Runs, ...]
    deeds: tuple[Deed, ...]
    results: dict[tuple[str, str, str], tuple[RecordedResult, ...]]
    fencing: dict[str, tuple[tuple[bool, int], ...]]
    lasts: int

    @property
    def cut_off(self) -> tuple[tuple[str, str, str], ...]:
        """Actions of which nobody knows how long they would have taken."""
        return tuple(key for key, found in self.results.items() if any(result.is_cut_off for result in found))


def script(incident: Incident, before: Manager) -> Script:
    """The script of an incident. `before` is a member's manager as it was when the incident began."""
    cib = before.state.cib.copy()
    return Script(
        configuration=before.configuration,
        cib=cib,
        online=before.situation.online,
        running=tuple(_running(cib)),
        deeds=tuple(_deeds(incident)),
        results=_results(incident),
        fencing=_fencing(incident),
        lasts=incident.last_at - incident.begins,
    )


def _running(cib: Cib) -> Iterator[Runs]:
    for top in unpack(cib.root, 0).resources:
        for primitive in primitives(top):
            for node in primitive.running_on:
                yield Runs(node.name, primitive.history_id, primitive.role is Role.PROMOTED)


def _deeds(incident: Incident) -> Iterator[Deed]:
    """A machine is gone a while before anybody notices. One whose processes were only started again has lost nothing."""
    fenced: set[str] = set()
    ran_on = {fact.node for fact in incident.facts if fact.kind is EntryKind.BACK and not fact.is_booted}
    ran_on &= {fact.node for fact in incident.facts if fact.kind is EntryKind.LOST and fact.is_alive}
    for fact in incident.facts:
        after = fact.at - incident.begins
        match fact.kind:
            case EntryKind.FENCING:
                fenced.add(fact.node)
            case EntryKind.LOST | EntryKind.BACK if fact.node in ran_on:
                continue
            case EntryKind.LOST if fact.node not in fenced:
                yield Deed(after=max(0, (fact.well_at or fact.at) - incident.begins), what=What.LOST, node=fact.node)
            case EntryKind.BACK:
                yield Deed(after=after, what=What.BACK, node=fact.node)
            case EntryKind.LEAVES:
                yield Deed(after=after, what=What.STOPPED, node=fact.node)
            case EntryKind.COMMAND | EntryKind.ATTRIBUTE if fact.change is not None:
                yield Deed(after=after, what=What.CHANGED, change=fact.change)
            case EntryKind.FAILED if fact.operation == "monitor":
                what = What.DIED if fact.rc == OCF_NOT_RUNNING else What.SICK
                yield Deed(after=after, what=what, node=fact.node, resource=plain(fact.resource))
            case _:
                continue


def _results(incident: Incident) -> dict[tuple[str, str, str], tuple[RecordedResult, ...]]:
    found: dict[tuple[str, str, str], tuple[RecordedResult, ...]] = {}
    for fact in incident.facts:
        if fact.kind in (EntryKind.DONE, EntryKind.FAILED) and fact.operation != "monitor":
            key = (fact.node, plain(fact.resource), fact.operation)
            found[key] = (*found.get(key, ()), RecordedResult(fact.rc, fact.took, fact.is_cut_off))
    return found


def _fencing(incident: Incident) -> dict[str, tuple[tuple[bool, int], ...]]:
    asked: dict[str, Fact] = {}
    found: dict[str, tuple[tuple[bool, int], ...]] = {}
    for fact in incident.facts:
        if fact.kind is EntryKind.FENCING:
            asked[fact.key] = fact
        elif fact.kind in (EntryKind.FENCED, EntryKind.NOT_FENCED) and fact.key in asked:
            took = max(50 * MILLISECOND, fact.at - asked[fact.key].at - asked[fact.key].delay)
            found[fact.node] = (*found.get(fact.node, ()), (fact.kind is EntryKind.FENCED, took))
    return found
