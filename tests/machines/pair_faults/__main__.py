"""Run the cases that the arguments name, or all. The machines are shut down at the end, unless $KEEP is set.

The cases `bond`, `vlan` and `director` share one import from keepalived, one power cut and the way back. The case
`nginx` then sets up a new pair.
"""

from __future__ import annotations

import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from tests.machines.pair import VIRTUAL_IP, Pair, open_http
from tests.machines.storage.machines import CONTROLLERS, Trouble
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now
from tests.machines.vms.writer import Write, Writer

from . import networks
from .networks import DIRECTOR_PORT, IPS, REAL_SERVERS, ROUTED_NETWORK

CASES = (*IPS, "nginx")
# These machines are too slow for measurements. The limits only tell a stall from a gap, and a failover from an outage.
_STALL_SECONDS = 3
_FAILOVER_SECONDS = 60


class FaultyPair(Pair):
    """The two machines, with one client for each case."""

    def __init__(self, cases: Sequence[str]) -> None:
        super().__init__()
        self._cases = cases
        self._clients: dict[str, Writer] = {}
        self._director_connections = 0

    def run(self) -> None:
        with closing(self.site):
            self._boot()
            if imported_cases := [case for case in IPS if case in self._cases]:
                self._try_import(imported_cases)
            if "nginx" in self._cases:
                self._try_nginx()
            self.site.say(f"passed: {' '.join(self._cases)}")

    def _boot(self) -> None:
        site = self.site
        machines = (*CONTROLLERS, "client") if {"vlan", "director"} & set(self._cases) else CONTROLLERS
        site.boot(machines[:1])  # This also creates the networks.
        networks.connect_host(site)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda machine: site.boot([machine]), machines[1:]))
            list(pool.map(lambda machine: networks.connect_machine(site, machine), machines))

    @contextmanager
    def _step(self, name: str, pause_seconds_max: float) -> Iterator[None]:
        """Report the clients' pauses during the body. The director's client must keep its one connection."""
        began, connections = now(), self._director_connections
        yield
        for client in self._clients.values():
            self.site.wait_for_writes(client)
        pauses = {case: client.longest_pause(began) for case, client in self._clients.items()}
        self.site.say(f"{name}: longest pause {', '.join(f'{case} {pause:.1f} s' for case, pause in pauses.items())}")
        if max(pauses.values()) > pause_seconds_max:
            raise Trouble(f"{name}: a client has waited for more than {pause_seconds_max} s")
        if self._director_connections != connections:
            raise Trouble(f"{name}: the connection through the director has broken")

    def _try_import(self, cases: Sequence[str]) -> None:
        site = self.site
        self._serve_with_keepalived(cases)
        with self._step("the switch to quorate", _STALL_SECONDS):
            self._import()
            self._expect_holder("c1", cases)
        if "bond" in cases:
            self._cut_active_slave()
        if "director" in cases:
            self._disturb_director()
        site.run_on_all("sync")
        with self._step("c1 loses its power", _FAILOVER_SECONDS):
            site.machines.order("off", "c1")
            self._expect_holder("c2", cases)
        with self._step("c1 returns and preempts", _FAILOVER_SECONDS):
            site.machines.order("on", "c1")
            site.wait_for_boot("c1")
            site.wait_until_online()
            self._expect_holder("c1", cases)
        print(site.run("c1", "crm_mon -1"))
        with self._step("the way back to keepalived", _STALL_SECONDS):
            self._undo_import("c1")
            self._expect_holder("c1", cases)
        site.run_on_all("! systemctl is-active keepalived-ipvs")
        for client in self._clients.values():
            client.close()

    def _serve_with_keepalived(self, cases: Sequence[str]) -> None:
        site = self.site
        for node, priority in zip(CONTROLLERS, (100, 90), strict=True):
            conf = networks.format_conf(cases, priority).encode()
            site.machines.run(node, "cat >/etc/keepalived/keepalived.conf && systemctl restart keepalived", data=conf)
        site.machines.run("c1", "mkdir peer && cat >peer/keepalived.conf", data=conf)
        self._expect_holder("c1", cases)
        for case in cases:
            self._clients[case] = Writer(
                site.name, [IPS[case]], self._open_director if case == "director" else open_http
            )
            site.wait_for_writes(self._clients[case])

    def _open_director(self, connection: socket.socket, address: str) -> Write:
        self._director_connections += 1
        connection.settimeout(_FAILOVER_SECONDS)
        return open_http(connection, address, DIRECTOR_PORT)

    def _expect_holder(self, holder: str, cases: Sequence[str]) -> None:
        """Wait until only this node has the addresses and the route, and until it balances new connections."""
        listings = [f"ip -o address show to {IPS[case]} scope global" for case in cases]
        listings += [f"ip route show {ROUTED_NETWORK}"] if "director" in cases else []
        for node in filter(self.site.is_on, CONTROLLERS):
            condition = " && ".join(f"[[ {'-n' if node == holder else '-z'} $({listing}) ]]" for listing in listings)
            self.site.wait(node, f"only {holder} serves", f"{condition} || ! sleep 1", 2 * _FAILOVER_SECONDS)
        if "director" in cases:
            self._expect_real_servers(REAL_SERVERS)

    def _expect_real_servers(self, servers: Sequence[str]) -> None:
        curl = ["curl", "--noproxy", "*", "--fail-early", "--max-time", "3", "--header", "Connection: close"]
        argv = ["ip", "netns", "exec", self.site.name, *curl, f"http://{IPS['director']}:{DIRECTOR_PORT}/[1-4]"]

        def is_balanced() -> bool:
            result = subprocess.run(argv, capture_output=True, text=True, check=False)
            return result.returncode == 0 and {ip for ip in REAL_SERVERS if ip in result.stdout} == set(servers)

        until(f"exactly {' and '.join(servers)} get new connections", is_balanced, _FAILOVER_SECONDS)

    def _cut_active_slave(self) -> None:
        site, path = self.site, "/sys/class/net/bond0/bonding/active_slave"
        slave = site.run("c1", f"cat {path}").strip()
        site.run("c2", "setsid ip -o monitor address >addresses 2>&1 </dev/null & echo $! >monitor.pid")
        with self._step("the bond loses its active slave", 2 * _STALL_SECONDS):
            site.set_cables("c1", [slave], are_joined=False)
            site.wait("c1", "the other slave is active", f"[[ $(<{path}) = hb? && $(<{path}) != {slave} ]]")
            site.run("c1", "sleep 5; crm_resource --wait")  # The cluster gets time to react wrongly.
        site.set_cables("c1", [slave], are_joined=True)
        if IPS["bond"] in site.run("c2", "kill $(<monitor.pid) && cat addresses"):
            raise Trouble("the address has moved, although the bond had another slave")

    def _disturb_director(self) -> None:
        site = self.site
        # The parent and the checker run, and no VRRP process.
        site.run_on_all("systemctl is-active keepalived-ipvs && [ $(pgrep -cx keepalived) = 2 ]")
        connections = site.run("client", f"ss -Htn state established dst 10.77.0.254 sport = {DIRECTOR_PORT}")
        idle_server, busy_server = sorted(REAL_SERVERS, key=lambda ip: ip in connections)
        with self._step("a real server fails and returns", _STALL_SECONDS):
            site.run("client", f"ip address delete {idle_server}/24 dev san2")
            self._expect_real_servers([busy_server])
            site.run("client", f"ip address add {idle_server}/24 dev san2")
            self._expect_real_servers(REAL_SERVERS)
        with self._step("the file is edited and reloaded", _STALL_SECONDS):
            for weight, servers in ((0, [busy_server]), (1, list(REAL_SERVERS))):
                edit = f"sed -i '/real_server {idle_server}/,/weight/s/weight ./weight {weight}/'"
                site.run("c1", f"{edit} /etc/keepalived/keepalived.conf && systemctl reload keepalived-ipvs")
                self._expect_real_servers(servers)
        with self._step("the backup's director crashes", _STALL_SECONDS):
            pid = site.run("c2", "cat /run/keepalived-ipvs.pid").strip()
            site.run("c2", f"kill -KILL {pid}")
            is_new = f"[[ $(</run/keepalived-ipvs.pid) != {pid} ]] && systemctl is-active keepalived-ipvs"
            site.wait("c2", "the director runs again", f"( {is_new} ) || ! sleep 1", _FAILOVER_SECONDS)
            site.wait_until_online()

    def _try_nginx(self) -> None:
        site = self.site
        self._client = Writer(site.name, [VIRTUAL_IP], open_http)
        self._clients = {"nginx": self._client}
        self._set_up_new_pair()
        (holder,) = self._holders()
        with self._step(f"systemctl stop nginx on {holder}", _FAILOVER_SECONDS):
            site.run(holder, "systemctl stop nginx")
        site.wait_until_online()
        site.say(f"the address is on {' and '.join(self._holders())}")
        site.run_on_all("echo broken >/etc/nginx/conf.d/broken.conf; ! systemctl restart nginx")
        for node in CONTROLLERS:
            has_failed = f"[[ $(crm_mon -1) = *'nginx start on {node} '* ]]"
            site.wait(node, "the cluster's start of nginx has failed", f"{has_failed} || ! sleep 2")
        with self._step("nginx is repaired by hand on c2", _FAILOVER_SECONDS):
            site.run("c2", "rm /etc/nginx/conf.d/broken.conf; systemctl reset-failed nginx; systemctl start nginx")
        print(site.run("c1", "crm_mon -1"))
        self._client.close()


def main(cases: Sequence[str]) -> int:
    try:
        if not set(cases) <= set(CASES):
            raise Trouble(f"the cases are: {' '.join(CASES)}")
        FaultyPair(cases or CASES).run()
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
