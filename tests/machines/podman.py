"""A stand-in for `podman` in laboratory nodes: the commands that the agent ocf:heartbeat:podman calls, and `kill`.

A container has its own processes, mounts and /run, and does not see the files of the cluster in /etc/quorate. Its image is the node's file
system, and its network is the node's. The only image is IMAGE; nothing is ever pulled.
"""

from __future__ import annotations

import argparse
import ctypes
import os
import select
import signal
import sys
from pathlib import Path
from typing import NoReturn

IMAGE = "localhost/quorate-test"
CONTAINERS = Path("/run/containers")
NO_SUCH, NOT_RUNNING = 125, 126
_NEW_MOUNTS, _NEW_PROCESSES, _BIND, _PRIVATE_BELOW = 0x20000, 0x20000000, 0x1000, 0x44000
_LIBC = ctypes.CDLL(None, use_errno=True)


def _checked(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _mount(source: str, target: str, kind: str = "", flags: int = 0) -> None:
    _checked(_LIBC.mount(source.encode(), target.encode(), kind.encode(), ctypes.c_ulong(flags), None))


def _become(given: argparse.Namespace) -> NoReturn:
    """The first process of a container."""
    _checked(_LIBC.unshare(_NEW_MOUNTS))
    _mount("none", "/", flags=_PRIVATE_BELOW)
    volumes = [(os.open(source, os.O_PATH), target) for source, target, *_ in (each.split(":") for each in given.v)]
    _mount("proc", "/proc", "proc")
    for place in ("/run", "/etc/quorate"):
        _mount("tmpfs", place, "tmpfs")
    for source, target in volumes:
        path = f"/proc/self/fd/{source}"
        Path(target).mkdir(parents=True, exist_ok=True) if os.path.isdir(path) else Path(target).touch()
        _mount(path, target, flags=_BIND)
    environment = {"PATH": os.environ["PATH"]} | dict(each.split("=", 1) for each in given.e)
    os.execve(given.command[0], given.command, environment)


def run(words: list[str]) -> int:
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("-d", action="store_true")
    for option in ("--name", "--net", "-h", "-p", "-e", "-v", "--add-host"):
        parser.add_argument(option, action="append", default=[])
    parser.add_argument("image")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    given = parser.parse_args(words)
    if missing := [each for each in given.v if not os.path.exists(each.partition(":")[0])]:
        print(f"Error: statfs {missing[0]}: no such file or directory", file=sys.stderr)
        return NO_SUCH
    CONTAINERS.mkdir(exist_ok=True)
    begun, tell = os.pipe()
    if os.fork():
        os.close(tell)
        os.read(begun, 1)
        return 0
    os.setsid()  # from here on as conmon: it stays beside the container, and ends with it
    output = os.open(CONTAINERS / f"{given.name[0]}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for stream in (1, 2):
        os.dup2(output, stream)
    _checked(_LIBC.unshare(_NEW_PROCESSES))
    first = os.fork()
    if not first:
        _become(given)
    (CONTAINERS / given.name[0]).write_text(str(first))
    os.close(tell)
    os.waitpid(first, 0)
    (CONTAINERS / given.name[0]).write_text("")
    os._exit(0)


def end(pid: int, patience_s: float) -> None:
    try:
        process = os.pidfd_open(pid)
        for number, wait_s in ((signal.SIGTERM, patience_s), (signal.SIGKILL, 60.0)):
            if wait_s:
                signal.pidfd_send_signal(process, number)
            if select.select([process], [], [], wait_s)[0]:
                return
    except ProcessLookupError:
        return  # it has just ended


def main(verb: str, *words: str) -> int:
    if verb == "run":
        return run(list(words))
    if verb in ("image", "pull"):
        return 0 if words[-1] == IMAGE else 1
    file = CONTAINERS / next(word for word in words if not word.startswith("-"))
    if not file.exists():
        return NO_SUCH
    pid = file.read_text()
    if verb == "exec":
        if not pid:
            return NOT_RUNNING
        if words[1:] != ("/bin/true",):
            os.execvp(
                "nsenter",
                ["nsenter", "--target", pid, "--mount", "--pid", "env", "-i", f"PATH={os.environ['PATH']}", *words[1:]],
            )
    elif verb == "rm":
        file.unlink()
    elif verb not in ("stop", "kill"):
        return NO_SUCH
    elif pid:
        end(int(pid), float(words[0].removeprefix("-t=")) if verb == "stop" else 0)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
