"""The `resource` level of the crm shell: start, stop, move, clean up and trace resources, and change their attributes.

Unlike those of `configure`, these commands take effect immediately. Most of them call `crm_resource`.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from lxml import etree

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import apply
from quorate.model.cib.health import health_declarations
from quorate.model.cib.nvpairs import resource_location, set_pair
from quorate.model.cib.overlap import OVERLAP_META, overlap_declarations
from quorate.model.cib.remotes import remote_and_guest_names
from quorate.model.cib.resolved import resolve_resource
from quorate.model.fencing.configuration import is_fence_device
from quorate.model.health_check import HEALTH_CHECK_META, TIMEOUT_META
from quorate.model.node_names import is_same_name
from quorate.model.options import RESOURCE_OPTIONS_BY_NAME
from quorate.model.secrets import MASKED
from quorate.model.sentences import say
from quorate.model.service_reloads import ReloadOutcome
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import boolean, is_true
from quorate.model.words import in_words

from ...commands import parameters, resources
from ...commands.reloading import reload_resource
from ...commands.shared_addresses import SHARED_AGENT, agent_of, cloned_addresses, format_problem
from ...failure import CommandFailed, Exit
from .. import completions
from ..address_parameters import change_problems, parameter_problems
from ..language.kinds import RESOURCE_TAGS, ConfigObject
from ..language.lexer import LanguageError
from ..obscured import refuse_masks
from ..session import Session
from ..structure import did_you_mean, find_object
from . import Command, Level
from .node import format_absence, require_node
from .resource_tracing import trace, untrace

META_ATTRIBUTES = "meta_attributes"
_CHECKED_META_ATTRIBUTES = (OVERLAP_META, HEALTH_CHECK_META, TIMEOUT_META, "promotable", "remote-node", "clone-max")
_LIFETIME = lazy_pattern(r"P\S+", re.IGNORECASE)  # An ISO 8601 duration, such as PT1H.


def require_resource(session: Session, name: str) -> ConfigObject:
    """Return the resource `name` from the current configuration. Raises LanguageError, with a spelling suggestion, if
    there is none.
    """
    obj = find_object(session.cib().configuration, name)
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
        parameters.set_parameter(session.backend, name, attribute, value, kind=META_ATTRIBUTES)
    session.record_direct_change()
    cluster = resources.load_cluster(session.backend, session.call.now())
    for name in names:
        # fail if the value that was just set does not take effect
        parameters.require_meta_in_effect(cluster, name, attribute, value)
        if attribute == "target-role" and (warning := parameters.format_no_effect_reason(cluster, name, value)):
            session.warn_stderr(warning)
    return 0


def _make_meta_setter(attribute: str, value: str, usage: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets a meta attribute on every resource named in its arguments."""

    def run(session: Session, args: list[str]) -> int:
        if not args:
            raise session.usage_error(usage)
        return set_meta(session, args, attribute, value)

    return run


def _maintenance(session: Session, args: list[str]) -> int:
    if not args or len(args) > 2 or (len(args) == 2 and boolean(args[1]) is None):
        raise session.usage_error("maintenance RESOURCE [on|off]")
    enable = len(args) == 1 or is_true(args[1])
    return set_meta(session, args[:1], "maintenance", "true" if enable else "false")


