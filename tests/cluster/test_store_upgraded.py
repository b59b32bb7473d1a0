"""Two nodes of the last release are upgraded one after the other, get a store, and go back, while their service runs on."""

from __future__ import annotations

import dataclasses
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import FLOATING, QuorateStack
from quorate.lab.stacks.quorate import BIN

from .daily_cluster import ADDRESS, BASE, SETTINGS, Daily, told

pytestmark = pytest.mark.namespaces
OLD = "6d994e32"
TOP = Path(__file__).parents[2]
NODES = ("n1", "n2")
START = "/etc/quorate/start"
NEW_START = f'exec {BIN}/quorate run --config {SETTINGS} "$@"\n'
OLD_START = f'PYTHONPATH={{old}}/src exec {BIN}/python -Pm quorate.command run --config {SETTINGS} "$@"\n'
WITH_STORE = f'printf \'\\n[store]\\nnodes = ["n1", "n2"]\\n\' >> {SETTINGS}'
WITHOUT = f"sed -i '/^\\[store\\]/,$d' {SETTINGS}"


class Pair(Daily):
    def __init__(self, old: Path) -> None:
        self.nodes, self.viewer = NODES, "n1"
        self.stack = QuorateStack()
        if problem := self.stack.missing():
            pytest.skip(problem)
        self.old_start = OLD_START.format(old=old)
        plan = self.stack.plan(NODES, observe=[FLOATING], two_node=True)
        files = {**plan.files, START: (self.old_start, 0o644)}
        plan = dataclasses.replace(
            plan, boot=(("/bin/sh", START),), files=files, keep_paths=(*plan.keep_paths, str(old))
        )
        self.lab = Laboratory(plan)
        self.began = boottime_ns()
        try:
            self.lab.power_on()
            self.stack.all_online(self.lab)
            self.crm(
                "-F",
                "-w",
                "configure",
                "load",
                "replace",
                "-",
                stdin=BASE.replace(" n3", "") + ADDRESS.partition("location")[0],
            )
        except BaseException:
            self.lab.close()
            raise

    def start(self, node: str) -> None:
        self.lab.run(node, ["sh", "-c", f"setsid sh {START} </dev/null >>/var/log/boot-0.log 2>&1 &"])

    def change(self, node: str, start: str) -> None:
        """To another release."""
        self.stop(node)
        self.lab.run(node, ["sh", "-c", f"cat > {START}"], input=start)
        self.start(node)
        self.stack.all_online(self.lab)
        self.idle()

    def sh(self, command: str) -> None:
        for node in NODES:
            self.lab.run(node, ["sh", "-c", command])

    def store(self, node: str, *words: str) -> tuple[int, str]:
        done = self.lab.run(node, ["quorate", *words], check=False)
        return done.returncode, done.stdout + done.stderr


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Pair]:
    archive = subprocess.run(
        ["git", "-C", str(TOP), "archive", OLD, "src", "agents", "scripts"], capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {OLD}: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", str(tmp_path)], input=archive.stdout, check=True)
    made = Pair(tmp_path)
    with made.lab:
        yield made


def test_two_nodes_get_a_store_and_go_back(pair: Pair) -> None:
    with told(pair):
        for node in NODES:
            pair.change(node, NEW_START)
        pair.sh(WITH_STORE)
        pair.until("the store works", lambda: all(pair.store(node, "store", "status")[0] == 0 for node in NODES))
        assert pair.store("n2", "claim", "backup") == (0, "")
        code, said = pair.store("n2", "store", "leave")
        assert code and "backup" in said and "Stop them first" in said
        assert pair.store("n2", "claim", "backup", "--release") == (0, "")
        code, said = pair.store("n2", "store", "leave")
        assert code == 0 and "n1 goes on alone" in said, said
        assert pair.store("n1", "claim", "backup") == (0, "")
        pair.sh(WITHOUT)
        for node in NODES:
            pair.change(node, pair.old_start)
        assert len(pair.on("address")) == 1 and pair.on("address") == pair.holders()
        assert pair.fenced() == []
