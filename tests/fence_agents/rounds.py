"""Gives a real stack one device for each agent, asks it to fence and to unfence, and collects the recorders' calls.

The devices are started on n1 and the requests are made on n2, so the executor shows how the stack chooses it.
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Iterator
from pathlib import Path

from quorate.lab import Laboratory
from quorate.lab.stacks.stack import ClusterStack
from tests import build
from tests.machines import PHYSICAL_MACHINES

from .recorders import LOG, Agent, Call, read_call

NODES = ("n1", "n2")
SPELLINGS = ("list", "map", "plug")
QUIET_S = 2  # A stack that makes no call for this long has finished.
LEVEL_TARGET = "all"  # A machine outside the cluster, whose only level has all devices.
# quorate uses fence_scsi and fence_mpath only if the watchdog daemon runs their scripts. This stands in for it.
BOOT = (
    f"touch {LOG}; mkdir -p /etc/watchdog.d; "
    "for name in scsi mpath; do ln -sf /bin/true /etc/watchdog.d/fence_${name}_check; done; "
    "echo $$ >/run/watchdog.pid; exec sleep infinity"
)

Calls = dict[tuple[str, str, str], list[Call]]  # By agent, spelling and request.


def record_calls(stack: ClusterStack, directory: Path, agents: list[Agent], spellings: list[str]) -> Calls:
    plan = stack.plan(NODES, token_ms=10_000, two_node=True)
    plan = dataclasses.replace(
        plan,
        boot=(("sh", "-c", BOOT), *plan.boot),
        keep_paths=(*plan.keep_paths, str(directory)),
        environment=plan.environment | PHYSICAL_MACHINES,
        sbin=plan.sbin | {agent.name: str(directory / "recorder") for agent in agents},
    )
    calls: Calls = {}
    with Laboratory(plan) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        # Both stacks unfence with all devices on one node, so those that need the target get rounds of their own.
        groups = [[agent for agent in agents if agent.unfences_on_target == flag] for flag in (True, False)]
        for spelling in spellings:
            for group in filter(None, groups):
                for request, recorded in _play_round(stack, lab, group, spelling):
                    for agent in group:
                        calls[agent.name, spelling, request] = [call for call in recorded if call.agent == agent.name]
            print(f"{stack.name}: recorded the calls with {spelling}", flush=True)
    return calls


def _play_round(
    stack: ClusterStack, lab: Laboratory, agents: list[Agent], spelling: str
) -> Iterator[tuple[str, list[Call]]]:
    def configure(members: list[Agent], defaults: str = "") -> None:
        xml = _format_configuration(members, spelling, defaults)
        lab.run("n1", ["cibadmin", "--replace", "--scope", "configuration", "--xml-pipe"], input=xml)
        lab.run("n1", ["crm_resource", "--wait"], timeout=120)
        stack.wait_until_running(lab, "n1", [f"{agent.name}-{spelling}" for agent in members])

    def read_lines(node: str) -> list[str]:
        return lab.read(node, LOG).split("\n")[:-1]

    taken_counts = {node: len(read_lines(node)) for node in NODES}

    def take_calls() -> list[Call]:
        calls = [read_call(line, node) for node in NODES for line in read_lines(node)[taken_counts[node] :]]
        for call in calls:
            taken_counts[call.executor] += 1
        return calls

    def fence(option: str, *targets: str) -> list[Call]:
        for target in targets:
            lab.run("n2", ["stonith_admin", option, target], check=False, timeout=150)
        return take_calls()

    if any(agent.has_on for agent in agents):
        configure(agents, build.meta("defaults", provides="unfencing"))
        yield "unfencing", sorted(set(take_calls()))  # An aborted transition repeats it.
    configure(agents)
    yield "failed reboot", fence("--reboot", "n2")
    yield "failed off", fence("--fence", "n2")
    level_calls = fence("--reboot", LEVEL_TARGET)
    while True:  # quorate answers when the target is off, and powers it on afterwards.
        time.sleep(QUIET_S)
        if not (late_calls := take_calls()):
            break
        level_calls += late_calls
    yield "reboot by a level", level_calls
    yield "off by a level", fence("--fence", LEVEL_TARGET)
    if spelling == "list":  # This takes a command for each agent.
        yield "reboot", fence("--reboot", *map(_own_target, agents))
    configure([])
    for node in NODES:  # Pacemaker 2.1.5 unfences a node with new devices only if it was never unfenced.
        lab.run(node, ["attrd_updater", "--name", "#node-unfenced", "--update", "0"], check=False)


def _own_target(agent: Agent) -> str:
    """Return the name of a machine outside the cluster that only this agent's device can fence."""
    return agent.name.replace("_", "-")


def _format_device(agent: Agent, spelling: str, defaults: str) -> str:
    targets = (*NODES, LEVEL_TARGET, _own_target(agent))
    hosts = {
        "list": {"pcmk_host_list": " ".join(targets)},
        "map": {"pcmk_host_map": ";".join(f"{target}:{number},9" for number, target in enumerate(targets))},
        "plug": {"pcmk_host_list": ",".join(targets), "plug": "7"},
    }[spelling]
    common = {"ip": agent.name, "password": "a=b", "pcmk_reboot_retries": "1", "pcmk_off_retries": "1"}
    # Pacemaker notices a change of `provides` only together with a changed parameter.
    common["username"] = "unfencer" if defaults else "fencer"
    return build.device(f"{agent.name}-{spelling}", agent.name, **common, **hosts)


def _format_configuration(agents: list[Agent], spelling: str, defaults: str) -> str:
    nodes = "".join(f'<node id="{number}" uname="{node}"/>' for number, node in enumerate(NODES, 1))
    devices = ",".join(f"{agent.name}-{spelling}" for agent in agents)
    level = f'<fencing-level id="level" target="{LEVEL_TARGET}" index="1" devices="{devices}"/>' if agents else ""
    return (
        '<configuration><crm_config><cluster_property_set id="options">'
        '<nvpair id="unthrottled" name="load-threshold" value="10000%"/></cluster_property_set></crm_config>'
        f"<nodes>{nodes}</nodes><resources>{''.join(_format_device(agent, spelling, defaults) for agent in agents)}</resources>"
        '<constraints><rsc_location id="home" rsc-pattern="fence" node="n1" score="100"/></constraints>'
        f"<fencing-topology>{level}</fencing-topology><rsc_defaults>{defaults}</rsc_defaults></configuration>"
    )
