"""Run a dual-controller storage lab of small virtual machines on this host. It needs root; run build.sh once before.

  lab.py up [MACHINE...] [--share PATH]  start all machines, or the named ones; PATH appears in them under the same name
  lab.py ssh MACHINE [COMMAND...]        open a shell in a machine, or run one command
  lab.py off|on|reset|status MACHINE     use the fence device (fence_laboratory in the machines uses the same one)
  lab.py freeze|thaw MACHINE             pause a machine, or let it continue
  lab.py cut|join MACHINE NETWORK        disconnect or reconnect a cable; NETWORK: adm hb1 hb2 bus san1 san2
  lab.py console MACHINE                 print its console log
  lab.py down                            stop everything and delete the machines' disks; the image stays

  shelf   exports 8 SCSI disks of 1 GiB with persistent reservations; c1 and c2 see them as /dev/shelf/d0 to d7
  c1 c2   the controllers: two heartbeat networks, a serial line (/dev/ttyS1), a watchdog (/dev/watchdog1), a local disk (/dev/ubdb),
          and a shared disk that needs no shelf (/dev/ubdc)
  client  iSCSI initiator, multipath, fio, NFS

The machines run User-Mode Linux: Debian's kernel as an ordinary process, with its own device-mapper, md, DRBD, LIO and iSCSI. So
the host needs neither these drivers nor KVM. Each machine has one CPU, and no NVMe or scsi_dh_alua.

The directory `guest` beside this file is /laboratory in every machine. A machine's address is 10.77.N.M, where N is the index of the
network in the list above, and M is 1 for c1, 2 for c2, 3 for shelf and 4 for client. The networks are bridges in a network namespace
of their own, so no traffic leaves the lab.

$STORAGE_LAB is the directory of the image (default /var/tmp/storage-lab). $STORAGE_LAB_NAME keeps several labs apart (default "storage").
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import shlex
import shutil
import signal
import socketserver
import subprocess
import sys
import termios
import threading
import time
import tty
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple


class Machine(NamedTuple):
    number: int
    memory_mib: int
    disks: int
    networks: tuple[str, ...]


def run_directory(lab_name: str) -> Path:
    """Return the directory with a lab's disks. They are in memory, so that a flush costs nothing."""
    return Path("/dev/shm") / f"storage-lab-{lab_name}"


IMAGE_DIRECTORY = Path(os.environ.get("STORAGE_LAB", "/var/tmp/storage-lab"))
GUEST_FILES = Path(__file__).resolve().parent / "guest"
NAME = os.environ.get("STORAGE_LAB_NAME", "storage")
RUN = run_directory(NAME)
NETWORKS = ("adm", "hb1", "hb2", "bus", "san1", "san2")
CONTROLLERS = ("c1", "c2")
# The machines start in this order, because the controllers log in to the shelf when they boot.
MACHINES = {
    "shelf": Machine(number=3, memory_mib=384, disks=8, networks=("adm", "bus")),
    "c1": Machine(number=1, memory_mib=640, disks=1, networks=NETWORKS),
    "c2": Machine(number=2, memory_mib=640, disks=1, networks=NETWORKS),
    "client": Machine(number=4, memory_mib=512, disks=0, networks=("adm", "san1", "san2")),
}
DISK_BYTES = 1 << 30
FENCE_DEVICE_ADDRESS = ("10.77.0.254", 7000)
BOOT_SECONDS_MAX = 300
SSH_OPTIONS = (
    "StrictHostKeyChecking=no",
    "UserKnownHostsFile=/dev/null",
    "LogLevel=ERROR",
    "ConnectTimeout=60",
    "ServerAliveInterval=3",
    "ServerAliveCountMax=3",
    "ControlMaster=auto",
    "ControlPersist=600",
)


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def in_namespace(*argv: object) -> list[str]:
    """Return the command line that runs a program in the lab's network namespace."""
    return ["ip", "netns", "exec", NAME, *map(str, argv)]


