"""The doctor's findings about resources, and helpers that read resources from the configuration.

It checks whether a resource's failure would be noticed, whether resources stop before their lock expires, and where
they are placed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from quorate.core.quorum.conditions import operations_of, stop_ms
from quorate.model.arbiters.lease import LeasePlan, problems
from quorate.model.cib import Cib, unsupported
from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import ordered_sets, pair_value
from quorate.model.options import odd_values
from quorate.model.sentences import say
from quorate.model.time import parse_interval_ms
from quorate.model.values import is_true, whole

from .facts import Facts
from .findings import CONFIGURATION, NAMED_MAX, Finding, Severity, as_told, in_configuration

_ADDRESSES = ("IPaddr", "IPaddr2", "IPv6addr")
_CLONES = ("clone", "master", "bundle")
# defaults of ocf:quorate:lock
LOCK = LeasePlan(lease_ms=8_000, interval_ms=1_000, timeout_ms=1_000, stop_ms=2_000, notice_ms=1_500, drift_ppm=10_000)


def findings(facts: Facts) -> Iterator[Finding]:
    if facts.cib is None:
        return
    primitives = all_primitives(facts.cib)
    yield from _odd_values(facts.cib)
    yield from _unwatched(facts.cib, primitives)
    yield from _addresses(facts.cib, primitives)
    yield from _dlm(facts.cib)
    for primitive in primitives:
        if kind_of(facts.cib, primitive) == ("ocf", "quorate", "lock"):
            yield from _lock(facts.cib, primitive)


def _odd_values(cib: Cib) -> Iterator[Finding]:
    for problem in odd_values(cib.root):
        yield Finding(
            code="odd-value",
            severity=Severity.WARNING,
            what=as_told(problem),
            where=CONFIGURATION,
            remedy=say("doctor.correct"),
            lines=("crm configure edit",),
        )


def _dlm(cib: Cib) -> Iterator[Finding]:
    for severity, find in ((Severity.UNSAFE, unsupported.dlm_daemons), (Severity.WARNING, unsupported.dlm_users)):
        for name, said in find(cib.configuration):
            yield Finding(
                code="needs-dlm",
                severity=severity,
                what=say("flaws.at", place=name, problem=said),
                where=in_configuration(name),
                remedy=say("doctor.correct"),
                lines=("crm configure edit",),
            )


def _addresses(cib: Cib, primitives: list[Element]) -> Iterator[Finding]:
    """Yield a finding for each virtual IP that is configured twice. Two nodes would answer for it, and stopping one
    resource takes it from the other.
    """
    found: dict[str, list[str]] = {}
    for primitive in primitives:
        if kind_of(cib, primitive)[2] in _ADDRESSES and (address := parameters_of(cib, primitive).get("ip")):
            found.setdefault(address, []).append(primitive.get("id", ""))
    for address, names in found.items():
        if len(names) > 1:
            yield Finding(
                code="address-twice",
                severity=Severity.UNSAFE,
                what=say("doctor.address-twice", names=tuple(names), address=address),
                where=in_configuration(names[-1]),
                remedy=say("doctor.remove-second-address"),
                lines=(f"quorate explain {names[-1]}",),
            )


def unwatched(cib: Cib, primitives: Iterable[Element]) -> list[str]:
    """Return the ids of the primitives that have a single or a promoted instance, and no recurring monitor for it."""
    return [
        primitive.get("id", "")
        for primitive in primitives
        if kind_of(cib, primitive)[0] != "stonith" and _is_exclusive(primitive) and not _is_watched(cib, primitive)
    ]


def _unwatched(cib: Cib, primitives: list[Element]) -> Iterator[Finding]:
    names = unwatched(cib, primitives)
    found = [primitive for primitive in primitives if primitive.get("id", "") in names]
    in_part = [primitive for primitive in found if _monitors(cib, primitive)]
    without = [primitive for primitive in found if primitive not in in_part]
    for code, these in (("doctor.no-monitor", without), ("doctor.no-monitor-promoted", in_part)):
        if not these:
            continue
        yield Finding(
            code="no-monitor",
            severity=Severity.WARNING,
            what=say(code, names=tuple(each.get("id", "") for each in these)),
            where=CONFIGURATION,
            remedy=say("doctor.add-monitor"),
            lines=tuple(line for primitive in these[:NAMED_MAX] for line in _new_monitors(cib, primitive)),
        )


def _new_monitors(cib: Cib, primitive: Element) -> Iterator[str]:
    """Yield the commands that add the missing monitors, each with a distinct interval."""
    taken = {parse_interval_ms(each.get("interval"), 0) or 0 for each in _monitors(cib, primitive)}
    free = (seconds for seconds in range(20, 60) if seconds * 1000 not in taken)
    if not taken or not _is_promotable(primitive):
        yield f"crm configure monitor {primitive.get('id')} {next(free)}s:30s"
    if _is_promotable(primitive):
        yield f"crm configure monitor {primitive.get('id')}:Promoted {next(free)}s:30s"


def _is_exclusive(primitive: Element) -> bool:
    """Return whether a primitive is not one of many identical instances: it is not cloned, or its clone is globally
    unique or promotable.
    """
    for holder in primitive.iterancestors(*_CLONES):
        if holder.tag == "bundle":
            return False
        return _is_promotable(primitive) or is_true(
            pair_value(ordered_sets(holder, "meta_attributes"), "globally-unique"), False
        )
    return True


def _is_promotable(primitive: Element) -> bool:
    holder = next(primitive.iterancestors("clone", "master"), None)
    if holder is None:
        return False
    return holder.tag == "master" or is_true(pair_value(ordered_sets(holder, "meta_attributes"), "promotable"), False)


def _monitors(cib: Cib, primitive: Element) -> list[Element]:
    return [
        operation
        for operation in operations_of(cib, primitive)
        if operation.get("name") == "monitor"
        and (parse_interval_ms(operation.get("interval"), 0) or 0) > 0
        and is_true(operation.get("enabled"), True)
        and operation.get("role") != "Stopped"
    ]


def _is_watched(cib: Cib, primitive: Element) -> bool:
    """Return whether the primitive has a recurring monitor. A promotable one needs a monitor for the promoted role."""
    is_promotable = _is_promotable(primitive)
    return any(not is_promotable or each.get("role") in ("Promoted", "Master") for each in _monitors(cib, primitive))


def _lock(cib: Cib, lock: Element) -> Iterator[Finding]:
    """Yield the findings for an `ocf:quorate:lock` resource. Everything ordered after it must have stopped before
    another node can get the lock.
    """
    name = lock.get("id", "")
    after = started_after(cib)
    guarded = after.get(name, set())
    if not guarded:
        yield Finding(
            code="lock-guards-nothing",
            severity=Severity.WARNING,
            what=say("doctor.lock-guards-nothing", lock=name),
            where=in_configuration(name),
            remedy=say("doctor.put-lock-first"),
            lines=(f"crm configure modgroup GROUP add {name} before FIRST",),
        )
        return
    sets = ordered_sets(lock, "instance_attributes")
    given = {field: pair_value(sets, field) or "" for field in LOCK.__struct_fields__}
    plan = msgspec.structs.replace(LOCK, **{field: whole(text) for field, text in given.items() if text.isdecimal()})
    for why, remedy in problems(plan):
        yield Finding(
            code="lock-lease-short",
            severity=Severity.WARNING if plan.tries else Severity.UNSAFE,
            what=say("doctor.lock-easily-lost" if plan.tries else "doctor.lock-refused", lock=name, why=why),
            where=in_configuration(name),
            remedy=as_told(remedy),
            lines=(f"crm_resource --resource {name} --set-parameter lease_ms --parameter-value MILLISECONDS",),
        )
    if (pair_value(sets, "on_loss") or "nothing") != "nothing":
        return  # whatever has not stopped goes down with its node
    needed_ms = _longest_stop_ms(cib, after, name)
    if needed_ms > plan.stop_ms:
        yield Finding(
            code="lock-lease-short",
            severity=Severity.UNSAFE,
            what=say("doctor.lock-outrun", lock=name, needed_ms=needed_ms, stop_ms=plan.stop_ms),
            where=in_configuration(name),
            remedy=say("doctor.reboot-on-loss"),
            lines=(f"crm_resource --resource {name} --set-parameter on_loss --parameter-value reboot",),
        )


def _longest_stop_ms(cib: Cib, after: dict[str, set[str]], lock: str) -> int:
    """Return the duration of the longest chain of stops. A cycle of ordering constraints is followed only once."""
    known: dict[str, int] = {}  # name -> its own stop plus the stops that must precede it
    begun: set[str] = set()
    stack = [lock]
    while stack:
        name = stack[-1]
        if name not in begun:
            begun.add(name)
            stack += sorted(after.get(name, set()) - begun)
            continue
        stack.pop()
        if name not in known:
            later = max((known.get(each, 0) for each in after.get(name, ())), default=0)
            known[name] = later + (0 if name == lock else stop_ms(cib, name))
    return known[lock]


# Helpers that read a resource's definition, and the start order, from the configuration.


def _template(cib: Cib, primitive: Element) -> Element | None:
    name = primitive.get("template")
    return cib.find_id(name) if name else None


def kind_of(cib: Cib, primitive: Element) -> tuple[str, str, str]:
    """Return the primitive's class, provider and type."""
    template = _template(cib, primitive)
    source = primitive if template is None else template
    return source.get("class") or "", source.get("provider") or "", source.get("type") or ""


