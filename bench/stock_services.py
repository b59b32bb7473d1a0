"""Real services with their stock agents, for the benchmarks: how to set up, probe and kill each on one node."""

from __future__ import annotations

import os
import struct

import msgspec

from tests.machines import postgresql

NODE = ("n1",)
PROPERTIES = {"stonith-enabled": "false", "no-quorum-policy": "ignore"}
PROCESS, WITH_WORKERS = (
    ("all", "first"),
    ("worker", "all", "first"),
)  # the main process comes last, because Pacemaker cannot restart nginx after that


class Question(msgspec.Struct, frozen=True):
    """A client's request, and bytes that the reply of a working service contains."""

    sent: bytes
    answer: bytes


PAGE = Question(b"GET / HTTP/1.0\r\n\r\n", b"HTTP/1.")
PING = Question(b"PING\r\n", b"+PONG")
_LOGIN = struct.pack("!I", 3 << 16) + b"user\0postgres\0\0"
LOGIN = Question(struct.pack("!I", len(_LOGIN) + 4) + _LOGIN, b"R\0\0\0\x08\0\0\0\0")  # AuthenticationOk of PostgreSQL
GREETING = Question(b"", b"MariaDB")


class Service(msgspec.Struct, frozen=True, kw_only=True):
    """A service and how to test it.

    - `name` is the resource ID.
    - `needs` are the programs that must be installed.
    - `prepare` is a script that runs on the node first.
    - `ends` are the kinds of fault to inject, in order.
    - `what` and `port` are the arguments WHAT and PORT of `death.py`.
    """

    name: str
    agent: str
    needs: tuple[str, ...]
    parameters: dict[str, str]
    ends: tuple[str, ...]
    what: str
    port: int = 0
    question: Question = PAGE
    prepare: str = "true"
    standard: str = "ocf:heartbeat"

    @property
    def missing(self) -> list[str]:
        return [program for program in self.needs if not os.path.exists(program)]


