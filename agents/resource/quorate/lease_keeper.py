"""The keeper of ocf:quorate:lock: the process that renews the lease, reports its loss, and self-fences the node."""

import json
import os
import signal
import subprocess
import threading
import time

from lease_client import Silent
from lease_parameters import node_name
from lease_state import MS, now, started_at
from ocf_contract import GENERIC, SUCCESS, Failure

IN_FLIGHT_MAX = 4  # the most requests in flight, which matters when a name server or the service hangs
EARLY_MS = 100  # the keeper gives up this long before the monitor would consider it overdue
POLL_SECONDS = 0.05  # the keeper's longest sleep, and so its delay in noticing a resume from suspend
FENCE_BEFORE_MS = 200  # self-fencing begins this long before the usable part of the lease ends
INITIAL_PID_NAMESPACE = 0xEFFFFFFC


class Keeper:
    """Renews the lease, in a process of its own. Requests run in threads, so that none can delay self-fencing."""

    def __init__(self, configuration, service, state, report):
        self.c = configuration
        self.service = service
        self.state = state
        self.report = report  # sends (code, reason) to the start action, once
        self.changed = threading.Condition()
        self.answers = []
        self.in_flight = 0
        self.last_request_at = 0
        self.token = 0
        self.asked_at = 0
        self.phase = "wanted"  # then held, then lost
        self.reason = ""
        self.is_stopping = False
        self.child = None

    def stop(self, *_):
        self.is_stopping = True

    def resolve_periodically(self):
        """Keep resolving the host name. This has its own thread, so that a hanging name server delays no request."""
        while not self.is_stopping:
            try:
                self.service.resolve()
            except (OSError, UnicodeError) as error:
                if not self.service.addresses:
                    self.reason = f"{self.c.url}: {getattr(error, 'strerror', None) or error}"
            time.sleep(self.c.interval_ms / 1000)

    def run(self, start_deadline):
        threading.Thread(target=self.resolve_periodically, daemon=True).start()
        while not self.is_stopping:
            at = now()
            for answer in self.take_answers():
                self.on_answer(*answer)
            if self.phase == "wanted" and at >= start_deadline:
                self.report(GENERIC, self.reason or f"{self.c.url}: no answer")
                return
            if self.phase == "failed":
                return
            if self.phase == "held" and at >= self.asked_at + (self.c.give_up_ms - EARLY_MS) * MS:
                self.on_lock_lost(self.reason or f"{self.c.url}: no answer")
            if self.phase == "lost" and at >= self.asked_at + (self.c.usable_ms - FENCE_BEFORE_MS) * MS:
                self.fence()
            is_due = at >= self.last_request_at + self.interval() * MS and self.in_flight < IN_FLIGHT_MAX
            if self.phase in ("wanted", "held") and is_due and self.service.addresses:
                self.start_request("renew" if self.phase == "held" else "acquire")
            self.reap()
            with self.changed:
                if not self.answers:
                    self.changed.wait(POLL_SECONDS)
        self.release()

    def interval(self):
        """Return the time between requests in ms. While a request is in flight, it is at least the timeout."""
        return max(self.c.interval_ms, self.c.timeout_ms) if self.in_flight else self.c.interval_ms

    def take_answers(self):
        with self.changed:
            answers, self.answers = self.answers, []
        return answers

    def start_request(self, operation):
        self.in_flight += 1
        self.last_request_at = now()
        threading.Thread(target=self.ask, args=(operation, self.token, self.last_request_at), daemon=True).start()

    def ask(self, operation, token, asked_at):
        try:
            kind, value = "told", self.service.ask(operation, token)
        except Silent as error:
            kind, value = "silent", str(error)
        except Failure as error:
            kind, value = "failed", error
        except Exception as error:  # a thread that died silently would look like a slow service
            kind, value = "silent", f"{type(error).__name__}: {error}"
        with self.changed:
            self.answers.append((operation, token, asked_at, kind, value))
            self.changed.notify()

    def on_answer(self, operation, token, asked_at, kind, value):
        self.in_flight -= 1
        if self.phase not in ("wanted", "held"):
            return
        if kind == "told" and value[0]:
            if now() < asked_at + self.c.give_up_ms * MS:
                self.on_granted(asked_at, value[1])
        elif kind == "told" and self.phase == "held" and operation == "renew":
            if value[1] and value[1] != token:  # a delayed acquire request was granted; renew with its token at once
                self.token, self.last_request_at = value[1], 0
            elif token == self.token:
                self.on_lock_lost(value[2])
        elif kind == "told":
            self.reason = value[2]
        elif kind == "failed" and self.phase == "wanted":
            self.report(value.code, str(value))
            self.phase = "failed"
        else:
            self.reason = str(value)

    def on_granted(self, asked_at, token):
        self.asked_at = max(self.asked_at, asked_at)
        self.token = token or self.token
        self.reason = ""
        is_first = self.phase == "wanted"
        self.phase = "held"
        self.write()
        if is_first:
            self.report(SUCCESS, "")

    def on_lock_lost(self, reason):
        self.phase = "lost"
        self.reason = f"the lock could not be renewed: {reason}"
        self.write()
        try:  # the monitor would notice too, but this is faster
            self.child = subprocess.Popen(
                ["crm_resource", "--fail", "--resource", self.c.resource, "--node", node_name()],
                env={**os.environ, "QUORATE_FAIL_REASON": self.reason},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
        except OSError:
            self.child = None

    def reap(self):
        if self.child is not None and self.child.poll() is not None:
            self.child = None

    def write(self):
        try:
            self.state.write(
                pid=os.getpid(),
                started=started_at(os.getpid()),
                is_held=self.phase == "held",
                asked_at=self.asked_at,
                token=self.token,
                reason=self.reason,
            )
        except OSError as error:
            self.reason = f"{self.state.path}: {error.strerror}"  # the monitor will see that the file is stale

    def fence(self):
        if self.c.on_loss != "nothing":
            self_fence(self.c.on_loss == "poweroff")
        self.phase = "over"

    def release(self):
        if self.asked_at:
            try:
                self.service.ask("release", self.token)
            except (Silent, Failure):
                pass  # the lease will expire anyway


def self_fence(off):
    """Self-fence this node.

    In a child PID namespace, reboot(2) terminates that namespace. Otherwise the kernel is told to reboot immediately,
    even if `off` is set: before a power-off the kernel flushes every disk's cache, and with a slow disk the services
    would keep running meanwhile.
    """
    if os.stat("/proc/self/ns/pid").st_ino != INITIAL_PID_NAMESPACE:
        import ctypes

        ctypes.CDLL(None, use_errno=True).reboot(0x4321FEDC if off else 0x01234567)
    try:
        with open("/proc/sysrq-trigger", "w") as file:
            file.write("b")
    except OSError:
        subprocess.Popen(["reboot", "-f", "-f"], stdin=subprocess.DEVNULL)


def raise_priority():
    """Lock the memory and use real-time scheduling, where permitted, so that load cannot delay self-fencing."""
    threading.stack_size(256 * 1024)
    try:
        import ctypes

        ctypes.CDLL(None, use_errno=True).mlockall(3)
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except (OSError, ImportError, AttributeError):
        pass


def run_keeper(configuration, service, state, pipe, start_deadline):
    """Run the keeper in the forked process. This never returns."""
    code = 1
    try:
        os.setsid()
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(null, descriptor)
        os.chdir("/")

        def report(code, reason):
            try:
                os.write(pipe, json.dumps([code, reason]).encode())
                os.close(pipe)
            except OSError:
                os._exit(1)  # the start action is gone, so nobody knows about this keeper

        keeper = Keeper(configuration, service, state, report)
        signal.signal(signal.SIGTERM, keeper.stop)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        raise_priority()
        keeper.run(start_deadline)
        code = 0
    finally:
        os._exit(code)
