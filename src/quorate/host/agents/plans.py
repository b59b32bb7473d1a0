"""Defines how each class of agent is run: the program, its arguments, environment and input, and the meaning of its
exit code.

It also generates metadata for the classes that provide none (LSB scripts and systemd units).

Source: OCF resource agent API 1.1; Linux Standard Base, "Init Script Actions"; FenceAgentAPI; Pacemaker Administration.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

import msgspec

from quorate._build import pinned_path
from quorate.core.effects import RunAgent
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.model.agents import format_fence_agent_input
from quorate.model.agents.programs import AgentDirectories, find_program, find_script, is_script_path
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_INSTALLED, OCF_NOT_RUNNING, OCF_OK, OCF_PERMISSION
from quorate.model.sentences import say
from quorate.model.text.escaping import escape_markup
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import LocalizedError

from .environment import basic_ocf_variables, executor_environment, fence_environment, ocf_environment
from .process import cache_program
from .settings import AgentSettings

_LSB_STATUS = {0: OCF_OK, 1: OCF_NOT_RUNNING, 2: OCF_NOT_RUNNING, 3: OCF_NOT_RUNNING, 4: OCF_ERROR}
_LSB_STATUS |= {150: OCF_NOT_INSTALLED, 151: OCF_PERMISSION}
_LSB_ACTIONS = frozenset({"start", "stop", "status", "restart", "reload", "force-reload"})


class UnknownAction(LocalizedError):
    """This class of agent has no such action."""


class AgentCommand(msgspec.Struct, frozen=True, kw_only=True):
    """The command that executes an action, with its environment and input."""

    argv: tuple[str, ...]
    environment: dict[str, str]
    stdin: bytes | None = None
    has_lsb_exit_code: bool = False
    is_lsb_status_call: bool = False
    may_stay_loaded: bool = False  # The agent may stay loaded between actions, if it supports that (`residents`).

    def ocf_code(self, exit_code: int) -> int:
        """Convert the process's exit code to an OCF code. Death by a signal is a generic error."""
        if exit_code < 0:
            return OCF_ERROR
        if not self.has_lsb_exit_code:
            return exit_code
        if self.is_lsb_status_call:
            return _LSB_STATUS.get(exit_code, OCF_ERROR)
        return exit_code if exit_code <= OCF_NOT_RUNNING else OCF_ERROR


def find(settings: AgentSettings, agent_class: str, provider: str | None, agent: str) -> str:
    """Return the path of an agent. Raises NoSuchAgent.

    A search in a thread also reads the program into the kernel's cache, which saves its spawn a second trip.
    """
    arguments = (settings.agent_directories, agent_class, provider, agent)
    return read_in_thread(_find_and_cache, *arguments) if settings.searches_in_thread else _find(*arguments)


def _find_and_cache(directories: AgentDirectories, agent_class: str, provider: str | None, agent: str) -> str:
    cache_program(path := _find(directories, agent_class, provider, agent))
    return path


def _find(directories: AgentDirectories, agent_class: str, provider: str | None, agent: str) -> str:
    if is_script_path(agent_class, agent):
        return find_script(directories, agent, os.path.isfile, os.readlink)
    return _find_pinned(directories, agent_class, provider, agent)


def _find_pinned(directories: AgentDirectories, agent_class: str, provider: str | None, agent: str) -> str:
    """Find an agent. A link to one of quorate's installed agents stands for that agent in the node's own build."""
    pinned_paths: dict[str, str] = {}

    def is_program(path: str) -> bool:
        pinned_paths[path] = pinned_path(path)
        return os.path.isfile(pinned_paths[path])

    return pinned_paths[find_program(directories, agent_class, provider, agent, is_program)]


def ocf_command(settings: AgentSettings, shared_variables: Mapping[str, str], effect: RunAgent) -> AgentCommand:
    path = find(settings, "ocf", effect.provider, effect.agent)
    environment = ocf_environment(shared_variables, settings, effect)
    return AgentCommand(argv=(path, effect.operation), environment=environment, may_stay_loaded=True)


