"""Test that actions in flight are awaited, even if a node joins, the DC changes or the configuration changes.

Unrelated resources must not wait. Each action of the agent logs its start and its end, and blocks until the test opens
its gate, so no result depends on the speed of the machine.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, fence_device_primitive, primitive
from tests.messages import has_message
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, retrying
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
AGENT = r"""#!/bin/sh
name=${OCF_RESOURCE_INSTANCE%%:*}
state=/run/order-$name
say() { echo "$(date +%s%N) $name $*" >>/var/log/order; }
case $1 in
meta-data) cat <<X
<?xml version="1.0"?>
<resource-agent name="Gate" version="1"><version>1.0</version><longdesc lang="en">x</longdesc><shortdesc lang="en">x</shortdesc>
<parameters/><actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="promote" timeout="20s"/>
<action name="demote" timeout="20s"/><action name="notify" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/>
<action name="meta-data" timeout="5s"/></actions></resource-agent>
X
exit 0;;
monitor) [ -e $state ] || exit 7; grep -q promoted $state && exit 8; exit 0;;
notify) say "$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation" $OCF_RESKEY_CRM_meta_notify_promote_uname; exit 0;;
esac
say $1 begins
while [ -e /run/shut-$name-$1 ]; do sleep 0.1; done
case $1 in
start|demote) echo started >$state;;
promote) echo promoted >$state;;
stop) rm -f $state;;
esac
say $1 ends
"""
INSTALL = """
rm -f /run/shut-*
test -e /usr/lib/ocf/resource.d/order/Gate && exit
mkdir -p /run/agents/order && cp -a /usr/lib/ocf/resource.d/. /run/agents && cp /etc/Gate /run/agents/order &&
mount --bind /run/agents /usr/lib/ocf/resource.d
"""
LONG = [(name, "0", "300s") for name in ("start", "stop", "promote", "demote")]


class LocalizedText(msgspec.Struct, frozen=True, order=True):
    at: int
    node: str
    text: str


class Ordered:
    """A cluster of three nodes, with access to their agents' logs."""

    def __init__(self) -> None:
        self.stack = QuorateStack()
        self.lab = LiveLab(
            plan_cluster(self.stack, NODES, files={"/etc/Gate": (AGENT, 0o755)}, token_ms=SHORT_TOKEN_MS)
        )
        self.settle()
        self.configure([fence_device_primitive(NODES)])

    def settle(self) -> str:
        """Bring all nodes online, install the agent and open all gates. Return the DC."""
        self.lab.power_on()
        for node in NODES:
            self.lab.run(node, ["sh", "-c", INSTALL])
        wait_until_idle(self.stack, self.lab)
        current = self.stack.status(self.lab, "n1").find("./summary/current_dc")
        assert current is not None
        return current.get("name", "")

    def configure(self, resources: list[str], constraints: list[str] | None = None, node: str = "n1") -> None:
        properties = {"stonith-enabled": "true", "stonith-action": "off"}
        chosen = Configuration(properties=properties, resources=tuple(resources), constraints=tuple(constraints or ()))
        self.stack.configure(self.lab, node, chosen)

    def leave(self, node: str, viewer: str) -> None:
        """Power the node off without warning, and wait until it is fenced."""
        self.lab.power_off(node)

        def is_off() -> bool:
            element = self.stack.status(self.lab, viewer).find(f"./nodes/node[@name='{node}']")
            return element is not None and element.get("online") == "false" and element.get("unclean") == "false"

        until(retrying(is_off), f"{node} is fenced")

    def shut(self, node: str, name: str, action: str) -> None:
        self.lab.run(node, ["touch", f"/run/shut-{name}-{action}"])

    def open(self, node: str, name: str, action: str) -> None:
        self.lab.run(node, ["rm", f"/run/shut-{name}-{action}"])

    def said(self, nodes: tuple[str, ...] = NODES) -> list[LocalizedText]:
        """Return the agents' log entries in chronological order. All nodes share one clock."""
        entries = []
        for node in nodes:
            for line in self.lab.run(node, ["cat", "/var/log/order"], check=False).stdout.splitlines():
                at, _, text = line.partition(" ")
                entries.append(LocalizedText(int(at), node, text))
        return sorted(entries)

    def hears(self, text: str, node: str = "") -> LocalizedText:
        """Wait until an agent has logged the text, and return the first such entry."""
        nodes = (node,) if node else tuple(name for name in NODES if self.lab.is_on(name))

        def look() -> LocalizedText | None:
            return next((logged for logged in self.said(nodes) if logged.text == text), None)

        entry = until(retrying(look), f"somebody says {text!r}")
        assert entry is not None
        return entry

    def has_said(self, text: str) -> bool:
        return any(logged.text == text for logged in self.said(tuple(name for name in NODES if self.lab.is_on(name))))


