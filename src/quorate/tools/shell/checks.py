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

from quorate.model.agents.programs import is_unsafe_variable
from quorate.model.cib import Cib, bundles, unsupported, validate
from quorate.model.cib.old_defaults import NEW_LOCATION_BY_OLD_DEFAULT
from quorate.model.cib.pitfalls import ambiguous_dates, is_clustermon_with_agent
from quorate.model.cib.remotes import remote_and_guest_names
from quorate.model.cib.resolved import Resolver, resolve_resource
from quorate.model.fencing.advice import fencing_findings
from quorate.model.options import (
    CLUSTER_OPTIONS_BY_NAME,
    OPERATION_OPTIONS_BY_NAME,
    RESOURCE_OPTIONS_BY_NAME,
    check_cluster_options,
    check_resource_option,
    no_effect_reason,
)
from quorate.model.options.cluster import SILENTLY_IGNORED_OPTIONS
from quorate.model.options.lookup import overruled_option_warnings, truncation_warnings
from quorate.model.options.meta_values import invalid_number_warning, invalid_value_warning
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.reports import Diagnostic, Severity
from quorate.model.rules import rule_problems
from quorate.model.sentences import Sentence, say
from quorate.model.storage.dlm import DAEMON_AGENT as DLM_AGENT
from quorate.model.values import INFINITY
from quorate.model.words import error_message, in_words

from ..commands.retired import find_obsolete_settings, is_promotable
from .address_parameters import parameter_problems
from .agent_checks import (
    ConfigFinding,
    about,
    check_against_agent,
    check_default_stop_timeouts,
    check_unique_parameters,
    error_finding,
    missing_capability_messages,
    unknown_name_warning,
    warning_finding,
)
from .agents import AgentRegistry
from .fencing_advice import format_missing_device
from .language.constraints import ROLES
from .language.kinds import CLONE_TAGS, ConfigObject, Element, id_of, kind_of, objects
from .language.others import PROPERTY_SET_ID
from .language.render import HIDDEN_VALUE
from .language.resources import OP_ATTRIBUTES
from .language.spelling import spelling_hint
from .obscured import masked_pairs
from .structure import MERGED_KEYWORDS, constraints

if TYPE_CHECKING:
    from quorate.core.scheduler import Cluster

_KNOWN_META_ATTRIBUTES = frozenset(RESOURCE_OPTIONS_BY_NAME) | {
    "description",
    "container",
    "resource-stickiness",
    "isolation",
    "provides",
    "unfencing",
    # `quorate import --from keepalived` writes these.
    "imported-from",
    "import-digest",
    "import-sources",
    "used-keepalived",
}


def check_configuration(
    cib: Cib, changed_objects: Iterable[ConfigObject], registry: AgentRegistry, now: int
) -> list[ConfigFinding]:
    """Return all findings about the CIB, including the agent checks for `changed_objects`."""
    configuration, changed_objects = cib.configuration, tuple(changed_objects)
    findings = [_schema_finding(cib, report) for report in validate(cib)]
    if not findings:
        findings += _check_retired_syntax(cib)
    findings += _check_option_values(cib)
    findings += _check_overruled_options(cib)
    if configuration.find("resources//primitive") is None:
        return findings
    if not any(finding.is_error for finding in findings):
        findings += _check_with_scheduler(cib, changed_objects, registry, now)
        findings += _check_split_brain_protection(cib, now)
        findings += (
            ConfigFinding(is_error=False, message=message, is_note=True) for message in fencing_findings(cib, now)
        )
        findings += _check_dangerous_settings(cib, now)
        findings += _check_unmonitored(cib, changed_objects)
        findings += check_default_stop_timeouts(cib, changed_objects, registry, now)
        findings += _check_database_storage(cib, changed_objects)
    objects_by_id = {obj.id: obj for obj in objects(configuration) if obj.keyword != "node"}
    nodes = {obj.id for obj in objects(configuration) if obj.keyword == "node"} | set(
        remote_and_guest_names(configuration)
    )
    for constraint in constraints(configuration):
        findings += _with_source_id(_check_constraint(constraint, objects_by_id, nodes), constraint.get("id") or "")
    resolver = Resolver(configuration, now)
    findings += check_unique_parameters(changed_objects, resolver, registry)
    for obj in changed_objects:
        findings += _with_source_id(_check_object(obj, objects_by_id, nodes, registry, resolver), obj.id)
        findings += (
            ConfigFinding(is_error=False, message=about(obj.id, message), source_id=obj.id)
            for message in truncation_warnings(obj.element)
        )
        findings += (
            ConfigFinding(is_error=False, message=about(obj.id, message), source_id=obj.id)
            for _, message in ambiguous_dates(obj.element)
        )
        problems = rule_problems(obj.element, now)
        findings += (
            ConfigFinding(is_error=True, message=about(obj.id, message), source_id=obj.id) for message in problems
        )
    return _without_repeats(findings)


