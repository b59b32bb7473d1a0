"""Disks, cgroups, networks and servers that a test creates to make an operation slow."""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.waiting import until

GROUPS = Path("/sys/fs/cgroup")


def run(*command: str) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


@contextlib.contextmanager
def operation(command: str, *before: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a shell command in its own process group, as an agent is run. `before` is a command prefix."""
    process = subprocess.Popen(
        [*before, "bash", "-c", f"{command}\ntrue"],
        start_new_session=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def below(pid: int) -> list[int]:
    """Return the PIDs of a process and all its descendants."""
    pids = [pid]
    for parent in pids:
        with contextlib.suppress(OSError):
            pids += map(int, Path(f"/proc/{parent}/task/{parent}/children").read_text().split())
    return pids


def does(pid: int, program: str, state: str = "S") -> bool:
    """Return whether the process or a descendant runs `program` and is in one of the given states."""
    for process in below(pid):
        with contextlib.suppress(OSError):
            text = Path(f"/proc/{process}/stat").read_text()
            if text.partition("(")[2].startswith(f"{program})") and text.rpartition(")")[2].split()[0] in state:
                return True
    return False


@contextlib.contextmanager
def disk(place: Path, size: str = "64M") -> Iterator[tuple[str, Path]]:
    """Create and mount a loop device with a file system. Yield the device and the mount point."""
    image, point = place.with_suffix(".image"), place
    run("truncate", "-s", size, str(image))
    run("mkfs.ext4", "-q", str(image))
    device = run("losetup", "-f", "--show", str(image))
    try:
        point.mkdir()
        run("mount", device, str(point))
        try:
            yield device, point
        finally:
            until(lambda: subprocess.run(["umount", str(point)], check=False, capture_output=True).returncode == 0)
    finally:
        run("losetup", "-d", device)


@contextlib.contextmanager
def frozen(point: Path) -> Iterator[None]:
    """Freeze a file system, so that all writes to it block."""
    run("fsfreeze", "-f", str(point))
    try:
        yield
    finally:
        run("fsfreeze", "-u", str(point))


@contextlib.contextmanager
def silent_file_system(point: Path) -> Iterator[None]:
    """Mount a FUSE file system that completes the handshake and then never replies. Source: `linux/fuse.h`."""
    point.mkdir()
    channel = os.open("/dev/fuse", os.O_RDWR)
    options = f"fd={channel},rootmode=40000,user_id=0,group_id=0".encode()
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.mount(b"silent", os.fsencode(point), b"fuse.silent", 0, options) == 0, os.strerror(ctypes.get_errno())
    try:
        request = os.read(channel, 1 << 17)
        unique = struct.unpack_from("=Q", request, 8)[0]
        body = struct.pack("=IIIIHHIIHHI", 7, 31, 65536, 0, 12, 9, 4096, 1, 0, 0, 0) + bytes(24)
        os.write(channel, struct.pack("=IiQ", 16 + len(body), 0, unique) + body)
        yield
    finally:
        libc.umount2(os.fsencode(point), 2)
        os.close(channel)  # blocked processes get an error


@contextlib.contextmanager
def group(controller: str, **settings: str) -> Iterator[Path]:
    """Create a cgroup (v1). In the names of settings, "__" stands for a dot."""
    if not (GROUPS / controller / "tasks").exists():
        pytest.skip(f"cgroup version 1 has no {controller} controller here")
    cgroup = GROUPS / controller / f"slow-{os.getpid()}-{time.monotonic_ns()}"
    cgroup.mkdir()
    try:
        for name, value in settings.items():
            (cgroup / name.replace("__", ".")).write_text(value)
        yield cgroup
    finally:
        until(lambda: not (cgroup / "cgroup.procs").read_text())
        cgroup.rmdir()


@contextlib.contextmanager
def network() -> Iterator[str]:
    """Create a namespace in which 10.98.0.2 responds while the peer interface is up, and 10.98.0.9 never does."""
    name = f"slow-{os.getpid()}"
    far = f"{name}-far"
    run("ip", "netns", "add", name)
    run("ip", "netns", "add", far)
    try:
        run("ip", "-n", name, "link", "add", "near", "type", "veth", "peer", "name", "far", "netns", far)
        for where, link, address in ((name, "near", "10.98.0.1/24"), (far, "far", "10.98.0.2/24")):
            run("ip", "-n", where, "address", "add", address, "dev", link)
            for each in (link, "lo"):
                run("ip", "-n", where, "link", "set", each, "up")
        for host in ("2", "9"):
            hardware = (
                run("ip", "netns", "exec", far, "cat", "/sys/class/net/far/address")
                if host == "2"
                else "02:00:00:00:00:09"
            )
            run(
                "ip",
                "-n",
                name,
                "neighbour",
                "add",
                f"10.98.0.{host}",
                "lladdr",
                hardware,
                "dev",
                "near",
                "nud",
                "permanent",
            )
        yield name
    finally:
        run("ip", "netns", "del", name)
        run("ip", "netns", "del", far)


@contextlib.contextmanager
def server(*, answers: bool) -> Iterator[int]:
    """Run a loopback server that accepts connections and either echoes or stays silent. Yield its port."""
    listening = socket.create_server(("127.0.0.1", 0))
    connections: list[socket.socket] = []

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = listening.accept()
                connections.append(connection)
                if answers:
                    threading.Thread(target=_answer, args=(connection,), daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    try:
        yield listening.getsockname()[1]
    finally:
        with contextlib.suppress(OSError):
            listening.shutdown(socket.SHUT_RDWR)
        for open_socket in (listening, *connections):
            open_socket.close()


def _answer(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := connection.recv(4096):
            connection.sendall(data)
