"""Tab completion candidates for the interactive crm shell and for other shells.

A completion source is a function that gets the arguments after the command, the last of which is still being typed. It
returns all candidates for that position, and the caller keeps those that match the typed prefix. Sources never fail:
without a cluster they return nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from quorate.model.options import CLUSTER, OPERATION_OPTIONS, RESOURCE

from ..commands import agents
from ..failure import CommandFailed
from .agents import STANDARDS, spec_of
from .language.constraints import ORDER_KINDS, ROLES
from .language.kinds import RESOURCE_TAGS, Object
from .language.lexer import LanguageError
from .session import Session

Source = Callable[[Session, list[str]], Iterable[str]]


def _objects(session: Session) -> list[Object]:
    try:
        return session.staged.objects()
    except CommandFailed:
        return []


def ids(session: Session, words: list[str]) -> list[str]:
    return [each.id for each in _objects(session)]


def nodes(session: Session, words: list[str]) -> list[str]:
    return session.staged.node_names() if _objects(session) else []


def resources(session: Session, words: list[str]) -> list[str]:
    return [each.id for each in _objects(session) if each.element.tag in RESOURCE_TAGS]


def primitives(session: Session, words: list[str]) -> list[str]:
    return [each.id for each in _objects(session) if each.keyword == "primitive"]


def groups(session: Session, words: list[str]) -> list[str]:
    return [each.id for each in _objects(session) if each.keyword == "group"]


def free_resources(session: Session, words: list[str]) -> list[str]:
    """Return the primitives and groups that are not inside a group or clone."""
    found = [each for each in _objects(session) if each.element.tag in ("primitive", "group")]
    return [each.id for each in found if getattr(each.element.getparent(), "tag", "") == "resources"]


def first(source: Source) -> Source:
    """Return a source that applies `source` only to the first argument."""
    return lambda session, words: source(session, words) if len(words) <= 1 else ()


def words(*possible: str) -> Source:
    """Return a source that always offers `choices`."""
    return lambda session, typed: possible


def sequence(*sources: Source) -> Source:
    """Return a source that uses one of `sources` for each argument position, and the last one for all further
    arguments.
    """

    def complete(session: Session, typed: list[str]) -> Iterable[str]:
        place = min(max(len(typed), 1), len(sources)) - 1
        return sources[place](session, typed)

    return complete


def shown(session: Session, words: list[str]) -> list[str]:
    """Return the candidates for `configure show`: keywords, type and tag filters, and ids."""
    kinds = dict.fromkeys(f"type:{each.keyword}" for each in _objects(session))
    tags = [f"tag:{each.id}" for each in _objects(session) if each.keyword == "tag"]
    return ["xml", "changed", *kinds, *tags, *ids(session, words)]


def modgroup(session: Session, words: list[str]) -> Iterable[str]:
    match len(words):
        case 0 | 1:
            return groups(session, words)
        case 2:
            return ("add", "remove")
        case 3:
            free = [each for each in free_resources(session, words) if each not in groups(session, words)]
            return free if words[1] == "add" else primitives(session, words)
        case 4:
            return ("after", "before")
        case _:
            return resources(session, words)


def agent_names(session: Session, words: list[str]) -> list[str]:
    """Complete an agent name one part at a time: the class, then the provider, then the type."""
    typed = words[-1] if words else ""
    environ = session.call.environ
    parts = typed.split(":")
    if len(parts) == 1:
        templates = [f"@{each.id}" for each in _objects(session) if each.keyword == "rsc_template"]
        return [*(f"{each}:" for each in STANDARDS), *agents.agents(environ, "ocf", "heartbeat"), *templates]
    if parts[0] == "ocf" and len(parts) == 2:
        return [f"ocf:{provider}:" for provider in agents.providers(environ)]
    if parts[0] == "ocf":
        return [f"ocf:{parts[1]}:{each}" for each in agents.agents(environ, "ocf", parts[1])]
    return [f"{parts[0]}:{each}" for each in agents.agents(environ, parts[0])]


def _primitive(session: Session, words: list[str]) -> Iterable[str]:
    if len(words) <= 2:
        return agent_names(session, words) if len(words) == 2 else ()
    section = next(
        (w for w in reversed(words[2:-1]) if w in ("params", "meta", "utilization", "op", "operations")), "params"
    )
    sections = ["params", "meta", "utilization", "op", "operations"]
    if section == "meta":
        return [*_values(words, RESOURCE), *(f"{name}=" for name in RESOURCE), *sections]
    if section == "op":
        names = [f"{option.name}=" for option in OPERATION_OPTIONS if option.name != "name"]
        return [*("monitor", "start", "stop", "promote", "demote"), *names, *sections]
    return [*_parameters(session, words), *sections]


def _parameters(session: Session, words: list[str]) -> list[str]:
    book = session.staged.book
    if words[1].startswith("@"):
        template = next((each for each in _objects(session) if each.id == words[1][1:]), None)
        spec = spec_of(template.element) if template is not None else ""
    else:
        try:
            spec = ":".join(part for part in book.resolve(words[1]) if part)
        except LanguageError:
            return []
    known = book.metadata(spec) if spec else None
    if known is None:
        return []
    name, equals, _ = words[-1].partition("=")
    parameter = known.parameter(name) if equals else None
    if parameter is not None:
        values = parameter.values or (("true", "false") if parameter.kind == "boolean" else ())
        return [f"{name}={value}" for value in (*values, *((parameter.default,) if parameter.default else ()))]
    return [f"{each.name}=" for each in known.parameters]


def _values(words: list[str], table: Mapping[str, object]) -> list[str]:
    """Return the possible values of the option that is being typed, as `name=value`."""
    name, equals, _ = words[-1].partition("=") if words else ("", "", "")
    option = table.get(name) if equals else None
    values = getattr(option, "values", ()) or ()
    if option is not None and not values and getattr(getattr(option, "kind", None), "name", "") == "BOOLEAN":
        values = ("true", "false")
    return [f"{name}={value}" for value in values]


def _constraint(session: Session, words: list[str], scores: Iterable[str]) -> Iterable[str]:
    if len(words) == 2:
        return [*scores]
    name, colon, _ = words[-1].partition(":") if words else ("", "", "")
    if colon:
        return [f"{name}:{role}" for role in ROLES]
    return resources(session, words)


def object_line(keyword: str, session: Session, words: list[str]) -> Iterable[str]:
    """Return the candidates for the rest of a line that defines an object of type `keyword`."""
    match keyword:
        case "primitive" | "rsc_template":
            return _primitive(session, words)
        case "group":
            return [*free_resources(session, words), "meta", "description="] if len(words) > 1 else ()
        case "clone" | "ms" | "promotable":
            return [*free_resources(session, words), "meta", *(f"{n}=" for n in RESOURCE)] if len(words) > 1 else ()
        case "location":
            if len(words) == 2:
                return resources(session, words)
            return (
                ["rule", "inf:", "-inf:", "role=", "resource-discovery=", *nodes(session, words)]
                if len(words) > 2
                else ()
            )
        case "colocation":
            return _constraint(session, words, ("inf:", "-inf:"))
        case "order":
            return _constraint(session, words, [*(f"{kind}:" for kind in ORDER_KINDS), *resources(session, words)])
        case "rsc_ticket":
            return [*resources(session, words), "loss-policy="] if len(words) > 2 else ()
        case "property":
            return [*_values(words, CLUSTER), *(f"{name}=" for name in CLUSTER)]
        case "rsc_defaults":
            return [*_values(words, RESOURCE), *(f"{name}=" for name in RESOURCE)]
        case "op_defaults":
            return [f"{option.name}=" for option in OPERATION_OPTIONS]
        case "fencing_topology":
            devices = [e.id for e in _objects(session) if e.element.get("class") == "stonith"]
            return [*(f"{name}:" for name in nodes(session, words)), *devices]
        case "node":
            return nodes(session, words) if len(words) <= 1 else ("attributes", "utilization")
        case "tag":
            return ids(session, words) if len(words) > 1 else ()
        case "acl_target" | "acl_group":
            return [e.id for e in _objects(session) if e.keyword == "role"] if len(words) > 1 else ()
        case "role":
            return (
                ("read", "write", "deny", "cib", "status", "xpath:", "ref:", "type:", "property")
                if len(words) > 1
                else ()
            )
        case "alert":
            return ("attributes", "meta", "select", "to") if len(words) > 2 else ()
    return ()
