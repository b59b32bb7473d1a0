"""`quorate demo`: start three nodes with a web server behind a virtual IP (floating IP), then kill the active node.

The nodes are Linux namespaces on this machine (the *lab*), with an emulated power switch as their fence device. A
`stack` object installs and controls the cluster software in them. An HTTP client outside the nodes measures the outage,
and an observer process in each node records when that node holds the virtual IP.

The demo prints what happens. On success it ends with `outage: N.NN s (...)` and exit code 0; otherwise with the error
and exit code 1.
"""

from __future__ import annotations

import datetime
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from quorate.model import python
from quorate.model.settings.options import TOKEN_MS_DEFAULT

from .accounts import account_files
from .kernel import boottime_ns
from .lab import PATH, Laboratory, missing_prerequisite, quorate_command, running_lab_names
from .machine import LaboratoryError
from .plan import LabPlan
from .relay import CONSOLE_PORT
from .stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack, StackError, web_server_files
from .stacks.configuration import WEB_RESOURCES, python_server_files, python_server_primitive, web_group_configuration
from .stacks.quorate import BIN
from .timeline import AddressHolding, Outage

# Pure functions that build the timeline of a fault from the records of the lab, the nodes' logs, the observers and the
# client.


LOG_LINE = re.compile(r"^(\d{4}-\d\d-\d\dT[\d:.]+)Z (\S+) (\S+) (\S+) ([a-z-]+): (.*)$")

# The codes of the log messages that belong in the timeline of a lost node.
TIMELINE_LOG_CODES = (
    "link-down",
    "view-changed",
    "quorum-lost",
    "dc",
    "dc-active",
    "fencing-requested",
    "fencing-begun",
    "fencing-failed",
    "fenced",
)


class TimelineStep(msgspec.Struct, frozen=True, order=True):
    """One line of the printed timeline."""

    at: int  # In nanoseconds of CLOCK_BOOTTIME.
    source: str  # The node, device or client that the event comes from.
    description: str  # The description of the event.


def log_steps(
    text: str, since: int, wall_minus_boottime_ns: int, codes: Iterable[str] = TIMELINE_LOG_CODES
) -> list[TimelineStep]:
    """Return a step for each line in a node's log that has one of `codes` and was written at or after `since`."""
    code_set = frozenset(codes)
    steps = []
    for line in text.splitlines():
        match = LOG_LINE.match(line)
        if match is None or match[5] not in code_set or match[3] == "supervisor":
            continue
        wall = datetime.datetime.fromisoformat(match[1] + "+00:00")
        at = round(wall.timestamp() * 1_000_000) * 1000 - wall_minus_boottime_ns
        if at >= since - 1_000_000:  # The log has only millisecond resolution.
            steps.append(TimelineStep(max(at, since), match[2], f"{match[5]}: {match[6]}"))
    return steps


def without_repeats(steps: Iterable[TimelineStep]) -> list[TimelineStep]:
    """Keep only the first of the steps with the same text, whether several nodes logged it or one node repeated it."""
    seen_texts: set[str] = set()
    first_steps = []
    for step in sorted(steps):
        if step.description not in seen_texts:
            seen_texts.add(step.description)
            first_steps.append(step)
    return first_steps


def switch_steps(events: Iterable[Mapping[str, Any]], since: int) -> list[TimelineStep]:
    """Return a step for each request to the fence device, and each confirmation, at or after `since`."""
    steps = []
    for event in events:
        if event["t"] < since:
            continue
        if event["event"] == "switch-order":
            steps.append(
                TimelineStep(event["t"], event["by"], f"calls the fence device: {event['action']} {event['plug']}")
            )
        elif event["event"] == "switch-confirmed":
            steps.append(TimelineStep(event["t"], "switch", f"confirms: {event['action']} {event['plug']}"))
    return steps


def _address_steps(holdings: Mapping[str, Iterable[AddressHolding]], address: str, since: int) -> list[TimelineStep]:
    return [
        TimelineStep(holding.begin, node, f"holds {address} now")
        for node, node_holdings in holdings.items()
        for holding in node_holdings
        if holding.begin >= since
    ]