def _make_attribute_handler(option: str | None, command_name: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that shows, sets or deletes one attribute with `crm_resource`.

    `option` selects the kind of attribute. None means the resource's parameters.
    """

    def run(session: Session, args: list[str]) -> int:
        usage = f"{command_name} RESOURCE show|set|delete NAME [VALUE]"
        if len(args) < 3 or args[1] not in ("show", "set", "delete") or (args[1] == "set") != (len(args) == 4):
            raise session.usage_error(usage)
        name, action, attribute = args[:3]
        argv = [option] if option else ["--force"] if session.options.force else []
        argv += ["--resource", name]
        if action == "set":
            if option != "--utilization" and MASKED in args[3]:
                _refuse_mask(session, args, META_ATTRIBUTES if option else "instance_attributes")
            find_refusals = {"--meta": _meta_refusals, None: _parameter_refusals}.get(option)
            if find_refusals and not session.options.force and (refusals := find_refusals(session, args)):
                for text in refusals:
                    session.error(text)
                return session.error("nothing was changed")
            argv += ["--set-parameter", attribute, "--parameter-value", args[3]]
        else:
            argv += ["--get-parameter" if action == "show" else "--delete-parameter", attribute]
        session.has_pending_change |= action != "show"
        known_dangers = _dangers(session, args) if option else []  # crm_resource itself warns about parameters.
        code = session.run("crm_resource", *argv)
        session.drop_staged()
        for text in _dangers(session, args) if option else ():
            if text not in known_dangers:
                session.warn_stderr(text)
        return code

    return run


def _dangers(session: Session, args: list[str]) -> list[str]:
    """Return the warnings about dangerous settings, if `RESOURCE ACTION NAME` changes a fence device or a `requires`."""
    name, action, attribute = args[:3]
    if action == "show":
        return []
    cib = session.cib()
    element = cib.find_configured(name)
    if element is None or not (attribute == "requires" or is_fence_device(cib, element)):
        return []
    from quorate.diagnosis.doctor import format_dangerous_settings

    return format_dangerous_settings(cib, session.call.now())


def _refuse_mask(session: Session, args: list[str], set_tag: str) -> None:
    """Raise CommandFailed if `RESOURCE set NAME VALUE` would store a mask in place of a secret."""
    name, _, attribute, value = args
    cib = session.cib()
    element = cib.find_configured(name)
    if element is not None and element.tag in (*RESOURCE_TAGS, "template"):  # crm_resource reports anything else
        trial = cib.copy()
        apply(trial, set_pair(trial, resource_location(trial, name, set_tag), attribute, value))
        refuse_masks(trial.configuration, cib)


def _parameter_refusals(session: Session, args: list[str]) -> list[str]:
    """Return why `param RESOURCE set NAME VALUE` is refused: a virtual IP would reject or ignore it."""
    name, _, parameter, value = args
    cib = session.cib()
    element = cib.find_configured(name)
    if element is None or agent_of(element) not in (ADDRESS_AGENT, SHARED_AGENT):
        return []
    trial = cib.copy()
    apply(trial, set_pair(trial, resource_location(trial, name, "instance_attributes"), parameter, value))
    changed = trial.find_configured(name)
    assert changed is not None
    known_problems = list(map(in_words, parameter_problems(element)))  # Two mistakes can then be corrected one by one.
    return [] if known_problems else list(change_problems(changed, parameter))


def _meta_refusals(session: Session, args: list[str]) -> list[str]:
    """Return why `meta RESOURCE set NAME VALUE` is refused: it declares data harmless, or clones a served address."""
    name, _, attribute, value = args
    if attribute not in _CHECKED_META_ATTRIBUTES:
        return []
    cib = session.cib()
    element = cib.find_configured(name)
    if element is None or element.tag not in (*RESOURCE_TAGS, "template"):
        return []  # crm_resource reports this
    trial = cib.copy()
    apply(trial, set_pair(trial, resource_location(trial, name, META_ATTRIBUTES), attribute, value))
    known_refusals = overlap_declarations(cib.root).refusals
    known_problems = health_declarations(cib.root).problems
    known_ids = {address.primitive_id for address in cloned_addresses(cib.configuration)}
    return [
        *(
            in_words(refusal.message)
            for refusal in overlap_declarations(trial.root).refusals
            if refusal not in known_refusals
        ),
        *(
            in_words(problem[1])
            for problem in health_declarations(trial.root).problems
            if problem not in known_problems
        ),
        *(
            f"{format_problem(address)}; change the clone with `crm configure edit {address.clone_id}`"
            for address in cloned_addresses(trial.configuration)
            if address.primitive_id not in known_ids
        ),
    ]


def _make_role_setter(role: str) -> Callable[[Session, list[str]], int]:
    """Return a command handler that sets the `target-role` of a promotable clone to `role`."""

    def run(session: Session, args: list[str]) -> int:
        if len(args) != 1:
            raise session.usage_error("promote|demote CLONE")
        clone = require_resource(session, args[0])
        if not resolve_resource(clone.element, session.call.now()).is_promotable:
            raise LanguageError(f"{args[0]} is not a promotable clone")
        session.has_pending_change = True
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


def _parse_move_args(session: Session, args: list[str]) -> tuple[str, str | None, str | None, bool]:
    """Parse the arguments of `move` and `ban` into (resource, node, lifetime, force)."""
    positionals = [arg for arg in args if arg not in ("force", "--force")]
    force = len(positionals) < len(args) or session.options.force
    lifetime = None
    for index, arg in enumerate(positionals):
        if arg.startswith("--lifetime"):
            lifetime = arg.partition("=")[2] or (positionals[index + 1] if index + 1 < len(positionals) else "")
            del positionals[index : index + (1 if "=" in arg else 2)]
            break
    name = positionals[0]
    node = positionals[1] if len(positionals) > 1 else None
    if (
        node is not None
        and lifetime is None
        and len(positionals) == 2
        and _LIFETIME.fullmatch(node)
        and not _is_node(session, node)
    ):
        node, lifetime = None, node
    if len(positionals) > 2:
        lifetime = positionals[2]
    if len(positionals) > 3 or (lifetime is not None and not _LIFETIME.fullmatch(lifetime)):
        raise LanguageError(
            "expected RESOURCE [NODE] [LIFETIME] [force]",
            near=positionals[-1],
            remedy="a lifetime is like PT1H or PT30M",
        )
    return name, node, lifetime, force


def _move_options(name: str, node: str | None, lifetime: str | None, force: bool) -> list[str]:
    options = ["--resource", name]
    options += ["--node", node] if node else []
    options += ["--lifetime", lifetime] if lifetime else []
    return options + (["--force"] if force else [])


def _is_node(session: Session, name: str) -> bool:
    if any(obj.keyword == "node" and is_same_name(obj.id, name) for obj in session.staged.objects()):
        return True
    # A remote node has no element until its first attribute is set.
    return name in remote_and_guest_names(session.cib().configuration)


def _location_constraints(session: Session) -> dict[str, bytes]:
    """Return the XML of each location constraint, by its id."""
    locations = session.cib().configuration.iterfind("constraints/rsc_location")
    return {location.get("id", ""): etree.tostring(location, with_tail=False) for location in locations}


def _move(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("move RESOURCE [NODE] [LIFETIME] [force]")
    name, node, lifetime, force = _parse_move_args(session, args)
    if node is not None and not _is_node(session, node):
        node_names = completions.nodes(session, [])
        raise LanguageError(f"there is no node {node}{did_you_mean(node, node_names)}")
    if node is None and not force:
        raise LanguageError("move needs a node, or force to ban the current one")
    constraints_before = _location_constraints(session)
    if session.run("crm_resource", "--quiet", "--move", *_move_options(name, node, lifetime, force)):
        return 1
    written_ids = [id for id, xml in _location_constraints(session).items() if constraints_before.get(id) != xml]
    constraint_ids = written_ids or [f"cli-prefer-{name}"]  # The same move was made before.
    absence = format_absence(session, node) if node is not None else ""
    condition = f", but can happen only when that node is online ({absence})" if absence else ""
    session.awaited_change.target_node = node or ""
    session.info(
        f"the move of {name} to {node or 'another node'} is requested{condition}; "
        f"it leaves a constraint ({', '.join(constraint_ids)})"
        + (f" until its lifetime {lifetime} is over" if lifetime else f" until `crm resource clear {name}`")
    )
    session.record_direct_change()
    return 0


def _ban(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("ban RESOURCE [NODE] [LIFETIME] [force]")
    name, node, lifetime, force = _parse_move_args(session, args)
    if session.run("crm_resource", "--ban", *_move_options(name, node, lifetime, force)):
        return 1
    session.awaited_change.emptied_nodes = (node,) if node else ()
    session.info(
        f"{name} is banned from {node or 'the present node'}; `crm resource clear {name}` removes the constraint"
    )
    session.record_direct_change()
    return 0


def _clear(session: Session, args: list[str]) -> int:
    from ...commands.constraints import find_moves_of_relatives  # It loads the scheduler.

    if len(args) != 1:
        raise session.usage_error("clear RESOURCE")
    require_resource(session, args[0])
    old_ids = _location_constraints(session)
    if session.run_command("crm_resource", "--quiet", "--clear", "--resource", args[0]) != 0:
        return 1
    if removed_ids := sorted(old_ids.keys() - _location_constraints(session).keys()):
        session.info(f"constraints of moves and bans of {args[0]} are removed: {', '.join(removed_ids)}")
    else:
        session.info(f"{args[0]} has no constraint of a move or ban, so nothing was removed")
    for constraint, owner in find_moves_of_relatives(session.cib(), args[0], session.call.now()).items():
        session.info(f"{constraint} still applies to {args[0]}; `crm resource clear {owner}` removes it")
    session.record_direct_change()
    return 0


def _restart(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("restart RESOURCE [RESOURCE ...]")
    for name in args:
        require_resource(session, name)
    if not session.is_live:
        raise CommandFailed(Exit.DISCONNECT, "a restart needs a running cluster; CIB_file or CIB_shadow is set")
    exit_code = 0
    for name in args:
        exit_code = session.run("crm_resource", "--restart", "--resource", name) or exit_code
    return exit_code


def _reload(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("reload RESOURCE [RESOURCE ...]")
    for name in args:
        require_resource(session, name)
    exit_code = 0
    for name in args:
        exit_code = _reload_one(session, name) or exit_code
    return exit_code


def _reload_one(session: Session, name: str) -> int:
    exit_code, outcomes = 0, set()
    for result in reload_resource(session.backend, name, session.call.now()):
        outcomes.add(result.outcome)
        exit_code = exit_code or result.exit_code
        if result.exit_code:
            session.error(in_words(result.message))
        elif result.outcome is ReloadOutcome.NEEDS_RESTART:
            session.warn(in_words(result.message))
        else:
            session.print_line(in_words(result.message))
    if outcomes <= {ReloadOutcome.NOT_RUNNING}:
        session.error(in_words(say("reloading.nothing-running", resource=name)))
        return Exit.NOSUCH
    if outcomes <= {ReloadOutcome.NOT_RUNNING, ReloadOutcome.NO_RELOAD}:
        session.error(in_words(say("reloading.nothing-reloaded", resource=name)))
        return Exit.UNIMPLEMENT_FEATURE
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
        raise session.usage_error("locate RESOURCE [RESOURCE ...]")
    return _status(session, args)


def _constraints(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage_error("constraints RESOURCE")
    return session.run("crm_resource", "--stack", "--resource", args[0])


def _operations(session: Session, args: list[str]) -> int:
    if args and not session.cib().root.xpath("status//lrm_resource[@id=$id]", id=args[0]):
        require_resource(session, args[0])  # A deleted resource may still have a history.
    if args[1:]:
        require_node(session, args[1])
    argv = ["--list-all-operations"]
    for option, word in zip(("--resource", "--node"), args, strict=False):
        argv += [option, word]
    return session.run("crm_resource", *argv)


def _scores(session: Session, args: list[str]) -> int:
    if args:
        raise session.usage_error("scores")
    return session.run("crm_simulate", "-sUL")


def _why(session: Session, args: list[str]) -> int:
    argv = ["--why", *(["--resource", args[0]] if args else [])]
    return session.run("crm_resource", *argv)


def _make_cleanup_handler(option: str) -> Callable[[Session, list[str]], int]:
    """Return the handler of `cleanup` or `refresh`, which runs `crm_resource` with `option`."""

    def run(session: Session, args: list[str]) -> int:
        argv = [option]
        positionals = [arg for arg in args if arg != "force"]
        argv += ["--force"] if len(positionals) < len(args) else []
        for name, arg in zip(("--resource", "--node"), positionals, strict=False):
            argv += [name, arg]
        session.has_pending_change = True
        return session.run("crm_resource", *argv)

    return run


def _failcount(session: Session, args: list[str]) -> int:
    if len(args) < 3 or args[1] not in ("show", "set", "delete"):
        raise session.usage_error("failcount RESOURCE show|set|delete NODE [VALUE] [OPERATION] [INTERVAL]")
    name, action, node, *extra_args = args
    require_resource(session, name)
    if not session.is_live:
        raise CommandFailed(Exit.DISCONNECT, "fail counts are kept by a running cluster; CIB_file or CIB_shadow is set")
    if action == "show" and (absence := format_absence(session, node)):
        session.warn_stderr(f"{absence}; its fail counts are not current")
    argv = ["--resource", name, "--node", node]
    if action == "set":
        if not extra_args:
            raise session.usage_error("failcount RESOURCE set NODE 0")
        if extra_args[0] != "0":
            raise LanguageError("a fail count can only be set to 0", near=extra_args[0])
        argv.append("--delete")
        extra_args = extra_args[1:]
    else:
        argv.append("--query" if action == "show" else "--delete")
    for option, arg in zip(("--operation", "--interval"), extra_args, strict=False):
        argv += [option, arg]
    return session.run("crm_failcount", *argv)


_COMPLETE_RESOURCES = completions.resources
_COMPLETE_ATTRIBUTE_COMMAND = completions.source_by_position(
    completions.resources, completions.fixed_choices("show", "set", "delete"), completions.fixed_choices()
)
_COMPLETE_RESOURCE_AND_NODE = completions.source_by_position(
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
            summary="Restart resources",
            example="resource restart web",
            run=_restart,
            complete=_COMPLETE_RESOURCES,
        ),
        Command(
            name="reload",
            usage="RESOURCE [RESOURCE ...]",
            summary="Make running resources reread their files, without stopping anything",
            example="resource reload web",
            run=_reload,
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
            summary="Put a resource into maintenance mode, or take it out",
            example="resource maintenance web on",
            run=_maintenance,
            complete=completions.source_by_position(completions.resources, completions.fixed_choices("on", "off")),
        ),
        Command(
            name="move",
            usage="RESOURCE [NODE] [LIFETIME] [force]",
            summary="Switch a resource over, with a constraint that stays until `clear`",
            example="resource move web node2 PT1H",
            run=_move,
            complete=_COMPLETE_RESOURCE_AND_NODE,
            deprecated_names=("migrate",),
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
            deprecated_names=("unmove", "unmigrate", "unban", "--un-move"),
        ),
        Command(
            name="status",
            usage="[RESOURCE ...]",
            summary="List all resources, or show where the named ones run",
            example="resource status web",
            run=_status,
            complete=_COMPLETE_RESOURCES,
            deprecated_names=("list", "show"),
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
            summary="Read or change how the cluster treats a resource (meta attributes)",
            example="resource meta web set priority 10",
            run=_make_attribute_handler("--meta", "meta"),
            complete=completions.source_by_position(
                completions.resources,
                completions.fixed_choices("show", "set", "delete"),
                completions.fixed_choices(*RESOURCE_OPTIONS_BY_NAME),
                completions.fixed_choices(),
            ),
        ),
        Command(
            name="param",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="Read or change the parameters that the agent gets",
            example="resource param vip set ip 10.0.0.6",
            run=_make_attribute_handler(None, "param"),
            complete=_COMPLETE_ATTRIBUTE_COMMAND,
        ),
        Command(
            name="utilization",
            usage="RESOURCE show|set|delete NAME [VALUE]",
            summary="Utilization attributes of a resource",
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
            deprecated_names=("reprobe",),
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
            run=trace,
            complete=completions.primitives,
        ),
        Command(
            name="untrace",
            usage="RESOURCE [OPERATION] [INTERVAL]",
            summary="Stop tracing",
            run=untrace,
            example="resource untrace web",
            complete=completions.primitives,
        ),
    ),
)
