"""Checks resources against their agents' metadata: the agent itself, its parameters and its operations.

The module also defines `ConfigFinding`, the result type of all configuration checks in the shell (see `checks`). A
`ConfigObject` is one configuration object of the crm language, such as a primitive or a constraint.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator

import msgspec

from quorate.model.agents import AgentMetadata
from quorate.model.cib import Cib
from quorate.model.cib.resolved import META, ResolvedResource, Resolver
from quorate.model.cib.stop_timeouts import format_stop_timeout_command, resources_that_must_stop
from quorate.model.dates.time import format_interval, parse_interval_ms
from quorate.model.options import FENCING_OPTIONS_BY_NAME
from quorate.model.sentences import LocalizedText, Sentence, say, with_remedy
from quorate.model.values import is_true
from quorate.model.words import in_words

from .agents import AgentRegistry, agent_spec_of
from .language.kinds import ConfigObject, Element
from .language.spelling import spelling_hint


class ConfigFinding(msgspec.Struct, frozen=True, kw_only=True):
    """An error, a warning or a note about the configuration."""

    is_error: bool
    message: LocalizedText
    source_id: str = ""  # the id that identifies the offending input line, if any (see `checks.source_id_of`)
    is_note: bool = False  # extra advice, which crmsh would not print
    is_from_metadata: bool = False  # a note that cannot be derived from the configuration alone
    is_misspelt: bool = False  # a warning about an unknown name that is probably a typo

    @property
    def text(self) -> str:
        """The message in English."""
        return in_words(self.message)


def error_finding(message: LocalizedText) -> ConfigFinding:
    return ConfigFinding(is_error=True, message=message)


def warning_finding(message: LocalizedText) -> ConfigFinding:
    return ConfigFinding(is_error=False, message=message)


def about(owner: str, problem: LocalizedText) -> Sentence:
    return say("flaws.at", place=owner, problem=problem)


def unknown_name_warning(problem: Sentence, hint: LocalizedText) -> ConfigFinding:
    """Return the warning about an unknown name.

    `hint` is the "did you mean" suffix that names a similar known name. If it is empty, the name may be user-defined
    and does not count as a typo.
    """
    return ConfigFinding(
        is_error=False, message=say("checks.with-hint", problem=problem, hint=hint), is_misspelt=bool(hint)
    )


# the cluster passes these to fence agents
_CLUSTER_SUPPLIED_PARAMETERS = frozenset({"action", "plug", "port", "nodename", "uuid"})
_ALWAYS_ALLOWED_PARAMETERS = frozenset({"trace_ra", "trace_file", "trace_dir", "trace_log"})
_ACTIONS_WITH_CHECKED_DEFAULT_TIMEOUT = ("start", "stop")
# Options of an operation. A typo in one of these names would go unnoticed, because it becomes a parameter for the
# agent.
_OPERATION_OPTIONS = ("interval", "timeout", "start-delay", "on-fail")
# If the agent lacks an operation with one of these names, that is a warning rather than an error. pcs writes such
# operations into the configuration, and they remain after a newer agent has dropped them.
_OPTIONAL_ACTIONS = frozenset({"reload", "reload-agent", "status", "validate-all", "meta-data"})
_OPERATION_NAMES = frozenset({"monitor", "start", "stop", "promote", "demote", "notify", "migrate_to", "migrate_from"})


def check_against_agent(
    obj: ConfigObject, objects_by_id: dict[str, ConfigObject], registry: AgentRegistry, resolver: Resolver
) -> Iterator[ConfigFinding]:
    """Check a primitive or template against its agent's metadata."""
    resource = resolver.resource(obj.element)
    if resource.template is None and (template_id := obj.element.get("template")) is not None:
        known_templates = [other.id for other in objects_by_id.values() if other.keyword == "rsc_template"]
        yield error_finding(
            say("checks.no-template", owner=obj.id, name=template_id, hint=spelling_hint(template_id, known_templates))
        )
        return
    agent = resource.agent_xml
    spec = agent_spec_of(agent)
    metadata = registry.metadata(spec)
    if registry.never_runs_agents:
        return
    if metadata is None:
        if not registry.is_stonith_plugin(agent):
            yield error_finding(about(spec, registry.explain_missing_metadata(spec)))
        else:
            message = say("checks.old-plugin", owner=obj.id, agent=spec)
            yield ConfigFinding(is_error=False, message=message, is_note=True)
        return
    yield from _check_parameters(obj, resource, metadata)
    yield from _check_operations(obj, resource, metadata)