def _client_steps(outage: Outage) -> list[TimelineStep]:
    return [
        TimelineStep(outage.last_good.ended_at, "client", f"last answer from {outage.last_good.answer}"),
        TimelineStep(outage.first_good.ended_at, "client", f"first answer from {outage.first_good.answer}"),
    ]


def format_timeline(steps: Iterable[TimelineStep], origin_ns: int) -> str:
    """Format the steps as a timeline, with times relative to `origin_ns`."""
    return "\n".join(
        f"  {(step.at - origin_ns) / 1e9:+8.3f} s  {step.source:7} {step.description}" for step in sorted(steps)
    )


LAB_NAME = "demo"
IP_AGENT = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"
NODES = ("n1", "n2", "n3")
SETTINGS_FILE = "/etc/quorate/quorate.toml"
LOG_FILE = "/var/log/boot-0.log"  # A node's standard error goes there too.
BUSY_LOAD = 2  # The load average per CPU above which the machine counts as busy.
STACKS: dict[str, type[QuorateStack]] = {"heartbeat": QuorateStack, "corosync": QuorateCorosyncStack}


class DemoError(Exception):
    """The demonstration did not go as expected. The message says what happened instead."""


def say(text: str) -> None:
    print(text, flush=True)


def has_nginx() -> bool:
    return shutil.which("nginx", path=PATH) is not None


def start_cluster(stack: QuorateStack, lab: Laboratory) -> str:
    """Start the cluster and the service, and return the name of the node that serves."""
    say(f"Starting three nodes ({', '.join(NODES)}), each with its own network, processes, /etc, /var/lib and boot id")
    start_ns = boottime_ns()
    lab.power_on()
    stack.wait_until_online(lab)
    say(f"  {(boottime_ns() - start_ns) / 1e9:.1f} s: all three are online (two heartbeat links, encrypted)")
    server = None if has_nginx() else python_server_primitive()
    agent = "nginx" if server is None else "anything (Python's web server)"
    say(f"Configuring: power fencing, and a group of ocf:heartbeat:IPaddr2 and ocf:heartbeat:{agent}")
    stack.configure(lab, NODES[0], web_group_configuration(NODES, server))
    # Wait until the fence device and the web resources are running.
    stack.wait_until_running(lab, NODES[0], ["power", *WEB_RESOURCES])
    lab.client_start(VIRTUAL_IP, every_ms=5)
    answer = lab.await_answer(boottime_ns(), 15).answer
    if answer not in NODES:
        raise DemoError(f"the page says {answer!r}, not a node's name")
    say(
        f"  {(boottime_ns() - start_ns) / 1e9:.1f} s: a client outside reads http://{VIRTUAL_IP}/ every 5 ms; {answer} answers"
    )
    say("")
    say(lab.run(NODES[0], ["crm_mon", "-1V"]).stdout.rstrip())
    return answer


def enable_console(plan: LabPlan) -> None:
    """Add the console to a plan, with the accounts that it needs and a log that it can read."""
    text, mode = plan.files[SETTINGS_FILE]
    plan.files[SETTINGS_FILE] = f'log_file = "{LOG_FILE}"\n{text}[console]\nlisten = "127.0.0.1:{CONSOLE_PORT}"\n', mode
    plan.files.update(account_files())


def fence_standbys(stack: QuorateStack, lab: Laboratory, active_node: str) -> None:
    """Test the fence device on the other nodes, as a new cluster needs. The failover tests it on the active one."""
    say("")
    for node in NODES:
        if node != active_node:
            say(f"Testing the fence device: stonith_admin --reboot {node}")
            lab.run(active_node, ["stonith_admin", "--reboot", node], timeout=120)
            wait_for_all_nodes(stack, lab, active_node)


