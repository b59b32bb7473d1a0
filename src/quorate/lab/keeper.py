"""The supervisor process of a *lab*, a test cluster whose nodes are Linux namespaces on this machine.

It creates the bridges, nodes and serial cables that a `LabPlan` describes. It also runs an emulated fence device, and
an external HTTP client that measures outages.

It is started as `python -m quorate.lab.keeper DIRECTORY [--detached]`. It runs in its own network, mount and PID
namespaces, so nothing of the lab is visible on the host, and the kernel destroys all of it when this process exits for
any reason. Unless it is detached, it exits with the process that started it. It accepts commands as JSON lines on the
socket DIRECTORY/control.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import sys
import termios
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any

from quorate.host.engine.adapters.serial import make_raw

from . import kernel
from .machine import LAB_PACKAGE_DIR, IsolatedProcess, LaboratoryError, Machine, run_ip_commands
from .observer import use_realtime_priority
from .plan import CLIENT_NAME, LabPlan

# `PowerSwitch` is the emulated fence device that fence agents talk to. It really cuts a node's power, and confirms only
# when nothing of the node is left. Each node has its own Unix socket (bind-mounted at /run/laboratory/power), so the
# device knows who is asking and can be made unreachable for one node. A request is the line `ACTION [PLUG]`. The reply
# is `ok`, `on`, `off`, a list of names, or `error TEXT`. For tests, a plug can be in one of these modes: ok, slow
# (takes 4 s), fail (returns an error), hang (never replies), lie (replies ok but does nothing).


PLUG_MODES = ("ok", "slow", "fail", "hang", "lie")
SLOW_SECONDS = 4.0


class PowerSwitch:
    """The lab's emulated fence device, with one plug for each node."""

    def __init__(self, machines: dict[str, Machine], delay_s: float, boot_s: float, log: Callable[..., None]) -> None:
        self._machines = machines
        self._delay_s = delay_s
        self._boot_s = boot_s
        self._log = log
        self._modes: dict[str, str] = {}
        self._servers: list[asyncio.Server] = []
        self._restarts: set[asyncio.Task[None]] = set()
        # The number of power requests for each machine. A later request supersedes an earlier one.
        self._request_counts: Counter[str] = Counter()
        self.unreachable: set[str] = set()  # The nodes that cannot reach the device.
        # Machines that the device cannot start: it switches on, but no power arrives.
        self.unplugged: set[str] = set()

    def set_mode(self, plug: str | None, mode: str) -> None:
        if mode not in PLUG_MODES:
            raise ValueError(f"the switch knows {', '.join(PLUG_MODES)}, not {mode}")
        for name in [plug] if plug else list(self._machines):
            self._modes[name] = mode
        self._log("switch-mode", plug=plug, mode=mode)

    async def listen(self, node: str, path: str) -> None:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            argv = (await reader.readline()).decode().split()
            try:
                answer = await self.handle_request(node, argv)
                writer.write(answer.encode() + b"\n")
                await writer.drain()
            except (ConnectionError, BrokenPipeError):
                pass  # The requester died in the meantime, perhaps because this request fenced it.
            finally:
                writer.close()

        self._servers.append(await asyncio.start_unix_server(serve, path))

    async def handle_request(self, requester: str, words: list[str]) -> str:
        """Execute the request `words` from the node `requester`, and return the reply."""
        if requester in self.unreachable:
            await asyncio.sleep(3600)
        match words:
            case ["list"]:
                return "\n".join(self._machines)
            case ["monitor"]:
                return "ok"
            case [("status" | "off" | "on" | "reboot") as action, plug] if plug in self._machines:
                return await self._execute(requester, action, plug)
            case [_, plug]:
                return f"error no plug {plug}; there are {' '.join(self._machines)}"
        return "error expected ACTION [PLUG]"

    async def _execute(self, requester: str, action: str, plug: str) -> str:
        machine = self._machines[plug]
        if action == "status":
            return "off" if machine.is_off else "on"
        mode = self._modes.get(plug, "ok")
        self._log("switch-order", by=requester, action=action, plug=plug, mode=mode)
        if mode == "hang":
            await asyncio.sleep(3600)
        if mode == "fail":
            return f"error the switch of {plug} does not move"
        if mode in ("ok", "slow"):
            await asyncio.sleep(self._delay_s + (SLOW_SECONDS if mode == "slow" else 0))
            self.record_power_request(plug)
            if action in ("off", "reboot"):
                await machine.power_off()
                self._log("power", node=plug, on=False, by=requester)
            if action == "on":
                await self._power_on(machine, requester)
            elif action == "reboot":
                self.boot_later(machine, requester)
        self._log("switch-confirmed", by=requester, action=action, plug=plug)
        return "ok"

    def record_power_request(self, plug: str) -> None:
        """Record a power request for a machine, through this device or by hand. This cancels any boot that is still
        scheduled.
        """
        self._request_counts[plug] += 1

    def boot_later(self, machine: Machine, requester: str) -> None:
        """Boot the machine after the plan's boot time, unless another power request for it arrives first."""
        task = asyncio.create_task(self._power_on_after_delay(machine, requester, self._request_counts[machine.name]))
        self._restarts.add(task)
        task.add_done_callback(self._restarts.discard)

    async def _power_on_after_delay(self, machine: Machine, requester: str, request_number: int) -> None:
        await asyncio.sleep(self._boot_s)
        if self._request_counts[machine.name] == request_number:
            await self._power_on(machine, requester)

    async def _power_on(self, machine: Machine, requester: str) -> None:
        if machine.name not in self.unplugged:
            await machine.power_on()
            self._log("power", node=machine.name, on=True, by=requester)


