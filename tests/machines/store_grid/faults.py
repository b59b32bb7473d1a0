"""The faults of the table, for quorate and for etcd. Each is a context that repairs the fault at its end."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import functools
import math
import os
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from tests.machines.parity.stacks import run_script
from tests.machines.patroni.programs import ETCD
from tests.waiting import until

from .cells import Fault
from .machines import ETCD_STOPPED, STANDBY, STATE_DISK
from .site import Site

_FIFREEZE, _FITHAW = 0xC0045877, 0xC0045878  # linux/fs.h
_BLOCK_BYTES = 4096
_POLL_S = 0.1
_THAW_S = 0.001


@contextlib.contextmanager
def _hang_store(site: Site) -> Iterator[None]:
    name = _name_store_process(site)
    stopped = site.lab.signal(site.victim, signal.SIGSTOP, name)
    yield
    for pid in set(stopped).intersection(site.lab.pids(site.victim, name)):
        os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def _cut_power(site: Site) -> Iterator[None]:
    site.lab.unplug_power(site.victim)
    yield
    site.lab.power_on(site.victim)


@contextlib.contextmanager
def _cut_power_of_switch_too(site: Site) -> Iterator[None]:
    """The lab's switch still reports the state of a plug that fails, so no machine may reach it."""
    for machine in site.lab.plan.nodes:
        site.lab.set_fence_device_reachable(machine, False)
    with _cut_power(site):
        yield
        for machine in site.lab.plan.nodes:
            site.lab.set_fence_device_reachable(machine, True)


@contextlib.contextmanager
def _cut_networks(site: Site) -> Iterator[None]:
    lab, victim = site.lab, site.victim
    pairs = [pair for other in lab.plan.nodes if other != victim for pair in ((victim, other), (other, victim))]
    lab.set_fence_device_reachable(victim, False)
    lab.drop_frames((*pair, network) for pair in pairs for network in lab.plan.networks)
    yield
    lab.drop_frames(())
    lab.set_fence_device_reachable(victim, True)


@contextlib.contextmanager
def _fill_disk(site: Site) -> Iterator[None]:
    path = f"/proc/{site.lab.state(site.victim)['pid']}/root{STATE_DISK}/filler"
    with open(path, "wb") as filler:

        def fill(is_over: threading.Event) -> None:
            while True:
                for size in (256 * _BLOCK_BYTES, _BLOCK_BYTES):
                    _grow_until_full(filler.fileno(), size)
                if is_over.wait(_POLL_S):
                    return

        with _in_background(fill):
            yield
        filler.truncate(0)


@contextlib.contextmanager
def _freeze_disk(site: Site, period_s: float = math.inf) -> Iterator[None]:
    """The disk thaws for a moment after each period.

    It also thaws when its node loses power, because the kernel cannot kill a process that waits for it.
    """
    root = f"/proc/{site.lab.state(site.victim)['pid']}/root"
    disk = os.open(root + STATE_DISK, os.O_RDONLY)

    def freeze(is_over: threading.Event) -> None:
        while os.path.exists(root) and not is_over.wait(_THAW_S):
            fcntl.ioctl(disk, _FIFREEZE)
            frozen_s = 0.0
            try:
                while frozen_s < period_s and os.path.exists(root) and not is_over.wait(_POLL_S):
                    frozen_s += _POLL_S
            finally:
                fcntl.ioctl(disk, _FITHAW)

    try:
        with _in_background(freeze):
            yield
    finally:
        os.close(disk)


@contextlib.contextmanager
def _stop_service(site: Site) -> Iterator[None]:
    _stop(site)
    yield
    if site.victim in site.list_running():
        _start(site)


@contextlib.contextmanager
def _restart_behind_firewall(site: Site) -> Iterator[None]:
    """Of etcd, the rule drops the traffic between the members. A reboot removes it."""
    matches = ("tcp dport 2380", "tcp sport 2380") if site.cell.is_peer else ("udp dport 5405-5406",)
    rules = "".join(f"{match} drop; " for match in matches)
    table = f"table inet wrong {{ chain in {{ type filter hook input priority 0; {rules}}}; }}\n"
    _stop(site)
    run_script(site.lab, site.victim, "nft -f -", table)
    _start(site)
    yield
    if site.victim in site.list_running():
        run_script(site.lab, site.victim, "nft add table inet wrong; nft delete table inet wrong")


@contextlib.contextmanager
def _switch_over(site: Site) -> Iterator[None]:
    site.databases.patronictl(STANDBY, "switchover", "--force", "--candidate", STANDBY)
    until(lambda: STANDBY in site.commits.list_writers(0), f"{STANDBY} accepts no commit", pause=0.5)
    yield


FAULTS: dict[Fault, Callable[[Site], contextlib.AbstractContextManager[None]]] = {
    "hang": _hang_store,
    "blackout": _cut_power_of_switch_too,
    "power": _cut_power,
    "networks": _cut_networks,
    "full": _fill_disk,
    "frozen": _freeze_disk,
    "slow": functools.partial(_freeze_disk, period_s=4),
    "stop": _stop_service,
    "firewall": _restart_behind_firewall,
    "switchover": _switch_over,
}


def _name_store_process(site: Site) -> str:
    return str(ETCD) if site.cell.is_peer else "quorate-store"


def _stop(site: Site) -> None:
    if site.cell.is_peer:
        run_script(site.lab, site.victim, f"touch {ETCD_STOPPED}")
        site.lab.signal(site.victim, signal.SIGTERM, str(ETCD))
        until(lambda: not site.lab.pids(site.victim, str(ETCD)), "etcd does not stop", pause=0.3)
    else:
        run_script(site.lab, site.victim, "systemctl stop quorate")
    site.note(f"the service has stopped on {site.victim}")


def _start(site: Site) -> None:
    run_script(site.lab, site.victim, f"rm {ETCD_STOPPED}" if site.cell.is_peer else "systemctl start quorate")
    site.note(f"the service has started on {site.victim}")


def _grow_until_full(descriptor: int, size: int) -> None:
    try:
        while True:
            os.posix_fallocate(descriptor, os.fstat(descriptor).st_size, size)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise


@contextlib.contextmanager
def _in_background(work: Callable[[threading.Event], None]) -> Iterator[None]:
    """Run `work` in a thread. At the end, set its event, wait for it, and raise its error."""
    is_over = threading.Event()
    with ThreadPoolExecutor() as pool:
        future = pool.submit(work, is_over)
        try:
            yield
        finally:
            is_over.set()
        future.result()
