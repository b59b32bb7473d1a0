"""Unpacks the CIB's configuration section (cluster options, nodes, resources and tags), and warns about invalid values
in it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.cib.overlap import overlap_declarations
from quorate.model.cib.resolved import guest_node_name
from quorate.model.cib.uncommitted_overlaps import read_suspended_ids
from quorate.model.dates.time import parse_interval_ms
from quorate.model.options import check_resource_option
from quorate.model.sentences import say
from quorate.model.values import is_true

from ..working_set import NodeKind, QuorumPolicy, Resource, ResourceVariant, WorkingSet
from . import options
from .bundles import unpack_bundle
from .nodes import add_node, unpack_nodes
from .resources import KIND_OF_TAG, discard_resource, unpack_resource

if TYPE_CHECKING:
    from lxml import etree


def unpack_configuration(ws: WorkingSet) -> None:
    configuration = ws.cib.find("configuration")
    if configuration is None:
        ws.warn("no-configuration", say("warnings.no-configuration"), level="error")
        options.unpack_options(ws)
        return
    options.unpack_options(ws)
    ws.has_quorum = is_true(ws.cib.get("have-quorum"), False)
    if ws.quorum_policy is QuorumPolicy.FENCE and not (ws.has_quorum or is_true(ws.cib.get("no-quorum-panic"), False)):
        ws.quorum_policy = QuorumPolicy.STOP
    ws.has_op_defaults = bool(options.resolver_of(ws).defaults("op_defaults").sets)
    unpack_nodes(ws, configuration.find("nodes"))
    resources = configuration.find("resources")
    ws.enable_unfencing = any(
        pair.get("value") == "unfencing" and pair.get("name") in ("provides", "requires")
        for section in (resources, configuration.find("rsc_defaults"))
        if section is not None
        for pair in section.iterfind(".//meta_attributes/nvpair[@value='unfencing']")
    )
    ws.overlaps = overlap_declarations(ws.cib)
    ws.suspended_ids = read_suspended_ids(ws.cib)
    for refusal in ws.overlaps.refusals:
        ws.warn("overlap-refused", refusal.message, refusal.object_id, level="error")
    if resources is not None:
        _create_remote_nodes(ws, resources)
        _unpack_resources(ws, resources)
    _unpack_tags(ws, configuration.find("tags"))
    if ws.fencing_enabled and not ws.have_fencing_device and ws.resources:
        _warn_about_missing_fence_device(ws)


def _warn_about_missing_fence_device(ws: WorkingSet) -> None:
    """Report that resources cannot start without a fence device. Harmless services need none."""
    primitives = [rsc for rsc in ws.all_resources if rsc.kind is ResourceVariant.PRIMITIVE]
    waiting_ids = dict.fromkeys(rsc.id.partition(":")[0] for rsc in primitives if not rsc.skips_fencing)
    if not any(rsc.skips_fencing for rsc in primitives):
        ws.warn("no-fencing-device", say("warnings.no-fencing-device"), level="error")
    elif waiting_ids:
        ws.warn("no-fencing-device", say("overlap.needs-device", resources=tuple(waiting_ids)), level="error")


def _create_remote_nodes(ws: WorkingSet, resources: etree._Element) -> None:
    """Create a node for each remote connection and guest that the resources define. Bundles create their own nodes."""
    resolver = options.resolver_of(ws)
    for element in resources:
        primitives: list[etree._Element] = (
            [element]
            if element.tag == "primitive"
            else (list(element.iter("primitive")) if element.tag == "group" else [])
        )
        for primitive in primitives:
            is_connection = resolver.resource(primitive).is_remote_connection
            name = primitive.get("id") if is_connection else guest_node_name(primitive)
            if name and name not in ws.node_by_name:
                add_node(ws, name, name, NodeKind.REMOTE)
                ws.have_remote_nodes = True


def _unpack_tags(ws: WorkingSet, tags: etree._Element | None) -> None:
    if tags is None:
        return
    for tag in tags:
        if tag.tag != "tag" or not tag.get("id"):
            continue
        members = [str(reference.get("id")) for reference in tag if reference.tag == "obj_ref" and reference.get("id")]
        ws.tags.setdefault(str(tag.get("id")), []).extend(members)


def _unpack_resources(ws: WorkingSet, resources: etree._Element) -> None:
    for template in resources.iterchildren("template"):
        ws.templates.setdefault(str(template.get("id")), [])
    guest_connections: list[etree._Element] = []
    # `unpack_resource` appends the connections that `remote-node` meta attributes imply
    ws.stage_cache["implied"] = guest_connections
    for element in resources:
        if element.tag not in KIND_OF_TAG:
            continue
        rsc = unpack_resource(ws, element, None)
        if rsc is not None and rsc.kind is ResourceVariant.BUNDLE:
            _add_bundle_parts(ws, rsc)
    for connection in guest_connections:
        _add_guest_connection(ws, connection)
    for rsc in ws.all_resources:
        _link_container(ws, rsc)
    ws.resources.sort(key=lambda rsc: -rsc.priority)
    for node in ws.nodes:
        if node.kind is NodeKind.REMOTE and node.remote_resource is None:
            connection_rsc = ws.resource_by_id.get(node.name)
            if connection_rsc is not None:
                node.remote_resource = connection_rsc
    for node in ws.nodes:
        if node.is_guest:
            node.attributes["#kind"] = "container"
        elif node.is_remote and node.remote_resource is not None:
            # A remote node counts as unclean until the state of its connection is known.
            node.unclean = ws.startup_fencing and ws.fencing_enabled


def _add_bundle_parts(ws: WorkingSet, bundle: Resource) -> None:
    """Create the resources that a bundle implies, or drop the bundle if it is invalid."""
    if not unpack_bundle(ws, bundle, bundle.xml):
        discard_resource(ws, bundle)
    elif ws.symmetric:  # Recompute the allowed nodes, now that the bundle's guest nodes exist.
        bundle.allowed_node_scores = {node.index: node.base_score for node in ws.nodes if not node.exclusive}
        bundle.discovery.clear()


def _link_container(ws: WorkingSet, rsc: Resource) -> None:
    """Link a guest's connection to the resource that hosts it."""
    name = rsc.meta.get("container")
    if name and rsc.container is None and rsc.kind is ResourceVariant.PRIMITIVE:
        container = ws.resource_by_id.get(name)
        if container is not None and container is not rsc:
            rsc.container = container
            container.contained_resources.append(rsc)


