"""Plan the pair of a grid's cell: quorate from a checkout, or Pacemaker. Both have their shipped timers."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from quorate.lab import LabPlan
from quorate.lab.lab import PATH
from quorate.lab.stacks import QuorateCorosyncStack, QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.machines import ROOT
from tests.machines.peer_stack import DefaultPeerStack

# Several Corosyncs with real-time priority can stall a small machine, so neither stack gets it.
WITHOUT_REAL_TIME = ("prlimit", "--rtprio=0", "setpriv", "--bounding-set=-sys_nice", "--inh-caps=-sys_nice")


def find_programs(checkout: Path) -> str:
    """Return the directory with the commands of a checkout."""
    return BIN if checkout == Path(ROOT) else str(checkout / ".venv/bin")


def plan_pair(
    nodes: Sequence[str],
    checkout: Path | None,
    engine: str,
    networks: Sequence[str],
    heartbeat_networks: Sequence[str],
    qdevice_host: str = "",
) -> LabPlan:
    """Return the plan for quorate on this engine, or for Pacemaker if there is no checkout. Only that has a qdevice."""
    options: dict[str, Any] = {"networks": networks, "heartbeat_networks": heartbeat_networks, "two_node": True}
    if not checkout:
        plan = DefaultPeerStack().plan(nodes, qdevice_host=qdevice_host, **options)
        return dataclasses.replace(plan, environment={**plan.environment, "HOME": "/tmp"})
    stack = QuorateCorosyncStack() if engine == "corosync" else QuorateStack()
    plan = stack.plan(nodes, token_ms=TOKEN_MS_DEFAULT, like_production=True, **options)
    programs = find_programs(checkout)
    return dataclasses.replace(
        plan,
        boot=(("quorate", "run"), *plan.boot[1:]),
        keep_paths=(*plan.keep_paths, str(checkout)),
        environment={**plan.environment, "PATH": f"{programs}:{PATH}"},
        sbin={name: path.replace(BIN, programs) for name, path in plan.sbin.items()},
    )
