"""Kill part of a service on this node, and report what its agent did and when the service answered again.

Usage, as root on the node: `python death.py AGENT KIND WHAT PORT SENT ANSWER PATIENCE`

KIND selects the fault, and determines the meaning of WHAT:
- `first` kills the main process, `worker` one of its children, `all` the whole process tree including its supervisors,
  and `unit` the process of a systemd unit. WHAT is the pid file.
- `address` deletes the IP address WHAT.
- `mount` unmounts the mount point WHAT.

SENT and ANSWER are a client's request and the expected reply, in hexadecimal. PATIENCE is the timeout in seconds. The
output is JSON with times in seconds after the fault: `monitor`, `stop` and `start` with their beginning and end, and
`answer`. Whatever did not happen is omitted. The script uses only the standard library.

`python death.py --ask NAME,KIND,WHAT,PORT,SENT,ANSWER ...` kills nothing. It prints the name of each service that
answers now.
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

POLL_S, ASK_S = 0.01, 0.03
QUIET_S = 5.0  # the service counts as not restarted once it has answered this long without a stop
LATE_S = 20.0  # how long to wait for an answer after the start has finished
ACTIONS = (b"monitor", b"stop", b"start")
CALLS = {"LoadUnit": "monitor", "GetUnit": "monitor", "StopUnit": "stop", "StartUnit": "start"}

Times = dict[str, list[float]]  # action -> start time and end time of its first run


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
        int(child)
        for task in os.listdir(f"/proc/{pid}/task")
        for child in read(f"/proc/{pid}/task/{task}/children").split()
    ]


def process_tree(pid: int) -> list[int]:
    """Return the whole process tree around `pid`, parents first.

    It includes the shells and supervisors that started the process, because they would restart it.
    """
    while (ancestor := parent(pid)) > 1:
        pid = ancestor
    tree = [pid]
    for member in tree:
        with contextlib.suppress(OSError):  # the process has exited
            tree += children(member)
    return tree


def main_pid(pid_file: str) -> int:
    return int(next(iter(read(pid_file).split()), 0))


def inject_fault(kind: str, what: str) -> float:
    """Inject the fault and return its time."""
    if kind in ("address", "mount"):
        began = now()
        subprocess.run(
            ["ip", "address", "delete", f"{what}/24", "dev", "eth0"] if kind == "address" else ["umount", what],
            check=True,
        )
        return began
    pid = main_pid(what)
    if not pid:
        sys.exit(f"{what} names no process")
    victims = process_tree(pid) if kind == "all" else [random.choice(children(pid))] if kind == "worker" else [pid]
    began = now()
    for victim in victims:
        with contextlib.suppress(ProcessLookupError):  # a worker may have exited along with its main process
            os.kill(victim, signal.SIGKILL)
    return began


class Agent:
    """Observes a resource agent's actions by watching its processes."""

    def __init__(self, name: str) -> None:
        self.times: Times = {}
        self._name = f"/{name}".encode()
        self._running: dict[str, int] = {}
        self._old_pids: set[str] = set()

    def _action(self, pid: int) -> str:
        """Return the action if `pid` runs the agent's script, or "" for a process that launches it or that it runs."""
        argv = read(f"/proc/{pid}/cmdline").split(b"\0")
        return argv[2].decode() if len(argv) > 2 and argv[1].endswith(self._name) and argv[2] in ACTIONS else ""

    def wait_until_idle(self) -> None:
        while any(self._action(int(pid)) for pid in os.listdir("/proc") if pid.isdigit()):
            time.sleep(POLL_S)
        self._old_pids = set(os.listdir("/proc"))

    def poll(self) -> None:
        for action, pid in list(self._running.items()):
            if not read(f"/proc/{pid}/cmdline"):
                self.times[action].append(now())
                del self._running[action]
        for pid in sorted(map(int, set(os.listdir("/proc")) - self._old_pids)):
            if (action := self._action(pid)) and action not in self.times and not self._action(parent(pid)):
                self.times[action], self._running[action] = [now()], pid

    def close(self) -> None:
        pass


class Unit:
    """Observes the actions on a systemd unit through D-Bus.

    A query marks the beginning of a monitor. A stop or a start lasts as long as its job.
    """

    def __init__(self) -> None:
        self.times: Times = {}
        self._last_message_at = now()
        self._bus = subprocess.Popen(["dbus-monitor", "--system", "--profile"], stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        for line in self._bus.stdout or ():
            self._last_message_at, member = now(), line.split()[-1]
            if line.startswith("mc") and member in CALLS:
                self.times.setdefault(CALLS[member], [self._last_message_at])
            elif member == "JobRemoved":
                for times in (self.times.get(action, []) for action in ("stop", "start")):
                    if len(times) == 1:
                        times.append(self._last_message_at)

    def wait_until_idle(self) -> None:
        while now() < self._last_message_at + 1:
            time.sleep(POLL_S)
        self.times.clear()

    def poll(self) -> None:
        pass

    def close(self) -> None:
        self._bus.kill()
        self._bus.wait()


class Client:
    """Polls the service. `since` is when its current run of successful polls began, or 0 if the last one failed."""

    def __init__(self, kind: str, what: str, port: int, sent: bytes, answer: bytes) -> None:
        self.since = 0.0
        self._kind, self._what, self._port, self._sent, self._answer = kind, what, port, sent, answer
        self._killed_pid = main_pid(what) if kind in ("first", "all", "unit") else 0

    def poll_forever(self) -> None:
        while True:
            self.since = (self.since or now()) if self.is_served() else 0.0
            time.sleep(10 * ASK_S if self.since and now() > self.since + 0.5 else ASK_S)

    def is_served(self) -> bool:
        """Return whether the service answers. Answers from the orphaned workers of a dead main process do not count."""
        if self._kind == "mount":
            return f" {self._what} ".encode() in read("/proc/self/mounts")
        if self._killed_pid and main_pid(self._what) in (0, self._killed_pid):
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
    # Real-time priority, so that load delays the service and not the observer.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    client = Client(kind, what, int(port), bytes.fromhex(sent), bytes.fromhex(answer))
    with contextlib.closing(Unit() if kind == "unit" else Agent(name)) as actions:
        actions.wait_until_idle()
        began = inject_fault(kind, what)
        threading.Thread(target=client.poll_forever, daemon=True).start()
        while not is_over(actions.times, since := client.since) and now() < began + float(patience):
            actions.poll()
            time.sleep(POLL_S)
    report: dict[str, object] = {action: [at - began for at in times] for action, times in actions.times.items()}
    print(json.dumps(report | ({"answer": since - began} if since else {})))


if __name__ == "__main__":
    main()