def _without_repeats(findings: Collection[ConfigFinding]) -> list[ConfigFinding]:
    """Drop equal findings, and those that an error repeats with a remedy."""
    remedied = {finding.text.rpartition("; ")[0] for finding in findings if finding.is_error}
    return [finding for finding in dict.fromkeys(findings) if finding.text not in remedied]


def _with_source_id(findings: Iterable[ConfigFinding], source_id: str) -> Iterator[ConfigFinding]:
    """Set `source_id` on each finding that has none yet."""
    return (
        finding if finding.source_id else msgspec.structs.replace(finding, source_id=source_id) for finding in findings
    )


def source_id_of(element: Element) -> str:
    """Return the id that identifies the input line that produced `element`.

    This is the id of the enclosing object. For an nvpair in an object that several lines add to (such as `property`),
    it is the pair's own id.
    """
    for ancestor in (element, *element.iterancestors()):
        kind = kind_of(ancestor)
        if kind is not None:
            return (
                element.get("id") or ""
                if element.tag == "nvpair" and kind.keyword in MERGED_KEYWORDS
                else id_of(ancestor)
            )
    return ""


def _schema_finding(cib: Cib, report: Diagnostic) -> ConfigFinding:
    """Convert a schema validation error to a finding, attributed to the input line that caused it if that is known."""
    element = (
        cib.find_id(report.location.id) if report.location is not None and report.location.id is not None else None
    )
    if element is None:
        return error_finding(report.localized_message)
    return ConfigFinding(is_error=True, message=report.localized_message, source_id=source_id_of(element))


def _check_with_scheduler(
    cib: Cib, changed_objects: Collection[ConfigObject], registry: AgentRegistry, now: int
) -> Iterator[ConfigFinding]:
    from quorate.core.scheduler import unpack

    cluster = unpack(cib.copy().root, now)
    yield from _check_banned_everywhere(
        cluster, {obj.id for obj in changed_objects if obj.element.tag == "rsc_location"}
    )
    for message in cluster.messages:
        if message.code == "no-fencing-device":
            yield error_finding(format_missing_device(cib, cluster, {obj.id for obj in changed_objects}, registry, now))
        elif message.level == "error" and message.code != "option-value":  # option values are checked separately
            owner, problem = message.object_id, message.localized_message
            yield error_finding(about(owner, problem) if owner and owner not in message.text else problem)


