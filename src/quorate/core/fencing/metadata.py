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
from quorate.model.fencing.configuration import configured_agents, disabled_devices, read_devices
from quorate.model.fencing.devices import AgentCapabilities, minimal_capabilities, parse_agent_capabilities
from quorate.model.ids import SECOND
from quorate.model.words import in_words

from .watchdog_fencing import WATCHDOG_AGENT

METADATA_WAIT_NS = 10 * SECOND  # Pacemaker gives an agent as long.
_UNANSWERED = minimal_capabilities("the agent has not answered yet")


class MetadataLoads:
    """The metadata requests of one node, and their answers."""

    def __init__(self) -> None:
        self.capabilities: dict[str, AgentCapabilities] = {}  # By fence agent name.
        # The CIB's `configuration_changes` when the devices' agents were last read.
        self._configuration_changes = -1
        self._agents: frozenset[str] = frozenset()  # The devices' agents as of `_configuration_changes`.
        self._deadlines: dict[str, int] = {}  # When the wait ends, for each agent that is being asked.
        self._slow_agents: set[str] = set()  # Their last answer came after the deadline.

    def is_configuration_new(self, cib: Cib) -> bool:
        """Return whether the configuration has changed since the last `request_new_agents`."""
        return cib.configuration_changes != self._configuration_changes

    def request_new_agents(self, cib: Cib, now: int) -> list[fx.Effect]:
        """Load the metadata of the devices' agents once per configuration, long before it is needed."""
        if not self.is_configuration_new(cib):
            return []
        self._configuration_changes = cib.configuration_changes
        previous_agents, self._agents = self._agents, cib.derived(configured_agents, "resources")
        return self._request(self._agents - previous_agents, now)

    def request_missing(self, now: int) -> list[fx.Effect]:
        """Ask again for the metadata that is still unusable, because a fencing begins."""
        return self._request(self._agents, now)

    def _request(self, agents: Iterable[str], now: int) -> list[fx.Effect]:
        """Ask those of the agents that have given no usable metadata, unless they are being asked."""
        effects: list[fx.Effect] = []
        for agent in sorted(set(agents) - {WATCHDOG_AGENT, *self._deadlines}):
            if self.capabilities.setdefault(agent, _UNANSWERED).metadata_error:
                self._deadlines[agent] = now + METADATA_WAIT_NS
                effects.append(fx.LoadMetadata(agent=f"stonith:{agent}"))
        return effects

    def deadlines(self, now: int) -> dict[str, int]:
        """Return the agents that must still be waited for, each with the end of its wait."""
        return {
            agent: self._deadlines[agent]
            for agent in self._agents
            if self._deadlines.get(agent, now) > now and agent not in self._slow_agents
        }

    def on_loaded(self, event: ev.MetadataLoaded, now: int, cib: Cib) -> list[fx.Effect]:
        """Store an agent's answer, and report a failure unless it repeats the last one."""
        agent = event.agent.removeprefix("stonith:")
        if now > self._deadlines.pop(agent, now):
            self._slow_agents.add(agent)
        else:
            self._slow_agents.discard(agent)
        previous, answer = self.capabilities.get(agent), _capabilities_of(event)
        if not answer.metadata_error:
            self.capabilities[agent] = answer
            return []
        if previous is None or not previous.metadata_error or previous == answer:
            return []  # No device uses the agent, or its earlier answer stands.
        self.capabilities[agent] = answer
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
