"""Reload a node from the last release to this one and back. The console's tokens and sessions must stay valid."""

from __future__ import annotations

import dataclasses

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import BIN
from tests.releases import LAST_RELEASE
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster
from .mixed_versions_helpers import install_old_release

pytestmark = pytest.mark.namespaces
CONSOLE, COOKIES, QUORATE = "http://127.0.0.1:7480", "/tmp/cookies", f"{BIN}/quorate"
SETTINGS = "/etc/quorate/quorate.toml"


class Node:
    """A single live node. `old` is the Python interpreter of an installation of the last release."""

    def __init__(self, lab: LiveLab, stack: QuorateStack, old: str) -> None:
        self.lab, self.stack, self.old = lab, stack, old

    def ok(self, *argv: str) -> str:
        return self.lab.run("n1", argv, timeout=200).stdout.strip()

    def status(self, *words: str) -> str:
        return self.lab.run(
            "n1", ["curl", "-sS", "-m", "30", "-o", "/dev/null", "-w", "%{http_code}", *words], check=False
        ).stdout

    def await_status(self, status: str, *words: str) -> None:
        until(retrying(lambda: self.status(*words) == status), f"{words}: {status}", pause=0.5)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Node:
    directory = tmp_path_factory.mktemp("old")
    old, stack = install_old_release(directory, LAST_RELEASE), QuorateStack()
    plan = plan_cluster(stack, ("n1",))
    boot = ((old, "-Pm", "quorate.cli.main", "run", "--config", SETTINGS),)
    lab = start_cluster(dataclasses.replace(plan, boot=boot, keep_paths=(*plan.keep_paths, str(directory))))
    node = Node(lab, stack, old)
    node.ok("sh", "-c", f"printf '[console]\\nlisten = \"127.0.0.1:7480\"\\n' >>{SETTINGS}")
    node.await_status("401", f"{CONSOLE}/")
    return node


def test_tokens_and_sessions_survive_an_upgrade(node: Node) -> None:
    old = (node.old, "-Pm", "quorate.cli.main")
    token = ("-H", "Authorization: Bearer " + node.ok(*old, "token", "create", "watch", "--user", "root"))
    address = f"{CONSOLE}/api/v1/status"
    node.await_status("200", *token, address)
    assert (
        node.status(
            "-c", COOKIES, "-d", f"code={node.ok(*old, 'console', 'open').partition('code=')[2]}", f"{CONSOLE}/enter"
        )
        == "303"
    )
    assert node.status("-b", COOKIES, address) == "200"
    for command in ((QUORATE,), (QUORATE,), old, (QUORATE,)):
        assert "runs version" in node.ok(*command, "reload", "--force")
        node.await_status("200", *token, address)
        link = node.ok(*command, "console", "open")
        node.await_status("200", "-b", COOKIES, address)
        assert node.status("-d", f"code={link.partition('code=')[2]}", f"{CONSOLE}/enter") == "303"
