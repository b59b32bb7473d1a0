"""The ordinary disturbances of the differential test, as the shell scripts that an administrator or a package would run on a node.

Each script prints `MARK` when it has really disturbed its service. The scripts are for nodes of a lab only.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from bench import stock_services
from bench.ordinary import ORDINARY
from bench.stock_services import POSTGRES, Service
from tests.machines import postgresql

MARK = "DISTURBED"
GAPS_S = (0.5, 2, 10)
RECOVERY_S = 8
WHOLE_NODE = "node"  # in place of a service: the script disturbs all services of the node

_STOCK = {service.name: service for service in stock_services.SERVICES}
_CREATE_INTERFACE = (
    "ip link add svc0 link eth1 type macvlan mode bridge; ip address add "
    "10.90.0.$(hostname | tr -d n)/24 dev svc0; ip link set svc0 up"
)
# `ifdown` deletes a VLAN, a bond or a bridge, but not a NIC. The agent fails in another way for each of the two.
_VLAN = replace(
    _STOCK["address"],
    name="vlan",
    what="10.90.0.100",
    prepare=_CREATE_INTERFACE,
    parameters={"ip": "10.90.0.100", "cidr_netmask": "24", "nic": "svc0"},
)
SERVICES = (*stock_services.SERVICES, _VLAN)
_PID_FILES = {service.name: service.what for service in SERVICES if service.port}

_PGDATA = _STOCK["pgsql"].parameters["pgdata"]
_PG_CTL = f"runuser -u postgres -- {POSTGRES}/pg_ctl -D {_PGDATA} -l /dev/null"
_PG_CTLCLUSTER = f"pg_ctlcluster --skip-systemctl-redirect {postgresql.version()} tried"
_PG_CONFIG = f"/etc/postgresql/{postgresql.version()}/tried"
_REDIS_OPTIONS = "/var/lib/redis/tried.conf --unixsocket /run/redis/redis.sock"
_PYTHON_OPTIONS = _STOCK["python"].parameters["cmdline_options"]
_PYTHON_DAEMON = "start-stop-daemon --oknodo --pidfile /run/python.pid"
_SYSTEMCTL = "XDG_RUNTIME_DIR=/run/user/0 /usr/bin/systemctl --user"

# These settings make the scripts of Debian's packages manage the same instance as the agent.
_PACKAGE_SETTINGS = {
    "nginx": "echo 'DAEMON_OPTS=\"-c /etc/nginx/tried.conf\"' >/etc/default/nginx",
    "apache": "echo 'export APACHE_STARTED_BY_SYSTEMD=1' >>/etc/apache2/envvars",  # or apache2ctl would call systemctl
    "redis": f"echo 'DAEMON_ARGS=\"{_REDIS_OPTIONS}\"' >/etc/default/redis-server",
    "pgsql": f"mkdir -p {_PG_CONFIG}; cd {_PG_CONFIG}; cp {_PGDATA}/*.conf .; "
    f"echo \"data_directory = '{_PGDATA}'\" >>postgresql.conf; chown -R postgres .",
    "mariadb": "echo '#!/bin/sh' >/etc/mysql/debian-start",  # it would check all tables in the background
    "haproxy": "echo CONFIG=/etc/haproxy/tried.cfg >/etc/default/haproxy",
}
# What the installation of each database creates. It costs more CPU time than the rest of a trial, so all nodes copy it from the first.
_DATABASE_DIRECTORIES = {
    "pgsql": "var/lib/postgresql run/postgresql",
    "mariadb": "var/lib/mysql var/log/mysql run/mysqld",
}

# The commands that stop and start each service.
_BY_HAND = {
    "nginx": ("nginx -c /etc/nginx/tried.conf -s stop", "nginx -c /etc/nginx/tried.conf"),
    "apache": ("apache2ctl stop", "apache2ctl start"),
    "redis": ("redis-cli shutdown", f"runuser -u redis -- redis-server {_REDIS_OPTIONS}"),
    "pgsql": (f"{_PG_CTL} stop", f"{_PG_CTL} start"),
    "mariadb": (
        "mariadb-admin shutdown",
        "setsid -f mysqld_safe >/dev/null 2>&1; until mariadb-admin -s ping; do sleep 0.5; done",
    ),
    "haproxy": ("kill $pid", "haproxy -D -f /etc/haproxy/tried.cfg -p /run/haproxy.pid"),
    "python": ("kill $pid", f"nohup /usr/bin/python3 {_PYTHON_OPTIONS} >/dev/null 2>&1 & echo $! >/run/python.pid"),
    "unit": ("redis-cli -p 6380 shutdown", f"{_SYSTEMCTL} start cache"),
}
_INIT_SCRIPTS = {
    "nginx": "nginx",
    "apache": "apache2",
    "redis": "redis-server",
    "mariadb": "mariadb",
    "haproxy": "haproxy",
}
_BY_PACKAGE = {
    **{name: (f"/etc/init.d/{script} stop", f"/etc/init.d/{script} start") for name, script in _INIT_SCRIPTS.items()},
    "pgsql": (f"{_PG_CTLCLUSTER} stop", f"{_PG_CTLCLUSTER} start"),
    "python": (
        f"{_PYTHON_DAEMON} --stop --remove-pidfile --retry 10",
        f"{_PYTHON_DAEMON} --start --background --make-pidfile --startas /usr/bin/python3 -- {_PYTHON_OPTIONS}",
    ),
    "unit": (f"{_SYSTEMCTL} stop cache", f"{_SYSTEMCTL} start cache"),
}
_ADDRESSES = {
    name: (f"ip address delete {address}/24 dev {interface}", f"ip address add {address}/24 dev {interface}")
    for name, address, interface in (("address", _STOCK["address"].what, "eth0"), ("vlan", _VLAN.what, "svc0"))
}
_INTERFACES = {
    "address": (
        "ip address flush dev eth0; ip link set eth0 down",
        "ip address add 10.77.0.1/24 brd + dev eth0; ip link set eth0 up",
    ),
    "vlan": ("ip link delete svc0", _CREATE_INTERFACE),
}
# `mount` refuses a block device that is mounted there already. It would stack a bind mount, so the script checks first.
_MOUNTS = {"disk": ("umount /run/tried", "mountpoint -q /run/tried || mount --bind /srv /run/tried")}
_RELOADS = {
    **{name: "; ".join(commands) for name, commands in ORDINARY.items()},
    "haproxy": "/etc/init.d/haproxy reload",  # a new main process replaces the old one
    "unit": f"{_SYSTEMCTL} daemon-reload",
}
_SLOW_RECOVERIES = {
    # mysqld_safe starts a new server. It waits for this lock before it writes its pid file, as it does during a long crash recovery.
    # One process kills and locks, or on a busy machine the new server would get the lock first.
    "mariadb": "/usr/bin/python3 -ISuc \"import fcntl, os, time; file = open('/var/lib/mysql/aria_log_control', 'r+'); "
    f"os.kill($pid, 9); print('{MARK}'); fcntl.lockf(file, fcntl.LOCK_EX); time.sleep({RECOVERY_S})\"; "
    "until mariadb-admin -s ping; do sleep 0.5; done",
    # After the crash of one worker, PostgreSQL refuses clients until all others have exited. It waits 5 s for the stopped one.
    "pgsql": f"kill -STOP $(pgrep -P $pid -f walwriter); kill -KILL $(pgrep -P $pid -f checkpointer); echo {MARK}; "
    f"sleep 1; until {POSTGRES}/pg_isready -q -h /run/postgresql; do sleep 0.5; done",
}


class Disturbance(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that happens on the active node, with a script for each service to which it applies."""

    name: str
    scripts: Mapping[str, str]
    # These services are healthy at each regular monitor. A polling cluster sees nothing, so it must end unharmed.
    harmless_to: frozenset[str] = frozenset()
    # These services crash and cannot recover by themselves. Only a cluster with events notices that before the next regular monitor.
    fatal_to: frozenset[str] = frozenset()
    # The script lasts beyond the next regular monitor. All others must end before it.
    spans_monitor: bool = False
    # The script moves the service to the other node.
    moves: bool = False

    def applies_to(self, service: str) -> bool:
        return service in self.scripts or WHOLE_NODE in self.scripts


