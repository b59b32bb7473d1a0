"""End a real keepalived and start it again while a client uses its address. Print the longest gap in seconds.

Run this program in new network and PID namespaces. Its arguments are a directory and the virtual IP with its prefix.
"""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from pathlib import Path

from quorate.migration.keepalived import addresses, daemon
from tests.waiting import make_punctual, until

CLIENT = """
import select, socket, sys, time
print(flush=True)
sys.stdin.readline()
last_answer, gap = None, 0.0
while not select.select([sys.stdin], [], [], 0.01)[0]:
    try:
        socket.create_connection((sys.argv[1], 80), 0.05).close()
    except OSError:
        continue
    now = time.clock_gettime(time.CLOCK_BOOTTIME)
    if last_answer is None:
        print(flush=True)
    last_answer, gap = now, max(gap, now - (last_answer or now))
print(max(gap, time.clock_gettime(time.CLOCK_BOOTTIME) - last_answer))
"""
CONF = """
global_defs {{
    vrrp_version 3
}}
vrrp_instance web {{
    interface net0
    virtual_router_id 1
    advert_int 0.5
    notify_stop "/usr/bin/touch {directory}/stopped" root
    virtual_ipaddress {{
        {address}
    }}
}}
"""


def configure(number: int, prefix: tuple[str, ...] = ()) -> None:
    nic = f"net{number}"
    commands = f"link set lo up\nlink set {nic} up\naddress add 10.99.1.{number + 1}/24 dev {nic}\n"
    commands += (
        f"address add fd99::{number + 1}/64 dev {nic} nodad\naddress add fe80::{number + 1}/64 dev {nic} nodad\n"
    )
    subprocess.run([*prefix, "ip", "-batch", "-"], input=commands, text=True, check=True)


def main(directory: Path, address: str) -> None:
    ip = address.partition("/")[0]
    nics = {ip: "net0"}
    client = subprocess.Popen(
        ["unshare", "--net", sys.executable, "-c", CLIENT, ip], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    assert client.stdin is not None and client.stdout is not None
    make_punctual(client.pid)  # A client that waits for the CPU would measure that as a gap.
    client.stdout.readline()
    subprocess.run(f"ip link add net0 type veth peer name net1 netns {client.pid}".split(), check=True)
    configure(0)
    configure(1, ("nsenter", "--net", "--target", str(client.pid)))
    (directory / "conf").write_text(CONF.format(directory=directory, address=address))
    subprocess.run(f"keepalived -f {directory}/conf -p {directory}/pid -r {directory}/vrrp.pid".split(), check=True)
    until(lambda: addresses.held_addresses(nics), pause=0.05)
    with socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096):
        print(file=client.stdin, flush=True)
        client.stdout.readline()

        startup = daemon.inspect_startup()
        assert daemon.kill_processes(startup) and not daemon.kill_processes(startup)
        time.sleep(0.3)
        assert addresses.held_addresses(nics) and not (directory / "stopped").exists()

        daemon.check_can_start(startup)
        addresses.park_while_starting(nics, lambda: daemon.start(startup))
        assert addresses.wait_for_election(nics, ()) == []
        assert [found.nic for found in addresses.machine_addresses(nics) if found.ip == ip] == ["net0"]
        time.sleep(0.3)
        print(client.communicate("\n")[0])
    subprocess.run(["kill", (directory / "pid").read_text().strip()], check=True)
    until(lambda: not addresses.held_addresses(nics), pause=0.05)  # The new keepalived owns the address.


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
