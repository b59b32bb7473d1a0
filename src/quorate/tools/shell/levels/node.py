"""The `node` level of the crm shell: standby, maintenance, fencing, deletion and attributes of nodes."""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.model.cib.remotes import remote_and_guest_names
from quorate.model.node_names import is_same_name
from quorate.model.words import in_words, problem_and_remedy

from ...commands.fencing import query_older_data_warning
from ...failure import CommandFailed, Exit
from .. import completions
from ..language.kinds import Element, objects
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

_LIFETIMES = ("reboot", "forever")


def _node_elements(session: Session) -> list[Element]:
    return [obj.element for obj in objects(session.cib().configuration) if obj.keyword == "node"]


def _node_name(element: Element) -> str:
    return element.get("uname") or element.get("id") or ""


def require_node(session: Session, name: str) -> Element:
    """Return the `<node>` element with this name or id. Raises LanguageError if the cluster has no such node."""
    elements = _node_elements(session)
    for element in elements:
        if is_same_name(_node_name(element), name) or element.get("id") == name:
            return element
    remote_names = remote_and_guest_names(session.cib().configuration)
    if name in remote_names:  # A remote node has no element until its first attribute is set.
        return etree.Element("node", id=name, uname=name, type="remote")
    raise LanguageError(
        f"{name} is not a node of the cluster{did_you_mean(name, [*map(_node_name, elements), *remote_names])}"
    )


def format_absence(session: Session, name: str) -> str:
    """Return that a cluster node is lost or off, or "" if it is online or there is no running cluster to ask."""
    nodes = session.backend.status(cib=False).nodes if session.is_live else ()
    node = next((node for node in nodes if is_same_name(node.name, name)), None)
    if node is None or node.in_view:
        return ""
    if node.presence in ("down", "left", "lapsed"):
        return f"{node.name} is offline"
    return f"{node.name} is {'offline' if node.presence == 'holding' else 'lost'}, and services may still run there"


def _nodes_and_lifetime(session: Session, args: list[str]) -> tuple[list[str], str]:
    """Parse `[NODE ...|--all] [reboot|forever]`. The defaults are the local node and `forever`."""
    node_args = [arg for arg in args if arg != "--all"]
    lifetime = "forever"
    if node_args and node_args[-1] in _LIFETIMES:
        lifetime = node_args.pop()
    if "--all" in args:
        return [_node_name(element) for element in _node_elements(session)], lifetime
    return ([_node_name(require_node(session, name)) for name in node_args] or [_local_node_name(session)]), lifetime


def _local_node_name(session: Session) -> str:
    name = session.backend.local_node()
    return _node_name(require_node(session, name))


def _standby(session: Session, args: list[str]) -> int:
    force = session.options.force or "--force" in args
    names, lifetime = _nodes_and_lifetime(session, [word for word in args if word != "--force"])
    from ...commands.switchover_check import confirm_standby  # It loads the scheduler.

    ask = session.confirm if session.ask is not None else None
    if not confirm_standby(session.call, session.backend, names, ask, is_forced=force):
        return session.error("nothing was changed")
    _warn_of_absent_nodes(session, names)
    session.awaited_change.emptied_nodes = tuple(names)
    section = "nodes" if lifetime == "forever" else "status"
    session.call.is_standby_checked = True
    try:
        return _set_attribute_on_nodes(session, names, section, "standby", "on")
    finally:
        session.call.is_standby_checked = False


def _warn_of_absent_nodes(session: Session, names: list[str]) -> None:
    for name in names:
        if absence := format_absence(session, name):
            session.warn_stderr(absence)


def _set_attribute_on_nodes(session: Session, names: list[str], section: str, attribute: str, value: str) -> int:
    exit_code = 0
    for name in names:
        exit_code = session.run("crm_attribute", "-t", section, "-N", name, "-n", attribute, "-v", value) or exit_code
    session.record_direct_change()
    return exit_code


def _online(session: Session, args: list[str]) -> int:
    """Take nodes out of standby.

    The transient and the permanent `standby` attribute are each changed only if set, because ACLs may allow writing
    only one of them. A node that was never in standby is left unchanged.
    """
    names, _ = _nodes_and_lifetime(session, args)
    _warn_of_absent_nodes(session, names)
    for name in names:
        element = require_node(session, name)
        if session.is_live and session.backend.attributes("standby", node=name):
            session.backend.set_attribute("standby", None, node=name)
            session.record_direct_change()
        if element.find("instance_attributes/nvpair[@name='standby']") is not None and _set_attribute_on_nodes(
            session, [name], "nodes", "standby", "off"
        ):
            return 1
    return 0


