"""Helpers for driving the fencer, shared by test_fencer.py and other test files."""

from __future__ import annotations

from quorate.model import entries
from quorate.simulation.services import FENCE_AGENT_METADATA
from tests.build import device
from tests.unit.core.controller.rig import ControllerRig, cib_with

DEVICE = device("f", pcmk_host_list="n1 n2 n3", pcmk_reboot_retries="1", pcmk_off_retries="1", pcmk_on_retries="1")
LIBRARY_METADATA = FENCE_AGENT_METADATA.replace(b"</parameters>", b'<parameter name="retry_on"/></parameters>')


def listed(name="f", agent="fence_sim", **parameters):
    return device(name, agent, **{"pcmk_host_list": "n3"} | parameters)


def topology(*levels):
    return "".join(
        f'<fencing-level id="level{index}" target="n3" index="{index}" devices="{devices}"/>'
        for index, devices in enumerate(levels, 1)
    )


def rig_with(resources: str = DEVICE, node: str = "n1", topology: str = "") -> ControllerRig:
    rig = ControllerRig(cib_with(resources=resources, topology=topology), node=node)
    rig.dc = "n1"
    rig.all_online()
    return rig


def want(rig: ControllerRig, target: str = "n3", action: str = "reboot", delay_ms: int = 0) -> None:
    """Request fencing as the controller does, and process the effects."""
    effects = rig.fencer.request_fencing(
        target, action, cause="lost", delay_ms=delay_ms, timeout_ms=60_000, now=rig.now, state=rig.state
    )
    rig.carry(effects)


def commands(rig: ControllerRig) -> list[str]:
    """Return the actions of the agents, without the queries."""
    return [agent.action for agent in rig.agents() if agent.action != "status"]


def requests(rig: ControllerRig) -> list[entries.FenceRequest]:
    return [entry for entry in rig.logged if isinstance(entry, entries.FenceRequest)]


def results(rig: ControllerRig) -> list[entries.FenceResult]:
    return [entry for entry in rig.logged if isinstance(entry, entries.FenceResult)]


def request_for(executor: str, target: str = "n3", **changes: object) -> entries.FenceRequest:
    facts: dict[str, object] = {
        "id": "r1",
        "target": target,
        "boot_id": f"boot-{target}",
        "action": "reboot",
        "origin": "n1",
        "client": "test",
        "executor": executor,
        "devices": ("f",),
        "timeout_ms": 60_000,
        "delay_ms": 0,
        "cause": "lost",
        "at": 0,
    }
    return entries.FenceRequest(**(facts | changes))  # type: ignore[arg-type]


def lost(rig: ControllerRig, node: str = "n3") -> None:
    rig.presence(**{node: "lost"})
    rig.situation()
