"""The `node` level of the crm shell: standby, maintenance, fencing, deletion and attributes of nodes."""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.model.cib.remotes import names_in
from quorate.model.node_names import same

from ...commands.nodes import is_standby_wanted
from ...failure import CommandFailed, Exit
from .. import completions
from ..language.kinds import Element, objects
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

_LIFETIMES = ("reboot", "forever")


def _elements(session: Session) -> list[Element]:
    return [each.element for each in objects(session.cib().configuration) if each.keyword == "node"]


def _name(element: Element) -> str:
    return element.get("uname") or element.get("id") or ""


def _element(session: Session, name: str) -> Element:
    """Return the `<node>` element with this name or id. Raises LanguageError if the cluster has no such node."""
    found = _elements(session)
    for element in found:
        if same(_name(element), name) or element.get("id") == name:
            return element
    remote = names_in(session.cib().configuration)
    if name in remote:  # A remote node has no element until its first attribute is set.
        return etree.Element("node", id=name, uname=name, type="remote")
    raise LanguageError(f"{name} is no node of the cluster{did_you_mean(name, [*map(_name, found), *remote])}")


def _nodes_and_lifetime(session: Session, words: list[str]) -> tuple[list[str], str]:
    """Parse `[NODE ...|--all] [reboot|forever]`. The defaults are the local node and `forever`."""
    rest = [word for word in words if word != "--all"]
    lifetime = "forever"
    if rest and rest[-1] in _LIFETIMES:
        lifetime = rest.pop()
    if "--all" in words:
        return [_name(each) for each in _elements(session)], lifetime
    return ([_name(_element(session, name)) for name in rest] or [_own(session)]), lifetime


def _own(session: Session) -> str:
    name = session.backend.local_node()
    return _name(_element(session, name))


def _standby(session: Session, words: list[str]) -> int:
    forced = session.options.force or "--force" in words
    names, lifetime = _nodes_and_lifetime(session, [word for word in words if word != "--force"])
    ask = session.confirm if session.ask is not None and not forced else None
    if not is_standby_wanted(session.backend, names, int(session.call.wall()), session.call.error, ask):
        return session.error("nothing was changed")
    section = "nodes" if lifetime == "forever" else "status"
    return _set_on_all(session, names, section, "standby", "on")


def _set_on_all(session: Session, names: list[str], section: str, attribute: str, value: str) -> int:
    worst = 0
    for name in names:
        worst = session.run("crm_attribute", "-t", section, "-N", name, "-n", attribute, "-v", value) or worst
    session.note_change()
    return worst


def _online(session: Session, words: list[str]) -> int:
    """Take nodes out of standby.

    The transient and the permanent `standby` attribute are each changed only if set, because ACLs may allow writing
    only one of them. A node that was never in standby is left unchanged.
    """
    names, _ = _nodes_and_lifetime(session, words)
    for name in names:
        element = _element(session, name)
        if session.live and session.backend.attributes("standby", node=name):
            session.backend.set_attribute("standby", None, node=name)
        if element.find("instance_attributes/nvpair[@name='standby']") is not None and _set_on_all(
            session, [name], "nodes", "standby", "off"
        ):
            return 1
    return 0


def _maintenance(session: Session, words: list[str]) -> int:
    if len(words) > 1:
        raise session.usage("maintenance [NODE]")
    element = _element(session, words[0]) if words else _element(session, session.backend.local_node())
    pairs = element.find("instance_attributes")
    if pairs is None:
        return _set_on_all(session, [_name(element)], "nodes", "maintenance", "true")
    known = pairs.find("nvpair[@name='maintenance']")
    node = etree.Element("node", id=element.get("id") or "")
    holder = etree.SubElement(node, "instance_attributes", id=pairs.get("id") or "")
    own = known.get("id") if known is not None else f"{pairs.get('id')}-maintenance"
    etree.SubElement(holder, "nvpair", id=own or "", name="maintenance", value="true")
    session.backend.change("modify", section="nodes", xml=etree.tostring(node))
    session.note_change()
    return 0


def _ready(session: Session, words: list[str]) -> int:
    if len(words) > 1:
        raise session.usage("ready [NODE]")
    name = _name(_element(session, words[0])) if words else _own(session)
    return _set_on_all(session, [name], "nodes", "maintenance", "off")


def _attributes(what: str, *options: str) -> Callable[[Session, list[str]], int]:
    """Return the handler of `NODE show|set|delete NAME [VALUE]`. `options` select the kind of attribute in
    `crm_attribute`.
    """

    def run(session: Session, words: list[str]) -> int:
        if len(words) < 3 or words[1] not in ("show", "set", "delete") or (words[1] == "set") != (len(words) == 4):
            raise session.usage(f"{what} NODE show|set|delete NAME [VALUE]")
        name, action, attribute = words[:3]
        arguments = [*options, "-N", name, "-n", attribute]
        arguments += ["-v", words[3]] if action == "set" else ["-G" if action == "show" else "-D"]
        code = session.run("crm_attribute", *arguments)
        session.drop_staged()
        return code

    return run


