"""Test the lab itself with plain processes: power, links, serial cables, the external client, observers and cleanup."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab import Laboratory, LaboratoryError, LabPlan, SerialCable
from quorate.lab.kernel import boottime_ns
from tests.machines import ROOT
from tests.waiting import PATIENCE_SECONDS, until

pytestmark = pytest.mark.namespaces

FLOATING = "10.77.0.100"
SERVER = """
import http.server, socket, sys
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(socket.gethostname().encode())
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("", 80), Page).serve_forever()
"""
FENCE = f"{ROOT}/agents/fence/fence_laboratory"


@pytest.fixture(scope="module")
def lab() -> Iterator[Laboratory]:
    plan = LabPlan(
        nodes=("n1", "n2", "n3"),
        cables=(SerialCable(name="ser0", ends={"n1": "/dev/ttyS0", "n2": "/dev/ttyS0"}),),
        observe=(FLOATING,),
        keep_paths=(ROOT,),
        files={"/etc/quorate-test/name": ("{node}\n", 0o600)},
        sbin={"fence_laboratory": FENCE},
    )
    with Laboratory(plan) as lab:
        lab.power_on()
        yield lab


def test_a_node_is_a_machine_of_its_own(lab: Laboratory) -> None:
    script = "hostname; cd /etc/quorate-test; cat name; stat -c %a name; ls /sys/class/net | xargs; ls /dev/watchdog*"
    assert lab.run("n1", ["sh", "-c", script], check=False).stdout.split("\n")[:4] == [
        "n1",
        "n1",
        "600",
        "eth0 eth1 lo",
    ]
    ids = {lab.run(node, ["cat", "/proc/sys/kernel/random/boot_id"]).stdout for node in lab.plan.nodes}
    assert len(ids) == 3
    lab.run("n1", ["sh", "-c", "echo mine > /tmp/mine; echo kept > /var/lib/kept"])
    assert lab.run("n2", ["ls", "/tmp/mine"], check=False).returncode != 0
    assert not os.path.exists("/tmp/mine")
    assert reaches(lab, "n1", "n2")


def test_a_node_cannot_write_the_settings_of_the_hosts_kernel(lab: Laboratory) -> None:
    """This only reads the mounts. A write that the lab failed to stop would change or reset the host."""
    rows = [line.split() for line in lab.run("n1", ["cat", "/proc/self/mountinfo"]).stdout.splitlines()]
    mounts = [(row[4], row[5].split(",")[0]) for row in rows if row[4].split("/")[1] in ("proc", "sys")]
    has_cgroups = lab.run("n1", ["test", "-e", "/sys/fs/cgroup/cgroup.procs"], check=False).returncode == 0
    own_paths = ["/proc", "/proc/sys/net", "/proc/sys/kernel/random/boot_id", "/sys/devices/virtual/net"]
    writable = [path for path, mode in mounts if mode == "rw"]
    assert sorted(writable) == sorted(own_paths + ["/sys/fs/cgroup"] * has_cgroups)
    script = "find /proc/[!0-9]* -maxdepth 0 '(' -type d -o -type f -perm /222 ')'"
    shared_paths = lab.run("n1", ["sh", "-c", script]).stdout.split()
    assert "/proc/sys" in shared_paths
    assert [path for path in shared_paths if (path, "ro") not in mounts] == []


def test_an_installation_below_tmp_is_seen_by_the_nodes(tmp_path: Path) -> None:
    """The whole environment is visible, although one of its subdirectories comes first in `keep_paths`."""
    inner = tmp_path / "environment/lib/packages"
    inner.mkdir(parents=True)
    (tmp_path / "environment/python").touch()
    with Laboratory(LabPlan(nodes=("t1",), keep_paths=(ROOT, str(inner), str(tmp_path / "environment")))) as lab:
        lab.power_on()
        assert lab.run("t1", ["ls", f"{tmp_path}/environment"]).stdout.split() == ["lib", "python"]


def test_orphans_are_reaped(lab: Laboratory) -> None:
    """An orphan that nobody waits for would stay in the process table as a zombie."""
    orphan = lab.run("n1", ["sh", "-c", "sleep 1000 >/dev/null 2>&1 & echo $!"]).stdout.strip()
    listed = ["ps", "-o", "stat=", "-p", orphan]
    assert lab.run("n1", listed).stdout.strip()
    lab.run("n1", ["kill", orphan])
    assert until(lambda: lab.run("n1", listed, check=False).returncode == 1, "the orphan is gone")


def test_power_off_is_total_and_power_on_is_a_new_boot(lab: Laboratory) -> None:
    before = lab.state("n1")["boot_id"]
    lab.run("n1", ["sh", "-c", "echo kept > /var/lib/kept; echo lost > /run/lost"])
    sleeper = lab.popen("n1", ["sh", "-c", "trap '' TERM; sleep 1000"])
    lab.power_off("n1")
    assert sleeper.wait(PATIENCE_SECONDS) != 0
    assert not lab.is_on("n1")
    with pytest.raises(LaboratoryError, match="off"):
        lab.run("n1", ["true"])
    assert lab.run("n2", ["ping", "-c1", "-W1", "10.77.0.1"], check=False).returncode != 0
    lab.power_on("n1")
    assert lab.state("n1")["boot_id"] != before
    assert lab.run("n1", ["cat", "/var/lib/kept"]).stdout == "kept\n"
    assert lab.run("n1", ["ls", "/run/lost"], check=False).returncode != 0
    until(lambda: reaches(lab, "n2", "10.77.0.1"))


def reaches(lab: Laboratory, source: str, target: str) -> bool:
    """Ping for up to three seconds, because ARP comes first and a reply may be late."""
    return lab.run(source, ["ping", "-c1", "-i0.2", "-w3", target], check=False).returncode == 0


def test_a_node_that_self_fences_releases_its_address_and_boots_again(lab: Laboratory) -> None:
    lab.run("n3", ["ip", "addr", "add", f"{FLOATING}/24", "dev", "eth0"])
    until(lambda: held_by(lab, "n3"))
    killed = boottime_ns()
    os.kill(lab.state("n3")["pid"], signal.SIGKILL)
    until(lambda: [event for event in lab.events() if event["event"] == "ended"])
    assert lab.is_on("n3")
    held = lab.address_holdings(FLOATING)["n3"][-1]
    assert held.end is not None and held.end > killed
    lab.heal("n3")
    lab.power_on()
    assert lab.run("n3", ["uname", "-n"]).stdout == "n3\n"


def test_links_are_cut_and_healed_one_by_one(lab: Laboratory) -> None:
    lab.cut("n1", "net0")
    assert not reaches(lab, "n1", lab.plan.address("n2", "net0"))
    assert reaches(lab, "n1", lab.plan.address("n2", "net1"))
    assert "DOWN" in lab.run("n1", ["ip", "-br", "link", "show", "eth0"]).stdout
    lab.power_off("n1")
    lab.power_on("n1")  # a cable that was pulled stays pulled
    assert not reaches(lab, "n1", lab.plan.address("n2", "net0"))
    lab.heal("n1")
    until(lambda: reaches(lab, "n1", lab.plan.address("n2", "net0")))  # a link takes a moment to come up


def test_a_one_way_cut_lets_the_other_way_through(lab: Laboratory) -> None:
    listen = (
        "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 7777)); print('listens', flush=True)\n"
        "s.settimeout(float(input())); print(s.recv(9))"
    )
    send = "import socket; socket.socket(type=socket.SOCK_DGRAM).sendto(b'heard', ('{}', 7777))"

    def heard(source: str, target: str, seconds: float = PATIENCE_SECONDS) -> bool:
        receiver = lab.popen(
            target,
            [sys.executable, "-c", listen],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        assert receiver.stdout.readline() == b"listens\n"
        lab.run(source, [sys.executable, "-c", send.format(lab.plan.address(target))], check=False)
        return b"heard" in receiver.communicate(f"{seconds}\n".encode())[0]

    assert reaches(lab, "n1", lab.plan.address("n2"))  # this fills the ARP caches
    lab.cut_one_way("n1", "net0")
    assert not heard("n1", "n2", seconds=3)
    assert heard("n2", "n1")
    lab.restore_one_way("n1", "net0")
    assert heard("n1", "n2")


def test_the_serial_cable(lab: Laboratory) -> None:
    with lab.popen("n2", ["cat", "/dev/ttyS0"], stdout=subprocess.PIPE) as reader:

        def sent(text: str) -> None:
            lab.run("n1", ["sh", "-c", f"printf {text} > /dev/ttyS0"])

        sent("hello")
        assert reader.stdout.read(5) == b"hello"
        lab.cut_cable("ser0")
        sent("lost")
        time.sleep(0.1)
        lab.state("n1")  # once the lab process answers, it has forwarded or dropped the earlier bytes
        lab.restore_cable("ser0")
        sent("again")
        assert reader.stdout.read(5) == b"again"
        reader.kill()


def test_processes_are_found_and_signalled_by_name(lab: Laboratory) -> None:
    lab.run("n1", ["sh", "-c", "sleep 4711 >/dev/null 2>&1 &"])
    until(lambda: lab.run("n1", ["pgrep", "-xf", "sleep 4711"], check=False).stdout, "the shell's child runs sleep")
    try:
        assert lab.pids("n2", "sleep 4711") == []
        (pid,) = lab.signal("n1", signal.SIGSTOP, "sleep 4711")
        until(lambda: "T" in Path(f"/proc/{pid}/stat").read_text().split(")")[1])
    finally:
        lab.signal("n1", signal.SIGKILL, "sleep 4711")


def fence(lab: Laboratory, node: str, *parameters: str, timeout: float = 10) -> subprocess.CompletedProcess[str]:
    text = "".join(f"{line}\n" for line in parameters)
    return lab.run(node, ["/usr/sbin/fence_laboratory"], check=False, input=text, timeout=timeout)


def test_the_fence_agent_keeps_the_contract(lab: Laboratory) -> None:
    assert '<resource-agent name="fence_laboratory"' in fence(lab, "n1", "action=metadata").stdout
    assert fence(lab, "n1", "action=monitor").returncode == 0
    assert fence(lab, "n1", "action=list").stdout.split() == ["n1,n1", "n2,n2", "n3,n3"]
    assert fence(lab, "n1", "action=status", "port=n3").returncode == 0
    assert fence(lab, "n1", "action=off", "port=nobody").returncode == 1
    assert fence(lab, "n1", "action=dance", "port=n3").returncode == 1
    assert fence(lab, "n1", "action=off", "port=n3").returncode == 0
    assert not lab.is_on("n3")
    assert fence(lab, "n1", "action=status", "port=n3").returncode == 2
    assert fence(lab, "n1", "action=on", "port=n3").returncode == 0
    boot_id = lab.state("n3")["boot_id"]
    assert fence(lab, "n1", "nodename=n3", "action=reboot", "port=n3").returncode == 0
    until(lambda: lab.is_on("n3"))
    assert lab.state("n3")["boot_id"] != boot_id


def test_the_fence_device_can_fail_hang_and_lie(lab: Laboratory) -> None:
    try:
        lab.set_fence_device_mode("fail", "n3")
        assert fence(lab, "n1", "action=off", "port=n3").returncode == 1
        lab.set_fence_device_mode("lie", "n3")
        assert fence(lab, "n1", "action=off", "port=n3").returncode == 0
        assert lab.is_on("n3")
        lab.set_fence_device_mode("ok")
        lab.set_fence_device_reachable("n1", False)
        hung = lab.popen("n1", ["sh", "-c", "echo 'action=monitor' | timeout 0.5 /usr/sbin/fence_laboratory"])
        assert hung.wait(PATIENCE_SECONDS) == 124
    finally:
        lab.set_fence_device_mode("ok")
        lab.set_fence_device_reachable("n1", True)


def held_by(lab: Laboratory, node: str) -> bool:
    """Return whether the node's observer has recorded that it holds the virtual IP."""
    return any(holding.end is None for holding in lab.address_holdings(FLOATING)[node])


