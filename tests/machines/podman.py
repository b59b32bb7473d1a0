"""A stand-in for `podman` on lab nodes. It implements the commands that ocf:heartbeat:podman calls, and `kill`.

A container has its own PID namespace, mounts and /run, and cannot see the cluster's files in /etc/quorate. It uses the
node's file system and network. The only image is `IMAGE`, and nothing is ever pulled.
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
PIDFD_OPEN = 434
_NEW_MOUNTS, _NEW_PROCESSES, _BIND, _PRIVATE_BELOW = 0x20000, 0x20000000, 0x1000, 0x44000
_LIBC = ctypes.CDLL(None, use_errno=True)


def _check_errno(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _mount(source: str, target: str, kind: str = "", flags: int = 0) -> None:
    _check_errno(_LIBC.mount(source.encode(), target.encode(), kind.encode(), ctypes.c_ulong(flags), None))


def _exec_container(options: argparse.Namespace) -> NoReturn:
    """Set up the container's mounts, and execute its command as its main process."""
    _check_errno(_LIBC.unshare(_NEW_MOUNTS))
    _mount("none", "/", flags=_PRIVATE_BELOW)
    volumes = [(os.open(source, os.O_PATH), target) for source, target, *_ in (spec.split(":") for spec in options.v)]
    _mount("proc", "/proc", "proc")
    for directory in ("/run", "/etc/quorate"):
        _mount("tmpfs", directory, "tmpfs")
    for source, target in volumes:
        path = f"/proc/self/fd/{source}"
        Path(target).mkdir(parents=True, exist_ok=True) if os.path.isdir(path) else Path(target).touch()
        _mount(path, target, flags=_BIND)
    environment = {"PATH": os.environ["PATH"]} | dict(assignment.split("=", 1) for assignment in options.e)
    os.execve(options.command[0], options.command, environment)


def run(words: list[str]) -> int:
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("-d", action="store_true")
    for option in ("--name", "--net", "-h", "-p", "-e", "-v", "--add-host"):
        parser.add_argument(option, action="append", default=[])
    parser.add_argument("image")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args(words)
    if missing := [spec for spec in options.v if not os.path.exists(spec.partition(":")[0])]:
        print(f"Error: statfs {missing[0]}: no such file or directory", file=sys.stderr)
        return NO_SUCH
    CONTAINERS.mkdir(exist_ok=True)
    ready_read, ready_write = os.pipe()
    if os.fork():
        os.close(ready_write)
        os.read(ready_read, 1)
        return 0
    os.setsid()  # from here on this process acts as conmon: it waits for the container, and exits with it
    output = os.open(CONTAINERS / f"{options.name[0]}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for stream in (1, 2):
        os.dup2(output, stream)
    _check_errno(_LIBC.unshare(_NEW_PROCESSES))
    main_pid = os.fork()
    if not main_pid:
        _exec_container(options)
    (CONTAINERS / options.name[0]).write_text(str(main_pid))
    os.close(ready_write)
    os.waitpid(main_pid, 0)
    (CONTAINERS / options.name[0]).write_text("")
    os._exit(0)


def stop_process(pid: int, grace_s: float) -> None:
    """Send SIGTERM, and SIGKILL if the process is still running after `grace_s`. If that is 0, send only SIGKILL."""
    process = ctypes.CDLL(None).syscall(PIDFD_OPEN, pid, 0)  # Not every build of Python has `os.pidfd_open`.
    if process < 0:
        return  # it has just exited
    try:
        for number, wait_s in ((signal.SIGTERM, grace_s), (signal.SIGKILL, 60.0)):
            if wait_s:
                os.kill(pid, number)
            if select.select([process], [], [], wait_s)[0]:
                return
    except ProcessLookupError:
        return  # it has just exited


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
                [
                    "nsenter",
                    "--target",
                    pid,
                    "--mount",
                    "--pid",
                    "--root",
                    "--wd",
                    "env",
                    "-i",
                    f"PATH={os.environ['PATH']}",
                    *words[1:],
                ],
            )
    elif verb == "rm":
        file.unlink()
    elif verb not in ("stop", "kill"):
        return NO_SUCH
    elif pid:
        stop_process(int(pid), float(words[0].removeprefix("-t=")) if verb == "stop" else 0)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
