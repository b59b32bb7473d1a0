"""Run the examples of docs/recipes/claims.md on two live nodes. `make soak ONLY=files PART='store*'` runs these tests.

The tests build on each other. The crontab line is in test_store_claim_jobs.py.
"""

from __future__ import annotations

import sys
import tomllib

import pytest

from tests.cluster.store_helpers import TABLE, Nodes, two_nodes
from tests.contract.claim_jobs_helpers import PAGE
from tests.machines.installation.guide import code_blocks
from tests.machines.transcript import read_transcript
from tests.waiting import until

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

TEXT = PAGE.read_text()
BLOCKS = read_transcript(TEXT)


class Reader:
    """Runs the page's blocks, and remembers which ones are left."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.remaining = list(BLOCKS)

    def run_section(self, heading: str) -> str:
        (block,) = (block for block in self.remaining if block.heading == heading)
        self.remaining.remove(block)
        script = block.script.replace("/usr/local/bin/backup", "echo ran")
        code, output = self.nodes.on(block.machine, "sh", "-c", f"cd /tmp; echo y | (set -e\n{script})")
        assert code == 0, f"{script}{output}"
        return output

    def store_works(self, node: str) -> bool:
        return self.nodes.on(node, "quorate", "store", "status")[0] == 0


@pytest.fixture(scope="module")
def reader() -> Reader:
    nodes = two_nodes()
    return Reader(nodes)


def test_the_store_is_enabled_as_on_the_page(reader: Reader) -> None:
    (table,) = code_blocks(TEXT, "Enable the store", "toml")
    assert tomllib.loads(table) == tomllib.loads(TABLE.split("'")[1].replace("\\n", "\n"))
    reader.run_section("Enable the store")


def test_names_are_claimed_and_released(reader: Reader) -> None:
    assert reader.run_section("Run a command under a claim") == "ran\nran\n"
    assert "n1" in reader.run_section("Claim a name without a command")
    (program,) = code_blocks(TEXT, "Claim a name in Python", "python")
    assert reader.nodes.on("n2", sys.executable, "-c", program) == (0, "This node runs the backup.\n")
    assert reader.nodes.on("n2", "quorate", "claim", "db-bootstrap", "--", "true") == (0, "")


def test_a_backup_is_restored(reader: Reader) -> None:
    assert "store-before-" in reader.run_section("Back up and restore the store")


def test_a_node_that_forgot_its_values_joins_again(reader: Reader) -> None:
    assert reader.nodes.on("n2", "quorate", "stop")[0] == 0
    reader.run_section("Start a node from an old snapshot")
    assert reader.nodes.lab("off", "n2")[0] == reader.nodes.lab("on", "n2")[0] == 0
    until(lambda: reader.store_works("n2"))


def test_the_store_opens_once_the_loss_is_accepted(reader: Reader) -> None:
    assert reader.nodes.lab("off", "n1", "n2")[0] == reader.nodes.lab("on", "n1")[0] == 0
    until(lambda: "accept-loss" in reader.nodes.on("n1", "quorate", "store", "status")[1])
    reader.run_section("Recover from a lost disk")
    until(lambda: reader.store_works("n1"))
    assert reader.nodes.lab("on", "n2")[0] == 0
    until(lambda: reader.store_works("n2"))


def test_a_node_leaves_the_store(reader: Reader) -> None:
    assert "n1 goes on alone" in reader.run_section("Move the store to another node")


def test_every_block_was_run(reader: Reader) -> None:
    assert not reader.remaining
