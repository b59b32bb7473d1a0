"""The `configure` commands `set`, `erase`, `default-timeouts` and `assist`.

They change the staged (not yet committed) configuration without taking a line of the configuration language.
"""

from __future__ import annotations

from lxml import etree

from quorate.model.time import interval_text

from ...failure import CommandFailed, Exit
from .. import completions, failover_time
from ..agents import spec_of
from ..language.kinds import RESOURCE_TAGS, Element, Object, assign, taken_ids, unique
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean, erase, erase_nodes, find, require
from . import Command

_OPERATION_ATTRIBUTES = (
    "interval",
    "timeout",
    "on-fail",
    "role",
    "enabled",
    "start-delay",
    "record-pending",
    "description",
)
_ONCE = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")


def refuse_active(session: Session, names: list[str]) -> None:
    """Raise CommandFailed if one of the named resources is running, so that it is not deleted or renamed.

    The check is skipped with `--force`, and when the session does not work on the live cluster.
    """
    if session.options.force or not session.live:
        return
    from ...commands import resources

    ws = resources.look(session.backend, session.call.now())
    for name in names:
        rsc = resources.find(ws, name)
        where = sorted({place.node for place in resources.locations(rsc, name)}) if rsc is not None else []
        if where:
            raise CommandFailed(
                Exit.ERROR, f"{name} is running on {', '.join(where)}; stop it first: crm resource stop {name}"
            )


def add_operation(configuration: Element, primitive: Element, operation: Element) -> None:
    """Append `operation` to the operations of `primitive`, and assign the ids that are missing."""
    operations = primitive.find("operations")
    if operations is None:
        operations = etree.SubElement(primitive, "operations")
    operations.append(operation)
    assign(primitive, taken_ids(configuration))


def _set(session: Session, words: list[str]) -> int:
    if len(words) != 2 or not words[1]:
        raise session.usage("set OBJECT.[OPERATION.][INTERVAL.]NAME VALUE")
    path, value = words
    parts = path.split(".")
    staged = session.staged
    for cut in range(len(parts) - 1, 0, -1):  # An id may contain dots, so try the longest prefix first.
        found = find(staged.configuration, ".".join(parts[:cut]))
        if found is not None:
            break
    else:
        raise LanguageError(
            f"set: there is no object {parts[0]}" + did_you_mean(parts[0], [each.id for each in staged.objects()])
        )
    rest = parts[cut:]
    with staged.step():
        if len(rest) == 1:
            _set_pair(found, rest[0], value)
        elif len(rest) in (2, 3):
            _set_operation(session, found, rest, value)
        else:
            raise LanguageError("set: the path is OBJECT.[OPERATION.][INTERVAL.]NAME", near=path)
    return 0


def _set_pair(found: Object, name: str, value: str) -> None:
    """Change the value of an existing attribute of `obj`. Raises LanguageError if there is no such attribute."""
    pairs = [
        pair
        for tag in ("instance_attributes", "meta_attributes", "utilization")
        for pair in found.element.iterfind(f"{tag}/nvpair")
        if pair.get("name") == name
    ] + [pair for pair in found.element.iterchildren("nvpair") if pair.get("name") == name]
    if not pairs:  # For a group or clone, fall back to the attributes of its members.
        pairs = [pair for pair in found.element.iterfind(".//nvpair") if pair.get("name") == name]
    if not pairs:
        known = [p.get("name") or "" for p in found.element.iterfind("*/nvpair")]
        raise LanguageError(
            f"set: {found.id} has no attribute {name}{did_you_mean(name, known)}",
            remedy=f"to add one, use `edit {found.id}`",
        )
    pairs[0].set("value", value)


def _set_operation(session: Session, found: Object, rest: list[str], value: str) -> None:
    """Set an attribute of an operation. `path_parts` is [OPERATION, NAME] or [OPERATION, INTERVAL, NAME].

    A non-recurring operation such as `start` exists implicitly, so its element is created when its first value is set.
    """
    operations = [op for op in found.element.iterfind("operations/op") if op.get("name") == rest[0]]
    if (
        not operations
        and found.element.tag == "primitive"
        and rest[0] in _ONCE
        and len(rest) == 2
        and rest[1] in _OPERATION_ATTRIBUTES
    ):
        made = etree.Element("op", {"name": rest[0], "interval": "0", rest[1]: value})
        add_operation(session.staged.configuration, found.element, made)
        return
    if not operations:
        raise LanguageError(f"set: {found.id} has no operation {rest[0]}")
    if len(rest) == 3:
        operations = [op for op in operations if op.get("interval") == rest[1]]
        if not operations:
            raise LanguageError(f"set: {found.id} has no operation {rest[0]} with interval {rest[1]}")
    elif len(operations) > 1:
        raise LanguageError(
            f"set: {found.id} has several operations {rest[0]}",
            remedy=f"name the interval: {found.id}.{rest[0]}.INTERVAL.{rest[1]}",
        )
    if rest[-1] not in _OPERATION_ATTRIBUTES:
        raise LanguageError(
            f"set: {rest[-1]!r} is no attribute of an operation{did_you_mean(rest[-1], _OPERATION_ATTRIBUTES)}"
        )
    operations[0].set(rest[-1], value)


def _erase(session: Session, words: list[str]) -> int:
    if words not in ([], ["nodes"]):
        raise session.usage("erase [nodes]")
    what = "all nodes" if words else "the whole configuration but the nodes"
    if not session.confirm(f"this takes {what} out; go on", default=True):
        return 1
    was_auto = failover_time.is_auto(session.staged.cib)
    with session.staged.step():
        (erase_nodes if words else erase)(session.staged.configuration)
        if was_auto:
            failover_time.keep_auto(session.staged.cib)
    return 0


