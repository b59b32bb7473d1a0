"""How arbiters are reached: one driver for each kind, behind one interface.

A kind's driver is the class `Driver(arbiter, surroundings)` in the module that has the kind's name; it is loaded when such an arbiter
is configured. Kinds that only postpone are not asked and have none.

A driver carries a question out and nothing else: when to ask and what an answer is worth is the core's. `ask` answers within
the arbiter's `timeout_ms` whatever happens (`Verdict.SILENT` with the cause as `detail`), never raises, and may be asked
again while an earlier question is still open; answers to old questions are dropped by the core.
"""

from __future__ import annotations

import importlib
from pathlib import Path
from typing import Protocol, cast

import msgspec

from quorate.model.arbiters import Arbiter, ArbiterAnswer, Question


class Surroundings(msgspec.Struct, frozen=True, kw_only=True):
    """What a driver may need of its node. `nodes`: (name, id) of all, sorted by id. `secret`: the cluster's key material.
    `addresses`: this node's own, of its heartbeat links."""

    cluster: str
    node: str
    node_id: int
    boot_id: str
    nodes: tuple[tuple[str, int], ...]
    run_dir: Path
    state_dir: Path
    secret: bytes
    addresses: tuple[str, ...] = ()


class Driver(Protocol):
    async def ask(self, question: Question) -> ArbiterAnswer: ...

    async def close(self) -> None: ...


def open_driver(arbiter: Arbiter, surroundings: Surroundings) -> Driver:
    """Load the driver for an arbiter's kind, and make one. Raises `ValueError` with one sentence for options that cannot be used."""
    module = importlib.import_module(f"{__name__}.{arbiter.kind}")
    return cast(Driver, module.Driver(arbiter, surroundings))
