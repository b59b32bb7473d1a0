"""The crm_resource queries: resource lists, operations, XML, parameters, locations, constraints, and the reasons for
--why.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Requires, Resource, ResourceVariant, Role
from quorate.core.scheduler.cluster.queries import is_active_now, replicas_of
from quorate.core.scheduler.outcome import resources_refused_without_protection
from quorate.model.cib import parse_fragment
from quorate.model.options.cluster import REFUSED, TWO_NODE_DEFENCE_OPTION
from quorate.model.values import is_true
from quorate.model.words import in_words
from quorate.tools.monitor.formatting import Item, ListWriter, format_ctime, status_text

from ..backends import Backend
from ..commands import constraints, resources
from ..commands.constraints import ColocationLink, ConstraintTree
from ..failure import NotFound
from ..monitor.options import DisplayOptions
from ..monitor.resource_text import ResourceOutline
from ..monitor.resources import (
    active_nodes_of,
    current_node,
    display_id,
    format_primitive,
    is_bundle_connection,
    is_disabled,
    tree_of,
)
from ..monitor.status import ClusterStatus
from ..monitor.xml import add_resource_element, add_resources
from .output import CommandOutput, serialize


def _status(cluster: Cluster) -> ClusterStatus:
    return ClusterStatus(cluster=cluster, now=cluster.now, options=DisplayOptions(inactive=True))


def show_resource_list(output: CommandOutput, cluster: Cluster) -> int:
    if output.root is not None:
        add_resources(output.root, _status(cluster))
        return 0
    writer = ListWriter()
    ResourceOutline(cluster, DisplayOptions(inactive=True), with_nodes=False).write_section(writer)
    output.call.out.write(writer.text)
    return 0


def show_resource_ids(output: CommandOutput, cluster: Cluster) -> int:
    names = resources.all_primitive_ids(cluster)
    if output.is_xml:
        parent = output.add_element("list", name="resource names", count=str(len(names)))
        for name in names:
            etree.SubElement(parent, "item", name="resource").text = name
        return 0
    for name in names:
        output.print_line(name)
    if not names:
        output.print_line("No resources")
    return 0


# resource flag bits as Pacemaker's Cluster Test Suite (CTS) knows them; bits that it ignores are omitted
_CTS_FLAG_BITS = (
    ("removed", 0x01), ("managed", 0x02), ("blocked", 0x04), ("notify", 0x10), ("is_fencing_device", 0x40),
    ("failed", 0x10000), ("maintenance", 0x4000000),
)  # fmt: skip
_CTS_CONSTANT_BITS = 0x48100  # bits that are set for every resource
_CTS_REQUIRES_BITS = {Requires.QUORUM: 0x10000000, Requires.FENCING: 0x20000000, Requires.UNFENCING: 0x40000000}


def show_cts(output: CommandOutput, cluster: Cluster) -> int:
    """Print the resources and colocations for --list-cts, in the format that Pacemaker's Cluster Test Suite reads."""
    if output.is_xml:
        return 0  # Pacemaker has no XML output for this
    for rsc in cluster.resources:
        _print_cts_resource(output, rsc)
    for link in constraints.all_colocations(cluster):
        roles = f"{link.dependent_role or 'NA'} {link.primary_role or 'NA'}"
        output.print_line(f"Constraint rsc_colocation {link.id} {link.dependent} {link.primary} {link.score} {roles}")
    return 0