def _add_guest_connection(ws: WorkingSet, connection: etree._Element) -> None:
    """Add the connection to a guest node that a resource's `remote-node` meta attribute implies."""
    connection_rsc = unpack_resource(ws, connection, None)
    if connection_rsc is None:
        return
    node = ws.node_by_name.get(connection_rsc.id)
    if node is not None:
        node.remote_resource = connection_rsc


# Warnings about times and amounts that the schema accepts but that are invalid. The fallback values are applied
# elsewhere. Cluster options, scores, dates, roles and the like are not checked here, but where they are read.

_FALLBACK_MESSAGE_BY_TIME_ATTRIBUTE = {
    "interval": "warnings.interval-counts",
    "timeout": "warnings.timeout-counts",
    "start-delay": "warnings.delay-counts",
}
_TIME_META_ATTRIBUTES = ("failure-timeout",)
_CHECKED_ELSEWHERE = ("target-role", "requires")


def warn_about_invalid_values(ws: WorkingSet) -> None:
    """Warn about invalid times, meta attributes, utilization amounts and numbers in rules."""
    for op in ws.cib.iterfind("configuration/resources//op"):
        for name, effect in _FALLBACK_MESSAGE_BY_TIME_ATTRIBUTE.items():
            text = op.get(name)
            if text is not None and not _is_time(text):
                owner = _owner_id(op)
                ws.warn(
                    "time",
                    say(
                        "warnings.operation-time",
                        operation=str(op.get("name")),
                        owner=owner,
                        name=name,
                        value=text,
                        effect=say(effect),
                    ),
                    owner,
                    "error",
                )
    for pair in ws.cib.iterfind("configuration/resources//meta_attributes/nvpair"):
        text = pair.get("value")
        _check_meta(ws, pair)
        if pair.get("name") in _TIME_META_ATTRIBUTES and text is not None and not _is_time(text):
            owner = _owner_id(pair)
            ws.warn("time", say("warnings.span", name=str(pair.get("name")), owner=owner, value=text), owner, "error")
    for pair in ws.cib.iterfind("configuration//utilization/nvpair"):
        text = pair.get("value") or ""
        if not _is_number(text):
            owner = _owner_id(pair)
            ws.warn(
                "amount", say("warnings.amount", name=str(pair.get("name")), owner=owner, value=text), owner, "error"
            )
    for expression in ws.cib.iterfind("configuration//expression"):
        value = expression.get("value")
        if expression.get("type") not in ("integer", "number"):
            continue
        if (
            expression.get("value-source") in (None, "literal")
            and value is not None
            and not _is_number(value, expression.get("type"))
        ):
            expression_id = expression.get("id")
            ws.warn(
                "expression",
                say("warnings.expression", name=str(expression_id), value=value, type=str(expression.get("type"))),
                expression_id,
                "error",
            )


def _check_meta(ws: WorkingSet, pair: etree._Element) -> None:
    name, text, owner = pair.get("name") or "", pair.get("value"), _owner_id(pair)
    report = None if text is None or name in _CHECKED_ELSEWHERE else check_resource_option(name, text, owner)
    if report is not None:
        ws.warn(report.code, report.problem, owner)


def _is_time(text: str) -> bool:
    return parse_interval_ms(text) is not None


def _is_number(text: str, kind: str | None = "integer") -> bool:
    try:
        float(text) if kind == "number" else int(text)
    except ValueError:
        return False
    return True


def _owner_id(element: etree._Element) -> str:
    """Return the id of the resource or node that contains the element."""
    parent = element.getparent()
    while parent is not None and parent.tag in ("operations", "meta_attributes", "utilization", "op"):
        parent = parent.getparent()
    return "?" if parent is None else parent.get("id") or parent.tag
