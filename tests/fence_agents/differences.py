"""The deliberate differences, each as a change to Pacemaker's calls. docs/{reference,dev}/compatibility.md list them."""

from __future__ import annotations

import dataclasses

from quorate.model.fencing.machines import PHYSICAL_POWER_AGENTS

from .recorders import Agent, Call

HELPERS = {f"fence_{name}" for name in ("compute", "crosslink", "dummy", "evacuate", "heuristics_ping", "sbd")}


def expected_calls(
    agent: Agent, spelling: str, request: str, peer_calls: list[Call], *, is_only_device: bool
) -> tuple[list[Call], list[str]]:
    """Return the calls that quorate must make, and the names of the differences from Pacemaker's."""
    calls, reasons = peer_calls, []

    def change(reason: str, changed_calls: list[Call]) -> None:
        nonlocal calls
        if changed_calls != calls:
            calls = changed_calls
            reasons.append(reason)

    if request.startswith("failed"):
        change("no node fences itself", [call for call in calls if call.executor != call.get("nodename")])
    if agent.name in HELPERS and request in ("reboot", "failed reboot", "failed off"):
        change("an agent that cannot stop a node is not used alone", [])
    is_trusted = is_only_device and agent.has_on and agent.name in PHYSICAL_POWER_AGENTS
    if request == "failed reboot" and is_trusted:
        change("a member's trusted device gets `off` first", [_as_off(call) for call in calls])
    if request == "reboot by a level" and not agent.has_on:
        change("no `on` for an agent without that action", [call for call in calls if call.get("action") != "on"])
    if not agent.parameters & {"port", "plug"}:
        change("no port= for an agent without that parameter", [_rename(call, "port", "") for call in calls])
    elif spelling == "plug":
        change("no port= beside a configured plug=", [_rename(call, "port", "") for call in calls])
    elif "port" in agent.parameters:
        change("port= instead of plug=", [_rename(call, "plug", "port") for call in calls])
    return calls, reasons


def _as_off(call: Call) -> Call:
    return dataclasses.replace(call, parameters=tuple((dict(call.parameters) | {"action": "off"}).items()))


def _rename(call: Call, old_name: str, new_name: str) -> Call:
    """Return the call with a parameter renamed, or without it if the new name is empty."""
    pairs = ((new_name if name == old_name else name, value) for name, value in call.parameters)
    return dataclasses.replace(call, parameters=tuple(sorted(pair for pair in pairs if pair[0])))
