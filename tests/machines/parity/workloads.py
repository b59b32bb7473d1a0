"""The services of each workload: their files, their resources for the crm shell, and keepalived's configuration.

Every workload answers the client at the virtual IP with the name of its node. Agents and notify scripts append each
call to `CALLS_FILE`, which all nodes share.
"""

from __future__ import annotations

import shlex
from pathlib import Path

import msgspec

from quorate.lab.stacks import VIRTUAL_IP, web_server_files
from quorate.model import python
from tests.machines.nemesis.machines import STOP_DELAY, service_files

from .scenario import Scenario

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
# The lab has no systemd, so this script stands in for nginx's unit. /etc/start-seconds makes its start slow.
_WEB = f"""is_running() {{ [ -s /run/nginx.pid ] && read -r pid </run/nginx.pid && kill -0 $pid 2>/dev/null; }}
record_call nginx $1
case $1 in
start) is_running && exit
    sleep "$(cat /etc/start-seconds)"; [ ! -e {BROKEN_MARK} ] && nginx && until is_running; do sleep 0.05; done ;;
stop) ! is_running || kill $pid; while is_running; do sleep 0.05; done ;;
status) is_running || exit 3 ;;
esac"""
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


def services_of(scenario: Scenario) -> Services:
    if scenario.setup.peer == "keepalived":
        return _address_services(scenario)
    return _web_services(scenario) if scenario.workload.kind == "web" else _database_services(scenario)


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


def _web_services(scenario: Scenario) -> Services:
    monitor = f"op monitor interval={scenario.workload.monitor}s timeout=30s"
    resources = (
        f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 {monitor}\n"
        f"primitive nginx ocf:heartbeat:nginx {monitor} op start timeout=40s op stop timeout=60s\n"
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
