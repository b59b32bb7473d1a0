"""The `resource` level of the crm shell: start, stop, move, clean up and trace resources, and change their attributes.

Unlike those of `configure`, these commands take effect immediately. Most of them call `crm_resource`.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from lxml import etree

from quorate.model.node_names import same
from quorate.model.patterns import lazy_pattern
from quorate.model.values import boolean, is_true

from ...commands import parameters, resources
from ...failure import CommandFailed, Exit
from .. import completions
from ..language.kinds import CLONES, RESOURCE_TAGS, Element, Object, assign, taken_ids
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean, find
from . import Command, Level

META = "meta_attributes"
_LIFETIME = lazy_pattern(r"P\S+", re.IGNORECASE)  # An ISO 8601 duration, such as PT1H.
TRACE_DIRECTORY = "/var/lib/heartbeat/trace_ra"
_TRACED = ("start", "stop")


def resource(session: Session, name: str) -> Object:
    """Return the resource `name` from the current configuration. Raises LanguageError, with a spelling suggestion, if
    there is none.
    """
    found = find(session.cib().configuration, name)
    if found is None or found.element.tag not in RESOURCE_TAGS:
        known = [each.id for each in session.staged.objects() if each.element.tag in RESOURCE_TAGS]
        raise LanguageError(f"there is no resource {name}{did_you_mean(name, known)}")
    return found


def set_meta(session: Session, names: list[str], attribute: str, value: str) -> int:
    """Check that all named resources exist, then set a meta attribute on each of them."""
    for name in names:
        resource(session, name)
    for name in names:
        parameters.set_parameter(session.backend, name, attribute, value, kind=META)
    session.note_change()
    ws = resources.look(session.backend, session.call.now())
    for name in names:
        parameters.require_heeded(ws, name, attribute, value)
        if attribute == "target-role" and (why := parameters.left_alone(ws, name, value)):
            session.warn_aside(why)
    return 0


def _for_all(attribute: str, value: str, usage: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets a meta attribute on every resource named in its arguments."""

    def run(session: Session, words: list[str]) -> int:
        if not words:
            raise session.usage(usage)
        return set_meta(session, words, attribute, value)

    return run


def _maintenance(session: Session, words: list[str]) -> int:
    if not words or len(words) > 2 or (len(words) == 2 and boolean(words[1]) is None):
        raise session.usage("maintenance RESOURCE [on|off]")
    on = len(words) == 1 or is_true(words[1])
    return set_meta(session, words[:1], "maintenance", "true" if on else "false")