def install_script(service: Service, archives: Path) -> str:
    """Return a script that installs the service on a node. `archives` is a directory that the nodes of all labs share."""
    script = service.prepare
    if directories := _DATABASE_DIRECTORIES.get(service.name):
        archive = shlex.quote(str(archives / f"{service.name}.tar"))
        script = (
            f"exec 9>>{archive}.lock; flock 9; if [ -e {archive} ]; then tar -C / -xf {archive}; "
            f"else {script}; tar -C / -cf {archive}.new {directories}; mv {archive}.new {archive}; fi"
        )
    return f"{script}; {_PACKAGE_SETTINGS.get(service.name, 'true')}"


def _with_pid(name: str, script: str) -> str:
    return f"pid=$(head -1 {_PID_FILES[name]}); kill -0 $pid; {script}"


def _gap_scripts(commands: Mapping[str, tuple[str, str]], gap_s: float) -> dict[str, str]:
    """Return scripts that stop, wait and start. A stop command may fail because the cluster has interfered, so the exit of the main process
    is what counts."""
    scripts = {}
    for name, (stop, start) in commands.items():
        stopped = (
            _with_pid(name, f"{stop} || true; while [ -e /proc/$pid ]; do sleep 0.05; done")
            if name in _PID_FILES
            else stop
        )
        scripts[name] = f"{stopped}; echo {MARK}; sleep {gap_s}; {start}"
    return scripts


