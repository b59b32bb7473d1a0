"""Gathers the facts for the preconditions of an upgrade from the running manager and this machine."""

from __future__ import annotations

import os
from pathlib import Path

from quorate.base import watchdog_sysfs
from quorate.base.checks.trusted_paths import foreign_writer
from quorate.base.local_time import local_now
from quorate.core.fencing.watchdog_fencing import WATCHDOG_AGENT
from quorate.host import places
from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model.agents import AgentError
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.fencing.agents import KNOWN_AGENTS
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import AgentCapabilities, minimal_capabilities, parse_agent_capabilities
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.tools.commands import agents
from quorate.tools.failure import CommandFailed

from .facts import UpgradeFacts

_TIMEOUT_SECONDS = 30


def gather_facts(settings: Settings) -> UpgradeFacts | None:
    """Return the facts, or None if the manager does not answer with a configuration."""
    try:
        status = ask(places.places(settings).manager_socket, protocol.StatusQuery(serial=1), _TIMEOUT_SECONDS)
    except NotRunning:
        return None
    if not isinstance(status, protocol.StatusReply) or status.cib is None:
        return None
    now = local_now()
    cib = Cib.parse(status.cib).at(now)
    custom_agents = {device.agent for device in read_devices(cib)} - {*KNOWN_AGENTS, WATCHDOG_AGENT}
    return UpgradeFacts(
        settings=settings,
        status=status,
        cib=cib,
        now=now,
        custom_fence_agents={agent: _query_capabilities(agent) for agent in custom_agents},
        foreign_agents=_find_foreign_agents(cib),
        is_watchdog_alarm_only=_is_alarm_only(Path(settings.watchdog.device)),
    )


def _query_capabilities(agent: str) -> AgentCapabilities:
    try:
        return parse_agent_capabilities(agents.metadata(os.environ, f"stonith:{agent}").encode(), agent)
    except (CommandFailed, AgentError) as error:
        return minimal_capabilities(str(error))


def _find_foreign_agents(cib: Cib) -> dict[str, str]:
    return {
        agent: in_words(reason)
        for agent, resource in {resource.agent: resource for resource in resolved(cib).primitives()}.items()
        if (path := agents.find_agent_path(os.environ, resource.agent_class, resource.provider, resource.agent_type))
        and (reason := foreign_writer([path])) is not None
    }


def _is_alarm_only(device: Path) -> bool:
    return (
        device.is_char_device()
        and watchdog_sysfs.read_limits(watchdog_sysfs.find_directory(device.stat().st_rdev)).is_alarm_only
    )
