"""Find errors and unwise settings in a configuration before the shell commits it.

The findings come from three sources: the schema (`model.cib.validate`), the scheduler's errors, and agent metadata
(parameters and timeouts). An error blocks a commit unless it is forced; a warning is only printed.

Metadata is fetched only for the resources that changed. As in crmsh, a configuration without resources is checked only
against the schema, apart from its cluster options and retired syntax.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING

import msgspec

from quorate.model.agents.programs import chooses_code
from quorate.model.cib import Cib, bundles, options_at, unsupported, validate
from quorate.model.cib.remotes import names_in
from quorate.model.fencing.advice import fencing_findings
from quorate.model.migration.configuration import calls_program, unsure_dates
from quorate.model.migration.old_defaults import NEW_PLACES
from quorate.model.options import CLUSTER, RESOURCE, check_cluster_options, check_resource_option, without_effect
from quorate.model.options.cluster import SILENT
from quorate.model.options.lookup import half_read, overruled_options
from quorate.model.posix import PatternError, compiled
from quorate.model.reports import Flaw, Severity
from quorate.model.rules import unreadable
from quorate.model.sentences import say
from quorate.model.values import INFINITY, is_true
from quorate.model.words import in_words

from ..commands.retired import is_promotable, retired
from .agent_checks import (
    Remark,
    default_timeout,
    error,
    lacking_capabilities,
    of_agent,
    taken_twice,
    unknown_name,
    warning,
)
from .agents import AgentBook
from .language.constraints import ROLES
from .language.kinds import CLONES, Element, Object, id_of, kind_of, objects
from .language.others import PROPERTY_SET
from .language.render import HIDDEN_VALUE
from .language.resources import OP_ATTRIBUTES
from .obscured import obscured
from .structure import MERGED, constraints, did_you_mean

if TYPE_CHECKING:
    from quorate.core.scheduler import WorkingSet

_META_KNOWN = frozenset(RESOURCE) | {"description", "container", "resource-stickiness", "isolation", "unfencing"}


def check(cib: Cib, changed: Iterable[Object], book: AgentBook, now: float) -> list[Remark]:
    """Return all findings about the CIB, including the agent checks for the objects in `changed`."""
    configuration, changed = cib.configuration, tuple(changed)
    findings = [_of_schema(cib, report) for report in validate(cib)]
    if not findings:
        findings += _retired(cib)
    findings += _option_values(cib)
    findings += _overruled(cib)
    if configuration.find("resources//primitive") is None:
        return findings
    if not any(finding.error for finding in findings):
        findings += _scheduler(cib, changed, now)
        findings += _cluster_options(cib, now)
        findings += _undefended(cib, now)
        findings += (Remark(error=False, text=in_words(said), is_note=True) for said in fencing_findings(cib, int(now)))
        findings += _unwatched(cib, changed)
        findings += _left_behind(cib, changed)
    lookup = {found.id: found for found in objects(configuration) if found.keyword != "node"}
    nodes = {found.id for found in objects(configuration) if found.keyword == "node"} | set(names_in(configuration))
    for constraint in constraints(configuration):
        findings += _about(_constraint(constraint, lookup, nodes), constraint.get("id") or "")
    findings += taken_twice(changed, lookup, book)
    default = default_timeout(configuration)
    for found in changed:
        findings += _about(_object(found, lookup, nodes, book, default), found.id)
        findings += (
            Remark(error=False, text=f"{found.id}: {in_words(said)}", about=found.id)
            for said in half_read(found.element)
        )
        findings += (
            Remark(error=False, text=f"{found.id}: {in_words(said)}", about=found.id)
            for _, said in unsure_dates(found.element)
        )
        problems = unreadable(found.element, int(now))
        findings += (Remark(error=True, text=f"{found.id}: {in_words(said)}", about=found.id) for said in problems)
    return list(dict.fromkeys(findings))


def _about(findings: Iterable[Remark], id: str) -> Iterator[Remark]:
    """Attribute to the object `id` each finding that does not name an object yet."""
    return (finding if finding.about else msgspec.structs.replace(finding, about=id) for finding in findings)


def blamed(element: Element) -> str:
    """Return the id that identifies the input line that produced `element`.

    This is the id of the enclosing object. For an nvpair in an object that several lines add to (such as `property`),
    it is the pair's own id.
    """
    for each in (element, *element.iterancestors()):
        kind = kind_of(each)
        if kind is not None:
            return element.get("id") or "" if element.tag == "nvpair" and kind.keyword in MERGED else id_of(each)
    return ""


def _of_schema(cib: Cib, report: Flaw) -> Remark:
    element = cib.find_id(report.place.id) if report.place is not None and report.place.id is not None else None
    if element is None:
        return error(str(report))
    return Remark(error=True, text=str(report), about=blamed(element))


def _scheduler(cib: Cib, changed: Collection[Object], now: float) -> Iterator[Remark]:
    from quorate.core.scheduler import unpack

    ws = unpack(cib.copy().root, int(now))
    yield from _banned_everywhere(ws, {found.id for found in changed if found.element.tag == "rsc_location"})
    for message in ws.messages:
        if message.level == "error" and message.code != "option-value":  # option values are checked separately
            place = f"{message.place}: " if message.place and message.place not in message.text else ""
            yield error(f"{place}{message.text}")


def _banned_everywhere(ws: WorkingSet, changed: Collection[str]) -> Iterator[Remark]:
    """Warn about a resource that the changed location constraints, together with the others, ban from every node.

    Rules that depend on node attributes or on the time are ignored, because their result can change at any moment, as
    with `pingd` before the first ping.
    """
    from quorate.core.scheduler.pipeline import unpack_constraints
    from quorate.core.scheduler.working_set import Role

    if not changed or not ws.nodes:
        return
    passing = {each.get("id") for each in ws.cib.iterfind("configuration/constraints/rsc_location") if _may_pass(each)}
    unpack_constraints(ws)
    for rsc in ws.all_resources:
        bans: dict[str, set[int]] = {}
        for location in rsc.locations:
            if location.role is Role.UNKNOWN and location.id not in passing:
                bans.setdefault(location.id, set()).update(
                    at for at, score in location.scores.items() if score <= -INFINITY
                )
        bans = {name: nodes for name, nodes in bans.items() if nodes}
        blamed = next((name for name in bans if name in changed), None)
        if blamed is not None and len(set().union(*bans.values())) == len(ws.nodes):
            yield Remark(
                error=False, text=f"{rsc.id} may run on no node: {', '.join(bans)} forbid them all", about=blamed
            )


def _may_pass(location: Element) -> bool:
    """Return whether a location constraint depends on the time or on a node attribute that is not built in."""
    by_attribute = (each.get("attribute", "") for each in location.iter("expression"))
    return next(location.iter("date_expression"), None) is not None or any(
        not name.startswith("#") for name in by_attribute
    )


def _retired(cib: Cib) -> Iterator[Remark]:
    for each in retired(cib.root):
        yield Remark(error=each.is_error, text=each.text, about=blamed(each.element), is_note=not each.is_error)


def _option_values(cib: Cib) -> Iterator[Remark]:
    for report in check_cluster_options(cib.root):
        if report.severity is Severity.ERROR:
            yield Remark(
                error=True, text=report.message, about=(report.place.id or "") if report.place is not None else ""
            )


def _overruled(cib: Cib) -> Iterator[Remark]:
    for report in overruled_options(cib.root):
        yield Remark(
            error=False, text=report.message, about=(report.place.id or "") if report.place is not None else ""
        )


def _cluster_options(cib: Cib, now: float) -> Iterator[Remark]:
    options = options_at(cib, int(now))
    if options.stonith_enabled and cib.configuration.find("resources//primitive") is not None:
        devices = [p for p in cib.configuration.iter("primitive", "template") if p.get("class") == "stonith"]
        if not devices and not options.have_watchdog:
            yield error(
                "resources would not be started: fencing is on and there is no fence device; configure one, or "
                "set stonith-enabled=false where no data can be lost"
            )


def _undefended(cib: Cib, now: float) -> Iterator[Remark]:
    from quorate.core.scheduler import refused_resources
    from quorate.core.scheduler.constraints.defence import ACCEPTED, OPTION

    names = refused_resources(cib.root, int(now))
    if names:
        text = (
            f"two nodes without fencing and without an arbiter would both run {', '.join(names)} when they lose sight of each other: "
            f"not started until there is one of them, or {OPTION}={ACCEPTED} is set"
        )
        yield Remark(error=False, text=text, is_note=True)


def _unwatched(cib: Cib, changed: Iterable[Object]) -> Iterator[Remark]:
    """Yield a note if a changed resource has no monitor operation."""
    primitives = [found.element for found in changed if found.keyword == "primitive"]
    if all(element.find("operations/op[@name='monitor']") is not None for element in primitives):
        return
    from quorate.core.doctor import unwatched

    names = tuple(unwatched(cib, primitives))
    if names:
        text = f"{in_words(say('doctor.no-monitor', names=names))} (`crm configure monitor {names[0]} 20s:30s`)"
        yield Remark(error=False, text=text, is_note=True)


def _left_behind(cib: Cib, changed: Iterable[Object]) -> Iterator[Remark]:
    """Yield a note for each database whose data would not move with it.

    This is only a note, because the next input line may give a new database its disk.
    """
    primitives = list(dict.fromkeys(primitive for found in changed for primitive in found.element.iter("primitive")))
    if not primitives:
        return
    from quorate.core.doctor import left_behind

    for name in left_behind(cib, primitives):
        text = f"{in_words(say('advice.data-stays', service=name))}. {in_words(say('advice.take-data-along'))}"
        yield Remark(error=False, text=text, is_note=True)


def _constraint(constraint: Element, lookup: dict[str, Object], nodes: set[str]) -> Iterator[Remark]:
    own = constraint.get("id") or ""
    names = [constraint.get(a) for a in ("rsc", "with-rsc", "first", "then")]
    names += [ref.get("id") for ref in constraint.iter("resource_ref")]
    for name in dict.fromkeys(each for each in names if each):
        found = lookup.get(name)
        if found is None:
            continue  # the schema check has already reported this
        parent = found.element.getparent()
        if found.element.tag == "primitive" and parent is not None and parent.tag in CLONES:
            yield error(f"{own}: {name} is inside {parent.get('id')}; name {parent.get('id')} in the constraint")
    pattern = constraint.get("rsc-pattern")
    if pattern is not None:
        try:
            compiled(pattern.removeprefix("!"))
        except PatternError as why:
            yield error(f"{own}: {pattern!r} is no regular expression ({why})")
    for rule in constraint.iter("rule"):
        role = rule.get("role")
        if role is not None and role.capitalize() not in ROLES:
            yield error(f"{own}: {role!r} is no role; one of {', '.join(ROLES)}")


def _changed_constraint(found: Object, lookup: dict[str, Object], nodes: set[str]) -> Iterator[Remark]:
    element = found.element
    node = element.get("node")
    if node is not None and node not in nodes:
        yield Remark(error=False, text=f"{found.id}: referenced node {node} does not exist", is_misspelt=True)
    names = [element.get(a) for a in ("rsc", "with-rsc")]
    names += [ref.get("id") for ref in element.iter("resource_ref")]
    if element.tag == "rsc_colocation":
        for name in dict.fromkeys(each for each in names if each):
            holder = lookup[name].element.getparent() if name in lookup else None
            if holder is not None and holder.tag == "group":
                yield warning(f"{found.id}: resource {name} is grouped, constraints should apply to the group")


def _topology(found: Object, lookup: dict[str, Object], nodes: set[str]) -> Iterator[Remark]:
    for level in found.element.iterchildren("fencing-level"):
        target = level.get("target")
        if target is not None and target not in nodes:
            yield warning(f"{found.id}: target {target} not a node")
        for device in (level.get("devices") or "").split(","):
            known = lookup.get(device)
            if known is None:
                yield warning(f"{found.id}: resource {device} does not exist")
            elif known.element.get("class") != "stonith" and known.element.get("template") is None:
                yield warning(f"{found.id}: {device} not a stonith resource")


def _object(
    found: Object, lookup: dict[str, Object], nodes: set[str], book: AgentBook, default: str | None
) -> Iterator[Remark]:
    if found.keyword in ("primitive", "rsc_template", "alert"):
        for pair in obscured(found.element):
            yield warning(
                f"{found.id}: {pair.get('name')} is {HIDDEN_VALUE}, as `show` writes a secret; give the value itself"
            )
    if found.keyword in ("primitive", "rsc_template"):
        yield from of_agent(found, lookup, book, default)
        yield from (warning(f"{id}: {in_words(said)}") for id, said in unsupported.dlm_users(found.element))
        if calls_program(found.element):
            yield warning(f"{found.id}: {in_words(say('migration.calls-program'))}")
    if found.keyword == "bundle":
        yield from _shared_port(found.element)
    if found.keyword in ("primitive", "rsc_template", "group", "clone", "ms", "bundle"):
        yield from _meta(found)
        yield from _misplaced(found)
        yield from _shared_address(found)
        for text in lacking_capabilities(
            found, is_promotable(found.element) and found.element.tag != "bundle", lookup, book
        ):
            yield Remark(error=False, text=text, is_note=True)
    elif found.kind.section == "constraints":
        yield from _changed_constraint(found, lookup, nodes)
    elif found.keyword == "fencing_topology":
        yield from _topology(found, lookup, nodes)
    elif found.keyword == "alert":
        for pair in found.element.iterfind(".//instance_attributes/nvpair"):
            if chooses_code(name := pair.get("name") or ""):
                yield warning(
                    f"{found.id}: {name} is not given to the agent: it decides which code runs; set it in the agent itself"
                )
    elif found.keyword == "property" and _is_the_clusters(found.element):
        yield from _unknown(found, set(CLUSTER))
    elif found.keyword in ("rsc_defaults", "op_defaults"):
        known = _META_KNOWN if found.keyword == "rsc_defaults" else {*OP_ATTRIBUTES, "name"}
        yield from _unknown(found, set(known))
        role = found.element.find("nvpair[@name='target-role']")
        if found.keyword == "rsc_defaults" and role is not None and (role.get("value") or "").capitalize() not in ROLES:
            yield from _about(_target_role(found, role.get("value") or ""), role.get("id") or "")


def _is_the_clusters(options: Element) -> bool:
    """Return whether a property set holds cluster options.

    Other programs keep their own values in separate sets, such as the site states of SAP HANA.
    """
    return options.get("id") == PROPERTY_SET or any(
        pair.get("name") in CLUSTER for pair in options.iterchildren("nvpair")
    )


def _unknown(found: Object, known: set[str]) -> Iterator[Remark]:
    for pair in found.element.iterchildren("nvpair"):
        name = pair.get("name")
        if name is None or name in known:
            continue
        answer = without_effect(name) if found.keyword == "property" else None
        if (place := NEW_PLACES.get(name.replace("_", "-"))) is not None and answer is not None:
            yield warning(
                f"{found.id}: {name} is old and counts only until `crm configure upgrade`; set {place[1]} in {place[0]}"
            )
            continue
        if answer is None:
            yield unknown_name(f"{found.id}: unknown attribute '{name}'", did_you_mean(name, sorted(known)))
        elif name not in SILENT:
            yield warning(f"{found.id}: {name} has no effect here: {answer}")


def _shared_port(bundle: Element) -> Iterator[Remark]:
    """Warn if containers share a control port, because the second container on a machine would not start."""
    port, runtime, id = bundles.port_on_machine(bundle), bundles.runtime_of(bundle), bundle.get("id")
    if not port or runtime is None:
        return
    beside = (*bundle.itersiblings("bundle", preceding=True), *bundle.itersiblings("bundle"))
    for other in [each.get("id") for each in beside if bundles.port_on_machine(each) == port]:
        yield warning(
            f"{id}: {other} has control-port={port} too, so they cannot run on the same node; choose another port"
        )
    if runtime.get("replicas-per-host", "1") != "1":
        yield warning(
            f"{id}: replicas on the same node cannot share control-port={port}; give them addresses with ip-range-start"
        )


def _shared_address(found: Object) -> Iterator[Remark]:
    """Warn about a globally unique clone of IPaddr2.

    The agent shares an address through the iptables target CLUSTERIP, which kernels no longer have, so it would fail to
    start.
    """
    unique = found.element.find("meta_attributes/nvpair[@name='globally-unique']")
    if found.keyword != "clone" or unique is None or not is_true(unique.get("value")):
        return
    for primitive in found.element.iter("primitive"):
        if primitive.get("type") == "IPaddr2":
            yield warning(
                f"{found.id}: {primitive.get('id')} cannot be shared by several nodes: IPaddr2 needs CLUSTERIP, "
                "which kernels no longer have; use ocf:quorate:SharedAddress instead"
            )


def _meta(found: Object) -> Iterator[Remark]:
    for pairs in found.element.iterchildren("meta_attributes"):
        for pair in pairs.iterchildren("nvpair"):
            name, value = pair.get("name"), pair.get("value")
            if name is None:
                continue
            if name not in _META_KNOWN:
                yield unknown_name(f"{found.id}: unknown attribute '{name}'", did_you_mean(name, sorted(_META_KNOWN)))
            elif name == "target-role" and value is not None:
                yield from _target_role(found, value)
            elif (report := check_resource_option(name, value or "", found.id)) is not None:
                yield warning(report.message)


def _misplaced(found: Object) -> Iterator[Remark]:
    """Warn about a meta attribute that was written as a parameter, as in `clone all a clone-max=1` without `meta`."""
    if found.keyword in ("group", "clone", "ms"):
        for pair in found.element.iterfind("instance_attributes/nvpair"):
            name = pair.get("name") or ""
            if name in _META_KNOWN:
                yield warning(
                    f"{found.id}: {name} has no effect among the parameters; write: meta {name}={pair.get('value')}"
                )


def _target_role(found: Object, value: str) -> Iterator[Remark]:
    if value.capitalize() not in ROLES:
        yield error(f"{found.id}: target-role={value} is no role; one of {', '.join(ROLES)}")
    elif value.capitalize() in ("Promoted", "Unpromoted", "Master", "Slave") and found.kind.section == "resources":
        holders = (found.element, *found.element.iterancestors(*CLONES, "bundle"))
        if not any(is_promotable(each) for each in holders):
            yield error(
                f"{found.id}: target-role={value} makes sense for a promotable clone only; say Started or Stopped"
            )
