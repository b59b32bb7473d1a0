"""The data types of `quorate explain`, and helpers that find the details of a cause.

An `Explanation` covers one primitive. It consists of causes (`ExplainedCause`), each of which names its constraint,
attribute, failure or option.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec
from lxml import etree
from msgspec.structs import replace

from quorate.core.scheduler.cluster import Cause, Cluster, Node, Operation, Resource
from quorate.core.scheduler.cluster.queries import fail_count_name, strip_instance_number
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.past_migrations import list_failed_migrations
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.prospects import promotion_score_on
from quorate.core.scheduler.waits import find_shortages
from quorate.model.addresses.reports import AddressTrouble
from quorate.model.addresses.trouble_messages import format_trouble
from quorate.model.cib.resolved import Resolver
from quorate.model.cib.status_marks import exit_reason
from quorate.model.rules import RuleInput, evaluate_condition, evaluate_rule
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.values import INFINITY, format_score, parse_digits
from quorate.model.words import in_words
from quorate.tools.monitor.formatting import result_message


class ExplainedCause(msgspec.Struct, frozen=True, kw_only=True):
    """One cause in an explanation.

    `kind` determines what `subject` is: the id of a constraint, an attribute, an option, an operation or a resource.
    `score` is the score that the cause contributes. For clone-max and clone-min, it is a number of instances instead.
    `detail` is a short phrase with the current values, such as "pingd is 0".
    """

    kind: str  # a `Cause` in lower case with dashes: location, colocation, fail-count, standby, ...
    subject: str | None = None
    # the other resource of a colocation or an order, or the resource on which an option is set
    resource: str | None = None
    node: str | None = None
    score: int | None = None
    detail: str | None = None
    localized_detail: Sentence | msgspec.UnsetType = msgspec.field(
        default=msgspec.UNSET, name="said"
    )  # `detail` as a localized message, with its code
    # for a failure: it will recur until its cause is fixed
    is_permanent: bool = msgspec.field(default=False, name="lasts")
    # the underlying cause: why a needed resource does not run, or the last of several failures
    underlying_cause: ExplainedCause | None = msgspec.field(default=None, name="behind")


def fencing_cause(kind: str, node: str, reason: LocalizedText | None) -> ExplainedCause:
    """Build a cause that says that `node` must be fenced, and why."""
    message = reason if isinstance(reason, Sentence) else msgspec.UNSET
    return ExplainedCause(
        kind=kind, node=node, detail=None if reason is None else in_words(reason), localized_detail=message
    )


class NodeRating(msgspec.Struct, kw_only=True):
    """How one node was rated for a resource, and why."""

    node: str
    verdict: str  # chosen, possible (another node scored higher), forbidden or unavailable
    score: int | None  # None: the node was never allowed (asymmetric cluster)
    causes: list[ExplainedCause] = msgspec.field(name="because", default_factory=list)


class Explanation(msgspec.Struct, kw_only=True):
    """The explanation for one primitive. Each clone instance and each group member has its own."""

    resource: str
    role: str  # the current role
    running_on: list[str]
    next_role: str
    node: str | None  # the node on which it will run
    score: int | None
    nodes: list[NodeRating] = msgspec.field(default_factory=list)
    not_running: list[ExplainedCause] = msgspec.field(default_factory=list)  # why it will not run
    # why no instance of its clone is promoted
    not_promoted: list[ExplainedCause] = msgspec.field(default_factory=list)
    # what its start waits for
    prerequisites: list[ExplainedCause] = msgspec.field(name="awaited", default_factory=list)
    blocked: list[ExplainedCause] = msgspec.field(default_factory=list)  # what keeps the cluster from acting on it
    # failures in its history that no other cause mentions
    failures: list[ExplainedCause] = msgspec.field(default_factory=list)
    # It has failed on `running_on` and is not stopped yet. The scheduler counts that as active, but it serves nobody.
    has_failed: bool = msgspec.field(default=False, name="failed")
    is_starting: bool = msgspec.field(default=False, name="starting")  # Its start on `running_on` has not finished.


def cause_kind(cause: Cause) -> str:
    return cause.name.lower().replace("_", "-")


FAILURE = cause_kind(Cause.FAILURE)


# Failures as causes: which operation failed, where, and whether it would fail again. The instances of an anonymous
# clone share their failures: a failure on a node keeps all of them off that node.


# OCF exit codes of failures that recur: invalid parameter, unimplemented action, insufficient privileges, not
# installed, misconfigured.
PERMANENT_FAILURE_CODES = frozenset({"2", "3", "4", "5", "6"})


def resources_sharing_failures(rsc: Resource) -> Sequence[Resource]:
    """Return the resources that share failures with `rsc`: all its instances in an anonymous clone, else only `rsc`."""
    clone = rsc.enclosing_clone
    if clone is None or rsc.unique:
        return (rsc,)
    return [part for part in primitives(clone) if fail_count_name(part) == fail_count_name(rsc)]


def newest_failures(resources: Iterable[Resource], node_index: int | None) -> list[ExplainedCause]:
    """Return the latest recorded failure of `resources` on one node, as a list of at most one cause.

    If `node_index` is None, take the latest failure on any node. The cause's text then says that it affects all nodes.
    """
    failures = [
        (failed_operation, part)
        for part in resources
        for failed_operation in part.failures
        if node_index in (None, failed_operation.node.index)
    ]
    failures = sorted(failures, key=lambda pair: pair[0].last_change or 0)[-1:]
    causes = [failure_cause(part, operation) for operation, part in failures]
    if node_index is not None:
        return causes
    return [_for_all_nodes(cause) for cause in causes]


def _for_all_nodes(cause: ExplainedCause) -> ExplainedCause:
    return with_detail(cause, say("reasons.for-all", what=cause.localized_detail or ""))


def failures_of(cluster: Cluster, rsc: Resource) -> list[ExplainedCause]:
    """Return a resource's failures, newest first, one for each operation and node."""
    failures = [*(step for step in list_failed_migrations(cluster) if step.history_id == rsc.history_id), *rsc.failures]
    return list(
        {
            (operation.key, operation.node.index): failure_cause(rsc, operation) for operation in reversed(failures)
        }.values()
    )