def _check_banned_everywhere(cluster: Cluster, changed_ids: Collection[str]) -> Iterator[ConfigFinding]:
    """Warn if a changed location constraint leaves a resource banned from every node.

    Rules that depend on node attributes or on the time are ignored, because their result can change at any moment, as
    with `pingd` before the first ping.
    """
    from quorate.core.scheduler.cluster import Role
    from quorate.core.scheduler.constraints import read_constraints

    if not changed_ids or not cluster.nodes:
        return
    transient_ids = {
        constraint.get("id")
        for constraint in cluster.cib.iterfind("configuration/constraints/rsc_location")
        if _is_transient(constraint)
    }
    locations = read_constraints(cluster).locations
    for rsc in cluster.all_resources:
        bans: dict[str, set[int]] = {}
        for location in locations.get(rsc, ()):
            if location.role is Role.UNKNOWN and location.id not in transient_ids:
                bans.setdefault(location.id, set()).update(
                    node.index for node, score in location.scores.items() if score <= -INFINITY
                )
        bans = {name: nodes for name, nodes in bans.items() if nodes}
        changed_ban = next((name for name in bans if name in changed_ids), None)
        if changed_ban is not None and len(set().union(*bans.values())) == len(cluster.nodes):
            yield ConfigFinding(
                is_error=False,
                message=say("checks.banned-everywhere", name=rsc.id, bans=tuple(bans)),
                source_id=changed_ban,
            )


def _is_transient(location: Element) -> bool:
    """Return whether a location constraint depends on the time or on a node attribute that is not built in."""
    attribute_names = (expression.get("attribute", "") for expression in location.iter("expression"))
    return next(location.iter("date_expression"), None) is not None or any(
        not name.startswith("#") for name in attribute_names
    )


def _check_retired_syntax(cib: Cib) -> Iterator[ConfigFinding]:
    for usage in find_obsolete_settings(cib.root):
        yield ConfigFinding(
            is_error=usage.is_error,
            message=usage.text,
            source_id=source_id_of(usage.element),
            is_note=not usage.is_error,
        )


def _check_option_values(cib: Cib) -> Iterator[ConfigFinding]:
    for report in check_cluster_options(cib.root):
        if report.severity is Severity.ERROR:
            yield ConfigFinding(
                is_error=True,
                message=report.problem,
                source_id=(report.location.id or "") if report.location is not None else "",
            )


def _check_overruled_options(cib: Cib) -> Iterator[ConfigFinding]:
    for report in overruled_option_warnings(cib.root):
        yield ConfigFinding(
            is_error=False,
            message=report.problem,
            source_id=(report.location.id or "") if report.location is not None else "",
        )


def _check_split_brain_protection(cib: Cib, now: int) -> Iterator[ConfigFinding]:
    from quorate.core.scheduler.outcome import resources_refused_without_protection

    # the cluster option, and its value, with which an operator accepts the risk of a split brain
    from quorate.model.options.cluster import ACCEPTED, TWO_NODE_DEFENCE_OPTION

    names = resources_refused_without_protection(cib.root, now)
    if names:
        text = (
            f"without fencing and without an arbiter, nodes that lose contact would each run {', '.join(names)}: "
            "no failover, and starts may be refused, until fencing or an arbiter is configured, or "
            f"{TWO_NODE_DEFENCE_OPTION}={ACCEPTED} is set"
        )
        yield ConfigFinding(is_error=False, message=text, is_note=True)


def _check_dangerous_settings(cib: Cib, now: int) -> Iterator[ConfigFinding]:
    from quorate.diagnosis.doctor import format_dangerous_settings

    for text in format_dangerous_settings(cib, now):
        yield ConfigFinding(is_error=False, message=text, is_note=True)


def _check_unmonitored(cib: Cib, changed_objects: Iterable[ConfigObject]) -> Iterator[ConfigFinding]:
    """Yield a note if a changed resource has no monitor operation."""
    primitives = [obj.element for obj in changed_objects if obj.keyword == "primitive"]
    if all(element.find("operations/op[@name='monitor']") is not None for element in primitives):
        return
    from quorate.diagnosis.doctor import unmonitored_ids

    names = tuple(unmonitored_ids(cib, primitives))
    if names:
        text = f"{in_words(say('doctor.no-monitor', names=names))} (`crm configure monitor {names[0]} 20s:30s`)"
        yield ConfigFinding(is_error=False, message=text, is_note=True)


