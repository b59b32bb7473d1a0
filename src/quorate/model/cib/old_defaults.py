"""Convert the resource and operation defaults that old configurations keep among the cluster options.

Schemas before pacemaker-3.0 allow them there. They count as `rsc_defaults` or `op_defaults`, unless that section
already has the default. Source: what Pacemaker 2 makes of such a configuration when it reads it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from lxml import etree

from .document import Cib
from .nvpairs import cluster_options_location, defaults_location, set_pair, values_at
from .schema import schema_version

if TYPE_CHECKING:
    from .operations import Operation

NEW_LOCATION_BY_OLD_DEFAULT = {
    "default-resource-stickiness": ("rsc_defaults", "resource-stickiness"),
    "is-managed-default": ("rsc_defaults", "is-managed"),
    "default-resource-failure-stickiness": ("rsc_defaults", "migration-threshold"),
    "default-action-timeout": ("op_defaults", "timeout"),
}
_FIRST_SCHEMA_WITHOUT_OLD_DEFAULTS = (3, 0)


def old_defaults(root: etree._Element) -> dict[str, dict[str, str]]:
    """Return the defaults among the cluster options of a `cib` element, by their new section and name.

    An example is {"rsc_defaults": {"resource-stickiness": "100"}}. The result is empty if the schema does not allow
    them.
    """
    if not _has_old_defaults(root):
        return {}
    defaults: dict[str, dict[str, str]] = {}
    for name, value in values_at(Cib(root), cluster_options_location()).items():
        section, new_name = NEW_LOCATION_BY_OLD_DEFAULT.get(name.replace("_", "-"), ("", ""))
        # The old option was a score per failure. Only -INFINITY has an exact equivalent: a threshold of 1.
        if new_name == "migration-threshold":
            value = "1" if value.upper() == "-INFINITY" else ""
        if section and value and root.find(f"configuration/{section}//nvpair[@name='{new_name}']") is None:
            defaults.setdefault(section, {}).setdefault(new_name, value)
    return defaults


def old_default_sets(root: etree._Element, section: str) -> list[etree._Element]:
    """Return the old defaults as an additional set of `rsc_defaults` or `op_defaults`, for code that reads those
    sections.
    """
    pairs = old_defaults(root).get(section)
    if not pairs:
        return []
    element = etree.Element("meta_attributes", id=f"old-{section}")
    for name, value in pairs.items():
        etree.SubElement(element, "nvpair", id=f"old-{section}-{name}", name=name, value=value)
    return [element]


def old_default_move_operations(cib: Cib) -> list[Operation]:
    """Return the operations that move the old defaults to their new sections, in the order in which they must be
    applied.
    """
    from .operations import Operation  # It is imported late, because most commands only read.

    if not _has_old_defaults(cib.root):
        return []
    defaults = old_defaults(cib.root)
    operations = [
        set_pair(cib, defaults_location(section), name, value)
        for section in defaults
        for name, value in defaults[section].items()
    ]
    for pair in _cluster_option_pairs(cib.root):
        if _normalized_name(pair) in NEW_LOCATION_BY_OLD_DEFAULT:
            criteria = etree.Element("nvpair", id=pair.get("id") or "", name=pair.get("name") or "")
            operations.append(Operation(kind="delete", section="crm_config", xml=etree.tostring(criteria)))
    return operations


def _has_old_defaults(root: etree._Element) -> bool:
    schema = schema_version(root.get("validate-with"))
    return (
        schema is not None
        and schema < _FIRST_SCHEMA_WITHOUT_OLD_DEFAULTS
        and any(_normalized_name(pair) in NEW_LOCATION_BY_OLD_DEFAULT for pair in _cluster_option_pairs(root))
    )


def _cluster_option_pairs(root: etree._Element) -> Iterator[etree._Element]:
    return root.iterfind("configuration/crm_config/cluster_property_set/nvpair")


def _normalized_name(pair: etree._Element) -> str:
    return (pair.get("name") or "").replace("_", "-")
