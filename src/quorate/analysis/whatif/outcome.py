"""What came of an incident, so far as two of them can be compared: who was fenced, which actions failed, and where services run then."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from quorate.model.ids import SECOND
from quorate.simulation.services import plain
from quorate.tools.history.incidents.entries import Fact, Kind
from quorate.tools.history.incidents.serving import Interruption


class Outcome(msgspec.Struct, frozen=True):
    """`fenced` in order. `failed`: (operation, primitive, node). `served`: primitive -> where it runs after it was away, "" for nowhere.
    `away`: for how long, in ns, at least and at most; None: it has not come back."""

    fenced: tuple[str, ...]
    failed: frozenset[tuple[str, str, str]]
    served: dict[str, str]
    away: dict[str, tuple[int, int] | None]


def outcome(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> Outcome:
    served: dict[str, str] = {}
    away: dict[str, tuple[int, int] | None] = {}
    for each in interruptions:
        served[each.resource] = each.node
        before = away.get(each.resource, (0, 0))
        if each.until is None or before is None:
            away[each.resource] = None
        else:
            away[each.resource] = before[0] + each.until - each.noticed, before[1] + each.until - each.since
    return Outcome(
        fenced=tuple(dict.fromkeys(fact.node for fact in facts if fact.kind is Kind.FENCED)),
        failed=frozenset(
            (fact.operation, plain(fact.resource), fact.node)
            for fact in facts
            if fact.kind is Kind.FAILED and fact.operation != "monitor" and not fact.is_device
        ),
        served=served,
        away=away,
    )


def differences(then: Outcome, now: Outcome) -> Iterator[str]:
    """Between what happened and what the simulator shows, in words."""
    if then.fenced != now.fenced:
        yield f"{_names(then.fenced)} fenced, and in the simulator {_names(now.fenced)}"
    for operation, resource, node in sorted(then.failed ^ now.failed):
        where = "only in the simulator" if (operation, resource, node) in now.failed else "not in the simulator"
        yield f"{operation} of {resource} on {node} fails {where}"
    for resource in sorted(then.served.keys() | now.served.keys()):
        one, other = then.served.get(resource), now.served.get(resource)
        if one != other:
            yield f"{resource} {_place(one)}, and in the simulator it {_place(other)}"


def _names(nodes: Sequence[str]) -> str:
    return f"{', '.join(nodes)} {'was' if len(nodes) == 1 else 'were'}" if nodes else "nobody was"


def _place(node: str | None) -> str:
    return "was not touched" if node is None else f"came to run on {node}" if node else "stayed down"


def told(found: Outcome) -> tuple[str, str]:
    """What was not served, and who was fenced."""
    parts = [f"{name} {_time(length)}" for name, length in found.away.items()]
    return ", ".join(parts) or "nothing", ", then ".join(found.fenced) or "none"


def _time(length: tuple[int, int] | None) -> str:
    """A duration in whole seconds. A service may have ended some time before its monitor noticed it."""
    if length is None:
        return "until the end"
    least, most = (f"{ns / SECOND:.0f}" for ns in length)
    return f"{most} s" if least == most else f"{least} to {most} s"
