"""The scheduler's messages about `overlap=harmless`."""

from __future__ import annotations

from collections.abc import Mapping

_REMEDY = "Remove the attribute, and set it only on services without data (docs/recipes/keepalived.md)"

SENTENCES: Mapping[str, str] = {
    "holds-data": (
        "overlap=harmless does not apply to {resource}, because {agent} holds data that two copies would damage. \n"
        + _REMEDY
    ),
    "promotable": (
        "overlap=harmless does not apply to {resource}, because a promotable clone must never have two primaries. \n"
        + _REMEDY
    ),
    "guest": "overlap=harmless does not apply to {resource}, because it is a guest node or runs in a bundle. \n"
    + _REMEDY,
    "needs-device": (
        "{resources:listed} cannot start, because there is no fence device; only services with overlap=harmless need "
        "none. \nConfigure fencing (docs/setup/fencing.md), or failover with a watchdog (docs/recipes/no-fence-device.md)"
    ),
    "fence-device": "overlap=harmless does not apply to {resource}, because it is a fence device. \nRemove the attribute",
    "has-rule": "overlap of {resource} must not depend on a rule. \nMove it into meta attributes that have no rule",
    "uncommitted": (
        "overlap=harmless does not apply to {resource} yet, because other nodes may lack that change. \nBring back the "
        "absent nodes, and repair the disk of each degraded node"
    ),
    "in-defaults": (
        "overlap=harmless has no effect in rsc_defaults, because it would also apply to services that are added "
        "later. \nSet it on each primitive or group that has no data"
    ),
}
