"""Applies the OPTION=VALUE argument of `quorate what-if` to a configuration.

OPTION is NAME for a cluster option, RESOURCE.NAME for a resource option, or RESOURCE.OPERATION.NAME for an operation
option. It can also be a setting of quorate.toml, as for `quorate set`: `token_ms`, `votes.NODE` or a key of [quorum].
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable

import msgspec
from lxml import etree

from quorate.core.manager import ManagerConfiguration
from quorate.model.cib import Cib
from quorate.model.cib.trial_edits import ensure_child
from quorate.model.options import (
    CLUSTER_OPTIONS_BY_NAME,
    OPERATION_OPTIONS_BY_NAME,
    RESOURCE_OPTIONS_BY_NAME,
    no_effect_reason,
)
from quorate.model.settings import Quorum
from quorate.model.settings.agreed import agreed_settings
from quorate.model.settings.changes import set_options
from quorate.model.settings.raw import SettingsChangeError
from quorate.tools.failure import CommandFailed, Exit

SETTING_NAMES = ("token_ms", *(field.name for field in msgspec.structs.fields(Quorum)))
_ELEMENT_ID = "what-if"


class OptionChange(msgspec.Struct, frozen=True):
    """A requested change of one option. `resource` and `operation` are empty if the option does not belong to one."""

    resource: str
    operation: str
    name: str
    value: str


class ConfigurationVariant(msgspec.Struct, frozen=True):
    """The cluster with one option changed. `old_value` is the previous value, or "" if it was not set."""

    option: str
    value: str
    old_value: str
    configuration: ManagerConfiguration
    cib: Cib


def make_variant(text: str, configuration: ManagerConfiguration, cib: Cib) -> ConfigurationVariant:
    """Return the cluster with one OPTION=VALUE applied. Raises CommandFailed."""
    option, equals, value = text.partition("=")
    if not equals or not option or not value:
        raise _usage_error(f"{text!r} is not OPTION=VALUE, such as stonith-timeout=90s or pgsql.stop.timeout=40s")
    if option in SETTING_NAMES or option.startswith("votes."):
        return _settings_variant(option, value, configuration, cib)
    change = parse_change(text, cib)
    return ConfigurationVariant(option, value, current_value(change, cib), configuration, apply_change(change, cib))


def _settings_variant(option: str, value: str, configuration: ManagerConfiguration, cib: Cib) -> ConfigurationVariant:
    # The cluster-wide part of quorate.toml. Prefer the copy in the CIB to the file of the node that recorded the
    # incident.
    cluster_settings = agreed_settings(cib) or configuration.file_settings
    if cluster_settings is None:
        raise _usage_error(f"the recording does not say which settings the nodes had, so {option} cannot be changed")
    try:
        new_settings = set_options(cluster_settings, {option: value})
    except SettingsChangeError as error:
        raise _usage_error(str(error)) from None
    old_values = {"token_ms": cluster_settings.token_ms, **msgspec.structs.asdict(cluster_settings.quorum)}
    old_values |= {f"votes.{node.name}": node.votes for node in cluster_settings.nodes}
    old_value = old_values.get(option, "")
    return ConfigurationVariant(
        option,
        value,
        str(old_value).lower() if isinstance(old_value, bool) else str(old_value),
        configuration.with_agreed(new_settings),
        cib,
    )


def parse_change(text: str, cib: Cib) -> OptionChange:
    option, _, value = text.partition("=")
    *owner_parts, name = option.split(".")
    if len(owner_parts) > 2:
        raise _usage_error(f"{option} has too many parts: write OPTION, RESOURCE.OPTION or RESOURCE.OPERATION.OPTION")
    resource, operation = (*owner_parts, "", "")[:2]
    known_options = (
        OPERATION_OPTIONS_BY_NAME if operation else RESOURCE_OPTIONS_BY_NAME if resource else CLUSTER_OPTIONS_BY_NAME
    )
    if resource and _find_primitive(cib, resource) is None:
        resource_ids = [primitive.get("id") or "" for primitive in cib.configuration.iterfind("resources//primitive")]
        raise _usage_error(f"there is no resource {resource}{_format_suggestion(resource, resource_ids)}")
    if name not in known_options:
        kind = "of operations" if operation else "of resources" if resource else "of the cluster"
        raise _usage_error(
            f"there is no option {name} {kind}"
            f"{_format_suggestion(name, known_options if owner_parts else (*known_options, *SETTING_NAMES))}"
        )
    if not owner_parts and (explanation := no_effect_reason(name)) is not None:
        raise _usage_error(f"{name} has no effect here: {explanation}")
    try:
        known_options[name].parse(value)
    except ValueError as error:
        raise _usage_error(str(error)) from None
    return OptionChange(resource, operation, name, value)


def _usage_error(text: str) -> CommandFailed:
    return CommandFailed(Exit.USAGE, text)


def _format_suggestion(name: str, known_names: Iterable[str]) -> str:
    matches = difflib.get_close_matches(name, list(known_names), n=1, cutoff=0.6)
    return f"; did you mean {matches[0]}?" if matches else ""


def _find_primitive(cib: Cib, name: str) -> etree._Element | None:
    return next(
        (primitive for primitive in cib.configuration.iterfind("resources//primitive") if primitive.get("id") == name),
        None,
    )


def current_value(change: OptionChange, cib: Cib) -> str:
    """Return the option's current value, or "" if it is not set."""
    if change.operation:
        op = _find_operation(cib, change)
        return "" if op is None else op.get(change.name) or ""
    parent = _find_primitive(cib, change.resource) if change.resource else cib.configuration.find("crm_config")
    path = "meta_attributes/nvpair" if change.resource else "cluster_property_set/nvpair"
    pairs = parent.iterfind(path) if parent is not None else ()
    return next((pair.get("value") or "" for pair in pairs if pair.get("name") == change.name), "")


