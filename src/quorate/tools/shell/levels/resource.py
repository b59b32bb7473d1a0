"""The `resource` level of the crm shell: start, stop, move, clean up and trace resources, and change their attributes.

Unlike those of `configure`, these commands take effect immediately. Most of them call `crm_resource`.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from lxml import etree

from quorate.model.node_names import is_same_name
from quorate.model.patterns import lazy_pattern
from quorate.model.values import boolean, is_true

from ...commands import parameters, resources
from ...failure import CommandFailed, Exit
from .. import completions
from ..language.kinds import CLONES, RESOURCE_TAGS, Element, Object, assign_ids, taken_ids
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean, find
from . import Command, Level

META = "meta_attributes"
_LIFETIME = lazy_pattern(r"P\S+", re.IGNORECASE)  # An ISO 8601 duration, such as PT1H.
TRACE_DIRECTORY = "/var/lib/heartbeat/trace_ra"
_DEFAULT_TRACED_OPERATIONS = ("start", "stop")


def require_resource(session: Session, name: str) -> Object:
    """Return the resource `name` from the current configuration. Raises LanguageError, with a spelling suggestion, if
    there is none.
    """
    obj = find(session.cib().configuration, name)
    if obj is None or obj.element.tag not in RESOURCE_TAGS:
        resource_ids = [
            candidate.id for candidate in session.staged.objects() if candidate.element.tag in RESOURCE_TAGS
        ]
        raise LanguageError(f"there is no resource {name}{did_you_mean(name, resource_ids)}")
    return obj


def set_meta(session: Session, names: list[str], attribute: str, value: str) -> int:
    """Check that all named resources exist, then set a meta attribute on each of them."""
    for name in names:
        require_resource(session, name)
    for name in names:
        parameters.set_parameter(session.backend, name, attribute, value, kind=META)
    session.note_change()
    working_set = resources.load_working_set(session.backend, session.call.now())
    for name in names:
        parameters.require_effective(working_set, name, attribute, value)
        if attribute == "target-role" and (warning := parameters.format_no_effect_reason(working_set, name, value)):
            session.warn_stderr(warning)
    return 0


def _make_meta_setter(attribute: str, value: str, usage: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets a meta attribute on every resource named in its arguments."""

    def run(session: Session, args: list[str]) -> int:
        if not args:
            raise session.usage(usage)
        return set_meta(session, args, attribute, value)

    return run


def _maintenance(session: Session, args: list[str]) -> int:
    if not args or len(args) > 2 or (len(args) == 2 and boolean(args[1]) is None):
        raise session.usage("maintenance RESOURCE [on|off]")
    enable = len(args) == 1 or is_true(args[1])
    return set_meta(session, args[:1], "maintenance", "true" if enable else "false")


