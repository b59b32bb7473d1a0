"""Tests of the Prometheus text format and of the route that serves it.

tests/contract/test_metrics.py uses a real Prometheus.
"""

from __future__ import annotations

import asyncio
import json
import re
import sys
from pathlib import Path
from typing import Any

import msgspec
import pytest
from prometheus_client.parser import text_string_to_metric_families
from starlette.applications import Starlette

from quorate.console.cluster import RequestRefused
from quorate.console.metrics import own, page
from quorate.console.metrics.routes import routes
from quorate.console.metrics.samples import MetricFamily, MetricSamples
from quorate.host import clock
from quorate.model.cib import parse_fragment
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.storage.drbd import DrbdState, parse_resources
from quorate.model.store.won import WonKeysReport
from quorate.tools.monitor.status import build_status
from tests import REPO_ROOT
from tests.build import monitored
from tests.unit.diagnosis.doctor.states import AT
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX
from tests.unit.tools.printed import parse_command

from . import clusters
from .clusters import HEALTHY, NODE_LOST, STOPPED, demo_cib, facts, history, state
from .metric_rows import FAMILIES, Rows, read, rows

ALERTS, DASHBOARD = (
    REPO_ROOT / "share/quorate/prometheus/alerts.yml",
    REPO_ROOT / "share/quorate/grafana/dashboard.json",
)


def resources(found: dict[str, Rows], status: str = "active") -> set[tuple[str, ...]]:
    """Return node, resource, role, group and clone of each resource that has the given status."""
    return {
        (node, resource, role, group, clone)
        for (node, resource, role, _, state, _, group, clone), value in found["ha_cluster_pacemaker_resources"].items()
        if state == status and value
    }


def test_a_stopped_resource_has_one_row_without_a_node() -> None:
    samples = rows(STOPPED)["ha_cluster_pacemaker_resources"]
    stopped = {key[1] for key, value in samples.items() if key[0] == "" and key[2] == "stopped" and value == 0}
    assert stopped == {"pg", "report"}


def test_the_node_of_a_primary_by_the_store_has_a_row() -> None:
    reply = msgspec.structs.replace(
        HEALTHY, leader_keys_by_node=(("db1", WonKeysReport(won_keys=1)), ("db2", WonKeysReport(claims=1)))
    )
    assert rows(reply)["quorate_store_keys_won"] == {("shop", "db1"): 1}


def test_a_degraded_node_has_a_row_with_its_cause() -> None:
    sentence = say("manager.degraded", node="db1", cause=say("manager.disk-stalled"), effect="")
    assert rows(msgspec.structs.replace(HEALTHY, banner_messages=(sentence,)))["quorate_node_degraded"] == {
        ("shop", "db1", "the state disk does not answer"): 1
    }


def test_a_closed_store_has_a_row_with_its_reason() -> None:
    sentence = say("manager.store-closed", node="db1", why=say("store.may-be-old", node="db2"))
    assert "quorate_store_closed" not in rows()
    assert rows(msgspec.structs.replace(HEALTHY, banner_messages=(sentence,)))["quorate_store_closed"] == {
        ("shop", "db1", "may-be-old"): 1
    }


def test_members_of_a_cloned_group_and_of_a_bundle_have_rows() -> None:
    group = f'<clone id="c"><group id="g">{monitored("a")}</group></clone>'
    bundle = '<bundle id="b"><podman image="i" replicas="1"/></bundle>'
    states = state(1, history("a", ("start", 0)) + history("b-podman-0", ("start", 0))) + state(2)
    document = re.sub(
        rb"<resources>.*</resources>", f"<resources>{group}{bundle}</resources>".encode(), demo_cib(states)
    )
    samples = rows(msgspec.structs.replace(HEALTHY, cib=document))
    assert resources(samples) == {("db1", "a", "started", "g", "c"), ("db1", "b-podman-0", "started", "", "b")}
    assert samples["quorate_resource_up"] == {("shop", "c"): 1, ("shop", "b"): 1}


def test_values_that_look_secret_are_hidden() -> None:
    text = page.format_metrics(facts())
    assert b"hidden-value" not in text
    assert ("db1", "api-token", "******") in read(text)["ha_cluster_pacemaker_node_attributes"]
    document = (HEALTHY.cib or b"").replace(
        b'name="pgsql-status" value="PRI"', b'name="note" value="ask anna, password=hidden-value"'
    )
    samples = rows(msgspec.structs.replace(HEALTHY, cib=document))["ha_cluster_pacemaker_node_attributes"]
    assert ("db1", "note", "ask anna, password=******") in samples


