"""The built-in disk check moves only what uses the disk, and costs no service."""

from __future__ import annotations

import pytest
from lxml import etree

from tests.build import attribute_set, clone, history, live_cib, meta, parameters, primitive

from .schedule_helpers import actions

DB = primitive("db", parameters("db", directory="/srv/db/"))
WEB = primitive("web")
PINNED = '<rsc_location id="pin" rsc="web" node="n2" score="-INFINITY"/>'
WITH_DB = '<rsc_colocation id="with" rsc="web" with-rsc="db" score="INFINITY"/>'


def list_stops(mounts, resources=DB + WEB, constraints="", strategy="only-green", has_quorum=True, is_primary=False):
    """Return which of the two resources leave n1, given the failed mount points of each node."""
    homes = "".join(f'<rsc_location id="home-{name}" rsc="{name}" node="n1" score="9"/>' for name in ("db", "web"))
    root = live_cib(
        resources,
        homes + constraints,
        nodes=2,
        options={"node-health-strategy": strategy, "no-quorum-policy": "freeze"},
        status={1: history("db", ("promote" if is_primary else "start", 0, 0)) + history("web", ("start", 0, 0))},
    )
    root.set("have-quorum", str(int(has_quorum)))
    for node, value in zip(root.iterfind("configuration/nodes/node"), mounts, strict=False):
        values = {"#health-disk": "red"} | ({"#health-disk-mounts": value} if value else {})
        values |= {"master-db": "10"} if is_primary else {}
        node.append(etree.fromstring(attribute_set("instance_attributes", f"health-{node.get('id')}", values)))
    return {key.partition("_")[0].partition(":")[0] for key, node in actions(root) if "_stop_" in key and node == "n1"}


@pytest.mark.parametrize("strategy", ["only-green", "migrate-on-red", "progressive"])
@pytest.mark.parametrize(
    ("mounts", "stops"),
    [
        (["/backup"], set()),
        (["/backup /srv/db"], {"db"}),
        (["/"], {"db", "web"}),
        (["/", "/"], set()),
        (["/", "/srv/db"], {"web"}),
    ],
)
def test_only_the_users_of_a_disk_leave_and_only_for_a_better_node(mounts, stops, strategy):
    assert list_stops(mounts, strategy=strategy) == stops


def test_a_resource_stays_if_it_or_its_dependent_cannot_run_elsewhere():
    assert list_stops(["/"], constraints=PINNED) == {"db"}
    assert list_stops(["/srv/db"], constraints=PINNED + WITH_DB) == set()
    assert list_stops(["/"], has_quorum=False) == set()


def test_a_clone_keeps_its_last_instance():
    assert list_stops(["/srv/db"], clone("all", DB) + WEB) == {"db"}
    assert list_stops(["/srv/db", "/srv/db"], clone("all", DB) + WEB) == set()


def test_the_options_of_node_health_apply():
    assert list_stops(["/"], strategy="none") == set()
    assert list_stops(["/"], DB + primitive("web", meta("web", allow_unhealthy_nodes="true"))) == {"db"}


def test_a_health_agent_with_the_same_attribute_keeps_its_meaning():
    assert list_stops(["", ""]) == {"db", "web"}


def test_a_primary_stays_if_no_other_instance_can_be_promoted():
    assert list_stops(["/srv/db"], clone("all", DB, promotable="true") + WEB, is_primary=True) == set()
    assert list_stops(["/srv/db", "/backup"], clone("all", DB, promotable="true") + WEB, is_primary=True) == {"db"}