# A null-modem cable between two nodes: two pseudo-terminals, and a copy loop that is throttled to the line speed.


BYTES_PER_SECOND = 11_520  # 115,200 baud, 8N1
CHUNK_BYTES = 256


class _NullModem:
    """A serial cable between two nodes, made of two pseudo-terminals.

    `devices[node]` is the path to bind-mount into the node. The slave ends stay open in this process, so that a node
    can reboot.
    """

    def __init__(self, name: str, ends: tuple[str, str]) -> None:
        self.name = name
        self.connected = True
        self.devices: dict[str, str] = {}
        self._masters: list[int] = []
        self._slaves: list[int] = []
        for node in ends:
            master, slave = os.openpty()
            make_raw(slave, termios.B115200)
            os.set_blocking(master, False)
            self._masters.append(master)
            self._slaves.append(slave)
            self.devices[node] = os.ttyname(slave)

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        for number in (0, 1):
            loop.add_reader(self._masters[number], self._copy_chunk, number)

    def _copy_chunk(self, end_index: int) -> None:
        source, target = self._masters[end_index], self._masters[1 - end_index]
        try:
            data = os.read(source, CHUNK_BYTES)
        except BlockingIOError:
            return
        if self.connected:
            try:
                os.write(target, data)
            except BlockingIOError:
                pass  # The other end is not reading, and a serial line does not buffer.
        self._loop.remove_reader(source)
        self._loop.call_later(len(data) / BYTES_PER_SECOND, self._loop.add_reader, source, self._copy_chunk, end_index)


CommandResult = Any


