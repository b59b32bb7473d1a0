"""Tests for how the scheduler treats `overlap=harmless`, and the troubles that nodes report about an address."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.addresses.reports import (
    PROBE_ATTRIBUTE_PREFIX,
    TROUBLE_ATTRIBUTE_PREFIX,
    AddressTrouble,
    Obstacle,
    ProbeReport,
    attribute_value,
)
from quorate.model.cib.overlap import FAILOVER_ATTRIBUTE_PREFIX, POSTPONED_ATTRIBUTE
from tests.build import NOW, clone, device, history, live_cib, meta, primitive

LOST = 'in_ccm="false" crmd="offline" join="down" expected="member"'
RUNS, IDLE = (("monitor", 0, 7), ("start", 0, 0)), (("monitor", 0, 7),)
HARMLESS = meta("web", overlap="harmless")
STICKY = meta("web", overlap="harmless", **{"resource-stickiness": "100"})
VIP = primitive("vip", agent="ocf:quorate:address")
WEB = f'<group id="web">{HARMLESS}{VIP}{primitive("server")}</group>'
NO_CARRIER = AddressTrouble(ip="10.0.0.9", nic="eth0", has_carrier=False)
ANSWERED = AddressTrouble(ip="10.0.0.9", nic="eth0", obstacle=Obstacle(kind="node", node="n2"))
MOVE_TO_N1 = {"stop server n2", "stop vip n2", "start vip n1", "start server n1"}


def pair(resources, on_n1, on_n2, constraints="", *, state_of_n2=None, fencing=True):
    """Build a pair. `on_n1` and `on_n2` name the running primitives, and the others are known to be stopped."""
    root = live_cib(
        resources,
        constraints,
        options={"fencing-enabled": str(fencing).lower(), "dc-version": "quorate-1"},
        nodes=2,
        states={2: state_of_n2} if state_of_n2 else None,
    )
    for number, running in ((1, on_n1), (2, on_n2)):
        histories = root.find(f"status/node_state[@id='{number}']/lrm/lrm_resources")
        for element in root.iter("primitive"):
            name = element.get("id")
            record = etree.fromstring(history(name, *(RUNS if name in running.split() else IDLE)))
            record.attrib.update({key: element.get(key) for key in ("class", "provider", "type") if element.get(key)})
            histories.append(record)
    return root


def set_attribute(root, node, name, value):
    state = root.find(f"status/node_state[@uname='{node}']")
    attributes = etree.SubElement(state, "transient_attributes", id=node)
    pairs = etree.SubElement(attributes, "instance_attributes", id=f"status-{node}")
    etree.SubElement(pairs, "nvpair", id=f"status-{node}-pair", name=name, value=value)


def report(root, node, trouble):
    set_attribute(root, node, TROUBLE_ATTRIBUTE_PREFIX + "vip", attribute_value(trouble))


def steps(root):
    graph = schedule(root, NOW).graph
    actions = [action for synapse in graph.synapses for action in synapse.actions if action.kind.name != "PSEUDO"]
    return {
        f"{action.operation} {action.resource or ''} {action.node}" for action in actions if action.resource != "power"
    }


def errors(root):
    return [message.code for message in schedule(root, NOW).messages if message.level == "error"]


def test_it_starts_without_a_fence_device_and_without_an_error():
    root = pair(WEB, "", "")
    assert (steps(root), errors(root)) == ({"start vip n1", "start server n1"}, [])


def test_a_database_beside_it_does_not_start_and_the_error_names_only_that():
    root = pair(WEB + primitive("db"), "", "")
    assert not any("db" in step for step in steps(root))
    (message,) = schedule(root, NOW).messages
    assert (message.code, message.localized_message.fields) == ("no-fencing-device", {"resources": ("db",)})


@pytest.mark.parametrize("fence_device", ["", device("power")])
def test_it_fails_over_from_a_lost_node_and_the_database_waits(fence_device):
    root = pair(WEB + primitive("db") + fence_device, "power", "vip server db", state_of_n2=LOST)
    graph = schedule(root, NOW).graph
    first = {action.key for synapse in graph.synapses if not synapse.inputs for action in synapse.actions}
    assert "web_start_0" in first
    assert "db_start_0" not in first
    assert {"start vip n1", "start server n1"} <= steps(root)
    assert ("start db n1" in steps(root)) == bool(fence_device)


def test_what_is_ordered_after_a_database_waits_with_it():
    order = '<rsc_order id="db-first" first="db" then="web"/>'
    root = pair(WEB + primitive("db") + device("power"), "power", "vip server db", order, state_of_n2=LOST)
    graph = schedule(root, NOW).graph
    assert {action.operation for synapse in graph.synapses if not synapse.inputs for action in synapse.actions} <= {
        "stonith",
        "stop",
    }


@pytest.mark.parametrize("mark", ['holding="boot"', f'return-awaited="true" {POSTPONED_ATTRIBUTE}="true"'])
def test_it_stays_on_a_node_that_has_left_with_it_or_whose_failover_is_postponed(mark):
    assert steps(pair(WEB, "", "vip server", state_of_n2=f"{LOST} {mark}")) == set()


def test_an_explicit_requirement_still_applies():
    root = pair(primitive("x", meta("x", overlap="harmless", requires="fencing")), "", "x", state_of_n2=LOST)
    assert steps(root) == set()


def test_a_refused_declaration_is_an_error_and_frees_nothing():
    files = primitive("files", meta("files", overlap="harmless"), "ocf:heartbeat:Filesystem")
    root = pair(files, "", "files", state_of_n2=LOST)
    assert (steps(root), errors(root)) == (set(), ["overlap-refused", "no-fencing-device"])


@pytest.mark.parametrize(("survivor", "other"), [("n1", "n2"), ("n2", "n1")])
@pytest.mark.parametrize("fencing", [True, False])
def test_of_two_copies_the_one_that_failed_over_last_is_not_touched(survivor, other, fencing):
    after = primitive("after", meta("after", overlap="harmless"))
    order = '<rsc_order id="web-first" first="web" then="after"/>'
    root = pair(WEB + after, "vip server after", "vip server", order, fencing=fencing)
    set_attribute(root, survivor, FAILOVER_ATTRIBUTE_PREFIX + "vip", "200")
    set_attribute(root, other, FAILOVER_ATTRIBUTE_PREFIX + "vip", "100")
    assert steps(root) == {f"stop vip {other}", f"stop server {other}"}


def test_the_copy_that_has_yielded_its_address_goes():
    root = pair(WEB, "vip server", "vip server")
    report(root, "n1", ANSWERED)
    assert steps(root) == {"stop vip n1", "stop server n1"}


def test_a_server_whose_address_is_already_gone_goes():
    assert steps(pair(WEB, "server", "vip server")) == {"stop server n1"}


def test_an_address_leaves_a_nic_without_a_carrier():
    root = pair(WEB, "", "vip server")
    report(root, "n2", NO_CARRIER)
    assert steps(root) == MOVE_TO_N1


@pytest.mark.parametrize("reason", ["no carrier", "standby", "server is banned"])
def test_it_stays_if_the_other_node_could_not_serve_either(reason):
    ban = '<rsc_location id="ban" rsc="server" node="n1" score="-INFINITY"/>' if reason == "server is banned" else ""
    root = pair(WEB, "", "vip server", ban)
    report(root, "n2", NO_CARRIER)
    if reason == "no carrier":
        report(root, "n1", NO_CARRIER)
    elif reason == "standby":
        set_attribute(root, "n1", "standby", "on")
    assert steps(root) == set()


def test_the_stock_agent_stays_as_under_pacemaker():
    root = pair(primitive("vip", agent="ocf:heartbeat:IPaddr2"), "", "vip", fencing=False)
    report(root, "n2", NO_CARRIER)
    assert steps(root) == set()


def test_an_obstacle_keeps_the_address_stopped_and_a_clone_beside_it_running():
    resources = primitive("vip", meta("vip", overlap="harmless"), "ocf:quorate:address")
    resources += clone("servers", primitive("server"), overlap="harmless")
    colocation = '<rsc_colocation id="together" rsc="vip" with-rsc="servers" score="INFINITY"/>'
    root = pair(resources, "server", "vip server", colocation, state_of_n2=LOST)
    assert steps(root) == {"start vip n1"}
    report(root, "n1", ANSWERED)
    assert steps(root) == set()


def test_a_node_that_returns_does_not_take_a_service_to_balance_the_load():
    services = "".join(primitive(name, meta(name, overlap="harmless")) for name in "ab")
    assert steps(pair(services, "", "a b")) == set()


@pytest.mark.parametrize("fencing", [True, False])
def test_a_failed_stop_does_not_keep_it_down_where_no_node_can_be_fenced(fencing):
    root = pair(WEB, "", "vip server", fencing=fencing)
    record = root.find("status/node_state[@uname='n2']//lrm_resource[@id='server']")
    record[:] = etree.fromstring(history("server", *RUNS, ("stop", 0, 1)))
    assert steps(root) == MOVE_TO_N1 - {"stop server n2"}


def test_a_shutdown_lock_holds_it_like_any_other_service():
    down = 'in_ccm="false" crmd="offline" join="down" expected="down"'
    root = pair(primitive("x", meta("x", overlap="harmless")), "", "", state_of_n2=down)
    etree.SubElement(root.find(".//cluster_property_set"), "nvpair", id="lock", name="shutdown-lock", value="true")
    root.find("status/node_state[@id='2']//lrm_resource").set("shutdown-lock", str(NOW - 10))
    assert steps(root) == set()


def test_the_last_harmless_group_is_stopped_as_a_whole_when_it_is_deleted():
    root = pair(WEB, "vip server", "")
    root.find("configuration/resources").clear()
    assert {"stop vip n1", "stop server n1"} <= steps(root)


@pytest.mark.parametrize("has_carrier", [True, False])
def test_a_foreign_machine_counts_for_all_nodes_while_it_can_be_heard(has_carrier):
    root = pair(WEB, "", "")
    report(root, "n1", AddressTrouble(ip="10.0.0.9", has_carrier=has_carrier, obstacle=Obstacle(kind="foreign")))
    assert steps(root) == (set() if has_carrier else {"start vip n2", "start server n2"})


@pytest.mark.parametrize(
    ("served", "score_of_n1", "loser"),
    [
        ((True, False), 0, "n2"),
        ((False, True), 10, "n1"),
        ((True, True), 0, "n1"),
        ((False, False), 0, "n1"),
        ((True, True), 10, "n2"),
        ((False, True), 1000, "n2"),  # It would fail back.
        ((None, True), 0, "n2"),  # n1 runs an older release.
    ],
)
def test_after_n1_has_taken_it_in_a_split_one_copy_is_only_stopped(served, score_of_n1, loser):
    resources = primitive("cache", meta("cache", overlap="harmless"))
    resources += f'<group id="web">{STICKY}{VIP}{primitive("server")}</group>'
    constraints = f'<rsc_location id="home" rsc="web" node="n1" score="{score_of_n1}"/>'
    constraints += '<rsc_colocation id="together" rsc="cache" with-rsc="web" score="INFINITY"/>'
    root = pair(resources, "vip server cache", "vip server cache", constraints)
    for node, has_served in zip(("n1", "n2"), served, strict=True):
        value = attribute_value(ProbeReport(ip="10.0.0.9", has_served=has_served))
        set_attribute(root, node, PROBE_ATTRIBUTE_PREFIX + "vip", value)
    for name in ("vip", "server", "cache"):
        attributes = root.find(".//instance_attributes[@id='status-n1']")
        etree.SubElement(attributes, "nvpair", id=f"took-{name}", name=FAILOVER_ATTRIBUTE_PREFIX + name, value="100")
    assert steps(root) == {f"stop {name} {loser}" for name in ("vip", "server", "cache")}


@pytest.mark.parametrize("database", ["", "db"])
def test_a_lone_node_without_a_carrier_stops_it_unless_it_runs_a_database(database):
    down = 'in_ccm="false" crmd="offline" join="down" expected="down"'
    root = pair(WEB + (database and primitive(database)), f"vip server {database}", "", state_of_n2=down, fencing=False)
    report(root, "n1", AddressTrouble(ip="10.0.0.9", has_carrier=False, is_alone=True))
    assert steps(root) == (set() if database else {"stop vip n1", "stop server n1"})


@pytest.mark.parametrize(("on_n1", "expected"), [("", set()), ("server", {"stop vip n2", "start vip n1"})])
def test_it_leaves_a_dead_port_only_for_a_node_whose_server_runs(on_n1, expected):
    resources = primitive("vip", meta("vip", overlap="harmless"), "ocf:quorate:address")
    resources += clone("servers", primitive("server"), overlap="harmless")
    colocation = '<rsc_colocation id="together" rsc="vip" with-rsc="servers" score="INFINITY"/>'
    root = pair(resources, on_n1, "vip server", colocation)
    report(root, "n2", AddressTrouble(ip="10.0.0.9", nic="eth0", is_unreachable=True))
    assert {step for step in steps(root) if "vip" in step} == expected


def test_a_second_copy_of_the_address_waits_for_the_probe_of_its_dependent():
    root = pair(WEB, "vip server", "vip")
    record = root.find("status/node_state[@id='2']//lrm_resource[@id='server']")
    record.getparent().remove(record)
    assert steps(root) == {"monitor server n2", "stop vip n2"}
    (stop,) = (synapse for synapse in schedule(root, NOW).graph.synapses if synapse.actions[0].resource == "vip")
    assert stop.inputs


def order(first, then, terms=""):
    return f'<rsc_order id="{first}-{then}" first="{first}" then="{then}" {terms}/>'


def colocation(dependent, primary, score="INFINITY"):
    return f'<rsc_colocation id="{dependent}-with-{primary}" rsc="{dependent}" with-rsc="{primary}" score="{score}"/>'


def order_of_sets(terms=""):
    members = '<resource_ref id="vip"/><resource_ref id="db"/>'
    return f'<rsc_order id="sets" {terms}><resource_set id="set">{members}</resource_set></rsc_order>'


def is_address_stopped_without_quorum(constraints, web=WEB, database=None):
    others = (database or primitive("db")) + primitive("proxy", meta("proxy", overlap="harmless"))
    root = pair(web + others, "vip server db proxy", "", constraints, fencing=False)
    root.set("have-quorum", "0")
    return "stop vip n1" in steps(root)


@pytest.mark.parametrize(
    "constraints",
    [
        order("vip", "db"),
        order("web", "db", 'kind="Mandatory" score="0"'),
        order("db", "web", 'symmetrical="false"'),
        colocation("db", "web"),
        colocation("proxy", "vip") + order("proxy", "db"),
        order_of_sets(),
    ],
)
def test_without_quorum_an_address_stops_if_it_needs_a_database_or_a_database_needs_it(constraints):
    assert is_address_stopped_without_quorum(constraints)


@pytest.mark.parametrize(
    "constraints",
    [
        "",
        order("vip", "db", 'kind="Optional"'),
        order("vip", "db", 'kind="Serialize"'),
        order("vip", "db", 'score="0"'),
        order_of_sets('kind="Optional"'),
        colocation("db", "web", "100"),
        colocation("db", "web", "-INFINITY"),
        colocation("db", "proxy") + colocation("web", "proxy"),
    ],
)
def test_without_quorum_an_address_stays_if_a_database_can_fail_over_without_it(constraints):
    assert not is_address_stopped_without_quorum(constraints)


def test_without_quorum_requires_nothing_keeps_a_needed_address():
    database = primitive("db", meta("db", requires="nothing"))
    assert not is_address_stopped_without_quorum(colocation("db", "web"), database=database)
    web = WEB.replace(HARMLESS, meta("web", overlap="harmless", requires="nothing"))
    assert not is_address_stopped_without_quorum(colocation("db", "web"), web=web)