def test_the_client_measures_an_outage_and_the_observers_see_the_holders(lab: Laboratory) -> None:
    for node in ("n1", "n2"):
        lab.popen(node, [sys.executable, "-c", SERVER], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    lab.run("n1", ["ip", "addr", "add", f"{FLOATING}/24", "dev", "eth0"])
    started_at = boottime_ns()
    lab.client_start(FLOATING)
    assert lab.await_answer(started_at, 5).answer == "n1"
    until(lambda: held_by(lab, "n1"))

    fault_at = boottime_ns()
    lab.power_off("n1")
    off = boottime_ns()
    time.sleep(0.5)
    lab.run("n2", ["ip", "addr", "add", f"{FLOATING}/24", "dev", "eth0"])
    lab.run("n2", ["arping", "-U", "-c1", "-w1", "-I", "eth0", FLOATING], check=False)
    assert lab.await_answer(fault_at, 5, ["n2"]).answer == "n2"
    outage = lab.outage(fault_at)
    assert outage is not None
    assert (outage.last_good.answer, outage.first_good.answer) == ("n1", "n2")
    assert outage.duration_ns > 0.45e9
    assert outage.last_good.started_at < off
    assert lab.overlapping_holdings(FLOATING) == []

    lab.power_on("n1")
    lab.run("n1", ["ip", "addr", "add", f"{FLOATING}/24", "dev", "eth0"])
    until(lambda: held_by(lab, "n1"))
    lab.run("n1", ["ip", "addr", "del", f"{FLOATING}/24", "dev", "eth0"])
    until(lambda: not held_by(lab, "n1"))
    ((first, second),) = lab.overlapping_holdings(FLOATING)
    assert {first.node, second.node} == {"n1", "n2"}
    lab.client_stop()


def test_nothing_is_left_when_the_run_is_killed(tmp_path: Path) -> None:
    program = (
        "import os, sys; sys.path.insert(0, sys.argv[1])\n"
        "from quorate.lab import Laboratory, LabPlan; from tests.machines import ROOT\n"
        "lab = Laboratory(LabPlan(nodes=('k1',), keep_paths=(ROOT,)))\n"
        "lab.power_on(); lab.popen('k1', ['sleep', '4712'])\n"
        "print(lab.directory, lab.state('k1')['pid'], flush=True); sys.stdin.read()\n"
    )
    run = subprocess.Popen(
        [sys.executable, "-c", program, ROOT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=tmp_path
    )
    assert run.stdout is not None
    directory, pid = run.stdout.readline().split()
    assert os.path.exists(f"/proc/{pid}")
    run.kill()
    run.wait()
    until(lambda: not os.path.exists(f"/proc/{pid}"))
    run.communicate()
    assert os.path.dirname(directory) == "/var/tmp"
    subprocess.run(["rm", "-rf", "--one-file-system", directory], check=True)


def test_a_direct_cable_has_a_carrier_only_with_both_machines() -> None:
    def carriers() -> list[str]:
        return lab.run("n1", ["cat", "/sys/class/net/eth0/carrier", "/sys/class/net/eth1/carrier"]).stdout.split()

    with Laboratory(LabPlan(nodes=("n1", "n2"), direct=("net1",), keep_paths=(ROOT,))) as lab:
        lab.power_on()
        assert carriers() == ["1", "1"]
        lab.power_off("n2")
        assert carriers() == ["1", "0"]
        lab.power_on("n2")
        until(lambda: carriers() == ["1", "1"], "the carrier is back")


def test_a_node_that_its_watchdog_has_reset_has_no_processes() -> None:
    arm = "import socket; watchdog = socket.socket(socket.AF_UNIX); watchdog.connect('/dev/watchdog'); watchdog.sendall(b'T100\\n')"
    with Laboratory(LabPlan(nodes=("n1",), watchdog="/dev/watchdog")) as lab:
        lab.power_on()
        lab.run("n1", ["python3", "-c", arm], check=False)
        until(lambda: not lab.state("n1")["runs"], "the watchdog resets the node")
        assert lab.pids("n1") == []
        assert until(
            lambda: [event["by"] for event in lab.events() if event["event"] == "ended"], "the reset is logged"
        ) == ["watchdog"]
