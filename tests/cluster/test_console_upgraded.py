"""Reload a node from an earlier release to this one and back. The console's tokens must stay valid."""

from __future__ import annotations

import dataclasses
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import BIN

pytestmark = pytest.mark.namespaces
OLD = "8512d10f"
TOP = Path(__file__).parents[2]
CONSOLE, COOKIES, QUORATE = "http://127.0.0.1:7480", "/tmp/cookies", f"{BIN}/quorate"
SETTINGS = "/etc/quorate/quorate.toml"


class Node:
    """A single live node. `old` is the Python interpreter of an installation of the earlier release."""

    def __init__(self, lab: Laboratory, stack: QuorateStack, old: str) -> None:
        self.lab, self.stack, self.old = lab, stack, old

    def ok(self, *argv: str) -> str:
        return self.lab.run("n1", argv, timeout=200).stdout.strip()

    def status(self, *words: str) -> str:
        return self.lab.run(
            "n1", ["curl", "-sS", "-m", "30", "-o", "/dev/null", "-w", "%{http_code}", *words], check=False
        ).stdout

    def until(self, status: str, *words: str) -> None:
        self.stack.wait_until(f"{words}: {status}", lambda: self.status(*words) == status, timeout=90, interval_s=0.5)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    archive = subprocess.run(
        ["git", "-C", str(TOP), "archive", OLD, "src", "agents", "scripts"], capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {OLD}: git fetch --unshallow")
    directory = tmp_path_factory.mktemp("old")
    subprocess.run(["tar", "-x", "-C", str(directory)], input=archive.stdout, check=True)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(directory / "venv")], check=True)
    (packages,) = (directory / "venv/lib").glob("python*/site-packages")
    (packages / "old.pth").write_text(f"{directory}/src\n{sysconfig.get_path('purelib')}\n")
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    old = f"{directory}/venv/bin/python"
    plan = stack.plan(("n1",))
    boot = ((old, "-Pm", "quorate.command", "run", "--config", SETTINGS),)
    with Laboratory(dataclasses.replace(plan, boot=boot, keep_paths=(*plan.keep_paths, str(directory)))) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        node = Node(lab, stack, old)
        node.ok("sh", "-c", f"printf '[console]\\nlisten = \"127.0.0.1:7480\"\\n' >>{SETTINGS}")
        node.until("401", f"{CONSOLE}/")
        yield node


def test_tokens_survive_an_upgrade_and_sessions_do_not(node: Node) -> None:
    old = (node.old, "-Pm", "quorate.command")
    token = ("-H", "Authorization: Bearer " + node.ok(*old, "token", "create", "watch", "--user", "root"))
    address = f"{CONSOLE}/api/v1/status"
    node.until("200", *token, address)
    assert (
        node.status(
            "-c", COOKIES, "-d", f"code={node.ok(*old, 'console', 'open').partition('code=')[2]}", f"{CONSOLE}/enter"
        )
        == "303"
    )
    assert node.status("-b", COOKIES, address) == "200"
    for command in ((QUORATE,), (QUORATE,), old, (QUORATE,)):
        assert "runs version" in node.ok(*command, "reload", "--force")
        node.until("200", *token, address)
        link = node.ok(*command, "console", "open")
        if command != old:
            assert node.status("-b", COOKIES, address) == "401", "it was made with a key that the console could read"
        assert node.status("-d", f"code={link.partition('code=')[2]}", f"{CONSOLE}/enter") == "303"
