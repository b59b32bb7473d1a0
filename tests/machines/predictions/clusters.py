"""The five clusters of the campaign: their nodes, their resources, and what their past has left behind.

In the commands of a past, `{active}` is the node of the main service and `{other}` is another node.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from quorate.lab import LabPlan
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.lab.stacks.stack import FENCE_AGENT
from tests.cluster import lock_cluster
from tests.machines.patroni import nodes as patroni_nodes
from tests.machines.patroni import programs

from .outages import PRIMARY, SERVED_LOG

SETTINGS = "/etc/quorate/quorate.toml"
CONSOLE = "127.0.0.1:7480"
PAIR, TRIO = ("n1", "n2"), ("n1", "n2", "n3")
SECOND_IP = "10.77.0.101"
# The fence device cuts the power, and confirms that later, as a BMC does. For a service that starts quickly, a
# prediction which forgets the device is then a miss, also if the node serves until the cut.
CUT_S, CONFIRMATION_S = 1.0, 3.0
BOOT_S = CONFIRMATION_S + 3.0  # longer than the token timeout, so that the other nodes notice a reboot

_FENCE_PATH = "/etc/laboratory/fence"  # It is searched before the shipped agents.
_CONFIRM_LATER = f"""\
#!/bin/sh
[ $# = 0 ] || exec {FENCE_AGENT} "$@"
request=$(cat)
printf '%s\\n' "$request" | {FENCE_AGENT} || exit
if printf '%s\\n' "$request" | grep -Eqx 'action=(off|on|reboot)'; then sleep {CONFIRMATION_S}; fi
"""
_AGENT = "/etc/laboratory/service"
# A node may not write to the host's /usr. An overlay gives it a place for the agent, and for what `quorate setup` installs.
_INSTALL_AGENT = f"""\
set -e
mkdir /run/usr /run/usr/upper /run/usr/work /run/usr/sbin
mount --bind /usr/sbin /run/usr/sbin
mount -t overlay -o lowerdir=/usr,upperdir=/run/usr/upper,workdir=/run/usr/work overlay /usr
mount --bind /run/usr/sbin /usr/sbin
install -D {_AGENT} /usr/lib/ocf/resource.d/test/service
exec "$@"
"""
_SERVICE = "ocf:test:service params revision=1 op monitor interval=10s"
_ADDRESS = f"IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 op monitor interval=10s"


class Scenario(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster to test. Every one has lost its active node once before the first prediction."""

    plan: Callable[[], LabPlan]
    nodes: tuple[str, ...] = PAIR
    resources: str  # input for `crm configure`
    services: tuple[str, ...]  # the primitives to watch; the first is the main service
    members: Mapping[str, tuple[str, ...]] = {}  # the primitives of each group and clone
    addresses: Mapping[str, str]  # the services that are virtual IPs
    drilled: str  # the resource for `quorate drill`
    edited: str  # the primitive that `quorate apply` restarts, and whose stop fails
    leftovers: tuple[str, ...] = ()  # shell commands that leave moves, bans and failures behind
    update_options: tuple[str, ...] = ()
    refusals: Mapping[str, str] = {}  # the commands that must refuse, each with words of its reason
    recovery_s: float = 4.0  # a service that is down for this long in an idle cluster stays down


def lab_plan(scenario: Scenario) -> LabPlan:
    """Return the scenario's plan with the test agent, a console, and a fence device that takes its time."""
    plan = scenario.plan()
    settings, mode = plan.files[SETTINGS]
    files = {
        **plan.files,
        SETTINGS: (f'{settings}\n[console]\nlisten = "{CONSOLE}"\n', mode),
        _AGENT: (Path(__file__).with_name("service.sh").read_text(), 0o755),
        f"{_FENCE_PATH}/fence_laboratory": (_CONFIRM_LATER, 0o755),
        SERVED_LOG: ("", 0o644),
    }
    node_boot = dict(plan.node_boot)
    for node in scenario.nodes:
        first, *others = node_boot.get(node, plan.boot)
        node_boot[node] = (("sh", "-c", _INSTALL_AGENT, "sh", *first), *others)
    return dataclasses.replace(
        plan,
        files=files,
        node_boot=node_boot,
        is_guarded=True,
        observe=tuple(scenario.addresses.values()),
        environment={**plan.environment, "QUORATE_FENCE_PATH": _FENCE_PATH},
        switch_delay_s=CUT_S,
        boot_s=BOOT_S,
    )


def _pair() -> LabPlan:
    return QuorateStack().plan(PAIR, two_node=True, like_production=True)


def _trio() -> LabPlan:
    return QuorateStack().plan(TRIO, like_production=True)


def _pair_with_lock_service() -> LabPlan:
    arbiter = lock_cluster.ARBITER
    plan = dataclasses.replace(QuorateStack().plan(PAIR, like_production=True), nodes=(*PAIR, arbiter))
    shared_files, node_files = lock_cluster.service_files(plan.address(arbiter), "sqlite", lock_cluster.LEASE_MS)
    settings, mode = plan.files[SETTINGS]
    files = {**plan.files, **shared_files, SETTINGS: (settings + lock_cluster.as_arbiter(plan.address(arbiter)), mode)}
    serve = (f"{BIN}/python", "-m", "quorate.cli.quorate_arbiter", "run")
    return dataclasses.replace(plan, files=files, node_files=node_files, node_boot={arbiter: (serve,)})


def _pair_with_patroni() -> LabPlan:
    return patroni_nodes.plan(programs.install("debian", with_etcd=False))


def _move(resource: str, node: str, detour: str) -> str:
    """Return the commands that move a resource. One that is on the node already can only get there by a detour."""
    move = f"crm --wait resource move {resource}"
    return f"{move} {node} || ({move} {detour} && {move} {node})"


SCENARIOS = {
    "patroni": Scenario(
        plan=_pair_with_patroni,
        resources=f"""
            primitive app {_SERVICE}
            colocation app-with-address inf: app pg-address
            order address-before-app Mandatory: pg-address app
            """,
        services=(PRIMARY, "pg-address", "app"),
        addresses={"pg-address": VIRTUAL_IP},
        drilled="pg-address",
        edited="app",
        refusals={"drill": "patronictl switchover"},
        recovery_s=45.0,  # longer than Patroni's `ttl`
    ),
    "moves": Scenario(
        plan=_trio,
        nodes=TRIO,
        resources=f"""
            primitive files {_SERVICE}
            primitive address {_ADDRESS}
            group share files address
            primitive reports {_SERVICE}
            primitive batch {_SERVICE}
            order share-before-reports Mandatory: share reports
            location batch-not-on-n1 batch -inf: n1
            location share-likes-n1 share 50: n1
            location share-likes-n2 share 50: n2
            """,
        services=("files", "address", "reports", "batch"),
        members={"share": ("files", "address")},
        addresses={"address": VIRTUAL_IP},
        drilled="share",
        edited="files",
        leftovers=(
            _move("share", "n2", "n1"),
            _move("reports", "n3", "n1"),
            "crm resource ban batch n2",
            "crm_resource --wait && crm_resource --fail --resource reports --node n3",
        ),
        update_options=("--may-stop", "batch"),
    ),
    "lock": Scenario(
        plan=_pair_with_lock_service,
        resources=f"""
            primitive database {_SERVICE}
            primitive address {_ADDRESS}
            group db database address
            primitive cache {_SERVICE}
            primitive front-address ocf:quorate:address params ip={SECOND_IP} cidr_netmask=24 op monitor interval=10s
            group front cache front-address meta overlap=harmless
            primitive proxy {_SERVICE}
            clone proxies proxy
            """,
        services=("database", "address", "cache", "front-address", "proxy"),
        members={"db": ("database", "address"), "front": ("cache", "front-address"), "proxies": ("proxy",)},
        addresses={"address": VIRTUAL_IP, "front-address": SECOND_IP},
        drilled="db",
        edited="database",
        leftovers=(_move("front", "{active}", "{other}"),),
    ),
    "promotable": Scenario(
        plan=_pair,
        resources=f"""
            primitive db {_SERVICE} role=Promoted op monitor interval=11s role=Unpromoted
            clone replicas db meta promotable=true
            primitive address {_ADDRESS}
            colocation address-with-db inf: address replicas:Promoted
            order db-before-address Mandatory: replicas:promote address:start
            """,
        services=("db", "address"),
        members={"replicas": ("db",)},
        addresses={"address": VIRTUAL_IP},
        drilled="replicas",
        edited="db",
    ),
    "web": Scenario(
        plan=_pair,
        resources=f"""
            primitive pages {_SERVICE}
            primitive server {_SERVICE}
            primitive address {_ADDRESS}
            group web pages server address
            """,
        services=("pages", "server", "address"),
        members={"web": ("pages", "server", "address")},
        addresses={"address": VIRTUAL_IP},
        drilled="web",
        edited="server",
    ),
}
