"""Try docs/recipes/keepalived-import.md and docs/recipes/keepalived.md on two virtual machines with systemd, while a client asks nginx.

The machines are shut down at the end, unless $KEEP is set.
"""

from __future__ import annotations

import re
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than
from tests.machines.storage.stack import until
from tests.machines.vms.lab import now
from tests.machines.vms.site import WAIT_SECONDS, Site, address_of, order_after_lab
from tests.machines.vms.writer import Write, Writer

VIRTUAL_IP = "10.77.0.100"
_IMPORT = "quorate import --from keepalived"
# A busy host may stall these machines for seconds, so a longer pause than this means that the address was gone.
_PAUSE_SECONDS_MAX = 2
_KEEPALIVED_CONF = """vrrp_script nginx {{
    script "/usr/bin/pgrep -x nginx"
    interval 5
    weight -20
}}
vrrp_instance web {{
    interface {nic}
    virtual_router_id 51
    priority {priority}
    virtual_ipaddress {{
        {ip}/24
    }}
    track_script {{
        nginx
    }}
}}
"""


def open_http(connection: socket.socket, address: str, port: int = 80) -> Write:
    connection.connect((address, port))

    def request(_: int) -> None:
        connection.sendall(b"HEAD / HTTP/1.1\r\nHost: pair\r\n\r\n")
        if not connection.recv(4096).startswith(b"HTTP/1.1 200"):
            raise ConnectionError("nginx has not answered")

    return request


class Pair:
    """The two machines and their client."""

    def __init__(self) -> None:
        self.site = Site("pair", "keepalived", CONTROLLERS)

    def run(self) -> None:
        site = self.site
        try:
            site.boot(CONTROLLERS)
            site.run_on_all(
                f"{order_after_lab('quorate', 'keepalived')}systemctl daemon-reload; systemctl enable -q --now nginx"
            )
            self._client = Writer(site.name, [VIRTUAL_IP], open_http)
            try:
                self._start_keepalived()
                self._switch_to_quorate()
                self._cut_power()
                self._go_back()
                self._set_up_new_pair()
                self._cut_power()
            finally:
                self._client.close()
        finally:
            site.close()

    def _holders(self) -> list[str]:
        nodes = filter(self.site.is_on, CONTROLLERS)
        return [
            node for node in nodes if self.site.run(node, f"ip -o address show to {VIRTUAL_IP} scope global").strip()
        ]

    def _start_keepalived(self) -> None:
        for node, priority in zip(CONTROLLERS, (100, 90), strict=True):
            nic = self.site.run(node, f"ip -o address show to {address_of(node)}").split()[1]
            conf = _KEEPALIVED_CONF.format(nic=nic, priority=priority, ip=VIRTUAL_IP).encode()
            self.site.machines.run(node, "cat >/etc/keepalived/keepalived.conf", data=conf)
            self.site.run(node, "systemctl enable -q keepalived && systemctl restart keepalived")
        self.site.machines.run("c1", "mkdir peer && cat >peer/keepalived.conf", data=conf)
        until("only c1 holds the address", lambda: self._holders() == ["c1"], WAIT_SECONDS)
        self.site.wait_for_writes(self._client)

    def _invite_and_join(self, options: str = "") -> str:
        self.site.run("c1", "setsid quorate invite >invitation 2>&1 </dev/null &")
        self.site.wait("c1", "the invitation is shown", "[[ $(<invitation) = *'quorate join'* ]]")
        line = re.findall(r"quorate join.*", self.site.run("c1", "cat invitation"))[0]
        code = line.partition(address_of("c1"))[2]
        return self.site.machines.run("c2", f"quorate join {options} {address_of('c1')}", data=f"{code}\n".encode())

    def _switch_to_quorate(self) -> None:
        began = now()
        self._import()
        self._expect_no_outage("the switch to quorate", began)
        self._expect_no_keepalived()

    def _import(self) -> None:
        site = self.site
        print(site.run("c1", f"{_IMPORT} --peer c2={address_of('c2')} --peer-conf peer"))
        self._invite_and_join()
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: print(site.run(node, f"{_IMPORT} switch")), CONTROLLERS))
        print(site.run("c1", f"{_IMPORT} manage"))
        site.wait_until_online()

    def _expect_no_keepalived(self) -> None:
        if any(self.site.succeeds(node, "pgrep -x keepalived") for node in CONTROLLERS):
            raise Trouble("keepalived runs beside quorate")

    def _expect_no_outage(self, step: str, began: float) -> None:
        pause = self._client.longest_pause(began)
        self.site.say(f"{step}: the longest time between two answers was {pause:.2f} s")
        if pause > _PAUSE_SECONDS_MAX:
            raise Trouble(f"{step} has interrupted the service")

    def _cut_power(self) -> None:
        site, (holder,) = self.site, self._holders()
        site.run_on_all("sync")
        site.machines.order("off", holder)
        site.wait_for_writes(self._client)
        site.say(f"{holder} has lost its power, and {other_than(holder)} serves")
        site.machines.order("on", holder)
        site.wait_for_boot(holder)
        site.wait_until_online()
        self._expect_no_keepalived()
        print(site.run("c1", "crm status"))
        _, diagnosis = site.machines.ask("c1", "quorate doctor")
        if "safe for these services" not in diagnosis:
            raise Trouble(f"the doctor does not call the pair safe:\n{diagnosis}")

    def _go_back(self) -> None:
        began, (holder,) = now(), self._holders()
        self._undo_import(holder)
        until("only c1 holds the address", lambda: self._holders() == ["c1"], WAIT_SECONDS)
        self._expect_no_outage("the way back to keepalived", began)

    def _undo_import(self, holder: str) -> None:
        site = self.site
        site.run("c1", f"{_IMPORT} manage --undo")
        for node in (holder, other_than(holder)):
            print(site.run(node, f"{_IMPORT} switch --undo"))
        site.run_on_all("systemctl is-active keepalived && systemctl is-enabled keepalived")

    def _set_up_new_pair(self) -> None:
        site = self.site
        site.run_on_all("systemctl disable -q --now keepalived; rm -rf /etc/quorate/* /var/lib/quorate/* /run/quorate")
        nodes = " ".join(f"--node {node}={address_of(node)}" for node in CONTROLLERS)
        print(
            site.run("c1", f"quorate init --cluster web {nodes} --virtual-ip {VIRTUAL_IP}/24 --service nginx --start")
        )
        print(self._invite_and_join("--start"))
        site.wait_for_writes(self._client)
        site.wait_until_online()


def main() -> int:
    try:
        Pair().run()
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