def _default_timeouts(session: Session, words: list[str]) -> int:
    staged = session.staged
    with staged.step():
        for name in words:
            found = require(staged.configuration, name, ("primitive",))
            if found.element.tag != "primitive":
                raise LanguageError(f"{name} is a {found.keyword}, not a primitive")
            _advised_timeouts(session, found)
    return 0


def _advised_timeouts(session: Session, found: Object) -> None:
    """Give a primitive's operations that have no timeout the one that its agent advises.

    Fence devices are left unchanged, because the cluster has its own timeouts for them.
    """
    if found.element.get("class") == "stonith":
        return
    template = find(session.staged.configuration, found.element.get("template") or "")
    spec = spec_of(template.element if template is not None else found.element)
    known = session.staged.book.metadata(spec)
    if known is None:
        raise LanguageError(f"{found.id}: {spec} says nothing about itself")
    operations = found.element.find("operations")
    for op in operations if operations is not None else ():
        advised = known.action(op.get("name") or "", op.get("role"))
        if op.get("timeout") is None and advised is not None and advised.timeout_ms is not None:
            op.set("timeout", interval_text(advised.timeout_ms))
    for name in ("start", "stop", "promote", "demote"):
        advised = known.action(name)
        present = operations is not None and any(op.get("name") == name for op in operations)
        if advised is None or advised.timeout_ms is None or present:
            continue
        made = etree.Element("op", name=name, timeout=interval_text(advised.timeout_ms), interval="0")
        add_operation(session.staged.configuration, found.element, made)
        operations = found.element.find("operations")


def _assist(session: Session, words: list[str]) -> int:
    if not words:
        session.say("assist template PRIMITIVE ...: one template for what the primitives have in common")
        session.say("assist weak-bond RESOURCE RESOURCE ...: on one node as long as one is there, each by itself")
        return 0
    kind, *names = words
    staged = session.staged
    if kind == "template":
        with staged.step():
            session.info(f"template {_common_template(session, names)} made")
        return 0
    if kind == "weak-bond":
        if len(names) < 2:
            raise session.usage("assist weak-bond RESOURCE RESOURCE ...")
        with staged.step():
            _weak_bond(session, names)
        return 0
    raise LanguageError(f"assist: {kind!r} is unknown{did_you_mean(kind, ('template', 'weak-bond'))}")


def _common_template(session: Session, names: list[str]) -> str:
    """Create a template for primitives that use the same agent, make them refer to it, and return its id."""
    staged = session.staged
    if not names:
        raise session.usage("assist template PRIMITIVE ...")
    found = []
    for name in names:
        each = find(staged.configuration, name)
        if each is None or each.element.tag != "primitive" or each.element.get("template") is not None:
            raise LanguageError(f"assist: there is no primitive {name} of an agent of its own")
        found.append(each.element)
    if len({spec_of(element) for element in found}) != 1:
        raise LanguageError("assist: the primitives are of different agents")
    kind = (found[0].get("type") or "").lower()
    own = unique(f"template-{kind}-1", taken_ids(staged.configuration))
    template = etree.Element("template", id=own)
    for attribute in ("class", "provider", "type"):
        value = found[0].get(attribute)
        if value is not None:
            template.set(attribute, value)
    for element in found:
        for attribute in ("class", "provider", "type"):
            if attribute in element.attrib:
                del element.attrib[attribute]
        element.set("template", own)
    resources = staged.configuration.find("resources")
    assert resources is not None
    resources.append(template)
    return own


def _weak_bond(session: Session, names: list[str]) -> None:
    """Colocate the named resources with a new Dummy resource, so that they share a node without depending on each
    other.
    """
    staged = session.staged
    for name in names:
        found = find(staged.configuration, name)
        if found is None or found.element.tag not in RESOURCE_TAGS:
            raise LanguageError(
                f"assist: there is no resource {name}"
                + did_you_mean(name, [e.id for e in staged.objects() if e.element.tag in RESOURCE_TAGS])
            )
    taken = taken_ids(staged.configuration)
    dummy, constraint = unique("place-dummy-1", taken), unique("place-constraint-1", taken)
    session.say("A bond of resources that stay independent of each other; this is made:")
    session.say(f"   * a Dummy resource, {dummy}")
    session.say(f"   * a colocation, {constraint}")
    staged.create(["primitive", dummy, "ocf:heartbeat:Dummy"])
    staged.create(["colocation", constraint, "inf:", "(", *names, ")", dummy])


COMMANDS = (
    Command(
        name="set",
        usage="OBJECT.[OPERATION.][INTERVAL.]NAME VALUE",
        summary="Change one value of an object",
        example="configure set vip.ip 10.0.0.6",
        run=_set,
    ),
    Command(
        name="erase",
        usage="[nodes]",
        summary="Take everything out but the nodes; with `nodes`, the nodes",
        example="configure erase",
        run=_erase,
        complete=completions.first(completions.words("nodes")),
    ),
    Command(
        name="default-timeouts",
        usage="ID [ID ...]",
        summary="Set timeouts as the agent advises them",
        example="configure default-timeouts vip",
        run=_default_timeouts,
        complete=completions.primitives,
        aliases=(),
        older=("default_timeouts",),
    ),
    Command(
        name="assist",
        usage="template PRIMITIVE ... | weak-bond RESOURCE RESOURCE ...",
        summary="Build common patterns",
        example="configure assist weak-bond web db",
        run=_assist,
        complete=completions.sequence(completions.words("template", "weak-bond"), completions.resources),
    ),
)
