"""Runs the QEMU machine that takes the place of one node of a lab.

An emulated processor needs a minute to start quorate. So the machine boots only once for each device, without a
network, and each cut begins with a snapshot of that boot.
"""

from __future__ import annotations

import json
import shlex
import subprocess
import time
from collections.abc import Sequence
from typing import Any

from quorate.lab import Laboratory, LaboratoryError

from .image import BUILD, DEVICES, NODE

PATIENCE_S, RESET_TIMEOUT_S, POLL_S = 300, 60, 0.2
_BRIDGE = """mkdir /dev/net; mknod /dev/net/tun c 10 200
ip address flush dev eth0
ip link add br0 up type bridge
ip tuntap add dev tap0 mode tap
ip link set eth0 master br0
ip link set tap0 master br0 up
"""
_MACHINE = (
    "qemu-system-x86_64 -machine q35 -accel tcg -m 640 -nodefaults -display none -no-reboot -qmp stdio "
    "-device virtio-net-pci,netdev=net,romfile="
)
_KERNEL_OPTIONS = "console=ttyS0 quiet mitigations=off norandmaps cryptomgr.notests no_timer_check init_on_alloc=0"


class Guest:
    """One run of QEMU, which ends at the machine's reset. The methods raise LaboratoryError."""

    def __init__(self, device: str, prefix: Sequence[str], *options: str) -> None:
        self._console = BUILD / f"{device}-{NODE}.log"
        self._console.write_text("")
        argv = [
            *(*prefix, *_MACHINE.split(), *DEVICES[device].qemu_options.split(), *options),
            *("-kernel", f"{BUILD}/vmlinux", "-initrd", f"{BUILD}/initrd", "-serial", f"file:{self._console}"),
            *("-drive", f"file={BUILD}/disk,format=raw,if=virtio,readonly=on"),
            *("-append", f"{_KERNEL_OPTIONS} emulated_watchdog={device}"),
        ]
        self._qemu = subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
        )
        self.execute("qmp_capabilities")

    def execute(self, command: str, **arguments: object) -> Any:
        """Send QEMU a command of its machine protocol (QMP), and return the result."""
        print(json.dumps({"execute": command, "arguments": arguments}), file=self._qemu.stdin, flush=True)
        for message in map(json.loads, self._qemu.stdout or ()):
            if "error" in message:
                raise LaboratoryError(f"QEMU refuses {command}: {message['error']['desc']}")
            if "return" in message:
                return message["return"]
        raise LaboratoryError("QEMU has exited")

    def check_alive(self) -> None:
        if self._qemu.poll() is not None or self._has_printed("Kernel panic"):
            raise LaboratoryError("the guest has died without a cut")

    def await_output(self, text: str) -> None:
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + PATIENCE_S
        while not self._has_printed(text):
            self.check_alive()
            if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
                raise LaboratoryError(f"the guest has not printed {text!r} within {PATIENCE_S} s")
            time.sleep(POLL_S)

    def await_reset(self) -> float:
        """Return the time of day at which QEMU has reset the machine."""
        try:
            self._qemu.wait(RESET_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise LaboratoryError(f"the machine was not reset within {RESET_TIMEOUT_S} s") from None
        if self._has_printed("sysrq") or self._has_printed("Kernel panic"):
            raise LaboratoryError("the kernel has ended the machine before the watchdog")
        for message in map(json.loads, self._qemu.stdout or ()):
            if message.get("event") == "SHUTDOWN" and message["data"]["reason"] == "guest-reset":
                return float(message["timestamp"]["seconds"] + message["timestamp"]["microseconds"] / 1e6)
        raise LaboratoryError(f"QEMU has exited with {self._qemu.returncode}, without a reset")

    def kill(self) -> None:
        self._qemu.kill()
        self._qemu.communicate()

    def _has_printed(self, text: str) -> bool:
        return text in self._console.read_text(errors="replace")


def make_snapshot(device: str) -> None:
    """Boot the machine, and save it when quorate runs and waits for the other nodes."""
    guest = Guest(device, ("setpriv", "--pdeathsig", "KILL"), "-netdev", "hubport,id=net,hubid=0")
    try:
        guest.await_output("watchdog-armed")
        guest.await_output("promise-changed")
        guest.execute("migrate", uri=f"exec:cat >{_quote_snapshot(device)}")
        while (status := guest.execute("query-migrate")["status"]) != "completed":
            if status == "failed":
                raise LaboratoryError("QEMU cannot save the machine")
            time.sleep(POLL_S)
    finally:
        guest.kill()


def resume_snapshot(device: str, lab: Laboratory) -> Guest:
    """Resume the saved machine inside its node of the lab, with which it ends."""
    lab.run(NODE, ["sh", "-ec", _BRIDGE])
    network = "tap,id=net,ifname=tap0,script=no,downscript=no,vnet_hdr=off"
    return Guest(
        device, lab.enter_command(NODE), "-netdev", network, "-incoming", f"exec:cat {_quote_snapshot(device)}"
    )


def _quote_snapshot(device: str) -> str:
    return shlex.quote(f"{BUILD}/{device}.snapshot")
