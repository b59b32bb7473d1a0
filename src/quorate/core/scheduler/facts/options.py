"""Copies the cluster options into the working set, computes node health, and reports problems of attribute sets.

`model.options.reading` decides how the cluster options are parsed.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from quorate.model.cib.resolved import Resolver
from quorate.model.options import read_options
from quorate.model.rules import NvpairSets, RuleInput
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.failed_disks import COLOUR_ATTRIBUTE, MOUNTS_ATTRIBUTE
from quorate.model.values import INFINITY, clamp_score, parse_score

from ..working_set import QuorumPolicy, WorkingSet

if TYPE_CHECKING:
    from lxml import etree


def ms_to_seconds(span_ms: int) -> int:
    """Convert milliseconds to the whole seconds that the status section uses. A nonzero duration never rounds to zero."""
    return max(1, (span_ms + 500) // 1000) if span_ms else 0


def unpack_options(ws: WorkingSet) -> None:
    """Fill the working set's options from the configuration, as of `ws.now`."""
    reading = read_options(ws.cib, ws.now)
    ws.request_recheck(reading.next_change_at)
    _report_rule_problems(ws, reading.problems)
    for invalid_option in reading.invalid_options:
        if invalid_option.default is None:
            message = say("warnings.option", problem=invalid_option.message)
        else:
            message = say("warnings.option-default", problem=invalid_option.message, default=invalid_option.default)
        ws.warn("option-value", message, invalid_option.name, "error")
    options = ws.options = reading.options
    ws.configured_options = reading.configured_texts
    ws.lacks_split_brain_protection = options.lacks_split_brain_protection
    ws.fencing_enabled = options.stonith_enabled
    ws.fencing_action = options.stonith_action
    ws.fencing_timeout_ms = options.stonith_timeout_ms
    ws.startup_fencing = options.startup_fencing
    ws.concurrent_fencing = options.concurrent_fencing
    ws.priority_fencing_delay_ms = options.priority_fencing_delay_ms or 0
    ws.symmetric = options.symmetric_cluster
    ws.maintenance_mode = options.maintenance_mode
    ws.stop_all = options.stop_all_resources
    ws.stop_removed_resources = options.stop_orphan_resources
    ws.cancel_removed_actions = options.stop_orphan_actions
    ws.start_failure_is_fatal = options.start_failure_is_fatal
    ws.enable_startup_probes = options.enable_startup_probes
    ws.remove_after_stop = options.remove_after_stop
    ws.shutdown_lock = options.shutdown_lock
    ws.shutdown_lock_ms = options.shutdown_lock_limit_ms if options.shutdown_lock else 0
    ws.node_pending_timeout_ms = options.node_pending_timeout_ms
    ws.cluster_delay_ms = options.cluster_delay_ms
    ws.placement_strategy = options.placement_strategy
    ws.have_fencing_device = options.have_watchdog
    ws.quorum_policy = QuorumPolicy(
        "fence" if options.effective_no_quorum_policy == "suicide" else options.effective_no_quorum_policy
    )


def health_score(ws: WorkingSet, text: str) -> int:
    """Return the score for the value of a health attribute (a colour or a number)."""
    options = ws.options
    if text in ("red", "yellow", "green"):
        if options.node_health_strategy == "migrate-on-red":
            return -INFINITY if text == "red" else 0
        if options.node_health_strategy == "only-green":
            return 0 if text == "green" else -INFINITY
        scores = {
            "red": options.node_health_red,
            "yellow": options.node_health_yellow,
            "green": options.node_health_green,
        }
        return scores[text]
    return parse_score(text) or 0


def update_node_health(ws: WorkingSet) -> None:
    """Set each node's health to the sum of its health attributes and the base score.

    The built-in disk check is left out, because it concerns only some resources (`placement/failed_disks`).
    """
    base = ws.options.node_health_base
    for node in ws.nodes:
        total = base
        for name, value in node.attributes.items():
            if name.startswith("#health") and not (name == COLOUR_ATTRIBUTE and MOUNTS_ATTRIBUTE in node.attributes):
                score = health_score(ws, value)
                if score <= -INFINITY or total <= -INFINITY:
                    total = -INFINITY
                else:
                    total = clamp_score(total + score)
        node.health = total


# Attribute sets: references are resolved, and problems and the time of the next rule change are recorded in the working
# set.


def resolve_id_ref(ws: WorkingSet, element: etree._Element) -> etree._Element | None:
    """Return the element that an id-ref refers to, or the element itself if it has no id-ref."""
    return resolver_of(ws).follow(element)


def resolver_of(ws: WorkingSet) -> Resolver:
    """Return the reader of the working set's configuration."""
    if "resolver" not in ws.stage_cache:
        ws.stage_cache["resolver"] = _ReportingResolver(ws)
    resolver: Resolver = ws.stage_cache["resolver"]
    return resolver


class _ReportingResolver(Resolver):
    """Records broken references, invalid rules and the next change of a rule in the working set."""

    def __init__(self, ws: WorkingSet) -> None:
        super().__init__(ws.cib, ws.now)
        self._ws = ws

    def follow(self, element: etree._Element) -> etree._Element | None:
        reference = element.get("id-ref")
        if reference is None:
            return element
        target = super().follow(element)
        if target is None:
            message = say("warnings.id-ref", reference=reference, element=str(element.tag))
            self._ws.warn("id-ref", message, element.get("id"))
        return target

    def merge(
        self, sets: NvpairSets, values: dict[str, str], context: RuleInput | None, overwrite: bool = False
    ) -> None:
        sets.apply(values, context, overwrite)
        if sets.has_rules and context is not None:
            self._ws.request_recheck(context.next_change)
            _report_rule_problems(self._ws, context.problems)


def _report_rule_problems(ws: WorkingSet, problems: Iterable[LocalizedText]) -> None:
    """Report each invalid rule condition once, however often it is evaluated. Such a condition counts as false."""
    reported_problems: set[LocalizedText] = ws.stage_cache.setdefault("rule_problems", set())
    for problem in problems:
        if problem not in reported_problems:
            reported_problems.add(problem)
            ws.warn("rule", say("warnings.rule", problem=problem), level="error")
