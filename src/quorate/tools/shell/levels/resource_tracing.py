"""The commands `crm resource trace` and `untrace`, which switch the tracing of an agent's operations on and off."""

from __future__ import annotations

from lxml import etree

from quorate.model.cib.resolved import resolve_resource

from .. import completions
from ..language.kinds import ConfigObject, Element, assign_ids, ids_in_use
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean, find_object

TRACE_DIRECTORY = "/var/lib/heartbeat/trace_ra"
_DEFAULT_TRACED_OPERATIONS = ("start", "stop")


def _require_primitive(session: Session, name: str) -> ConfigObject:
    obj = find_object(session.staged.configuration, name)
    if obj is None or obj.element.tag != "primitive":
        raise LanguageError(f"there is no primitive {name}{did_you_mean(name, completions.primitives(session, []))}")
    return obj


def _operations_to_trace(session: Session, primitive: ConfigObject, args: list[str]) -> list[Element]:
    """Return the operations to trace for `args`, which is [OPERATION [INTERVAL]], adding any that are not configured.

    Without arguments these are all configured operations plus start and stop. A monitor operation is never added.
    """
    operations = primitive.element.find("operations")
    existing_ops = list(operations) if operations is not None else []
    if not args:
        names = [
            op_name
            for op_name in _DEFAULT_TRACED_OPERATIONS
            if not any(op.get("name") == op_name for op in existing_ops)
        ]
        return existing_ops + [_add_operation(primitive, name) for name in names]
    name = args[0]
    matches = [op for op in existing_ops if op.get("name") == name]
    if len(args) > 1:
        matches = [op for op in matches if (op.get("interval") or "").rstrip("s") == args[1].rstrip("s")]
        if not matches:
            raise LanguageError(f"{primitive.id} has no operation {name} with interval {args[1]}")
    if not matches and name == "monitor":
        raise LanguageError(f"{primitive.id} has no monitor operation")
    return matches or [_add_operation(primitive, name)]


def _add_operation(primitive: ConfigObject, name: str) -> Element:
    operations = primitive.element.find("operations")
    if operations is None:
        operations = etree.SubElement(primitive.element, "operations")
    return etree.SubElement(operations, "op", name=name, interval="0")


def trace(session: Session, args: list[str]) -> int:
    if not args or len(args) > 4:
        raise session.usage_error("trace RESOURCE [OPERATION] [INTERVAL] [DIRECTORY]")
    directory = next((arg for arg in args[1:] if arg.startswith("/")), None)
    operation_args = [arg for arg in args[1:] if arg != directory]
    staged = session.staged
    with staged.transaction():
        primitive = _require_primitive(session, args[0])
        for op in _operations_to_trace(session, primitive, operation_args):
            attribute_set = op.find("instance_attributes")
            if attribute_set is None:
                attribute_set = etree.SubElement(op, "instance_attributes")
            for name, value in (("trace_ra", "1"), *((("trace_dir", directory),) if directory else ())):
                pair = attribute_set.find(f"nvpair[@name='{name}']")
                if pair is None:
                    pair = etree.SubElement(attribute_set, "nvpair", name=name)
                pair.set("value", value)
        assign_ids(primitive.element, ids_in_use(staged.configuration))
        agent_type = resolve_resource(primitive.element).agent_type
    staged.commit(forced=True)
    session.info(
        f"the trace of {':'.join([args[0], *operation_args[:1]])} is written to {directory or TRACE_DIRECTORY + '/' + agent_type}"
    )
    if not operation_args or operation_args[0] != "monitor":
        session.info(f"tracing begins with the next stop or start: crm resource restart {args[0]}")
    return 0


def untrace(session: Session, args: list[str]) -> int:
    if not args or len(args) > 3:
        raise session.usage_error("untrace RESOURCE [OPERATION] [INTERVAL]")
    staged = session.staged
    with staged.transaction():
        primitive = _require_primitive(session, args[0])
        operations = primitive.element.find("operations")
        for op in list(operations) if operations is not None else []:
            if len(args) == 1 or op.get("name") == args[1]:
                _remove_trace(op)
        if operations is not None and not len(operations):
            primitive.element.remove(operations)
    if staged.has_changes:
        staged.commit(forced=True)
    session.info(f"{args[0]} is no longer traced" + (f" in {args[1]}" if len(args) > 1 else ""))
    return 0


def _remove_trace(op: Element) -> None:
    """Remove the trace attributes from `op`, and remove `op` itself if it existed only for the trace."""
    had_trace = False
    for attribute_set in op.findall("instance_attributes"):
        for pair in attribute_set.findall("nvpair"):
            if pair.get("name") in ("trace_ra", "trace_dir"):
                attribute_set.remove(pair)
                had_trace = True
        if not len(attribute_set):
            op.remove(attribute_set)
    is_otherwise_empty = not len(op) and set(op.attrib) <= {"id", "name", "interval"} and op.get("interval") == "0"
    parent = op.getparent()
    if had_trace and is_otherwise_empty and parent is not None:
        parent.remove(op)