def run_ip(*arguments: object) -> None:
    subprocess.run(in_namespace("ip", *arguments), check=True)


def find_pids(name: str) -> list[int]:
    """Return the processes of a machine. Its kernel and its programs all have the kernel's command line."""
    marker, pids = f"umid={NAME}-{name}".encode(), []
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # The process has exited meanwhile.
            if marker in (entry / "cmdline").read_bytes().split(b"\0"):
                pids.append(int(entry.name))
    return pids


def is_on(name: str) -> bool:
    return bool(find_pids(name))


def create_networks() -> None:
    if subprocess.run(in_namespace("true"), stderr=subprocess.DEVNULL, check=False).returncode == 0:
        return
    subprocess.run(["ip", "netns", "add", NAME], check=True)
    run_ip("link", "set", "lo", "up")
    for network in NETWORKS:
        run_ip("link", "add", network, "type", "bridge", "mcast_snooping", 0)
        run_ip("link", "set", network, "up")
    run_ip("address", "add", f"{FENCE_DEVICE_ADDRESS[0]}/24", "dev", "adm")


def prepare_for_amx(directory: Path, name: str) -> list[str]:
    """Return the command prefix that the kernel needs on a CPU with AMX, and compile its library in `directory`."""
    if "amx_tile" not in Path("/proc/cpuinfo").read_text():
        return []
    library = directory / f"{name}.pad_xstate.so"
    if not library.exists():
        source = Path(__file__).with_name("pad_xstate.c")
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-Wl,-z,now", "-o", library, source], check=True)
    return ["env", f"LD_PRELOAD={library}"]


def attach_disks(name: str) -> list[str]:
    """Create the machine's disks if they are missing, and return their kernel options."""
    options = [f"ubd0={RUN}/{name}.root,{IMAGE_DIRECTORY}/base.raw"]
    for index in range(1, MACHINES[name].disks + 1):
        disk = RUN / f"{name}.disk{index}"
        if not disk.exists():
            disk.touch()
            os.truncate(disk, DISK_BYTES)
        options.append(f"ubd{index}={disk}")
    if name in CONTROLLERS:
        (shared_disk := RUN / "shared.disk").touch()
        os.truncate(shared_disk, DISK_BYTES)
        options.append(f"ubd{len(options)}c={shared_disk}")  # With `c`, the kernel does not lock the file.
    return options


def attach_interfaces(name: str) -> list[str]:
    """Connect the machine's tap devices to their bridges, and return their kernel options."""
    options = []
    for index, network in enumerate(MACHINES[name].networks):
        tap = f"{name}-{network}"
        if subprocess.run(in_namespace("ip", "link", "show", tap), capture_output=True, check=False).returncode:
            run_ip("tuntap", "add", "dev", tap, "mode", "tap")
        run_ip("link", "set", tap, "master", network, "up")
        mac = f"52:54:00:{NETWORKS.index(network):02x}:00:{MACHINES[name].number:02x}"
        options.append(f"vec{index}:transport=tap,ifname={tap},depth=64,gro=1,mac={mac}")
    return options