def _check_parameters(
    obj: ConfigObject, resource: ResolvedResource, metadata: AgentMetadata
) -> Iterator[ConfigFinding]:
    parameters, is_fence = _written_parameters(obj.element), resource.is_fence_device
    configured_names = {*parameters, *(name for sets in resource.parameter_sets for name in sets.names())}
    names = {parameter.name for parameter in metadata.parameters}
    allowed_names = (
        names
        | _ALWAYS_ALLOWED_PARAMETERS
        | (set(FENCING_OPTIONS_BY_NAME) | {"stonith-timeout", "priority"} if is_fence else set())
    )
    if obj.keyword == "primitive":
        for parameter in metadata.parameters:
            if not parameter.required or (
                is_fence and (parameter.name in _CLUSTER_SUPPLIED_PARAMETERS or parameter.default is not None)
            ):
                continue
            aliases = {
                p.name for p in metadata.parameters if parameter.obsoletes == p.name or p.obsoletes == parameter.name
            }
            if not ({parameter.name} | aliases) & configured_names:
                yield error_finding(say("checks.parameter-missing", owner=obj.id, name=parameter.name))
    for name in parameters:
        if name not in allowed_names:
            hint = (
                say("checks.did-you-mean", name=f"'$id={parameters[name]}'")
                if name == "id"
                else spelling_hint(name, sorted(allowed_names - _ALWAYS_ALLOWED_PARAMETERS))
            )
            yield error_finding(say("checks.parameter-unknown", owner=obj.id, name=name, hint=hint))


def check_unique_parameters(
    changed_objects: Iterable[ConfigObject], resolver: Resolver, registry: AgentRegistry
) -> Iterator[ConfigFinding]:
    """Warn if a changed primitive shares the values of unique parameters, such as an IP address, with another.

    Both resources would run and take the address or device from each other.
    """
    changed = [resolver.resource(obj.element) for obj in changed_objects if obj.keyword == "primitive"]
    changed_ids = {primitive.id for primitive in changed}
    unique_groups_by_agent = {
        spec: _unique_groups(registry.metadata(spec))
        for spec in {primitive.agent for primitive in changed if primitive.agent_class == "ocf"}
    }
    first_owners: dict[tuple[str, str], str] = {}
    for primitive in resolver.primitives() if unique_groups_by_agent else ():
        spec, parameters = primitive.agent, primitive.parameters()
        for names in unique_groups_by_agent.get(spec, ()):
            if not all(parameters.get(name) for name in names):
                continue
            pairs = " ".join(f"{name}={parameters[name]}" for name in names)
            first_owner = first_owners.setdefault((spec, pairs), primitive.id)
            if first_owner != primitive.id and {first_owner, primitive.id} & changed_ids:
                changed_id, existing_id = (
                    (primitive.id, first_owner) if primitive.id in changed_ids else (first_owner, primitive.id)
                )
                yield ConfigFinding(
                    is_error=False,
                    message=say("checks.not-unique", owner=changed_id, other=existing_id, pairs=pairs),
                    source_id=changed_id,
                )


def _unique_groups(metadata: AgentMetadata | None) -> list[list[str]]:
    """Return the names of the agent's unique parameters, grouped by OCF unique group."""
    groups: dict[str, list[str]] = {}
    for parameter in metadata.parameters if metadata is not None else ():
        if parameter.unique:
            groups.setdefault(parameter.unique_group or parameter.name, []).append(parameter.name)
    return list(groups.values())


def _written_parameters(element: Element) -> dict[str, str | None]:
    return {
        pair.get("name") or "": pair.get("value")
        for pair in element.iterfind("instance_attributes/nvpair")
        if pair.get("id-ref") is None
    }


def _check_operations(
    obj: ConfigObject, resource: ResolvedResource, metadata: AgentMetadata
) -> Iterator[ConfigFinding]:
    seen_monitors: set[tuple[str, str, str]] = set()
    for op in resource.operations:
        if obj.element in op.xml.iterancestors():  # An inherited operation is checked where it is written.
            timeout = op.xml.get("timeout") or _own_timeout(resource, op.name, op.interval_ms)
            yield from _check_operation(resource, op.xml, timeout, metadata, seen_monitors)
    for name in _ACTIONS_WITH_CHECKED_DEFAULT_TIMEOUT:
        advised_action = metadata.action(name)
        if advised_action is None or advised_action.timeout_ms is None or _own_timeout(resource, name, 0) is not None:
            continue
        default_timeout = resource.operation_meta(name).get("timeout")
        if default_timeout is not None and (_milliseconds(default_timeout) or 0) < advised_action.timeout_ms:
            yield warning_finding(
                say(
                    "checks.short-inherited-timeout",
                    owner=obj.id,
                    operation=name,
                    timeout=default_timeout,
                    advice=_format_advice(resource, name, advised_action.timeout_ms),
                )
            )


