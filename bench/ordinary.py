"""Check that routine work on loaded services (log rotation, reloads, replacing workers) never causes a restart.

`QUORATE_SECONDS` sets the duration, which is an hour by default.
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
LIMIT_S = 600  # the timeout of each command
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
    services = [
        service for service in SERVICES if service.port and service.standard != "systemd" and not service.missing
    ]
    operations = [("monitor", "10s", "60s"), ("start", "0s", "120s"), ("stop", "0s", "120s")]
    resources = tuple(
        primitive(service.name, f"ocf:heartbeat:{service.agent}", service.parameters, operations)
        for service in services
    )
    print(f"ordinary work of {', '.join(service.name for service in services)} for {SECONDS} s", flush=True)
    with cluster(stack, NODE, None) as lab:
        for service in services:
            lab.run("n1", ["sh", "-c", service.prepare], timeout=LIMIT_S)
        stack.configure(lab, "n1", Configuration(properties=PROPERTIES, resources=resources))
        stack.wait_until_running(lab, "n1", [service.name for service in services], timeout=LIMIT_S)
        before, usage_before, began = _instance_identities(lab, services), usage(lab, "n1"), boottime_ns()
        load = lab.popen(
            "n1",
            [sys.executable, "-IS", "-c", LOAD, ",".join(str(service.port) for service in services)],
            stdout=subprocess.DEVNULL,
        )
        try:
            done = _run_routine_commands(lab, [service.name for service in services])
        finally:
            load.kill()
            load.wait()
        seconds, after = (boottime_ns() - began) / 1e9, usage(lab, "n1")
        restarts = sum(before[name] != identity for name, identity in _instance_identities(lab, services).items())
        failures = len(stack.status(lab, "n1").findall("./failures/failure"))
    daemons = [pid for pid in after if pid in usage_before]
    method = f"{len(services)} services for {seconds:.0f} s under load, {done} log rotations, reloads and saves"
    method += f"; load of the machine {os.getloadavg()[2]:.0f}"
    return [
        Figure(name="restarts in ordinary work", unit="", samples=(restarts,), bar=0, digits=0, method=method),
        Figure(name="failed actions meanwhile", unit="", samples=(failures,), bar=0, digits=0, method=method),
        Figure(
            name="processor meanwhile, with the services",
            unit="% of a core",
            method=method,
            samples=(100 * sum(after[pid][0] - usage_before[pid][0] for pid in daemons) / seconds,),
        ),
    ]


def _run_routine_commands(lab: Laboratory, names: list[str]) -> int:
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


def _instance_identities(lab: Laboratory, services: list[Service]) -> dict[str, tuple[str, str]]:
    """Return, for each service, the two values that a restart changes: its start time and the PID in its pid file."""
    starts = _start_times(lab)
    return {
        service.name: (starts.get(service.name, ""), lab.run("n1", ["head", "-1", service.what], check=False).stdout)
        for service in services
    }


def _start_times(lab: Laboratory) -> dict[str, str]:
    """Return the time of each resource's last start, from the CIB."""
    from lxml import etree

    root = etree.fromstring(lab.run("n1", ["cibadmin", "-Q"]).stdout.encode())
    return {
        resource.get("id", ""): record.get("last-rc-change", "")
        for resource in root.iter("lrm_resource")
        for record in resource.iterchildren("lrm_rsc_op")
        if record.get("operation") == "start"
    }