def _print_cts_resource(output: CommandOutput, rsc: Resource) -> None:
    flags = (
        _CTS_CONSTANT_BITS
        | sum(bit for name, bit in _CTS_FLAG_BITS if getattr(rsc, name))
        | _CTS_REQUIRES_BITS.get(rsc.requires, 0)
    )
    if rsc.promotable or (rsc.enclosing_clone is not None and rsc.enclosing_clone.promotable):
        flags |= 0x80
    if rsc.is_remote_connection:
        flags |= 0x4000 if is_bundle_connection(rsc) else 0x800000
    # A resource that contains other resources is a container.
    if rsc.contained_resources or (
        rsc.parent is not None and any(rsc is replica.container for replica in replicas_of(rsc.parent))
    ):
        flags |= 0x8000000
    if rsc.unique or rsc.enclosing_clone is None and rsc.kind in (ResourceVariant.PRIMITIVE, ResourceVariant.GROUP):
        flags |= 0x20
    node = current_node(rsc) if rsc.kind is ResourceVariant.PRIMITIVE else next(iter(active_nodes_of(rsc)), None)
    if rsc.kind is ResourceVariant.BUNDLE:  # a bundle runs where its containers run
        node = next(
            (replica.container.running_on[0] for replica in reversed(replicas_of(rsc)) if replica.container.running_on),
            None,
        )
    needs_quorum = 0 if rsc.requires in (Requires.NOTHING, Requires.QUORUM) and rsc.is_fencing_device else 1
    kind = {
        ResourceVariant.PRIMITIVE: "primitive",
        ResourceVariant.GROUP: "group",
        ResourceVariant.CLONE: "clone",
        ResourceVariant.BUNDLE: "bundle",
    }[rsc.kind]
    output.print_line(
        f"Resource: {kind} {rsc.id} {rsc.history_id or rsc.id} {rsc.parent.id if rsc.parent else 'NA'} "
        f"{rsc.agent_provider or 'NA'} {rsc.agent_class or '(null)'} {rsc.agent_type or '(null)'} "
        f"{node.name if node else 'NA'} {needs_quorum} {flags} 0x{flags:016x}"
    )
    for replica in replicas_of(rsc):
        for part in (replica.container, replica.ip, replica.remote):
            if part is not None:
                _print_cts_resource(output, part)
    for child in rsc.children:
        if rsc.kind is not ResourceVariant.BUNDLE or child.kind is ResourceVariant.CLONE:
            _print_cts_resource(output, child)


def show_operations(output: CommandOutput, cluster: Cluster, name: str, node: str | None, *, active_only: bool) -> int:
    if node is not None and node not in cluster.node_by_name:
        raise NotFound(f"Node '{node}' not found")
    parent: etree._Element | None = None
    for op in resources.recorded_operations(cluster, resource=name or None, node=node, since_last_start=active_only):
        if output.is_xml:
            parent = output.add_element("operations") if parent is None else parent
            element = etree.SubElement(
                parent,
                "operation",
                op=op.key,
                node=op.node,
                call=op.call_id,
                rc=op.rc,
                status=status_text(op.status),
                rsc=op.resource_id,
                agent=op.agent
                if op.agent.count(":") > 1
                else op.agent.replace(":", "::", 1),  # keep an empty field for the provider
            )
            if op.last_change:
                element.set("last-rc-change", format_ctime(op.last_change))
                element.set("exec-time", op.exec_ms or "0")
            continue
        timing = ""
        if op.last_change:
            timing = f", last-rc-change='{format_ctime(op.last_change)}', exec={op.exec_ms or 0}ms"
        if op.resource is None:
            resource_text = f"{op.resource_id}\t({op.agent}):\t ORPHANED"
        else:
            resource_text = format_primitive(cluster, op.resource, display_id(op.resource), None, with_node=False)
        output.print_line(
            f"{resource_text}: {op.key} (node={op.node}, call={op.call_id}, rc={op.rc}{timing}): {status_text(op.status)}"
        )
    return 0


def show_xml(output: CommandOutput, cluster: Cluster, backend: Backend, name: str, *, raw: bool) -> int:
    rsc = resources.require_resource(cluster, name)
    is_unmerged = raw and rsc.definition.template is not None  # Only a template makes the configured XML differ.
    element = rsc.definition.xml if is_unmerged else rsc.xml
    element_copy = parse_fragment(etree.tostring(element, with_tail=False))
    if not raw and element_copy.get("template") is not None:
        _order_template_attributes(element_copy, rsc.definition.template)
    if not is_unmerged and rsc.enclosing_clone is not None:
        for part in element_copy.iter("primitive", "group"):
            part.set("clone", "0" if rsc.instance_number < 0 else str(rsc.instance_number))
    text = serialize(element_copy)
    if output.root is not None:
        parent = output.add_element("resource_config")
        add_resource_element(parent, rsc)
        if rsc.kind is ResourceVariant.GROUP:  # list only the active members, and omit the group if it has none
            for member, member_element in zip(rsc.children, list(parent[0]), strict=True):
                if not is_active_now(member):
                    parent[0].remove(member_element)
            if not len(parent[0]):
                parent.remove(parent[0])
        xml = etree.SubElement(parent, "xml")
        xml.text = etree.CDATA(text)
        return 0
    lines = ListWriter()
    lines.add_items(ResourceOutline(cluster, DisplayOptions(inactive=False)).items([rsc]))
    for line in lines.lines:
        if not line.endswith(":"):  # skip the heading lines of collective resources
            output.print_line(line.lstrip().removeprefix("* "))
    output.print_line("Resource XML:")
    output.call.out.write(text)
    return 0