def failure_cause(rsc: Resource, operation: Operation) -> ExplainedCause:
    cause = ExplainedCause(
        kind=cause_kind(Cause.FAILURE),
        subject=operation.key,
        resource=rsc.id,
        node=operation.node.name,
        is_permanent=operation.xml.get("rc-code") in PERMANENT_FAILURE_CODES,
    )
    return with_result(cause, operation)


def address_cause(rsc: Resource, node: str, trouble: AddressTrouble) -> ExplainedCause:
    """Build the cause that says why `node` cannot serve a virtual IP."""
    cause = ExplainedCause(
        kind=cause_kind(Cause.ADDRESS), subject=trouble.ip, resource=rsc.id, node=node, score=-INFINITY
    )
    return with_detail(cause, format_trouble(node, trouble))


def with_detail(cause: ExplainedCause, message: Sentence) -> ExplainedCause:
    return replace(cause, detail=in_words(message), localized_detail=message)


def with_result(cause: ExplainedCause, operation: Operation) -> ExplainedCause:
    """Add an operation's recorded exit code and exit reason, regardless of how the scheduler interprets the code."""
    rc, reason = operation.xml.get("rc-code", str(operation.rc)), exit_reason(operation.xml)
    status = operation.xml.get("op-status", "0")
    if status.isdecimal() and parse_digits(status):  # The agent gave no exit code, as after a timeout.
        result = result_message(0, parse_digits(status))
    elif rc.isdecimal() and parse_digits(rc) in range(1, 10):
        result = say("reasons.said-code", why=result_message(parse_digits(rc), 0), code=rc)
    else:
        result = say("reasons.exit-code", code=rc)
    return with_detail(cause, say("why.result", result=result, reason=reason) if reason else result)


