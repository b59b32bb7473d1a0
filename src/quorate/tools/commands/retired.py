"""Finds obsolete settings in a configuration: those that its schema no longer allows, or that Pacemaker ignores in that
position.

quorate validates every CIB with one grammar, whatever its schema version (see
docs/decisions/0021-one-grammar-for-all-cib-schemas.md). That grammar accepts old syntax, so this module reports what
later schemas removed. The severity follows crm_verify of Pacemaker 2.1.5: an error is what it would reject, and a
warning is what is deprecated.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.model.cib.resolved import resolve_resource
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import boolean, is_true, parse_digits

_REMOVED_OPTIONS = {  # options that no schema from 3.0 on allows, and their replacements
    "is-managed-default": "is-managed in rsc_defaults",
    "default-resource-stickiness": "resource-stickiness in rsc_defaults",
    "default-action-timeout": "timeout in op_defaults",
    "notification-agent": "an alert",
    "notification-recipient": "an alert",
}
_ISOLATION_ATTRIBUTES = frozenset({"isolation", "isolation-instance", "isolation-wrapper", "isolation-host"})
_PROMOTABLE_ROLES = frozenset({"master", "slave", "promoted", "unpromoted"})
_SCHEMA_MAJOR = lazy_pattern(r"pacemaker-(\d+)\.")


class ObsoleteSetting(msgspec.Struct, frozen=True, kw_only=True):
    """An obsolete setting in a configuration."""

    element: etree._Element  # The element that contains it.
    is_error: bool  # True if it is rejected, False if it is only deprecated.
    text: str


def find_obsolete_settings(cib: etree._Element) -> Iterator[ObsoleteSetting]:
    """Yield the obsolete settings in a `cib` element, in the order of the document's sections."""
    configuration = cib.find("configuration")
    if configuration is None:
        return
    schema_match = _SCHEMA_MAJOR.match(cib.get("validate-with") or "")
    yield from _check_options(
        configuration, is_new_schema=schema_match is not None and parse_digits(schema_match[1]) >= 3
    )
    if schema_match is not None and parse_digits(schema_match[1]) >= 3:
        yield from _check_removed_syntax(configuration)
    yield from _check_target_roles(configuration)
    for order in configuration.iterfind("constraints/rsc_order"):
        if order.get("score") is not None and order.get("kind") is None:
            yield _warning(
                order,
                f"{order.get('id')}: a score on an order constraint is deprecated; use kind={_order_kind(order.get('score') or '')}",
            )
    for pair in configuration.iterfind("resources//meta_attributes/nvpair"):
        if pair.get("name") == "restart-type" and pair.get("value") == "restart":
            yield _warning(
                pair, "restart-type=restart is deprecated; order constraints decide what is restarted together"
            )


def _warning(element: etree._Element, text: str) -> ObsoleteSetting:
    return ObsoleteSetting(element=element, is_error=False, text=text)


def _error(element: etree._Element, text: str) -> ObsoleteSetting:
    return ObsoleteSetting(element=element, is_error=True, text=text)


def _order_kind(score: str) -> str:
    return "Optional" if score.lstrip("+-") in ("", "0") else "Mandatory"


def _check_options(configuration: etree._Element, *, is_new_schema: bool) -> Iterator[ObsoleteSetting]:
    """Yield the obsolete or invalid cluster options. `is_new_schema` means that the schema is 3.0 or later."""
    pairs = list(configuration.iterfind("crm_config/cluster_property_set/nvpair"))
    values = {pair.get("name") or "": (pair.get("value") or "").lower() for pair in pairs}
    is_fencing_enabled = boolean(values.get("fencing-enabled", values.get("stonith-enabled"))) is not False
    for pair in pairs:
        name, value = pair.get("name") or "", pair.get("value") or ""
        if name in _REMOVED_OPTIONS and is_new_schema:
            yield _error(pair, f"{name} is no longer a cluster option; use {_REMOVED_OPTIONS[name]}")
        elif name == "no-quorum-policy" and value.lower() in ("suicide", "fence") and not is_fencing_enabled:
            yield _error(pair, f"no-quorum-policy={value} needs fencing, and fencing is off: it would count as stop")
        elif name == "remove-after-stop" and is_true(value):
            yield _warning(pair, "remove-after-stop=true is deprecated and dangerous; leave it out")
        elif name == "stonith-action" and value.lower() == "poweroff":
            yield _warning(pair, "stonith-action=poweroff is a deprecated alias of off")
        # Only the pe-* options are validated here. The scheduler reports errors in the other options.
        elif name.startswith("pe-") and name in CLUSTER_OPTIONS_BY_NAME:
            try:
                CLUSTER_OPTIONS_BY_NAME[name].parse(value)
            except ValueError as error:
                yield _error(pair, str(error))


def _check_removed_syntax(configuration: etree._Element) -> Iterator[ObsoleteSetting]:
    """Yield the uses of syntax that schemas from 3.0 on reject."""
    for node in configuration.iterfind("nodes/node"):
        if node.get("type") == "normal":
            yield _error(node, f"node {node.get('uname')}: the type normal is called member")
    for op in configuration.iterfind("resources//operations/op"):
        if op.get("requires") is not None:
            yield _error(op, f"{op.get('id')}: requires is a meta attribute of the resource, not of an operation")
        if op.get("start-delay") is not None and op.get("interval-origin") is not None:
            yield _error(op, f"{op.get('id')}: start-delay and interval-origin exclude each other; leave one out")
    for pair in configuration.iterfind("resources//meta_attributes/nvpair"):
        if pair.get("name") in _ISOLATION_ATTRIBUTES:
            yield _error(pair, f"{pair.get('name')} is no longer a meta attribute; use a bundle")


def _check_target_roles(configuration: etree._Element) -> Iterator[ObsoleteSetting]:
    """Yield an error for each promoted or unpromoted `target-role` on a resource that is not promotable."""
    for pair in configuration.iterfind("resources//meta_attributes/nvpair[@name='target-role']"):
        attribute_set = pair.getparent()
        owner = attribute_set.getparent() if attribute_set is not None else None
        if owner is None or owner.tag == "template" or (pair.get("value") or "").lower() not in _PROMOTABLE_ROLES:
            continue
        if not any(is_promotable(element) for element in (owner, *owner.iterancestors("clone", "master", "bundle"))):
            yield _error(
                pair, f"{owner.get('id')}: target-role={pair.get('value')} makes sense for a promotable clone only"
            )


def is_promotable(element: etree._Element) -> bool:
    """Return whether the element is a promotable clone. A bundle is assumed to be promotable."""
    return element.tag == "bundle" or resolve_resource(element).is_promotable
