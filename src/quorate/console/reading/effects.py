"""What the cluster would do with a document: its actions in their order, and how long each service would be away.

The times are those of `tools/simulate/timetable`.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.zones import LocalTime
from quorate.tools.simulate.summary import Change, node_changes, resource_changes
from quorate.tools.simulate.timetable import Timetable

from ..values import Text
from .texts import effect, masked, of_sentence

_ENDS, _BEGINS = ("stop", "migrate_to"), ("start", "migrate_from")


class Foreseen(msgspec.Struct, frozen=True, kw_only=True):
    actions: tuple[Text, ...]
    away_s: dict[str, float]
    stopped: tuple[str, ...]  # and not started again
    started: tuple[str, ...] = ()  # that ran nowhere


def foreseen(root: etree._Element, now: LocalTime, ended_at_once: Collection[str] = ()) -> Foreseen:
    """What the scheduler would do with a CIB, and how long services would be away. `ended_at_once`: resources that end with their node
    before anything else is done. No plan stops them: they are stopped where none starts them elsewhere."""
    done = schedule(root, now)
    ws = done.working_set
    assert ws is not None
    times = Timetable(done.graph, ws)
    began, ended = times.first_beginnings(_ENDS), times.last_ends(_BEGINS)
    devices = {rsc.id for rsc in ws.all_resources if rsc.is_fencing_device}  # nobody misses them for a moment
    changes = sorted(resource_changes(ws), key=lambda change: began.get(change.resource.partition(":")[0], 0))
    for change in changes:  # no agent stops these
        if change.resource in ended and (change.resource in ended_at_once or change.verb in ("Move", "Recover")):
            began[change.resource] = 0
    stopped = [each.resource for each in changes if each.verb == "Stop"]
    stopped += [name for name in ended_at_once if name not in ended and name not in stopped]
    fencings = node_changes(ws)
    return Foreseen(
        actions=(*(of_sentence(each, "warning") for each in fencings), *map(_text, changes)),
        away_s={name: round((ended[name] - at) / 1000, 1) for name, at in sorted(began.items()) if name in ended.keys() - devices},
        stopped=tuple(name for name in stopped if name not in devices),
        started=tuple(each.resource for each in changes if each.verb == "Start" and each.resource in ended.keys() - devices - began.keys()),
    )


def _text(change: Change) -> Text:
    reason = masked(change.reason.strip())
    text = effect("notice", f"verb-{change.verb.lower()}", resource=change.resource, details=change.details)
    return msgspec.structs.replace(text, text=f"{text.text} {reason}".strip())
