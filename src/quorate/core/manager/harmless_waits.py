"""Describes a wait truthfully in a cluster with harmless services, which wait neither for fencing nor for quorum.

`waiting_for` finds the waits. The messages here take the place of those that would speak of all services.
"""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import problem_and_remedy

from .signs_of_life import SignOfLife


def with_exception(message: Sentence) -> Sentence:
    """Add to the message of a wait that it does not concern harmless services. The message keeps its fields."""
    problem, remedy = problem_and_remedy(message)
    wrapper = (
        say("harmless.exception-and-remedy", problem=problem, step=remedy)
        if remedy
        else say("harmless.exception", problem=problem)
    )
    return Sentence(wrapper.code, {**message.fields, **wrapper.fields})


def is_anonymous_instance(cib: Cib, service: str) -> bool:
    """Return whether a service belongs to an anonymous clone, whose copy on another node shows no failover."""
    resource = resolved(cib).find(service)
    return resource is not None and any(
        owner.xml.tag == "clone" and not owner.is_globally_unique for owner in resource.lineage
    )


def format_consequences(
    moved: Sentence | None, pending: Sentence | None, *, may_write: bool, is_provisional: bool
) -> Sentence:
    """Return what has become of an absent node's harmless services, and whether the configuration can be changed.

    `moved` lists the services that now run on another node, and `pending` those that do not.
    """
    return say(
        "harmless.consequences",
        moved="" if moved is None else say("harmless.moved", services=moved),
        pending="" if pending is None else say("harmless.pending", services=pending),
        frozen="" if may_write else say("provisional.possible" if is_provisional else "harmless.frozen"),
    )


def format_absence(
    node: str, sign: SignOfLife | None, consequences: Sentence, hint: LocalizedText, command: str, *, was_seen: bool
) -> Sentence:
    """Return the message about an absent node of a cluster in which all services are harmless."""
    if sign is not None:
        return say("harmless.alive", node=node, sign=sign.description, effects=consequences, remedy=sign.remedy)
    if was_seen:
        return say("harmless.node-lost", node=node, effects=consequences, look=hint, command=command)
    return say("harmless.unseen", node=node, effects=consequences, command=command)
