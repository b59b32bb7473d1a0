"""The cluster's options as a document has them."""

from __future__ import annotations

from quorate.model.options import CLUSTER, ClusterOptions, Reading, read_options
from quorate.model.zones import UTC, LocalTime, Zone, zone_of

from .document import Cib


def options_at(cib: Cib, now: int, zone: Zone = UTC) -> ClusterOptions:
    """The cluster's options as of wall second `now`. Where a log entry is applied that is the entry's time: every replica must
    read the same."""
    return reading_at(cib, now, zone).options


def reading_at(cib: Cib, now: int, zone: Zone = UTC) -> Reading:
    """Read once for each state of the configuration, a daemon asks a dozen times after every change; with rules once a second."""
    known, zone = (
        cib.options,
        zone_of(now) if isinstance(now, LocalTime) else zone,
    )  # as numbers the times of two zones are equal
    if known is None or known[0] != cib.configuration_changes or (known[2].has_rules and known[1] != (now, zone)):
        known = cib.options = (cib.configuration_changes, (now, zone), read_options(cib.root, now, zone))
    return known[2]


def option_name(cib: Cib | None, name: str) -> str:
    """The name of a cluster option that is set and counts, for a command that changes it; `name` where none is."""
    section = None if cib is None else cib.section("crm_config")
    found = (
        {pair.get("name") for pair in section.iterfind("cluster_property_set/nvpair")} if section is not None else set()
    )
    return next((each for each in CLUSTER[name].names if each in found), name)


def option_texts(cib: Cib, name: str) -> list[str]:
    """What stands in the configuration under any of a cluster option's names, in whatever set: for those who keep what is
    written, not for those who obey it."""
    section = cib.section("crm_config")
    pairs = section.iterfind("cluster_property_set/nvpair") if section is not None else ()
    return [pair.get("value") or "" for pair in pairs if pair.get("name") in CLUSTER[name].names]
