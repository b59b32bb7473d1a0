# Derived from Pacemaker (unpack.c): merge_node_attributes.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads the configured nodes, and those that remote connections and guests imply."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.cib.resolved import PARAMETERS, apply_site_name, builtin_node_attributes
from quorate.model.node_names import ByNodeName
from quorate.model.sentences import say
from quorate.model.values import parse_score

from ..cluster import ClusterSettings, NodeKind, NodeSettings
from .reader import Reader

if TYPE_CHECKING:
    from lxml import etree


class NodeList:
    """The nodes that have been read so far."""

    def __init__(self, reader: Reader, cluster: ClusterSettings) -> None:
        self.nodes: list[NodeSettings] = []
        self.by_name: ByNodeName[NodeSettings] = ByNodeName()
        self._reader, self._cluster = reader, cluster
        for element in cluster.cib.iterfind("configuration/nodes/node"):
            node_id, name, kind = element.get("id"), element.get("uname"), element.get("type")
            if not node_id or not name:
                reader.warn("node-incomplete", say("warnings.node-incomplete"), node_id, "error")
            elif kind == "ping":
                reader.warn("node-ping", say("warnings.node-ping", node=name), node_id)
            else:
                self._add(node_id, name, kind == "remote", element)

    def ensure_remote(self, name: str) -> NodeSettings:
        """Return the node with this name. If there is none, add a remote node."""
        return self.by_name.get(name) or self._add(name, name, True, None)

    def _add(self, node_id: str, name: str, is_remote: bool, element: etree._Element | None) -> NodeSettings:
        reader, cluster_name = self._reader, self._cluster.options.cluster_name
        attributes = builtin_node_attributes(reader.root, name, node_id, is_remote, cluster_name)
        utilization: dict[str, str] = {}
        score = 0
        if element is not None:
            merge_node_attributes(reader, attributes, element, overwrite=False)
            reader.merge(reader.sets(element, "utilization"), utilization, reader.rule_input(attributes))
            score = parse_score(element.get("score"), 0) or 0
        kind, is_dc = NodeKind.REMOTE if is_remote else NodeKind.CLUSTER, attributes["#is_dc"] == "true"
        node = NodeSettings(len(self.nodes), node_id, name, kind, is_remote, is_dc, score, attributes, utilization)
        self.nodes.append(node)
        self.by_name[name] = node
        return node


def merge_node_attributes(reader: Reader, attributes: dict[str, str], element: etree._Element, overwrite: bool) -> None:
    """Add the attributes of a `node` or `transient_attributes` element. A rule sees those that are known so far."""
    reader.merge(reader.sets(element, PARAMETERS), attributes, reader.rule_input(attributes), overwrite)
    apply_site_name(attributes)
