"""Turns agent metadata and option declarations into the parameters from which the web console generates its forms."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from quorate.model.agents import AgentMetadata
from quorate.model.options import FENCING_OPTIONS, Option, ValueKind

from ..configuration_values import Agent, Operation, Parameter

FENCE_PREFIX = "stonith:"
# Metadata does not say which optional parameters matter, but resource agents list the important ones first.
LEADING_PARAMETERS = 3
_COMMON_FENCE_PARAMETERS = ("ip", "username", "password", "pcmk_host_list", "pcmk_host_map")
_TARGET_PARAMETERS = ("action", "plug", "port", "nodename", "uuid")  # The cluster passes these to a fence agent.
_RECOMMENDED_OPERATIONS = ("start", "stop", "monitor", "promote", "demote")
_FENCE_MONITOR = Operation(name="monitor", interval="60s")


def describe_agent(name: str, metadata: AgentMetadata) -> Agent:
    is_fence = name.startswith(FENCE_PREFIX)
    parameters = list(_agent_parameters(metadata, is_fence=is_fence))
    if is_fence:
        options = (option for option in FENCING_OPTIONS if metadata.parameter(option.name) is None)
        parameters += describe_options(options, _COMMON_FENCE_PARAMETERS)
    return Agent(
        name=name,
        summary=metadata.short_description,
        description=metadata.long_description,
        parameters=tuple(parameters),
        operations=(_FENCE_MONITOR,) if is_fence else _recommended_operations(metadata),
    )


def _agent_parameters(metadata: AgentMetadata, *, is_fence: bool) -> Iterator[Parameter]:
    for position, parameter in enumerate(metadata.parameters):
        if parameter.deprecated:
            continue
        is_supplied = is_fence and (parameter.name in _TARGET_PARAMETERS or parameter.default is not None)
        is_required = parameter.required and not is_supplied
        is_common = parameter.name in _COMMON_FENCE_PARAMETERS if is_fence else position < LEADING_PARAMETERS
        yield Parameter(
            name=parameter.name,
            kind=parameter.kind,
            summary=parameter.short_description,
            description=parameter.long_description,
            default=parameter.default or "",
            values=parameter.values,
            is_required=is_required,
            is_advanced=not (is_required or is_common),
        )


def describe_options(options: Iterable[Option], common_names: tuple[str, ...]) -> list[Parameter]:
    """Return the options that a user may set. All but `common_names` count as advanced."""
    return [
        Parameter(
            name=option.name,
            kind=option.kind.value,
            summary=option.summary,
            description=option.description,
            default=option.default or "",
            values=option.values if option.kind is ValueKind.SELECT else (),
            is_advanced=option.name not in common_names,
        )
        for option in options
        if not (option.generated or option.deprecated)
    ]


def _recommended_operations(metadata: AgentMetadata) -> tuple[Operation, ...]:
    """Return one operation for each action and role. Monitors are told apart by their intervals, so these must differ."""
    operations: dict[tuple[str, str], Operation] = {}
    intervals_ms: set[int] = set()
    for action in metadata.actions:
        role = (action.role or "") if action.name == "monitor" else ""
        if action.name not in _RECOMMENDED_OPERATIONS or (action.name, role) in operations:
            continue
        interval_ms = 0
        if action.name == "monitor":
            interval_ms = action.interval_ms or 60_000
            while interval_ms in intervals_ms:
                interval_ms += 1_000
            intervals_ms.add(interval_ms)
        operations[action.name, role] = Operation(
            name=action.name,
            interval=_format_duration(interval_ms),
            timeout=_format_duration(action.timeout_ms) if action.timeout_ms else "",
            role=role,
        )
    return tuple(operations.values())


def _format_duration(duration_ms: int) -> str:
    return f"{duration_ms}ms" if duration_ms % 1_000 else f"{duration_ms // 1_000}s"