def _check_database_storage(cib: Cib, changed_objects: Iterable[ConfigObject]) -> Iterator[ConfigFinding]:
    """Yield a note for each database whose data would not move with it.

    This is only a note, because the next input line may give a new database its disk.
    """
    primitives = list(
        dict.fromkeys(primitive for obj in changed_objects for primitive in obj.element.iter("primitive"))
    )
    if not primitives:
        return
    from quorate.diagnosis.doctor import databases_with_local_data

    for name in databases_with_local_data(cib, primitives):
        text = f"{in_words(say('advice.data-stays', service=name))}. {in_words(say('advice.take-data-along'))}"
        yield ConfigFinding(is_error=False, message=text, is_note=True)


def _check_constraint(
    constraint: Element, objects_by_id: dict[str, ConfigObject], nodes: set[str]
) -> Iterator[ConfigFinding]:
    constraint_id = constraint.get("id") or ""
    names = [constraint.get(a) for a in ("rsc", "with-rsc", "first", "then")]
    names += [ref.get("id") for ref in constraint.iter("resource_ref")]
    for name in dict.fromkeys(reference for reference in names if reference):
        obj = objects_by_id.get(name)
        if obj is None:
            continue  # the schema check has already reported this
        parent = obj.element.getparent()
        if obj.element.tag == "primitive" and parent is not None and parent.tag in CLONE_TAGS:
            yield error_finding(say("checks.inside-clone", owner=constraint_id, name=name, parent=parent.get("id", "")))
    pattern = constraint.get("rsc-pattern")
    if pattern is not None:
        try:
            compile_pattern(pattern.removeprefix("!"))
        except PatternError as pattern_error:
            yield error_finding(
                say("checks.bad-pattern", owner=constraint_id, pattern=pattern, why=error_message(pattern_error))
            )
    for rule in constraint.iter("rule"):
        role = rule.get("role")
        if role is not None and role.capitalize() not in ROLES:
            yield error_finding(say("checks.bad-role", owner=constraint_id, value=repr(role), roles=tuple(ROLES)))


def _check_changed_constraint(
    obj: ConfigObject, objects_by_id: dict[str, ConfigObject], nodes: set[str]
) -> Iterator[ConfigFinding]:
    element = obj.element
    node = element.get("node")
    if node is not None and node not in nodes:
        yield ConfigFinding(is_error=False, message=_format_unknown_node(obj, node), is_misspelt=True)
    names = [element.get(a) for a in ("rsc", "with-rsc")]
    names += [ref.get("id") for ref in element.iter("resource_ref")]
    if element.tag == "rsc_colocation":
        for name in dict.fromkeys(reference for reference in names if reference):
            parent = objects_by_id[name].element.getparent() if name in objects_by_id else None
            if parent is not None and parent.tag == "group":
                yield warning_finding(say("checks.inside-group", owner=obj.id, name=name, parent=parent.get("id", "")))


def _format_unknown_node(obj: ConfigObject, node: str) -> Sentence:
    return say("checks.no-node", owner=obj.id, node=node)


def _check_topology(
    obj: ConfigObject, objects_by_id: dict[str, ConfigObject], nodes: set[str]
) -> Iterator[ConfigFinding]:
    for level in obj.element.iterchildren("fencing-level"):
        target = level.get("target")
        if target is not None and target not in nodes:
            yield warning_finding(_format_unknown_node(obj, target))
        for device in (level.get("devices") or "").split(","):
            device_object = objects_by_id.get(device)
            if device_object is None:
                yield warning_finding(say("checks.no-resource", owner=obj.id, name=device))
            elif not resolve_resource(device_object.element).is_fence_device:
                yield warning_finding(say("checks.no-fence-device", owner=obj.id, name=device))


