"""The `ra` level of the crm shell: list the installed resource agents, show their metadata, and validate parameters.

It sees only the agents on this machine. Other nodes may have different ones.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable

from quorate.model.agents import AgentAction, Metadata, Parameter
from quorate.model.time import interval_text

from ...commands import agent_actions, agents
from ...failure import CommandFailed
from .. import completions
from ..agents import AgentBook
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

CLASSES = ("lsb", "ocf", "service", "stonith", "systemd")
VALIDATION_SECONDS = 20
_WIDTH = 78


def _classes(session: Session, words: list[str]) -> int:
    installed = agents.standards()
    for name in CLASSES:
        if name == "ocf":
            session.say(f"ocf / {' '.join(agents.providers(session.call.environ))}")
        elif name in installed:
            session.say(name)
    return 0


def _class(word: str) -> str:
    if word in ("upstart", "nagios", "heartbeat"):
        raise LanguageError(f"the class {word} is not supported here", remedy="today's are " + ", ".join(CLASSES))
    if word not in CLASSES:
        raise LanguageError(
            f"there is no class {word}{did_you_mean(word, CLASSES)}", remedy="one of " + ", ".join(CLASSES)
        )
    return word


def _list(session: Session, words: list[str]) -> int:
    if not 1 <= len(words) <= 2:
        raise session.usage("ra list CLASS [PROVIDER]")
    standard, environ = _class(words[0]), session.call.environ
    provider = words[1] if len(words) == 2 else None
    if provider is not None and standard == "ocf" and provider not in agents.providers(environ):
        known = agents.providers(environ)
        raise LanguageError(
            f"there is no provider {provider}{did_you_mean(provider, known)}", remedy="one of " + ", ".join(known)
        )
    if standard == "systemd" and standard not in agents.standards():
        return session.error("systemd does not run on this machine, so there are no units to list")
    found = agents.agents(environ, standard, provider)
    session.say("\n".join(_columns(found)))
    return 0


def _columns(names: list[str], count: int = 3) -> list[str]:
    """Lay out `names` in `count` columns, filled row by row as crmsh does."""
    rows = [names[place : place + count] for place in range(0, len(names), count)]
    return ["".join(f"{name:<26}" for name in row).rstrip() for row in rows]


def _providers(session: Session, words: list[str]) -> int:
    if not 1 <= len(words) <= 2:
        raise session.usage("ra providers TYPE [CLASS]")
    if len(words) == 2 and _class(words[1]) != "ocf":
        raise LanguageError(f"agents of the class {words[1]} have no providers")
    found = agents.providers(session.call.environ, words[0])
    if not found:
        raise LanguageError(
            f"there is no agent {words[0]}{did_you_mean(words[0], agents.agents(session.call.environ, 'ocf'))}"
        )
    session.say(" ".join(found))
    return 0


def _spec(session: Session, words: list[str], usage: str) -> str:
    """Return the full agent name, such as `ocf:heartbeat:IPaddr2`, for `IPaddr2`, `IPaddr2 ocf heartbeat` or the full
    name itself.
    """
    if len(words) == 1:
        standard, provider, kind = AgentBook(session.call.environ).resolve(words[0])
        if kind == words[0] and not agents.providers(session.call.environ, kind):
            standard, provider = _plain(session, kind)
    elif 2 <= len(words) <= 3:
        kind, standard, provider = words[0], _class(words[1]), words[2] if len(words) == 3 else None
    else:
        raise session.usage(usage)
    return ":".join(part for part in (standard, provider, kind) if part)


def _plain(session: Session, kind: str) -> tuple[str, str | None]:
    """Return the class and provider for a bare agent name that no OCF provider has. The fallback is `ocf:heartbeat`."""
    for standard in ("stonith", "lsb", "systemd"):
        if kind in agents.agents(session.call.environ, standard):
            return standard, None
    return "ocf", "heartbeat"


def _metadata(session: Session, spec: str) -> Metadata:
    book = AgentBook(session.call.environ)
    _class(spec.partition(":")[0])
    found = book.metadata(spec)
    if found is None:
        raise LanguageError(f"{spec}: {book.missing(spec)}")
    return found


def _info(session: Session, words: list[str]) -> int:
    spec = _spec(session, words, "ra info [CLASS:[PROVIDER:]]TYPE")
    session.say("\n".join(describe(spec, _metadata(session, spec))))
    return 0


def describe(spec: str, known: Metadata) -> list[str]:
    """Return the lines that `ra info` prints about an agent."""
    lines = [f"{known.short or known.name} ({spec})", "", *_paragraphs(known.long, "")]
    if known.parameters:
        lines += ["", "Parameters (*: required, []: default):", ""]
        for parameter in known.parameters:
            lines += [*_parameter(parameter), ""]
    if known.actions:
        lines += ["Operations' defaults (advisory minimum):", ""]
        lines += [line for line in map(_action, known.actions) if line]
    return lines


def _parameter(parameter: Parameter) -> list[str]:
    kind = parameter.kind
    if parameter.default is not None:
        kind += f", [{parameter.default}]"
    notes = [word for word, holds in (("unique", parameter.unique), ("deprecated", parameter.deprecated)) if holds]
    head = f"{parameter.name}{'*' if parameter.required else ''} ({', '.join([kind, *notes])}): {parameter.short}"
    lines = [head.rstrip(), *_paragraphs(parameter.long, "    ")]
    if parameter.values:
        lines.append(f"    One of: {', '.join(parameter.values)}")
    return lines


def _action(action: AgentAction) -> str:
    if action.name in ("meta-data", "validate-all"):
        return ""
    name = f"{action.name}_{action.role}" if action.role else action.name
    line = f"    {name:<13}"
    if action.timeout_ms is not None:
        line += f" timeout={interval_text(action.timeout_ms)}"
    if action.interval_ms:
        line += f" interval={interval_text(action.interval_ms)}"
    if action.depth:
        line += f" OCF_CHECK_LEVEL={action.depth}"
    return line.rstrip()


def _paragraphs(text: str, indent: str) -> list[str]:
    lines: list[str] = []
    for part in re.split(r"\n\s*\n", text.strip()):
        if lines:
            lines.append("")
        lines += textwrap.wrap(" ".join(part.split()), _WIDTH, initial_indent=indent, subsequent_indent=indent)
    return lines


def _meta(session: Session, words: list[str]) -> int:
    spec = _spec(session, words, "ra meta [CLASS:[PROVIDER:]]TYPE")
    session.say(agents.metadata(session.call.environ, spec).rstrip())
    return 0


def _validate(session: Session, words: list[str]) -> int:
    """Check parameters against the agent's metadata, reporting unknown and missing ones, and then let the agent
    validate them.
    """
    if not words:
        raise session.usage("ra validate [CLASS:[PROVIDER:]]TYPE [NAME=VALUE ...]")
    spec = _spec(session, words[:1], "ra validate AGENT")
    known = _metadata(session, spec)
    given: dict[str, str] = {}
    for word in words[1:]:
        name, equals, value = word.partition("=")
        if not equals:
            raise LanguageError(f"{word} is no parameter", remedy="write NAME=VALUE")
        if known.parameter(name) is None:
            raise LanguageError(
                f"{spec} has no parameter {name}{did_you_mean(name, [p.name for p in known.parameters])}"
            )
        given[name] = value
    missing = [p.name for p in known.parameters if p.required and p.default is None and p.name not in given]
    if missing:
        raise LanguageError(f"{spec} needs {', '.join(missing)}")
    if not known.has_action("validate-all"):
        session.say(f"the parameters are known; {spec} itself offers no validation")
        return 0
    return _ask_agent(session, spec, given)


def _ask_agent(session: Session, spec: str, given: dict[str, str]) -> int:
    standard, _, rest = spec.partition(":")
    provider, _, kind = rest.rpartition(":")
    call = agent_actions.AgentCall(
        action="validate", standard=standard, provider=provider or None, agent=kind, resource=None, parameters=given
    )
    result = agent_actions.run(call, session.call.environ, timeout_s=VALIDATION_SECONDS)
    if result.code:
        said = (result.errors or result.output).strip().splitlines()
        reason = next(
            (line.partition("ocf-exit-reason:")[2] for line in reversed(said) if "ocf-exit-reason:" in line), ""
        )
        return session.error(
            f"{spec} refuses these parameters: {reason or (said[-1] if said else f'exit code {result.code}')}"
        )
    session.say("the parameters are valid on this node")
    return 0


def _complete_list(session: Session, words: list[str]) -> Iterable[str]:
    if len(words) <= 1:
        return CLASSES
    return agents.providers(session.call.environ) if words[0] == "ocf" else ()


def _complete_validate(session: Session, words: list[str]) -> Iterable[str]:
    if len(words) <= 1:
        return completions.agent_names(session, words)
    try:
        known = AgentBook(session.call.environ).metadata(_spec(session, words[:1], ""))
    except (CommandFailed, LanguageError):
        return ()
    return [f"{each.name}=" for each in known.parameters] if known is not None else ()


_AGENT = completions.first(completions.agent_names)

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
            summary="Who provides an agent of that name",
            run=_providers,
            example="ra providers Dummy",
            complete=_AGENT,
        ),
        Command(
            name="info",
            usage="[CLASS:[PROVIDER:]]TYPE",
            summary="What an agent does, its parameters and operations",
            example="ra info ocf:heartbeat:IPaddr2",
            run=_info,
            complete=_AGENT,
        ),
        Command(
            name="meta",
            usage="[CLASS:[PROVIDER:]]TYPE",
            summary="The agent's metadata, as XML",
            example="ra meta ocf:heartbeat:IPaddr2",
            run=_meta,
            complete=_AGENT,
        ),
        Command(
            name="validate",
            usage="AGENT [NAME=VALUE ...]",
            summary="Ask an agent whether it takes these parameters",
            example="ra validate IPaddr2 ip=10.0.0.5",
            run=_validate,
            complete=_complete_validate,
        ),
    ),
)