def parameters_of(cib: Cib, primitive: Element) -> dict[str, str]:
    """Return the primitive's parameters, including those of its template."""
    found: dict[str, str] = {}
    for holder in (primitive, _template(cib, primitive)):
        for each in ordered_sets(holder, "instance_attributes") if holder is not None else ():
            for pair in each.iterchildren("nvpair"):
                found.setdefault(pair.get("name", ""), pair.get("value", ""))
    return found


def top_of(cib: Cib, name: str) -> str:
    """Return the id of the outermost group or clone that contains the resource, or its own id."""
    element = cib.find_id(name)
    while (
        element is not None
        and (parent := element.getparent()) is not None
        and parent.tag in ("group", "clone", "master")
    ):
        element = parent
    return (element.get("id") if element is not None else None) or name


def all_primitives(cib: Cib) -> list[Element]:
    resources = cib.section("resources")
    return list(resources.iter("primitive")) if resources is not None else []


def started_after(cib: Cib) -> dict[str, set[str]]:
    """Map each primitive to the primitives that are started directly after it, and therefore stopped before it."""
    found: dict[str, set[str]] = {}

    def add(first: list[str], then: list[str]) -> None:
        for name in first:
            found.setdefault(name, set()).update(each for each in then if each != name)

    resources = cib.section("resources")
    for group in resources.iter("group") if resources is not None else ():
        members = [member.get("id", "") for member in group.iterchildren("primitive")]
        for one, other in zip(members, members[1:], strict=False):
            add([one], [other])
    constraints = cib.section("constraints")
    for order in constraints.iterchildren("rsc_order") if constraints is not None else ():
        if order.get("first") and order.get("then"):
            add(primitives_in(cib, order.get("first", "")), primitives_in(cib, order.get("then", "")))
        former: list[str] = []
        for each in order.iterchildren("resource_set"):
            members = [reference.get("id", "") for reference in each.iterchildren("resource_ref")]
            if is_true(each.get("sequential"), True):
                for one, other in zip(members, members[1:], strict=False):
                    add(primitives_in(cib, one), primitives_in(cib, other))
            whole = [name for member in members for name in primitives_in(cib, member)]
            add(former, whole)
            former = whole
    return found