class LabSupervisor:
    """The state of a running lab, and its control socket. A command with the op `X` is executed by the method `do_X`."""

    def __init__(self, directory: str, plan: LabPlan) -> None:
        self.directory = directory
        self.plan = plan
        self.cables = [_NullModem(cable.name, tuple(cable.ends)) for cable in plan.cables]  # type: ignore[arg-type]
        self.machines: dict[str, Machine] = {}
        for node in plan.nodes:
            devices = {
                cable.ends[node]: modem.devices[node]
                for cable, modem in zip(plan.cables, self.cables, strict=True)
                if node in cable.ends
            }
            if plan.watchdog:
                devices[plan.watchdog] = f"{directory}/{node}/watchdog"
            self.machines[node] = Machine(plan, node, directory, devices, self.on_node_died)
        if plan.direct:
            first, second = self.machines.values()  # Direct cables imply exactly two nodes.
            first.direct_peer, second.direct_peer = second, first
        self.switch = PowerSwitch(self.machines, plan.switch_delay_s, plan.boot_s, self.log)
        self.client: IsolatedProcess | None = None  # The external HTTP client, while it runs.
        self.stopped = asyncio.Event()
        # The event log stays open for the life of the process.
        self._events = open(f"{directory}/events.log", "a", buffering=1)

    def log(self, event: str, **fields: object) -> None:
        """Append an event to events.log. Its time "t" is in nanoseconds of CLOCK_BOOTTIME."""
        self._events.write(json.dumps({"t": kernel.boottime_ns(), "event": event, **fields}) + "\n")

    def on_node_died(self, node: str) -> None:
        """Handle a node that has self-fenced, or that its watchdog has reset."""
        machine = self.machines[node]
        self.log("ended", node=node, by="watchdog" if machine.was_reset else node)
        if self.plan.reboots:
            self.switch.boot_later(machine, node)

    async def run(self) -> None:
        if self.plan.watchdog:
            use_realtime_priority()  # Switch to real-time priority, because the nodes' watchdogs run in this process.
        loop = asyncio.get_running_loop()
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(signal_number, self.stopped.set)
        commands = ["link set lo up"]
        for number in range(len(self.plan.networks)):
            commands += [f"link add br{number} type bridge forward_delay 0", f"link set br{number} up"]
        await run_ip_commands(*commands)
        for modem in self.cables:
            modem.start(loop)
        for machine in self.machines.values():
            machine.prepare()
            await self.switch.listen(machine.name, f"{machine.directory}/power")
            if self.plan.watchdog:
                await machine.watchdog.listen(machine.devices[self.plan.watchdog])
        server = await asyncio.start_unix_server(self.serve, f"{self.directory}/control.new", limit=1 << 22)
        os.rename(f"{self.directory}/control.new", f"{self.directory}/control")
        await self.stopped.wait()
        server.close()  # Do not wait for the connections, because the relay keeps its own until this process exits.
        await asyncio.gather(*(machine.power_off() for machine in self.machines.values()))
        await self.stop_client()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await self.serve_commands(reader, writer)
        except (asyncio.CancelledError, ConnectionError):
            pass  # The lab is closing, or the client has disconnected.
        finally:
            writer.close()

    async def serve_commands(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Execute the commands that arrive on one control connection."""
        while line := await reader.readline():
            try:
                command = json.loads(line)
                handler: Callable[..., Awaitable[CommandResult]] = getattr(self, "do_" + command.pop("op"))
                answer = {"result": await handler(**command)}
            except Exception as error:  # It is reported to the client.
                answer = {"error": f"{type(error).__name__}: {error}"}
            writer.write(json.dumps(answer).encode() + b"\n")
            await writer.drain()

    async def do_power(self, node: str, on: bool, unplugged: bool = False) -> None:
        """Switch a node on or off by hand. With `unplugged`, the fence device cannot start it again."""
        machine = self.machines[node]
        (self.switch.unplugged.add if unplugged else self.switch.unplugged.discard)(node)
        if on and machine.is_running:
            return
        self.switch.record_power_request(node)
        self.log("power-order", node=node, on=on, by="operator")
        await (machine.power_on() if on else machine.power_off())
        self.log("power", node=node, on=on, by="operator")

    async def do_state(self) -> dict[str, CommandResult]:
        return {
            "nodes": {
                name: {
                    "on": machine.is_on,
                    "runs": machine.is_running,  # It is on, and has not self-fenced or been reset.
                    "pid": machine.process.host_pid if machine.process else 0,
                    "boot_id": machine.boot_id,
                    "boots": machine.boot_count,
                    "cut": sorted(machine.cut_networks),  # The networks whose cable is unplugged.
                }
                for name, machine in self.machines.items()
            },
            "client": self.client.host_pid if self.client else 0,
            "keeper": int(os.readlink("/proc/self")),
        }

    async def do_link(self, node: str, networks: list[str], up: bool) -> None:
        self.log("link", node=node, networks=networks, up=up)
        for network in networks:
            await self.machines[node].set_link(self.plan.networks.index(network), up)

    async def do_one_way(self, source: str, network: str, blocked: bool) -> None:
        """Drop what `source` sends on `network`, while it still receives from the others."""
        machine = self.machines[source]
        if machine.process is None:
            raise LaboratoryError(f"{source} is off")
        self.log("one-way", node=source, network=network, blocked=blocked)
        interface = f"eth{self.plan.networks.index(network)}"
        if blocked:
            rules = (
                f"add table inet {interface}; add chain inet {interface} out {{ type filter hook output priority 0; }}; "
                f'add rule inet {interface} out oifname "{interface}" drop'
            )
        else:
            rules = f"delete table inet {interface}"
        await self.run_in_network_of(machine.process, "nft", rules)

    async def do_drop(self, paths: list[tuple[str, str, str]]) -> None:
        """Make the bridges drop the frames on exactly these paths, each given as (source, target, network)."""
        self.log("drop", paths=paths)
        rules = [
            "add table bridge drops",
            "add chain bridge drops forward { type filter hook forward priority 0; }",
            "flush chain bridge drops forward",
        ]
        for source, target, network in paths:
            ports = f'iifname "{self._port(source, network)}" oifname "{self._port(target, network)}"'
            rules.append(f"add rule bridge drops forward {ports} drop")
        await self.execute("nft", "; ".join(rules))

    def _port(self, name: str, network: str) -> str:
        """Return the name of the bridge port of a node, or of the client, on a network."""
        return (
            CLIENT_NAME if name == CLIENT_NAME else f"v{self.machines[name].number}-{self.plan.networks.index(network)}"
        )

    async def do_pause(self, node: str, paused: bool) -> None:
        self.machines[node].set_paused(paused)
        self.log("pause", node=node, paused=paused)

    async def run_in_network_of(self, process: IsolatedProcess, *argv: str) -> None:
        """Run a command in the network namespace of `process`."""
        await self.execute("nsenter", f"--net=/proc/{process.host_pid}/ns/net", *argv)

    async def execute(self, *argv: str) -> None:
        process = await asyncio.create_subprocess_exec(
            *argv, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
        )
        output, _ = await process.communicate()
        if process.returncode:
            raise LaboratoryError(f"{' '.join(argv)}: {output.decode().strip()}")

    async def do_cable(self, name: str, connected: bool) -> None:
        self.log("cable", name=name, connected=connected)
        next(modem for modem in self.cables if modem.name == name).connected = connected

    async def do_switch(self, plug: str | None, mode: str) -> None:
        """Set the mode of the fence device (see `PLUG_MODES`), for one plug or for all."""
        self.switch.set_mode(plug, mode)

    async def do_switch_reach(self, node: str, reachable: bool) -> None:
        """Make the fence device reachable or unreachable for one node."""
        self.log("switch-reach", node=node, reachable=reachable)
        (self.switch.unreachable.discard if reachable else self.switch.unreachable.add)(node)

    async def do_client_start(self, address: str, port: int, path: str, every_ms: float) -> None:
        await self.stop_client()
        log = f"{self.directory}/client.err"
        argv = [
            f"{LAB_PACKAGE_DIR}/requester.py",
            f"{self.directory}/client.log",
            address,
            str(port),
            path,
            str(every_ms),
        ]
        client = await IsolatedProcess.start(argv, log)
        await run_ip_commands(
            f"link add client type veth peer name eth0 netns {client.netns_path}",
            "link set client master br0",
            "link set client up",
        )
        await self.run_in_network_of(client, "ip", "link", "set", "lo", "up")
        await self.run_in_network_of(client, "ip", "addr", "add", self.plan.client_address() + "/24", "dev", "eth0")
        await self.run_in_network_of(client, "ip", "link", "set", "eth0", "up")
        await client.finish_startup(log)
        self.client = client

    async def do_client_stop(self) -> None:
        await self.stop_client()

    async def stop_client(self) -> None:
        if self.client is not None:
            client, self.client = self.client, None
            await client.terminate()
            await run_ip_commands("link del client", ignore_missing_devices=True)

    async def do_close(self) -> None:
        asyncio.get_running_loop().call_later(0.01, self.stopped.set)


def main() -> int:
    directory = sys.argv[1]
    is_detached = "--detached" in sys.argv
    if not is_detached:
        kernel.die_with_parent(signal.SIGTERM)
    else:
        os.setsid()
    with open(f"{directory}/plan.json") as file:
        plan = LabPlan.from_json(file.read())
    kernel.unshare(kernel.CLONE_NEWNS | kernel.CLONE_NEWNET | kernel.CLONE_NEWPID)
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
    child = os.fork()
    if child:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.signal(signal.SIGTERM, lambda *_: os.kill(child, signal.SIGTERM))
        _, status = os.waitpid(child, 0)
        return os.waitstatus_to_exitcode(status) & 0xFF

    kernel.die_with_parent()

    async def run() -> None:
        await LabSupervisor(directory, plan).run()

    asyncio.run(run())
    return 0


if __name__ == "__main__":
    sys.exit(main())
