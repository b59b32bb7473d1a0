"""The health summary of clones with an instance that is on a lost node, or missing."""

from __future__ import annotations

from quorate.diagnosis.doctor import summarize_health
from quorate.model.words import in_words
from quorate.tools.explain.overview import format_overview
from tests import build

from .states import DB, NOW, PING, POWER, State, cluster, promoted, resource, up

SHARED = build.clone("shared", resource("ip"), globally_unique="true") + POWER


def summary(state: State) -> str:
    return "\n".join(in_words(point.message) for point in summarize_health(state.cib, NOW, state.reply()))


def test_a_unique_instance_on_a_lost_node_is_not_a_running_service() -> None:
    text = summary(cluster(up("power", "ip:0"), up("ip:1"), up("ip:2"), resources=SHARED, away={3: "lost"}))
    assert text.startswith("n3 is lost. Instances of shared may still run there") and "All services" not in text


def test_a_stopped_unique_instance_is_not_a_running_service() -> None:
    text = summary(cluster(up("power", "ip:0"), up("ip:1"), resources=SHARED, away={3: "down"}))
    assert "shared does not run everywhere" in text and "All services" not in text


def test_a_complete_unique_clone_is_well() -> None:
    state = cluster(up("power", "ip:0"), up("ip:1"), up("ip:2"), resources=SHARED)
    assert [point.code for point in summarize_health(state.cib, NOW, state.reply())] == ["failover-unknown"]


def test_an_instance_on_a_lost_node_may_still_run() -> None:
    state = cluster(up("power", "ping"), up("ping"), up("ping"), resources=PING + POWER, away={3: "lost"})
    assert "ping-clone runs on n1 and n2; it may still run on n3" in summary(state)
    assert "runs on n1, n2; may still run on n3" in format_overview(state.cib.root, NOW, None, False)


def test_a_primary_on_a_lost_node_is_an_outage() -> None:
    state = cluster(up("power", "db"), up("db"), promoted("db"), resources=DB + POWER, away={3: "lost"})
    first_point = summarize_health(state.cib, NOW, state.reply())[0]
    assert (first_point.code, first_point.level, first_point.services) == ("down-unseen", "error", ("db-clone",))
