"""The services of each workload: their files, their resources for the crm shell, and keepalived's configuration.

Every workload answers the client at the virtual IP with the name of its node. Agents and notify scripts append each
call to `CALLS_FILE`, which all nodes share.
"""

from __future__ import annotations

import shlex
from pathlib import Path

import msgspec

from bench.stock_services import SYSTEMD
from bench.workloads.replicated import POSTGRESQL
from quorate.lab.stacks import VIRTUAL_IP, web_server_files
from quorate.model import python
from tests.machines import postgresql
from tests.machines.nemesis.machines import STOP_DELAY, service_files

from .scenario import Scenario
from .shapes import SHAPES, Shape

INSIDE = Path(__file__).parent / "inside"
CALLS_FILE = "/var/lib/calls"
BROKEN_MARK = "/run/web-is-broken"  # While this file exists, nginx cannot start.
GATEWAY, INNER_IP = "fe80::1", "10.78.0.100"
# A shell function that appends the time, the node and its arguments. It starts no process.
RECORD_CALL = f"""record_call() {{
    read -r _uptime _ </proc/uptime; read -r _node </etc/hostname
    [ ! -w {CALLS_FILE} ] || echo "$_uptime $_node $*" >>{CALLS_FILE}
}}
"""
_WRITE_ATTRIBUTE = '[ "$1" != status ] || crm_attribute --node {node} --name last-seen --update "$(date +%s)" || true'
_CONSOLE = """name=${0##*/}
record_call $name $1
case $1 in
start) tmux new-session -d -s $name "echo \\$\\$ >/run/$name.pid; exec sleep 9999" ;;
stop) tmux kill-session -t =$name || true ;;
status) tmux has-session -t =$name || exit 3 ;;
esac"""
# Beside keepalived, this script stands in for nginx's unit. /etc/start-seconds makes its start slow.
_WEB = f"""is_running() {{ [ -s /run/nginx.pid ] && read -r pid </run/nginx.pid && kill -0 $pid 2>/dev/null; }}
record_call nginx $1
case $1 in
start) is_running && exit
    sleep "$(cat /etc/start-seconds)"; [ ! -e {BROKEN_MARK} ] && nginx && until is_running; do sleep 0.05; done ;;
stop) ! is_running || kill $pid; while is_running; do sleep 0.05; done ;;
status) is_running || exit 3 ;;
esac"""
_UNIT = """[Unit]
DefaultDependencies=no
[Service]
ExecStart=/etc/shop start
ExecStop=/etc/shop stop
StandardOutput=journal
[Install]
WantedBy=multi-user.target
"""
# Like most programs, this one runs for a moment before it rejects its settings.
_UNIT_PROGRAM = f"""record_call nginx $1
[ $1 = start ] || exec sleep "$(cat {STOP_DELAY})"
nginx -tq || {{ sleep 0.7; exit 1; }}
exec nginx -g 'daemon off;'"""
JOURNALD_CONF = "[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\nForwardToSyslog=yes\n"
# This systemd reads only /run, so it starts none of the host's units. journald recognizes a unit only below a slice.
BOOT_SYSTEMD = f"""wants=/etc/systemd/system/multi-user.target.wants
mkdir -p $wants /run/systemd/system/default.target.wants /run/systemd/journal /run/log/journal
[ -e /etc/has-booted ] || tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
ln -s /dev/log /run/systemd/journal/syslog
setsid --fork /lib/systemd/systemd-journald >>/var/log/journald.log 2>&1
timeout 60 sh -c 'until [ -S /run/systemd/journal/stdout ]; do sleep 0.1; done'
cp /etc/systemd/system/shop.service /run/systemd/system
[ ! -e $wants/shop.service ] || ln -s ../shop.service /run/systemd/system/default.target.wants
{SYSTEMD.replace("cgroup/units", "cgroup/units.slice")}"""
_INSTALL_STAND_IN = """cp -a /usr/lib/ocf/resource.d /run/resource.d
install -D /etc/stand-in /run/resource.d/parity/StandIn
mount --bind /run/resource.d /usr/lib/ocf/resource.d"""
_CHECKS = {
    "proxy": 'script "/etc/init.d/web status"',
    "killing-check": "script /etc/killing-check\n weight 2",
}


