"""Describes a prediction in localized messages, the same for every command."""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, Sentence, say

from .results import Fate, Prediction, PrimaryImpact, ServiceImpact


def format_services(prediction: Prediction) -> list[LocalizedText]:
    """Return a message for each set of services with the same fate, and then what the prediction does not know.

    Services that will run nowhere are left out, because a command asks about those separately.
    """
    sets: dict[tuple[object, ...], list[ServiceImpact]] = {}
    for service in prediction.services:
        is_lost = service.fate is Fate.STOPS and not service.running_nodes
        if service.fate is not Fate.SHRINKS and not is_lost:  # a clone that keeps serving interrupts nobody
            key = (service.fate, service.origin_nodes, service.target_nodes, service.outage_ms)
            sets.setdefault(key, []).append(service)
    return [*map(_format_set, sets.values()), *prediction.unknowns]


def format_primaries(prediction: Prediction) -> list[Sentence]:
    """Return a message for each node whose primary is affected, which says how to move the primary first."""
    return list({primary.node: _format_primary(primary) for primary in prediction.primaries}.values())


def format_failure(error: Exception) -> Sentence:
    """Return the message that the predictor has raised this error, so that nothing is known."""
    return say("prediction.failed", why=repr(error))


def _format_primary(primary: PrimaryImpact) -> Sentence:
    if primary.successor == primary.node:
        return say("prediction.primary-stays", node=primary.node)
    return say("prediction.primary-lost", node=primary.node)


def _format_set(services: list[ServiceImpact]) -> Sentence:
    first, names = services[0], tuple(service.primitive for service in services)
    origins, targets = first.origin_nodes, first.target_nodes
    outage = (
        say("prediction.not-timed")
        if first.outage_ms is None
        else say("prediction.outage", seconds=f"{max(first.outage_ms, 100) / 1000:.1f}")
    )
    match first.fate:
        case Fate.MOVES:
            return say("prediction.moves", names=names, origins=origins, targets=targets, outage=outage)
        case Fate.RESTARTS:
            return say("prediction.restarts", names=names, targets=targets, outage=outage)
        case Fate.MIGRATES:
            return say("prediction.migrates", names=names, origins=origins, targets=targets)
        case Fate.STARTS:
            return say("prediction.starts", names=names, targets=targets)
        case Fate.BLOCKED:
            return say("prediction.blocked", names=names, origins=origins)
        case _:
            return say("prediction.unpromoted", names=names, origins=origins)