@pytest.fixture(scope="module")
def cluster() -> Ordered:
    return Ordered()


def only(name: str, node: str) -> str:
    """Return constraints that ban the resource from all other nodes."""
    others = (other for other in NODES if other != node)
    return "".join(
        f'<rsc_location id="{name}-not-{banned}" rsc="{name}" node="{banned}" score="-INFINITY"/>' for banned in others
    )


def gate(name: str) -> str:
    return primitive(name, "ocf:order:Gate", operations=LONG)


def promotable(name: str, away: str, best: str) -> tuple[list[str], list[str]]:
    """Return a promotable clone on two nodes and a resource that starts after the promotion, with their constraints."""
    meta = "".join(
        f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>'
        for key, value in (("promotable", "true"), ("notify", "true"), ("interleave", "true"), ("clone-max", "2"))
    )
    clone = f'<clone id="{name}s"><meta_attributes id="{name}-meta">{meta}</meta_attributes>{gate(name)}</clone>'
    constraints = [
        f'<rsc_location id="{name}-away" rsc="{name}s" node="{away}" score="-INFINITY"/>',
        f'<rsc_location id="{name}-best" rsc="{name}s" role="Promoted" node="{best}" score="10"/>',
        f'<rsc_colocation id="{name}-c" rsc="{name}-after" with-rsc="{name}s" with-rsc-role="Promoted" score="INFINITY"/>',
        f'<rsc_order id="{name}-o" first="{name}s" first-action="promote" then="{name}-after" then-action="start"/>',
    ]
    return [clone, gate(f"{name}-after")], constraints


def assert_followed(cluster: Ordered, name: str, best: str, other: str) -> None:
    """Assert that the dependent start and both nodes' notifications came after the promotion finished."""
    after = cluster.hears(f"{name}-after start begins", best)
    ended = cluster.hears(f"{name} promote ends", best)
    notifications = [cluster.hears(f"{name} post-promote {best}", node) for node in (best, other)]
    assert ended < after and all(ended < notification for notification in notifications)
    promotions = [logged for logged in cluster.said((best, other)) if logged.text == f"{name} promote begins"]
    assert len(promotions) == 1


def test_a_promotion_is_awaited_across_a_join_and_a_configuration_change(cluster: Ordered) -> None:
    dc = cluster.settle()
    best, other = (node for node in NODES if node != dc)
    joins = other  # this node leaves and rejoins
    resources, constraints = promotable("db", joins, best)
    cluster.shut(best, "db", "promote")
    cluster.leave(joins, dc)
    cluster.configure(resources, constraints, node=dc)
    cluster.hears("db promote begins", best)
    cluster.lab.power_on(joins)
    cluster.stack.wait_until_online(cluster.lab)
    marker = primitive("there", "ocf:heartbeat:Dummy")
    cluster.configure([marker], [only("there", joins)], node=dc)
    cluster.stack.wait_until_running(cluster.lab, dc, ["there"], timeout=120)  # a whole transition has run since
    assert not cluster.has_said("db-after start begins")
    cluster.open(best, "db", "promote")
    assert_followed(cluster, "db", best, dc)


def test_the_dc_dies_while_a_promotion_runs(cluster: Ordered) -> None:
    dc = cluster.settle()
    best, other = (node for node in NODES if node != dc)
    resources, constraints = promotable("mail", dc, best)
    cluster.shut(best, "mail", "promote")
    cluster.configure(resources, constraints)
    cluster.hears("mail promote begins", best)
    cluster.lab.power_off(dc)
    marker = primitive("later", "ocf:heartbeat:Dummy")
    cluster.configure([marker], [only("later", other)], node=other)
    cluster.stack.wait_until_running(cluster.lab, other, ["later"], timeout=120)
    assert not cluster.has_said("mail-after start begins")
    cluster.open(best, "mail", "promote")
    assert_followed(cluster, "mail", best, other)


