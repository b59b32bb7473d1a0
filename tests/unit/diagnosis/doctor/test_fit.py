"""Tests for whether the services of a lost node fit into the memory of the other nodes."""

from __future__ import annotations

from quorate.diagnosis.doctor import summarize_health
from quorate.diagnosis.doctor.next_loss import MemoryShortage, memory_shortages
from quorate.model.state.usage import NodeUsage, ServiceUsage
from quorate.model.words import in_words

from .states import APP, NOW, POWER, State, cluster, history, ran, resource, up

GIB = 1024


def node(name: str, total: int = 64, others: int = 4, **services: int) -> NodeUsage:
    """Return the memory usage of a node. All sizes are in GiB."""
    usages = tuple(
        ServiceUsage(name=service, memory_mib=size * GIB // 2, peak_mib=size * GIB)
        for service, size in services.items()
    )
    return NodeUsage(node=name, total_mib=total * GIB, non_service_mib=others * GIB, services=usages)


def found(state: State, *usage: NodeUsage) -> list[tuple[str, str, str, str, tuple[str, ...]]]:
    return [
        (shortage.lost_node, shortage.node, shortage.needed_gib, shortage.available_gib, shortage.services)
        for shortage in memory_shortages(state.cib, NOW, usage)
    ]


TWO = cluster(up("power", "app"), up("db"), size=2, resources=APP + resource("db") + POWER)


def test_two_services_that_do_not_fit_on_one_node() -> None:
    both = node("n1", app=30), node("n2", db=37)
    assert found(TWO, *both) == [("n2", "n1", "71", "64", ("db",)), ("n1", "n2", "71", "64", ("app",))]
    assert found(TWO, node("n1", app=20), node("n2", db=37)) == []  # 61 of 64


def test_the_health_summary_warns_in_advance() -> None:
    (point,) = summarize_health(TWO.cib, NOW, TWO.reply(usage=(node("n1", total=128, app=30), node("n2", db=37))))
    assert in_words(point.message) == "If n1 is lost, n2 needs 71 GiB of memory and has 64: app starts there"
    assert (point.code, point.level, point.commands) == ("next-crowded", "warning", ("quorate usage",))


def test_only_the_node_that_the_scheduler_would_choose_is_checked() -> None:
    """n2 has no room, but the service goes to n3, which runs less."""
    away = '<rsc_location id="far" rsc="app" node="n2" score="-INFINITY"/>'
    state = cluster(up("power", "app"), up("db"), resources=APP + resource("db") + POWER, constraints=away)
    usage = node("n1", app=30), node("n2", db=37), node("n3", total=128)
    assert found(state, *usage) == []
    assert (
        found(cluster(up("power", "app"), up("db"), size=2, resources=APP + resource("db") + POWER), *usage[:2]) != []
    )


def test_the_usage_of_a_service_on_another_node_counts_too() -> None:
    """The service has just started here, and has not used its memory yet."""
    usage = node("n1", app=1), node("n2", db=37, app=30)
    assert ("n1", "n2", "71", "64", ("app",)) in found(TWO, *usage)


def test_without_measurements_there_is_no_finding() -> None:
    assert found(TWO) == []
    assert found(TWO, node("n1"), node("n2")) == []
    assert found(TWO, node("n1", app=100)) == []  # the memory of the other node is unknown


def test_a_service_that_runs_on_both_nodes_does_not_move() -> None:
    state = cluster(
        up("power", "ping"), up("ping"), size=2, resources=f'<clone id="c">{resource("ping")}</clone>' + POWER
    )
    assert found(state, node("n1", total=8, ping=5), node("n2", total=8, ping=5)) == []


def test_a_stopped_service_needs_nothing() -> None:
    resources = resource("app", target_role="Stopped") + resource("db") + POWER
    state = cluster(history("app", ran("app", "stop")) + up("power"), up("db"), size=2, resources=resources)
    assert found(state, node("n1", app=60), node("n2", db=37)) == []


def test_sizes_are_never_shown_as_if_they_fitted() -> None:
    shortage = MemoryShortage(
        lost_node="n1", node="n2", needed_mib=64 * GIB + 30, total_mib=64 * GIB + 20, services=("app",)
    )
    assert (shortage.needed_gib, shortage.available_gib) == ("65", "64")
    small = MemoryShortage(
        lost_node="n1", node="n2", needed_mib=2 * GIB + 30, total_mib=2 * GIB + 20, services=("app",)
    )
    assert (small.needed_gib, small.available_gib) == ("2.1", "2")
