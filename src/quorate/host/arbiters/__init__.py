"""Drivers for arbiters, one per kind, behind a common interface.

An arbiter is a third party, such as a quorum disk, a lock service or a witness, that helps to decide whether a
partition may run resources. The driver for a kind is the class `Driver(arbiter, local_node)` in the module named after
the kind. It is imported when such an arbiter is configured. Some kinds are only a configured delay. They are never
queried and have no driver.

A driver only executes a `Question`, which is one request to the arbiter, and returns an answer with a verdict. The core
(the cluster's I/O-free logic) decides when to ask and what an answer means. `ask` always returns within the arbiter's
`timeout_ms` and never raises: if the arbiter does not answer, the verdict is `Verdict.SILENT` and `detail` has the
cause. It may be called again while an earlier question is pending; the core drops answers to old questions.
"""

from __future__ import annotations

import importlib
import math
from pathlib import Path
from typing import Protocol, cast

import msgspec

from quorate.model.arbiters import Arbiter, ArbiterAnswer, Question, Verdict

_START_WAIT_PREFIX = "it has just started, and grants nothing new"


class Surroundings(msgspec.Struct, frozen=True, kw_only=True):
    """The facts about the local node that a driver may need."""

    cluster: str
    node: str
    node_id: int
    boot_id: str
    nodes: tuple[tuple[str, int], ...]  # (name, id) of all nodes, sorted by id
    run_dir: Path
    state_dir: Path
    secret: bytes  # the cluster's key material
    addresses: tuple[str, ...] = ()  # this node's addresses on its heartbeat links


class Driver(Protocol):
    """The interface that every arbiter driver implements."""

    async def ask(self, question: Question) -> ArbiterAnswer: ...

    async def close(self) -> None: ...


def open_driver(arbiter: Arbiter, local_node: Surroundings) -> Driver:
    """Import the driver for the arbiter's kind and create an instance. Raises `ValueError`, with a one-sentence
    message, for invalid options.
    """
    module = importlib.import_module(f"{__name__}.{arbiter.kind}")
    return cast(Driver, module.Driver(arbiter, local_node))


def silent_answer(question: Question, detail: str) -> ArbiterAnswer:
    return ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail=detail)


def format_start_wait(wait_ms: int) -> str:
    """Return the detail of an answer while a lock service or witness waits for the leases from before its start."""
    return f"{_START_WAIT_PREFIX} for {math.ceil(wait_ms / 1000)} s more"


def is_start_wait(detail: str) -> bool:
    """Return whether a problem, or the detail of an answer, is the wait of an arbiter that has just started."""
    return detail.startswith(_START_WAIT_PREFIX)
