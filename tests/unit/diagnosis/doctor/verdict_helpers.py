"""The matrix of cluster states and expected verdict codes, shared by test_verdict.py and other test files."""

from __future__ import annotations

from typing import Any

from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.words import in_words
from tests.unit.core.manager.arbitration_inputs_helpers import LOCK, PERSON

from .pairs import ADDRESS_UP, ANSWERS, CANNOT_ASK, CONFLICT, FOREIGN, MIXED, NO_CARRIER, STOCK, STOCK_UP, pair
from .ready_verdicts import with_ready_verdict
from .states import (
    APP,
    CRASH,
    DB,
    NOW,
    PING,
    POWER,
    WEB,
    State,
    cluster,
    fence,
    history,
    promoted,
    ran,
    recorded,
    resource,
    up,
)

ALL_UP = up("power", "ip", "server")  # on n1
ONE: dict[str, Any] = {"resources": APP + POWER}
ONE_UP = up("power", "app")
EVERYWHERE = (1, 2, 3)


def kept_from(*nodes: str, id: str) -> str:
    return "".join(f'<rsc_location id="{id}-{node}" rsc="app" node="{node}" score="-INFINITY"/>' for node in nodes)


def with_ticket(granted: str) -> State:
    found = cluster(up("power"), constraints='<rsc_ticket id="t" rsc="app" ticket="east"/>', **ONE)
    tickets = f'<status><tickets><ticket_state id="east" granted="{granted}"/></tickets>'
    return State(cib=Cib.parse(found.cib.serialize().replace(b"<status>", tickets.encode())), presences=found.presences)


UNFENCED = {"fences": (fence("n2", "failed"),)}
ASKS = {"arbiter": PERSON}
SILENT = {"arbiter": LOCK, "silent": True}
FAILS = {1: {"#scheduler-fails": "KeyError: 'app'. The input is /var/lib/quorate/pe-error-4.bz2"}}
NOT_JOINED = {
    "configuration_synced": False,
    "banners": (in_words(say("manager.not-synced")),),
    "banner_messages": (say("manager.not-synced"),),
}
LOST = {2: {"#configuration-lost": "4711"}}
LINK_DOWN = {
    "links": tuple(protocol.LinkState(peer="n2", link=link, kind="udp", address="", up=link == "b") for link in "ab")
}
WITH_DISK = '<rsc_colocation id="c" rsc="app" with-rsc="disk" score="INFINITY"/>'
APART = '<rsc_colocation id="c" rsc="app" with-rsc="web" score="-INFINITY"/>'

MARKED = '<lrm_rsc_op never-seen="served-elsewhere" never-begun="true"'
FAILS_THERE = history("app", ran("app", "monitor", 1)).replace("<lrm_rsc_op", MARKED)

STARTING = history("app", ran("app", "start", 193, at=NOW - 15, status=-1))

