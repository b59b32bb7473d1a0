"""Builders for the input of arbiter drivers: the node's environment, an arbiter's settings and a request."""

from __future__ import annotations

from pathlib import Path
from types import ModuleType

from quorate.host.arbiters import Surroundings
from quorate.model.arbiters import Arbiter, Operation, Question
from tests import REPO_ROOT


def surroundings(directory: Path) -> Surroundings:
    return Surroundings(
        cluster="pair",
        node="n1",
        node_id=1,
        boot_id="boot-1",
        nodes=(("n1", 1), ("n2", 2)),
        run_dir=directory,
        state_dir=directory,
        secret=b"s" * 32,
    )


def arbiter(kind: str, timeout_ms: int = 2_000, **options: str) -> Arbiter:
    return Arbiter(name=f"my-{kind}", kind=kind, timeout_ms=timeout_ms, options=options)


def look(key: int = 1, name: str = "any") -> Question:
    return Question(
        arbiter=name,
        key=key,
        operation=Operation.LOOK,
        cluster="pair",
        holder="n1",
        epoch=3,
        lineage=2,
        lease_ms=8_000,
        members=("n1",),
    )


def load_agent(path: str) -> ModuleType:
    """Load a shipped agent as a module."""
    file = REPO_ROOT / "agents" / path
    module = ModuleType("agent")
    module.__file__ = str(file)
    exec(compile(file.read_text(), str(file), "exec"), module.__dict__)
    return module
