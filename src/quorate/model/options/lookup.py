"""Looks up options by name, converts single name-value pairs to typed values, and validates the options in a
configuration.

Problems are returned as diagnostics or as localized messages. `say` builds such a message (a `Sentence`) from its code,
and `LocalizedText` is such a message or plain text.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import cast

import msgspec
from lxml import etree

from quorate.model.reports import NO_LOCATION, Diagnostic, Location, Severity
from quorate.model.rules import IdIndex, NvpairSets
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.text.patterns import lazy_pattern

from .cluster import CLUSTER_OPTIONS, SILENTLY_IGNORED_OPTIONS, no_effect_reason
from .option import Option, OptionError, OptionValue, ValueKind
from .reading import BOOTSTRAP_SET_ID
from .resource import FENCING_OPTIONS, OPERATION_OPTIONS, RESOURCE_OPTIONS


def _by_name(options: tuple[Option, ...]) -> dict[str, Option]:
    return {name: option for option in options for name in option.names}


CLUSTER_OPTIONS_BY_NAME = _by_name(CLUSTER_OPTIONS)
RESOURCE_OPTIONS_BY_NAME = _by_name(RESOURCE_OPTIONS)
OPERATION_OPTIONS_BY_NAME = _by_name(OPERATION_OPTIONS)
FENCING_OPTIONS_BY_NAME = _by_name(FENCING_OPTIONS)


@functools.lru_cache(4096)
def resource_option_value(name: str, text: str | None) -> OptionValue:
    """Return the typed value of a resource meta attribute, given any of its names. An invalid value is treated as in
    Pacemaker.
    """
    option = RESOURCE_OPTIONS_BY_NAME[name]
    if text is None or text.lower() == "default":
        return option.default_value
    try:
        return option.parse(text)
    except ValueError:
        return option.fallback_value


@functools.lru_cache(4096)
def operation_option_value(name: str, text: str | None) -> OptionValue:
    """Return the typed value of an operation option, given any of its names."""
    return option_value(OPERATION_OPTIONS_BY_NAME[name], {} if text is None else {name: text})


def option_value(option: Option, pairs: Mapping[str, str]) -> OptionValue:
    """Return the typed value of an option in a set of name-value pairs, or its default if it is absent or invalid."""
    for name in option.names:
        text = pairs.get(name)
        if text is not None:
            try:
                return option.parse(text)
            except ValueError:
                return option.fallback_value
    return option.default_value


FENCE_TIME_PREFIX = "fence-time-"  # The cluster writes these properties itself (`model/fencing/stored_times`).
FILES_VERSION_PREFIX = "files-version-"  # `quorate service push` writes these (`model/cib/service_files`).


def check_cluster_option(name: str, value: str, place: Location = NO_LOCATION) -> Diagnostic | None:
    """Validate one cluster option, and return a diagnostic or None.

    An invalid value is an error. An unknown name, or an option that has no effect, is a warning.
    """
    option = CLUSTER_OPTIONS_BY_NAME.get(name)
    if option is None:
        if name in SILENTLY_IGNORED_OPTIONS or name.startswith((FENCE_TIME_PREFIX, FILES_VERSION_PREFIX)):
            return None
        explanation = no_effect_reason(name)
        if explanation is not None:
            return Diagnostic(
                code="option-without-effect",
                problem=say("values.without-effect", name=name, answer=explanation),
                location=place,
                severity=Severity.WARNING,
                exit_code=78,  # EX_CONFIG, here and below
            )
        close_matches = _find_close_matches(name, CLUSTER_OPTIONS_BY_NAME)
        message = (
            say("values.perhaps", name=name, near=close_matches[0])
            if close_matches
            else say("values.unknown", name=name)
        )
        return Diagnostic(
            code="option-unknown",
            problem=message,
            location=place,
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
        return Diagnostic(
            code="option-value",
            problem=error.localized_message,
            remedy=remedy,
            location=place,
            severity=Severity.ERROR,
            exit_code=78,
        )
    return None


def check_cluster_options(root: etree._Element) -> list[Diagnostic]:
    """Validate all cluster option pairs that are in effect, or that can take effect once their rule is satisfied."""
    diagnostics = []
    for pair in _effective_pairs(root):
        name, value = pair.get("name"), pair.get("value")
        if name is not None and value is not None and value != "#default":
            place = Location(element="nvpair", id=pair.get("id"), line=cast("int | None", pair.sourceline))
            diagnostics.append(check_cluster_option(name, value, place))
    return [diagnostic for diagnostic in diagnostics if diagnostic is not None]


def overruled_option_warnings(root: etree._Element) -> list[Diagnostic]:
    """Return a warning for each cluster option that is set to different values under two of its names. The older name
    has no effect.
    """
    pairs: dict[str, etree._Element] = {}  # the effective pair of each name; a preferred name wins from any set
    for property_set, _ in _sets_by_precedence(root):
        for pair in property_set.iter("nvpair"):
            pairs.setdefault(pair.get("name") or "", pair)
    diagnostics = []
    for name, pair in pairs.items():
        option = CLUSTER_OPTIONS_BY_NAME.get(name)
        effective_name = name if option is None else next(alias for alias in option.names if alias in pairs)
        value, effective_value = pair.get("value") or "", pairs[effective_name].get("value") or ""
        if option is not None and option_value(option, {name: value}) != option_value(option, {name: effective_value}):
            place = Location(element="nvpair", id=pair.get("id"), line=cast("int | None", pair.sourceline))
            message = say("values.overruled", name=name, value=value, winner=effective_name, counts=effective_value)
            diagnostics.append(
                Diagnostic(
                    code="option-overruled",
                    problem=message,
                    location=place,
                    remedy=say("values.set-one", name=name, winner=effective_name),
                    severity=Severity.WARNING,
                    exit_code=78,
                )
            )
    return diagnostics


def _effective_pairs(root: etree._Element) -> Iterator[etree._Element]:
    """Yield the cluster option pairs, except those that a set with higher precedence always overrides."""
    overridden_names: set[str] = set()
    for property_set, has_rules in _sets_by_precedence(root):
        names = set()
        for pair in property_set.iter("nvpair"):
            name = pair.get("name") or ""
            option = CLUSTER_OPTIONS_BY_NAME.get(name)
            key = name if option is None else option.name
            if key not in overridden_names:
                names.add(key)
                yield pair
        overridden_names |= set() if has_rules else names


def _sets_by_precedence(root: etree._Element) -> Iterator[tuple[etree._Element, bool]]:
    """Yield each cluster property set, highest precedence first, together with whether it has rules."""
    property_sets = {
        element.get("id") or "": element for element in root.iterfind("configuration/crm_config/cluster_property_set")
    }
    for _, _, set_id, rules, _ in NvpairSets(property_sets.values(), IdIndex(root).resolve, BOOTSTRAP_SET_ID).sets:
        if (property_set := property_sets.get(set_id)) is not None:
            yield property_set, bool(rules)


def check_resource_option(name: str, value: str, owner: str) -> Diagnostic | None:
    """Return a warning if a boolean or enumerated meta attribute has an invalid value.

    Such a value can stop services or leave them unmanaged.
    """
    option = RESOURCE_OPTIONS_BY_NAME.get(name)
    if option is None or option.kind not in (ValueKind.BOOLEAN, ValueKind.SELECT) or value.lower() == "default":
        return None
    try:
        option.parse(value)
    except OptionError as error:
        fallback = option.fallback or option.default
        message = say("values.of-resource", owner=owner, problem=error.localized_message)
        if fallback is not None:
            message = say("values.counts-as", owner=owner, problem=error.localized_message, instead=fallback)
        return Diagnostic(
            code="meta-value", problem=message, location=Location(id=owner), severity=Severity.WARNING, exit_code=78
        )
    return None


def _find_close_matches(name: str, known_names: Iterable[str]) -> list[str]:
    import difflib  # imported late, because only an unknown name needs it

    return difflib.get_close_matches(name, known_names, n=1, cutoff=0.75)


def misspelling_hint(name: str, known_names: Iterable[str]) -> Sentence | None:
    """Return a hint if an unknown name closely resembles a known one. Other unknown names may be user-defined, and get
    none.
    """
    close_matches = _find_close_matches(name, known_names := list(known_names))
    return (
        None if name in known_names or not close_matches else say("values.misspelt", name=name, near=close_matches[0])
    )


def invalid_value_messages(root: etree._Element) -> list[LocalizedText]:
    """Return a message for each invalid value of a cluster option or meta attribute, for status displays.

    Each message also names the value that is used instead.
    """
    messages = [
        _message_without_location(diagnostic)
        for diagnostic in check_cluster_options(root)
        if diagnostic.severity is Severity.ERROR
    ]
    for pair in root.iterfind("configuration/resources//meta_attributes/nvpair"):
        attribute_set = pair.getparent()
        owner = attribute_set.getparent() if attribute_set is not None else None
        if owner is not None and owner.tag != "op":
            diagnostic = check_resource_option(pair.get("name") or "", pair.get("value") or "", owner.get("id") or "")
            messages += [_message_without_location(diagnostic)] if diagnostic is not None else []
    return messages


def _message_without_location(diagnostic: Diagnostic) -> LocalizedText:
    return msgspec.structs.replace(diagnostic, location=NO_LOCATION).localized_message


# Truncated numbers. As in Pacemaker, only the leading digits are read: 1.000 and 1,000 count as 1, and 1.5s is one
# second.

# 5.0 is not reported, because truncation does not change it.
_NUMBER = lazy_pattern(r"\s*+([+-]?\d++)(?:\.0{0,2})?+\s*+(.*\S|)\s*+")
_TIME = lazy_pattern(r"\s*(\d+)[.,](?!0{0,2}(?:\D|$))\d++\s*+([a-z]*+)\s*+", re.IGNORECASE)
_NUMERIC_KINDS = (ValueKind.INTEGER, ValueKind.SCORE, ValueKind.PERCENTAGE)
_OPTIONS_BY_SET_TAG = {
    "cluster_property_set": CLUSTER_OPTIONS_BY_NAME,
    "meta_attributes": RESOURCE_OPTIONS_BY_NAME | OPERATION_OPTIONS_BY_NAME,
}
_TIME_ATTRIBUTES = ("interval", "timeout", "start-delay")


def truncation_warnings(element: etree._Element) -> Iterator[Sentence]:
    """Yield a warning for each truncated number in an element and its descendants.

    This covers cluster options, meta attributes, scores and the times of operations.
    """
    for descendant in element.iter("*"):
        parent = descendant.getparent()
        if descendant.tag == "nvpair" and parent is not None and parent.tag in _OPTIONS_BY_SET_TAG:
            warning = truncation_warning(
                _OPTIONS_BY_SET_TAG[str(parent.tag)], descendant.get("name") or "", descendant.get("value") or ""
            )
            if warning is not None:
                yield warning
        for name in _TIME_ATTRIBUTES if descendant.tag == "op" else ("score",):
            text = descendant.get(name) or ""
            if effective_text := (_truncated_time if descendant.tag == "op" else _truncated_number)(text):
                # only part of the value is read; `counts` is the part that takes effect
                yield say("values.half-read", name=name, value=text, counts=effective_text)


def truncation_warning(options: Mapping[str, Option], name: str, text: str) -> Sentence | None:
    """Return a warning if the value of a pair is truncated when it is parsed, or None. `name` is looked up in
    `options`.
    """
    option = options.get(name)
    effective_text = _truncated_value(option, text) if option is not None else None
    return None if effective_text is None else say("values.half-read", name=name, value=text, counts=effective_text)


def _truncated_value(option: Option, text: str) -> str | None:
    """Return the part of `text` that takes effect, or None if nothing is cut off."""
    if option.kind is ValueKind.TIME:
        return _truncated_time(text)
    return _truncated_number(text.removesuffix("%")) if option.kind in _NUMERIC_KINDS else None


def _truncated_number(text: str) -> str | None:
    match = _NUMBER.fullmatch(text)
    return match[1] if match is not None and match[2] else None


def _truncated_time(text: str) -> str | None:
    match = _TIME.fullmatch(text)
    return f"{match[1]}{match[2]}" if match is not None else None
