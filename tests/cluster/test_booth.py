"""Run Debian's booth with two two-node clusters and an arbitrator, set up as in docs/recipes/booth.md.

The service must run at only one site at a time. `make booth` unpacks booth and runs these tests. The package with its
resource agent cannot be installed, because it depends on Pacemaker.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.plan import LabPlan
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, StackError
from quorate.lab.stacks.quorate import BIN, new_key
from tests import REPO_ROOT
from tests.machines.installation.guide import DOCS, code_blocks, put
from tests.machines.transcript import read_transcript

BOOTH = str(REPO_ROOT / "build/booth")  # tests/machines/packages.sh unpacks the packages here.
pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(not os.path.exists(f"{BOOTH}/usr/sbin/boothd"), reason="needs booth: make booth"),
]

SITES = {"10.77.0.101": ("a1", "a2"), "10.77.0.102": ("b1", "b2")}
EAST, WEST = SITES
ARBITRATOR = "judge"
NODES = (*SITES[EAST], *SITES[WEST], ARBITRATOR)
PAGE = (DOCS / "recipes/booth.md").read_text()
VALUES = {"10.0.0.101": EAST, "10.1.0.101": WEST, "10.2.0.5": "10.77.0.5", "database": "address"}
CONF = put(code_blocks(PAGE, "Set up booth", "ini")[0], VALUES)
SITE_SCRIPT, GRANT_SCRIPT, REVOKE_SCRIPT = (put(block.script, VALUES) for block in read_transcript(PAGE))
CONFIGURATION = f"""\
property stonith-enabled=true stonith-action=reboot
op_defaults timeout=120s
primitive power stonith:fence_laboratory params pcmk_host_list="{{nodes}}"
primitive address ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 meta target-role=Stopped
"""
AGENTS = "/usr/lib/ocf/resource.d"
NO_IPV6 = (
    "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6"  # booth 1.0 hangs on new kernels when it reads IPv6 addresses
)
WITH_AGENT = f'{NO_IPV6}; mount -t overlay overlay -o "lowerdir=$0{AGENTS}:{AGENTS}" {AGENTS} && exec "$@"'


def two_sites(stack: QuorateStack) -> LabPlan:
    """Plan a lab in which the first network connects the sites and the second carries each site's heartbeats."""
    plan = stack.plan(NODES, observe=[VIRTUAL_IP], files={"/etc/booth/booth.conf": (CONF, 0o644)})
    node_files = {}
    for members in SITES.values():
        pair = stack.plan(members, two_node=True, heartbeat_networks=("net1",), token_ms=5000)
        text = pair.files["/etc/quorate/quorate.toml"][0]
        for node in members:
            text = text.replace(f'{node} = "{pair.address(node, 1)}"', f'{node} = "{plan.address(node, 1)}"')
        node_files |= dict.fromkeys(
            members, {"/etc/quorate/quorate.toml": (text, 0o644), "/etc/quorate/authkey": (new_key(), 0o600)}
        )
    return dataclasses.replace(
        plan,
        node_files=node_files,
        keep_paths=(*plan.keep_paths, BOOTH),
        boot=(("sh", "-c", WITH_AGENT, BOOTH, f"{BIN}/quorate", "run"),),
        sbin={**plan.sbin, "booth": f"{BOOTH}/usr/sbin/boothd", "boothd": f"{BOOTH}/usr/sbin/boothd"},
        node_boot={ARBITRATOR: (("sh", "-c", f"{NO_IPV6}; exec boothd daemon -S"),)},
    )