def primitives_in(cib: Cib, name: str) -> list[str]:
    """Return the id of the primitive itself, or the ids of the primitives in a group or clone."""
    element = cib.find_id(name)
    return [each.get("id", "") for each in element.iter("primitive")] if element is not None else []


# Findings about placement: moves that were never cleared, clones that are not interleaved, and services without
# stickiness. A value with a rule counts as set; the rule is not evaluated. A move with a lifetime expires by itself and
# is not reported.

_PREFER, _BAN = "cli-prefer-", "cli-ban-"
_CLONE_TAGS = ("clone", "master")


def placing_findings(facts: Facts) -> Iterator[Finding]:
    if facts.cib is not None:
        yield from _moves(facts.cib)
        yield from _waiting_clones(facts.cib)
        if len(facts.settings.nodes) > 1:
            yield from _homesick(facts.cib)


def _moves(cib: Cib) -> Iterator[Finding]:
    constraints = cib.section("constraints")
    for location in constraints.iterchildren("rsc_location") if constraints is not None else ():
        id, resource = location.get("id", ""), location.get("rsc", "")
        if not id.startswith((_PREFER, _BAN)) or next(location.iter("date_expression"), None) is not None:
            continue
        is_ban = id.startswith(_BAN)
        node = location.get("node") or say("doctor.a-node")
        known = id == f"{_PREFER}{resource}" or id.startswith(f"{_BAN}{resource}-on-")
        yield Finding(
            code="move-left",
            severity=Severity.WARNING if is_ban else Severity.ADVICE,
            what=say("doctor.ban-left" if is_ban else "doctor.move-left", resource=resource, constraint=id, node=node),
            where=in_configuration(id),
            remedy=say("doctor.take-out"),
            lines=(f"crm resource clear {resource}" if known else f"crm configure delete {id}",),
        )