# The details behind a cause: the attribute that a rule tests, a node's health, a lack of capacity, a missing promotion
# score. Each function returns a short phrase with the current values ("pingd is 0"), which the caller shows next to the
# cause.


HEALTH_PREFIX = "#health"


def find_constraint(cluster: Cluster, constraint_id: str) -> etree._Element | None:
    return next(
        (
            element
            for element in cluster.cib.iterfind("configuration/constraints/*")
            if element.get("id") == constraint_id
        ),
        None,
    )


def format_rule_attributes(cluster: Cluster, constraint_id: str, node: Node) -> str | None:
    """Describe the node attributes that make a location constraint match on `node`, such as "pingd is 0".

    Return None if there are none.
    """
    element = find_constraint(cluster, constraint_id)
    rule_input = RuleInput(now=cluster.now, node_attributes=node.attributes)
    phrases: list[str] = []
    for child in element.iterchildren("rule") if element is not None else ():
        rule = Resolver(cluster.cib, cluster.now).follow(child)
        if rule is None or not evaluate_rule(rule, rule_input):
            continue
        names = [
            expression.get("attribute") or ""
            for expression in rule.iter("expression")
            if evaluate_condition(expression, rule_input)
        ]
        phrases += [
            _format_attribute(name, node)
            for name in (*names, rule.get("score-attribute") or "")
            if name and not name.startswith("#")
        ]
    return ", ".join(dict.fromkeys(phrases)) or None


def format_health_attributes(node: Node) -> str | None:
    """Describe the node's health attributes that are not green, or return None if there are none."""
    return (
        ", ".join(
            _format_attribute(name, node)
            for name, value in sorted(node.attributes.items())
            if name.startswith(HEALTH_PREFIX) and value not in ("green", "0")
        )
        or None
    )


def _format_attribute(name: str, node: Node) -> str:
    return f"{name} is {node.attributes[name]}" if name in node.attributes else f"{name} is not set"


def format_capacity_shortage(plan: Schedule, rsc: Resource, node: Node) -> str | None:
    """Describe the capacities that the node lacks for the resource and those colocated with it, or return None if it
    lacks none.
    """
    shortages = find_shortages(plan, rsc, node)
    return ", ".join(f"{name}: {needed} needed, {left} left" for name, needed, left in shortages) or None


def clone_min_cause(plan: Schedule, constraint_id: str, clone: Resource, required_count: int) -> ExplainedCause:
    """Build the cause for an order that needs more instances of a clone than can run."""
    count = sum(all(will_run(plan, part) for part in primitives(child)) for child in clone.children)
    return ExplainedCause(
        kind=cause_kind(Cause.ORDERING),
        subject=constraint_id,
        resource=clone.id,
        score=required_count,
        detail=f"{count} can run, {max(required_count - count, 0)} missing",
    )


def promotion_score_problems(plan: Schedule, clone: Resource) -> Iterator[tuple[str, str]]:
    """Yield (attribute names, explanation) if all promotion scores are missing or negative."""
    placed_instances = [
        (part, node)
        for child in clone.children
        for part in primitives(child)
        if (node := plan.placement.node_of(part)) is not None
    ]
    scores = {node.name: promotion_score_on(plan.cluster, part, node) for part, node in placed_instances}
    names = ", ".join(dict.fromkeys(f"master-{strip_instance_number(part.id)}" for part, _ in placed_instances))
    if scores and all(score is None for score in scores.values()):
        yield names, "no node has a promotion score"
    elif scores and all(score is None or score < 0 for score in scores.values()):
        scores_text = ", ".join(
            f"{name} {format_score(score)}" for name, score in sorted(scores.items()) if score is not None
        )
        yield names, f"no node has a promotion score of 0 or more ({scores_text})"
