"""The lab's fence device reports a node's power state as a real one would."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import cast

import pytest

from quorate.lab.keeper import PowerSwitch
from quorate.lab.machine import Machine
from quorate.lab.plan import LabPlan


def test_a_node_is_off_when_nothing_of_it_is_left(monkeypatch: pytest.MonkeyPatch) -> None:
    async def nothing(machine: Machine) -> None:
        pass

    async def asked() -> list[str]:
        machine, has_ended = Machine(LabPlan(nodes=("n1",), networks=("net0",)), "n1", "", {}, print), asyncio.Event()
        switch = PowerSwitch({"n1": machine}, 0.0, 0.0, lambda event, **fields: None)
        states = [await switch.handle_request("n2", ["status", "n1"])]
        machine.process = SimpleNamespace(terminate=has_ended.wait)  # type: ignore[assignment]
        cutting = asyncio.create_task(machine.power_off())
        await asyncio.sleep(0.01)
        states.append(await switch.handle_request("n2", ["status", "n1"]))
        has_ended.set()
        await cutting
        return [*states, await switch.handle_request("n2", ["status", "n1"])]

    monkeypatch.setattr(Machine, "_delete_interfaces", nothing)
    assert asyncio.run(asked()) == ["off", "on", "off"]


@pytest.mark.parametrize(("then", "boots"), [((), 1), (("off",), 0), (("on",), 1), (("reboot",), 1)])
def test_the_last_order_counts_while_a_machine_boots(then: tuple[str, ...], boots: int) -> None:
    done: list[str] = []

    class Recorded:
        name = "n1"

        async def power_on(self) -> None:
            done.append("on")

        async def power_off(self) -> None:
            done.append("off")

    async def play() -> None:
        switch = PowerSwitch({"n1": cast(Machine, Recorded())}, 0.0, 0.01, lambda event, **fields: None)
        for action in ("reboot", *then):
            assert await switch.handle_request("n2", [action, "n1"]) == "ok"
        assert "on" not in done[:-1]
        await asyncio.sleep(0.1)

    asyncio.run(play())
    assert done.count("on") == boots
