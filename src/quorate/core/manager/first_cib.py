"""The configuration of a cluster that has none."""

from __future__ import annotations

from lxml import etree

from quorate.core.replication.guard import refusal_element
from quorate.model.cib import Cib

from .configuration import ManagerConfiguration
from .safety import rests_on_fencing


def first_cib(configuration: ManagerConfiguration) -> Cib:
    """The first CIB of a cluster, with its nodes and its name. It is equal on all nodes with equal settings."""
    cib = Cib.empty(feature_set=configuration.feature_set, cluster_name=configuration.cluster)
    options = cib.configuration.find("crm_config/cluster_property_set")
    assert options is not None
    for name, value in (
        ("have-watchdog", "false"),
        ("dc-version", f"quorate-{configuration.version}"),
        # Pacemaker's grammar has no room for the name of the embedded engine, which a stack of old had.
        ("cluster-infrastructure", "quorate" if configuration.engine == "heartbeat" else configuration.engine),
    ):
        etree.SubElement(options, "nvpair", {"id": f"cib-bootstrap-options-{name}", "name": name, "value": value})
    if rests_on_fencing(configuration, "stop"):
        options.append(refusal_element()[0])
    nodes = cib.configuration.find("nodes")
    assert nodes is not None
    for name, node_id, _ in configuration.nodes:
        etree.SubElement(nodes, "node", {"id": str(node_id), "uname": name})
    cib.touch()
    return cib