def _waiting_clones(cib: Cib) -> Iterator[Finding]:
    """Yield a finding for ordered clones without interleave. The setting of the later clone applies, for both starts
    and stops.
    """
    names = [
        name for name in dict.fromkeys(_after_clones(cib)) if not is_true(_given(cib, cib.find_id(name), "interleave"))
    ]
    if names:
        yield Finding(
            code="not-interleaved",
            severity=Severity.WARNING,
            what=say("doctor.not-interleaved", names=tuple(names)),
            where=CONFIGURATION,
            remedy=say("doctor.interleave"),
            lines=tuple(
                f"crm_resource --resource {name} --meta --set-parameter interleave --parameter-value true"
                for name in names
            ),
        )


def _after_clones(cib: Cib) -> Iterator[str]:
    """Yield the clones that a mandatory ordering constraint places after another clone."""
    constraints = cib.section("constraints")
    for order in constraints.iterchildren("rsc_order") if constraints is not None else ():
        if (order.get("kind") or "Mandatory") != "Mandatory" or order.get("score") == "0":
            continue
        sets = (
            [([order.get("first", ""), order.get("then", "")], True)]
            if order.get("first")
            else [
                (
                    [reference.get("id", "") for reference in each.iterchildren("resource_ref")],
                    is_true(each.get("sequential"), True),
                )
                for each in order.iterchildren("resource_set")
            ]
        )
        is_first = True
        for names, is_sequential in sets:
            for name in (clones := [clone for name in names if (clone := _clone(cib, name))]):
                if not is_first:
                    yield name
                is_first = is_first and not is_sequential
            is_first = is_first and not clones


def _clone(cib: Cib, name: str) -> str:
    """Return the id of the clone that a constraint refers to: the named resource or the clone that contains it. Return
    "" if there is none.
    """
    found = cib.find_id(name)
    holders = (found, *found.iterancestors(*_CLONE_TAGS)) if found is not None else ()
    return next((each.get("id", "") for each in holders if each.tag in _CLONE_TAGS), "")


def _homesick(cib: Cib) -> Iterator[Finding]:
    names = [
        primitive.get("id", "")
        for primitive in all_primitives(cib)
        if primitive.get("class") != "stonith"
        and next(primitive.iterancestors(*_CLONE_TAGS, "bundle"), None) is None  # clone instances are sticky by default
        and _given(cib, primitive, "resource-stickiness") is None
    ]
    if names:
        yield Finding(
            code="no-stickiness",
            severity=Severity.ADVICE,
            what=say("doctor.no-stickiness", names=tuple(names)),
            where=CONFIGURATION,
            remedy=say("doctor.let-stay"),
            lines=("crm configure rsc_defaults resource-stickiness=100",),
        )


def _given(cib: Cib, resource: Element | None, name: str) -> str | None:
    """Return the value of a meta attribute from the resource, its template, its parents or the defaults, in that order."""
    if resource is None:
        return None
    template = cib.find_id(resource.get("template") or "")
    defaults = cib.section("rsc_defaults")
    for holder in (resource, template, *resource.iterancestors("group", *_CLONE_TAGS), defaults):
        value = pair_value(ordered_sets(holder, "meta_attributes"), name) if holder is not None else None
        if value is not None:
            return value
    return None