def _order_template_attributes(element: etree._Element, template: etree._Element | None) -> None:
    """Reorder the XML attributes of a resource that uses a template, and drop its `template` attribute.

    The attributes that the template has come first, followed by the resource's own.
    """
    own_attributes = dict(element.attrib.items())
    names = [*(template.attrib if template is not None else ()), *own_attributes]
    element.attrib.clear()
    for name in dict.fromkeys(names):
        if name != "template" and name in own_attributes:
            element.set(str(name), own_attributes[name])


def show_parameter(output: CommandOutput, cluster: Cluster, name: str, parameter: str, kind: str) -> int:
    rsc = resources.require_resource(cluster, name)
    value, is_multiply_active = resources.parameter_value(cluster, rsc, parameter, kind)
    if is_multiply_active and kind != resources.UTILIZATION:  # utilization is the same on every node
        text = f"{rsc.id} runs on several nodes, so {parameter} is read without the rules for any one node"
        output.record_error(text) if output.is_xml else output.call.print_error(text)
    if value is None:
        text = f"Attribute '{parameter}' not found for '{rsc.id}'"
        if output.is_xml:
            output.record_error(text)
        else:
            output.call.print_error(text)
        return 0
    if output.is_xml:
        parent = output.add_element("list", name="attributes", count="1")
        etree.SubElement(parent, "item", name=parameter).text = value
    else:
        output.print_value(value)
    return 0


def show_property(output: CommandOutput, cluster: Cluster, name: str, key: str) -> int:
    rsc = resources.require_resource(cluster, name)
    value = rsc.xml.get(key)
    if value is not None and output.is_xml:
        parent = output.add_element("list", name="properties", count="1")
        etree.SubElement(parent, "item", name=key).text = value
    elif value is not None:
        output.print_value(value)
    return 0


def show_locations(output: CommandOutput, cluster: Cluster, name: str, *, quiet: bool) -> int:
    """Print where a resource runs. With `quiet`, print only the node names, for scripts."""
    rsc = resources.require_resource(cluster, name, anonymous=True)
    locations = resources.resource_locations(rsc, name)
    if output.is_xml:
        parent = output.add_element("nodes", resource=name)
        for location in locations:
            element = etree.SubElement(parent, "node", {"state": "promoted"} if location.promoted else {})
            element.text = location.node
        return 0
    for location in locations:
        output.print_line(
            location.node
            if quiet
            else f"resource {name} is running on: {location.node}{' Promoted' if location.promoted else ''}"
        )
    if not locations and not quiet:
        output.call.print_error(f"resource {name} is NOT running")
    return 0


def show_constraints(output: CommandOutput, cluster: Cluster, name: str, *, recursive: bool, force: bool) -> int:
    rsc = resources.require_resource(cluster, name)
    if not force:
        rsc = constraints.outermost_resource(rsc)
    tree = constraints.constraint_tree(cluster, rsc, recursive=recursive)
    if output.is_xml:
        parent = output.add_element("constraints")
        _add_locations_xml(parent, tree)
        for link, subtree in [*tree.dependents, *tree.primaries]:
            _add_colocation_xml(parent, link, subtree)
        return 0
    writer = ListWriter()
    for title, entries in (*_location_lists(tree), *_colocation_lists(tree)):
        writer.add_line(title)
        writer.add_items([Item("", entries)])
    output.call.out.write(writer.text)
    return 0


def _location_lists(tree: ConstraintTree) -> list[Item]:
    """Return the titled list of a resource's locations, unless it is empty."""
    entries = [
        Item(f"Node {location.node} (score={location.score}, id={location.id}, rsc={location.resource})")
        for location in tree.locations
    ]
    return [Item("Locations:", entries)] if entries else []


def _colocation_lists(tree: ConstraintTree) -> list[Item]:
    """Return the titled lists of a resource's dependents and primaries, except for empty ones."""
    dependents = [_colocation_item(link, subtree, "needs role") for link, subtree in tree.dependents]
    primaries = [_colocation_item(link, subtree, "with role") for link, subtree in tree.primaries]
    lists = (
        Item(f"Resources colocated with {tree.resource}:", dependents),
        Item(f"Resources {tree.resource} is colocated with:", primaries),
    )
    return [item for item in lists if item.children]


def _colocation_item(link: ColocationLink, tree: ConstraintTree, role_label: str) -> Item:
    role = f"{role_label}={link.primary_role}, " if link.primary_role else ""
    details = f"id={link.id} - loop" if tree.is_loop else f"score={link.score}, {role}id={link.id}"
    return Item(f"{tree.resource} ({details})", [*_colocation_lists(tree), *_location_lists(tree)])


def _add_locations_xml(parent: etree._Element, tree: ConstraintTree) -> None:
    for location in tree.locations:
        etree.SubElement(
            parent, "rsc_location", node=location.node, rsc=location.resource, id=location.id, score=location.score
        )