def _find_operation(cib: Cib, change: OptionChange) -> etree._Element | None:
    primitive = _find_primitive(cib, change.resource)
    operations = primitive.iterfind("operations/op") if primitive is not None else ()
    return next((op for op in operations if op.get("name") == change.operation), None)


def apply_change(change: OptionChange, cib: Cib) -> Cib:
    """Return a copy of the CIB with the change applied."""
    new_cib = cib.copy()
    if change.operation:
        _set_operation(new_cib, change)
    elif change.resource:
        primitive = _find_primitive(new_cib, change.resource)
        assert primitive is not None
        _set_nvpair(primitive, "meta_attributes", change)
    else:
        options = new_cib.configuration.find("crm_config")
        assert options is not None
        _set_nvpair(options, "cluster_property_set", change)
    new_cib.invalidate_caches()
    return new_cib


def _set_operation(cib: Cib, change: OptionChange) -> None:
    op, primitive = _find_operation(cib, change), _find_primitive(cib, change.resource)
    assert primitive is not None
    if op is None:
        operations = ensure_child(primitive, "operations")
        interval = "10s" if change.operation == "monitor" else "0"
        op = etree.SubElement(operations, "op", id=f"{_ELEMENT_ID}-op", name=change.operation, interval=interval)
    op.set(change.name, change.value)


def _set_nvpair(parent: etree._Element, tag: str, change: OptionChange) -> None:
    """Set the name-value pair where it already exists, or else add it to the first set."""
    for pair in parent.iterfind(f"{tag}/nvpair"):
        if pair.get("name") == change.name:
            pair.set("value", change.value)
            return
    pair_set = parent.find(tag)
    if pair_set is None:
        pair_set = etree.Element(tag, id=_ELEMENT_ID)
        parent.insert(0, pair_set)
    etree.SubElement(pair_set, "nvpair", id=f"{_ELEMENT_ID}-{change.name}", name=change.name, value=change.value)