def _make_attribute_handler(option: str | None, command_name: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that shows, sets or deletes one attribute with `crm_resource`.

    `option` selects the kind of attribute. None means the resource's parameters.
    """

    def run(session: Session, args: list[str]) -> int:
        usage = f"{command_name} RESOURCE show|set|delete NAME [VALUE]"
        if len(args) < 3 or args[1] not in ("show", "set", "delete") or (args[1] == "set") != (len(args) == 4):
            raise session.usage(usage)
        name, action, attribute = args[:3]
        argv = [option] if option else []
        argv += ["--resource", name]
        if action == "set":
            argv += ["--set-parameter", attribute, "--parameter-value", args[3]]
            session.wants_wait = True
        else:
            argv += ["--get-parameter" if action == "show" else "--delete-parameter", attribute]
        code = session.run("crm_resource", *argv)
        session.drop_staged()
        return code

    return run


def _make_role_setter(role: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets the `target-role` of a promotable clone to `role`."""

    def run(session: Session, args: list[str]) -> int:
        if len(args) != 1:
            raise session.usage("promote|demote CLONE")
        clone = require_resource(session, args[0])
        if not is_promotable(clone.element):
            raise LanguageError(f"{args[0]} is not a promotable clone")
        session.wants_wait = True
        return session.run(
            "crm_resource",
            "--meta",
            "--resource",
            args[0],
            "--set-parameter",
            "target-role",
            "--parameter-value",
            role,
        )

    return run


def is_promotable(element: Element) -> bool:
    if element.tag == "master":
        return True
    pairs = element.iterfind("meta_attributes/nvpair[@name='promotable']")
    return element.tag in CLONES and any(is_true(p.get("value")) for p in pairs)


def _parse_move_args(session: Session, args: list[str]) -> tuple[str, str | None, str | None, bool]:
    """Parse the arguments of `move` and `ban` into (resource, node, lifetime, force)."""
    rest = [word for word in args if word not in ("force", "--force")]
    force = len(rest) < len(args) or session.options.force
    lifetime = None
    for index, word in enumerate(rest):
        if word.startswith("--lifetime"):
            lifetime = word.partition("=")[2] or (rest[index + 1] if index + 1 < len(rest) else "")
            del rest[index : index + (1 if "=" in word else 2)]
            break
    name = rest[0]
    node = rest[1] if len(rest) > 1 else None
    if (
        node is not None
        and lifetime is None
        and len(rest) == 2
        and _LIFETIME.fullmatch(node)
        and not _is_node(session, node)
    ):
        node, lifetime = None, node
    if len(rest) > 2:
        lifetime = rest[2]
    if len(rest) > 3 or (lifetime is not None and not _LIFETIME.fullmatch(lifetime)):
        raise LanguageError(
            "expected RESOURCE [NODE] [LIFETIME] [force]", near=rest[-1], remedy="a lifetime is like PT1H or PT30M"
        )
    return name, node, lifetime, force


def _move_options(name: str, node: str | None, lifetime: str | None, force: bool) -> list[str]:
    options = ["--resource", name]
    options += ["--node", node] if node else []
    options += ["--lifetime", lifetime] if lifetime else []
    return options + (["--force"] if force else [])


def _is_node(session: Session, name: str) -> bool:
    return any(obj.keyword == "node" and is_same_name(obj.id, name) for obj in session.staged.objects())


def _move(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage("move RESOURCE [NODE] [LIFETIME] [force]")
    name, node, lifetime, force = _parse_move_args(session, args)
    if node is not None and not _is_node(session, node):
        node_names = completions.nodes(session, [])
        raise LanguageError(f"there is no node {node}{did_you_mean(node, node_names)}")
    if node is None and not force:
        raise LanguageError("move needs a node, or force to ban the current one")
    if session.run("crm_resource", "--quiet", "--move", *_move_options(name, node, lifetime, force)):
        return 1
    session.info(
        f"{name} goes to {node or 'another node'}; the move leaves a constraint"
        + (f" until its lifetime {lifetime} is over" if lifetime else f" until `crm resource clear {name}`")
    )
    session.note_change()
    return 0


def _ban(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage("ban RESOURCE [NODE] [LIFETIME] [force]")
    name, node, lifetime, force = _parse_move_args(session, args)
    if session.run("crm_resource", "--ban", *_move_options(name, node, lifetime, force)):
        return 1
    session.info(
        f"{name} is banned from {node or 'the present node'}; `crm resource clear {name}` removes the constraint"
    )
    session.note_change()
    return 0


def _clear(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage("clear RESOURCE")
    require_resource(session, args[0])
    if session.command("crm_resource", "--quiet", "--clear", "--resource", args[0]) != 0:
        return 1
    session.info(f"constraints of moves and bans of {args[0]} are removed")
    session.note_change()
    return 0


def _restart(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage("restart RESOURCE [RESOURCE ...]")
    for name in args:
        require_resource(session, name)
    if not session.live:
        raise CommandFailed(Exit.DISCONNECT, "a restart needs a running cluster; CIB_file or CIB_shadow is set")
    exit_code = 0
    for name in args:
        exit_code = session.run("crm_resource", "--restart", "--resource", name) or exit_code
    return exit_code


def _status(session: Session, args: list[str]) -> int:
    if not args:
        return session.run("crm_resource", "--list")
    exit_code = 0
    for name in args:
        exit_code = session.run("crm_resource", "--locate", "--resource", name) or exit_code
    return exit_code


def _locate(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage("locate RESOURCE [RESOURCE ...]")
    for name in args:
        session.command("crm_resource", "--resource", name, "--locate")
    return 0


def _constraints(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage("constraints RESOURCE")
    session.command("crm_resource", "--stack", "--resource", args[0])
    return 0


def _operations(session: Session, args: list[str]) -> int:
    argv = ["--list-all-operations"]
    for option, word in zip(("--resource", "--node"), args, strict=False):
        argv += [option, word]
    return session.run("crm_resource", *argv)


def _scores(session: Session, args: list[str]) -> int:
    if args:
        raise session.usage("scores")
    return session.run("crm_simulate", "-sUL")


def _why(session: Session, args: list[str]) -> int:
    argv = ["--why", *(["--resource", args[0]] if args else [])]
    return session.run("crm_resource", *argv)


def _make_cleanup_handler(option: str) -> Callable[[Session, list[str]], int]:
    """Return the handler of `cleanup` or `refresh`, which runs `crm_resource` with `option`."""

    def run(session: Session, args: list[str]) -> int:
        argv = [option]
        rest = [word for word in args if word != "force"]
        argv += ["--force"] if len(rest) < len(args) else []
        for name, word in zip(("--resource", "--node"), rest, strict=False):
            argv += [name, word]
        session.wants_wait = True
        return session.run("crm_resource", *argv)

    return run


def _failcount(session: Session, args: list[str]) -> int:
    if len(args) < 3 or args[1] not in ("show", "set", "delete"):
        raise session.usage("failcount RESOURCE show|set|delete NODE [VALUE] [OPERATION] [INTERVAL]")
    name, action, node, *rest = args
    if find(session.cib().configuration, name) is None:
        session.warn(f"there is no resource {name}")
        return 0
    if not session.live:
        raise CommandFailed(Exit.DISCONNECT, "fail counts are kept by a running cluster; CIB_file or CIB_shadow is set")
    argv = ["--resource", name, "--node", node]
    if action == "set":
        if not rest:
            raise session.usage("failcount RESOURCE set NODE 0")
        if rest[0] != "0":
            raise LanguageError("a fail count can only be set to 0", near=rest[0])
        argv.append("--delete")
        rest = rest[1:]
    else:
        argv.append("--query" if action == "show" else "--delete")
    for option, word in zip(("--operation", "--interval"), rest, strict=False):
        argv += [option, word]
    return session.run("crm_failcount", *argv)


def _require_primitive(session: Session, name: str) -> Object:
    obj = find(session.staged.configuration, name)
    if obj is None or obj.element.tag != "primitive":
        raise LanguageError(f"there is no primitive {name}{did_you_mean(name, completions.primitives(session, []))}")
    return obj


def _trace_operations(session: Session, primitive: Object, args: list[str]) -> list[Element]:
    """Return the operations to trace for `args`, which is [OPERATION [INTERVAL]], adding any that are not configured.

    Without arguments these are all configured operations plus start and stop. A monitor operation is never added.
    """
    operations = primitive.element.find("operations")
    existing = list(operations) if operations is not None else []
    if not args:
        names = [
            op_name for op_name in _DEFAULT_TRACED_OPERATIONS if not any(op.get("name") == op_name for op in existing)
        ]
        return existing + [_add_operation(primitive, name) for name in names]
    name = args[0]
    matches = [op for op in existing if op.get("name") == name]
    if len(args) > 1:
        matches = [op for op in matches if (op.get("interval") or "").rstrip("s") == args[1].rstrip("s")]
        if not matches:
            raise LanguageError(f"{primitive.id} has no operation {name} with interval {args[1]}")
    if not matches and name == "monitor":
        raise LanguageError(f"{primitive.id} has no monitor operation")
    return matches or [_add_operation(primitive, name)]


def _add_operation(primitive: Object, name: str) -> Element:
    operations = primitive.element.find("operations")
    if operations is None:
        operations = etree.SubElement(primitive.element, "operations")
    return etree.SubElement(operations, "op", name=name, interval="0")


def _trace(session: Session, args: list[str]) -> int:
    if not args or len(args) > 4:
        raise session.usage("trace RESOURCE [OPERATION] [INTERVAL] [DIRECTORY]")
    directory = next((word for word in args[1:] if word.startswith("/")), None)
    rest = [word for word in args[1:] if word != directory]
    staged = session.staged
    with staged.step():
        primitive = _require_primitive(session, args[0])
        for op in _trace_operations(session, primitive, rest):
            pairs = op.find("instance_attributes")
            if pairs is None:
                pairs = etree.SubElement(op, "instance_attributes")
            for name, value in (("trace_ra", "1"), *((("trace_dir", directory),) if directory else ())):
                pair = pairs.find(f"nvpair[@name='{name}']")
                if pair is None:
                    pair = etree.SubElement(pairs, "nvpair", name=name)
                pair.set("value", value)
        assign_ids(primitive.element, taken_ids(staged.configuration))
        kind = primitive.element.get("type") or ""
    staged.commit(forced=True)
    session.info(
        f"the trace of {':'.join([args[0], *rest[:1]])} is written to {directory or TRACE_DIRECTORY + '/' + kind}"
    )
    if not rest or rest[0] != "monitor":
        session.info(f"what is traced is the next start and stop: crm resource restart {args[0]}")
    return 0


def _untrace(session: Session, args: list[str]) -> int:
    if not args or len(args) > 3:
        raise session.usage("untrace RESOURCE [OPERATION] [INTERVAL]")
    staged = session.staged
    with staged.step():
        primitive = _require_primitive(session, args[0])
        operations = primitive.element.find("operations")
        for op in list(operations) if operations is not None else []:
            if len(args) == 1 or op.get("name") == args[1]:
                _drop_trace(op)
        if operations is not None and not len(operations):
            primitive.element.remove(operations)
    if staged.has_changes:
        staged.commit(forced=True)
    session.info(f"{args[0]} is no longer traced" + (f" in {args[1]}" if len(args) > 1 else ""))
    return 0


def _drop_trace(op: Element) -> None:
    """Remove the trace attributes from `op`, and remove `op` itself if it existed only for the trace."""
    dropped = False
    for pairs in op.findall("instance_attributes"):
        for pair in pairs.findall("nvpair"):
            if pair.get("name") in ("trace_ra", "trace_dir"):
                pairs.remove(pair)
                dropped = True
        if not len(pairs):
            op.remove(pairs)
    bare = not len(op) and set(op.attrib) <= {"id", "name", "interval"} and op.get("interval") == "0"
    parent = op.getparent()
    if dropped and bare and parent is not None:
        parent.remove(op)


_COMPLETE_RESOURCES = completions.resources
_COMPLETE_ATTRIBUTE_COMMAND = completions.sequence(
    completions.resources, completions.fixed_choices("show", "set", "delete"), completions.fixed_choices()
)
_COMPLETE_RESOURCE_AND_NODE = completions.sequence(
    completions.resources, completions.nodes, completions.fixed_choices()
)

LEVEL = Level(
    name="resource",
    summary="Resources: start, stop, move, clean up, attributes",
    commands=(
        Command(
            name="start",
            usage="RESOURCE [RESOURCE ...]",
            summary="Start resources",
            example="resource start web",
            run=_make_meta_setter("target-role", "Started", "start RESOURCE [RESOURCE ...]"),
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="stop",
            usage="RESOURCE [RESOURCE ...]",
            summary="Stop resources",
            example="resource stop web",
            run=_make_meta_setter("target-role", "Stopped", "stop RESOURCE [RESOURCE ...]"),
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="restart",
            usage="RESOURCE [RESOURCE ...]",
            summary="Stop, wait, start",
            example="resource restart web",
            run=_restart,
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="promote",
            usage="CLONE",
            summary="Promote an instance",
            example="resource promote db-clone",
            run=_make_role_setter("Master"),
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="demote",
            usage="CLONE",
            summary="Demote the promoted instance",
            example="resource demote db-clone",
            run=_make_role_setter("Slave"),
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="manage",
            usage="RESOURCE [RESOURCE ...]",
            summary="Let the cluster manage a resource again",
            example="resource manage web",
            run=_make_meta_setter("is-managed", "true", "manage RESOURCE"),
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="unmanage",
            usage="RESOURCE [RESOURCE ...]",
            summary="Stop managing a resource, but keep monitoring it",
            example="resource unmanage web",
            run=_make_meta_setter("is-managed", "false", "unmanage RESOURCE"),
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="maintenance",
            usage="RESOURCE [on|off]",
            summary="Leave a resource alone altogether",
            example="resource maintenance web on",
            run=_maintenance,
            complete=completions.sequence(completions.resources, completions.fixed_choices("on", "off")),
        ),
        Command(
            name="move",
            usage="RESOURCE [NODE] [LIFETIME] [force]",
            summary="Move a resource to another node",
            example="resource move web node2 PT1H",
            run=_move,
            complete=_COMPLETE_RESOURCE_AND_NODE,
            older=("migrate",),
        ),
        Command(
            name="ban",
            usage="RESOURCE [NODE] [LIFETIME] [force]",
            summary="Keep a resource off a node",
            example="resource ban web node1",
            run=_ban,
            complete=_COMPLETE_RESOURCE_AND_NODE,
        ),
        Command(
            name="clear",
            usage="RESOURCE",
            summary="Remove the constraints that move and ban created",
            example="resource clear web",
            run=_clear,
            complete=_COMPLETE_RESOURCES,
            older=("unmove", "unmigrate", "unban", "--un-move"),
        ),
        Command(
            name="status",
            usage="[RESOURCE ...]",
            summary="All resources, or where some run",
            example="resource status web",
            run=_status,
            complete=_COMPLETE_RESOURCES,
            older=("list", "show"),
        ),
        Command(
            name="locate",
            usage="RESOURCE [RESOURCE ...]",
            summary="Where resources run",
            example="resource locate web",
            run=_locate,
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="meta",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="Meta attributes of a resource",
            example="resource meta web set priority 10",
            run=_make_attribute_handler("--meta", "meta"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="param",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="Parameters of a resource",
            example="resource param vip set ip 10.0.0.6",
            run=_make_attribute_handler(None, "param"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="utilization",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="What a resource uses",
            example="resource utilization vm set memory 4096",
            run=_make_attribute_handler("--utilization", "utilization"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="cleanup",
            usage="[RESOURCE] [NODE] [force]",
            summary="Clear failures",
            example="resource cleanup web",
            run=_make_cleanup_handler("--cleanup"),
            complete=_COMPLETE_RESOURCE_AND_NODE,
        ),
        Command(
            name="refresh",
            usage="[RESOURCE] [NODE] [force]",
            summary="Clear all history and probe again",
            example="resource refresh web",
            run=_make_cleanup_handler("--refresh"),
            complete=_COMPLETE_RESOURCE_AND_NODE,
            older=("reprobe",),
        ),
        Command(
            name="failcount",
            usage="RESOURCE show|set|delete NODE [VALUE]",
            summary="Fail counts",
            example="resource failcount web show node1",
            run=_failcount,
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="operations",
            usage="[RESOURCE] [NODE]",
            summary="Recorded operations",
            example="resource operations web",
            run=_operations,
            complete=_COMPLETE_RESOURCE_AND_NODE,
        ),
        Command(
            name="constraints",
            usage="RESOURCE",
            summary="Constraints that affect a resource",
            example="resource constraints web",
            run=_constraints,
            complete=_COMPLETE_RESOURCES,
        ),
        Command(name="scores", summary="Scores of all resources on all nodes", example="resource scores", run=_scores),
        Command(
            name="why",
            usage="[RESOURCE]",
            summary="Why a resource runs, or does not",
            example="resource why web",
            run=_why,
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="trace",
            usage="RESOURCE [OPERATION] [INTERVAL] [DIRECTORY]",
            summary="Trace the agent's shell commands",
            example="resource trace web start",
            run=_trace,
            complete=completions.primitives,
        ),
        Command(
            name="untrace",
            usage="RESOURCE [OPERATION] [INTERVAL]",
            summary="Stop tracing",
            run=_untrace,
            example="resource untrace web",
            complete=completions.primitives,
        ),
    ),
)
