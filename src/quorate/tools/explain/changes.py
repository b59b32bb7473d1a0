"""Hypothetical edits to a copy of the CIB, such as removing a constraint or ending a standby.

`quorate explain` applies one and reruns the scheduler, to learn whether it would move a resource (see `trials`). Some
functions edit the CIB `root` directly. Those whose names end in `_edit` return a function that does so.
"""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.core.scheduler.cluster import Cluster, Resource, Role
from quorate.core.scheduler.cluster.queries import fail_count_name
from quorate.core.scheduler.outcome import primitives
from quorate.model.cib.document import detach
from quorate.model.cib.trial_edits import ensure_ticket_state

from .explanation import HEALTH_PREFIX

ID_PREFIX = "explain-trial"  # the prefix of the ids of all elements that an edit adds


def remove_constraint(root: etree._Element, constraint_id: str) -> None:
    for element in root.iterfind("configuration/constraints//*"):
        if element.get("id") == constraint_id:
            detach(element)
            return


def exempt_node(root: etree._Element, constraint_id: str, node: str) -> None:
    """Rewrite the rules of a location constraint so that they apply to all nodes except `node`."""
    for element in root.iterfind("configuration/constraints/rsc_location"):
        for rule in element.findall("rule") if element.get("id") == constraint_id else ():
            if rule.get("id-ref") is not None:
                element.remove(rule)
                continue
            attributes = {str(name): str(value) for name, value in rule.attrib.items()}
            outer_rule = etree.Element(
                "rule", attributes | {"id": f"{ID_PREFIX}-{rule.get('id')}", "boolean-op": "and"}
            )
            element.replace(rule, outer_rule)
            etree.SubElement(
                outer_rule, "expression", id=f"{ID_PREFIX}-not", attribute="#uname", operation="ne", value=node
            )
            outer_rule.append(rule)


def clear_health_attributes(root: etree._Element, node: str) -> None:
    _remove_node_attributes(root, node, lambda name: name.startswith(HEALTH_PREFIX))


def _remove_node_attributes(root: etree._Element, node: str, matches: Callable[[str], bool]) -> None:
    for path in ("configuration/nodes/node", "status/node_state"):
        for element in root.iterfind(path):
            for pair in list(element.iter("nvpair")) if element.get("uname") == node else ():
                if matches(pair.get("name", "")):
                    detach(pair)


def grant_ticket(root: etree._Element, ticket: str) -> None:
    status = root.find("status")
    if status is not None:
        ensure_ticket_state(status, ticket).attrib.update({"granted": "true", "standby": "false"})


def resource_element(root: etree._Element, rsc: Resource) -> etree._Element | None:
    base_id = rsc.id.rpartition(":")[0] or rsc.id
    for element in root.iterfind("configuration/resources//*"):
        if element.get("id") in (rsc.id, base_id) and element.tag in (
            "primitive",
            "group",
            "clone",
            "master",
            "bundle",
        ):
            return element
    return None


def meta_attribute_edit(rsc: Resource, name: str, value: str) -> Callable[[etree._Element], None]:
    """Return an edit that sets a meta attribute of a resource."""

    def apply(root: etree._Element) -> None:
        element = resource_element(root, rsc)
        if element is None:
            return
        for attribute_set in element.iterfind("meta_attributes"):
            for pair in list(attribute_set.iterfind("nvpair")):
                if pair.get("name") == name:
                    attribute_set.remove(pair)
        attribute_set = etree.Element("meta_attributes", {"id": f"{ID_PREFIX}-{name}"})
        etree.SubElement(attribute_set, "nvpair", {"id": f"{ID_PREFIX}-{name}-v", "name": name, "value": value})
        element.insert(0, attribute_set)

    return apply


def preference_edit(resource: str, node: str, score: int, role: str = "") -> Callable[[etree._Element], None]:
    """Return an edit that adds a location constraint for `resource` on `node`, or only for one of its roles."""

    def apply(root: etree._Element) -> None:
        constraints = root.find("configuration/constraints")
        if constraints is not None:
            attributes = {"id": ID_PREFIX, "rsc": resource, "node": node, "score": str(score)}
            etree.SubElement(constraints, "rsc_location", attributes | ({"role": role} if role else {}))

    return apply


