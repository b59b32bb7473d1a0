"""What has failed, as causes: which operation, where, and whether it would fail again.

Instances of an anonymous clone share their failures: what has failed on a node keeps all of them from it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.facts.failcounts import fail_name
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Operation, Resource
from quorate.core.scheduler.working_set.reasons import Cause
from quorate.model.cib.status_marks import exit_reason
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from .explanation import Because, kind_of

# Codes of OCF: a wrong parameter, an action that the agent does not have, rights, something that is not installed, a wrong configuration
LASTING_CODES = frozenset({"2", "3", "4", "5", "6"})


def kin(rsc: Resource) -> Sequence[Resource]:
    """The resource, or all instances of the clone that it cannot be told apart from."""
    clone = rsc.enclosing_clone
    if clone is None or rsc.unique:
        return (rsc,)
    return [part for part in primitives(clone) if fail_name(part) == fail_name(rsc)]


def newest(parts: Iterable[Resource], node: int | None) -> list[Because]:
    """The last failure of these there that is still in the history; empty if there is none. None: on another node, and it counts for
    all."""
    found = [(each, part) for part in parts for each in part.failures if node in (None, each.node.index)]
    found = sorted(found, key=lambda pair: pair[0].last_change or 0)[-1:]
    causes = [failure(part, operation) for operation, part in found]
    return causes if node is not None else [because_of(each, say("reasons.for-all", what=each.said)) for each in causes]  # type: ignore[arg-type]


def of(rsc: Resource) -> list[Because]:
    """The newest first, once for each operation and node."""
    return list({(each.key, each.node.index): failure(rsc, each) for each in reversed(rsc.failures)}.values())


def failure(rsc: Resource, operation: Operation) -> Because:
    because = Because(kind=kind_of(Cause.FAILURE), subject=operation.key, resource=rsc.id, node=operation.node.name,
                      lasts=operation.xml.get("rc-code") in LASTING_CODES)  # fmt: skip
    return because_of(because, ending(operation))


def because_of(because: Because, said: Sentence) -> Because:
    return replace(because, detail=in_words(said), said=said)


def ending(operation: Operation) -> Sentence:
    """The code that was recorded, whatever the scheduler makes of it, and why."""
    rc, why = operation.xml.get("rc-code", str(operation.rc)), exit_reason(operation.xml)
    return say("reasons.rc-why", rc=rc, why=why) if why else say("reasons.rc", rc=rc)
