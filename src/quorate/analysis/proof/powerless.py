"""Fence devices that fence nobody, though the configuration looks well: there is no such agent, or the device has failed on every node.

They are marked, so that the simulated cluster does not rely on them, as it relies on no agent that it cannot run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

import msgspec

from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element
from quorate.model.fencing.agents import lack_of_agent, meant_by
from quorate.model.fencing.devices import Device, is_starting, read_devices, running_on

from .configured import template_of

MARK = "powerless/"  # before the name of an agent, which then is none


class Powerless(msgspec.Struct, frozen=True, kw_only=True):
    """Devices that fence nobody for one cause, a sentence that says it, and what makes them work."""

    devices: tuple[str, ...]
    text: str
    remedy: str


def without_power(cib: Cib, is_installed: Callable[[str], bool], *, is_own: bool) -> tuple[Cib, tuple[Powerless, ...]]:
    """The configuration with these devices marked. `is_own`: it is the cluster of this machine, whose nodes have the same agents."""
    absent: dict[str, list[str]] = {}
    failed: list[str] = []
    for device in read_devices(cib):
        if lack_of_agent(device.agent) is not None or running_on(cib, device.id):
            continue
        if not is_installed(device.agent) and (is_own or meant_by(device.agent)):
            absent.setdefault(device.agent, []).append(device.id)
        elif _has_failed(cib, device):
            failed.append(device.id)
    found = [_absent(agent, devices) for agent, devices in absent.items()]
    if failed:
        name = " ".join(failed)
        text = f"{name} {_does(failed)}: the start has failed on every node"
        remedy = f"find out why it has failed (quorate explain {failed[0]}), and mend it: crm resource cleanup {failed[0]}"
        found.append(Powerless(devices=tuple(failed), text=text, remedy=remedy))
    if not found:
        return cib, ()
    copy = cib.copy()
    for each in found:
        for name in each.devices:
            holder = _holder(copy, name)
            if not (holder.get("type") or "").startswith(MARK):
                holder.set("type", f"{MARK}{holder.get('type')}")
    copy.touch()
    return copy, tuple(found)


def with_power(cib: Cib, devices: Collection[str]) -> Cib:
    """The CIB as if somebody had made these fence devices work."""
    copy = cib.copy()
    for name in devices:
        holder = _holder(copy, name)
        agent = (holder.get("type") or "").removeprefix(MARK)
        holder.set("type", meant_by(agent) or agent)
    copy.touch()
    return copy


def _absent(agent: str, devices: list[str]) -> Powerless:
    name, meant = " ".join(devices), meant_by(agent)
    text = f"{name} {_does(devices)}: there is no agent {agent} here"
    if meant:
        remedy = f"write {meant} in place of {agent} (crm configure edit {name})"
        return Powerless(devices=tuple(devices), text=f"{text}; did you mean {meant}?", remedy=remedy)
    return Powerless(devices=tuple(devices), text=text, remedy=f"install the package with {agent} on all nodes")


def _holder(cib: Cib, device: str) -> Element:
    """Who says which agent it is: the device or its template."""
    primitive = cib.find_id(device)
    assert primitive is not None
    return primitive if primitive.get("type") else template_of(cib, primitive)


def _has_failed(cib: Cib, device: Device) -> bool:
    """Whether the start of a device has failed wherever it was tried, and no node is left to try."""
    if is_starting(cib, device.id):
        return False
    members = [state for state in cib.status.iterchildren("node_state") if state.get("crmd") == "online"]
    tried = [history for state in members if (history := status.find_history(cib, state.get("uname", ""), device.id)) is not None]
    failed = [each for each in tried if any(_is_failed_start(record) for record in each.iterchildren("lrm_rsc_op"))]
    return bool(failed) and len(failed) + len(device.banned) >= len(members)


def _is_failed_start(record: Element) -> bool:
    return record.get("operation") == "start" and (record.get("rc-code") != "0" or record.get("op-status") not in ("0", None))


def _does(devices: list[str]) -> str:
    return "fences nobody" if len(devices) == 1 else "fence nobody"