# The cluster state, the other arguments of `State.reply`, and the expected codes in order.
Row = tuple[State, dict[str, Any], str]
MATRIX: dict[str, Row] = {
    "all is well": (cluster(ALL_UP), {}, "well"),
    "nothing is configured": (cluster(resources=""), {}, "nothing-unfenced"),
    "somebody has stopped the only service": (
        cluster(up("power"), resources=resource("app", target_role="Stopped") + POWER),
        {},
        "none-wanted",
    ),
    "the last member of a group is disabled": (
        cluster(
            up("power", "ip"),
            resources=WEB.replace(resource("server"), resource("server", target_role="Stopped")) + POWER,
        ),
        {},
        "in-part",
    ),
    "the server of a group starts nowhere": (cluster(up("power", "ip"), fails={"server": EVERYWHERE}), {}, "down-part"),
    "a service has failed on every node": (cluster(up("power"), fails={"app": EVERYWHERE}, **ONE), {}, "down"),
    "constraints keep it from every node": (
        cluster(up("power"), constraints=kept_from("n1", "n2", "n3", id="no"), **ONE),
        {},
        "down",
    ),
    "its program is installed nowhere": (
        cluster(*(history("app", ran("app", "monitor", 5)) + power for power in (up("power"), "", "")), **ONE),
        {},
        "down",
    ),
    "all nodes are in standby": (cluster(standby=EVERYWHERE, **ONE), {}, "down"),
    "its stop has failed": (
        cluster(
            up("power") + history("app", ran("app", "start"), ran("app", "stop", 1, at=NOW)),
            stonith_enabled="false",
            **ONE,
        ),
        {},
        "stuck",
    ),
    "no instance of the database is promoted": (
        cluster(up("power", "db"), up("db"), up("db"), resources=DB + POWER),
        {},
        "unpromoted",
    ),
    "a service runs on two nodes": (cluster(ONE_UP, up("app"), **ONE), {}, "found-twice"),
    "a service is being started": (
        cluster(up("power") + history("app", ran("app", "start", 193, status=-1)), **ONE),
        {},
        "at-work",
    ),
    "it has crashed, and its restart hangs": (cluster(up("power") + STARTING, **ONE), recorded(CRASH), "down"),
    "it has crashed, and starts nowhere": (
        cluster(up("power"), fails={"app": EVERYWHERE}, **ONE),
        recorded(CRASH),
        "down",
    ),
    "a new service, which is looked for first": (
        cluster(up("power") + history("app", ran("app", "monitor", 193, status=-1)), **ONE),
        {},
        "at-work",
    ),
    "an option stops them all": (cluster(up("power"), stop_all_resources="true"), {}, "stopped-all"),
    "the ticket is at the other site": (with_ticket("false"), {}, "no-ticket"),
    "the ticket is here, and nothing runs": (with_ticket("true"), {}, "down"),
    "a node is lost with its services": (
        cluster(up("power"), up("ip", "server"), away={2: "lost"}),
        UNFENCED,
        "down-unseen next-quorum",
    ),
    "a lost node is being fenced": (
        cluster(up("power"), up("ip", "server"), away={2: "lost"}),
        {"fences": (fence("n2"),)},
        "down-fencing next-quorum",
    ),
    "a lost node served nothing": (cluster(ALL_UP, away={2: "lost"}), UNFENCED, "lost next-quorum"),
    "a lost node was fenced, and its service starts nowhere": (
        cluster(up("power"), fails={"app": (1, 3)}, away={2: "down"}, **ONE),
        {},
        "down next-quorum",
    ),
    "a person must decide about the takeover": (
        cluster(up("power"), up("ip", "server"), away={2: "lost"}),
        ASKS,
        "down-asked next-quorum",
    ),
    "this partition has no quorum": (
        cluster(up("power"), up("ip", "server"), away={2: "lost", 3: "lost"}),
        {},
        "down-unseen no-quorum lost",
    ),
    "no quorum, and the service ran here": (
        cluster(history("app", ran("app", "stop")), away={2: "lost", 3: "lost"}, **ONE),
        {},
        "down-here no-quorum lost",
    ),
    "no quorum, and the policy is to go on": (
        cluster(ALL_UP, away={2: "down", 3: "down"}, no_quorum_policy="ignore"),
        {},
        "next-alone quorum-ignored",
    ),
    "the scheduler fails": (cluster(ALL_UP, attributes=FAILS), {}, "stands-still"),
    "the node has not joined": (cluster(ALL_UP), NOT_JOINED, "not-joined"),
    "it has failed on the other nodes": (cluster(ONE_UP, fails={"app": (2, 3)}, **ONE), {}, "next-failed"),
    "a part of it has failed on the other nodes": (cluster(ALL_UP, fails={"server": (2, 3)}), {}, "next-failed"),
    "it has failed on one of the others": (cluster(ONE_UP, fails={"app": (2,)}, **ONE), {}, "failed-before"),
    "its agent has only failed on another node since that has booted": (
        cluster(ONE_UP, FAILS_THERE, **ONE),
        {},
        "perhaps-twice",
    ),
    "a former move keeps it on one node": (
        cluster(ONE_UP, constraints=kept_from("n2", "n3", id="cli-ban-app-on"), **ONE),
        {},
        "next-banned",
    ),
    "the other nodes are not healthy": (
        cluster(
            ONE_UP,
            attributes=dict.fromkeys((2, 3), {"#health-disk": "red"}),
            node_health_strategy="migrate-on-red",
            **ONE,
        ),
        {},
        "next-unhealthy",
    ),
    "it is configured for one node": (
        cluster(ONE_UP, constraints=kept_from("n2", "n3", id="no"), **ONE),
        {},
        "next-configured",
    ),
    "it runs with what has failed on the others": (
        cluster(
            up("power", "app", "disk"),
            fails={"disk": (2, 3)},
            resources=APP + resource("disk") + POWER,
            constraints=WITH_DISK,
        ),
        {},
        "next-failed",
    ),
    "two of two services must be apart": (
        cluster(ALL_UP, up("app"), size=2, resources=APP + WEB + POWER, constraints=APART),
        {},
        "next-apart",
    ),
    "the replicas are not ready": (
        cluster(
            up("power") + promoted("db"),
            up("db"),
            up("db"),
            resources=DB + POWER,
            attributes={1: {"master-db": "100"}, 2: {"master-db": "-INFINITY"}},
        ),
        {},
        "next-unready",
    ),
    "the fence device is dead": (cluster(up("ip", "server"), fails={"power": EVERYWHERE}), {}, "next-none-fenced"),
    "the last fencing has failed": (cluster(ALL_UP), {"fences": (fence("n1", "failed"),)}, "next-untried"),
    "the last fencing has failed, and the node has booted since": (
        cluster(ALL_UP),
        {"fences": (fence("n1", "failed", boot_id="former"),)},
        "fencing-doubtful",
    ),
    "one of two nodes is off": (cluster(ALL_UP, size=2, away={2: "down"}), {}, "next-alone"),
    "the other nodes are in standby": (cluster(ALL_UP, standby=(2, 3)), {}, "next-resting"),
    "one is off, the other in standby": (
        cluster(ALL_UP, standby=(2,), away={3: "down"}),
        {},
        "next-quorum next-resting",
    ),
    "one more lost node costs the quorum": (cluster(ALL_UP, away={3: "down"}), {}, "next-quorum"),
    "the cluster is in maintenance": (cluster(ALL_UP, maintenance_mode="true"), {}, "unwatched"),
    "nobody watches one service": (
        cluster(ONE_UP, resources=resource("app", is_managed="false") + POWER),
        {},
        "unmanaged",
    ),
    "one instance of a clone has failed": (
        cluster(up("power", "ping"), up("ping"), fails={"ping": (3,)}, resources=PING + POWER),
        {},
        "partly",
    ),
    "one of five nodes is off": (cluster(ALL_UP, size=5, away={5: "left"}), {}, "off"),
    "one of five nodes is off, and a service is down": (
        cluster(up("power"), size=5, fails={"app": range(1, 5)}, away={5: "down"}, **ONE),
        {},
        "down off",
    ),
    "a link is down": (cluster(ALL_UP), LINK_DOWN, "links-down"),
    "the arbiter is silent": (cluster(ALL_UP), SILENT, "arbiter"),
    "changes were lost": (cluster(ALL_UP, attributes=LOST), {}, "warned"),
    "one service is down, another has failed on the others": (
        cluster(ALL_UP, fails={"app": EVERYWHERE, "server": (2, 3)}, resources=APP + WEB + POWER),
        {},
        "down next-failed",
    ),
    "a service is down, and a link": (
        cluster(up("power"), fails={"app": EVERYWHERE}, **ONE),
        LINK_DOWN,
        "down links-down",
    ),
    "a service is down, and the fence device is dead": (
        cluster(up("ip", "server"), fails={"app": EVERYWHERE, "power": EVERYWHERE}, resources=APP + WEB + POWER),
        {},
        "down next-none-fenced",
    ),
    "the fence device is dead, and a node is lost": (
        cluster("", up("ip", "server"), fails={"power": (1, 3)}, away={2: "lost"}),
        UNFENCED,
        "down-unseen device-failed next-quorum",
    ),
    "the fence device is dead, and a node is off": (
        cluster(up("ip", "server"), fails={"power": EVERYWHERE}, away={3: "down"}),
        {},
        "next-none-fenced next-quorum",
    ),
    "a harmless pair without a fence device": (pair(ADDRESS_UP), {}, "well"),
    "a harmless pair with fencing disabled": (pair(ADDRESS_UP, stonith_enabled="false"), {}, "well"),
    "a harmless pair has failed over": (pair(ADDRESS_UP, ADDRESS_UP, away={2: "lost"}), {}, "lost"),
    "a harmless service runs on two nodes": (pair(ADDRESS_UP, ADDRESS_UP), {}, "overlap"),
    "a lost node had a harmless address and a database": (
        pair(ADDRESS_UP, ADDRESS_UP + up("db"), resources=MIXED, away={2: "lost"}),
        {},
        "down-unseen",
    ),
    "a lost node had nothing, beside a harmless address and a database": (
        pair(ADDRESS_UP + up("db"), resources=MIXED, away={2: "lost"}),
        {},
        "lost",
    ),
    "a stock address is on a NIC without a carrier": (
        pair(STOCK_UP + up("power"), resources=STOCK + POWER, attributes={1: NO_CARRIER}),
        {},
        "unreachable",
    ),
    "no node of an address has a carrier": (
        pair(ADDRESS_UP, attributes={1: NO_CARRIER, 2: NO_CARRIER}),
        {},
        "unreachable next-carrier",
    ),
    "the standby of an address has no carrier": (pair(ADDRESS_UP, attributes={2: NO_CARRIER}), {}, "next-carrier"),
    "a lost node still answers for an address": (
        pair("", ADDRESS_UP, away={2: "lost"}, attributes={1: ANSWERS}),
        {},
        "lost served-there",
    ),
    "a foreign machine has an address": (pair(attributes={1: FOREIGN, 2: FOREIGN}), {}, "down"),
    "the last node of an address has no carrier": (
        pair("", ADDRESS_UP, away={2: "lost"}, attributes={1: CANNOT_ASK}),
        {},
        "down-lost",
    ),
    "a foreign machine answers for a running address": (
        pair(ADDRESS_UP, attributes={2: CONFLICT}),
        {},
        "address-conflict",
    ),
}
MATRIX |= {
    name: (state, {**more, "failover_verdict": with_ready_verdict(state.reply(**more), NOW).failover_verdict}, code)
    for name, (state, more, code) in MATRIX.items()
    if code == "well"
}
