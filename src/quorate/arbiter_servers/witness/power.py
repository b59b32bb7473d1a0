"""Runs the fence agents for the witness, the third party that powers off the losing partition of a split cluster.

Agent parameters go to standard input, never to the command line. A node's devices are called one after the other, and
all must confirm. To reboot a node with several power supplies, all are switched off before the first is switched on.
The output of an agent is not passed on, because it may contain its secrets.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import traceback
from collections.abc import Mapping
from pathlib import Path

import msgspec

from quorate.host import realtime
from quorate.host.agents import plans
from quorate.host.agents.process import Exit, RunningProcess, SpawnError
from quorate.host.agents.settings import AgentSettings
from quorate.model.agents.programs import NoSuchAgent
from quorate.model.files.saved_text import NotText, secret_in
from quorate.model.untrusted import decode_json

from .config import Power, ServedNode, WitnessConfig

SECRET_BYTES_MAX = 4096
SETTINGS = AgentSettings(run_directory=Path("/run"))
ACTIONS = ("off", "on", "reboot", "status", "monitor")
STATUS_OFF = 2  # the exit code of `status` if the machine is off


class PowerError(Exception):
    """A fence device could not be used. The text is one sentence."""


class PowerResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of an action on all fence devices of a node."""

    is_done: bool  # every device has confirmed
    what: str
    state: str = ""  # for `status`: "on", "off" or "unknown"


class Switches:
    """Runs the fence agents in this process. A confined witness uses a `ForkedAgentRunner` instead."""

    async def act(self, cluster: str, node: ServedNode, action: str) -> PowerResult:
        return await act(node, action)

    async def problems(self, cluster: str, node: ServedNode) -> str:
        return "; ".join(problems(node).values())

    async def run(self) -> str:
        """Wait as long as the fence devices can be used, and then return why they cannot."""
        never: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        return await never


def parameters(power: Power) -> dict[str, str]:
    """Return the parameters of a fence device, with `@/path` values replaced by the file contents. Raises PowerError."""
    return {name: _value(name, value) for name, value in power.parameters.items()}


async def act(node: ServedNode, action: str, settings: AgentSettings | None = None) -> PowerResult:
    """Run an action on all fence devices of a node."""
    if not node.power:
        return PowerResult(is_done=False, what=f"no fence device is configured for {node.name}")
    if action == "reboot" and len(node.power) > 1:
        off = await act(node, "off", settings)
        if off.is_done:  # powering on again is best effort
            await act(node, "on", settings)
        return off
    codes = []
    for power in node.power:
        try:
            exit_status = await _run(power, action, settings or SETTINGS)
        except PowerError as error:
            return PowerResult(is_done=False, what=str(error), state="unknown")
        if exit_status.timed_out or exit_status.survives:
            return PowerResult(
                is_done=False, what=f"{power.agent} did not end within {power.timeout_ms} ms", state="unknown"
            )
        codes.append(exit_status.code)
        if exit_status.code != 0 and not (action == "status" and exit_status.code == STATUS_OFF):
            return PowerResult(is_done=False, what=f"{power.agent} {action}: exit {exit_status.code}", state="unknown")
    state = "off" if set(codes) == {STATUS_OFF} else "on"
    agents = ", ".join(power.agent for power in node.power)
    return PowerResult(is_done=True, what=f"{agents} confirmed: {action}", state=state if action == "status" else "")


async def _run(power: Power, action: str, settings: AgentSettings) -> Exit:
    loop = asyncio.get_running_loop()
    exited: asyncio.Future[Exit] = loop.create_future()
    environment = {name: os.environ[name] for name in ("PATH", "LANG") if name in os.environ}
    try:
        plan = plans.fence_plan(settings, environment, power.agent, action, parameters(power))
        running = RunningProcess(
            loop,
            plan.argv,
            plan.environment,
            directory=Path("/"),
            timeout_s=power.timeout_ms / 1000,
            on_exit=lambda exit: None if exited.done() else exited.set_result(exit),
            stdin=plan.stdin,
        )
    except NoSuchAgent as error:
        raise PowerError(f"{error}; install its package (fence-agents)") from None
    except SpawnError as error:
        raise PowerError(str(error)) from None
    try:
        return await exited
    except asyncio.CancelledError:
        running.kill()
        raise


def _value(name: str, value: str) -> str:
    if not value.startswith("@/"):
        return value
    try:
        with open(value[1:], "rb") as file:
            data = file.read(SECRET_BYTES_MAX + 1)
        text = secret_in(data)
    except (OSError, NotText):
        raise PowerError(f"{name}: {value[1:]} cannot be read; put the value there, for this user only") from None
    if len(data) > SECRET_BYTES_MAX or "\n" in text or "\0" in text:
        raise PowerError(f"{name}: {value[1:]} must hold one line")
    return text


