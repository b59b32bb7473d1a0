"""Check resources against their agents' metadata: the agent itself, its parameters and its operations.

The module also defines `Remark`, the result type of all configuration checks in the shell (see `checks`). An `Object`
is one configuration object of the crm language, such as a primitive or a constraint.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping

import msgspec

from quorate.model.agents import Metadata
from quorate.model.options import FENCING
from quorate.model.time import interval_text, parse_interval_ms
from quorate.model.values import is_true

from .agents import AgentBook, spec_of
from .language.kinds import Element, Object
from .structure import did_you_mean


class Remark(msgspec.Struct, frozen=True, kw_only=True):
    """An error, a warning or a note about the configuration."""

    error: bool
    text: str
    about: str = ""  # the id that identifies the offending input line, if any (see `checks.responsible_id`)
    is_note: bool = False  # advice that crmsh does not give
    is_misspelt: bool = False  # a warning about an unknown name that is probably a typo


def error(text: str) -> Remark:
    return Remark(error=True, text=text)


def warning(text: str) -> Remark:
    return Remark(error=False, text=text)


def unknown_name(text: str, hint: str) -> Remark:
    """Return the warning about an unknown name.

    `hint` is the "did you mean" suffix that names a similar known name. If it is empty, the name may be user-defined
    and does not count as a typo.
    """
    return Remark(error=False, text=f"{text}{hint}", is_misspelt=bool(hint))


# the cluster passes these to fence agents
_SUPPLIED = frozenset({"action", "plug", "port", "nodename", "uuid"})
_ALWAYS = frozenset({"trace_ra", "trace_file", "trace_dir", "trace_log"})
_ACTIONS_CHECKED = ("start", "stop")
# a typo in one of these would go unnoticed
_OPERATION_TIMES = ("interval", "timeout", "start-delay", "on-fail")
_OF_STANDARD = frozenset(
    {"reload", "reload-agent", "status", "validate-all", "meta-data"}
)  # pcs writes these if the agent once had them
_OPERATION_NAMES = frozenset({"monitor", "start", "stop", "promote", "demote", "notify", "migrate_to", "migrate_from"})


def of_agent(found: Object, lookup: dict[str, Object], book: AgentBook, default: str | None) -> Iterator[Remark]:
    """Check a primitive or template against its agent's metadata.

    `lookup` holds all objects by id. `default` is the default operation timeout, if one is configured.
    """
    element = found.element
    template: Element | None = None
    if element.get("template") is not None:
        holder = lookup.get(element.get("template") or "")
        if holder is None or holder.element.tag != "template":
            known_templates = [each.id for each in lookup.values() if each.element.tag == "template"]
            hint = did_you_mean(element.get("template") or "", known_templates)
            yield error(f"{found.id}: there is no template {element.get('template')}{hint}")
            return
        template = holder.element
    agent = template if template is not None else element
    spec = spec_of(agent)
    known = book.metadata(spec)
    if book.is_silent:
        return
    if known is None:
        if not book.is_plugin(agent):
            yield error(f"{spec}: {book.missing(spec)}")
        else:
            text = f"{found.id}: {spec} is a plugin of Heartbeat's kind and is not run here: it will fence nobody"
            yield Remark(error=False, text=f"{text}; use one of `crm ra list stonith`", is_note=True)
        return
    yield from _parameters(found, element, template, known, is_fence=agent.get("class") == "stonith")
    yield from _operations(found, element, template, known, default, lookup)


def _parameters(
    found: Object, element: Element, template: Element | None, known: Metadata, *, is_fence: bool
) -> Iterator[Remark]:
    given = _given(element)
    inherited = _given(template) if template is not None else {}
    names = {each.name for each in known.parameters}
    allowed = names | _ALWAYS | (set(FENCING) | {"stonith-timeout", "priority"} if is_fence else set())
    if found.keyword == "primitive" and not _has_reference(element):
        for each in known.parameters:
            if not each.required or (is_fence and (each.name in _SUPPLIED or each.default is not None)):
                continue
            others = {p.name for p in known.parameters if each.obsoletes == p.name or p.obsoletes == each.name}
            if not ({each.name} | others) & (given.keys() | inherited.keys()):
                yield error(f"{found.id}: the required parameter {each.name!r} is missing")
    for name in given:
        if name not in allowed:
            hint = (
                f"; did you mean '$id={given[name]}'?"
                if name == "id"
                else did_you_mean(name, sorted(allowed - _ALWAYS))
            )
            yield error(f"{found.id}: parameter {name!r} is not known{hint}")


def taken_twice(changed: Iterable[Object], lookup: dict[str, Object], book: AgentBook) -> Iterator[Remark]:
    """Warn if a changed primitive shares the values of unique parameters, such as an IP address, with another.

    Both resources would run and take the address or device from each other.
    """
    new = {found.id for found in changed if found.keyword == "primitive" and found.element.get("class") == "ocf"}
    groups = {
        spec: _unique_groups(book.metadata(spec))
        for spec in {spec_of(lookup[id].element) for id in new if id in lookup}
    }
    first: dict[tuple[str, str], str] = {}
    for other in lookup.values() if groups else ():
        if other.keyword != "primitive":
            continue
        spec, given = spec_of(other.element), _given(other.element)
        for names in groups.get(spec, ()):
            if not all(given.get(name) for name in names):
                continue
            pairs = " ".join(f"{name}={given[name]}" for name in names)
            holder = first.setdefault((spec, pairs), other.id)
            if holder != other.id and {holder, other.id} & new:
                late, early = (other.id, holder) if other.id in new else (holder, other.id)
                yield Remark(
                    error=False, text=f"{late}: {early} has {pairs} too, and loses it when {late} stops", about=late
                )


def _unique_groups(known: Metadata | None) -> list[list[str]]:
    """Return the names of the agent's unique parameters, grouped by OCF unique group."""
    groups: dict[str, list[str]] = {}
    for each in known.parameters if known is not None else ():
        if each.unique:
            groups.setdefault(each.unique_group or each.name, []).append(each.name)
    return list(groups.values())


