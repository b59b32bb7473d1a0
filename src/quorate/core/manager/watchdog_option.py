"""Decides when the cluster itself sets `have-watchdog`, which tells the scheduler that watchdogs protect it."""

from __future__ import annotations

from lxml import etree

from quorate.core.promises.choice import counts_on_watchdogs

from .cluster import ClusterView

_OPTION = "have-watchdog"
_DEFAULT_SET_ID = "cib-bootstrap-options"


def watchdog_option_xml(cluster: ClusterView) -> bytes | None:
    """Return the change of `crm_config` that sets the option, or None if no change is needed."""
    cib = cluster.state.cib
    if cluster.options.have_watchdog or not counts_on_watchdogs(
        cib, cluster.options, cluster.timing, cluster.electorate.names
    ):
        return None
    section = etree.Element("crm_config")
    for property_set in cib.configuration.iterfind("crm_config/cluster_property_set"):
        for pair in property_set.iterfind(f"nvpair[@name='{_OPTION}']"):
            _add_pair(section, property_set.get("id", ""), pair.get("id", ""))
    if not len(section):
        _add_pair(section, _DEFAULT_SET_ID, f"{_DEFAULT_SET_ID}-{_OPTION}")
    return etree.tostring(section)


def _add_pair(section: etree._Element, set_id: str, pair_id: str) -> None:
    property_set = etree.SubElement(section, "cluster_property_set", {"id": set_id})
    etree.SubElement(property_set, "nvpair", {"id": pair_id, "name": _OPTION, "value": "true"})