def wait_for_all_nodes(stack: QuorateStack, lab: Laboratory, viewer: str) -> None:
    stack.wait_until_online(lab)
    lab.run(viewer, ["crm_resource", "--wait"], timeout=120)


def kill_active_node(stack: QuorateStack, lab: Laboratory, victim: str) -> str:
    """Cut the power of the active node and print what follows. Return the summary line about the outage."""
    time.sleep(1)
    survivors = [node for node in NODES if node != victim]
    say("")
    say(f"Cutting the power of {victim}, the active node")
    wall_minus_boottime = time.time_ns() - boottime_ns()
    power_cut_at = boottime_ns()
    lab.power_off(victim)
    lab.await_answer(power_cut_at, 60, survivors)
    time.sleep(0.3)
    outage = lab.outage(power_cut_at)
    if outage is None:
        raise DemoError("the client's records show no outage")
    steps = [TimelineStep(power_cut_at, "-", f"the power of {victim} is cut")]
    logged_steps = [
        step for node in survivors for step in log_steps(stack.logs(lab, node), power_cut_at, wall_minus_boottime)
    ]
    steps += without_repeats(logged_steps)
    steps += switch_steps(lab.events(), power_cut_at)
    steps += _address_steps(lab.address_holdings(VIRTUAL_IP), VIRTUAL_IP, power_cut_at)
    steps += _client_steps(outage)
    say(format_timeline([step for step in steps if step.at <= outage.first_good.ended_at], power_cut_at))
    check_failover_safety(lab, victim, power_cut_at)
    say("")
    say(lab.run(survivors[0], ["crm_mon", "-1V"]).stdout.rstrip())
    say("")
    load, cpu_count = os.getloadavg()[0], os.cpu_count() or 1
    if load > BUSY_LOAD * cpu_count:
        say(f"This machine is busy (load {load:.0f} on {cpu_count} CPUs). That makes the outage longer than usual.")
    return (
        f"outage: {outage.duration_ns / 1e9:.2f} s (client outside: last answer from {outage.last_good.answer}, "
        f"first from {outage.first_good.answer}; {victim} killed, fenced, then taken over; never two holders of {VIRTUAL_IP})"
    )


def check_failover_safety(lab: Laboratory, victim: str, power_cut_at: int) -> None:
    """Raise DemoError unless the victim was fenced before its address failed over, and no two nodes held the address at
    once.
    """
    confirmation_times = [
        event["t"]
        for event in lab.events()
        if event["event"] == "switch-confirmed" and event["plug"] == victim and event["t"] >= power_cut_at
    ]
    if not confirmation_times:
        raise DemoError(f"{victim} was not fenced")
    failover_times = [
        holding.begin
        for node_holdings in lab.address_holdings(VIRTUAL_IP).values()
        for holding in node_holdings
        if holding.begin >= power_cut_at
    ]
    if failover_times and min(failover_times) < min(confirmation_times):
        raise DemoError(
            f"the address was taken over {(min(confirmation_times) - min(failover_times)) / 1e6:.0f} ms before the fencing was confirmed"
        )
    overlaps = lab.overlapping_holdings(VIRTUAL_IP)
    if overlaps:
        raise DemoError(f"two nodes held {VIRTUAL_IP} at once: {overlaps}")


def print_log_tails(stack: QuorateStack, lab: Laboratory) -> None:
    for node in NODES:
        try:
            lines = [line for line in stack.logs(lab, node).splitlines() if " info " not in line]
        except OSError:
            continue
        say(f"--- the end of {node}'s log")
        say("\n".join(lines[-15:]))