def _given(element: Element) -> dict[str, str | None]:
    return {
        pair.get("name") or "": pair.get("value")
        for pair in element.iterfind("instance_attributes/nvpair")
        if pair.get("id-ref") is None
    }


def _has_reference(element: Element) -> bool:
    return any(
        each.get("id-ref") is not None
        for each in (*element.iterfind("instance_attributes"), *element.iterfind("instance_attributes/nvpair"))
    )


def default_timeout(configuration: Element) -> str | None:
    pair = configuration.find("op_defaults/meta_attributes/nvpair[@name='timeout']")
    return pair.get("value") if pair is not None else None


def _operations(
    found: Object,
    element: Element,
    template: Element | None,
    known: Metadata,
    default: str | None,
    lookup: dict[str, Object],
) -> Iterator[Remark]:
    own = list(element.iterfind("operations/op"))
    inherited = list(template.iterfind("operations/op")) if template is not None else []
    seen: set[tuple[str, str, str]] = set()
    for op in own:
        yield from _operation(found, op, known, seen)
    if default is None:
        return
    for name in _ACTIONS_CHECKED:
        advised = known.action(name)
        if advised is None or advised.timeout_ms is None:
            continue
        if any(op.get("name") == name and _timeout(op) is not None for op in (*own, *inherited)):
            continue
        if (_milliseconds(default) or 0) < advised.timeout_ms:
            yield warning(
                f"{found.id}: default timeout {default} for {name} is smaller than the advised "
                f"{interval_text(advised.timeout_ms)}"
            )


def _operation(found: Object, op: Element, known: Metadata, seen: set[tuple[str, str, str]]) -> Iterator[Remark]:
    name, interval = op.get("name") or "", op.get("interval") or "0"
    for time in ("interval", "timeout", "start-delay"):
        value = op.get(time)
        if value and _milliseconds(value) is None:
            yield warning(
                f"{found.id}: {time}={value} of {name} is no time, so the cluster leaves it out; write it like 10s"
            )
    advised = known.action(name, op.get("role"))
    if advised is None and name not in _OPERATION_NAMES and not known.has_action(name):
        hint = did_you_mean(name, sorted({*_OPERATION_NAMES, *(each.name for each in known.actions)}))
        if name in _OF_STANDARD:
            yield warning(f"{found.id}: action '{name}' not found in Resource Agent meta-data")
        else:
            yield error(f"{found.id}: the agent has no operation {name!r}{hint}")
        return
    for pair in op.iterfind("instance_attributes/nvpair"):
        if hint := did_you_mean(pair.get("name") or "", _OPERATION_TIMES):
            yield unknown_name(
                f"{found.id}: {pair.get('name')} of {name} is given to the agent and is no option of the operation",
                hint,
            )
    if name == "monitor":
        length = _milliseconds(interval)
        advice = interval_text(advised.interval_ms) if advised is not None and advised.interval_ms else "None"
        if length == 0:
            yield warning(f"{found.id}: interval in monitor should be larger than 0, advised is {advice}")
        key = (name, str(length), "")
        if key in seen:
            yield warning(f"{found.id}: interval in monitor must be unique, advised is {advice}")
        seen.add(key)
    timeout = _timeout(op)
    if timeout is not None and advised is not None and advised.timeout_ms is not None:
        if (_milliseconds(timeout) or 0) < advised.timeout_ms:
            yield warning(
                f"{found.id}: specified timeout {timeout} for {name} is smaller than the advised "
                f"{interval_text(advised.timeout_ms)}"
            )


def _timeout(op: Element) -> str | None:
    if op.get("timeout") is not None:
        return op.get("timeout")
    pair = op.find("meta_attributes/nvpair[@name='timeout']")
    return pair.get("value") if pair is not None else None


def _milliseconds(text: str) -> int | None:
    if not re.match(r"\s*\d", text):
        return None
    return parse_interval_ms(text, None)


# Checks for capabilities that the configuration needs and the agent lacks: promotion and live migration.


def lacking_capabilities(
    found: Object, promotable: bool, lookup: Mapping[str, Object], book: AgentBook
) -> Iterator[str]:
    """Yield a message for each action that the configuration needs from an agent in `obj` and that the agent lacks.

    `promotable` says whether `obj` is a promotable clone.
    """
    for primitive in found.element.iter("primitive"):
        holder = lookup.get(primitive.get("template") or "")
        spec = spec_of(primitive if holder is None else holder.element)
        known = book.metadata(spec)
        if known is None or not spec.startswith("ocf:"):
            continue
        if promotable and not known.has_action("promote"):
            yield (
                f"{found.id}: {spec} has no action promote, so {primitive.get('id')} will be stopped everywhere; make it a clone "
                "without promotable=true"
            )
        if _is_migrated(primitive) and not (known.has_action("migrate_to") and known.has_action("migrate_from")):
            yield f"{primitive.get('id')}: allow-migrate has no effect, {spec} cannot be moved while it runs: it is stopped and started"


def _is_migrated(primitive: Element) -> bool:
    pair = primitive.find("meta_attributes/nvpair[@name='allow-migrate']")
    return pair is not None and is_true(pair.get("value"))