class Services(msgspec.Struct, frozen=True, kw_only=True):
    """What a workload puts on the nodes."""

    files: dict[str, tuple[str, int]]
    pid_files: dict[str, str]  # The PID file of each process that is observed. The first one answers the client.
    server_pattern: str = "nginx: "  # This is in the command lines of the processes that answer the client.
    resources: str = ""  # The configuration for the crm shell. The resource for the client is called `service`.
    boot_script: str = ""
    data_directories: tuple[str, ...] = ()  # These share a disk with the stack's state.
    seed_script: str = ""  # This fills them on n1. The other nodes get a copy.
    start_script: str = ""  # This runs on n1 when the resources are configured.


def services_of(scenario: Scenario) -> Services:
    if scenario.setup.peer == "keepalived":
        return _address_services(scenario)
    if shape := SHAPES.get(scenario.workload.kind):
        return _add_shape(_database_services(scenario), shape)
    builders = {"web": _web_services, "unit": _unit_services, "postgresql": _postgresql_services}
    return builders.get(scenario.workload.kind, _database_services)(scenario)


def format_keepalived_conf(scenario: Scenario, node: str) -> str:
    """Return keepalived.conf with default times. The priority falls with the number of the node."""
    setup, kind = scenario.setup, scenario.workload.kind

    def format_instance(number: int, interface: str, address: str, *extra_lines: str) -> str:
        lines = [
            f"interface {interface}",
            f"virtual_router_id {number}",
            f"priority {100 - 10 * setup.nodes.index(node)}",
            f"virtual_ipaddress {{\n  {address}\n }}",
            *(() if setup.failback else ("state BACKUP", "nopreempt")),
            *extra_lines,
        ]
        return f"vrrp_instance vi{number} {{\n" + "".join(f" {line}\n" for line in lines) + "}\n"

    text, extra_lines = "", list(scenario.configuration)
    if kind in _CHECKS:
        text = f"vrrp_script check {{\n {_CHECKS[kind]}\n}}\n"
        extra_lines.append("track_script {\n  check\n }")
    interface = "br0" if setup.bridge else "eth0"
    text += format_instance(51, interface, f"{VIRTUAL_IP}/24", *extra_lines)
    if kind == "two-networks":
        text += format_instance(52, "eth1", f"{INNER_IP}/24")
    elif kind == "gateway":
        text += format_instance(52, interface, f"{GATEWAY}/64")
    return text


def script_file(body: str) -> tuple[str, int]:
    return f"#!/bin/sh\n{RECORD_CALL}{body}\n", 0o755


def format_inside_command(program: str, *arguments: str) -> str:
    return shlex.join(python.script_argv(str(INSIDE / program), *arguments))


def _database_services(scenario: Scenario) -> Services:
    workload = scenario.workload
    monitor = f"op monitor interval={workload.monitor}s timeout=15s"
    script = f"record_call database $1\n/etc/init.d/service $1 || exit\n{_WRITE_ATTRIBUTE if workload.writes_attribute else ''}"
    files = {**service_files(), "/etc/init.d/database": script_file(script), STOP_DELAY: (f"{workload.stop}\n", 0o644)}
    pid_files = {"database": "/run/writer.pid"}
    resources = f"primitive service lsb:database {monitor} op stop timeout={workload.stop + 20}s\n"
    if workload.kind == "consoles":
        for name in ("first", "second"):
            files[f"/etc/init.d/{name}"], pid_files[name] = script_file(_CONSOLE), f"/run/{name}.pid"
            resources += f"primitive {name} lsb:{name} {monitor}\ncolocation {name}-with-service inf: {name} service\n"
        resources += "order consoles Optional: first second\n"
    return Services(files=files, pid_files=pid_files, server_pattern="writer.py", resources=resources)


def _add_shape(services: Services, shape: Shape) -> Services:
    agent = (INSIDE / "stand_in.sh").read_text().replace("@CALLS_FILE@", CALLS_FILE)
    lines = [*shape.lines, *(f"location {name}-home {name} 50: n1" for name in shape.observed_names)]
    return msgspec.structs.replace(
        services,
        files={**services.files, "/etc/stand-in": script_file(agent)},
        pid_files={**services.pid_files, **{name: f"/run/{name}.pid" for name in shape.observed_names}},
        resources="\n".join([*lines, services.resources]),
        boot_script=_INSTALL_STAND_IN,
    )


