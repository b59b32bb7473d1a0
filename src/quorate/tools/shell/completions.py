"""Tab completion candidates for the interactive crm shell and for other shells.

A completion source is a function that gets the arguments after the command, the last of which is still being typed. It
returns all candidates for that position, and the caller keeps those that match the typed prefix. Sources never fail:
without a cluster they return nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from quorate.model.cib.resolved import resolve_resource
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME, OPERATION_OPTIONS, RESOURCE_OPTIONS_BY_NAME

from ..commands import agents
from ..failure import CommandFailed
from .agents import STANDARDS, agent_spec_of
from .language.constraints import ORDER_KINDS, ROLES
from .language.kinds import RESOURCE_TAGS, ConfigObject
from .language.lexer import LanguageError
from .session import Session

CompletionSource = Callable[[Session, list[str]], Iterable[str]]


def _staged_objects(session: Session) -> list[ConfigObject]:
    try:
        return session.staged.objects()
    except CommandFailed:
        return []


def object_ids(session: Session, args: list[str]) -> list[str]:
    return [obj.id for obj in _staged_objects(session)]


def nodes(session: Session, args: list[str]) -> list[str]:
    return session.staged.node_names() if _staged_objects(session) else []


def resources(session: Session, args: list[str]) -> list[str]:
    return [obj.id for obj in _staged_objects(session) if obj.element.tag in RESOURCE_TAGS]


def primitives(session: Session, args: list[str]) -> list[str]:
    return [obj.id for obj in _staged_objects(session) if obj.keyword == "primitive"]


def groups(session: Session, args: list[str]) -> list[str]:
    return [obj.id for obj in _staged_objects(session) if obj.keyword == "group"]


def top_level_resources(session: Session, args: list[str]) -> list[str]:
    """Return the primitives and groups that are not inside a group or clone."""
    candidates = [obj for obj in _staged_objects(session) if obj.element.tag in ("primitive", "group")]
    return [obj.id for obj in candidates if getattr(obj.element.getparent(), "tag", "") == "resources"]


def first_argument_only(source: CompletionSource) -> CompletionSource:
    """Return a source that applies `source` only to the first argument."""
    return lambda session, args: source(session, args) if len(args) <= 1 else ()


def fixed_choices(*choices: str) -> CompletionSource:
    """Return a source that always offers `choices`."""
    return lambda session, args: choices


def source_by_position(*sources: CompletionSource) -> CompletionSource:
    """Return a source that uses one of `sources` for each argument position, and the last one for all further
    arguments.
    """

    def complete(session: Session, args: list[str]) -> Iterable[str]:
        position = min(max(len(args), 1), len(sources)) - 1
        return sources[position](session, args)

    return complete


def show_filters(session: Session, args: list[str]) -> list[str]:
    """Return the candidates for `configure show`: keywords, type and tag filters, and ids."""
    kinds = dict.fromkeys(f"type:{obj.keyword}" for obj in _staged_objects(session))
    tags = [f"tag:{obj.id}" for obj in _staged_objects(session) if obj.keyword == "tag"]
    return ["xml", "changed", *kinds, *tags, *object_ids(session, args)]


def complete_modgroup(session: Session, args: list[str]) -> Iterable[str]:
    match len(args):
        case 0 | 1:
            return groups(session, args)
        case 2:
            return ("add", "remove")
        case 3:
            top_level_primitives = [
                resource_id
                for resource_id in top_level_resources(session, args)
                if resource_id not in groups(session, args)
            ]
            return top_level_primitives if args[1] == "add" else primitives(session, args)
        case 4:
            return ("after", "before")
        case _:
            return resources(session, args)


def agent_names(session: Session, args: list[str]) -> list[str]:
    """Complete an agent name one part at a time: the class, then the provider, then the type."""
    prefix = args[-1] if args else ""
    environ = session.call.environ
    parts = prefix.split(":")
    if len(parts) == 1:
        templates = [f"@{obj.id}" for obj in _staged_objects(session) if obj.keyword == "rsc_template"]
        return [
            *(f"{standard}:" for standard in STANDARDS),
            *agents.list_agents(environ, "ocf", "heartbeat"),
            *templates,
        ]
    if parts[0] == "ocf" and len(parts) == 2:
        return [f"ocf:{provider}:" for provider in agents.list_providers(environ)]
    if parts[0] == "ocf":
        return [f"ocf:{parts[1]}:{agent_type}" for agent_type in agents.list_agents(environ, "ocf", parts[1])]
    return [f"{parts[0]}:{agent_type}" for agent_type in agents.list_agents(environ, parts[0])]


def _complete_primitive(session: Session, args: list[str]) -> Iterable[str]:
    if len(args) <= 2:
        return agent_names(session, args) if len(args) == 2 else ()
    section = next(
        (word for word in reversed(args[2:-1]) if word in ("params", "meta", "utilization", "op", "operations")),
        "params",
    )
    sections = ["params", "meta", "utilization", "op", "operations"]
    if section == "meta":
        return [
            *_complete_option_values(args, RESOURCE_OPTIONS_BY_NAME),
            *(f"{name}=" for name in RESOURCE_OPTIONS_BY_NAME),
            *sections,
        ]
    if section == "op":
        names = [f"{option.name}=" for option in OPERATION_OPTIONS if option.name != "name"]
        return [*("monitor", "start", "stop", "promote", "demote"), *names, *sections]
    return [*_complete_parameters(session, args), *sections]


def _complete_parameters(session: Session, args: list[str]) -> list[str]:
    registry = session.staged.agent_registry
    if args[1].startswith("@"):
        template = next((obj for obj in _staged_objects(session) if obj.id == args[1][1:]), None)
        spec = agent_spec_of(template.element) if template is not None else ""
    else:
        try:
            spec = ":".join(part for part in registry.resolve_agent_name(args[1]) if part)
        except LanguageError:
            return []
    metadata = registry.metadata(spec) if spec else None
    if metadata is None:
        return []
    name, equals, _ = args[-1].partition("=")
    parameter = metadata.parameter(name) if equals else None
    if parameter is not None:
        values = parameter.values or (("true", "false") if parameter.kind == "boolean" else ())
        return [f"{name}={value}" for value in (*values, *((parameter.default,) if parameter.default else ()))]
    return [f"{agent_parameter.name}=" for agent_parameter in metadata.parameters]


def _complete_option_values(args: list[str], table: Mapping[str, object]) -> list[str]:
    """Return the possible values of the option that is being typed, as `name=value`."""
    name, equals, _ = args[-1].partition("=") if args else ("", "", "")
    option = table.get(name) if equals else None
    values = getattr(option, "values", ()) or ()
    if option is not None and not values and getattr(getattr(option, "kind", None), "name", "") == "BOOLEAN":
        values = ("true", "false")
    return [f"{name}={value}" for value in values]


def _complete_constraint(session: Session, args: list[str], scores: Iterable[str]) -> Iterable[str]:
    if len(args) == 2:
        return [*scores]
    name, colon, _ = args[-1].partition(":") if args else ("", "", "")
    if colon:
        return [f"{name}:{role}" for role in ROLES]
    return resources(session, args)


def complete_object_line(keyword: str, session: Session, args: list[str]) -> Iterable[str]:
    """Return the candidates for the rest of a line that defines an object of type `keyword`."""
    match keyword:
        case "primitive" | "rsc_template":
            return _complete_primitive(session, args)
        case "group" | "clone" | "ms" | "promotable" if "meta" in args[1:-1]:
            return [
                *_complete_option_values(args, RESOURCE_OPTIONS_BY_NAME),
                *(f"{name}=" for name in RESOURCE_OPTIONS_BY_NAME),
            ]
        case "group":
            return [*top_level_resources(session, args), "meta", "description="] if len(args) > 1 else ()
        case "clone" | "ms" | "promotable":
            return (
                [*top_level_resources(session, args), "meta", *(f"{n}=" for n in RESOURCE_OPTIONS_BY_NAME)]
                if len(args) > 1
                else ()
            )
        case "location":
            if len(args) == 2:
                return resources(session, args)
            return (
                ["rule", "inf:", "-inf:", "role=", "resource-discovery=", *nodes(session, args)]
                if len(args) > 2
                else ()
            )
        case "colocation":
            return _complete_constraint(session, args, ("inf:", "-inf:"))
        case "order":
            return _complete_constraint(
                session, args, [*(f"{kind}:" for kind in ORDER_KINDS), *resources(session, args)]
            )
        case "rsc_ticket":
            return [*resources(session, args), "loss-policy="] if len(args) > 2 else ()
        case "property":
            return [
                *_complete_option_values(args, CLUSTER_OPTIONS_BY_NAME),
                *(f"{name}=" for name in CLUSTER_OPTIONS_BY_NAME),
            ]
        case "rsc_defaults":
            return [
                *_complete_option_values(args, RESOURCE_OPTIONS_BY_NAME),
                *(f"{name}=" for name in RESOURCE_OPTIONS_BY_NAME),
            ]
        case "op_defaults":
            return [f"{option.name}=" for option in OPERATION_OPTIONS]
        case "fencing_topology":
            devices = [
                obj.id
                for obj in _staged_objects(session)
                if obj.keyword == "primitive" and resolve_resource(obj.element).is_fence_device
            ]
            return [*(f"{name}:" for name in nodes(session, args)), *devices]
        case "node":
            return nodes(session, args) if len(args) <= 1 else ("attributes", "utilization")
        case "tag":
            return object_ids(session, args) if len(args) > 1 else ()
        case "acl_target" | "acl_group":
            return [obj.id for obj in _staged_objects(session) if obj.keyword == "role"] if len(args) > 1 else ()
        case "role":
            return (
                ("read", "write", "deny", "cib", "status", "xpath:", "ref:", "type:", "property")
                if len(args) > 1
                else ()
            )
        case "alert":
            return ("attributes", "meta", "select", "to") if len(args) > 2 else ()
    return ()