def _maintenance(session: Session, args: list[str]) -> int:
    if len(args) > 1:
        raise session.usage_error("maintenance [NODE]")
    element = require_node(session, args[0]) if args else require_node(session, session.backend.local_node())
    _warn_of_absent_nodes(session, [_node_name(element)])
    existing_set = element.find("instance_attributes")
    if existing_set is None:
        return _set_attribute_on_nodes(session, [_node_name(element)], "nodes", "maintenance", "true")
    existing_pair = existing_set.find("nvpair[@name='maintenance']")
    node = etree.Element("node", id=element.get("id") or "")
    attribute_set = etree.SubElement(node, "instance_attributes", id=existing_set.get("id") or "")
    pair_id = existing_pair.get("id") if existing_pair is not None else f"{existing_set.get('id')}-maintenance"
    etree.SubElement(attribute_set, "nvpair", id=pair_id or "", name="maintenance", value="true")
    session.backend.change("modify", section="nodes", xml=etree.tostring(node))
    session.record_direct_change()
    return 0


def _ready(session: Session, args: list[str]) -> int:
    if len(args) > 1:
        raise session.usage_error("ready [NODE]")
    name = _node_name(require_node(session, args[0])) if args else _local_node_name(session)
    _warn_of_absent_nodes(session, [name])
    return _set_attribute_on_nodes(session, [name], "nodes", "maintenance", "off")


def _make_attribute_handler(command_name: str, *options: str) -> Callable[[Session, list[str]], int]:
    """Return the handler of `NODE show|set|delete NAME [VALUE]`. `options` select the kind of attribute in
    `crm_attribute`.
    """

    def run(session: Session, args: list[str]) -> int:
        if len(args) < 3 or args[1] not in ("show", "set", "delete") or (args[1] == "set") != (len(args) == 4):
            raise session.usage_error(f"{command_name} NODE show|set|delete NAME [VALUE]")
        name, action, attribute = args[:3]
        argv = [*options, "-N", name, "-n", attribute]
        argv += ["-v", args[3]] if action == "set" else ["-G" if action == "show" else "-D"]
        code = session.run("crm_attribute", *argv)
        session.drop_staged()
        return code

    return run


def _show(session: Session, args: list[str]) -> int:
    if len(args) > 1:
        raise session.usage_error("show [NODE]")
    for element in [require_node(session, args[0])] if args else _node_elements(session):
        node_type = element.get("type")
        session.print_line(
            f"{_node_name(element)}({element.get('id')}): {'member' if node_type in (None, 'normal') else node_type}"
        )
        _warn_of_absent_nodes(session, [_node_name(element)] if args else [])
        pairs = [f"{pair.get('name')}={pair.get('value')}" for pair in element.iterfind("instance_attributes/nvpair")]
        if pairs:
            session.print_line(f"\t{' '.join(pairs)}")
    return 0


def _server(session: Session, args: list[str]) -> int:
    for element in [require_node(session, name) for name in args] or _node_elements(session):
        session.print_line(_node_name(element))
    return 0


def _warn_of_primary(session: Session, name: str) -> None:
    """Warn if fencing the node would end a primary that was elected through the store."""
    status = session.backend.status(cib=False) if session.is_live else None
    if status is None or name not in dict(status.leader_keys_by_node):
        return
    # imported late: no other command of this level needs them
    from quorate.diagnosis.prediction import LiveState, NodeFails, predict
    from quorate.diagnosis.prediction.text import format_failure, format_primaries

    state = LiveState(cib=session.cib(), now=session.call.now(), status=status)
    try:
        messages = format_primaries(predict(state, NodeFails(node=name, requester=status.node)))
    except Exception as error:  # A bug in the predictor is reported, and must not prevent the fencing.
        messages = [format_failure(error)]
    for message in messages:
        session.warn_stderr(in_words(message))


