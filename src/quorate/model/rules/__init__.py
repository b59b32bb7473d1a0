"""Evaluates CIB rules for a node, a resource, an operation and a time, and selects the name-value pairs that apply.

A <rule> element may contain <expression>, <date_expression>, <rsc_expression>, <op_expression> and nested rules.
Evaluation also records when the result may next change, so that the cluster can recheck then. Dates are local time in
`RuleInput.zone`.

Source: Pacemaker Explained, "Rules".
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING

import msgspec

from quorate.model.dates.time import Duration, add_duration, parse_interval_ms, parse_moment, parse_moment_with_zone
from quorate.model.dates.zones import UTC, LocalTime, Zone, zone_of
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import parse_score
from quorate.model.words import LocalizedError, error_message

from .comparisons import OPERATIONS, true_operations
from .date_spec import evaluate_spec

if TYPE_CHECKING:
    from lxml import etree

    from quorate.model.posix import Match


_EMPTY: Mapping[str, str] = {}


class RuleInput(msgspec.Struct):
    """The context in which a rule is evaluated. A condition that needs a field that is None is false."""

    now: int  # wall-clock seconds
    zone: Zone = UTC  # the time zone for dates; by default that of `now`, if `now` is a `LocalTime`
    node_attributes: Mapping[str, str] | None = None
    resource_class: str | None = None
    resource_provider: str | None = None
    resource_type: str | None = None
    operation: str | None = None
    operation_interval_ms: int = 0
    parameters: Mapping[str, str] = msgspec.field(default_factory=dict)
    meta_attributes: Mapping[str, str] = msgspec.field(default_factory=dict)
    pattern_match: Match | None = None  # the match of a resource pattern, for %0..%9 in attribute names
    assumed_date_result: bool | None = None  # if set, the result of every date condition, whatever `now` is
    next_change: int | None = None  # set by evaluation: when the result may next change
    problems: list[LocalizedText] = msgspec.field(default_factory=list)

    def __post_init__(self) -> None:
        if self.zone is UTC:
            self.zone = zone_of(self.now)

    def note_change_at(self, moment: int) -> None:
        """Record that the result may change at `moment`. The earliest future time is kept."""
        if moment > self.now and (self.next_change is None or moment < self.next_change):
            self.next_change = moment


def evaluate_rule(rule: etree._Element, context: RuleInput) -> bool:
    """Return whether `rule` is satisfied. A condition that cannot be understood is false, and is reported in
    `context.problems`.
    """
    is_or_rule = rule.get("boolean-op") == "or"
    results = [evaluate_condition(child, context) for child in rule if isinstance(child.tag, str)]
    if not results:
        return not is_or_rule
    return any(results) if is_or_rule else all(results)


def rule_score(rule: etree._Element, context: RuleInput) -> int | None:
    """Return the score that a satisfied location rule gives the node, or None if it is invalid."""
    attribute = rule.get("score-attribute")
    if attribute is None:
        return parse_score(rule.get("score"), 0)
    name = attribute if context.pattern_match is None else context.pattern_match.expand(attribute)
    return parse_score((context.node_attributes or _EMPTY).get(name), 0)


def evaluate_condition(condition: etree._Element, context: RuleInput) -> bool:
    tag = condition.tag
    if tag == "rule":
        return evaluate_rule(condition, context)
    if tag == "expression":
        return _evaluate_expression(condition, context)
    if tag == "date_expression":
        return _evaluate_date(condition, context)
    if tag == "rsc_expression":
        return _evaluate_resource(condition, context)
    if tag == "op_expression":
        return _evaluate_operation(condition, context)
    context.problems.append(say("rules.no-condition", element=str(tag), id=_condition_id(condition)))
    return False


def _condition_id(condition: etree._Element) -> str:
    return str(condition.get("id"))


def _evaluate_resource(condition: etree._Element, context: RuleInput) -> bool:
    if context.resource_class is None:
        return False
    return (
        condition.get("class") in (None, context.resource_class)
        and condition.get("provider") in (None, context.resource_provider)
        and condition.get("type") in (None, context.resource_type)
    )


def _evaluate_operation(condition: etree._Element, context: RuleInput) -> bool:
    if context.operation is None or condition.get("name") != context.operation:
        return False
    interval = condition.get("interval")
    return interval is None or parse_interval_ms(interval, -1) == context.operation_interval_ms


def _evaluate_expression(condition: etree._Element, context: RuleInput) -> bool:
    if context.node_attributes is None:
        return False
    name, operation = condition.get("attribute"), condition.get("operation")
    if name is None or operation is None:
        context.problems.append(say("rules.incomplete", id=_condition_id(condition)))
        return False
    actual = context.node_attributes.get(name if context.pattern_match is None else context.pattern_match.expand(name))
    value = condition.get("value")
    source = {"param": context.parameters, "meta": context.meta_attributes}.get(condition.get("value-source", ""))
    reference = value if source is None or value is None else source.get(value)
    if operation not in OPERATIONS and None not in (actual, reference):
        context.problems.append(say("rules.unknown-operation", id=_condition_id(condition), operation=operation))
    return operation in true_operations(actual, reference, condition.get("type"))


def _duration_of(element: etree._Element) -> Duration:
    """Return the time span of a <duration> element. Raises ValueError."""

    def read_number(name: str) -> int:
        text = element.get(name, "0")
        try:
            return int(text)
        except ValueError:
            raise LocalizedError(say("rules.no-number", text=text, unit=name)) from None

    return Duration(
        years=read_number("years"),
        months=read_number("months"),
        weeks=read_number("weeks"),
        days=read_number("days"),
        hours=read_number("hours"),
        minutes=read_number("minutes"),
        seconds=read_number("seconds"),
    )


def _evaluate_date(condition: etree._Element, context: RuleInput) -> bool:
    if context.assumed_date_result is not None:
        return context.assumed_date_result
    try:
        is_satisfied, next_change = _date_result(condition, context.now, context.zone)
    except ValueError as error:
        context.problems.append(say("rules.date", id=_condition_id(condition), problem=error_message(error)))
        return False
    if next_change is not None:
        context.note_change_at(next_change)
    return is_satisfied


def date_limits(condition: etree._Element, now: int, zone: Zone = UTC) -> tuple[int | None, int | None]:
    """Return the start and end of a <date_expression>. If no end is given, it is computed from the duration. Raises
    ValueError.
    """
    start_text, end_text = condition.get("start"), condition.get("end")
    start, end = None, None
    start_zone = zone
    if start_text is not None:
        start, start_zone = parse_moment_with_zone(start_text, now, zone)
    if end_text is not None:
        end = parse_moment(end_text, now, zone)
    duration = condition.find("duration")
    if (
        end is None and start is not None and duration is not None
    ):  # in local time, so that a day remains a calendar day across a clock change
        end = start_zone.moment(add_duration(start + start_zone.offset(start), _duration_of(duration)))
    return start, end


def _date_result(condition: etree._Element, now: int, zone: Zone) -> tuple[bool, int | None]:
    """Return whether a <date_expression> holds, and when that may change next (None: never). Raises ValueError."""
    start, end = date_limits(condition, now, zone)
    operation, spec = condition.get("operation", "in_range"), condition.find("date_spec")
    if operation == "date_spec" and spec is not None:
        return evaluate_spec(tuple(spec.items()), now, now.display_zone if isinstance(now, LocalTime) else zone)
    # Anything else is a period. Each row has its first second, the first second after it, and the error without either.
    periods = {
        "in_range": (start, None if end is None else end + 1, say("rules.no-limits")),
        "gt": (None if start is None else start + 1, None, say("rules.no-start")),
        "lt": (None, end, say("rules.no-end")),
        "date_spec": (None, None, say("rules.no-spec")),
    }
    opens, closes, error = periods.get(operation) or (None, None, say("rules.date-operation", operation=operation))
    if opens is None and closes is None:
        raise LocalizedError(error)
    upcoming = (moment for moment in (opens, closes) if moment is not None and moment > now)
    return (opens is None or opens <= now) and (closes is None or now < closes), next(upcoming, None)


# Validation: find the parts of a rule that are invalid for any node and time, so that the author is warned before the
# rule takes effect.


class _AllAttributesDefined(dict[str, str]):
    """The attributes of a node that has every attribute, so that every condition is evaluated."""

    def get(self, name: str, default: object = None, /) -> str:
        return "0"


def rule_problems(element: etree._Element, now: int) -> list[LocalizedText]:
    """Return the problems in the rules of an element, without duplicates."""
    problems: list[LocalizedText] = []
    for rule in element.iter("rule"):
        parent = rule.getparent()
        if parent is not None and parent.tag == "rule":
            continue  # evaluated as part of the enclosing rule
        context = RuleInput(now=now, node_attributes=_AllAttributesDefined())
        evaluate_rule(rule, context)
        problems += context.problems
    return list(dict.fromkeys(problems))


# Sets of name-value pairs: which pairs apply, given rules, scores and references. A set with a higher score takes
# precedence, and among equal scores the later set. Within a set, the first pair with a name wins. Cluster options, meta
# attributes, parameters, node attributes and utilization are all read this way. Source: Pacemaker Explained, "Rules".


IdRefResolver = Callable[["etree._Element"], "etree._Element | None"]


class IdIndex:
    """An index of elements by id, for resolving id-ref. It is built on the first lookup."""

    def __init__(self, root: etree._Element) -> None:
        self._root = root
        self._index: dict[str, etree._Element] | None = None

    def find(self, identifier: str, tag: str) -> etree._Element | None:
        if self._index is None:
            self._index = {}
            for element in self._root.iter():
                name = element.get("id") if isinstance(element.tag, str) else None
                if name is not None:
                    self._index.setdefault(f"{element.tag}#{name}", element)
        return self._index.get(f"{tag}#{identifier}")

    def resolve(self, element: etree._Element) -> etree._Element | None:
        """Return the target of the element's id-ref, or the element itself if it has none. Return None if the target
        does not exist.
        """
        reference = element.get("id-ref")
        return element if reference is None else self.find(reference, str(element.tag))


class NvpairSets:
    """The name-value sets of one kind under an element, parsed once and sorted by precedence."""

    __slots__ = ("sets", "has_rules")

    def __init__(self, blocks: Iterable[etree._Element], resolve: IdRefResolver, first_id: str | None = None) -> None:
        """Parse and sort the sets. The set with the id `first_id` takes precedence over all others."""
        # Each entry is (0 for the set `first_id` and else 1, negated score, set ID, rules, pairs).
        self.sets: list[tuple[int, int, str, list[etree._Element], list[tuple[str, str]]]] = []
        self.has_rules = False
        for block in blocks:
            pair_set = resolve(block)
            if pair_set is None:
                continue
            rules, pairs = [], []
            for child in pair_set:
                tag = child.tag
                if tag == "nvpair":
                    pairs += _read_nvpair(child, resolve)
                elif tag == "rule":
                    resolved_rule = resolve(child)
                    if resolved_rule is not None:
                        rules.append(resolved_rule)
                elif tag == "attributes":
                    for grandchild in child:
                        pairs += _read_nvpair(grandchild, resolve)
            score = parse_score(pair_set.get("score"), 0) or 0
            rank = 0 if first_id is not None and pair_set.get("id") == first_id else 1
            self.sets.append((rank, -score, pair_set.get("id") or "", rules, pairs))
            self.has_rules = self.has_rules or bool(rules)
        if len(self.sets) > 1:
            self.sets.reverse()
            self.sets.sort(key=lambda entry: entry[:2])

    def apply(self, values: dict[str, str], context: RuleInput | None, overwrite: bool = False) -> None:
        """Add the pairs that apply to `values`. Existing entries are kept unless `overwrite` is set.

        If `context` is None, sets that have rules are skipped.
        """
        written_names: set[str] = set()
        for _, _, _, rules, pairs in self.sets:
            if rules and (context is None or not all(evaluate_rule(rule, context) for rule in rules)):
                continue
            if overwrite:  # in this mode, the last pair with a name wins within a set
                for name, value in dict(pairs).items():
                    if name not in written_names:
                        values[name] = value
                        written_names.add(name)
                continue
            for name, value in pairs:
                values.setdefault(name, value)

    def collect_possible(self, name: str, values: list[str], context: RuleInput | None) -> bool:
        """Append each value that the sets may give `name` at some time. Return whether they give it one at all times."""
        for _, _, _, rules, pairs in self.sets:
            value = next((value for key, value in pairs if key == name), None)
            if value is not None and _are_met_assuming(True, rules, context):
                values.append(value)
                if _are_met_assuming(False, rules, context):
                    return True
        return False

    def names(self) -> list[str]:
        """Return the names in all sets, whatever their rules say."""
        return [name for *_, pairs in self.sets for name, _ in pairs]


def _are_met_assuming(date_result: bool, rules: list[etree._Element], context: RuleInput | None) -> bool:
    """Evaluate rules as if every date condition had this result. Rules have no negation, so the two are the extremes."""
    if context is None:
        return not rules
    assumption = msgspec.structs.replace(context, assumed_date_result=date_result)
    return all(evaluate_rule(rule, assumption) for rule in rules)


def _read_nvpair(element: etree._Element, resolve: IdRefResolver) -> list[tuple[str, str]]:
    """Return the (name, value) of an nvpair as a list of one item, or an empty list if it sets nothing."""
    name = element.get("name")
    if element.get("id-ref") is not None:
        target = resolve(element)
        if target is None:
            return []
        name = name or target.get("name")
        element = target
    value = element.get("value")
    if name is None or value is None or value == "#default":
        return []
    return [(name, value)]
