"""Builds the lab of a case, and reads from its nodes what the two programs are compared by."""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Iterator
from pathlib import Path

from quorate.lab import Laboratory, LabPlan
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import SYSTEMCTL
from tests.machines.nemesis.machines import SETTINGS
from tests.machines.parity.stacks import KEEPALIVED_CONF, START, run_script

from .case import CONF_DIRECTORY, RECORDER, Case

HAS_IPVS = Path("/proc/net/ip_vs").exists()
STOP = "systemctl stop keepalived; systemctl stop quorate"
_CALLS_LOG, _ADDRESSES_LOG = "/var/log/notify.log", "/var/log/addresses.log"
_RECORD_CALL = f'echo "$$ ${{0##*/}}($(IFS=,; echo "$*")) as $(id -un)" >>{_CALLS_LOG}'
_START = f"""if [ -e {SETTINGS} ]; then systemctl -q is-active quorate || exec quorate run
elif [ ! -e /run/keepalived.pid ]; then exec keepalived --dont-fork --log-console --no-syslog
fi"""
_SYSTEMCTL = f"""[ "$1 ${{2%.service}}" = "stop keepalived" ] || exec {SYSTEMCTL} "$@"
[ ! -e {SETTINGS} ] && [ -e /run/keepalived.pid ] || exit 0
kill "$(cat /run/keepalived.pid)"
while [ -e /run/keepalived.pid ]; do sleep 0.1; done"""


def plan_lab(case: Case) -> LabPlan:
    """Return a lab whose nodes start keepalived at boot, or quorate once it has settings."""
    environment = case.environment
    networks = [f"net{number}" for number in range(environment.networks)]
    plan = QuorateStack().plan(case.nodes, networks=networks, heartbeat_networks=networks, like_production=True)
    boot_lines = [
        "[ -e /etc/has-booted ] || rm -rf /etc/quorate; touch /etc/has-booted",
        f"ip -oneline monitor address >>{_ADDRESSES_LOG} &",
        *(check.repair for check in environment.checks.values()),
        f"exec {START}",
    ]
    stand_ins = environment.scripts | dict.fromkeys((RECORDER, *environment.notify_scripts), _RECORD_CALL)
    scripts = {"/etc/boot": "\n".join(boot_lines), START: _START, "/etc/systemctl": _SYSTEMCTL}
    scripts |= {f"{CONF_DIRECTORY}/{name}": body for name, body in stand_ins.items()}
    files = {path: (f"#!/bin/sh\n{body}\n", 0o755) for path, body in scripts.items()}
    return dataclasses.replace(
        plan,
        files={**plan.files, **files, _CALLS_LOG: ("", 0o666), _ADDRESSES_LOG: ("", 0o644)},
        node_files={node: {KEEPALIVED_CONF: (fit_to_kernel(conf), 0o644)} for node, conf in case.running_confs.items()},
        boot=(("/etc/boot",), *plan.boot[1:]),
        sbin={**plan.sbin, "systemctl": "/etc/systemctl"},
        is_guarded=True,
    )


def fit_to_kernel(conf: str) -> str:
    """Remove what needs IPVS if the kernel lacks it, because neither program would serve an address."""
    blocks = r"(?ms)^[ \t]*virtual_server.*?(?=^\s*(?:vrrp_|static_|global_defs)|\Z)|^[ \t]*lvs_[^\n]*"
    return conf if HAS_IPVS else re.sub(blocks, "", conf)


def list_addresses(lab: Laboratory, node: str) -> Iterator[str]:
    """Yield the node's virtual IPs, each with its prefix length, label and broadcast address."""
    own_ips = {lab.plan.address(node, network) for network in lab.plan.networks}
    for link in json.loads(lab.run(node, ["ip", "-json", "address"]).stdout):
        for address in link["addr_info"]:
            if address["local"] not in own_ips and not _is_automatic(address["local"]):
                broadcast = f" brd {address['broadcast']}" if "broadcast" in address else ""
                yield f"{address['local']}/{address['prefixlen']} {address.get('label', link['ifname'])}{broadcast}"


def list_routes(lab: Laboratory, node: str) -> Iterator[str]:
    """Yield the routes and rules that the kernel did not make, without the mark of the program that made them."""
    for line in run_script(lab, node, "ip -o -d route show table all; ip -d rule; ip -6 -d rule").splitlines():
        if "proto kernel" not in line:
            yield " ".join(re.sub(r" proto \S+", "", line).split())


def list_calls(lab: Laboratory, node: str, skipped_count: int) -> list[str]:
    """Return the later notify calls. They run side by side, so only their PIDs tell in which order they were made."""
    rows = [line.split(" ", 1) for line in lab.read(node, _CALLS_LOG).splitlines()[skipped_count:]]
    return [call for _, call in sorted(rows, key=lambda row: int(row[0]))]


def list_removals(lab: Laboratory, node: str) -> list[str]:
    """Return each virtual IP once for each time that it was removed from the node."""
    ips = re.findall(r"(?m)^Deleted .*? inet6? ([^/ ]+)", lab.read(node, _ADDRESSES_LOG))
    return [ip for ip in ips if not _is_automatic(ip)]


def _is_automatic(ip: str) -> bool:
    return ip in ("127.0.0.1", "::1") or (ip.startswith("fe80::") and "ff:fe" in ip)