def _postgresql_services(scenario: Scenario) -> Services:
    """Return PostgreSQL with asynchronous replicas. The writer, which has the address, follows the primary."""
    services, nodes, programs = _database_services(scenario), scenario.setup.nodes, postgresql.bin_directory()
    operations = (
        "start",
        "stop",
        "promote",
        "demote",
        "notify",
        "monitor interval=5s",
        "monitor interval=4s role=Promoted",
    )
    resources = (
        f"primitive db ocf:heartbeat:pgsql params rep_mode=async master_ip={VIRTUAL_IP} node_list='{' '.join(nodes)}'"
        f" pgdata={POSTGRESQL.seeded_directory}/data pgctl={programs}/pg_ctl psql={programs}/psql restore_command=false"
        f" xlog_check_count=0 {' '.join(f'op {operation} timeout=20s' for operation in operations)}\n"
        "clone db-clone db meta promotable=true notify=true target-role=Stopped\n"
        "colocation service-with-db inf: service db-clone:Promoted\n"
        "order db-before-service Mandatory: db-clone:promote service:start\n"
    )
    marks = (
        f"crm_attribute --node {node} --name db-data-status --update {'LATEST' if node == 'n1' else 'DISCONNECT'}"
        for node in nodes
    )
    insert = f"timeout 10 {programs}/psql --quiet --username postgres --command 'insert into writes values (0)'"
    return msgspec.structs.replace(
        services,
        files={**services.files, "/etc/insert-row": script_file(insert)},
        resources=services.resources + resources,
        boot_script=POSTGRESQL.boot_script,
        data_directories=(POSTGRESQL.seeded_directory,),
        seed_script=POSTGRESQL.setup_script,
        start_script="\n".join([*marks, "crm_resource --resource db-clone --meta --delete-parameter target-role"]),
    )


def _unit_services(scenario: Scenario) -> Services:
    """Return nginx as a unit, in a group like that of docs/recipes/systemd-service.md."""
    timeouts = "" if scenario.workload.default_timeouts else "op start timeout=100s op stop timeout=100s"
    services = _web_services(scenario, "systemd:shop", timeouts)
    files = {
        "/etc/systemd/system/shop.service": (_UNIT, 0o644),
        "/etc/systemd/journald.conf": (JOURNALD_CONF, 0o644),
        "/etc/shop": script_file(_UNIT_PROGRAM),
        STOP_DELAY: (f"{scenario.workload.stop}\n", 0o644),
    }
    return msgspec.structs.replace(services, files=services.files | files, boot_script=BOOT_SYSTEMD)


def _web_services(
    scenario: Scenario, agent: str = "ocf:heartbeat:nginx", timeouts: str = "op start timeout=40s op stop timeout=60s"
) -> Services:
    monitor = f"op monitor interval={scenario.workload.monitor}s timeout=30s"
    resources = (
        f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 {monitor}\n"
        f"primitive nginx {agent} {monitor} {timeouts}\n"
        "group service vip nginx\n"
    )
    return Services(files=web_server_files(), pid_files={"nginx": "/run/nginx.pid"}, resources=resources)


def _address_services(scenario: Scenario) -> Services:
    files = {
        **web_server_files(),
        "/etc/init.d/web": script_file(_WEB),
        "/etc/start-seconds": ("0\n", 0o644),
        "/etc/notify": script_file('record_call notify "$3"'),
        "/etc/killing-check": script_file("/etc/init.d/web status || kill $(cat /run/keepalived.pid)"),
        "/etc/advertise-router": script_file(format_inside_command("advertise_router.py", GATEWAY)),
    }
    boot_script = "[ -e /etc/web-is-managed ] || /etc/init.d/web start &\n"
    if scenario.workload.kind == "gateway":
        boot_script += "sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.all.forwarding=1\n"
    return Services(files=files, pid_files={"nginx": "/run/nginx.pid"}, boot_script=boot_script)
