"""Tracks the loading of fence agents' metadata, and decides how long a fencing waits for it.

An agent is asked when it is configured, and again at each fencing until its metadata is usable. An agent that has once
let the wait run out is not waited for again, so that it holds up no other device.

Source: docs/decisions/0710-plan-from-facts-about-the-device.md.
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.agents import AgentError
from quorate.model.cib import Cib
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.fencing.devices import AgentCapabilities, minimal_capabilities, parse_agent_capabilities
from quorate.model.ids import SECOND
from quorate.model.words import in_words

from .watchdog_fencing import WATCHDOG_AGENT

METADATA_WAIT_NS = 10 * SECOND  # Pacemaker gives an agent as long.
_UNANSWERED = minimal_capabilities("the agent has not answered yet")


class MetadataLoads:
    """The metadata requests of one node. The methods fill in `capabilities`, which is keyed by agent name."""

    def __init__(self) -> None:
        self._deadlines: dict[str, int] = {}  # When the wait ends, for each agent that is being asked.
        self._slow_agents: set[str] = set()  # Their last answer came after the deadline.

    def request_missing(
        self, agents: Iterable[str], capabilities: dict[str, AgentCapabilities], now: int
    ) -> list[fx.Effect]:
        """Ask those of the agents that have given no usable metadata, unless they are being asked."""
        effects: list[fx.Effect] = []
        for agent in sorted(set(agents) - {WATCHDOG_AGENT, *self._deadlines}):
            if capabilities.setdefault(agent, _UNANSWERED).metadata_error:
                self._deadlines[agent] = now + METADATA_WAIT_NS
                effects.append(fx.LoadMetadata(agent=f"stonith:{agent}"))
        return effects

    def deadlines(self, agents: Iterable[str], now: int) -> dict[str, int]:
        """Return those of the agents that must still be waited for, each with the end of its wait."""
        return {
            agent: self._deadlines[agent]
            for agent in agents
            if self._deadlines.get(agent, now) > now and agent not in self._slow_agents
        }

    def on_loaded(
        self, event: ev.MetadataLoaded, capabilities: dict[str, AgentCapabilities], now: int, cib: Cib
    ) -> list[fx.Effect]:
        """Store an agent's answer, and report a failure unless it repeats the last one."""
        agent = event.agent.removeprefix("stonith:")
        if now > self._deadlines.pop(agent, now):
            self._slow_agents.add(agent)
        else:
            self._slow_agents.discard(agent)
        previous, answer = capabilities.get(agent), _capabilities_of(event)
        if not answer.metadata_error:
            capabilities[agent] = answer
            return []
        if previous is None or not previous.metadata_error or previous == answer:
            return []  # No device uses the agent, or its earlier answer stands.
        capabilities[agent] = answer
        devices = [device.id for device in (*read_devices(cib), *disabled_devices(cib)) if device.agent == agent]
        fields = {"agent": agent, "devices": ", ".join(devices), "error": answer.metadata_error}
        return [fx.Report(severity="warning", code="fence-agent-metadata", fields=fields)]


def _capabilities_of(event: ev.MetadataLoaded) -> AgentCapabilities:
    if event.xml is None:
        return minimal_capabilities(event.error or "it printed no metadata")
    try:
        return parse_agent_capabilities(event.xml, event.agent)
    except AgentError as error:
        return minimal_capabilities(in_words(error.report.problem))
