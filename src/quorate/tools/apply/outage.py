"""What clients would notice of a new configuration: the scheduler's plan for it, with the times that the agents needed last.

A service is away from the beginning of its stop to the end of its start; a promotable one from its demotion to its promotion. A clone of
which one instance stays untouched is not away, nor is what migrates alive. Nobody misses a fence device.
"""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.working_set import Kind, Resource, Role
from quorate.model.cib import Cib
from quorate.model.words import in_words
from quorate.model.zones import LocalTime

from ..report.masks import Masks
from ..simulate.summary import node_changes, resource_changes
from ..simulate.timetable import Timetable
from .operator_state import after_maintenance

_UNNOTICED = ("Reload", "Migrate")


class Outage(msgspec.Struct, frozen=True, kw_only=True):
    """What a change does to the services, by primitive. `away_s`: how long it does not serve. `stops`: it is stopped or removed, as the
    configuration says. `lost`: it should run, and can run nowhere any more. `starts`: it does not run now. `deferred`: it is interrupted
    when a maintenance ends."""

    actions: tuple[str, ...] = ()
    away_s: dict[str, float] = {}
    stops: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()
    starts: tuple[str, ...] = ()
    deferred: tuple[str, ...] = ()

    @property
    def longest_s(self) -> float:
        return max(self.away_s.values(), default=0.0)

    @property
    def interrupted(self) -> tuple[str, ...]:
        return (*self.away_s, *self.stops, *self.lost)


def predicted(present: Cib, result: Cib, now: LocalTime) -> Outage:
    """Predict the outage that a change causes. `result` has the status of `present`."""
    found = _of(result.copy().root, now)
    later = after_maintenance(result)
    if later is None:
        return found
    anyway = _of(present.copy().root if (root := after_maintenance(present)) is None else root, now).interrupted
    deferred = tuple(name for name in _of(later, now).interrupted if name not in (*anyway, *found.interrupted))
    return msgspec.structs.replace(found, deferred=deferred)


def _of(root: etree._Element, now: LocalTime) -> Outage:
    done = schedule(root, now)
    ws = done.working_set
    assert ws is not None
    changes, times, masks = resource_changes(ws), Timetable(done.graph, ws), Masks()
    touched = {change.resource for change in changes if change.verb not in _UNNOTICED}
    stopped, started = times.first_beginnings(("stop",)), times.last_ends(("start",))
    demoted, promoted = times.first_beginnings(("demote",)), times.last_ends(("promote",))
    services: dict[str, list[Resource]] = {}
    for rsc in ws.all_resources:
        if rsc.kind is Kind.PRIMITIVE and not rsc.is_fencing_device:
            services.setdefault(rsc.history_id, []).append(rsc)
    away_s: dict[str, float] = {}
    stops, lost, starts = [], [], []
    for name, instances in services.items():
        leading = [rsc for rsc in instances if rsc.role is Role.PROMOTED]
        serving = leading or [rsc for rsc in instances if rsc.running_on]
        began, ended = (demoted, promoted) if leading else (stopped, started)
        if not serving:
            starts += [name] if name in started else []
        elif any(rsc.id not in touched for rsc in serving):
            continue
        elif name in ended:
            away_s[name] = round(max(ended[name] - began.get(name, 0), 100) / 1000, 1)
        elif any(rsc.removed or rsc.target_role in (Role.STOPPED, Role.UNPROMOTED) for rsc in serving):
            stops.append(name)
        else:
            lost.append(name)
    actions = [in_words(each) for each in node_changes(ws)]
    actions += [masks.text(f"{each.verb} {each.resource} ({each.details}) {each.reason.strip()}".strip()) for each in changes]
    return Outage(actions=tuple(actions), away_s=away_s, stops=tuple(stops), lost=tuple(lost), starts=tuple(starts))
