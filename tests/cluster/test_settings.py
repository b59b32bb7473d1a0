"""Test agreed settings on live nodes: a change that all nodes apply, and a file that was edited on one node."""

from __future__ import annotations

import time

import pytest

from quorate.lab.stacks.quorate import BIN
from quorate.model.settings import Settings
from tests.messages import has_message
from tests.waiting import until

from .daily_cluster import ADDRESS, PATIENCE, SETTINGS, Daily
from .live import SHORT_TOKEN_MS, retrying

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
PATIENT_S = 20  # a node that counted votes by its own file would have fenced the other by then
CHANGE = """
import sys, msgspec
from pathlib import Path
from quorate.host.sockets import manager_client
from quorate.host import places
from quorate.model.messages import protocol
from quorate.model.settings.changes import set_options
path = places.places(places.load_settings(Path("/etc/quorate/quorate.toml"))).manager_socket
agreed = manager_client.ask(path, protocol.SettingsQuery(serial=1), 10).agreed
following = set_options(agreed, dict([sys.argv[1].split("=")]))
told = manager_client.ask(path, protocol.SettingsChange(serial=2, request=sys.argv[1], new_settings=following), 40)
print(told.rc, told.message)
"""


@pytest.fixture(scope="module")
def pair() -> Daily:
    return Daily(nodes=NODES, token_ms=SHORT_TOKEN_MS)


def file_of(pair: Daily, node: str) -> Settings:
    return Settings.parse(pair.run("cat", SETTINGS, node=node), SETTINGS)


def test_a_change_is_active_everywhere_and_written_to_every_file(pair: Daily) -> None:
    pair.begin(ADDRESS)
    until(retrying(lambda: pair.holders() == ["n2"]), "n2 serves")
    assert "quorate-settings" not in pair.run("cibadmin", "-Q") + pair.crm("configure", "show")
    assert pair.run(f"{BIN}/python", "-c", CHANGE, "token_ms=2000").strip() == "0"
    for node in NODES:
        until(retrying(lambda node=node: file_of(pair, node).token_ms == 2_000), f"the file of {node}")
    assert pair.holders() == ["n2"] and pair.fenced() == []


def test_a_file_that_differs_counts_for_nothing(pair: Daily) -> None:
    """By its own file, n1 alone would have three of four votes, so it would fence n2 and start the service."""
    pair.begin(ADDRESS)
    until(retrying(lambda: pair.holders() == ["n2"]), "n2 serves")
    text = pair.run("cat", SETTINGS, node="n1")
    three_votes = text.replace("two_node = true", "two_node = false").replace("id = 1\n", "id = 1\nvotes = 3\n")
    pair.stop("n1")
    pair.lab.cut("n1")
    pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=three_votes)
    pair.start("n1")
    until(retrying(lambda: pair.stack.online_nodes(pair.lab, "n1") == {"n1"}), "n1 is up alone")
    time.sleep(PATIENT_S)
    assert pair.holders() == ["n2"] and pair.fenced() == []
    pair.lab.heal("n1")
    pair.stack.wait_until_online(pair.lab, timeout=PATIENCE)
    until(
        retrying(lambda: pair.lab.run("n2", ["quorate", "status"], check=False).returncode == 0), "both links are heard"
    )
    status = pair.run("quorate", "status", node="n2")
    assert has_message(status, "manager.file-differs", node="n1") and "node n1 differs in votes" in status, status
    pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=text)
    until(retrying(lambda: "DIFFERS" not in pair.run("quorate", "status", node="n2")), "nothing differs")


def test_a_state_of_another_cluster_is_not_started_on(pair: Daily) -> None:
    pair.begin(ADDRESS)
    pair.stop("n1")
    text = pair.run("cat", SETTINGS, node="n1")
    pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=text.replace('"laboratory"', '"shop"'))
    refused = pair.lab.run("n1", [f"{BIN}/quorate", "run", "--config", SETTINGS], check=False)
    assert refused.returncode == 78 and 'belongs to the cluster "laboratory"' in refused.stderr, refused
    pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=text)
    pair.start("n1")
    pair.stack.wait_until_online(pair.lab, timeout=PATIENCE)
