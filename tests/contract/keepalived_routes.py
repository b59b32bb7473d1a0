"""The cases of test_keepalived_routes.py. Run this program in new network, mount and PID namespaces."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from quorate.migration.core.keepalived.director import DIRECTOR_AGENT
from quorate.migration.core.keepalived.routes import ROUTES_AGENT
from quorate.migration.keepalived import addresses, daemon, director, routes
from quorate.migration.keepalived.local_agents import run_local_agent
from quorate.tools.failure import CommandFailed
from tests.unit.migration.keepalived_pairs import IP, instance, plan_of
from tests.waiting import until

NETWORK = """link set lo up
link add eth0 type veth peer name eth1
link set eth0 up
link set eth1 up
address add 192.0.2.1/24 dev eth0
address add fd00::1/64 dev eth0 nodad
route add default via 192.0.2.254
"""
IPS = (IP, "198.51.100.1", "fd00::100")
ENTRIES = f"""advert_int 0.2
version 3
virtual_ipaddress_excluded {{
    198.51.100.1/24 dev eth1
    fd00::100/64
}}
virtual_routes {{
    default via 198.51.100.254
    src {IP} to 10.1.0.0/16 via 192.0.2.9 dev eth0
    10.2.0.0/16 dev eth0
    10.3.0.0/16 dev eth1 scope link metric 5 table 300 mtu 1400
    10.4.0.0/16 via 192.0.2.8 or 192.0.2.9
    10.5.0.0/16 nexthop via 192.0.2.8 dev eth0 weight 2 nexthop via 192.0.2.9 dev eth0
    blackhole 10.6.0.0/16
    throw 10.7.0.0/16
    10.8.0.1 gw 203.0.113.1 dev eth0 onlink
    10.9.0.0/16 via 203.0.113.1 table 9
    ::/0 via fe80::9 dev eth0
    fd01::/64 via fd00::9 src fd00::100 metric 7
    unreachable fd02::/64
    fd03::/64 nexthop via fd00::8 nexthop via fd00::9
}}
virtual_rules {{
    from 198.51.100.0/24 table 300
    not fwmark 3 to 10.0.0.0/8 lookup 5 preference 100
    from fd00::100 table 6
}}"""


def run_ip(commands: str, family: str = "-4") -> str:
    return subprocess.check_output(["ip", "-oneline", family, "-batch", "-"], input=f"{commands}\n", text=True)


def list_entries() -> list[str]:
    lines = "".join(run_ip("route show table all\nrule show", family) for family in ("-4", "-6")).splitlines()
    return sorted(line.replace(" linkdown", "") for line in lines if "proto kernel" not in line)


def expect_entries(expected: list[str]) -> None:
    entries = list_entries()
    assert entries == expected, set(entries) ^ set(expected) or entries


def check_healing() -> None:
    def run(action: str, entries: str = f"default via 192.0.2.254; 10.1.0.0/16 dev eth1 src {IP}") -> None:
        run_local_agent(ROUTES_AGENT, action, "routes", {"routes": entries, "CRM_meta_interval": "2000"})

    original = list_entries()
    run("start")
    with pytest.raises(CommandFailed, match=r"code 190.*10\.1\.0\.0"):
        run("monitor")
    for repair in (f"address add {IP}/24 dev eth0", "link set eth1 down\nlink set eth1 up"):
        run_ip(repair)
        assert not run_ip("route show 10.1.0.0/16")
        run("monitor")
        assert run_ip("route show 10.1.0.0/16")
    run("reload-agent", "blackhole 10.2.0.0/16; 10.3.0.0/16 dev missing; 10.4.0.0/16 dev eth0 table missing; nonsense")
    assert run_ip("route show 10.2.0.0/16") and not run_ip("route show 10.1.0.0/16")
    run("reload-agent", "10.9.0.0/16 via; dev eth0; blackhole 10.2.0.0/16")
    run("stop")
    expect_entries(original)  # The system's own default route has stayed.
    with pytest.raises(CommandFailed, match="code 7"):
        run("monitor")


def check_options() -> None:
    startup = daemon.Startup(program="keepalived", arguments=("-DGIRdxe", "-fa", "-ia", "-S1", "-u7", "-Aa"))
    run_local_agent(DIRECTOR_AGENT, "validate-all", "ipvs", {"command": director.format_command(startup, "ipvs")})
    for options in ("--vrrp", "-P", "-- -P", "--pid=/run/other"):
        with pytest.raises(CommandFailed, match="code 6"):
            run_local_agent(DIRECTOR_AGENT, "start", "ipvs", {"command": f"keepalived {options}"})


def check_handover(directory: Path) -> None:
    original, cib = list_entries(), plan_of(directory, instance(100, ENTRIES), instance(90, ENTRIES)).initial_cib
    subprocess.run(["keepalived", "-f", directory / "n1/keepalived.conf"], check=True)
    until(lambda: run_ip("rule show table 6", "-6"), pause=0.05)
    expected, startup = list_entries(), daemon.inspect_startup()
    daemon.kill_processes(startup)
    routes.adopt_routes(cib, "n1")
    expect_entries(expected)
    run_local_agent(ROUTES_AGENT, "stop", "routes-web", {})
    expect_entries(original)
    routes.adopt_routes(cib, "n1")
    expect_entries(expected)

    def start() -> None:
        restore_routes()
        missing = {line.replace(" proto keepalived", "") for line in expected} - {
            line.replace(" proto keepalived", "").replace(" proto 218", "") for line in list_entries()
        }
        assert not missing, missing
        daemon.start(startup)

    nics = addresses.configured_nics(cib, "n1", IPS)
    with routes.return_routes(cib, "n1") as restore_routes:
        addresses.park_while_starting(nics, start)
        assert addresses.wait_for_election(nics, IPS) == []
    expect_entries(expected)
    subprocess.run(["kill", Path("/run/keepalived.pid").read_text().strip()], check=True)
    until(lambda: not daemon.find_processes(), pause=0.05)
    expect_entries(original)  # The new keepalived has owned them all.


if __name__ == "__main__":
    subprocess.run(["ip", "-batch", "-"], input=NETWORK, text=True, check=True)
    if sys.argv[1] == "handover":
        check_handover(Path(sys.argv[2]))
    else:
        {"healing": check_healing, "options": check_options}[sys.argv[1]]()