def power_on(name: str) -> None:
    shares: list[str] = json.loads((RUN / "shares").read_text())
    # The machine sees only this directory of the host. It holds read-only mounts that no other process has.
    hostfs = RUN / f"{name}.host"
    sources = {"laboratory": str(GUEST_FILES)} | {f"share{index}": path for index, path in enumerate(shares)}
    script = ""
    for mount_name, source in sources.items():
        (hostfs / mount_name).mkdir(parents=True, exist_ok=True)
        target = shlex.quote(str(hostfs / mount_name))
        script += f"mount --bind {shlex.quote(source)} {target} && mount -o remount,bind,ro {target} && "
    kernel = [
        *prepare_for_amx(RUN, name),
        str(IMAGE_DIRECTORY / "kernel"),
        f"mem={MACHINES[name].memory_mib}M",
        "root=/dev/ubda",
        "rw",
        f"systemd.hostname={name}",
        "con=null",
        "con0=null,fd:1",
        f"umid={NAME}-{name}",
        f"uml_dir={RUN}/uml/",
        *attach_disks(name),
        *([f"ssl1=tty:{RUN}/serial-{name}"] if name in CONTROLLERS else []),
        *attach_interfaces(name),
        f"hostfs={hostfs}",
        *(f"laboratory.share={path}" for path in shares),
        *(["laboratory.shelf"] if name == "shelf" or is_on("shelf") else []),
    ]
    with open(RUN / f"{name}.console", "a") as console:
        subprocess.Popen(
            in_namespace("sh", "-c", script + '"$@" 2>&1 | cat', "sh", *kernel),
            stdin=subprocess.DEVNULL,
            stdout=console,
            stderr=console,
            start_new_session=True,
            env={**os.environ, "TMPDIR": str(RUN)},
        )


def power_off(name: str) -> None:
    """Cut the power without warning, and return when no process of the machine is left."""
    (RUN / f"ssh-{name}").unlink(missing_ok=True)
    while pids := find_pids(name):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.01)


def switch_power(action: str, name: str) -> str:
    """Execute an action of the fence device, and return its reply."""
    if name not in MACHINES or not (RUN / f"{name}.root").exists():
        return f"error no plug {name}"
    if action in ("off", "reboot", "reset"):
        power_off(name)
    if action in ("on", "reboot", "reset") and not is_on(name):
        power_on(name)
    if action == "status":
        return "on" if is_on(name) else "off"
    return "ok"


def signal_kernel(name: str, number: signal.Signals) -> None:
    """Signal only the machine's kernel. It traces the machine's programs, and crashes if they get a signal that it did not send."""
    for pid in find_pids(name):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if "TracerPid:\t0\n" in Path(f"/proc/{pid}/status").read_text():
                os.kill(pid, number)


class FenceRequest(socketserver.StreamRequestHandler):
    """Serve one request of `fence_laboratory`: a line such as `off c1`, answered by a line such as `ok`."""

    def handle(self) -> None:
        request = self.rfile.readline().decode().split()
        match request:
            case ["list"]:
                reply = "\n".join(sorted(name for name in MACHINES if (RUN / f"{name}.root").exists()))
            case ["monitor"]:
                reply = "ok"
            case [("status" | "on" | "off" | "reboot") as action, name]:
                try:
                    reply = switch_power(action, name)
                except (OSError, subprocess.SubprocessError) as error:
                    reply = f"error {error}"
            case _:
                reply = "error expected ACTION [PLUG]"
        with open(RUN / "switch.log", "a") as log:
            print(f"{time.time():.3f} {self.client_address[0]} {' '.join(request)}: {reply!r}", file=log)
        self.wfile.write(reply.encode() + b"\n")


def run_null_modem() -> None:
    """Copy bytes between two pseudo-terminals, which are the controllers' serial ports."""
    masters, ports = zip(*(os.openpty() for _ in CONTROLLERS), strict=True)
    for name, master, port in zip(CONTROLLERS, masters, ports, strict=True):
        os.set_blocking(master, False)
        tty.setraw(port)
        (RUN / f"serial-{name}").unlink(missing_ok=True)
        (RUN / f"serial-{name}").symlink_to(os.ttyname(port))
    while True:
        for master in select.select(masters, [], [])[0]:
            other = 1 - masters.index(master)
            try:
                os.write(masters[other], os.read(master, 4096))
            except BlockingIOError:  # Nobody reads at the other end, so the bytes are lost, as on a real line.
                termios.tcflush(ports[other], termios.TCIFLUSH)


def serve_fence_device() -> None:
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    with socketserver.ThreadingTCPServer(FENCE_DEVICE_ADDRESS, FenceRequest) as server:
        (RUN / "switch.pid").write_text(str(os.getpid()))
        threading.Thread(target=run_null_modem, daemon=True).start()
        server.serve_forever()


