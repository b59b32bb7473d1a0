"""Test that a real Prometheus reads our metrics and correctly answers the queries of ha_cluster_exporter's dashboards.

The queries come from grafana-ha-cluster-details.json and grafana-multi-cluster-overview.json
(ClusterLabs/ha_cluster_exporter, Apache-2.0). Panels that show only node_exporter's values are left out.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
from prometheus_client.parser import text_string_to_metric_families

from quorate.console.metrics.page import format_durations, format_metrics
from quorate.model.messages.protocol import PendingDecision, StatusReply
from quorate.model.state.failover_verdict import FailoverAnswer
from quorate.model.storage.drbd import DrbdState, parse_resources
from tests.build import monitored
from tests.unit.console import clusters
from tests.unit.console.clusters import CHANGED_AT, DRBD, HEALTHY, NODE_LOST, STOPPED, facts
from tests.unit.console.verdicts import with_verdict
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX
from tests.waiting import until

from . import prometheus
from .prometheus import Prometheus

pytestmark = pytest.mark.skipif(not (prometheus.SERVER and prometheus.TOOL), reason=prometheus.MISSING)

ALERTS = Path(__file__).parents[2] / "share/quorate/prometheus/alerts.yml"
PANELS = json.loads((Path(__file__).parents[2] / "share/quorate/grafana/dashboard.json").read_text())["panels"]
JOBS = {"healthy": HEALTHY, "lost": NODE_LOST, "stopped": STOPPED}
DC_INSTANCE = (
    "label_replace((ha_cluster_pacemaker_nodes{job='$cluster',status='dc'} == 1), 'ip', '$1', 'instance', '(.*):.*') + on(node, ip) "
    "group_left label_replace(label_replace(0 * node_uname_info{job='$cluster'}, 'node', '$1', 'nodename', '(.*)'), 'ip', '$1', "
    "'instance','(.*):.*')"
)


def page_of(reply: StatusReply, number: int) -> bytes:
    """Return the metrics page of the node with this number."""
    return format_metrics(facts(msgspec.structs.replace(reply, node=f"db{number}", node_id=number)))


def troubles() -> Iterator[bytes]:
    """Yield metrics pages, of several clusters, that together trigger every alert."""
    question = PendingDecision(id="takeover:db2:b", node="db2", choices=("now", "no"), text="db2 was lost")
    ill = msgspec.structs.replace(
        NODE_LOST,
        cluster="ill",
        rights=(),
        fences=(clusters.fence("failed"),),
        arbiters=(clusters.arbiter("silent"),),
        pending_decisions=(question,),
    )
    drbd = DrbdState(resources=parse_resources(DRBD), split_brains=(("data", "0"),))
    yield format_metrics(facts(ill, missing_devices=frozenset({"/dev/shared"}), drbd=drbd))
    states = clusters.state(1, clusters.ON_DB1) + clusters.state(2, clusters.ON_DB2)
    maintained = clusters.demo_cib(states, options=clusters.pair("maintenance-mode", "true"))
    upgraded = msgspec.structs.replace(STOPPED, cluster="upgraded", cib=maintained, fences=(clusters.fence("success"),))
    yield format_metrics(facts(upgraded))
    yield format_metrics(facts(msgspec.structs.replace(upgraded, node="db2", version="0.2.0")))
    yield format_metrics(facts(None))
    twice, more, _ = MATRIX["a service runs on two nodes"]
    yield format_metrics(facts(msgspec.structs.replace(twice.reply(**more), cluster="twice")))
    yield format_metrics(facts(msgspec.structs.replace(HEALTHY, cluster="storage", cib=with_a_set_away())))
    unprotected = msgspec.structs.replace(HEALTHY, cluster="unprotected")
    yield format_metrics(facts(with_verdict(unprotected, FailoverAnswer.NOT_READY, may_run_twice=True)))


def with_a_set_away() -> bytes:
    """Return a CIB in which md11 runs on db2 instead of its preferred node, and lacks a disk."""
    agent = 'class="ocf" provider="heartbeat" type="makeRAID"'
    history = clusters.history("md11", ("start", 0), ("monitor", 190)).replace(
        'type="Dummy" class="ocf" provider="pacemaker"', agent
    )
    parameters = f'<instance_attributes id="md11-a">{clusters.pair("set", "md11")}</instance_attributes>'
    resource = monitored("md11", parameters, "ocf:heartbeat:makeRAID")
    xml = clusters.demo_cib(clusters.state(1, clusters.ON_DB1) + clusters.state(2, clusters.ON_DB2 + history)).decode()
    home = '<rsc_location id="md11-home" rsc="md11" node="db1" score="100"/>'
    return xml.replace("</resources><constraints>", f"{resource}</resources><constraints>{home}").encode()


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
    directory = tmp_path_factory.mktemp("prometheus")
    targets = {("troubles", f"192.0.2.{number}:9664"): page for number, page in enumerate(troubles(), 10)}
    for job, reply in JOBS.items():
        for number in (1, 2) if job != "lost" else (1,):
            targets[job, f"192.0.2.{number}:9664"] = page_of(reply, number)
            targets[job, f"192.0.2.{number}:9100"] = f'node_uname_info{{nodename="db{number}"}} 1\n'.encode()
    rules_without_delay = directory / "alerts.yml"
    rules_without_delay.write_text(re.sub(r"\n +for: .*", "", ALERTS.read_text()))
    with prometheus.prometheus(directory, targets, (rules_without_delay,)) as instance:
        yield instance


VOTES = 'ha_cluster_corosync_quorum_votes{instance="$dc_instance",type="%s"}'
NODE_STATES = dict.fromkeys(("maintenance", "pending", "shutdown", "standby", "standby_onfail", "unclean"), 0) | {
    "dc": 1,
    "expected_up": 2,
}
RESOURCE_STATES = dict.fromkeys(("blocked", "failed", "failure_ignored", "orphaned"), 0)
ON_BOTH = {
    "db1 ping started active": 1,
    "db2 ping started active": 1,
    "db1 site started active": 1,
    "db1 vip started active": 1,
}
EVERYWHERE = ON_BOTH | {"db1 pg promoted active": 1, "db2 pg unpromoted active": 1}
HISTORIES = ("db1 pg", "db1 ping", "db1 site", "db1 vip", "db2 pg", "db2 ping")
CONSTRAINTS = {"never db2 report": -1_000_000, "prefer db1 web": 100}
DISK = {"/dev/shared healthy": 1}

# query -> the results for a healthy cluster, for one that has lost db2, and for one whose database is stopped.
# A dictionary is keyed by the labels that distinguish the rows. While db2 is lost, nobody knows whether its two
# resources still run.
DETAILS: dict[str, tuple[object, object, object]] = {
    'count(ha_cluster_pacemaker_nodes{instance="$dc_instance", status="online"} == 1) / '
    'count(count(ha_cluster_pacemaker_nodes{instance="$dc_instance"}) by (node))': (1, 1 / 2, 1),
    'sum(ha_cluster_pacemaker_nodes{status="unclean", instance="$dc_instance"}) by (node)': (
        {"db1": 0, "db2": 0},
        {"db1": 0, "db2": 1},
        {"db1": 0, "db2": 0},
    ),
    'sum(ha_cluster_pacemaker_nodes{status="online", instance="$dc_instance"}) by (node)': (
        {"db1": 1, "db2": 1},
        {"db1": 1, "db2": 0},
        {"db1": 1, "db2": 1},
    ),
    'sum(ha_cluster_pacemaker_nodes{instance="$dc_instance"}) by (type)': ({"member": 5}, {"member": 5}, {"member": 5}),
    'count(ha_cluster_pacemaker_resources{instance="$dc_instance", status="active"} == 1) / '
    'count(count(ha_cluster_pacemaker_resources{instance="$dc_instance"}) by (resource,node))': (6 / 7, 6 / 7, 4 / 6),
    VOTES % "expected_votes": (3, 3, 3),
    VOTES % "highest_expected": (3, 3, 3),
    VOTES % "total_votes": (3, 2, 3),
    VOTES % "quorum": (2, 2, 2),
    'ha_cluster_corosync_quorate{instance="$dc_instance"}': (1, 1, 1),
    'ha_cluster_corosync_ring_errors{instance="$dc_instance"}': (0, 0, 1),
    'ha_cluster_pacemaker_config_last_change{instance="$dc_instance"} * 1000': (CHANGED_AT * 1000,) * 3,
    'sum(ha_cluster_pacemaker_nodes{instance="$dc_instance"}) by (status)': (
        NODE_STATES | {"online": 2},
        NODE_STATES | {"online": 1, "unclean": 1},
        NODE_STATES | {"online": 2},
    ),
    'sum(ha_cluster_pacemaker_resources{instance="$dc_instance"}) by (status)': (
        RESOURCE_STATES | {"active": 6},
        RESOURCE_STATES | {"active": 6, "failed": 1},
        RESOURCE_STATES | {"active": 4},
    ),
    'sum(ha_cluster_pacemaker_resources{instance="$dc_instance"} == 1) by(resource, node, status, role, agent)': (
        EVERYWHERE,
        EVERYWHERE | {"db1 site started failed": 1},
        ON_BOTH,
    ),
    'sum(ha_cluster_pacemaker_migration_threshold{instance="$dc_instance"}) by(resource, node)': (
        dict.fromkeys(HISTORIES, 1e6),
        dict.fromkeys(HISTORIES[:4], 1e6),
        dict.fromkeys(HISTORIES, 1e6),
    ),
    'sum(ha_cluster_pacemaker_fail_count{instance="$dc_instance"}) by(resource, node)': (
        dict.fromkeys(HISTORIES, 0),
        dict.fromkeys(HISTORIES[:4], 0) | {"db1 site": 2},
        dict.fromkeys(HISTORIES, 0),
    ),
    'ha_cluster_pacemaker_node_attributes{instance="$dc_instance"}': (
        {"api-token db1 ******": 1, "pgsql-status db1 PRI": 1, "pgsql-status db2 HS": 1},
        {},
        {},
    ),
    'clamp_min(clamp_max(ha_cluster_pacemaker_location_constraints{instance="$dc_instance"}, 1000000), -1000000)': (
        CONSTRAINTS,
    )
    * 3,
    'count(ha_cluster_sbd_devices{instance="$dc_instance"}) by (device,status)': (DISK, DISK, DISK),
    'count(ha_cluster_sbd_devices{instance="$dc_instance",status="healthy"}) by (device,status)': (DISK, DISK, DISK),
}
OVERVIEW: dict[str, tuple[object, object, object]] = {
    'count(count(ha_cluster_pacemaker_nodes{status="online"} == 1) by (job,node)) by (job) / '
    "count(count(ha_cluster_pacemaker_nodes) by (job,node)) by (job)": (1, 1 / 2, 1),
    'count(count(ha_cluster_pacemaker_resources{status="active"} == 1) by (resource,node,job)) by (job) / '
    "count(count(ha_cluster_pacemaker_resources) by (resource,job,node)) by (job)": (6 / 7, 6 / 7, 4 / 6),
    'count(ha_cluster_sbd_devices{status="healthy"}) by (job) / count(ha_cluster_sbd_devices) by (job)': (1, 1, 1),
    "count(ha_cluster_corosync_quorate == 1) by (job) / count(ha_cluster_corosync_quorate) by (job)": (1, 1, 1),
    'count(count(ha_cluster_pacemaker_nodes{status="online"} == 1) by (node,job)) by (job)': (2, 1, 2),
    'count(count(ha_cluster_pacemaker_resources{status="active"} == 1) by (resource,node,job)) by (job,node)': (
        {"db1": 4, "db2": 2},
        {"db1": 4, "db2": 2},
        {"db1": 3, "db2": 1},
    ),
    'count(ha_cluster_sbd_devices{status="healthy"}) by (job) / count(count(ha_cluster_sbd_devices) by (instance,job)) by (job)': (
        1,
        1,
        1,
    ),
    "sum(ha_cluster_corosync_quorate) by (job) / count(ha_cluster_corosync_quorate) by (job)": (1, 1, 1),
}


def check(server: Prometheus, job: str, query: str, expected: object) -> None:
    rows = {key.removeprefix("ocf:pacemaker:Dummy "): value for key, value in server.ask(query, job).items()}
    if isinstance(expected, dict):
        assert rows == pytest.approx(expected)
    else:
        assert list(rows.values()) == [pytest.approx(expected)]


@pytest.mark.parametrize("query", DETAILS)
def test_the_dashboard_of_one_cluster(server: Prometheus, query: str) -> None:
    for job, expected in zip(JOBS, DETAILS[query], strict=True):
        rows = server.get("query", query=DC_INSTANCE.replace("$cluster", job))["result"]
        instance = rows[0]["metric"]["instance"]
        assert instance == "192.0.2.1:9664"
        check(server, job, query.replace("$dc_instance", instance), expected)


@pytest.mark.parametrize("query", OVERVIEW)
def test_the_dashboard_of_many_clusters(server: Prometheus, query: str) -> None:
    for job, expected in zip(JOBS, OVERVIEW[query], strict=True):
        check(server, job, query, expected)


@pytest.mark.parametrize("panel", PANELS, ids=[panel["title"] for panel in PANELS])
def test_each_panel_of_our_dashboard_shows_something(server: Prometheus, panel: dict[str, Any]) -> None:
    for target in panel["targets"]:
        assert server.get("query", query=target["expr"].replace("$cluster", "ill"))["result"]


@pytest.mark.parametrize("reply", [*JOBS.values(), None])
def test_promtool_accepts_the_page(reply: StatusReply | None) -> None:
    drbd = DrbdState(resources=parse_resources(DRBD), split_brains=(("data", "0"),))
    page = format_metrics(facts(reply, drbd=drbd)) + format_durations({"pacemaker": 0.01})
    checked = subprocess.run([prometheus.TOOL, "check", "metrics"], input=page, capture_output=True)
    assert (checked.returncode, checked.stdout, checked.stderr) == (0, b"", b"")


def test_each_alert_fires_and_names_what_it_is_about(server: Prometheus) -> None:
    rules = [rule for group in server.get("rules")["groups"] for rule in group["rules"]]
    assert len(rules) > 10
    assert {rule["labels"]["severity"] for rule in rules} == {"critical", "warning", "info"}
    names = {rule["name"] for rule in rules}
    alerts = until(
        lambda: (
            (current := server.get("alerts")["alerts"])
            and {alert["labels"]["alertname"] for alert in current} == names
            and current
        ),
        lambda: names - {alert["labels"]["alertname"] for alert in server.get("alerts")["alerts"]},
        pause=0.5,
    )
    texts = [alert["annotations"][part] for alert in alerts for part in ("summary", "description")]
    assert [
        text
        for text in texts
        if "no value" in text or "error" in text.split("`")[0] or "  " in text or text.endswith(" ")
    ] == []
    # Without `for`, one scrape that a busy machine misses fires an alert until the next scrape.
    until(
        lambda: all(alert["labels"].get("job") != "healthy" for alert in server.get("alerts")["alerts"]),
        "a false alert",
        pause=0.5,
    )
    assert {
        name for alert in alerts if not alert["labels"].get("cluster") for name in [alert["labels"]["alertname"]]
    } == set()


def check_firing(place: Path, page: bytes, minutes: int, expected: str, *, silent_after: int = 0) -> None:
    """Assert which alerts fire after a node has served the same page for `minutes`.

    With `silent_after`, the node stops answering after that many evaluation steps.
    """
    rules, step = ALERTS.read_text(), 60 if minutes > 600 else 1
    labels = {"job": "shop", "instance": "192.0.2.1:9664"}
    samples = [
        sample
        for family in text_string_to_metric_families(page.decode())
        for sample in family.samples
        if sample.name in rules
    ]
    repeats, silence = silent_after or minutes // step + 1, f" _x{minutes}" if silent_after else ""
    series = [
        _series(sample.name, {**sample.labels, **labels}, f"{min(sample.value, 1e6)}x{repeats}{silence}")
        for sample in samples
    ]
    series.append(_series("up", labels, f"1x{repeats} 0x{minutes}"))
    check_series(place, series, minutes, step, expected)


def check_series(place: Path, series: list[dict[str, str]], minutes: int, step: int, expected: str) -> None:
    """Assert which alerts fire after `minutes`, if the series have a value every `step` minutes."""
    firing = [{"labels": f'{{alertname="Quorate{name}"}}', "value": 1} for name in expected.split()]
    expression_test = {
        "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": f"{minutes}m",
        "exp_samples": firing,
    }
    case = {"interval": f"{step}m", "input_series": series, "promql_expr_test": [expression_test]}
    file = place / "test.yml"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "evaluation_interval": f"{step}m", "tests": [case]}))
    tested = subprocess.run([prometheus.TOOL, "test", "rules", file], capture_output=True, text=True)
    assert tested.returncode == 0, tested.stdout + tested.stderr


def _series(name: str, labels: dict[str, str], values: str) -> dict[str, str]:
    return {
        "series": f"{name}{{{','.join(f'{label}={json.dumps(value)}' for label, value in labels.items())}}}",
        "values": values,
    }


@pytest.mark.parametrize(
    ("reply", "minutes", "expected"),
    [
        (with_verdict(HEALTHY), 3 * 24 * 60, ""),
        (with_verdict(HEALTHY, FailoverAnswer.NOT_READY, may_run_twice=True), 10, ""),
        (with_verdict(HEALTHY, FailoverAnswer.NOT_READY), 20, "FailoverNotReady"),
        (with_verdict(HEALTHY, may_run_twice=True), 20, "MayRunTwice"),
        (HEALTHY, 170, ""),
        (HEALTHY, 190, "FailoverUnknown"),
        (with_verdict(HEALTHY, FailoverAnswer.UNKNOWN), 190, "FailoverUnknown"),
        (with_verdict(HEALTHY, checked_at=0), 170, ""),
        (with_verdict(HEALTHY, checked_at=0), 190, "FailoverUnknown"),
        (with_verdict(HEALTHY, FailoverAnswer.NOT_READY, checked_at=0), 230, "FailoverNotReady"),
        (with_verdict(HEALTHY, FailoverAnswer.NOT_READY, checked_at=0), 250, "FailoverNotReady FailoverUnknown"),
        (NODE_LOST, 1, "ResourceFailed"),
        (NODE_LOST, 4, "NodeUnclean ResourceFailed ServiceDown"),
        (NODE_LOST, 20, "NodeOffline NodeUnclean ResourceFailed ServiceDown Warnings"),
        (STOPPED, 20, "LinkDown Warnings"),
    ],
)
def test_alerts_wait_for_transient_problems_to_pass(
    reply: StatusReply, minutes: int, expected: str, tmp_path: Path
) -> None:
    check_firing(tmp_path, page_of(reply, 1), minutes, expected)


@pytest.mark.parametrize(
    ("name", "minutes", "expected"),
    [
        ("a service is being started", 30, ""),  # a start cannot outlast its timeout
        ("a service has failed on every node", 1, "ResourceFailed"),
        ("a service has failed on every node", 4, "ResourceFailed ServiceDown"),
        ("a service runs on two nodes", 2, "Verdict"),
    ],
)
def test_an_alert_fires_when_the_cluster_cannot_recover_by_itself(
    name: str, minutes: int, expected: str, tmp_path: Path
) -> None:
    state, more, _ = MATRIX[name]
    check_firing(tmp_path, format_metrics(facts(state.reply(**more))), minutes, expected)


@pytest.mark.parametrize(
    ("answers", "is_current", "expected"),
    [
        ("1x20 stale", "1x20 0x20", "FailoverNotReady MayRunTwice"),  # The cluster keeps changing.
        ("1x28 stale _ 1x10", "1x28 0 0 1x10", "FailoverNotReady MayRunTwice"),  # The change made no difference.
        ("0x20 1x7 stale _ 1x10", "1x28 0 0 1x10", "FailoverNotReady MayRunTwice"),  # It does not restart the wait.
        ("1x20 stale 0x20", "1x20 0 1x20", ""),  # The change was the repair.
        ("1x15 stale 0x2 stale", "1x15 0 1x2 0x20", ""),  # Another change follows the repair.
        ("0x10 stale", "1x10 0x30", ""),  # The service was ready before the change.
        ("1x20 stale", "1x40", ""),  # The service was removed.
    ],
)
def test_a_failover_alert_lasts_until_the_next_verdict(
    answers: str, is_current: str, expected: str, tmp_path: Path
) -> None:
    labels = {"cluster": "shop", "resource": "web"}
    series = [
        _series("quorate_resource_failover_answer", labels | {"answer": "not-ready"}, answers),
        _series("quorate_resource_may_run_twice", labels, answers),
        _series("quorate_failover_current", {"cluster": "shop"}, is_current),
    ]
    check_series(tmp_path, series, 38, 1, expected)


def test_a_node_that_stops_answering_fires_an_alert(tmp_path: Path) -> None:
    check_firing(tmp_path, page_of(HEALTHY, 1), 30, "Down", silent_after=10)


def test_the_alert_for_a_node_that_is_down_lasts_for_days(tmp_path: Path) -> None:
    check_firing(tmp_path, page_of(HEALTHY, 1), 3 * 24 * 60, "Down", silent_after=10)


@pytest.mark.parametrize(
    ("disk", "is_client", "expected"),
    [
        ("UpToDate", False, ""),
        ("Diskless", True, ""),
        ("DUnknown", True, ""),
        ("Diskless", False, "DrbdDegraded"),
        ("Outdated", False, "DrbdDegraded"),
    ],
)
def test_an_intentionally_diskless_peer_fires_no_alert(
    disk: str, is_client: bool, expected: str, tmp_path: Path
) -> None:
    peer = {"volume": 0, "peer-disk-state": disk, "peer-client": is_client}
    drbd_json = json.dumps([{"name": "data", "connections": [{"peer-node-id": 2, "peer_devices": [peer]}]}]).encode()
    check_firing(
        tmp_path, format_metrics(facts(HEALTHY, drbd=DrbdState(resources=parse_resources(drbd_json)))), 30, expected
    )