def _add_colocation_xml(parent: etree._Element, link: ColocationLink, subtree: ConstraintTree) -> None:
    element = etree.SubElement(parent, "rsc_colocation", id=link.id, rsc=link.dependent)
    element.set("with-rsc", link.primary)
    element.set("score", link.score)
    for key, value in (
        ("node-attribute", link.node_attribute),
        ("rsc-role", link.dependent_role),
        ("with-rsc-role", link.primary_role),
    ):
        if value is not None:
            element.set(key, value)
    for nested_link, nested_tree in [*subtree.dependents, *subtree.primaries]:
        _add_colocation_xml(parent, nested_link, nested_tree)
    _add_locations_xml(parent, subtree)


def show_state_reasons(output: CommandOutput, cluster: Cluster, name: str, node: str | None) -> int:
    """Print whether each resource runs and, if not, why (--why)."""
    if node is not None and node not in cluster.node_by_name:
        raise NotFound(f"Node '{node}' not found")
    selected_resources = [resources.require_resource(cluster, name)] if name else list(cluster.resources)
    # Two nodes with neither fencing nor an arbiter (a quorum tie-breaker) could both run a resource after losing
    # contact, so the scheduler refuses to start it.
    refused_ids = (
        resources_refused_without_protection(cluster.cib, cluster.now, with_status=True)
        if cluster.lacks_split_brain_protection
        else ()
    )
    parent = output.add_element("reason") if output.is_xml else None
    container = etree.SubElement(parent, "resources") if parent is not None and not name else parent
    for rsc in selected_resources:
        active_nodes = active_nodes_of(rsc)
        is_running = any(n.name == node for n in active_nodes) if node is not None else bool(active_nodes)
        if node is not None and not is_running and not name:
            continue
        if container is not None:
            element = container if name else etree.SubElement(container, "resource", id=rsc.id)
            if node is None or is_running:
                element.set("running", "true" if is_running else "false")
            if node is not None and is_running:
                element.set("host", node)
            reasons = {key: "true" for key, _ in _state_reasons(cluster, rsc, node)}
            etree.SubElement(element, "check", {"id": rsc.top_with_bundle.id} | reasons)
            continue
        host_text = f" on host {node}" if node is not None else ""
        output.print_line(f"Resource {rsc.id} is {'' if is_running else 'not '}running{host_text}")
        for _, text in _state_reasons(cluster, rsc, node):
            output.print_line(text)
        if rsc.top_with_bundle.id in refused_ids and not is_running:
            output.print_line(
                f"Cluster does not start '{rsc.id}': without fencing and without an arbiter, nodes that lose contact would each run it "
                # name the cluster option that controls this refusal
                f"({TWO_NODE_DEFENCE_OPTION}={REFUSED}; `quorate explain {rsc.id}` gives details)"
            )
        for note in _address_notes(cluster, rsc):
            output.print_line(note)
    return 0


def _address_notes(cluster: Cluster, rsc: Resource) -> list[str]:
    """Return why a virtual IP of the resource is not started, or cannot be reached."""
    # imported late: it loads much of the core, and only --why needs it
    from quorate.diagnosis.doctor import address_notes

    return [f"'{rsc.id}': {in_words(note)}" for note in address_notes(cluster, rsc)]


def _state_reasons(cluster: Cluster, rsc: Resource, node: str | None) -> list[tuple[str, str]]:
    """Return the reasons in the configuration or status that keep a resource in its current state, or off `node`.

    Each reason is a pair of an XML attribute name and a message.
    """
    reasons = []
    if is_disabled(rsc):
        is_stopped = rsc.target_role is Role.STOPPED
        reasons.append(
            ("remain_stopped", f"The target-role of '{rsc.id}' keeps it stopped")
            if is_stopped
            else ("unpromotable", f"The target-role of '{rsc.id}' keeps it unpromoted")
        )
    if not all(part.managed for part in tree_of(rsc)):
        reasons.append(("unmanaged", f"'{rsc.id}' is unmanaged, so the cluster leaves it as it is"))
    strategy = cluster.options.node_health_strategy
    if strategy in ("migrate-on-red", "only-green") and not is_true(rsc.meta.get("allow-unhealthy-nodes")):
        nodes = cluster.nodes if node is None else [cluster.node_by_name[node]]
        if nodes and all(candidate.health < 0 for candidate in nodes):
            text = f"node-health-strategy={strategy} keeps '{rsc.id}' off {node or 'every node'}: see the #health attributes"
            reasons.append(("unhealthy", text))
    return reasons
