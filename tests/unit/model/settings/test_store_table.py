"""Tests for the table [store] of quorate.toml. It has two node names, and a name that is not in the cluster does not
prevent a start.
"""

from __future__ import annotations

import pytest

from quorate.model.settings import Settings, SettingsError
from tests.messages import pattern_of

FILE = """
cluster = "demo"
node = "n1"
[[nodes]]
name = "n1"
[[nodes]]
name = "n2"
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }
[store]
nodes = %s
"""


def parsed(nodes: str) -> Settings:
    return Settings.parse(FILE % nodes, "quorate.toml")


def test_two_nodes_keep_the_store() -> None:
    assert parsed('["n1", "n2"]').store.nodes == ("n1", "n2")
    assert "store-nodes" not in {advice.code for advice in parsed('["n1", "n2"]').advice()}


def test_a_renamed_node_gives_only_a_warning() -> None:
    assert "store-nodes" in {advice.code for advice in parsed('["n1", "db2"]').advice()}


@pytest.mark.parametrize("nodes", ['["n1"]', '["n1", "n1"]', '["n1", "n2", "n3"]'])
def test_any_other_number_is_a_mistake(nodes: str) -> None:
    with pytest.raises(SettingsError, match=pattern_of("store.two-nodes")):
        parsed(nodes)
