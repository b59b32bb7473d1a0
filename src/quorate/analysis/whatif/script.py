"""Extracts a script for the simulator from a recorded incident, for `quorate what-if`.

An incident is a chain of related `Fact`s, which are events taken from a node's recording. The script has the external
events: which node was lost when, which service died, and what operators typed. It also has the duration and result of
each action. It does not have the cluster's response, because the simulation produces that.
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
from quorate.simulation.services import primitive_id
from quorate.tools.history.incidents.entries import EntryKind, Fact
from quorate.tools.history.incidents.grouping import Incident

OCF_NOT_RUNNING = 7


class ExternalEventKind(enum.Enum):
    LOST = "lost"  # a machine was lost unexpectedly
    BACK = "back"  # a node rejoined
    STOPPED = "stopped"  # an operator stopped the node
    DIED = "died"  # a service died
    SICK = "sick"  # a service runs, but its monitor fails
    CHANGED = "changed"  # the configuration or a node attribute changed


class ExternalEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An external event, `offset_ns` nanoseconds after the start of the incident."""

    after: int
    what: ExternalEventKind
    node: str = ""
    resource: str = ""
    change: entries.Change | entries.AttributeUpdate | None = None


class RecordedResult(msgspec.Struct, frozen=True):
    """The result of an agent's action. If it timed out, its real duration is unknown."""

    rc: int
    took: int
    is_cut_off: bool = False


class RunningInstance(msgspec.Struct, frozen=True):
    """A resource that runs on a node when the incident begins."""

    node: str
    instance: str
    is_promoted: bool


class Script(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that is needed to re-enact an incident."""

    configuration: ManagerConfiguration
    cib: Cib
    online: tuple[str, ...]
    running: tuple[RunningInstance, ...]
    deeds: tuple[ExternalEvent, ...]
    results: dict[tuple[str, str, str], tuple[RecordedResult, ...]]  # by (node, primitive, operation), in order
    # by target: whether each attempt worked, and how long it took
    fencing: dict[str, tuple[tuple[bool, int], ...]]
    lasts: int  # the duration of the incident, in ns

    @property
    def timed_out_actions(self) -> tuple[tuple[str, str, str], ...]:
        """Return the actions that timed out, whose real duration is unknown."""
        return tuple(key for key, results in self.results.items() if any(result.is_cut_off for result in results))


def build_script(incident: Incident, before: Manager) -> Script:
    """Return the script of an incident. `initial_manager` is a member's manager (its cluster daemon) in its state at
    the start of the incident.
    """
    cib = before.state.cib.copy()
    return Script(
        configuration=before.configuration,
        cib=cib,
        online=before.situation.online,
        running=tuple(_running(cib)),
        deeds=tuple(_external_events(incident)),
        results=_results(incident),
        fencing=_fencing(incident),
        lasts=incident.last_at - incident.begins,
    )


def _running(cib: Cib) -> Iterator[RunningInstance]:
    for top in unpack(cib.root, 0).resources:
        for primitive in primitives(top):
            for node in primitive.running_on:
                yield RunningInstance(node.name, primitive.history_id, primitive.role is Role.PROMOTED)


def _external_events(incident: Incident) -> Iterator[ExternalEvent]:
    """Yield the external events of the incident.

    The loss of a machine is dated from when it was last healthy, not from when it was noticed. A node whose processes
    merely restarted does not count as lost.
    """
    fenced: set[str] = set()
    stayed_up = {fact.node for fact in incident.facts if fact.kind is EntryKind.BACK and not fact.is_booted}
    stayed_up &= {fact.node for fact in incident.facts if fact.kind is EntryKind.LOST and fact.is_alive}
    for fact in incident.facts:
        after = fact.at - incident.begins
        match fact.kind:
            case EntryKind.FENCING:
                fenced.add(fact.node)
            case EntryKind.LOST | EntryKind.BACK if fact.node in stayed_up:
                continue
            case EntryKind.LOST if fact.node not in fenced:
                yield ExternalEvent(
                    after=max(0, (fact.well_at or fact.at) - incident.begins),
                    what=ExternalEventKind.LOST,
                    node=fact.node,
                )
            case EntryKind.BACK:
                yield ExternalEvent(after=after, what=ExternalEventKind.BACK, node=fact.node)
            case EntryKind.LEAVES:
                yield ExternalEvent(after=after, what=ExternalEventKind.STOPPED, node=fact.node)
            case EntryKind.COMMAND | EntryKind.ATTRIBUTE if fact.change is not None:
                yield ExternalEvent(after=after, what=ExternalEventKind.CHANGED, change=fact.change)
            case EntryKind.FAILED if fact.operation == "monitor":
                kind = ExternalEventKind.DIED if fact.rc == OCF_NOT_RUNNING else ExternalEventKind.SICK
                yield ExternalEvent(after=after, what=kind, node=fact.node, resource=primitive_id(fact.resource))
            case _:
                continue


def _results(incident: Incident) -> dict[tuple[str, str, str], tuple[RecordedResult, ...]]:
    results: dict[tuple[str, str, str], tuple[RecordedResult, ...]] = {}
    for fact in incident.facts:
        if fact.kind in (EntryKind.DONE, EntryKind.FAILED) and fact.operation != "monitor":
            key = (fact.node, primitive_id(fact.resource), fact.operation)
            results[key] = (*results.get(key, ()), RecordedResult(fact.rc, fact.took, fact.is_cut_off))
    return results


def _fencing(incident: Incident) -> dict[str, tuple[tuple[bool, int], ...]]:
    requests: dict[str, Fact] = {}
    attempts: dict[str, tuple[tuple[bool, int], ...]] = {}
    for fact in incident.facts:
        if fact.kind is EntryKind.FENCING:
            requests[fact.key] = fact
        elif fact.kind in (EntryKind.FENCED, EntryKind.NOT_FENCED) and fact.key in requests:
            took = max(50 * MILLISECOND, fact.at - requests[fact.key].at - requests[fact.key].delay)
            attempts[fact.node] = (*attempts.get(fact.node, ()), (fact.kind is EntryKind.FENCED, took))
    return attempts
