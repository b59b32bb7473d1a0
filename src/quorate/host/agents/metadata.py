"""Loads the metadata of agents, and keeps it for as long as the agent's file is unchanged.

The core asks for an agent's metadata once. If the agent is updated or installed later, the next start of one of its
resources, or the next run of a fence agent, loads it again. The core then gets a `MetadataLoaded` unasked.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.retries import call_when_possible
from quorate.host.event_loop.timers import Loop
from quorate.model.agents import AgentError, parse_metadata
from quorate.model.agents.error_output import REASON_CHARACTERS_MAX, likeliest_cause
from quorate.model.agents.programs import NoSuchAgent
from quorate.model.bounded import put_bounded

from .plans import AgentCommand, fence_agent_command, find, lsb_metadata, ocf_metadata_command
from .process import Exit, RunningProcess, SpawnError, format_obstacle
from .settings import AgentSettings
from .systemd import SystemdClient
from .systemd_bus import SystemdError

METADATA_TIMEOUT_S = 30.0
REFRESH_WAIT_S = 5.0  # The result of a start is held back until at most this long after the start began.
AGENTS_MAX = 1000

MetadataCallback = Callable[[ev.MetadataLoaded], None]


class _Answer(msgspec.Struct, frozen=True):
    """What an agent answered when it was last asked."""

    file_version: tuple[int, ...] = ()  # It is empty if the agent was not found.
    xml: bytes | None = None


class MetadataCache:
    """The metadata of this node's agents, by class[:provider]:type. `notify_core` gets each new answer."""

    def __init__(
        self,
        loop: Loop,
        settings: AgentSettings,
        environment: Mapping[str, str],
        systemd: SystemdClient,
        resolve_class: Callable[[str, str], str],
        notify_core: MetadataCallback,
    ) -> None:
        self._loop, self._settings, self._environment = loop, settings, environment
        self._systemd, self._resolve_class, self._notify_core = systemd, resolve_class, notify_core
        self._answers: dict[str, _Answer] = {}
        self._callbacks: dict[str, list[MetadataCallback]] = {}  # By the agent that is being asked.
        self._unit_tasks: set[asyncio.Task[None]] = set()
        self._held_deliveries: dict[str, list[Callable[[], None]]] = {}  # By the key of a start.

    @property
    def held_count(self) -> int:
        return sum(map(len, self._held_deliveries.values()))

    def find_defaults(self, effect: fx.RunAgent) -> dict[str, str]:
        """Return the default values of an agent's parameters, if its metadata has been read."""
        if xml := self._answers.get(f"{effect.agent_class}:{effect.provider}:{effect.agent}", _Answer()).xml:
            with contextlib.suppress(AgentError):  # The executor reports invalid metadata.
                return {parameter.name: parameter.default or "" for parameter in parse_metadata(xml).parameters}
        return {}

    def refresh(self, agent: str, command: AgentCommand, start_key: str = "") -> None:
        """Ask an agent again if its file has changed. The result of the start with this key waits for the answer."""
        if (answer := self._answers.get(agent)) is None:
            return

        def release(_: object = None) -> None:
            timer.cancel()
            for deliver in self._held_deliveries.pop(start_key, ()):
                deliver()

        def compare() -> None:
            if read_in_thread(_file_version, command.argv[0]) == answer.file_version:
                release()
            else:
                self.load(agent, release)

        self._held_deliveries[start_key] = []
        timer = self._loop.call_later(REFRESH_WAIT_S, release)
        call_when_possible(self._loop, compare, REFRESH_WAIT_S, release)

    def pass_result(self, event: ev.AgentExited, deliver: Callable[[ev.AgentExited], None]) -> None:
        """Deliver an action's result, after the new metadata if its digests depend on that."""
        if event.key in self._held_deliveries:
            self._held_deliveries[event.key].append(partial(deliver, event))
        else:
            deliver(event)

    def close(self) -> None:
        self._held_deliveries.clear()
        for task in self._unit_tasks:
            task.cancel()

    def load(self, agent: str, callback: MetadataCallback) -> None:
        """Load an agent's metadata. `callback` is called with the result, never from inside this call."""
        call_when_possible(
            self._loop,
            partial(self._try_load, agent, callback),
            METADATA_TIMEOUT_S,
            lambda cause: callback(ev.MetadataLoaded(agent=agent, xml=None, error=format_obstacle(agent, cause))),
        )

    def _try_load(self, agent: str, callback: MetadataCallback) -> None:
        if agent in self._callbacks:
            self._callbacks[agent].append(callback)
            return
        agent_class, _, provider_and_name = agent.partition(":")
        provider, _, name = provider_and_name.rpartition(":")
        try:
            match self._resolve_class(agent_class, name):
                case "ocf":
                    self._ask_agent(
                        agent, ocf_metadata_command(self._settings, self._environment, provider, name), callback
                    )
                case "stonith":
                    self._ask_agent(
                        agent,
                        fence_agent_command(self._settings, self._environment, name, "metadata", {}),
                        callback,
                    )
                case "lsb":
                    xml = read_in_thread(lsb_metadata, Path(find(self._settings, "lsb", None, name)))
                    self._loop.call_soon(callback, ev.MetadataLoaded(agent=agent, xml=xml))
                case "systemd":
                    reader = asyncio.ensure_future(self._unit_metadata(agent, name, callback))
                    self._unit_tasks.add(reader)  # The event loop keeps only a weak reference.
                    reader.add_done_callback(self._unit_tasks.discard)
                case other:
                    error = f"{other} is not an agent class; the known classes are ocf, lsb, systemd, service, stonith"
                    self._loop.call_soon(callback, ev.MetadataLoaded(agent=agent, xml=None, error=error))
        except (NoSuchAgent, OSError) as error:
            put_bounded(self._answers, agent, _Answer(), AGENTS_MAX)
            self._loop.call_soon(callback, ev.MetadataLoaded(agent=agent, xml=None, error=str(error)))

    async def _unit_metadata(self, agent: str, name: str, callback: MetadataCallback) -> None:
        try:
            xml = await self._systemd.metadata(name)
        except SystemdError as error:
            callback(ev.MetadataLoaded(agent=agent, xml=None, error=str(error)))
        else:
            callback(ev.MetadataLoaded(agent=agent, xml=xml))

    def _ask_agent(self, agent: str, command: AgentCommand, callback: MetadataCallback) -> None:
        """Get the metadata by running the agent, unless it is cached and the agent's file is unchanged."""
        file_version, previous = read_in_thread(_file_version, command.argv[0]), self._answers.get(agent)
        if previous is not None and previous.xml is not None and previous.file_version == file_version:
            self._loop.call_soon(callback, ev.MetadataLoaded(agent=agent, xml=previous.xml))
            return

        def finish(xml: bytes | None, error: str) -> None:
            put_bounded(self._answers, agent, _Answer(file_version, xml), AGENTS_MAX)
            callbacks = self._callbacks.pop(agent)
            if previous is not None and self._notify_core not in callbacks:
                callbacks.append(self._notify_core)
            # The core comes first, because another callback may release the result of a start.
            for waiter in sorted(callbacks, key=lambda waiter: waiter != self._notify_core):
                waiter(ev.MetadataLoaded(agent=agent, xml=xml, error=error))

        def on_exit(exit: Exit) -> None:
            error = _metadata_error(exit)
            finish(None if error else exit.output, error)

        try:
            RunningProcess(
                self._loop,
                command.argv,
                command.environment,
                directory=self._settings.working_directory,
                timeout_s=METADATA_TIMEOUT_S,
                on_exit=on_exit,
                stdin=command.stdin,
            )
        except SpawnError as failure:
            self._loop.call_soon(finish, None, str(failure))
        self._callbacks[agent] = [callback]


def _file_version(path: str) -> tuple[int, ...]:
    """Return a value that changes with the file, or () if it is missing. A package may keep the modification time."""
    try:
        status = os.stat(path)
    except OSError:
        return ()
    return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def _metadata_error(exit: Exit) -> str:
    if exit.timed_out:
        return f"it did not answer within {METADATA_TIMEOUT_S:g} s"
    if exit.code != 0:
        cause = likeliest_cause(exit.errors.decode("utf-8", "replace"))[:REASON_CHARACTERS_MAX]
        return exit.reason or f"it exited with code {exit.code}{cause and ': '}{cause}"
    return "" if b"<resource-agent" in exit.output else "it printed no metadata"
