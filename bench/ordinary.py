"""Services under load that do what is ordinary: rotate logs, read their settings anew, replace workers. None of it may restart one of them.

`QUORATE_SECONDS` says for how long (an hour by default).
"""

from __future__ import annotations

import os
import subprocess
import sys
import time

from bench.figures import Figure
from bench.nodes import cluster, usage
from bench.stock_services import NODE, PROPERTIES, SERVICES, Service
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import ClusterStack, Configuration, StackError
from quorate.lab.stacks.configuration import primitive

SECONDS = int(os.environ.get("QUORATE_SECONDS", "3600"))
EVERY_S = 20
LIMIT_S = 600  # of each command
ORDINARY = {  # what administrators and their cron jobs do, by service
    "nginx": ("kill -USR1 $(cat /run/nginx.pid)", "kill -HUP $(cat /run/nginx.pid)"),
    "apache": (
        "cd /var/log/apache2 && for log in *.log; do mv $log $log.1; done && kill -USR1 $(cat /var/run/apache2/apache2.pid)",
    ),
    "redis": ("redis-cli bgsave", "redis-cli config set save '60 1'"),
    "pgsql": (
        "psql -h /run/postgresql -U postgres -c 'select pg_reload_conf(), pg_rotate_logfile()' -c 'vacuum' -c 'checkpoint'",
    ),
    "mariadb": ("mariadb -S /run/mysqld/mysqld.sock -e 'flush logs'",),
}
LOAD = """
import socket, sys, time
ports = list(map(int, sys.argv[1].split(",")))
while True:
    for port in ports:
        try:
            with socket.create_connection(("127.0.0.1", port), 2) as client:
                client.settimeout(0.2)
                client.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
                client.recv(4096)
        except OSError:
            pass
        time.sleep(0.04)
"""


def ordinary_work(stack: ClusterStack, repeat: int) -> list[Figure]:
    there = [each for each in SERVICES if each.port and each.standard != "systemd" and not each.missing]
    operations = [("monitor", "10s", "60s"), ("start", "0s", "120s"), ("stop", "0s", "120s")]
    resources = tuple(
        primitive(each.name, f"ocf:heartbeat:{each.agent}", each.parameters, operations) for each in there
    )
    print(f"ordinary work of {', '.join(each.name for each in there)} for {SECONDS} s", flush=True)
    with cluster(stack, NODE, None) as lab:
        for each in there:
            lab.run("n1", ["sh", "-c", each.prepare], timeout=LIMIT_S)
        stack.configure(lab, "n1", Configuration(properties=PROPERTIES, resources=resources))
        stack.wait_until_running(lab, "n1", [each.name for each in there], timeout=LIMIT_S)
        before, used, began = _lives(lab, there), usage(lab, "n1"), boottime_ns()
        load = lab.popen(
            "n1",
            [sys.executable, "-IS", "-c", LOAD, ",".join(str(each.port) for each in there)],
            stdout=subprocess.DEVNULL,
        )
        try:
            done = _work(lab, [each.name for each in there])
        finally:
            load.kill()
            load.wait()
        seconds, after = (boottime_ns() - began) / 1e9, usage(lab, "n1")
        restarts = sum(before[name] != life for name, life in _lives(lab, there).items())
        failures = len(stack.status(lab, "n1").findall("./failures/failure"))
    lasting = [pid for pid in after if pid in used]
    method = f"{len(there)} services for {seconds:.0f} s under load, {done} log rotations, reloads and saves"
    method += f"; load of the machine {os.getloadavg()[2]:.0f}"
    return [
        Figure(name="restarts in ordinary work", unit="", samples=(restarts,), bar=0, digits=0, method=method),
        Figure(name="failed actions meanwhile", unit="", samples=(failures,), bar=0, digits=0, method=method),
        Figure(
            name="processor meanwhile, with the services",
            unit="% of a core",
            method=method,
            samples=(100 * sum(after[pid][0] - used[pid][0] for pid in lasting) / seconds,),
        ),
    ]


def _work(lab: Laboratory, names: list[str]) -> int:
    done, end = 0, boottime_ns() + SECONDS * 10**9
    while boottime_ns() < end:
        for command in (command for name in names for command in ORDINARY.get(name, ())):
            try:
                lab.run("n1", ["sh", "-c", command], timeout=LIMIT_S)
                done += 1
            except LaboratoryError as error:
                print(f"{command}: {error}", flush=True)
        time.sleep(EVERY_S)
    if not done:
        raise StackError("none of the ordinary commands worked")
    return done


def _lives(lab: Laboratory, services: list[Service]) -> dict[str, tuple[str, str]]:
    """Of each service, what a restart changes: the time of its start, and the number in its pid file."""
    starts = _starts(lab)
    return {
        each.name: (starts.get(each.name, ""), lab.run("n1", ["head", "-1", each.what], check=False).stdout)
        for each in services
    }


def _starts(lab: Laboratory) -> dict[str, str]:
    """When each was started last."""
    from lxml import etree

    root = etree.fromstring(lab.run("n1", ["cibadmin", "-Q"]).stdout.encode())
    return {
        resource.get("id", ""): record.get("last-rc-change", "")
        for resource in root.iter("lrm_resource")
        for record in resource.iterchildren("lrm_rsc_op")
        if record.get("operation") == "start"
    }
