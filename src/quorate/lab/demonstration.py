"""`quorate demo`: start three nodes with a web server behind a virtual IP (floating IP), then kill the active node.

Terms:
- lab (`Laboratory`): the nodes, which are Linux namespaces on this machine.
- switch: the lab's emulated fence device. Each node is one of its plugs.
- stack: the object that installs and controls the cluster software in the nodes.
- observer: a process in each node that records the periods in which the node holds the virtual IP.
- client: an HTTP client outside the nodes, which measures the outage.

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

from .kernel import boottime_ns
from .lab import PATH, Laboratory, left_up, needs, typed
from .machine import LaboratoryError
from .relay import CONSOLE_PORT
from .stacks import FLOATING, QuorateCorosyncStack, QuorateStack, StackError, web_server_files
from .stacks.configuration import WEB_RESOURCES, plain_server, plain_server_files, web
from .stacks.quorate import BIN
from .timeline import Holding, Outage

# Pure functions that build the timeline of a fault from the records of the lab, the nodes' logs, the observers and the
# client.


LOG_LINE = re.compile(r"^(\d{4}-\d\d-\d\dT[\d:.]+)Z (\S+) (\S+) (\S+) ([a-z-]+): (.*)$")

# The codes of the log messages that belong in the timeline of a lost node.
CODES = (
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


class StoryStep(msgspec.Struct, frozen=True, order=True):
    """One line of the printed timeline."""

    at: int  # In nanoseconds of CLOCK_BOOTTIME.
    who: str  # The node, device or client that the event comes from.
    what: str  # The description of the event.


def log_steps(text: str, since: int, wall_minus_boottime_ns: int, codes: Iterable[str] = CODES) -> list[StoryStep]:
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
            steps.append(StoryStep(max(at, since), match[2], f"{match[5]}: {match[6]}"))
    return steps


def first_of_each(steps: Iterable[StoryStep]) -> list[StoryStep]:
    """Keep only the first of the steps with the same text, whether several nodes logged it or one node repeated it."""
    seen_texts: set[str] = set()
    first_steps = []
    for step in sorted(steps):
        if step.what not in seen_texts:
            seen_texts.add(step.what)
            first_steps.append(step)
    return first_steps


def switch_steps(events: Iterable[Mapping[str, Any]], since: int) -> list[StoryStep]:
    """Return a step for each request to the fence device, and each confirmation, at or after `since`."""
    steps = []
    for event in events:
        if event["t"] < since:
            continue
        if event["event"] == "switch-order":
            steps.append(
                StoryStep(event["t"], event["by"], f"orders the power switch: {event['action']} {event['plug']}")
            )
        elif event["event"] == "switch-confirmed":
            steps.append(StoryStep(event["t"], "switch", f"confirms: {event['action']} {event['plug']}"))
    return steps


def _address_steps(holdings: Mapping[str, Iterable[Holding]], address: str, since: int) -> list[StoryStep]:
    return [
        StoryStep(holding.begin, node, f"holds {address} now")
        for node, node_holdings in holdings.items()
        for holding in node_holdings
        if holding.begin >= since
    ]


def _client_steps(outage: Outage) -> list[StoryStep]:
    return [
        StoryStep(outage.last_good.ended, "client", f"last answer from {outage.last_good.answer}"),
        StoryStep(outage.first_good.ended, "client", f"first answer from {outage.first_good.answer}"),
    ]


def story_text(steps: Iterable[StoryStep], zero: int) -> str:
    """Format the steps as a timeline, with times relative to `zero`."""
    return "\n".join(f"  {(step.at - zero) / 1e9:+8.3f} s  {step.who:7} {step.what}" for step in sorted(steps))


NAME = "demo"
IP_AGENT = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"
NODES = ("n1", "n2", "n3")
SETTINGS = "/etc/quorate/quorate.toml"
BUSY_LOAD = 2  # The load average per CPU above which the machine counts as busy.
STACKS: dict[str, type[QuorateStack]] = {"heartbeat": QuorateStack, "corosync": QuorateCorosyncStack}


class DemoError(Exception):
    """The demonstration did not go as expected. The message says what happened instead."""


def say(text: str) -> None:
    print(text, flush=True)


def has_nginx() -> bool:
    return shutil.which("nginx", path=PATH) is not None


def bring_up(stack: QuorateStack, lab: Laboratory) -> str:
    """Start the cluster and the service, and return the name of the node that serves."""
    say(f"Starting three nodes ({', '.join(NODES)}), each with its own network, processes, /etc, /var/lib and boot id")
    start_ns = boottime_ns()
    lab.power_on()
    stack.all_online(lab)
    say(f"  {(boottime_ns() - start_ns) / 1e9:.1f} s: all three are online (two heartbeat links, encrypted)")
    server = None if has_nginx() else plain_server()
    agent = "nginx" if server is None else "anything (Python's web server)"
    say(f"Configuring: power fencing, and a group of ocf:heartbeat:IPaddr2 and ocf:heartbeat:{agent}")
    stack.configure(lab, NODES[0], web(NODES, server))
    # Wait until the fence device and the web resources are running.
    stack.runs(lab, NODES[0], ["power", *WEB_RESOURCES])
    lab.client_start(FLOATING, every_ms=5)
    answer = lab.await_answer(boottime_ns(), 15).answer
    if answer not in NODES:
        raise DemoError(f"the page says {answer!r}, not a node's name")
    say(
        f"  {(boottime_ns() - start_ns) / 1e9:.1f} s: a client outside reads http://{FLOATING}/ every 5 ms; {answer} answers"
    )
    say("")
    say(lab.run(NODES[0], ["crm_mon", "-1"]).stdout.rstrip())
    return answer


def strike(stack: QuorateStack, lab: Laboratory, victim: str) -> str:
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
    steps = [StoryStep(power_cut_at, "-", f"the power of {victim} is cut")]
    logged_steps = [
        step for node in survivors for step in log_steps(stack.logs(lab, node), power_cut_at, wall_minus_boottime)
    ]
    steps += first_of_each(logged_steps)
    steps += switch_steps(lab.events(), power_cut_at)
    steps += _address_steps(lab.holdings(FLOATING), FLOATING, power_cut_at)
    steps += _client_steps(outage)
    say(story_text([step for step in steps if step.at <= outage.first_good.ended], power_cut_at))
    judge(lab, victim, power_cut_at)
    say("")
    say(lab.run(survivors[0], ["crm_mon", "-1"]).stdout.rstrip())
    say("")
    load, cpu_count = os.getloadavg()[0], os.cpu_count() or 1
    if load > BUSY_LOAD * cpu_count:
        say(
            f"This machine is busy (load {load:.0f} on {cpu_count} processors). That makes the outage longer than usual."
        )
    return (
        f"outage: {outage.duration_ns / 1e9:.2f} s (client outside: last answer from {outage.last_good.answer}, "
        f"first from {outage.first_good.answer}; {victim} killed, fenced, then taken over; never two holders of {FLOATING})"
    )


def judge(lab: Laboratory, victim: str, struck: int) -> None:
    """Raise DemoError unless the victim was fenced before its address failed over, and no two nodes held the address at
    once.
    """
    confirmation_times = [
        event["t"]
        for event in lab.events()
        if event["event"] == "switch-confirmed" and event["plug"] == victim and event["t"] >= struck
    ]
    if not confirmation_times:
        raise DemoError(f"{victim} was not fenced")
    failover_times = [
        holding.begin
        for node_holdings in lab.holdings(FLOATING).values()
        for holding in node_holdings
        if holding.begin >= struck
    ]
    if failover_times and min(failover_times) < min(confirmation_times):
        raise DemoError(
            f"the address was taken over {(min(confirmation_times) - min(failover_times)) / 1e6:.0f} ms before the fencing was confirmed"
        )
    overlaps = lab.double_holders(FLOATING)
    if overlaps:
        raise DemoError(f"two nodes held {FLOATING} at once: {overlaps}")


def explain_failure(stack: QuorateStack, lab: Laboratory) -> None:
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
    relay_ports = dict(pair.split("=") for pair in relay.stdout.readline().split())
    if node not in relay_ports:
        return "none: the relay into the lab could not be started"
    links: list[str] = []

    def is_open() -> bool:
        result = lab.run(node, [f"{BIN}/quorate", "console", "open"], check=False)
        links.append(result.stdout.strip())
        return result.returncode == 0

    stack.until("the console is open", is_open, timeout=60, step=0.5)
    return links[-1].replace(f":{CONSOLE_PORT}/", f":{relay_ports[node]}/")


def missing() -> str | None:
    """Return a message if the resource agents are not installed, and otherwise None."""
    if not os.path.exists(IP_AGENT):
        package = "resource-agents (on Ubuntu resource-agents-base)"
        return f"The resource agents are not installed (there is no {IP_AGENT}): apt-get install {package}."
    return None


def show(engine: str, keep: bool, console: bool = False) -> int:
    """Run the demonstration and return the exit code.

    With `keep`, the cluster is left running afterwards. With `console`, its web console is started too.
    """
    if engine not in STACKS:
        say(f"The engine {engine} is not known; use one of {', '.join(sorted(STACKS))}.")
        return 1
    stack = STACKS[engine]()
    lab: Laboratory | None = None
    try:
        # Each of these returns a message if something is missing on this machine.
        if problem := needs() or stack.missing() or missing():
            raise DemoError(problem)
        files = web_server_files() if has_nginx() else plain_server_files()
        # With `as_real`, the nodes get the settings that `quorate init` would write, a system log and a systemctl.
        plan = stack.plan(NODES, observe=[FLOATING], files=files, as_real=keep)
        if console:
            text, mode = plan.files[SETTINGS]
            plan.files[SETTINGS] = f'{text}[console]\nlisten = "127.0.0.1:{CONSOLE_PORT}"\n', mode
        if keep and NAME in left_up():
            Laboratory.named(NAME).close()  # Left over from an earlier demonstration.
        lab = Laboratory(plan, detached=keep, name=NAME if keep else None)
        summary = strike(stack, lab, bring_up(stack, lab))
    except (LaboratoryError, StackError, DemoError) as error:
        if lab is not None:
            explain_failure(stack, lab)
        if lab is not None and keep:
            say(f"The cluster is left up. End it with: {typed()} lab down --name {NAME}")
        say(f"demo failed: {error}")
        return 1
    finally:
        if lab is not None and not keep:
            lab.close()
    if keep:
        survivor = next(node for node in NODES if lab.is_on(node))
        say("The cluster is left up; the killed node is off. Look around with:")
        say(
            f"  {typed()} lab enter --name {NAME} {survivor}            (then crm_mon -1, ip addr, ps ax, less /var/log/boot-0.log)"
        )
        say(f"  {typed()} lab on | off | cut | heal --name {NAME} NODE")
        say(f"  {typed()} lab down --name {NAME}                (ends it)")
        if console:
            say(
                f"The console, for this machine's browser. The link works once, within 5 minutes:\n  {console_link(stack, lab, survivor)}"
            )
    say(summary)
    return 0