def _check_object(
    obj: ConfigObject,
    objects_by_id: dict[str, ConfigObject],
    nodes: set[str],
    registry: AgentRegistry,
    resolver: Resolver,
) -> Iterator[ConfigFinding]:
    if obj.keyword in ("primitive", "rsc_template", "alert"):
        # the nvpairs whose value is the mask that `show` prints for a secret
        for pair in masked_pairs(obj.element):
            yield warning_finding(say("checks.masked", owner=obj.id, name=pair.get("name", ""), mask=HIDDEN_VALUE))
    if obj.keyword in ("primitive", "rsc_template"):
        yield from check_against_agent(obj, objects_by_id, registry, resolver)
        for id, message in unsupported.dlm_users(obj.element):
            if not any(other.element.get("type") == DLM_AGENT for other in objects_by_id.values()):
                yield warning_finding(about(id, message))
        if is_clustermon_with_agent(obj.element):
            # ClusterMon is configured to call an external program on cluster events, which is not supported
            yield warning_finding(about(obj.id, say("migration.calls-program")))
    if obj.keyword == "primitive":
        yield from map(error_finding, parameter_problems(obj.element))
    if obj.keyword == "bundle":
        yield from _check_control_port(obj.element)
    if obj.keyword in ("primitive", "rsc_template", "group", "clone", "ms", "bundle"):
        yield from _check_meta_attributes(obj)
        yield from _check_misplaced_meta(obj)
        yield from _check_fence_members(obj, resolver)
        for message in missing_capability_messages(obj, resolver, registry):
            yield ConfigFinding(is_error=False, message=message, is_note=True)
    elif obj.kind.section == "constraints":
        yield from _check_changed_constraint(obj, objects_by_id, nodes)
    elif obj.keyword == "fencing_topology":
        yield from _check_topology(obj, objects_by_id, nodes)
    elif obj.keyword == "alert":
        for pair in obj.element.iterfind(".//instance_attributes/nvpair"):
            if is_unsafe_variable(name := pair.get("name") or ""):
                yield warning_finding(
                    f"{obj.id}: {name} is not given to the agent: it decides which code runs; set it in the agent itself"
                )
    elif obj.keyword == "property" and _has_cluster_options(obj.element):
        yield from _check_option_names(obj, set(CLUSTER_OPTIONS_BY_NAME))
    elif obj.keyword in ("rsc_defaults", "op_defaults"):
        known_names = _KNOWN_META_ATTRIBUTES if obj.keyword == "rsc_defaults" else {*OP_ATTRIBUTES, "name"}
        yield from _check_option_names(obj, set(known_names))
        yield from _check_default_values(obj)
        role = obj.element.find("nvpair[@name='target-role']")
        if obj.keyword == "rsc_defaults" and role is not None and (role.get("value") or "").capitalize() not in ROLES:
            yield from _with_source_id(_check_target_role(obj, role.get("value") or ""), role.get("id") or "")


def _has_cluster_options(options: Element) -> bool:
    """Return whether a property set holds cluster options.

    Other programs keep their own values in separate sets, such as the site states of SAP HANA.
    """
    return options.get("id") == PROPERTY_SET_ID or any(
        pair.get("name") in CLUSTER_OPTIONS_BY_NAME for pair in options.iterchildren("nvpair")
    )


def _check_option_names(obj: ConfigObject, known_names: set[str]) -> Iterator[ConfigFinding]:
    for pair in obj.element.iterchildren("nvpair"):
        name = pair.get("name")
        if name is None or name in known_names:
            continue
        explanation = no_effect_reason(name) if obj.keyword == "property" else None
        # `new_location` is the (section, name) of the setting that replaces a deprecated option
        if (
            new_location := NEW_LOCATION_BY_OLD_DEFAULT.get(name.replace("_", "-"))
        ) is not None and explanation is not None:
            yield warning_finding(
                f"{obj.id}: {name} is deprecated and applies only until `crm configure upgrade`; set {new_location[1]} in {new_location[0]}"
            )
            continue
        if explanation is None:
            yield _unknown_attribute_warning(obj, name, known_names)
        elif name not in SILENTLY_IGNORED_OPTIONS:
            yield warning_finding(say("checks.no-effect", owner=obj.id, name=name, why=explanation))