def console_link(stack: QuorateStack, lab: Laboratory, node: str) -> str:
    """Return a login link to a node's console. It goes through a relay process that exits when the lab does."""
    ports = [f"{name}={CONSOLE_PORT + number}" for number, name in enumerate(lab.plan.nodes, 1)]
    relay = subprocess.Popen(
        python.module("quorate.lab.relay", lab.directory, *ports),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        start_new_session=True,
    )
    assert relay.stdout is not None
    with relay.stdout:
        relay_ports = dict(pair.split("=") for pair in relay.stdout.readline().split())
    if node not in relay_ports:
        return "none: the relay into the lab could not be started"
    links: list[str] = []

    def is_open() -> bool:
        result = lab.run(node, [f"{BIN}/quorate", "console", "open", "--scope", "configure"], check=False)
        links.append(result.stdout.strip())
        return result.returncode == 0

    stack.wait_until("the console is open", is_open, timeout=60, interval_s=0.5)
    return links[-1].replace(f":{CONSOLE_PORT}/", f":{relay_ports[node]}/")


def missing_agents_message() -> str | None:
    """Return a message if the resource agents are not installed, and otherwise None."""
    if not os.path.exists(IP_AGENT):
        package = "resource-agents (on Ubuntu resource-agents-base)"
        return f"The resource agents are not installed (there is no {IP_AGENT}): apt-get install {package}."
    return None


def plan_demo(stack: QuorateStack, *, keep: bool, console: bool) -> LabPlan:
    files = web_server_files() if has_nginx() else python_server_files()
    # With `like_production`, the nodes get the settings that `quorate init` would write, a system log and a systemctl.
    plan = stack.plan(NODES, token_ms=TOKEN_MS_DEFAULT, observe=[VIRTUAL_IP], files=files, like_production=keep)
    if console:
        enable_console(plan)
    return plan


def show_failover(stack: QuorateStack, lab: Laboratory, *, console: bool) -> tuple[str, str]:
    """Start the cluster and kill its active node. Return the summary line, and a node that has seen the failover."""
    victim = start_cluster(stack, lab)
    survivor = next(node for node in NODES if node != victim)
    if console:
        fence_standbys(stack, lab, victim)
    summary = kill_active_node(stack, lab, victim)
    if console:
        say(f"Powering {victim} on again")
        lab.power_on(victim)
        wait_for_all_nodes(stack, lab, survivor)
    return summary, survivor


def run_demo(engine: str, keep: bool, console: bool = False) -> int:
    """Run the demonstration and return the exit code.

    With `keep`, the cluster is left running afterwards. With `console`, its web console is started too, and the
    cluster is left in good order: fencing is tested on each node, and all nodes are online.
    """
    if engine not in STACKS:
        say(f"The engine {engine} is not known; use one of {', '.join(sorted(STACKS))}.")
        return 1
    stack = STACKS[engine]()
    lab: Laboratory | None = None
    try:
        # Each of these returns a message if something is missing on this machine.
        if problem := missing_prerequisite() or stack.missing_prerequisite() or missing_agents_message():
            raise DemoError(problem)
        plan = plan_demo(stack, keep=keep, console=console)
        if keep and LAB_NAME in running_lab_names():
            Laboratory.named(LAB_NAME).close()  # Left over from an earlier demonstration.
        lab = Laboratory(plan, detached=keep, name=LAB_NAME if keep else None)
        summary, survivor = show_failover(stack, lab, console=console)
    except (LaboratoryError, StackError, DemoError) as error:
        if lab is not None:
            print_log_tails(stack, lab)
        if lab is not None and keep:
            say(f"The cluster is left up. End it with: {quorate_command()} lab down --name {LAB_NAME}")
        say(f"demo failed: {error}")
        return 1
    finally:
        if lab is not None and not keep:
            lab.close()
    if keep:
        say(f"The cluster is left up{'' if console else '; the killed node is off'}. Look around with:")
        say(
            f"  {quorate_command()} lab enter --name {LAB_NAME} {survivor}            "
            "(then crm status, ip addr, ps ax, less /var/log/boot-0.log)"
        )
        say(f"  {quorate_command()} lab on | off | cut | heal --name {LAB_NAME} NODE")
        say(f"  {quorate_command()} lab down --name {LAB_NAME}                (ends it)")
        if console:
            say(
                f"The console, for this machine's browser. The link works once, within 5 minutes:\n  {console_link(stack, lab, survivor)}"
            )
    say(summary)
    return 0