def find_fence_device() -> int | None:
    """Return the PID of the fence device, or None if it is not running."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError, ValueError):
        pid = int((RUN / "switch.pid").read_text())
        if b"serve-switch" in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0"):
            return pid
    return None


def ssh_command(name: str, *argv: str) -> list[str]:
    options = [f"-o{option}" for option in (*SSH_OPTIONS, f"ControlPath={RUN}/ssh-{name}")]
    return in_namespace("ssh", "-i", IMAGE_DIRECTORY / "key", *options, f"root@10.77.0.{MACHINES[name].number}", *argv)


def start_lab(names: Sequence[str], shares: Sequence[str]) -> None:
    """Start the machines, and wait until they have booted."""
    if not (IMAGE_DIRECTORY / "base.raw").exists():
        raise SystemExit(f"{IMAGE_DIRECTORY} has no image yet: run {GUEST_FILES.parent}/build.sh")
    if (RUN / "serial-c2").is_symlink() and find_fence_device() is None:
        stop_lab()  # A run that was killed has left its disks behind.
    started = now()
    RUN.mkdir(exist_ok=True)
    (RUN / "shares").write_text(json.dumps(shares))
    create_networks()
    if not (RUN / "switch.pid").exists():
        with open(RUN / "switch.errors", "w") as errors:
            subprocess.Popen(
                in_namespace(sys.executable, "-I", __file__, "serve-switch"),
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=errors,
            )
    while not (RUN / "serial-c2").is_symlink():
        if now() - started > BOOT_SECONDS_MAX:
            raise SystemExit(f"The fence device did not start; see {RUN}/switch.errors")
        time.sleep(0.05)
    for name in MACHINES:
        if name in names and not is_on(name):
            power_on(name)
    has_booted = "systemctl is-system-running --wait >/dev/null; systemctl is-active -q laboratory"
    for name in names:
        while subprocess.run(ssh_command(name, has_booted), capture_output=True, check=False).returncode:
            if now() - started > BOOT_SECONDS_MAX:
                raise SystemExit(f"{name} did not boot in {BOOT_SECONDS_MAX} s; see {RUN}/{name}.console")
            time.sleep(1)
        print(f"{name} is up after {now() - started:.0f} s")


def stop_lab() -> None:
    for name in MACHINES:
        power_off(name)
    if pid := find_fence_device():
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    subprocess.run(["ip", "netns", "del", NAME], stderr=subprocess.DEVNULL, check=False)
    shutil.rmtree(RUN, ignore_errors=True)


def main(argv: list[str]) -> int:
    shares = []
    while argv[:1] == ["up"] and "--share" in argv[:-1]:
        index = argv.index("--share")
        shares.append(os.path.realpath(argv[index + 1]))
        del argv[index : index + 2]
    match argv:
        case ["up", *names] if set(names) <= set(MACHINES):
            start_lab(names or list(MACHINES), shares)
        case ["down"]:
            stop_lab()
        case ["serve-switch"]:
            serve_fence_device()
        case ["ssh", name, *command] if name in MACHINES:
            return subprocess.run(ssh_command(name, *command), check=False).returncode
        case [("on" | "off" | "reset" | "status") as action, name]:
            print(switch_power(action, name))
        case [("freeze" | "thaw") as action, name] if name in MACHINES:
            signal_kernel(name, signal.SIGSTOP if action == "freeze" else signal.SIGCONT)
        case [("cut" | "join") as action, name, network] if name in MACHINES and network in NETWORKS:
            run_ip("link", "set", f"{name}-{network}", *(["nomaster"] if action == "cut" else ["master", network]))
        case ["console", name] if name in MACHINES:
            sys.stdout.write((RUN / f"{name}.console").read_text(errors="replace"))
        case _:
            print(__doc__, file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
