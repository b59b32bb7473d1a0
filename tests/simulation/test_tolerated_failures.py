"""A monitor's failure that has caused no recovery causes none at a reload, and the monitor keeps running."""

import pytest

from quorate.model.cib import status
from quorate.model.cib.handovers import RELOAD_ATTRIBUTE
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail
from tests.campaigns.daily.configuration import format_primitive
from tests.simulation.remote_cluster import form_remote


def form(node, on_fail="ignore"):
    """Return a cluster with `site` on this node, and a fault of its monitor that has just been counted."""
    meta = {"migration-threshold": "1"}
    cluster = form_remote(site=format_primitive("site", "Service", {}, meta, 2, **{"on-fail": on_fail}))
    cluster.run(f"configure location home site 1000: {node}", 3)
    if on_fail != "ignore":
        cluster.run("resource unmanage site", 1)
    cluster.changes.clear()
    fault = ActionsFail(node=node, resource="site", operations=("monitor",))
    fault.begin(cluster)
    cluster.wait(3 * SECOND)
    return cluster, fault


def replace_manager(cluster, *, is_reload=True):
    node = cluster.nodes["n1"]
    if is_reload:
        node.set_attribute("reload", RELOAD_ATTRIBUTE, str(node.wall_time))
        cluster.wait(SECOND)
    node.replace_manager()
    cluster.wait(5 * SECOND)


@pytest.mark.parametrize(("node", "is_reload"), [("n1", True), ("n1", False), ("edge", True)])
def test_the_count_of_an_ignored_monitor_moves_nothing_once_its_record_is_gone(node, is_reload):
    cluster, fault = form(node)
    fault.end(cluster)
    cluster.wait(3 * SECOND)
    replace_manager(cluster, is_reload=is_reload)
    assert (cluster.owners("site"), cluster.changes) == ([node], [])
    assert status.get_attribute(cluster.nodes["n2"].manager.state.cib, node, "fail-count-site#monitor_2000") == "1"


def test_an_ignored_monitor_does_not_excuse_the_failures_of_another():
    cluster, fault = form("n1")
    fault.end(cluster)
    cluster.wait(3 * SECOND)
    replace_manager(cluster)
    cluster.nodes["n1"].set_attribute("count", "fail-count-site#monitor_60000", "1")
    cluster.wait(3 * SECOND)
    assert cluster.owners("site") == ["edge"]


@pytest.mark.parametrize("on_fail", ["ignore", "restart"])
def test_a_monitor_that_fails_during_a_reload_runs_again(on_fail):
    cluster, fault = form("n1", on_fail)
    replace_manager(cluster)
    fault.end(cluster)
    cluster.wait(3 * SECOND)
    history = status.find_history(cluster.nodes["n2"].manager.state.cib, "n1", "site")
    assert history.find("*[@id='site_monitor_2000'][@rc-code='0']") is not None, "unmonitored"
    assert (cluster.owners("site"), cluster.changes) == (["n1"], [])