NGINX = (
    "worker_processes 2; pid /run/nginx.pid; error_log /dev/null; user www-data; events { worker_connections 64; } "
    "http { access_log off; server { listen 8088; location / { return 200 ok; } } }"
)
REDIS = "port 6379\\ndaemonize yes\\npidfile /run/redis/redis-server.pid\\ndir /var/lib/redis\\nlogfile /dev/null"
HAPROXY = (
    "defaults\\n mode http\\n timeout connect 1s\\n timeout client 5s\\n timeout server 5s\\n"
    "listen web\\n bind :8091\\n monitor-uri /"
)
POSTGRES = postgresql.bin_directory()
SILENT = {"logfile": "/dev/null", "errlogfile": "/dev/null"}
# PID 1 of a lab node is not systemd. Instead, a user instance of systemd for root, which knows only these units, serves
# the system bus.
UNITS = {
    "default.target": "[Unit]\\nWants=dbus.socket dbus.service",
    "dbus.socket": "[Unit]\\nDefaultDependencies=no\\n[Socket]\\nListenStream=/run/dbus/system_bus_socket",
    "dbus.service": "[Unit]\\nDefaultDependencies=no\\nRequires=dbus.socket\\n[Service]\\n"
    "ExecStart=/usr/bin/dbus-daemon --session --address=systemd: --nofork --nopidfile --systemd-activation",
    "cache.service": "[Unit]\\nDefaultDependencies=no\\n[Service]\\nType=notify\\n"
    "ExecStart=/usr/bin/redis-server --port 6380 --supervised systemd --pidfile /run/cache.pid --dir /run",
}
SYSTEMD = (
    "set -e; mkdir -p /run/systemd/system /run/dbus /run/user/0 /sys/fs/cgroup/units; "
    + "".join(f"printf '{text}\\n' >/run/systemd/system/{name}; " for name, text in UNITS.items())
    + "XDG_RUNTIME_DIR=/run/user/0 SYSTEMD_UNIT_PATH=/run/systemd/system DBUS_SESSION_BUS_ADDRESS=unix:path=/run/dbus/system_bus_socket "
    "setsid -f sh -c 'echo 0 >/sys/fs/cgroup/units/cgroup.procs; exec /lib/systemd/systemd --user' >/var/log/systemd.log 2>&1; "
    "timeout 100 sh -c 'until busctl --system status org.freedesktop.systemd1; do sleep 0.5; done' >/dev/null 2>&1"
)
SERVICES = (
    Service(
        name="nginx",
        agent="nginx",
        needs=("/usr/sbin/nginx",),
        parameters={"configfile": "/etc/nginx/tried.conf"},
        ends=WITH_WORKERS,
        what="/run/nginx.pid",
        port=8088,
        prepare=f"mkdir -p /var/lib/nginx /var/log/nginx; echo '{NGINX}' >/etc/nginx/tried.conf",
    ),
    Service(
        name="apache",
        agent="apache",
        needs=("/usr/sbin/apache2",),
        parameters={"configfile": "/etc/apache2/apache2.conf"},
        ends=WITH_WORKERS,
        what="/var/run/apache2/apache2.pid",
        port=80,
        prepare="mkdir -p /var/log/apache2 /var/run/apache2",
    ),
    Service(
        name="redis",
        agent="redis",
        needs=("/usr/bin/redis-server",),
        parameters={"config": "/var/lib/redis/tried.conf"},
        ends=("first",),
        what="/run/redis/redis-server.pid",
        port=6379,
        question=PING,
        prepare=f"mkdir -p /run/redis /var/lib/redis; printf '{REDIS}\\n' >/var/lib/redis/tried.conf; "
        "chown redis /run/redis /var/lib/redis /var/lib/redis/tried.conf",
    ),
    Service(
        name="pgsql",
        agent="pgsql",
        needs=(f"{POSTGRES}/postgres",),
        ends=WITH_WORKERS,
        port=5432,
        question=LOGIN,
        what="/var/lib/postgresql/tried/postmaster.pid",
        parameters={
            "pgctl": f"{POSTGRES}/pg_ctl",
            "psql": f"{POSTGRES}/psql",
            "pgdata": "/var/lib/postgresql/tried",
            "socketdir": "/run/postgresql",
            "logfile": "/dev/null",
        },
        prepare="mkdir -p /var/lib/postgresql /run/postgresql; chown postgres /var/lib/postgresql /run/postgresql; "
        f"runuser -u postgres -- {POSTGRES}/initdb -A trust -D /var/lib/postgresql/tried >/dev/null; "
        "echo \"unix_socket_directories = '/run/postgresql'\" >>/var/lib/postgresql/tried/postgresql.conf",
    ),
    Service(
        name="mariadb",
        agent="mysql",
        needs=("/usr/sbin/mariadbd",),
        ends=PROCESS,
        what="/run/mysqld/mysqld.pid",
        port=3306,
        question=GREETING,
        parameters={
            "binary": "/usr/bin/mysqld_safe",
            "pid": "/run/mysqld/mysqld.pid",
            "socket": "/run/mysqld/mysqld.sock",
            "datadir": "/var/lib/mysql",
        },
        prepare="mkdir -p /run/mysqld /var/lib/mysql /var/log/mysql; chown mysql /run/mysqld /var/lib/mysql /var/log/mysql; "
        "mariadb-install-db --user=mysql --datadir=/var/lib/mysql >/dev/null 2>&1",
    ),
    Service(
        name="haproxy",
        agent="anything",
        needs=("/usr/sbin/haproxy",),
        ends=("first",),
        what="/run/haproxy.pid",
        port=8091,
        parameters={
            "binfile": "/usr/sbin/haproxy",
            "cmdline_options": "-db -f /etc/haproxy/tried.cfg",
            "pidfile": "/run/haproxy.pid",
            **SILENT,
        },
        prepare=f"mkdir -p /etc/haproxy; printf '{HAPROXY}\\n' >/etc/haproxy/tried.cfg",
    ),
    Service(
        name="python",
        agent="anything",
        needs=("/usr/bin/python3",),
        ends=("first",),
        what="/run/python.pid",
        port=8090,
        parameters={
            "binfile": "/usr/bin/python3",
            "cmdline_options": "-m http.server 8090 --directory /run/empty",
            "pidfile": "/run/python.pid",
            **SILENT,
        },
        prepare="mkdir -p /run/empty",
    ),
    Service(
        name="address",
        agent="IPaddr2",
        needs=("/usr/sbin/ip",),
        parameters={"ip": "10.77.0.99", "cidr_netmask": "24"},
        ends=("address",),
        what="10.77.0.99",
    ),
    Service(
        name="disk",
        agent="Filesystem",
        needs=("/usr/sbin/modprobe",),
        ends=("mount",),
        what="/run/tried",
        prepare="mkdir -p /run/tried",
        parameters={"device": "/srv", "directory": "/run/tried", "fstype": "none", "options": "bind"},
    ),
    Service(
        name="unit",
        standard="systemd",
        agent="cache",
        parameters={},
        ends=("unit",),
        what="/run/cache.pid",
        port=6380,
        needs=("/lib/systemd/systemd", "/usr/bin/dbus-monitor", "/usr/bin/redis-server"),
        question=PING,
        prepare=SYSTEMD,
    ),
)