@pytest.mark.parametrize(
    ("written", "told"),
    [
        ("Tue Jan  5 07:50:00 2027", True),
        ("Fri Jan 15 07:50:00 2027", True),
        ("yesterday", False),
        ("", False),
    ],
)
def test_the_last_change_has_a_time_where_one_is_written(written: str, told: bool) -> None:
    document = re.sub(rb'cib-last-written="[^"]*"', f'cib-last-written="{written}"'.encode(), HEALTHY.cib or b"")
    assert ("ha_cluster_pacemaker_config_last_change" in rows(msgspec.structs.replace(HEALTHY, cib=document))) is told


def test_constraints_with_rules_say_what_holds() -> None:
    rule = (
        '<rsc_location id="by-rule" rsc-pattern="^we"><rule id="r" score="-INFINITY">'
        '<expression id="e" attribute="#uname" operation="eq" value="db2"/></rule></rsc_location></constraints>'
    )
    document = (HEALTHY.cib or b"").replace(b"</constraints>", rule.encode())
    samples = rows(msgspec.structs.replace(HEALTHY, cib=document))["ha_cluster_pacemaker_location_constraints"]
    assert samples[("r", "db2", "web", "")] == float("-inf")


@pytest.mark.parametrize(
    ("reply", "up"),
    [
        (HEALTHY, {"web": 1, "pg-clone": 1, "ping-clone": 1}),
        (NODE_LOST, {"web": 0, "pg-clone": 1, "ping-clone": 1}),
        (STOPPED, {"web": 1, "ping-clone": 1}),
    ],
)
def test_a_service_is_up_or_not_and_what_is_disabled_has_no_row(reply: StatusReply, up: dict[str, float]) -> None:
    assert rows(reply)["quorate_resource_up"] == {("shop", name): value for name, value in up.items()}


def test_a_promotable_clone_without_a_promoted_instance_is_down() -> None:
    both = clusters.ON_DB2
    samples = rows(msgspec.structs.replace(HEALTHY, cib=demo_cib(state(1, both) + state(2, both))))
    assert samples["quorate_resource_up"][("shop", "pg-clone")] == 0


def test_the_warnings_are_those_of_crm_mon() -> None:
    both = clusters.ON_DB2
    down = msgspec.structs.replace(
        HEALTHY, cib=demo_cib(state(1, both) + state(2, both)), banners=("FENCING IS DISABLED",)
    )
    status = build_status(parse_fragment(down.cib or b""), clusters.NOW, reply=down)
    assert any("pg-clone" in line for line in status.headlines)
    assert rows(down)["quorate_warnings"] == {("shop",): len(status.headlines) + 1}


@pytest.mark.parametrize(
    ("name", "first", "is_under_way"),
    [
        ("all is well", ("well", "ok", "All is well: 1 service is running, 3 nodes are online"), False),
        ("a service is being started", ("at-work", "notice", "app is being started"), True),
        (
            "a service runs on two nodes",
            (
                "found-twice",
                "error",
                "app runs on n1 and n2 at once, but it must run only once: its data may be damaged",
            ),
            False,
        ),
    ],
)
def test_the_verdict_is_exported_with_its_sentence(name: str, first: tuple[str, ...], is_under_way: bool) -> None:
    state, more, _ = MATRIX[name]
    samples = rows(state.reply(**more), now=AT)
    assert {key[1:]: place for key, place in samples["quorate_verdict"].items()} == {first: 1}
    assert is_under_way in [
        value == 1 for (_, name), value in samples["quorate_resource_under_way"].items() if name != "power"
    ]


def test_a_pair_needs_one_vote_and_links_to_a_lost_node_are_not_faulty() -> None:
    pair = clusters.demo_settings()
    pair = msgspec.structs.replace(pair, quorum=msgspec.structs.replace(pair.quorum, two_node=True))
    samples = rows(NODE_LOST, settings=pair)
    assert samples["ha_cluster_corosync_quorum_votes"][("quorum",)] == 1
    assert samples["ha_cluster_corosync_ring_errors"] == {(): 0}
    assert samples["quorate_link_up"] == {("shop", "db2", "lan", "udp"): 0, ("shop", "db2", "cable", "serial"): 0}


def test_without_the_settings_rings_have_no_address() -> None:
    assert set(rows(settings=None)["ha_cluster_corosync_rings"]) == {("1.4", "1", "0", ""), ("1.4", "1", "1", "")}


@pytest.mark.parametrize(
    "more",
    [
        {"missing_devices": frozenset({"/dev/shared"})},
        {"reply": msgspec.structs.replace(HEALTHY, arbiters=(clusters.arbiter("silent"),))},
    ],
)
def test_a_quorum_disk_that_is_missing_or_silent_is_unhealthy(more: dict[str, object]) -> None:
    assert rows(**more)["ha_cluster_sbd_devices"] == {("/dev/shared", "unhealthy"): 1}


