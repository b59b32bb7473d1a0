"""`quorate lab up` creates nodes that behave like real ones."""

from __future__ import annotations

import pytest

from quorate.lab.stacks.quorate import QuorateStack
from quorate.model.settings import Settings


@pytest.mark.parametrize(("nodes", "waits"), [(("n1", "n2"), True), (("n1", "n2", "n3"), False)])
def test_two_nodes_wait_for_each_other_as_after_quorate_init(nodes: tuple[str, ...], waits: bool) -> None:
    def settings(**options: bool) -> Settings:
        plan = QuorateStack().plan(nodes, two_node=len(nodes) == 2, **options)
        text = (plan.files | plan.node_files.get("n1", {}))["/etc/quorate/quorate.toml"][0]
        return Settings.parse(text.replace("{node}", "n1"), "quorate.toml")

    assert settings(like_production=True).quorum.wait_for_all is waits
    assert not settings().quorum.wait_for_all, "most tests want a node that boots alone to start services"
