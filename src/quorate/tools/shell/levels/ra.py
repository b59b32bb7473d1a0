"""The `ra` level of the crm shell: list the installed resource agents, show their metadata, and validate parameters.

It sees only the agents on this machine. Other nodes may have different ones.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.agents import AgentAction, AgentMetadata, AgentParameter
from quorate.model.cib.overlap import HARMLESS, OVERLAP_META
from quorate.model.dates.time import format_interval
from quorate.model.options import RESOURCE_OPTIONS_BY_NAME

from ...commands import agent_actions, agents
from ...failure import CommandFailed
from .. import completions
from ..agents import AgentRegistry
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

CLASSES = ("lsb", "ocf", "service", "stonith", "systemd")
VALIDATION_TIMEOUT_SECONDS = 20
_TEXT_WIDTH = 78


def _classes(session: Session, args: list[str]) -> int:
    installed_classes = agents.list_standards()
    for name in CLASSES:
        if name == "ocf":
            session.print_text(f"ocf / {' '.join(agents.list_providers(session.call.environ))}")
        elif name in installed_classes:
            session.print_text(name)
    return 0


def _require_class(name: str) -> str:
    if name in ("upstart", "nagios", "heartbeat"):
        raise LanguageError(
            f"the class {name} is not supported here", remedy="the supported ones are " + ", ".join(CLASSES)
        )
    if name not in CLASSES:
        raise LanguageError(
            f"there is no class {name}{did_you_mean(name, CLASSES)}", remedy="one of " + ", ".join(CLASSES)
        )
    return name


def _list(session: Session, args: list[str]) -> int:
    if not 1 <= len(args) <= 2:
        raise session.usage_error("ra list CLASS [PROVIDER]")
    standard, environ = _require_class(args[0]), session.call.environ
    provider = args[1] if len(args) == 2 else None
    if provider is not None and standard == "ocf" and provider not in agents.list_providers(environ):
        providers = agents.list_providers(environ)
        raise LanguageError(
            f"there is no provider {provider}{did_you_mean(provider, providers)}",
            remedy="one of " + ", ".join(providers),
        )
    if standard == "systemd" and standard not in agents.list_standards():
        return session.error("systemd does not run on this machine, so there are no units to list")
    agent_names = agents.list_agents(environ, standard, provider)
    session.print_text("\n".join(_format_columns(agent_names)))
    return 0


def _format_columns(names: list[str], column_count: int = 3) -> list[str]:
    """Lay out `names` in `column_count` columns, filled row by row as crmsh does."""
    rows = [names[start : start + column_count] for start in range(0, len(names), column_count)]
    return ["".join(f"{name:<26}" for name in row).rstrip() for row in rows]


def _providers(session: Session, args: list[str]) -> int:
    if not 1 <= len(args) <= 2:
        raise session.usage_error("ra providers TYPE [CLASS]")
    if len(args) == 2 and _require_class(args[1]) != "ocf":
        raise LanguageError(f"agents of the class {args[1]} have no providers")
    providers = agents.list_providers(session.call.environ, args[0])
    if not providers:
        raise LanguageError(
            f"there is no agent {args[0]}{did_you_mean(args[0], agents.list_agents(session.call.environ, 'ocf'))}"
        )
    session.print_text(" ".join(providers))
    return 0


def _agent_spec(session: Session, args: list[str], usage: str) -> str:
    """Return the full agent name, such as `ocf:heartbeat:IPaddr2`.

    `args` may be that full name, just the type (`IPaddr2`), or the type, class and provider (`IPaddr2 ocf heartbeat`).
    """
    if len(args) == 1:
        standard, provider, agent_type = AgentRegistry(session.call.environ).resolve_agent_name(args[0])
        if agent_type == args[0] and not agents.list_providers(session.call.environ, agent_type):
            standard, provider = _guess_class(session, agent_type)
    elif 2 <= len(args) <= 3:
        agent_type, standard, provider = args[0], _require_class(args[1]), args[2] if len(args) == 3 else None
    else:
        raise session.usage_error(usage)
    return ":".join(part for part in (standard, provider, agent_type) if part)


def _guess_class(session: Session, agent_type: str) -> tuple[str, str | None]:
    """Return the class and provider for a bare agent name that no OCF provider has. The fallback is `ocf:heartbeat`."""
    for standard in ("stonith", "lsb", "systemd"):
        if agent_type in agents.list_agents(session.call.environ, standard):
            return standard, None
    return "ocf", "heartbeat"


def _require_metadata(session: Session, spec: str) -> AgentMetadata:
    registry = AgentRegistry(session.call.environ)
    _require_class(spec.partition(":")[0])
    metadata = registry.metadata(spec)
    if metadata is None:
        raise LanguageError(f"{spec}: {registry.explain_missing_metadata(spec)}")
    return metadata


def _info(session: Session, args: list[str]) -> int:
    spec = _agent_spec(session, args, "ra info [CLASS:[PROVIDER:]]TYPE")
    session.print_text("\n".join(format_agent_info(spec, _require_metadata(session, spec))))
    return 0


def format_agent_info(spec: str, metadata: AgentMetadata) -> list[str]:
    """Return the lines that `ra info` prints about an agent."""
    lines = [
        f"{metadata.short_description or metadata.name} ({spec})",
        "",
        *_wrap_paragraphs(metadata.long_description, ""),
    ]
    if metadata.parameters:
        lines += ["", "Parameters (*: required, []: default):", ""]
        for parameter in metadata.parameters:
            lines += [*_format_parameter(parameter), ""]
    if metadata.actions:
        lines += ["Operations' defaults (advisory minimum):", ""]
        lines += [line for line in map(_format_action, metadata.actions) if line]
    if spec == ADDRESS_AGENT:
        option = RESOURCE_OPTIONS_BY_NAME[OVERLAP_META]
        lines += ["", f"Meta attribute {OVERLAP_META}={HARMLESS}:", "", *_wrap_paragraphs(option.description, "    ")]
    return lines


def _format_parameter(parameter: AgentParameter) -> list[str]:
    type_text = parameter.kind
    if parameter.default:
        type_text += f", [{parameter.default}]"
    head = f"{parameter.name}{'*' if parameter.required else ''} ({type_text}): {parameter.short_description}"
    lines = [head.rstrip(), *_wrap_paragraphs(parameter.long_description, "    ")]
    if parameter.deprecated:
        lines.append("    This parameter is deprecated.")
    if parameter.values:
        lines.append(f"    One of: {', '.join(parameter.values)}")
    return lines


def _format_action(action: AgentAction) -> str:
    if action.name in ("meta-data", "validate-all"):
        return ""
    name = f"{action.name}_{action.role}" if action.role else action.name
    line = f"    {name:<13}"
    if action.timeout_ms is not None:
        line += f" timeout={format_interval(action.timeout_ms)}"
    if action.interval_ms:
        line += f" interval={format_interval(action.interval_ms)}"
    if action.depth:
        line += f" OCF_CHECK_LEVEL={action.depth}"
    return line.rstrip()


def _wrap_paragraphs(text: str, indent: str) -> list[str]:
    lines: list[str] = []
    for paragraph in re.split(r"\n\s*\n", text.strip()):
        if lines:
            lines.append("")
        lines += textwrap.wrap(
            " ".join(paragraph.split()), _TEXT_WIDTH, initial_indent=indent, subsequent_indent=indent
        )
    return lines


def _meta(session: Session, args: list[str]) -> int:
    spec = _agent_spec(session, args, "ra meta [CLASS:[PROVIDER:]]TYPE")
    session.print_text(agents.metadata(session.call.environ, spec).rstrip())
    return 0


def _validate(session: Session, args: list[str]) -> int:
    """Check parameters against the agent's metadata, reporting unknown and missing ones, and then let the agent
    validate them.
    """
    if not args:
        raise session.usage_error("ra validate [CLASS:[PROVIDER:]]TYPE [NAME=VALUE ...]")
    spec = _agent_spec(session, args[:1], "ra validate AGENT")
    metadata = _require_metadata(session, spec)
    parameters: dict[str, str] = {}
    for arg in args[1:]:
        name, equals, value = arg.partition("=")
        if not equals:
            raise LanguageError(f"{arg} is not a parameter", remedy="write NAME=VALUE")
        if metadata.parameter(name) is None:
            raise LanguageError(
                f"{spec} has no parameter {name}{did_you_mean(name, [parameter.name for parameter in metadata.parameters])}"
            )
        parameters[name] = value
    missing_names = [
        parameter.name
        for parameter in metadata.parameters
        if parameter.required and parameter.default is None and parameter.name not in parameters
    ]
    if missing_names:
        raise LanguageError(f"{spec} needs {', '.join(missing_names)}")
    if not metadata.has_action("validate-all"):
        session.print_text(f"the parameters are known; {spec} itself offers no validation")
        return 0
    return _run_agent_validation(session, spec, parameters)


def _run_agent_validation(session: Session, spec: str, parameters: dict[str, str]) -> int:
    standard, _, rest = spec.partition(":")
    provider, _, agent_type = rest.rpartition(":")
    call = agent_actions.AgentCall(
        action="validate",
        standard=standard,
        provider=provider or None,
        agent=agent_type,
        resource=None,
        parameters=parameters,
    )
    result = agent_actions.run_agent(call, session.call.environ, timeout_s=VALIDATION_TIMEOUT_SECONDS)
    if result.code:
        output_lines = (result.errors or result.output).strip().splitlines()
        reason = next(
            (line.partition("ocf-exit-reason:")[2] for line in reversed(output_lines) if "ocf-exit-reason:" in line), ""
        )
        return session.error(
            f"{spec} refuses these parameters: {reason or (output_lines[-1] if output_lines else f'exit code {result.code}')}"
        )
    session.print_text("the parameters are valid on this node")
    return 0


def _complete_list(session: Session, args: list[str]) -> Iterable[str]:
    if len(args) <= 1:
        return CLASSES
    return agents.list_providers(session.call.environ) if args[0] == "ocf" else ()


def _complete_validate(session: Session, args: list[str]) -> Iterable[str]:
    if len(args) <= 1:
        return completions.agent_names(session, args)
    try:
        metadata = AgentRegistry(session.call.environ).metadata(_agent_spec(session, args[:1], ""))
    except (CommandFailed, LanguageError):
        return ()
    return [f"{parameter.name}=" for parameter in metadata.parameters] if metadata is not None else ()


_COMPLETE_AGENT = completions.first_argument_only(completions.agent_names)

LEVEL = Level(
    name="ra",
    summary="Agents: lists, descriptions, validation",
    commands=(
        Command(
            name="classes", summary="Classes of agents, with the providers of ocf", example="ra classes", run=_classes
        ),
        Command(
            name="list",
            usage="CLASS [PROVIDER]",
            summary="Agents that are installed here",
            example="ra list ocf heartbeat",
            run=_list,
            complete=_complete_list,
        ),
        Command(
            name="providers",
            usage="TYPE [CLASS]",
            summary="Providers that have an agent of that name",
            run=_providers,
            example="ra providers Dummy",
            complete=_COMPLETE_AGENT,
        ),
        Command(
            name="info",
            usage="[CLASS:[PROVIDER:]]TYPE",
            summary="What an agent does, its parameters and operations",
            example="ra info ocf:heartbeat:IPaddr2",
            run=_info,
            complete=_COMPLETE_AGENT,
        ),
        Command(
            name="meta",
            usage="[CLASS:[PROVIDER:]]TYPE",
            summary="The agent's metadata, as XML",
            example="ra meta ocf:heartbeat:IPaddr2",
            run=_meta,
            complete=_COMPLETE_AGENT,
        ),
        Command(
            name="validate",
            usage="AGENT [NAME=VALUE ...]",
            summary="Ask an agent whether it accepts these parameters",
            example="ra validate IPaddr2 ip=10.0.0.5",
            run=_validate,
            complete=_complete_validate,
        ),
    ),
)
