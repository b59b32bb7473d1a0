"""An explanation as values: each cause names its constraint, attribute, failure or option."""

from __future__ import annotations

import msgspec

from quorate.core.scheduler.working_set.reasons import Cause
from quorate.model.sentences import Said, Sentence
from quorate.model.words import in_words


class Because(msgspec.Struct, frozen=True, kw_only=True):
    """One cause in an explanation. `kind` says what `subject` is: a constraint's id, an attribute, an option, an operation or a
    resource."""

    kind: str  # Cause in lower case with dashes: location, colocation, fail-count, standby, ...
    subject: str | None = None
    resource: str | None = None  # the other resource of a colocation or an order; the holder of an option
    node: str | None = None
    score: int | None = None
    detail: str | None = None
    said: Sentence | msgspec.UnsetType = msgspec.UNSET  # the detail, with its code
    lasts: bool = False  # of a failure: it comes again unless somebody mends its cause
    behind: Because | None = None  # why that is so: of another resource that is needed, or the last of several failures


def of_fencing(kind: str, node: str, reason: Said | None) -> Because:
    """The cause that a node must be fenced, and why."""
    said = reason if isinstance(reason, Sentence) else msgspec.UNSET
    return Because(kind=kind, node=node, detail=None if reason is None else in_words(reason), said=said)


class NodeView(msgspec.Struct, kw_only=True):
    """What speaks for and against one node. `verdict`: chosen, possible (another scored higher), forbidden, unavailable."""

    node: str
    verdict: str
    score: int | None  # None: the node was never allowed (asymmetric cluster)
    because: list[Because] = msgspec.field(default_factory=list)


class Explanation(msgspec.Struct, kw_only=True):
    """The explanation for one primitive. An instance of a clone or a member of a group has one of its own."""

    resource: str
    role: str  # now
    running_on: list[str]
    next_role: str
    node: str | None  # where it will be
    score: int | None
    nodes: list[NodeView] = msgspec.field(default_factory=list)
    not_running: list[Because] = msgspec.field(default_factory=list)
    not_promoted: list[Because] = msgspec.field(default_factory=list)  # where no instance of its clone is
    awaited: list[Because] = msgspec.field(default_factory=list)  # what comes before its start
    blocked: list[Because] = msgspec.field(default_factory=list)  # what keeps the cluster from acting on it
    failures: list[Because] = msgspec.field(default_factory=list)  # in its history, those that no other cause names


def kind_of(cause: Cause) -> str:
    return cause.name.lower().replace("_", "-")


FAILURE = kind_of(Cause.FAILURE)
