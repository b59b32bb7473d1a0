"""Test faulty heartbeat links: a path with a small MTU, and addresses that are missing at startup."""

from __future__ import annotations

import dataclasses
import json
from pathlib import Path

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import BIN
from tests.releases import LAST_RELEASE
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, retrying, start_cluster
from .mixed_versions_helpers import NEW_START, OLD_START, unpack_release
from .mixed_versions_helpers import START as BOOT

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]  # `make soak ONLY=files PART=links`

NODES = ("n1", "n2", "n3")
CONFIG = "/etc/quorate/quorate.toml"
START = f"setsid {BIN}/quorate run --config {CONFIG} </dev/null >/var/log/start.log 2>&1 &"
ADDRESSES = {"eth0": "10.77.0.2/24", "eth1": "10.78.0.2/24"}  # of n2
STACK = QuorateStack()


@pytest.fixture
def lab() -> LiveLab:
    lab = start_cluster(plan_cluster(STACK, NODES, token_ms=SHORT_TOKEN_MS))
    return lab


def shell(lab: LiveLab, node: str, script: str) -> str:
    return str(lab.run(node, ["sh", "-c", script], check=False, timeout=90).stdout)


def findings(lab: LiveLab, node: str) -> dict[str, str]:
    return {
        finding["code"]: finding["what"]
        for finding in json.loads(shell(lab, node, "quorate doctor --json"))["findings"]
    }


def await_status(lab: LiveLab, node: str, text: str, *, is_shown: bool = True) -> None:
    what = f"the status on {node} {'shows' if is_shown else 'no longer shows'} {text!r}"
    until(retrying(lambda: (text in shell(lab, node, "crm_mon -1V")) == is_shown), what, pause=0.5)


def set_mtu_of_n2(lab: LiveLab, mtu: int) -> None:
    for interface in ADDRESSES:
        for node in NODES:  # virtual interfaces would pass GSO batches whatever their size
            lab.run(node, ["ip", "link", "set", interface, "gso_max_segs", "1"])
        lab.run("n2", ["ip", "link", "set", interface, "mtu", str(mtu)])


def make_large_change(lab: LiveLab) -> None:
    shell(
        lab,
        "n1",
        "timeout 20 crm_attribute --name large --update $(head -c 6000 /dev/urandom | base64 -w0 | tr -d +/=)",
    )


def await_large_change(lab: LiveLab) -> None:
    until(
        retrying(lambda: len(shell(lab, "n2", "crm_attribute --name large --query")) > 6000),
        "n2 has the change",
        pause=0.5,
    )
    assert "messages do not get through" not in STACK.logs(lab, "n1")


def stop_n2(lab: LiveLab) -> None:
    shell(lab, "n2", "quorate stop")
    until(lambda: not lab.pids("n2", "quorated"), "n2 has left", pause=0.5)


def test_a_small_mtu_costs_no_node_and_all_nodes_report_it_until_it_heals(lab: LiveLab) -> None:
    set_mtu_of_n2(lab, 1300)
    make_large_change(lab)
    await_large_change(lab)
    for node in NODES:
        await_status(lab, node, "has a small MTU (n1 -> n2")
    assert "n1 -> n2" in findings(lab, "n3")["wire-large-lost"]
    set_mtu_of_n2(lab, 1500)
    await_status(lab, "n3", "MTU", is_shown=False)


def test_an_upgraded_node_adapts_to_a_peer_of_the_last_release(tmp_path: Path) -> None:
    unpack_release(LAST_RELEASE, tmp_path)
    plan = plan_cluster(STACK, NODES, token_ms=SHORT_TOKEN_MS)
    plan = dataclasses.replace(
        plan,
        boot=(("/bin/sh", BOOT),),
        files={**plan.files, BOOT: (NEW_START, 0o644)},
        node_files={"n2": {BOOT: (OLD_START.format(old=tmp_path), 0o644)}},
        keep_paths=(*plan.keep_paths, str(tmp_path)),
    )
    lab = start_cluster(plan)
    set_mtu_of_n2(lab, 1300)
    make_large_change(lab)
    await_large_change(lab)
    await_status(lab, "n3", "has a small MTU (n1 -> n2")
    assert "Online: [ n1 n2 n3 ]" in shell(lab, "n2", "crm_mon -1V")