def test_a_replica_that_starts_during_a_promotion_is_notified(cluster: Ordered) -> None:
    """Its start was scheduled when no instance was promoted, and the transition that would notify it is aborted."""
    dc = cluster.settle()
    best, joins = (node for node in NODES if node != dc)
    resources, constraints = promotable("shop", dc, best)
    cluster.lab.run(dc, ["crm", "node", "standby", joins])
    cluster.shut(best, "shop", "promote")
    cluster.shut(joins, "shop", "start")
    cluster.configure(resources, constraints, node=dc)
    cluster.hears("shop promote begins", best)
    cluster.lab.run(dc, ["crm", "node", "online", joins])
    marker = primitive("since", "ocf:heartbeat:Dummy")
    cluster.configure([*resources, marker], [*constraints, only("since", dc)], node=dc)
    # This transition was computed with the promotion in flight.
    cluster.stack.wait_until_running(cluster.lab, dc, ["since"], timeout=120)
    cluster.open(best, "shop", "promote")
    cluster.hears("shop start begins", joins)
    marker = primitive("then", "ocf:heartbeat:Dummy")
    cluster.configure([*resources, marker], [*constraints, only("then", dc)], node=dc)
    cluster.stack.wait_until_running(cluster.lab, dc, ["then"], timeout=120)
    cluster.open(joins, "shop", "start")
    assert cluster.hears("shop start ends", joins) < cluster.hears(f"shop post-promote {best}", joins)


def test_a_slow_start_keeps_nothing_else_down(cluster: Ordered) -> None:
    dc = cluster.settle()
    one, two = (node for node in NODES if node != dc)
    quick = primitive("quick", "ocf:order:Gate", operations=[("monitor", "1s", "60s"), *LONG])
    cluster.configure([quick], [only("quick", two)])
    cluster.hears("quick start ends", two)
    cluster.stack.wait_until_running(cluster.lab, dc, ["quick"])
    cluster.shut(one, "slow", "start")
    cluster.configure(
        [gate("slow"), gate("behind")], [only("slow", one), '<rsc_order id="b" first="slow" then="behind"/>']
    )
    cluster.hears("slow start begins", one)
    cluster.lab.run(two, ["rm", "/run/order-quick"])

    def starts() -> bool:
        return sum(logged.text == "quick start ends" for logged in cluster.said((two,))) == 2

    until(retrying(starts), "it is started again")
    assert not cluster.has_said("slow start ends") and not cluster.has_said("behind start begins")
    cluster.open(one, "slow", "start")
    assert cluster.hears("slow start ends") < cluster.hears("behind start begins")


def test_a_primitive_in_an_rkt_bundle_is_refused_and_is_harmless_if_forced(cluster: Ordered) -> None:
    dc = cluster.settle()
    cluster.configure([primitive("calm", "ocf:heartbeat:Dummy")])
    cluster.stack.wait_until_running(cluster.lab, dc, ["calm"])
    inside = '<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/>'
    bundle = f'<bundle id="box"><rkt image="x"/><network ip-range-start="10.0.0.9"/>{inside}</bundle>'
    create = ["cibadmin", "--create", "--scope", "resources", "--xml-text", bundle]
    refused = cluster.lab.run(dc, create, check=False)
    assert refused.returncode and has_message(refused.stderr, "configuration.in-bundle")
    cluster.lab.run(dc, [*create, "--force"])
    cluster.lab.run(dc, ["crm_resource", "--wait", "--timeout", "120s"], timeout=150)  # the cluster becomes idle
    assert cluster.stack.running_resources(cluster.lab, dc)["calm"]
    cluster.lab.run(dc, ["cibadmin", "--delete", "--scope", "resources", "--xml-text", bundle])
    cluster.lab.run(dc, ["crm_resource", "--wait", "--timeout", "120s"], timeout=150)
    assert cluster.stack.running_resources(cluster.lab, dc)["calm"]


def test_a_hung_fence_device_blocks_no_unrelated_recovery(cluster: Ordered) -> None:
    """A failed resource restarts on a healthy node while a lost node still awaits fencing.

    This must be the last test of the file, because it does not wait for that fencing.
    """
    dc = cluster.settle()
    lost, healthy = (node for node in NODES if node != dc)
    cluster.configure(
        [primitive("near", "ocf:order:Gate", operations=[("monitor", "1s", "60s"), *LONG])], [only("near", healthy)]
    )
    cluster.hears("near start ends", healthy)
    cluster.stack.wait_until_running(cluster.lab, dc, ["near"])

    def is_unclean() -> bool:
        return cluster.stack.status(cluster.lab, dc).find(f"./nodes/node[@name='{lost}'][@unclean='true']") is not None

    def starts() -> bool:
        return sum(logged.text == "near start ends" for logged in cluster.said((healthy,))) == 2

    cluster.lab.set_fence_device_mode("hang", lost)
    try:
        cluster.lab.power_off(lost)
        until(retrying(is_unclean), f"{lost} is to be fenced")
        cluster.lab.run(healthy, ["rm", "/run/order-near"])
        until(retrying(starts), "it is started again")
        assert is_unclean()
    finally:
        cluster.lab.set_fence_device_mode("ok", lost)