def check_default_stop_timeouts(
    cib: Cib, changed_objects: Collection[ConfigObject], registry: AgentRegistry, now: int
) -> Iterator[ConfigFinding]:
    """Yield a note for each unchanged primitive to which changed defaults give a stop timeout below its agent's advice.

    `check_against_agent` reports the changed primitives.
    """
    if not any(obj.keyword == "op_defaults" for obj in changed_objects):
        return
    changed_ids = {obj.id for obj in changed_objects}
    for resource in resources_that_must_stop(cib, now):
        is_changed = resource.id in changed_ids or resource.xml.get("template") in changed_ids
        is_affected = not is_changed and resource.names_timeout("stop") and _own_timeout(resource, "stop", 0) is None
        metadata = registry.metadata(resource.agent) if is_affected else None
        stop = metadata.action("stop") if metadata is not None else None
        if stop is not None and stop.timeout_ms and (timeout_ms := resource.timeout_ms("stop")) < stop.timeout_ms:
            message = say(
                "checks.short-stop",
                owner=resource.id,
                timeout=format_interval(timeout_ms),
                advice=_format_advice(resource, "stop", stop.timeout_ms),
            )
            yield ConfigFinding(
                is_error=False, message=message, source_id=resource.id, is_note=True, is_from_metadata=True
            )


def _format_advice(resource: ResolvedResource, operation: str, advised_ms: int) -> Sentence:
    command = f" (`{format_stop_timeout_command(resource, advised_ms)}`)" if operation == "stop" else ""
    return say("checks.recommends", time=format_interval(advised_ms), command=command)


def _own_timeout(resource: ResolvedResource, name: str, interval_ms: int) -> str | None:
    return resource.operation_meta(name, interval_ms, with_defaults=False).get("timeout")


def _check_operation(
    resource: ResolvedResource,
    op: Element,
    timeout: str | None,
    metadata: AgentMetadata,
    seen_monitors: set[tuple[str, str, str]],
) -> Iterator[ConfigFinding]:
    name, interval = op.get("name") or "", op.get("interval") or "0"
    for attribute in ("interval", "timeout", "start-delay"):
        value = op.get(attribute)
        if value and _milliseconds(value) is None:
            yield warning_finding(
                say("checks.bad-time", owner=resource.id, attribute=attribute, value=value, operation=name)
            )
    advised_action = metadata.action(name, op.get("role"))
    if advised_action is None and name not in _OPERATION_NAMES and not metadata.has_action(name):
        hint = spelling_hint(name, sorted({*_OPERATION_NAMES, *(action.name for action in metadata.actions)}))
        if name in _OPTIONAL_ACTIONS:
            yield warning_finding(say("checks.operation-undeclared", owner=resource.id, name=name))
        else:
            yield error_finding(say("checks.operation-unknown", owner=resource.id, name=name, hint=hint))
        return
    for pair in op.iterfind("instance_attributes/nvpair"):
        if hint := spelling_hint(pair.get("name") or "", _OPERATION_OPTIONS):
            yield unknown_name_warning(
                say("checks.no-operation-option", owner=resource.id, name=pair.get("name", ""), operation=name),
                hint,
            )
    if name == "monitor":
        interval_ms = _milliseconds(interval)
        if interval_ms == 0:
            advised_ms = advised_action.interval_ms if advised_action is not None else None
            problem = say("checks.monitor-once", owner=resource.id)
            yield warning_finding(
                with_remedy(problem, _format_advice(resource, name, advised_ms) if advised_ms else "")
            )
        key = (name, str(interval_ms), "")
        if key in seen_monitors:
            yield warning_finding(say("checks.monitor-twice", owner=resource.id, interval=interval))
        seen_monitors.add(key)
    if timeout is not None and advised_action is not None and advised_action.timeout_ms is not None:
        if (_milliseconds(timeout) or 0) < advised_action.timeout_ms:
            yield warning_finding(
                say(
                    "checks.short-timeout",
                    owner=resource.id,
                    operation=name,
                    timeout=timeout,
                    advice=_format_advice(resource, name, advised_action.timeout_ms),
                )
            )


def _milliseconds(text: str) -> int | None:
    if not re.match(r"\s*\d", text):
        return None
    return parse_interval_ms(text, None)


# Checks for capabilities that the configuration needs and the agent lacks: promotion and live migration.


def missing_capability_messages(obj: ConfigObject, resolver: Resolver, registry: AgentRegistry) -> Iterator[Sentence]:
    """Yield a message for each action that the configuration needs from an agent in `obj` and that the agent lacks."""
    promotable = resolver.resource(obj.element).is_promotable
    for primitive in map(resolver.resource, obj.element.iter("primitive")):
        spec = primitive.agent
        metadata = registry.metadata(spec)
        if metadata is None or not spec.startswith("ocf:"):
            continue
        if promotable and not metadata.has_action("promote"):
            yield say("checks.no-promotion", owner=obj.id, agent=spec, name=primitive.id)
        if is_true(primitive.own_values(META).get("allow-migrate")) and not (
            metadata.has_action("migrate_to") and metadata.has_action("migrate_from")
        ):
            yield say("checks.no-migration", owner=primitive.id, agent=spec)