def _check_control_port(bundle: Element) -> Iterator[ConfigFinding]:
    """Warn if containers share a control port, because the second container on a machine would not start."""
    port, runtime, bundle_id = bundles.host_control_port(bundle), bundles.runtime_of(bundle), bundle.get("id")
    if not port or runtime is None:
        return
    other_bundles = (*bundle.itersiblings("bundle", preceding=True), *bundle.itersiblings("bundle"))
    for other_bundle_id in [
        sibling.get("id") for sibling in other_bundles if bundles.host_control_port(sibling) == port
    ]:
        yield warning_finding(
            f"{bundle_id}: {other_bundle_id} has control-port={port} too, so they cannot run on the same node; choose another port"
        )
    if runtime.get("replicas-per-host", "1") != "1":
        yield warning_finding(
            f"{bundle_id}: replicas on the same node cannot share control-port={port}; give them addresses with ip-range-start"
        )


def _check_meta_attributes(obj: ConfigObject) -> Iterator[ConfigFinding]:
    for attribute_set in obj.element.iterchildren("meta_attributes"):
        for pair in attribute_set.iterchildren("nvpair"):
            name, value = pair.get("name"), pair.get("value")
            if name is None:
                continue
            if name not in _KNOWN_META_ATTRIBUTES:
                yield _unknown_attribute_warning(obj, name, _KNOWN_META_ATTRIBUTES)
            elif name == "target-role" and value is not None:
                yield from _check_target_role(obj, value)
            elif (report := check_resource_option(name, value or "", obj.id)) is not None:
                yield warning_finding(report.problem)
            elif (problem := invalid_number_warning(name, value or "")) is not None:
                yield warning_finding(about(obj.id, problem))


def _unknown_attribute_warning(obj: ConfigObject, name: str, known_names: Collection[str]) -> ConfigFinding:
    problem = say("checks.unknown-attribute", owner=obj.id, name=name)
    return unknown_name_warning(problem, spelling_hint(name, sorted(known_names)))


def _check_default_values(obj: ConfigObject) -> Iterator[ConfigFinding]:
    options = RESOURCE_OPTIONS_BY_NAME if obj.keyword == "rsc_defaults" else OPERATION_OPTIONS_BY_NAME
    for pair in obj.element.iterfind("nvpair[@value]"):
        name = pair.get("name", "")
        if name != "target-role" and (problem := invalid_value_warning(options, name, pair.get("value", ""))):
            yield ConfigFinding(is_error=False, message=about(obj.id, problem), source_id=pair.get("id", ""))


def _check_fence_members(obj: ConfigObject, resolver: Resolver) -> Iterator[ConfigFinding]:
    """Warn about a fence device in a group of services. A group of nothing but devices harms no service."""
    members = [resolver.resource(member) for member in obj.element.iterchildren("primitive")]
    if obj.keyword == "group" and not all(member.is_fence_device for member in members):
        for device in (member.id for member in members if member.is_fence_device):
            yield warning_finding(say("checks.device-in-group", owner=obj.id, name=device))


def _check_misplaced_meta(obj: ConfigObject) -> Iterator[ConfigFinding]:
    """Warn about a meta attribute that was written as a parameter, as in `clone all a clone-max=1` without `meta`."""
    if obj.keyword in ("group", "clone", "ms"):
        for pair in obj.element.iterfind("instance_attributes/nvpair"):
            name = pair.get("name") or ""
            if name in _KNOWN_META_ATTRIBUTES:
                yield warning_finding(
                    say("checks.misplaced-meta", owner=obj.id, name=name, value=pair.get("value", ""))
                )


def _check_target_role(obj: ConfigObject, value: str) -> Iterator[ConfigFinding]:
    if value.capitalize() not in ROLES:
        yield error_finding(say("checks.bad-role", owner=obj.id, value=f"target-role={value}", roles=tuple(ROLES)))
    elif value.capitalize() in ("Promoted", "Unpromoted", "Master", "Slave") and obj.kind.section == "resources":
        enclosing_elements = (obj.element, *obj.element.iterancestors(*CLONE_TAGS, "bundle"))
        if not any(is_promotable(holder) for holder in enclosing_elements):
            yield error_finding(say("checks.role-needs-promotable", owner=obj.id, value=value))