def test_the_incident_of_a_lost_node_names_the_small_mtu(lab: LiveLab) -> None:
    set_mtu_of_n2(lab, 1300)
    await_status(lab, "n3", "has a small MTU")
    lab.power_off("n2")
    for node in ("n1", "n3"):
        until(
            retrying(lambda node=node: "n2 IS LOST" in shell(lab, node, "quorate explain --incident")),
            "the incident is there",
            pause=1,
        )
        assert "has a small MTU" in " ".join(shell(lab, node, "quorate explain --incident").split())


def test_a_node_starts_without_one_address_and_opens_the_link_when_it_comes(lab: LiveLab) -> None:
    stop_n2(lab)
    shell(lab, "n2", f"ip addr flush eth1; {START}")
    await_status(lab, "n1", "Online: [ n1 n2 n3 ]")
    await_status(lab, "n1", "n2 runs without link net1")
    for node in ("n1", "n2"):
        codes = findings(lab, node)
        assert "wire-not-open" in codes and "cannot-run" not in codes
    shell(lab, "n2", f"ip addr add {ADDRESSES['eth1']} dev eth1")
    await_status(lab, "n1", "runs without link", is_shown=False)
    until(
        retrying(lambda: lab.run("n2", ["quorate", "links"], check=False).returncode == 0),
        "all links are up",
        pause=0.5,
    )


def test_a_member_without_any_address_waits_and_a_typo_fails_the_start(lab: LiveLab) -> None:
    stop_n2(lab)
    shell(lab, "n2", f"sed 's/\\.0\\.2\"/.0.222\"/' {CONFIG} > /etc/quorate/typo.toml")
    typo = lab.run("n2", ["quorate", "run", "--config", "/etc/quorate/typo.toml"], check=False, timeout=60)
    assert typo.returncode == 78 and "10.77.0.222 port" in typo.stderr and "on no interface" in typo.stderr
    assert "10.77.0.222" in findings(lab, "n2").get("last-start", "")

    shell(lab, "n2", f"ip addr flush eth0; ip addr flush eth1; {START}")
    until(
        retrying(lambda: "waits for a heartbeat link" in findings(lab, "n2").get("last-start", "")),
        "the doctor says that it waits",
        pause=1,
    )
    assert not lab.pids("n2", "quorated"), "a node without a link must not act on its own"
    assert lab.run("n2", ["quorate", "stop"], check=False, timeout=60).returncode == 0
    assert "last-start" not in findings(lab, "n2")

    shell(lab, "n2", START)
    until(retrying(lambda: "no-link-yet" in shell(lab, "n2", "cat /var/log/start.log")), "it waits again", pause=0.5)
    shell(lab, "n2", f"sleep 11; ip addr add {ADDRESSES['eth0']} dev eth0")  # longer than the wait for a typo
    await_status(lab, "n1", "Online: [ n1 n2 n3 ]")


def test_tentative_addresses_and_the_late_address_of_the_metrics_are_waited_for() -> None:
    """The node starts for the first time while duplicate address detection still runs on its only address."""
    lab = LiveLab(
        dataclasses.replace(
            plan_cluster(STACK, NODES[:2], heartbeat_networks=("net0",), two_node=False, token_ms=SHORT_TOKEN_MS),
            boot=(),
        )
    )
    lab.power_on()
    if lab.run(
        "n1", ["sysctl", "-w", "net.ipv6.conf.eth0.disable_ipv6=0", "net.ipv6.conf.eth0.accept_dad=1"], check=False
    ).returncode:
        pytest.skip("this kernel has no IPv6")
    shell(lab, "n1", f"sed -i 's/10.77.0./fd77::/g' {CONFIG}")
    shell(lab, "n1", f"printf '\\n[console]\\nmetrics_listen = \"10.79.0.1:9664\"\\n' >> {CONFIG}")
    shell(lab, "n1", f"sysctl -w net.ipv6.conf.eth0.dad_transmits=6; ip addr add fd77::1/64 dev eth0; {START}")
    await_status(lab, "n1", "Cluster Summary")
    assert "no-link-yet" in shell(lab, "n1", "cat /var/log/start.log")
    until(
        retrying(lambda: "the listener for metrics" in shell(lab, "n1", "cat /var/log/start.log")),
        "the metrics wait",
        pause=0.5,
    )
    lab.run("n1", ["ip", "addr", "add", "10.79.0.1/24", "dev", "eth0"])
    fetch = f"{BIN}/python -c \"import urllib.request as u; print(u.urlopen('http://10.79.0.1:9664/metrics', timeout=5).read())\""
    until(retrying(lambda: "quorate_" in shell(lab, "n1", f"no_proxy='*' {fetch}")), "the metrics are served", pause=1)