def _attribute(option: str | None, what: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that shows, sets or deletes one attribute with `crm_resource`.

    `option` selects the kind of attribute. None means the resource's parameters.
    """

    def run(session: Session, words: list[str]) -> int:
        usage = f"{what} RESOURCE show|set|delete NAME [VALUE]"
        if len(words) < 3 or words[1] not in ("show", "set", "delete") or (words[1] == "set") != (len(words) == 4):
            raise session.usage(usage)
        name, action, attribute = words[:3]
        arguments = [option] if option else []
        arguments += ["--resource", name]
        if action == "set":
            arguments += ["--set-parameter", attribute, "--parameter-value", words[3]]
            session.wants_wait = True
        else:
            arguments += ["--get-parameter" if action == "show" else "--delete-parameter", attribute]
        code = session.run("crm_resource", *arguments)
        session.drop_staged()
        return code

    return run


def _role(role: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets the `target-role` of a promotable clone to `role`."""

    def run(session: Session, words: list[str]) -> int:
        if len(words) != 1:
            raise session.usage("promote|demote CLONE")
        found = resource(session, words[0])
        if not is_promotable(found.element):
            raise LanguageError(f"{words[0]} is not a promotable clone")
        session.wants_wait = True
        return session.run(
            "crm_resource",
            "--meta",
            "--resource",
            words[0],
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


def _place_words(session: Session, words: list[str]) -> tuple[str, str | None, str | None, bool]:
    """Parse the arguments of `move` and `ban` into (resource, node, lifetime, force)."""
    rest = [word for word in words if word not in ("force", "--force")]
    force = len(rest) < len(words) or session.options.force
    lifetime = None
    for number, word in enumerate(rest):
        if word.startswith("--lifetime"):
            lifetime = word.partition("=")[2] or (rest[number + 1] if number + 1 < len(rest) else "")
            del rest[number : number + (1 if "=" in word else 2)]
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


def _place_options(name: str, node: str | None, lifetime: str | None, force: bool) -> list[str]:
    options = ["--resource", name]
    options += ["--node", node] if node else []
    options += ["--lifetime", lifetime] if lifetime else []
    return options + (["--force"] if force else [])


def _is_node(session: Session, name: str) -> bool:
    return any(each.keyword == "node" and same(each.id, name) for each in session.staged.objects())


def _move(session: Session, words: list[str]) -> int:
    if not words:
        raise session.usage("move RESOURCE [NODE] [LIFETIME] [force]")
    name, node, lifetime, force = _place_words(session, words)
    if node is not None and not _is_node(session, node):
        known = completions.nodes(session, [])
        raise LanguageError(f"there is no node {node}{did_you_mean(node, known)}")
    if node is None and not force:
        raise LanguageError("move needs a node, or force to ban the present one")
    if session.run("crm_resource", "--quiet", "--move", *_place_options(name, node, lifetime, force)):
        return 1
    session.info(
        f"{name} goes to {node or 'another node'}; the move leaves a constraint"
        + (f" until its lifetime {lifetime} is over" if lifetime else f" until `crm resource clear {name}`")
    )
    session.note_change()
    return 0


def _ban(session: Session, words: list[str]) -> int:
    if not words:
        raise session.usage("ban RESOURCE [NODE] [LIFETIME] [force]")
    name, node, lifetime, force = _place_words(session, words)
    if session.run("crm_resource", "--ban", *_place_options(name, node, lifetime, force)):
        return 1
    session.info(
        f"{name} is banned from {node or 'the present node'}; `crm resource clear {name}` takes the constraint out"
    )
    session.note_change()
    return 0


def _clear(session: Session, words: list[str]) -> int:
    if len(words) != 1:
        raise session.usage("clear RESOURCE")
    resource(session, words[0])
    if session.command("crm_resource", "--quiet", "--clear", "--resource", words[0]) != 0:
        return 1
    session.info(f"constraints of moves and bans of {words[0]} are taken out")
    session.note_change()
    return 0


def _restart(session: Session, words: list[str]) -> int:
    if not words:
        raise session.usage("restart RESOURCE [RESOURCE ...]")
    for name in words:
        resource(session, name)
    if not session.live:
        raise CommandFailed(Exit.DISCONNECT, "a restart needs a running cluster; CIB_file or CIB_shadow is set")
    worst = 0
    for name in words:
        worst = session.run("crm_resource", "--restart", "--resource", name) or worst
    return worst


def _status(session: Session, words: list[str]) -> int:
    if not words:
        return session.run("crm_resource", "--list")
    worst = 0
    for name in words:
        worst = session.run("crm_resource", "--locate", "--resource", name) or worst
    return worst


def _locate(session: Session, words: list[str]) -> int:
    if not words:
        raise session.usage("locate RESOURCE [RESOURCE ...]")
    for name in words:
        session.command("crm_resource", "--resource", name, "--locate")
    return 0


def _constraints(session: Session, words: list[str]) -> int:
    if len(words) != 1:
        raise session.usage("constraints RESOURCE")
    session.command("crm_resource", "--stack", "--resource", words[0])
    return 0


def _operations(session: Session, words: list[str]) -> int:
    arguments = ["--list-all-operations"]
    for option, word in zip(("--resource", "--node"), words, strict=False):
        arguments += [option, word]
    return session.run("crm_resource", *arguments)


def _scores(session: Session, words: list[str]) -> int:
    if words:
        raise session.usage("scores")
    return session.run("crm_simulate", "-sUL")


def _why(session: Session, words: list[str]) -> int:
    arguments = ["--why", *(["--resource", words[0]] if words else [])]
    return session.run("crm_resource", *arguments)


def _history(option: str) -> Callable[[Session, list[str]], int]:
    """Return the handler of `cleanup` or `refresh`, which runs `crm_resource` with `option`."""

    def run(session: Session, words: list[str]) -> int:
        arguments = [option]
        rest = [word for word in words if word != "force"]
        arguments += ["--force"] if len(rest) < len(words) else []
        for name, word in zip(("--resource", "--node"), rest, strict=False):
            arguments += [name, word]
        session.wants_wait = True
        return session.run("crm_resource", *arguments)

    return run


def _failcount(session: Session, words: list[str]) -> int:
    if len(words) < 3 or words[1] not in ("show", "set", "delete"):
        raise session.usage("failcount RESOURCE show|set|delete NODE [VALUE] [OPERATION] [INTERVAL]")
    name, action, node, *rest = words
    if find(session.cib().configuration, name) is None:
        session.warn(f"there is no resource {name}")
        return 0
    if not session.live:
        raise CommandFailed(Exit.DISCONNECT, "fail counts are kept by a running cluster; CIB_file or CIB_shadow is set")
    arguments = ["--resource", name, "--node", node]
    if action == "set":
        if not rest:
            raise session.usage("failcount RESOURCE set NODE 0")
        if rest[0] != "0":
            raise LanguageError("a fail count can only be set to 0", near=rest[0])
        arguments.append("--delete")
        rest = rest[1:]
    else:
        arguments.append("--query" if action == "show" else "--delete")
    for option, word in zip(("--operation", "--interval"), rest, strict=False):
        arguments += [option, word]
    return session.run("crm_failcount", *arguments)


def _traced_primitive(session: Session, name: str) -> Object:
    found = find(session.staged.configuration, name)
    if found is None or found.element.tag != "primitive":
        raise LanguageError(f"there is no primitive {name}{did_you_mean(name, completions.primitives(session, []))}")
    return found


def _trace_operations(session: Session, found: Object, words: list[str]) -> list[Element]:
    """Return the operations to trace for `args`, which is [OPERATION [INTERVAL]], adding any that are not configured.

    Without arguments these are all configured operations plus start and stop. A monitor operation is never added.
    """
    operations = found.element.find("operations")
    existing = list(operations) if operations is not None else []
    if not words:
        names = [each for each in _TRACED if not any(op.get("name") == each for op in existing)]
        return existing + [_made(found, name) for name in names]
    name = words[0]
    chosen = [op for op in existing if op.get("name") == name]
    if len(words) > 1:
        chosen = [op for op in chosen if (op.get("interval") or "").rstrip("s") == words[1].rstrip("s")]
        if not chosen:
            raise LanguageError(f"{found.id} has no operation {name} with interval {words[1]}")
    if not chosen and name == "monitor":
        raise LanguageError(f"{found.id} has no monitor operation")
    return chosen or [_made(found, name)]


def _made(found: Object, name: str) -> Element:
    operations = found.element.find("operations")
    if operations is None:
        operations = etree.SubElement(found.element, "operations")
    return etree.SubElement(operations, "op", name=name, interval="0")


def _trace(session: Session, words: list[str]) -> int:
    if not words or len(words) > 4:
        raise session.usage("trace RESOURCE [OPERATION] [INTERVAL] [DIRECTORY]")
    directory = next((word for word in words[1:] if word.startswith("/")), None)
    rest = [word for word in words[1:] if word != directory]
    staged = session.staged
    with staged.step():
        found = _traced_primitive(session, words[0])
        for op in _trace_operations(session, found, rest):
            pairs = op.find("instance_attributes")
            if pairs is None:
                pairs = etree.SubElement(op, "instance_attributes")
            for name, value in (("trace_ra", "1"), *((("trace_dir", directory),) if directory else ())):
                known = pairs.find(f"nvpair[@name='{name}']")
                if known is None:
                    known = etree.SubElement(pairs, "nvpair", name=name)
                known.set("value", value)
        assign(found.element, taken_ids(staged.configuration))
        kind = found.element.get("type") or ""
    staged.commit(forced=True)
    session.info(
        f"the trace of {':'.join([words[0], *rest[:1]])} is written to {directory or TRACE_DIRECTORY + '/' + kind}"
    )
    if not rest or rest[0] != "monitor":
        session.info(f"what is traced is the next start and stop: crm resource restart {words[0]}")
    return 0


def _untrace(session: Session, words: list[str]) -> int:
    if not words or len(words) > 3:
        raise session.usage("untrace RESOURCE [OPERATION] [INTERVAL]")
    staged = session.staged
    with staged.step():
        found = _traced_primitive(session, words[0])
        operations = found.element.find("operations")
        for op in list(operations) if operations is not None else []:
            if len(words) == 1 or op.get("name") == words[1]:
                _drop_trace(op)
        if operations is not None and not len(operations):
            found.element.remove(operations)
    if staged.changed:
        staged.commit(forced=True)
    session.info(f"{words[0]} is no longer traced" + (f" in {words[1]}" if len(words) > 1 else ""))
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
    holder = op.getparent()
    if dropped and bare and holder is not None:
        holder.remove(op)


_NAMES = completions.resources
_ACTIONS = completions.sequence(completions.resources, completions.words("show", "set", "delete"), completions.words())
_AT = completions.sequence(completions.resources, completions.nodes, completions.words())

LEVEL = Level(
    name="resource",
    summary="Resources: start, stop, move, clean up, attributes",
    commands=(
        Command(
            name="start",
            usage="RESOURCE [RESOURCE ...]",
            summary="Start resources",
            example="resource start web",
            run=_for_all("target-role", "Started", "start RESOURCE [RESOURCE ...]"),
            complete=_NAMES,
        ),
        Command(
            name="stop",
            usage="RESOURCE [RESOURCE ...]",
            summary="Stop resources",
            example="resource stop web",
            run=_for_all("target-role", "Stopped", "stop RESOURCE [RESOURCE ...]"),
            complete=_NAMES,
        ),
        Command(
            name="restart",
            usage="RESOURCE [RESOURCE ...]",
            summary="Stop, wait, start",
            example="resource restart web",
            run=_restart,
            complete=_NAMES,
        ),
        Command(
            name="promote",
            usage="CLONE",
            summary="Promote an instance",
            example="resource promote db-clone",
            run=_role("Master"),
            complete=_NAMES,
        ),
        Command(
            name="demote",
            usage="CLONE",
            summary="Demote the promoted instance",
            example="resource demote db-clone",
            run=_role("Slave"),
            complete=_NAMES,
        ),
        Command(
            name="manage",
            usage="RESOURCE [RESOURCE ...]",
            summary="Let the cluster manage a resource again",
            example="resource manage web",
            run=_for_all("is-managed", "true", "manage RESOURCE"),
            complete=_NAMES,
        ),
        Command(
            name="unmanage",
            usage="RESOURCE [RESOURCE ...]",
            summary="Let a resource be, but watch it",
            example="resource unmanage web",
            run=_for_all("is-managed", "false", "unmanage RESOURCE"),
            complete=_NAMES,
        ),
        Command(
            name="maintenance",
            usage="RESOURCE [on|off]",
            summary="Leave a resource alone altogether",
            example="resource maintenance web on",
            run=_maintenance,
            complete=completions.sequence(completions.resources, completions.words("on", "off")),
        ),
        Command(
            name="move",
            usage="RESOURCE [NODE] [LIFETIME] [force]",
            summary="Move a resource to another node",
            example="resource move web node2 PT1H",
            run=_move,
            complete=_AT,
            older=("migrate",),
        ),
        Command(
            name="ban",
            usage="RESOURCE [NODE] [LIFETIME] [force]",
            summary="Keep a resource off a node",
            example="resource ban web node1",
            run=_ban,
            complete=_AT,
        ),
        Command(
            name="clear",
            usage="RESOURCE",
            summary="Take out what move and ban left",
            example="resource clear web",
            run=_clear,
            complete=_NAMES,
            older=("unmove", "unmigrate", "unban", "--un-move"),
        ),
        Command(
            name="status",
            usage="[RESOURCE ...]",
            summary="All resources, or where some run",
            example="resource status web",
            run=_status,
            complete=_NAMES,
            older=("list", "show"),
        ),
        Command(
            name="locate",
            usage="RESOURCE [RESOURCE ...]",
            summary="Where resources run",
            example="resource locate web",
            run=_locate,
            complete=_NAMES,
        ),
        Command(
            name="meta",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="Meta attributes of a resource",
            example="resource meta web set priority 10",
            run=_attribute("--meta", "meta"),
            complete=_ACTIONS,
        ),
        Command(
            name="param",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="Parameters of a resource",
            example="resource param vip set ip 10.0.0.6",
            run=_attribute(None, "param"),
            complete=_ACTIONS,
        ),
        Command(
            name="utilization",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="What a resource uses",
            example="resource utilization vm set memory 4096",
            run=_attribute("--utilization", "utilization"),
            complete=_ACTIONS,
        ),
        Command(
            name="cleanup",
            usage="[RESOURCE] [NODE] [force]",
            summary="Forget failures",
            example="resource cleanup web",
            run=_history("--cleanup"),
            complete=_AT,
        ),
        Command(
            name="refresh",
            usage="[RESOURCE] [NODE] [force]",
            summary="Forget all history and look again",
            example="resource refresh web",
            run=_history("--refresh"),
            complete=_AT,
            older=("reprobe",),
        ),
        Command(
            name="failcount",
            usage="RESOURCE show|set|delete NODE [VALUE]",
            summary="Fail counts",
            example="resource failcount web show node1",
            run=_failcount,
            complete=_ACTIONS,
        ),
        Command(
            name="operations",
            usage="[RESOURCE] [NODE]",
            summary="Recorded operations",
            example="resource operations web",
            run=_operations,
            complete=_AT,
        ),
        Command(
            name="constraints",
            usage="RESOURCE",
            summary="Constraints that bear on a resource",
            example="resource constraints web",
            run=_constraints,
            complete=_NAMES,
        ),
        Command(name="scores", summary="Scores of all resources on all nodes", example="resource scores", run=_scores),
        Command(
            name="why",
            usage="[RESOURCE]",
            summary="Why a resource runs, or does not",
            example="resource why web",
            run=_why,
            complete=_NAMES,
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