def ocf_metadata_command(
    settings: AgentSettings, shared_variables: Mapping[str, str], provider: str, agent: str
) -> AgentCommand:
    path = find(settings, "ocf", provider, agent)
    environment = executor_environment(shared_variables) | basic_ocf_variables(settings, provider, agent)
    environment["OCF_RESOURCE_INSTANCE"] = agent
    return AgentCommand(argv=(path, "meta-data"), environment=environment)


def lsb_command(settings: AgentSettings, shared_variables: Mapping[str, str], effect: RunAgent) -> AgentCommand:
    path = find(settings, "lsb", None, effect.agent)
    action = "status" if effect.operation == "monitor" else effect.operation
    if action not in _LSB_ACTIONS:
        raise UnknownAction(say("reasons.script-no-action", operation=effect.operation))
    return AgentCommand(
        argv=(path, action),
        environment=executor_environment(shared_variables),
        has_lsb_exit_code=True,
        is_lsb_status_call=action == "status",
    )


def fence_agent_command(
    settings: AgentSettings, shared_variables: Mapping[str, str], agent: str, action: str, parameters: Mapping[str, str]
) -> AgentCommand:
    """Return the command for a fence agent. Options go to standard input, one per line, and never into arguments or the
    environment.
    """
    path = find(settings, "stonith", None, agent)
    options = {**parameters} if "action" in parameters else {"action": action, **parameters}
    return AgentCommand(
        argv=(path,),
        environment=fence_environment(shared_variables) | settings.fence_variables,
        stdin=format_fence_agent_input(options),
    )


# Metadata for init scripts, from their header comment, and for systemd units. Neither has parameters.
# Source: Linux Standard Base, "Comment Conventions for Init Scripts".


HEAD_BYTES_MAX = 64 * 1024
_HEADER_LINE = lazy_pattern(r"^#\s*([A-Za-z-]+):\s*+(.*)$")
_CONTINUATION_LINE = lazy_pattern(r"^#(?:\t|  )\s*+(.*)$")


def lsb_metadata(path: Path) -> bytes:
    with open(path, "rb") as file:
        head = file.read(HEAD_BYTES_MAX).decode("utf-8", "replace")
    header = _parse_lsb_header(head)
    names = ("start", "stop", "status", "restart", "force-reload", "monitor")
    actions = (("meta-data", "5"), *((name, "15") for name in names))
    return service_metadata(
        path.name, header.get("Short-Description", path.name), header.get("Description", ""), actions
    )


def service_metadata(
    name: str, short_description: str, long_description: str, actions: tuple[tuple[str, str], ...]
) -> bytes:
    """Return OCF metadata XML for an agent without parameters. `actions` are (name, timeout in seconds) pairs."""
    lines = [
        '<?xml version="1.0"?>',
        f'<resource-agent name="{escape_markup(name)}" version="0.1">',
        "  <version>1.0</version>",
        f'  <longdesc lang="en">{escape_markup(long_description or short_description)}</longdesc>',
        f'  <shortdesc lang="en">{escape_markup(short_description)}</shortdesc>',
        "  <parameters/>",
        "  <actions>",
        *(
            f'    <action name="{action}" timeout="{timeout}s"' + (' interval="15s"/>' if action == "monitor" else "/>")
            for action, timeout in actions
        ),
        "  </actions>",
        "</resource-agent>",
        "",
    ]
    return "\n".join(lines).encode()


def _parse_lsb_header(text: str) -> dict[str, str]:
    fields: dict[str, str] = {}
    last_field, is_in_header = "", False
    for line in text.splitlines():
        if line.startswith("### BEGIN INIT INFO"):
            is_in_header = True
        elif line.startswith("### END INIT INFO"):
            break
        elif is_in_header and (continuation := _CONTINUATION_LINE.match(line)) and last_field == "Description":
            fields[last_field] = f"{fields[last_field]} {continuation[1]}".strip()
        elif is_in_header and (match := _HEADER_LINE.match(line)):
            last_field = match[1]
            fields[last_field] = match[2].strip()
    return fields