def _fence(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage_error("fence NODE")
    name = _node_name(require_node(session, args[0]))
    _warn_of_primary(session, name)
    if not session.confirm(f"{name} will be fenced, and what runs there is lost; go on"):
        return session.error(f"nothing was done; to skip the confirmation: crm -F node fence {name}")
    if not session.is_live:
        return _set_attribute_on_nodes(session, [name], "status", "terminate", "true")
    return session.run("stonith_admin", "--fence", name)


def _clearstate(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage_error("clearstate NODE")
    name = _node_name(require_node(session, args[0]))
    question = f"you confirm that {name} is off; if it is not, data will be lost; go on"
    if warning := query_older_data_warning(session.backend, name):  # stonith_admin adds what to do
        question = f"{in_words(problem_and_remedy(warning)[0])}; {question}"
    if not session.confirm(question):
        return session.error(f"nothing was done; to skip the confirmation: crm -F node clearstate {name}")
    if not session.is_live:
        raise CommandFailed(Exit.DISCONNECT, "this needs a running cluster; CIB_file or CIB_shadow is set")
    return session.run("stonith_admin", "--confirm", name)


def _delete(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage_error("delete NODE")
    element = require_node(session, args[0])
    name = _node_name(element)
    if session.is_live:
        argv = ["--remove", name, *(["--force"] if session.options.force else [])]
        return session.run("crm_node", *argv)
    if not session.options.force:
        message = f"only a running cluster knows whether {name} is gone; to delete it anyway: crm -F node delete {name}"
        raise CommandFailed(Exit.DISCONNECT, message)
    session.backend.change(
        "delete", section="nodes", xml=etree.tostring(etree.Element("node", id=element.get("id") or ""))
    )
    session.info(f"{name} is deleted from the configuration")
    session.drop_staged()
    return 0


_COMPLETE_NODE = completions.first_argument_only(completions.nodes)
_COMPLETE_ATTRIBUTE_COMMAND = completions.source_by_position(
    completions.nodes, completions.fixed_choices("show", "set", "delete"), completions.fixed_choices()
)

LEVEL = Level(
    name="node",
    summary="Nodes: standby, maintenance, fencing, attributes",
    commands=(
        Command(
            name="show",
            usage="[NODE]",
            summary="Nodes and their attributes",
            example="node show node1",
            run=_show,
            complete=_COMPLETE_NODE,
            deprecated_names=("list",),
        ),
        Command(
            name="standby",
            usage="[NODE ...|--all] [reboot|forever]",
            summary="Move all resources off a node",
            example="node standby node1",
            run=_standby,
            complete=completions.nodes,
        ),
        Command(
            name="online",
            usage="[NODE ...|--all]",
            summary="Let a node take resources again",
            example="node online node1",
            run=_online,
            complete=completions.nodes,
        ),
        Command(
            name="maintenance",
            usage="[NODE]",
            summary="Put a node into maintenance mode",
            run=_maintenance,
            example="node maintenance node1",
            complete=_COMPLETE_NODE,
        ),
        Command(
            name="ready",
            usage="[NODE]",
            summary="End a node's maintenance",
            example="node ready node1",
            run=_ready,
            complete=_COMPLETE_NODE,
        ),
        Command(
            name="attribute",
            usage="NODE show|set|delete NAME [VALUE]",
            summary="Permanent attributes",
            example="node attribute node1 set rack a",
            run=_make_attribute_handler("attribute", "-t", "nodes"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="utilization",
            usage="NODE show|set|delete NAME [VALUE]",
            summary="A node's capacity (utilization attributes)",
            example="node utilization node1 set memory 16384",
            run=_make_attribute_handler("utilization", "-z", "-t", "nodes"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="status-attr",
            usage="NODE show|set|delete NAME [VALUE]",
            summary="Transient attributes, which last until the node restarts",
            example="node status-attr node1 show pingd",
            run=_make_attribute_handler("status-attr", "-t", "status"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="server",
            usage="[NODE ...]",
            summary="Print one node name per line",
            example="node server",
            run=_server,
            complete=completions.nodes,
        ),
        Command(
            name="fence",
            usage="NODE",
            summary="Have a node fenced, so that its resources fail over",
            example="node fence node3",
            run=_fence,
            complete=_COMPLETE_NODE,
        ),
        Command(
            name="clearstate",
            usage="NODE",
            summary="Confirm that a node is powered off",
            run=_clearstate,
            example="node clearstate node3",
            complete=_COMPLETE_NODE,
        ),
        Command(
            name="delete",
            usage="NODE",
            summary="Delete a node from the cluster",
            example="node delete node3",
            run=_delete,
            complete=_COMPLETE_NODE,
        ),
    ),
)
