"""Ends something of one service of this node, and prints what its agent did then, and when the service answered again.

`python death.py AGENT KIND WHAT PORT SENT ANSWER PATIENCE`, as root on the node. WHAT: a pid file for `first` (its process), `worker` (one
of those below), `all` (all of them, with those above) and `unit` (the process of a systemd unit); an address for `address`; a place for
`mount`. SENT and ANSWER: bytes of a client and of the service, in hexadecimal. It prints JSON with seconds after the end: `monitor`, `stop`
and `start` with their begin and end, and `answer`. What did not happen is left out. It uses the standard library alone.

`python death.py --ask NAME,KIND,WHAT,PORT,SENT,ANSWER ...` kills nothing. It prints the name of each service that answers now.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time

LOOK_S, ASK_S = 0.01, 0.03
QUIET_S = 5.0  # for so long it must answer, and no stop begin, if the cluster is to have left it alone
LATE_S = 20.0  # after the end of a start
ACTIONS = (b"monitor", b"stop", b"start")
CALLS = {"LoadUnit": "monitor", "GetUnit": "monitor", "StopUnit": "stop", "StartUnit": "start"}

Times = dict[str, list[float]]  # action -> when its first run began, and when it ended


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError:
        return b""


def parent(pid: int) -> int:
    fields = read(f"/proc/{pid}/stat").rpartition(b")")[2].split()
    return int(fields[1]) if fields else 0


def children(pid: int) -> list[int]:
    return [
        int(each)
        for task in os.listdir(f"/proc/{pid}/task")
        for each in read(f"/proc/{pid}/task/{task}/children").split()
    ]


def family(pid: int) -> list[int]:
    """With the shells and supervisors that have started it, the first ones first: they would start it again."""
    while (above := parent(pid)) > 1:
        pid = above
    found = [pid]
    for each in found:
        with contextlib.suppress(OSError):  # it has ended
            found += children(each)
    return found


def first_process(pid_file: str) -> int:
    return int(next(iter(read(pid_file).split()), 0))


def end(kind: str, what: str) -> float:
    """Returns when."""
    if kind in ("address", "mount"):
        began = now()
        subprocess.run(
            ["ip", "address", "delete", f"{what}/24", "dev", "eth0"] if kind == "address" else ["umount", what],
            check=True,
        )
        return began
    pid = first_process(what)
    if not pid:
        sys.exit(f"{what} names no process")
    doomed = family(pid) if kind == "all" else [random.choice(children(pid))] if kind == "worker" else [pid]
    began = now()
    for each in doomed:
        with contextlib.suppress(ProcessLookupError):  # a worker that has ended with its first process
            os.kill(each, signal.SIGKILL)
    return began


class Agent:
    """Sees the actions of an agent by its processes."""

    def __init__(self, name: str) -> None:
        self.times: Times = {}
        self._name = f"/{name}".encode()
        self._running: dict[str, int] = {}
        self._lasting: set[str] = set()

    def _action(self, pid: int) -> str:
        """Of the agent's own shell: neither what starts it, nor what it starts."""
        words = read(f"/proc/{pid}/cmdline").split(b"\0")
        return words[2].decode() if len(words) > 2 and words[1].endswith(self._name) and words[2] in ACTIONS else ""

    def wait_for_rest(self) -> None:
        while any(self._action(int(pid)) for pid in os.listdir("/proc") if pid.isdigit()):
            time.sleep(LOOK_S)
        self._lasting = set(os.listdir("/proc"))

    def look(self) -> None:
        for action, pid in list(self._running.items()):
            if not read(f"/proc/{pid}/cmdline"):
                self.times[action].append(now())
                del self._running[action]
        for pid in sorted(map(int, set(os.listdir("/proc")) - self._lasting)):
            if (action := self._action(pid)) and action not in self.times and not self._action(parent(pid)):
                self.times[action], self._running[action] = [now()], pid

    def close(self) -> None:
        pass


class Unit:
    """Sees the actions on a unit by the messages on the bus: a question begins a monitor; a stop and a start last as long as their job."""

    def __init__(self) -> None:
        self.times: Times = {}
        self._heard = now()
        self._bus = subprocess.Popen(["dbus-monitor", "--system", "--profile"], stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        for line in self._bus.stdout or ():
            self._heard, member = now(), line.split()[-1]
            if line.startswith("mc") and member in CALLS:
                self.times.setdefault(CALLS[member], [self._heard])
            elif member == "JobRemoved":
                for times in (self.times.get(action, []) for action in ("stop", "start")):
                    if len(times) == 1:
                        times.append(self._heard)

    def wait_for_rest(self) -> None:
        while now() < self._heard + 1:
            time.sleep(LOOK_S)
        self.times.clear()

    def look(self) -> None:
        pass

    def close(self) -> None:
        self._bus.kill()
        self._bus.wait()


class Client:
    """Asks again and again. `since`: from when each question was answered; 0: the last one was not."""

    def __init__(self, kind: str, what: str, port: int, sent: bytes, answer: bytes) -> None:
        self.since = 0.0
        self._kind, self._what, self._port, self._sent, self._answer = kind, what, port, sent, answer
        self._former = first_process(what) if kind in ("first", "all", "unit") else 0

    def ask_always(self) -> None:
        while True:
            self.since = (self.since or now()) if self.is_served() else 0.0
            time.sleep(10 * ASK_S if self.since and now() > self.since + 0.5 else ASK_S)

    def is_served(self) -> bool:
        """What the workers of a dead first process answer does not count."""
        if self._kind == "mount":
            return f" {self._what} ".encode() in read("/proc/self/mounts")
        if self._former and first_process(self._what) in (0, self._former):
            return False
        with socket.socket() as probe:
            try:
                if self._kind == "address":
                    probe.bind((self._what, 0))
                    return True
                probe.settimeout(10)
                probe.connect(("127.0.0.1", self._port))
                probe.sendall(self._sent)
                return self._answer in probe.recv(4096)
            except OSError:
                return False


def is_over(times: Times, since: float) -> bool:
    if len(times.get("start", ())) == 2:
        return bool(since) or now() > times["start"][1] + LATE_S
    return bool(since) and not times.keys() & {"stop", "start"} and now() > since + QUIET_S


def print_served(questions: list[str]) -> None:
    for name, kind, what, port, sent, answer in (question.split(",") for question in questions):
        if Client(kind, what, int(port), bytes.fromhex(sent), bytes.fromhex(answer)).is_served():
            print(name)


def main() -> None:
    if sys.argv[1] == "--ask":
        print_served(sys.argv[2:])
        return
    name, kind, what, port, sent, answer, patience = sys.argv[1:]
    with contextlib.suppress(PermissionError):  # so that a busy machine delays what is measured, and not the clock
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    client = Client(kind, what, int(port), bytes.fromhex(sent), bytes.fromhex(answer))
    with contextlib.closing(Unit() if kind == "unit" else Agent(name)) as actions:
        actions.wait_for_rest()
        began = end(kind, what)
        threading.Thread(target=client.ask_always, daemon=True).start()
        while not is_over(actions.times, since := client.since) and now() < began + float(patience):
            actions.look()
            time.sleep(LOOK_S)
    found: dict[str, object] = {action: [at - began for at in times] for action, times in actions.times.items()}
    print(json.dumps(found | ({"answer": since - began} if since else {})))


if __name__ == "__main__":
    main()
