"""What runs on a node of a lab, read from the kernel and not from the cluster: processes, addresses, mounts and the boot id."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Sequence

import msgspec

from bench.death import read
from bench.services import DEATH
from bench.stock_services import Service
from quorate.lab import Laboratory

# The command lines of each service's processes. They do not match what agents and scripts run to check a configuration.
COMMAND_LINES = {
    "nginx": rb"nginx: ",
    "apache": rb"\S*/apache2 (?!.*-(t|V|k stop|k graceful)\b)",
    "redis": rb"\S*redis-server \S*:6379",
    "pgsql": rb"\S*/postgres -D |postgres: ",
    "mariadb": rb"\S*/(mariadbd|mysqld) (?!.*--(help|print-defaults|version))",
    "haproxy": rb"\S*haproxy (?!-c )",
    "python": rb"\S*python3 -m http.server ",
    "unit": rb"\S*redis-server \S*:6380",
}
AGENT = re.compile(rb"\S+ /usr/lib/ocf/resource\.d/")


class Sample(msgspec.Struct, frozen=True, kw_only=True):
    """One node at one moment. A node that is off has no boot id and no instances."""

    boot_id: bytes
    instances: dict[str, int]
    runs_agent: bool


def sample_node(lab: Laboratory, node: str, services: Sequence[Service]) -> Sample:
    """Read the node's /proc through its init process, so that nothing has to run on the node."""
    proc = f"/proc/{lab.state(node)['pid']}/root/proc"
    try:
        pids = [name for name in os.listdir(proc) if name.isdigit()]
    except (FileNotFoundError, ProcessLookupError):  # the node is off
        pids = []
    commands = {pid: read(f"{proc}/{pid}/cmdline").replace(b"\0", b" ") for pid in pids}
    return Sample(
        boot_id=read(f"{proc}/sys/kernel/random/boot_id"),
        instances={service.name: _count_instances(proc, commands, service) for service in services},
        runs_agent=any(map(AGENT.match, commands.values())),
    )


def _count_instances(proc: str, commands: dict[str, bytes], service: Service) -> int:
    """A process is an instance of its own unless its parent belongs to the same service."""
    if service.ends == ("address",):
        return int(
            re.search(rf"-- {re.escape(service.what)}\n +/32 host LOCAL".encode(), read(f"{proc}/1/net/fib_trie"))
            is not None
        )
    if service.ends == ("mount",):
        return read(f"{proc}/1/mounts").count(f" {service.what} ".encode())
    pattern = re.compile(COMMAND_LINES[service.name])
    pids = {pid for pid, command in commands.items() if pattern.match(command)}
    stats = (read(f"{proc}/{pid}/stat").rpartition(b")")[2].split() for pid in pids)
    return sum(fields[1].decode() not in pids for fields in stats if fields)


def served(lab: Laboratory, node: str, services: Sequence[Service]) -> set[str]:
    """Return the names of the services that answer a real client on the node."""
    questions = [
        (
            service.name,
            "port" if service.port else service.ends[0],
            service.what,
            str(service.port),
            service.question.sent.hex(),
            service.question.answer.hex(),
        )
        for service in services
    ]
    return set(lab.run(node, [sys.executable, "-IS", DEATH, "--ask", *map(",".join, questions)]).stdout.split())