def _fill_script(directory: str) -> str:
    """Return a script that keeps a tmpfs of the node full for `$FULL_S` seconds, like a flood of logs that takes each free page."""
    return (
        f'[ "$(stat -f -c %T {directory})" = tmpfs ]; '
        f"mount -o remount,size=$(($(df -k --output=used {directory} | tail -1) + 4096))k {directory}; "
        f"flood() {{ cat /dev/zero >>{directory}/flood 2>/dev/null || true; }}; flood; "
        f'[ "$(stat -f -c %a {directory})" = 0 ]; echo {MARK}; '
        "while [ $SECONDS -lt $FULL_S ]; do flood; sleep 0.3; done; "
        f"rm {directory}/flood; mount -o remount,size=1g {directory}"
    )


def _with_gaps(name: str, commands: Mapping[str, tuple[str, str]], *, restores: bool = True) -> list[Disturbance]:
    unaffected = frozenset(commands if restores else ())
    return [
        Disturbance(name=f"{name}-{gap_s}", scripts=_gap_scripts(commands, gap_s), harmless_to=unaffected)
        for gap_s in GAPS_S
    ]


DISTURBANCES = (
    *_with_gaps("restart", _BY_HAND | _ADDRESSES),
    *_with_gaps("package", _BY_PACKAGE),
    *_with_gaps("interface", _INTERFACES, restores=False),  # `ifup` does not know the virtual IP
    *_with_gaps("remount", _MOUNTS),
    Disturbance(
        name="remount-options",
        harmless_to=frozenset(_MOUNTS),
        scripts={
            "disk": f"mount -o remount,bind,ro /run/tried; echo {MARK}; sleep 2; mount -o remount,bind,rw /run/tried"
        },
    ),
    Disturbance(
        name="reload",
        scripts={name: f"{script}; echo {MARK}" for name, script in _RELOADS.items()},
        harmless_to=frozenset(_RELOADS),
    ),
    Disturbance(
        name="crash",
        harmless_to=frozenset(_SLOW_RECOVERIES),
        fatal_to=frozenset(_PID_FILES.keys() - _SLOW_RECOVERIES.keys()),
        scripts={
            name: _with_pid(name, _SLOW_RECOVERIES.get(name, f"kill -KILL $pid; echo {MARK}")) for name in _PID_FILES
        },
    ),
    Disturbance(
        name="lost-pid-file",
        moves=True,
        scripts={
            name: f"rm {path}; crm_resource --move --resource {name} --node n2; echo {MARK}"
            for name, path in _PID_FILES.items()
            if name != "unit"
        },
    ),
    *(
        Disturbance(
            name=f"full-{name}",
            scripts={WHOLE_NODE: _fill_script(directory)},
            spans_monitor=True,
            harmless_to=frozenset(service.name for service in SERVICES),
        )
        for name, directory in {"run": "/run", "tmp": "/tmp", "var": "/var/tmp"}.items()
    ),
)
# A node's /var/lib and /var/log are on the host's disk, which must never be filled. So they move to the node's tmpfs /var/tmp at boot.
VAR_ON_TMPFS = "for name in lib log; do cp -a /var/$name /var/tmp/$name; mount --bind /var/tmp/$name /var/$name; done"


def group_into_rounds(disturbances: Sequence[Disturbance], services: Sequence[str]) -> list[list[Disturbance]]:
    """Put disturbances that share no service into one round, which needs one pair of clusters. Those without a service are left out."""
    rounds: list[list[Disturbance]] = []
    for disturbance in disturbances:
        if affected := [name for name in services if disturbance.applies_to(name)]:
            free = (
                members
                for members in rounds
                if not any(other.applies_to(name) for other in members for name in affected)
            )
            if (members := next(free, None)) is None:
                rounds.append([disturbance])
            else:
                members.append(disturbance)
    return rounds