class Sites:
    def __init__(self, stack: QuorateStack, lab: Laboratory) -> None:
        self.stack, self.lab = stack, lab

    def configure(self, policy: str) -> None:
        for site, members in SITES.items():
            self.stack.wait_until_online(self.lab, members)
            text = CONFIGURATION.format(nodes=" ".join(members))
            self.lab.run(members[0], ["crm", "configure", "load", "update", "-"], input=text, timeout=300)
            script = put(SITE_SCRIPT, {EAST: site, "loss-policy=fence": f"loss-policy={policy}"})
            self.lab.run(members[0], ["sh", "-ec", script], timeout=300)
            self.until(f"booth answers at {site}", lambda site=site: "ticket: db" in self.booth("list", "-s", site))

    def until(self, what: str, ask: object) -> None:
        started_at = boottime_ns()
        self.stack.wait_until(what, ask, timeout=300, interval_s=0.5)  # type: ignore[arg-type]
        print(f"{(boottime_ns() - started_at) / 1e9:6.1f} s until {what}")

    def booth(self, *words: str) -> str:
        return self.lab.run(ARBITRATOR, ["booth", *words], timeout=200).stdout

    def run_on_arbitrator(self, script: str) -> None:
        self.lab.run(ARBITRATOR, ["sh", "-ec", script], timeout=200)

    def holders(self) -> set[str]:
        """Return the nodes whose kernel has the virtual IP."""
        return {node for node, held in self.lab.address_holdings(VIRTUAL_IP).items() if held and held[-1].end is None}

    def serves(self, site: str) -> str:
        self.until(
            f"the service runs at {site} alone", lambda: len(self.holders()) == 1 and self.holders() <= set(SITES[site])
        )
        return self.holders().pop()

    def is_granted(self, site: str) -> bool:
        viewer = next(filter(self.lab.is_on, SITES[site]))
        return (
            self.lab.run(viewer, ["crm_ticket", "--ticket", "db", "--get-attr", "granted"], check=False).stdout.strip()
            == "true"
        )

    def switched_off(self) -> list[str]:
        return [event["node"] for event in self.lab.events() if event["event"] == "power" and not event.get("on")]


@contextlib.contextmanager
def sites(policy: str) -> Iterator[Sites]:
    stack = QuorateStack()
    with Laboratory(two_sites(stack)) as lab:
        lab.power_on()
        try:
            both = Sites(stack, lab)
            both.configure(policy)
            assert not both.holders()
            both.run_on_arbitrator(GRANT_SCRIPT)
            yield both
            assert lab.overlapping_holdings(VIRTUAL_IP) == []
        except (AssertionError, LaboratoryError, StackError) as error:
            logs = (f"--- {node}\n" + "\n".join(stack.logs(lab, node).splitlines()[-40:]) for node in NODES)
            raise AssertionError("\n".join((str(error), *logs))) from error


@pytest.mark.parametrize("policy", ["stop", "fence"])
def test_an_isolated_site_loses_the_ticket_and_gets_it_back_by_a_manual_grant(policy: str) -> None:
    with sites(policy) as both:
        first = both.serves(EAST)
        assert both.is_granted(EAST) and not both.is_granted(WEST)
        for node in SITES[EAST]:
            both.lab.cut(node, "net0")
        second = both.serves(WEST)
        assert both.switched_off() == ([first] if policy == "fence" else [])

        for node in SITES[EAST]:
            both.lab.heal(node, "net0")
        both.stack.wait_until_online(both.lab, SITES[EAST])
        both.until(
            "the first site knows who has the ticket", lambda: f"leader: {WEST}" in both.booth("list", "-s", EAST)
        )
        assert both.holders() == {second} and not both.is_granted(EAST)

        both.run_on_arbitrator(REVOKE_SCRIPT)
        both.until("the service has ended", lambda: not both.holders())
        # booth can refuse a grant to a site that has only just reconnected. The page says to repeat it.
        both.until(
            "booth accepts the grant",
            lambda: both.lab.run(ARBITRATOR, ["sh", "-ec", GRANT_SCRIPT], check=False, timeout=200).returncode == 0,
        )
        both.serves(EAST)
        assert both.switched_off() == ([first, second] if policy == "fence" else [])


def test_a_site_that_lost_power_does_not_run_the_service_when_it_returns() -> None:
    with sites("stop") as both:
        both.serves(EAST)
        for node in SITES[EAST]:
            both.lab.power_off(node)
        second = both.serves(WEST)
        both.lab.power_on(*SITES[EAST])
        both.until(
            "the first site knows who has the ticket", lambda: f"leader: {WEST}" in both.booth("list", "-s", EAST)
        )
        assert both.holders() == {second} and not both.is_granted(EAST)
