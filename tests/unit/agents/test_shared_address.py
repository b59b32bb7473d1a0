"""Tests of ocf:quorate:SharedAddress: which node answers which clients, notifications, and invalid parameters.

tests/cluster checks in network namespaces that the kernel follows the rules.
"""

from __future__ import annotations

import importlib.util
import os
import subprocess
import xml.etree.ElementTree as ElementTree
from collections.abc import Iterator
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType, SimpleNamespace

import pytest

from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS

AGENT = REPO_ROOT / "agents" / "resource" / "quorate" / "SharedAddress"


@pytest.fixture(scope="module")
def agent() -> Iterator[ModuleType]:
    loader = SourceFileLoader("shared_address", str(AGENT))
    spec = importlib.util.spec_from_loader("shared_address", loader)
    assert spec is not None
    module = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    yield module


@pytest.mark.parametrize("count", [1, 2, 3, 5, 8])
def test_every_share_is_answered_by_exactly_one_node(agent: ModuleType, count: int) -> None:
    nodes = ("a", "b", "c")
    everybody = {instance: nodes[instance % 3] for instance in range(count)}
    for gone in (set(), {"b"}, {"a", "c"}):
        running = {instance: node for instance, node in everybody.items() if node not in gone}
        if not running:
            continue
        answered: list[int] = []
        for node in set(running.values()):
            own = {instance for instance, where in running.items() if where == node}
            answered += agent.shares_of(node, own, running, count)
        assert sorted(answered) == list(range(count))


def test_its_own_instances_count_before_anything_is_known_of_the_others(agent: ModuleType) -> None:
    assert agent.shares_of("a", {1}, {}, 2) == [0, 1]
    assert agent.shares_of("a", {1}, {0: "b"}, 2) == [1]


def test_a_notification_yields_the_instances_that_run_afterwards(
    agent: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    def told(**lists: str) -> object:
        for name in ("active", "start", "stop"):
            for kind in ("resource", "uname"):
                monkeypatch.setenv(f"OCF_RESKEY_CRM_meta_notify_{name}_{kind}", lists.get(f"{name}_{kind}", " "))
        monkeypatch.setenv("OCF_RESKEY_CRM_meta_notify_type", lists.get("type", "post"))
        monkeypatch.setenv("OCF_RESKEY_CRM_meta_notify_operation", lists["operation"])
        return agent.by_notification()

    both = {"active_resource": "vip:0 vip:1", "active_uname": "a b"}
    assert told(operation="stop", stop_resource="vip:1", stop_uname="b", **both) == {0: "a"}
    assert told(operation="start", start_resource="vip:2", start_uname="c", **both) == {0: "a", 1: "b", 2: "c"}
    assert told(operation="stop", type="pre", stop_resource="vip:1", stop_uname="b", **both) is None


def test_a_monitor_started_with_notify_still_queries_the_cluster(
    agent: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A monitor keeps the meta attributes that it started with.

    Once notify is disabled, nothing else informs this node.
    """
    meta = {"CRM_meta_notify": "true", "CRM_meta_interval": "3000", "ip": "10.0.0.3"}
    for name, value in (CLONE | meta).items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    state = SimpleNamespace(others={0: "a", 1: "b"}, save=lambda: None)
    applied: list[dict[int, str]] = []
    monkeypatch.setattr(agent, "State", lambda configuration: state)
    monkeypatch.setattr(agent, "check", lambda configuration, state: 0)
    monkeypatch.setattr(agent, "by_asking", lambda: {0: "a"})
    monkeypatch.setattr(agent, "apply", lambda configuration, state: applied.append(state.others))
    assert agent.monitor(agent.Configuration()) == 0
    assert applied == [{0: "a"}]


def test_a_stop_succeeds_after_a_start_that_found_no_interface(
    agent: ModuleType, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A failed stop would get the node fenced."""
    programs: list[str] = []

    def run(argv: list[str], data: str | None = None, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        programs.append(argv[0])
        return subprocess.CompletedProcess(
            argv, 0, '[{"ifname": "lo", "addr_info": [{"local": "127.0.0.1", "prefixlen": 8}]}]', ""
        )

    monkeypatch.setattr(agent, "run", run)
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    for name, value in {"ip": "10.0.0.3", "nic": "late0"}.items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    state = agent.State(agent.Configuration(stopping=True))
    monkeypatch.setattr(agent, "State", lambda configuration: state)
    with state.file:
        assert agent.stop(agent.Configuration(stopping=True)) == 0
    assert programs


def run(*args: str, **parameters: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": os.environ["PATH"], "HA_RSCTMP": "/nonexistent"}
    environment |= {f"OCF_RESKEY_{name}": value for name, value in parameters.items()}
    return subprocess.run(
        [str(AGENT), *args], env=environment, capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS
    )


CLONE = {"CRM_meta_globally_unique": "true", "CRM_meta_clone_max": "2", "CRM_meta_clone": "0"}


@pytest.mark.parametrize(
    "parameters, word",
    [
        ({}, "IPv4 address"),
        ({"ip": "10.0.0.300"}, "IPv4 address"),
        ({"ip": "fe80::1"}, "IPv4 address"),
        ({"ip": "10.0.0.3", "hash": "random"}, "sourceip-sourceport"),
        ({"ip": "10.0.0.3", "mac": "02:00:00:00:00:01"}, "multicast"),
        ({"ip": "10.0.0.3", "CRM_meta_globally_unique": "false"}, "globally-unique=true"),
        ({"ip": "10.0.0.3", "CRM_meta_clone_max": "65"}, "64"),
    ],
)
def test_an_invalid_parameter_gives_a_one_line_error(parameters: dict[str, str], word: str) -> None:
    done = run("start", **(CLONE | parameters))
    assert done.returncode == 6 and word in done.stderr
    assert len(done.stderr.splitlines()) == 1 and done.stderr.startswith("ocf-exit-reason:")


def test_metadata_names_its_actions() -> None:
    root = ElementTree.fromstring(run("meta-data").stdout)
    assert {action.get("name") for action in root.iter("action")} >= {
        "start",
        "stop",
        "monitor",
        "notify",
        "validate-all",
    }
    assert run("nonsense").returncode == 3


def test_a_start_waits_for_the_stop_of_the_former_agent_and_then_announces(
    agent: ModuleType, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The scheduler does not order the stop of an IPaddr2 before the start of the clone that replaces it."""
    events: list[str] = []
    former_holdings = iter([[("eth0", 24)]] * 2)

    def holders(configuration: object) -> list[tuple[str, int]]:
        return next(former_holdings, [("eth0", 24)] if "address add" in events else [])

    def run(argv: list[str], data: str | None = None, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        events.append(" ".join(argv[1:3]))
        return subprocess.CompletedProcess(argv, 0, "", "")

    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    for name, value in (CLONE | {"ip": "10.0.0.3", "nic": "eth0"}).items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    state = agent.State(agent.Configuration())
    monkeypatch.setattr(agent, "State", lambda configuration: state)
    monkeypatch.setattr(agent, "holders", holders)
    monkeypatch.setattr(agent, "list_labels", set)
    monkeypatch.setattr(agent, "run", run)
    monkeypatch.setattr(agent, "announce", lambda configuration, nic: events.append(f"announce {nic}"))
    with state.file:
        assert agent.start(agent.Configuration()) == 0
    assert events.index("address add") < events.index("announce eth0")
