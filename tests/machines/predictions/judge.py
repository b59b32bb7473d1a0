"""Decides whether a prediction was true, and whether a piece of advice has made anything worse. It does no I/O."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from enum import Enum

import msgspec

from .outages import Period

RATIO_MAX = 2.0  # a predicted outage must be between half and twice the measured one
STAYS_DOWN = math.inf


class Result(Enum):
    OK = "ok"
    NOT_TIMED = "not timed"  # the name is right, and the command gave no time
    REFUSED = "refused"  # the command rightly did nothing
    NOT_RUN = "not run"  # advice that a lab cannot follow
    MISS = "MISS"


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One line of the campaign's table."""

    subject: str
    result: Result
    predicted: str = ""
    measured: str = ""
    remark: str = ""


class Claim(msgspec.Struct, frozen=True):
    """A command's statement that a resource will be interrupted.

    `seconds` is None if the command says that the outage ends, but not when.
    """

    name: str
    seconds: float | None = None


def judge_prediction(
    claims: Sequence[Claim],
    outages: Mapping[str, Sequence[Period]],
    members: Mapping[str, Sequence[str]],
    *,
    is_itemized: bool = False,
) -> list[Row]:
    """Return a row for each resource that was named or interrupted.

    `members` has the primitives of each group and clone. To name a group is to name all its members, and its outage is
    that of the member that is down longest. With `is_itemized`, the command lists each outage of a resource, so they
    are compared one by one. Otherwise its figure stands for their sum.
    """
    rows, named = [], set[str]()
    for name in dict.fromkeys(claim.name for claim in claims):
        services = members.get(name, (name,))
        named.update(services)
        predicted = [claim.seconds for claim in claims if claim.name == name]
        measured = _durations(outage for service in services for outage in outages.get(service, ()))
        if measured and not is_itemized:
            measured = [sum(measured)] * len(predicted)
        if spared := [service for service in services if not outages.get(service)]:
            rows.append(_row(name, predicted, measured, Result.MISS, f"{' '.join(spared)} was not interrupted"))
        elif all(seconds is None for seconds in predicted):
            rows.append(_row(name, predicted, measured, Result.MISS if STAYS_DOWN in measured else Result.NOT_TIMED))
        elif len(predicted) != len(measured):
            rows.append(_row(name, predicted, measured, Result.MISS, "another number of outages"))
        else:
            rows += [_judge_duration(name, *pair) for pair in zip(predicted, measured, strict=True)]
    rows += [
        _row(service, [], _durations(periods), Result.MISS, "was not named")
        for service, periods in outages.items()
        if periods and service not in named
    ]
    return rows or [Row(subject="no service", result=Result.OK, predicted="-", measured="-")]


def _durations(outages: Iterable[Period]) -> list[float]:
    """Return the lengths of the outages in order. Outages that overlap count as one, with the greatest length."""
    durations: list[float] = []
    end = -math.inf
    for outage in sorted(outages):
        length = outage.end - outage.start
        durations.append(max(length, durations.pop()) if outage.start < end else length)
        end = max(end, outage.end)
    return durations


def _judge_duration(name: str, predicted: float | None, measured: float) -> Row:
    if predicted is None:
        return _row(name, [predicted], [measured], Result.MISS if measured == STAYS_DOWN else Result.NOT_TIMED)
    is_close = measured / RATIO_MAX <= predicted <= measured * RATIO_MAX
    ratio = "" if STAYS_DOWN in (predicted, measured) else f"{predicted / measured:.2f} times"
    return _row(name, [predicted], [measured], Result.OK if is_close else Result.MISS, ratio)


def _row(
    name: str, predicted: Sequence[float | None], measured: Sequence[float], result: Result, remark: str = ""
) -> Row:
    return Row(subject=name, result=result, predicted=_format(predicted), measured=_format(measured), remark=remark)


def _format(durations: Sequence[float | None]) -> str:
    words = {None: "named", STAYS_DOWN: "stays down"}
    return ", ".join(words.get(seconds) or f"{seconds:.1f} s" for seconds in durations) or "-"


# How bad each verdict of `quorate prove --json` is. An outage that ends by itself is as good as none, because it only
# shows where a service runs at the moment.
_SEVERITY = {"survives": 0, "outage": 0, "at-risk": 1, "not-played": 2, "stays-down": 3, "all-down": 4, "unsafe": 5}


class Health(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a cluster before or after advice was followed."""

    placement: Mapping[str, Sequence[str]]  # the nodes on which each service serves
    findings: Collection[str]  # the doctor's findings, each with its code and place
    verdicts: Mapping[str, str]  # the verdicts of `quorate prove`, by fault


def regressions(before: Health, after: Health) -> Iterator[str]:
    """Yield a sentence for everything that is worse afterwards.

    If a service has moved, the faults of two nodes may have exchanged their verdicts. A verdict then counts as worse
    only if more faults end as badly as before.
    """
    yield from (f"{name} is down" for name, nodes in before.placement.items() if nodes and not after.placement[name])
    yield from (f"new finding {finding}" for finding in sorted({*after.findings} - {*before.findings}))
    for fault, verdict in after.verdicts.items():
        severity = _SEVERITY[verdict]
        if severity <= _SEVERITY[before.verdicts.get(fault, "survives")]:
            continue
        if before.placement == after.placement or _count(after, severity) > _count(before, severity):
            yield f'"{fault}" now ends with {verdict}'


def _count(health: Health, severity_min: int) -> int:
    return sum(_SEVERITY[verdict] >= severity_min for verdict in health.verdicts.values())