def test_without_a_manager_the_node_exports_its_local_metrics() -> None:
    known = DrbdState(resources=parse_resources(clusters.DRBD), split_brains=(("data", "0"),))
    samples = rows(None, drbd=known)
    assert samples["quorate_up"] == {("shop", "db1"): 0}
    assert samples["ha_cluster_scrape_success"] == {("corosync",): 0, ("pacemaker",): 0, ("drbd",): 1}
    assert samples["ha_cluster_drbd_connections"] == {("data", "1", "Secondary", "0", "inconsistent"): 1}
    assert samples["ha_cluster_drbd_connections_sync"] == {("data", "1", "0"): 87.5}
    assert samples["ha_cluster_drbd_split_brain"] == {("data", "0"): 1}
    assert samples["ha_cluster_sbd_devices"] == {("/dev/shared", "healthy"): 1}
    assert not [name for name in samples if name.startswith(("ha_cluster_pacemaker", "ha_cluster_corosync"))]


@pytest.mark.parametrize("document", [b"", b"<cib", None])
def test_a_configuration_that_cannot_be_read_fails_alone(document: bytes | None) -> None:
    samples = rows(msgspec.structs.replace(HEALTHY, cib=document))
    assert samples["ha_cluster_scrape_success"] == {("corosync",): 1, ("pacemaker",): 0}
    assert samples["quorate_up"] == {("shop", "db1"): 1}


@pytest.mark.parametrize("output", [b"", b"no resources defined!", b'{"name": 1}'])
def test_other_output_of_drbdsetup_is_a_failure(output: bytes) -> None:
    assert rows(drbd=DrbdState(resources=parse_resources(output)))["ha_cluster_scrape_success"][("drbd",)] == 0


class FakeCluster:
    """A cluster with only the methods that the metrics use."""

    def __init__(self, is_down: bool = False) -> None:
        self.is_down = is_down
        self.asked = 0

    async def raw_status(self) -> StatusReply:
        self.asked += 1
        if self.is_down:
            raise RequestRefused(503, "down", "The manager does not answer.")
        return HEALTHY


def get(cluster: Any, times: int = 1, method: str = "GET") -> tuple[int, bytes]:
    """Return the status and body of the last response. `cluster` may also be a list of routes."""
    app, sent = (
        Starlette(routes=cluster if isinstance(cluster, list) else routes(cluster, clusters.demo_settings())),
        [],
    )

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: Any) -> None:
        sent.append(message)

    async def ask() -> None:
        scope = {
            "type": "http",
            "method": method,
            "path": "/metrics",
            "headers": [],
            "query_string": b"",
            "root_path": "",
        }
        await asyncio.gather(*(app(dict(scope), receive, send) for _ in range(times)))

    asyncio.run(ask())
    return next(event["status"] for event in sent if "status" in event), sent[-1].get("body", b"")


@pytest.fixture(autouse=True)
def own_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    file = tmp_path / "quorate.toml"
    file.write_text(clusters.SETTINGS)
    monkeypatch.setenv("QUORATE_CONFIG", str(file))


def test_the_page_is_made_once_for_all_who_ask_at_the_same_time() -> None:
    cluster = FakeCluster()
    status, body = get(cluster, times=5)
    assert status == 200 and cluster.asked == 1
    assert read(body)["quorate_arbiter_granted"] == {("shop", "disk", "disk"): 1}


def test_the_page_is_rebuilt_only_after_a_change(monkeypatch: pytest.MonkeyPatch) -> None:
    module = sys.modules["quorate.console.metrics.routes"]
    builds: list[object] = []
    monkeypatch.setattr(module, "format_metrics", lambda facts: builds.append(facts) or page.format_metrics(facts))
    monkeypatch.setattr(module, "CACHE_NS", 0)
    monkeypatch.setattr(clock, "wall", lambda: clusters.NOW)
    cluster = FakeCluster()
    served = routes(cluster, clusters.demo_settings())  # type: ignore[arg-type]
    assert read(get(served)[1])["quorate_up"] == {("shop", "db1"): 1}
    get(served)
    assert (cluster.asked, len(builds)) == (2, 1)
    cluster.is_down = True
    assert read(get(served)[1])["quorate_up"] == {("shop", "db1"): 0}


def test_a_manager_that_is_down_is_a_value() -> None:
    status, body = get(FakeCluster(is_down=True))
    assert status == 200 and read(body)["quorate_up"] == {("shop", "db1"): 0}


def test_a_hung_manager_is_reported_in_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.modules["quorate.console.metrics.routes"], "MANAGER_TIMEOUT_SECONDS", 0.01)

    class Hanging(FakeCluster):
        async def raw_status(self) -> StatusReply:
            await asyncio.Event().wait()
            return HEALTHY

    assert read(get(Hanging())[1])["quorate_up"] == {("shop", "db1"): 0}