def problems(node: ServedNode, settings: AgentSettings | None = None) -> Mapping[str, str]:
    """Return the problems of a node's fence devices by agent, so that they are found before a device is needed."""
    errors = {}
    for power in node.power:
        try:
            plans.find(settings or SETTINGS, "stonith", None, power.agent)
            parameters(power)
        except NoSuchAgent as error:
            errors[power.agent] = f"{error}; install its package (fence-agents)"
        except PowerError as error:
            errors[power.agent] = str(error)
    return errors


# The helper process is a fork of the witness that runs its fence agents, and that SELinux and AppArmor do not confine.
# It has no network socket, and its own copy of the configuration. The witness can name only a node and an action, so it
# cannot run an arbitrary program. The two processes exit together.


_PROBLEMS = "problems"
_ENDED = "the process that runs the fence agents has ended"


class _Request(msgspec.Struct, frozen=True):
    number: int
    cluster: str
    node: str
    action: str


class _Response(msgspec.Struct, frozen=True):
    number: int
    done: PowerResult


class Switchboard(Switches):
    """The witness's connection to the helper process that runs the fence agents.

    Create it before any event loop, thread or socket exists, because it forks. Raises OSError.
    """

    def __init__(self, configuration: WitnessConfig) -> None:
        self._socket, child_socket = socket.socketpair()
        self._writer: asyncio.StreamWriter | None = None
        self._is_open = asyncio.Event()
        self._waiting: dict[int, asyncio.Future[PowerResult]] = {}
        self._number = 0
        self.process = os.fork()
        if self.process == 0:
            try:
                self._socket.close()
                realtime.name_process("quorate-power")
                asyncio.run(_serve(child_socket, configuration))
            # on any error, the child must exit here and not return into the witness's code
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(0)
        child_socket.close()

    async def act(self, cluster: str, node: ServedNode, action: str) -> PowerResult:
        await self._is_open.wait()
        if self._writer is None:
            return PowerResult(is_done=False, what=_ENDED, state="unknown")
        number = self._number = self._number + 1
        self._waiting[number] = asyncio.get_running_loop().create_future()
        self._writer.write(msgspec.json.encode(_Request(number, cluster, node.name, action)) + b"\n")
        try:
            return await self._waiting[number]
        finally:
            del self._waiting[number]

    async def problems(self, cluster: str, node: ServedNode) -> str:
        return (await self.act(cluster, node, _PROBLEMS)).what

    async def run(self) -> str:
        reader, writer = await asyncio.open_unix_connection(sock=self._socket)
        self._writer = writer
        self._is_open.set()
        try:
            while (line := await _read_line(reader)) is not None:
                response = decode_json(line, _Response)
                if (waiting := self._waiting.get(response.number)) is not None and not waiting.done():
                    waiting.set_result(response.done)
        finally:
            self._writer = None
            writer.close()
            for waiting in self._waiting.values():
                if not waiting.done():
                    waiting.set_result(PowerResult(is_done=False, what=_ENDED, state="unknown"))
        return _ENDED


async def _read_line(reader: asyncio.StreamReader) -> bytes | None:
    """Read a line. Return None if the other process has exited."""
    try:
        return await reader.readuntil()
    except (asyncio.IncompleteReadError, ConnectionError):
        return None


async def _serve(connection: socket.socket, configuration: WitnessConfig) -> None:
    """Run fence agents on request until the witness exits. Agents that are still running are killed then."""
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        # these signals are meant for the witness
        asyncio.get_running_loop().add_signal_handler(signal_number, lambda: None)
    nodes = {(cluster.name, node.name): node for cluster in configuration.clusters for node in cluster.nodes}
    reader, writer = await asyncio.open_unix_connection(sock=connection)
    switches, tasks = Switches(), set[asyncio.Task[None]]()

    async def answer(request: _Request) -> None:
        node = nodes.get((request.cluster, request.node))
        try:
            if node is None or request.action not in (*ACTIONS, _PROBLEMS):
                result = PowerResult(
                    is_done=False,
                    what=f"there is no action {request.action!r} for a node {request.node!r}",
                    state="unknown",
                )
            elif request.action == _PROBLEMS:
                result = PowerResult(is_done=True, what=await switches.problems(request.cluster, node))
            else:
                result = await switches.act(request.cluster, node, request.action)
        except Exception as error:  # a bug here must not leave a fencing request without a reply
            result = PowerResult(is_done=False, what=f"{type(error).__name__}: {error}", state="unknown")
        writer.write(msgspec.json.encode(_Response(request.number, result)) + b"\n")

    while (line := await _read_line(reader)) is not None:
        task = asyncio.create_task(answer(decode_json(line, _Request)))
        tasks.add(task)
        task.add_done_callback(tasks.discard)