def set_cluster_option(root: etree._Element, name: str, value: str) -> None:
    config = root.find("configuration/crm_config")
    if config is None:
        return
    new_set = etree.SubElement(
        config, "cluster_property_set", {"id": f"{ID_PREFIX}-options-{name}", "score": "INFINITY"}
    )
    etree.SubElement(new_set, "nvpair", {"id": f"{ID_PREFIX}-{name}", "name": name, "value": value})
    for property_set in config.iterfind("cluster_property_set"):
        for pair in list(property_set):
            if pair.get("name") == name and property_set is not new_set:
                property_set.remove(pair)


def add_fence_device(root: etree._Element) -> None:
    """Add a fence device, which the scheduler assumes to work."""
    resources = root.find("configuration/resources")
    if resources is not None:
        etree.SubElement(
            resources, "primitive", {"id": f"{ID_PREFIX}-device", "class": "stonith", "type": "fence_ipmilan"}
        )


def standby_edit(node: str, is_standby: bool) -> Callable[[etree._Element], None]:
    """Return an edit that puts a node into standby, or takes it out."""

    def apply(root: etree._Element) -> None:
        _remove_node_attributes(root, node, lambda name: name == "standby")
        if is_standby:
            for element in root.iterfind("configuration/nodes/node"):
                if element.get("uname") == node:
                    attribute_set = etree.SubElement(element, "instance_attributes", {"id": f"{ID_PREFIX}-standby"})
                    etree.SubElement(
                        attribute_set, "nvpair", {"id": f"{ID_PREFIX}-standby-v", "name": "standby", "value": "on"}
                    )

    return apply


def mark_online(cluster: Cluster, root: etree._Element, node: str) -> None:
    state = next(
        (candidate for candidate in root.iterfind("status/node_state") if candidate.get("uname") == node), None
    )
    if state is None:
        status = root.find("status")
        known_node = cluster.node_by_name.get(node)
        if status is None or known_node is None:
            return
        state = etree.SubElement(status, "node_state", {"id": known_node.id, "uname": node})
    state.attrib.update({"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"})


def simulate_cleanup(cluster: Cluster, root: etree._Element, rsc: Resource, node: str) -> None:
    """Simulate a cleanup of `rsc` on `node`: remove its fail counts and its operation history there."""
    fail_count_names = {fail_count_name(part) for part in primitives(rsc)}
    history_ids = {part.history_id for part in primitives(rsc)} | fail_count_names
    running_roles = {
        part.history_id: part.role
        for part in primitives(rsc)
        if any(active_node.name == node for active_node in part.running_on)
    }
    for state in root.iterfind("status/node_state"):
        if state.get("uname") != node:
            continue
        for pair in list(state.iter("nvpair")):
            name = pair.get("name", "")
            resource_name = name.partition("#")[0].removeprefix("fail-count-").removeprefix("last-failure-")
            if name.startswith(("fail-count-", "last-failure-")) and resource_name in fail_count_names:
                detach(pair)
        for element in list(state.iterfind("lrm/lrm_resources/lrm_resource")):
            if element.get("id") in running_roles:
                _record_probe(element, running_roles[element.get("id", "")])
            elif element.get("id") in history_ids:
                detach(element)


def _record_probe(history: etree._Element, role: Role) -> None:
    """Replace a running resource's history with the result of the probe that follows a cleanup."""
    for entry in list(history):
        history.remove(entry)
    name, rc = history.get("id", ""), "8" if role is Role.PROMOTED else "0"
    key = f"1:1:{rc}:{ID_PREFIX}"
    etree.SubElement(
        history,
        "lrm_rsc_op",
        {
            "id": f"{name}_last_0",
            "operation_key": f"{name}_monitor_0",
            "operation": "monitor",
            "interval": "0",
            "call-id": "1",
            "rc-code": rc,
            "op-status": "0",
            "transition-key": key,
            "transition-magic": f"0:{rc};{key}",
        },
    )
