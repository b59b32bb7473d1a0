"""Looks up options by name, converts single name-value pairs to typed values, and validates the options in a
configuration.

Problems are returned as diagnostics or as localized messages (`Sentence`, `Said`).
"""

from __future__ import annotations

import difflib
import functools
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import cast

import msgspec
from lxml import etree

from quorate.model.patterns import lazy_pattern
from quorate.model.reports import NOWHERE, Flaw, ReportPlace, Severity
from quorate.model.rules import IdIndex, PairSets
from quorate.model.sentences import Said, Sentence, say

from .cluster import CLUSTER_OPTIONS, SILENT, without_effect
from .option import Option, OptionError, OptionValue, ValueKind
from .reading import BOOTSTRAP
from .resource import FENCING_OPTIONS, OPERATION_OPTIONS, RESOURCE_OPTIONS


def _by_name(options: tuple[Option, ...]) -> dict[str, Option]:
    return {name: option for option in options for name in option.names}


CLUSTER = _by_name(CLUSTER_OPTIONS)
RESOURCE = _by_name(RESOURCE_OPTIONS)
OPERATION = _by_name(OPERATION_OPTIONS)
FENCING = _by_name(FENCING_OPTIONS)


@functools.lru_cache(4096)
def resource_value(name: str, text: str | None) -> OptionValue:
    """Return the typed value of a resource meta attribute, given any of its names. An invalid value is treated as in
    Pacemaker.
    """
    option = RESOURCE[name]
    if text is None or text.lower() == "default":
        return option.default_value
    try:
        return option.parse(text)
    except ValueError:
        return option.odd_value


@functools.lru_cache(4096)
def operation_value(name: str, text: str | None) -> OptionValue:
    """Return the typed value of an operation option, given any of its names."""
    return option_value(OPERATION[name], {} if text is None else {name: text})


def option_value(option: Option, given: Mapping[str, str]) -> OptionValue:
    """Return the typed value of an option in a set of name-value pairs, or its default if it is absent or invalid."""
    for name in option.names:
        text = given.get(name)
        if text is not None:
            try:
                return option.parse(text)
            except ValueError:
                return option.odd_value
    return option.default_value


def check_cluster_option(name: str, value: str, place: ReportPlace = NOWHERE) -> Flaw | None:
    """Validate one cluster option, and return a diagnostic or None.

    An invalid value is an error. An unknown name, or an option that has no effect, is a warning.
    """
    option = CLUSTER.get(name)
    if option is None:
        if name in SILENT:
            return None
        answer = without_effect(name)
        if answer is not None:
            return Flaw(
                code="option-without-effect",
                what=say("values.without-effect", name=name, answer=answer),
                place=place,
                severity=Severity.WARNING,
                exit_code=78,
            )
        near = difflib.get_close_matches(name, CLUSTER, n=1, cutoff=0.75)
        what = say("values.perhaps", name=name, near=near[0]) if near else say("values.unknown", name=name)
        return Flaw(
            code="option-unknown",
            what=what,
            place=place,
            remedy=say("values.correct-name"),
            severity=Severity.WARNING,
            exit_code=78,
        )
    try:
        option.parse(value)
    except OptionError as error:
        remedy = (
            say("values.correct-it") if option.default is None else say("values.default-holds", default=option.default)
        )
        return Flaw(
            code="option-value", what=error.said, remedy=remedy, place=place, severity=Severity.ERROR, exit_code=78
        )
    return None


def check_cluster_options(root: etree._Element) -> list[Flaw]:
    """Validate all cluster option pairs that are in effect, or that can take effect once their rule is satisfied."""
    reports = []
    for pair in _counting(root):
        name, value = pair.get("name"), pair.get("value")
        if name is not None and value is not None and value != "#default":
            place = ReportPlace(element="nvpair", id=pair.get("id"), line=cast("int | None", pair.sourceline))
            reports.append(check_cluster_option(name, value, place))
    return [report for report in reports if report is not None]


def overruled_options(root: etree._Element) -> list[Flaw]:
    """Return a warning for each cluster option that is set to different values under two of its names. The older name
    has no effect.
    """
    pairs: dict[str, etree._Element] = {}  # the effective pair of each name; a preferred name wins from any set
    for holder, _ in _ranked(root):
        for pair in holder.iter("nvpair"):
            pairs.setdefault(pair.get("name") or "", pair)
    reports = []
    for name, pair in pairs.items():
        option = CLUSTER.get(name)
        winner = name if option is None else next(each for each in option.names if each in pairs)
        value, counts = pair.get("value") or "", pairs[winner].get("value") or ""
        if option is not None and option_value(option, {name: value}) != option_value(option, {name: counts}):
            place = ReportPlace(element="nvpair", id=pair.get("id"), line=cast("int | None", pair.sourceline))
            what = say("values.overruled", name=name, value=value, winner=winner, counts=counts)
            reports.append(
                Flaw(
                    code="option-overruled",
                    what=what,
                    place=place,
                    remedy=say("values.set-one", name=name, winner=winner),
                    severity=Severity.WARNING,
                    exit_code=78,
                )
            )
    return reports