def test_settings_that_can_no_longer_be_read_are_remembered(tmp_path: Path) -> None:
    served = routes(FakeCluster(), clusters.demo_settings())  # type: ignore[arg-type]
    (tmp_path / "quorate.toml").unlink()
    assert "ha_cluster_sbd_devices" in read(get(served)[1])


def test_only_reading_is_possible() -> None:
    assert get(FakeCluster(), method="POST")[0] == 405


def test_drbd_is_asked_where_it_is_installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    module = sys.modules["quorate.console.metrics.routes"]
    monkeypatch.setattr(module, "DRBDSETUP_PATH", str(tmp_path))
    assert asyncio.run(module.read_drbd()) is None
    program = tmp_path / "drbdsetup"
    program.write_text(f"#!/bin/sh\n[ \"$*\" = 'status --json' ] && cat <<'END'\n{clusters.DRBD.decode()}\nEND\n")
    program.chmod(0o755)
    monkeypatch.setattr(module, "SPLIT_BRAIN_DIRECTORY", tmp_path)
    (tmp_path / "drbd-split-brain-detected-my-data-0").touch()
    drbd_state = asyncio.run(module.read_drbd())
    assert (
        drbd_state is not None
        and drbd_state.resources
        and drbd_state.resources[0].name == "data"
        and drbd_state.split_brains == (("my-data", "0"),)
    )
    program.write_text("#!/bin/sh\nexit 10\n")
    assert asyncio.run(module.read_drbd()) == DrbdState(split_brains=(("my-data", "0"),))
    monkeypatch.setattr(module, "COMMAND_TIMEOUT_SECONDS", 0.05)
    program.write_text("#!/bin/sh\nexec sleep 60\n")
    assert asyncio.run(module.read_drbd()) == DrbdState(split_brains=(("my-data", "0"),))


def test_labels_and_numbers_round_trip() -> None:
    sheet, hostile = MetricSamples(), 'a"b\\n\\\n{x="1"} é'
    family = MetricFamily(name="x", help_text="first\nsecond \\", labels=("name", "at"))
    for number, value in enumerate((float("inf"), -float("inf"), 1_797_856_063, 0.1)):
        sheet.put(family, value, name=hostile, at=str(number))
    (parsed,) = text_string_to_metric_families(sheet.render().decode())
    assert parsed.documentation == "first\nsecond \\" and {sample.labels["name"] for sample in parsed.samples} == {
        hostile
    }
    assert [sample.value for sample in parsed.samples] == [float("inf"), -float("inf"), 1_797_856_063, 0.1]


def test_a_family_takes_only_its_labels() -> None:
    with pytest.raises(ValueError, match="quorate_up has the labels cluster, node, not cluster"):
        MetricSamples().put(own.UP, 1, cluster="shop")


def test_alerts_and_dashboard_name_metrics_that_exist() -> None:
    text = ALERTS.read_text() + DASHBOARD.read_text()
    named = set(re.findall(r"\b(?:ha_cluster|quorate)_[a-z_]+\b", text))
    assert len(named) > 15 and named <= set(FAMILIES)


def test_the_commands_in_alerts_and_dashboard_exist() -> None:
    texts = re.findall(r"`([^`]+)`", ALERTS.read_text() + DASHBOARD.read_text())
    own_commands = [
        re.sub(r"\{\{.*?\}\}", "n1", text)
        for text in texts
        if not text.startswith(("systemctl", "journalctl", "drbdadm"))
    ]
    assert len(own_commands) > 15
    for command in own_commands:
        parse_command(command)


def test_the_page_in_the_manual_has_each_metric_with_its_labels() -> None:
    lines = re.findall(
        r"^\| `((?:ha_cluster|quorate)_\w+)` \|([^|]*)\|",
        (REPO_ROOT / "docs/reference/metrics.md").read_text(),
        re.MULTILINE,
    )
    assert {name: tuple(re.findall(r"`(\w+)`", labels)) for name, labels in lines} == {
        name: family.labels for name, family in FAMILIES.items()
    }


def test_the_page_in_the_manual_has_each_alert_with_its_severity() -> None:
    alerts = re.findall(r"- alert: (\w+)[\s\S]*?severity: (\w+)", ALERTS.read_text())
    assert (
        re.findall(
            r"^\| `(Quorate\w+)` \| (\w+) \|", (REPO_ROOT / "docs/reference/metrics.md").read_text(), re.MULTILINE
        )
        == alerts
    )


def test_the_dashboard_is_json_with_different_panels() -> None:
    panels = json.loads(DASHBOARD.read_text())["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels) > 10


@pytest.mark.parametrize(
    ("name", "value"), [("a harmless pair without a fence device", 1), ("no node of an address has a carrier", 0)]
)
def test_an_address_without_a_carrier_is_not_up(name: str, value: int) -> None:
    state, more, _ = MATRIX[name]
    assert list(rows(state.reply(**more), now=AT)[own.RESOURCE_UP.name].values()) == [value]