def _show(session: Session, words: list[str]) -> int:
    if len(words) > 1:
        raise session.usage("show [NODE]")
    for element in _elements(session):
        if words and words[0] != _name(element):
            continue
        kind = element.get("type")
        session.tell(f"{_name(element)}({element.get('id')}): {'member' if kind in (None, 'normal') else kind}")
        pairs = [f"{p.get('name')}={p.get('value')}" for p in element.iterfind("instance_attributes/nvpair")]
        if pairs:
            session.tell(f"\t{' '.join(pairs)}")
    return 0


def _server(session: Session, words: list[str]) -> int:
    for element in _elements(session):
        if not words or _name(element) in words:
            session.tell(_name(element))
    return 0


def _fence(session: Session, words: list[str]) -> int:
    if len(words) != 1:
        raise session.usage("fence NODE")
    name = _name(_element(session, words[0]))
    if not session.confirm(f"{name} will be fenced, and what runs there is lost; go on"):
        return session.error(f"nothing was done; to do it without a question: crm -F node fence {name}")
    if not session.live:
        return _set_on_all(session, [name], "status", "terminate", "true")
    return session.run("stonith_admin", "--fence", name)


def _clearstate(session: Session, words: list[str]) -> int:
    if len(words) != 1:
        raise session.usage("clearstate NODE")
    name = _name(_element(session, words[0]))
    if not session.confirm(f"this says that {name} is certainly off; if it is not, data will be lost; go on"):
        return session.error(f"nothing was done; to do it without a question: crm -F node clearstate {name}")
    if not session.live:
        raise CommandFailed(Exit.DISCONNECT, "this needs a running cluster; CIB_file or CIB_shadow is set")
    return session.run("stonith_admin", "--confirm", name)


def _delete(session: Session, words: list[str]) -> int:
    if len(words) != 1:
        raise session.usage("delete NODE")
    element = _element(session, words[0])
    name = _name(element)
    if session.live:
        arguments = ["--remove", name, *(["--force"] if session.options.force else [])]
        return session.run("crm_node", *arguments)
    if not session.options.force:
        told = (
            f"whether {name} is gone only a running cluster knows; to delete it all the same: crm -F node delete {name}"
        )
        raise CommandFailed(Exit.DISCONNECT, told)
    session.backend.change(
        "delete", section="nodes", xml=etree.tostring(etree.Element("node", id=element.get("id") or ""))
    )
    session.info(f"{name} is deleted from the configuration")
    session.drop_staged()
    return 0


_NODE = completions.first(completions.nodes)
_ACTIONS = completions.sequence(completions.nodes, completions.words("show", "set", "delete"), completions.words())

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
            complete=_NODE,
            older=("list",),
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
            summary="Leave a node's resources alone",
            run=_maintenance,
            example="node maintenance node1",
            complete=_NODE,
        ),
        Command(
            name="ready",
            usage="[NODE]",
            summary="End a node's maintenance",
            example="node ready node1",
            run=_ready,
            complete=_NODE,
        ),
        Command(
            name="attribute",
            usage="NODE show|set|delete NAME [VALUE]",
            summary="Permanent attributes",
            example="node attribute node1 set rack a",
            run=_attributes("attribute", "-t", "nodes"),
            complete=_ACTIONS,
        ),
        Command(
            name="utilization",
            usage="NODE show|set|delete NAME [VALUE]",
            summary="What a node has to offer",
            example="node utilization node1 set memory 16384",
            run=_attributes("utilization", "-z", "-t", "nodes"),
            complete=_ACTIONS,
        ),
        Command(
            name="status-attr",
            usage="NODE show|set|delete NAME [VALUE]",
            summary="Attributes until the next start",
            example="node status-attr node1 show pingd",
            run=_attributes("status-attr", "-t", "status"),
            complete=_ACTIONS,
        ),
        Command(
            name="server",
            usage="[NODE ...]",
            summary="Names of the nodes",
            example="node server",
            run=_server,
            complete=completions.nodes,
        ),
        Command(
            name="fence", usage="NODE", summary="Fence a node", example="node fence node3", run=_fence, complete=_NODE
        ),
        Command(
            name="clearstate",
            usage="NODE",
            summary="Say that a node is certainly off",
            run=_clearstate,
            example="node clearstate node3",
            complete=_NODE,
        ),
        Command(
            name="delete",
            usage="NODE",
            summary="Delete a node from the cluster",
            example="node delete node3",
            run=_delete,
            complete=_NODE,
        ),
    ),
)