def _counting(root: etree._Element) -> Iterator[etree._Element]:
    """Yield the cluster option pairs, except those that a set with higher precedence always overrides."""
    hidden: set[str] = set()
    for holder, has_rules in _ranked(root):
        names = set()
        for pair in holder.iter("nvpair"):
            name = pair.get("name") or ""
            option = CLUSTER.get(name)
            key = name if option is None else option.name
            if key not in hidden:
                names.add(key)
                yield pair
        hidden |= set() if has_rules else names


def _ranked(root: etree._Element) -> Iterator[tuple[etree._Element, bool]]:
    """Yield each cluster property set, highest precedence first, together with whether it has rules."""
    holders = {each.get("id") or "": each for each in root.iterfind("configuration/crm_config/cluster_property_set")}
    for _, _, identity, rules, _ in PairSets(holders.values(), IdIndex(root).resolve, BOOTSTRAP).sets:
        if (holder := holders.get(identity)) is not None:
            yield holder, bool(rules)


def check_resource_option(name: str, value: str, owner: str) -> Flaw | None:
    """Return a warning if a boolean or enumerated meta attribute has an invalid value.

    Such a value can stop services or leave them unmanaged.
    """
    option = RESOURCE.get(name)
    if option is None or option.kind not in (ValueKind.BOOLEAN, ValueKind.SELECT) or value.lower() == "default":
        return None
    try:
        option.parse(value)
    except OptionError as error:
        instead = option.otherwise or option.default
        said = say("values.of-resource", owner=owner, problem=error.said)
        if instead is not None:
            said = say("values.counts-as", owner=owner, problem=error.said, instead=instead)
        return Flaw(code="meta-value", what=said, place=ReportPlace(id=owner), severity=Severity.WARNING, exit_code=78)
    return None


def misspelt(name: str, known: Iterable[str]) -> Sentence | None:
    """Return a hint if an unknown name closely resembles a known one. Other unknown names may be user-defined, and get
    none.
    """
    near = difflib.get_close_matches(name, known := list(known), n=1, cutoff=0.75)
    return None if name in known or not near else say("values.misspelt", name=name, near=near[0])


def odd_values(root: etree._Element) -> list[Said]:
    """Return messages about invalid values of cluster options and meta attributes, with the values used instead, for
    status displays.
    """
    found = [_without_place(report) for report in check_cluster_options(root) if report.severity is Severity.ERROR]
    for pair in root.iterfind("configuration/resources//meta_attributes/nvpair"):
        holder = pair.getparent()
        owner = holder.getparent() if holder is not None else None
        if owner is not None and owner.tag != "op":
            report = check_resource_option(pair.get("name") or "", pair.get("value") or "", owner.get("id") or "")
            found += [_without_place(report)] if report is not None else []
    return found


def _without_place(report: Flaw) -> Said:
    return msgspec.structs.replace(report, place=NOWHERE).said


# Truncated numbers. As in Pacemaker, only the leading digits are read: 1.000 and 1,000 count as 1, and 1.5s is one
# second.

_NUMBER = lazy_pattern(r"\s*+([+-]?\d++)(?:\.0{0,2})?+\s*+(.*\S|)\s*+")  # 5.0 is 5, whoever reads it
_TIME = lazy_pattern(r"\s*(\d+)[.,](?!0{0,2}(?:\D|$))\d++\s*+([a-z]*+)\s*+", re.IGNORECASE)
_NUMBERS = (ValueKind.INTEGER, ValueKind.SCORE, ValueKind.PERCENTAGE)
_PAIRS = {"cluster_property_set": CLUSTER, "meta_attributes": RESOURCE | OPERATION}
_TIMES = ("interval", "timeout", "start-delay")


def half_read(element: etree._Element) -> Iterator[Sentence]:
    """Yield a warning for each truncated number in an element and its descendants.

    This covers cluster options, meta attributes, scores and the times of operations.
    """
    for each in element.iter("*"):
        parent = each.getparent()
        if each.tag == "nvpair" and parent is not None and parent.tag in _PAIRS:
            said = half_read_value(_PAIRS[str(parent.tag)], each.get("name") or "", each.get("value") or "")
            if said is not None:
                yield said
        for name in _TIMES if each.tag == "op" else ("score",):
            text = each.get(name) or ""
            if counts := (_time if each.tag == "op" else _number)(text):
                yield say("values.half-read", name=name, value=text, counts=counts)


def half_read_value(options: Mapping[str, Option], name: str, text: str) -> Sentence | None:
    """Return a warning if the value of a pair is truncated when it is parsed, or None. `name` is looked up in
    `options`.
    """
    option = options.get(name)
    counts = _counts_as(option, text) if option is not None else None
    return None if counts is None else say("values.half-read", name=name, value=text, counts=counts)


def _counts_as(option: Option, text: str) -> str | None:
    """Return the part of `text` that takes effect, or None if nothing is cut off."""
    if option.kind is ValueKind.TIME:
        return _time(text)
    return _number(text.removesuffix("%")) if option.kind in _NUMBERS else None


def _number(text: str) -> str | None:
    found = _NUMBER.fullmatch(text)
    return found[1] if found is not None and found[2] else None


def _time(text: str) -> str | None:
    found = _TIME.fullmatch(text)
    return f"{found[1]}{found[2]}" if found is not None else None
