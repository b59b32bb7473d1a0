"""Builds the kernel and the disk of the virtual machine, with the working tree and the files of one node of a lab."""

from __future__ import annotations

import importlib.metadata
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import msgspec

from quorate.lab import LabPlan
from tests.machines import ROOT

HERE = Path(__file__).parent
BUILD = Path(ROOT, "build/watchdog-drivers")
NODE = "n1"
_BASE_MODULES = ("virtio_pci", "virtio_net", "virtio_blk", "crc32c_generic", "ext4")


class Device(msgspec.Struct, frozen=True):
    """An emulated watchdog and its driver."""

    identity: str
    qemu_options: str
    modules: tuple[str, ...]  # Each is followed by its parameters.


DEVICES = {
    "i6300esb": Device("i6300ESB timer", "-device i6300esb", ("i6300esb",)),
    "tco": Device("iTCO_wdt", "-global ICH9-LPC.noreboot=false", ("lpc_ich", "iTCO_wdt")),
    # If quorate left this pretimeout in place, the kernel would panic 2 s before each timeout.
    "ipmi": Device(
        "IPMI",
        "-device ipmi-bmc-sim,id=bmc -device isa-ipmi-kcs,bmc=bmc",
        ("ipmi_si", "ipmi_watchdog pretimeout=2 preaction=pre_int preop=preop_panic"),
    ),
}


def build_image(plan: LabPlan) -> None:
    drivers = [module.split()[0] for device in DEVICES.values() for module in device.modules]
    subprocess.run(["sh", HERE / "kernel.sh", BUILD, *_BASE_MODULES, *drivers], check=True)
    boot_scripts = {f"/etc/boot-{name}": (_format_boot_script(plan, device), 0o644) for name, device in DEVICES.items()}
    shutil.rmtree(BUILD / "root", ignore_errors=True)
    for path, (text, mode) in (plan.files | plan.node_files[NODE] | boot_scripts).items():
        file = Path(f"{BUILD}/root{path}")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text.replace("{node}", NODE))
        file.chmod(mode)
    checkout = [HERE / "inside", *(Path(ROOT, name) for name in ("src", "agents", "scripts"))]
    subprocess.run(
        ["sh", HERE / "disk.sh", BUILD, "/etc/passwd", "/etc/group", *_find_python_files(), *checkout], check=True
    )


def _find_python_files() -> list[Path]:
    """Return the interpreter and its environment, without the large tools for development."""
    locked = re.findall(r"(?m)^([\w.-]+)==", Path(ROOT, "requirements.lock").read_text())
    entries = {file.parts[0] for name in ("quorate", *locked) for file in importlib.metadata.files(name) or ()}
    return [
        *Path(sys.base_prefix, "bin").glob("python3*"),
        Path(sysconfig.get_path("stdlib")),
        *(Path(sys.prefix, name) for name in ("bin", "pyvenv.cfg")),
        *(Path(sysconfig.get_path("purelib"), entry) for entry in entries - {".."}),
    ]


def _format_boot_script(plan: LabPlan, device: Device) -> str:
    """Return the end of the guest's boot, which checks the driver and starts quorate."""
    enter = ["chroot", "/node", "/bin/env", *(f"{name}={value}" for name, value in plan.environment.items())]
    lines = [
        f"hostname {NODE}; ip address add {plan.address(NODE)}/24 dev eth0",
        *(f"modprobe {module}" for module in device.modules),
        shlex.join([*enter, sys.executable, "-EP", str(HERE / "inside/check_driver.py"), device.identity]),
        shlex.join([*enter, *plan.boot[0]]),
    ]
    return "\n".join(lines) + "\n"
