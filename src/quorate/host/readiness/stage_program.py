"""The stage: runs programs that only want to check something where whatever they write vanishes.

The command is `unshare --mount [--net] --propagation private -- python -IBS stage_program.py`. On standard input is the task as JSON:
`{"disks": [...], "folders": [...], "runs": [{"argv": [...], "environ": {...}, "user": NAME, "seconds": N}], "net": bool}`.
It answers with `{"runs": [[CODE or null, OUTPUT], ...], "made": [...]}`. Where the stage cannot be set up it runs nothing, and answers with
`{"refused": WHY}`.

1. `/tmp` becomes a memory disk; `/etc`, `/var` and `/run`, with what is mounted below them, become overlays over it.
2. Mount points of disks that are mounted on another node (`disks`) get an empty one, with the folders that the service expects there.
3. With a network of its own, every address can be bound there.

It runs apart from the rest of the program, so it uses the standard library alone.
"""

from __future__ import annotations

import fcntl
import json
import os
import pwd
import signal
import socket
import struct
import subprocess
import sys
from typing import Any

COVERED = ("/etc", "/var", "/run")
ROOM = "/tmp/.quorate-stage"  # noqa: S108 - on a memory disk that nobody else sees
TEXT_MAX = 4000
MADE_MAX = 50
MOUNTS_MAX = 60
IGNORED_KINDS = (
    "proc",
    "sysfs",
    "cgroup",
    "cgroup2",
    "nsfs",
    "autofs",
    "mqueue",
    "devpts",
    "rpc_pipefs",
    "nfsd",
    "fuse.lxcfs",
)
SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP = 0x8913, 0x8914, 1
KILL_GROUP = signal.SIGKILL


class RefusedError(Exception):
    """The stage cannot be set up; one sentence."""


def mount(*arguments: str) -> None:
    done = subprocess.run(["mount", *arguments], capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    if done.returncode:
        raise RefusedError(" ".join((done.stderr or done.stdout).split())[:300])


def mounted() -> list[str]:
    """The mount points at and below the covered folders, the upper ones first; each place once."""
    found: dict[str, None] = dict.fromkeys(os.path.realpath(folder) for folder in COVERED if os.path.isdir(folder))
    with open("/proc/self/mountinfo") as file:
        rows = [line.split() for line in file]
    for row in rows:
        place, kind = row[4].encode().decode("unicode_escape"), row[row.index("-") + 1]
        if (
            any(place.startswith(folder + "/") for folder in tuple(found)[: len(COVERED)])
            and kind not in IGNORED_KINDS
            and os.path.isdir(place)
        ):
            found[place] = None
    return sorted(found, key=lambda place: place.count("/"))


def cover() -> list[tuple[str, str]]:
    """Cover the folders with overlays. Return (folder, where what is written to it goes) of each."""
    mount("-t", "tmpfs", "-o", "mode=1777,size=64m", "quorate-stage", "/tmp")
    os.mkdir(ROOM, 0o700)
    places = mounted()
    if len(places) > MOUNTS_MAX:
        raise RefusedError(f"{len(places)} file systems are mounted below {', '.join(COVERED)}")
    layers = []
    for number, place in enumerate(places):
        base = f"{ROOM}/{number}"
        for part in ("lower", "upper", "work"):
            os.makedirs(f"{base}/{part}")
        found = os.stat(place)
        os.chmod(f"{base}/upper", found.st_mode & 0o7777)
        os.chown(f"{base}/upper", found.st_uid, found.st_gid)
        mount("--bind", place, f"{base}/lower")  # before anything covers it
        layers.append((place, base))
    for place, base in layers:
        if os.path.isdir(place):
            mount(
                "-t",
                "overlay",
                "-o",
                f"lowerdir={base}/lower,upperdir={base}/upper,workdir={base}/work",
                "quorate-stage",
                place,
            )
    return [(place, f"{base}/upper") for place, base in layers]


def furnish(disks: list[str], folders: list[str]) -> None:
    """Mount empty disks in place of those that are on another node."""
    for disk in disks:
        if os.path.isdir(disk):
            mount("-t", "tmpfs", "-o", "mode=1777,size=16m", "quorate-stage", disk)
    for folder in folders:
        if any(folder.startswith(disk.rstrip("/") + "/") for disk in disks) and not os.path.lexists(folder):
            os.makedirs(folder, exist_ok=True)
            os.chmod(folder, 0o1777)


def open_network() -> None:
    """Set up this process's own network: the loopback is up, and addresses that are on another node can be bound."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
        asked = struct.pack("16sH14x", b"lo", 0)
        flags = struct.unpack("16sH14x", fcntl.ioctl(own, SIOCGIFFLAGS, asked))[1]
        fcntl.ioctl(own, SIOCSIFFLAGS, struct.pack("16sH14x", b"lo", flags | IFF_UP))
    for version in ("ipv4", "ipv6"):
        path = f"/proc/sys/net/{version}/ip_nonlocal_bind"
        if os.path.exists(path):
            with open(path, "w") as file:
                file.write("1")


def perform(run: dict) -> list:  # type: ignore[type-arg]  # as JSON has it
    """Exit code (None: too late) and what it has said."""
    identity: dict[str, Any] = {}
    if run.get("user"):
        try:
            found = pwd.getpwnam(run["user"])
        except KeyError:
            return [-1, f"there is no user {run['user']}"]
        identity = {
            "user": found.pw_uid,
            "group": found.pw_gid,
            "extra_groups": os.getgrouplist(found.pw_name, found.pw_gid),
        }
    try:
        child = subprocess.Popen(
            run["argv"], env=run["environ"], cwd="/", stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            start_new_session=True, **identity,
        )  # fmt: skip
    except OSError as error:
        return [-1, f"{run['argv'][0]}: {error.strerror}"]
    code = None
    try:
        out, _ = child.communicate(timeout=run["seconds"])
        code = child.returncode
    except subprocess.TimeoutExpired:
        os.killpg(child.pid, KILL_GROUP)
        out, _ = child.communicate()
    return [code, out[-TEXT_MAX:].decode(errors="replace")]


def made(layers: list[tuple[str, str]]) -> list[str]:
    """Folders that were not there, and were needed."""
    found = []
    for place, upper in layers:
        for folder, names, _ in os.walk(upper):
            for name in names:
                inner = os.path.relpath(os.path.join(folder, name), upper)
                lower = os.path.join(os.path.dirname(upper), "lower", inner)
                if not os.path.lexists(lower):
                    found.append(os.path.join(place, inner))
    return found[:MADE_MAX]


def main() -> int:
    task = json.load(sys.stdin)
    try:
        layers = cover()
        furnish(task["disks"], task["folders"])
        before = set(made(layers))
        if task["net"]:
            open_network()
    except (RefusedError, OSError) as error:
        json.dump({"refused": str(error)}, sys.stdout)
        return 0
    agent, *others = task["runs"]
    runs = [perform(agent)]
    needed = [path for path in made(layers) if path not in before]  # by the agent: a service makes its own folders
    runs += [perform(run) for run in others]
    json.dump({"runs": runs, "made": needed}, sys.stdout)
    return 0


if __name__ == "__main__":
    sys.exit(main())
