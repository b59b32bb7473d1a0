"""The supervisor's part in `quorate reload`, which puts a newly installed version into use on a running node.

The supervisor is the parent of the node's other processes. A reload has three stages:
1. The running supervisor tests the installed version (`trial`). A failure here leaves everything unchanged, as does any
   other failure before the exec.
2. It execs the installed version (`handover`), while its children keep running.
3. The new supervisor replaces the children one at a time (`ProcessReplacement`).

Each step is reported to the waiting command (`reloading`).

A child is either a separately executed program or a fork of the supervisor. The successor of a program is started with
the option `WAIT`: it loads, but opens nothing until it gets `START_SIGNAL`. The child named "watchdog" is the watchdog
feeder.
"""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Callable, Generator
from pathlib import Path

import msgspec

from quorate._version import FULL_VERSION
from quorate.host.log import Log
from quorate.host.process.spare import START_SIGNAL, WAIT, is_ready
from quorate.host.process.stop_signals import REPLACEMENT_SIGNAL
from quorate.host.shared_memory.stamp import StampReader
from quorate.host.watchdog.device import HANDOVER_SIGNAL
from quorate.model import python
from quorate.model.ids import MILLISECOND, SECOND

from . import reloading
from .children import ChildProcess, send_signal
from .handover import BLOCKED_SIGNALS, Handover, child_record, hand_over
from .join_check import JoinCheck
from .listeners import Listeners

# After a reload, the old processes are replaced one at a time, in this order:
# 1. the engine (membership and messaging);
# 2. the manager (the main cluster process) and its scheduler;
# 3. the quorum disk processes and the watchdog feeder;
# 4. the processes that only serve requests.
#
# After steps 1 and 2, the reload waits until the previous membership, called the view, is restored. After step 1, the
# manager must also have joined it. An old program is stopped only when its successor is ready. If the successor fails to
# load, the old program keeps running.


POLL_NS = 20 * MILLISECOND  # The interval between two steps.
PAUSE_NS = 2 * SECOND  # A longer gap between two steps of the supervisor means that it did not run.
_SUCCESSOR_PREFIX = "next "
_LOAD_TIMEOUT_NS = 120 * SECOND  # How long a program may take to load.
_EXIT_WAIT_NS = {"engine": 800 * MILLISECOND, "manager": SECOND}
_EXIT_WAIT_NS_DEFAULT = 5 * SECOND
_ENGINE_LOSS_NOTICED_NS = 2 * SECOND  # By then the manager has noticed that its engine is gone.
_REJOIN_TIMEOUT_NS = 60 * SECOND  # The longest wait for the old view to return; it may have changed for another reason.
_REPLACEMENT_ORDER = ("engine", "manager", "disk-", "watchdog")

_Steps = Generator[None, None, None]


def _replacement_rank(name: str) -> int:
    return next(
        (rank for rank, prefix in enumerate(_REPLACEMENT_ORDER) if name.startswith(prefix)), len(_REPLACEMENT_ORDER)
    )


class ProcessReplacement:
    """Replaces the processes of the previous supervisor. Call `advance(now)` every `POLL_NS` until `is_finished`.

    `step` names the process that is being replaced, and `problems` lists what failed. While `is_between_engines` is
    true, the old engine has been stopped and the new one is waiting for `START_SIGNAL`. The caller must not abandon the
    replacement in that state.

    `liveness` reads the record in which the manager publishes its PID, its liveness timestamp and its view.
    """

    def __init__(
        self,
        children: dict[str, ChildProcess],
        start_child: Callable[[ChildProcess], None],
        liveness: StampReader,
        manager_socket: Path,
    ) -> None:
        self._manager_socket = manager_socket
        self.step = ""
        self.problems: list[str] = []
        self.is_finished = self.is_between_engines = False
        self._children, self._start_child, self._liveness = children, start_child, liveness
        self._old_pids = {  # Corosync is not part of this package, so it is not replaced.
            name: child.pid
            for name, child in children.items()
            if child.pid and not child.is_final and name != "corosync"
        }
        self._now = 0
        self._steps = self._replace_all()

    def advance(self, now: int) -> None:
        self._now = now
        try:
            next(self._steps)
        except StopIteration:
            self.is_finished = True

    def _replace_all(self) -> _Steps:
        for name in sorted(self._old_pids, key=_replacement_rank):
            if name not in self._children:  # A settings change has removed it.
                continue
            self.step = name
            if name == "engine":
                yield from self._replace_engine()
            elif name == "manager":
                yield from self._replace_manager()
            elif name == "watchdog":
                # The signal tells the old feeder that its successor is listening.
                yield from self._replace_program(name, HANDOVER_SIGNAL)
            elif name.startswith("disk-"):
                yield from self._replace_program(name)
            elif name != "scheduler":  # The scheduler is replaced together with the manager.
                yield from self._replace_fork(name)
        self.step = ""

    def _manager_view(self) -> int:
        """Return the current manager's view, one bit per node; 0 if it has not published one."""
        record = self._liveness.read_all()
        return 0 if record is None or record[0] != self._children["manager"].pid else record[2]

    def _wait_until(self, condition: Callable[[], bool], timeout_ns: int) -> _Steps:
        """Wait for the condition. One pause of the whole machine does not count against the timeout."""
        deadline, pause_ns = self._now + timeout_ns, 0
        while not condition() and self._now < deadline + pause_ns:
            polled_at = self._now
            yield
            if not pause_ns and self._now - polled_at > PAUSE_NS:
                pause_ns = self._now - polled_at

    def _replace_engine(self) -> _Steps:
        old_view = self._manager_view()
        yield from self._replace_program("engine")
        if self._is_replaced("engine"):
            yield from self._wait_until(lambda: not self._manager_view(), _ENGINE_LOSS_NOTICED_NS)
            # Wait until all members of the old view are back.
            yield from self._wait_until(lambda: not old_view & ~self._manager_view(), _REJOIN_TIMEOUT_NS)
            if old_view:
                with contextlib.closing(JoinCheck(self._manager_socket)) as check:
                    yield from self._wait_until(check.has_joined, _REJOIN_TIMEOUT_NS)

    def _replace_manager(self) -> _Steps:
        old_view = self._manager_view()
        self._restart("manager", REPLACEMENT_SIGNAL)
        self._restart("scheduler", signal.SIGKILL)
        yield from self._wait_until(
            lambda: self._children["manager"].pid != self._old_pids["manager"], _EXIT_WAIT_NS["manager"]
        )
        self._restart("manager", signal.SIGKILL)
        yield from self._wait_until(
            lambda: self._is_replaced("manager") and not old_view & ~self._manager_view(), _REJOIN_TIMEOUT_NS
        )

    def _is_replaced(self, name: str) -> bool:
        return self._children[name].pid not in (0, self._old_pids[name])

    def _restart(self, name: str, signal_number: signal.Signals) -> None:
        """Send a signal to an old process. When it has exited, the supervisor restarts it from the new files."""
        child = self._children.get(name)
        if child is not None and child.pid == self._old_pids.get(name):
            child.is_restart_requested = True
            send_signal(child.pid, signal_number)

    def _replace_fork(self, name: str) -> _Steps:
        self._restart(name, signal.SIGTERM)
        yield from self._wait_until(
            lambda: name not in self._children or self._is_replaced(name), _EXIT_WAIT_NS_DEFAULT
        )
        self._restart(name, signal.SIGKILL)

    def _replace_program(self, name: str, stop_signal: signal.Signals = signal.SIGTERM) -> _Steps:
        """Replace one separately executed program. `stop_signal` asks the old process to exit."""
        old_child = self._children[name]
        assert isinstance(old_child.program, list)
        # With `--tolerant`, the engine keeps running even if none of its links can be opened.
        program = [*old_child.program, "--tolerant"] if name == "engine" else old_child.program
        # `is_final`: it is not restarted if it exits.
        successor = ChildProcess(name, [*program, WAIT], is_final=True, standby_for=name)
        self._children[_SUCCESSOR_PREFIX + name] = successor
        self._start_child(successor)
        yield from self._wait_until(lambda: not successor.pid or is_ready(successor.pid), _LOAD_TIMEOUT_NS)
        if self._children.get(name) is not old_child or old_child.pid != self._old_pids[name]:
            self._discard(successor)  # The old process has exited in the meantime, and has already been restarted.
            return
        if not successor.pid or not is_ready(successor.pid):
            self._discard(successor)
            self.problems.append(f"the new {name} process does not start, so the old one keeps running")
            return
        self.is_between_engines = name == "engine"
        old_child.is_final = True
        send_signal(old_child.pid, stop_signal)
        yield from self._wait_until(lambda: not old_child.pid, _EXIT_WAIT_NS.get(name, _EXIT_WAIT_NS_DEFAULT))
        if old_child.pid and stop_signal is HANDOVER_SIGNAL:
            old_child.is_final = False
            self._discard(successor)
            self.problems.append(f"the old {name} process has not handed over, and keeps running")
            return
        while old_child.pid and self._children.get(name) is old_child:
            send_signal(old_child.pid, signal.SIGKILL)
            yield
        if self._children.get(name) is not old_child:  # A settings change has removed it.
            self._discard(successor)
            return
        del self._children[_SUCCESSOR_PREFIX + name]
        self._children[name] = successor
        successor.program, successor.is_final, successor.standby_for = program, False, ""
        successor.started_at = self._now
        send_signal(successor.pid, START_SIGNAL)
        self.is_between_engines = False

    def _discard(self, successor: ChildProcess) -> None:
        send_signal(successor.pid, signal.SIGKILL)
        self._children.pop(_SUCCESSOR_PREFIX + successor.name, None)


_TRIAL_CHILD = "trial"
_TRIAL_TIMEOUT_NS = 180 * SECOND


class ReloadCoordinator:
    """Runs a reload in the supervisor: it hands over to the next supervisor, or takes over from the previous one.

    For `lock_fd` and `notify_socket`, see `Handover`. `inherited` is the state from the previous supervisor.
    """

    def __init__(
        self,
        run_dir: Path,
        config: Path,
        lock_fd: int,
        notify_socket: str,
        log: Log,
        listeners: Listeners,
        inherited: Handover | None = None,
    ) -> None:
        self._run_dir, self._config, self._lock_fd, self._notify_socket, self._log = (
            run_dir,
            config,
            lock_fd,
            notify_socket,
            log,
        )
        self._listeners = listeners
        self._inherited = inherited
        self._reloads = reloading.ReloadFiles(run_dir)
        self._request: reloading.ReloadRequest | None = None
        self._replacement: ProcessReplacement | None = None
        self._children: dict[str, ChildProcess] = {}

    def take_over(
        self,
        children: dict[str, ChildProcess],
        start_child: Callable[[ChildProcess], None],
        liveness: StampReader,
        manager_socket: Path,
    ) -> None:
        """Take over from the previous supervisor, if there was one, and record its running processes in `children`."""
        self._children, self._start_child = children, start_child
        if self._inherited is not None:
            for record in self._inherited.children:
                child = children.get(record.name)
                # Corosync is already running, so the new list of children lacks it. It is still a child of this
                # process.
                if child is None and record.name == "corosync":
                    child = children[record.name] = ChildProcess(record.name, record.program)
                elif child is None:  # The current settings do not need it.
                    child = children[record.name] = ChildProcess(record.name, record.program, is_final=True)
                    send_signal(record.pid, signal.SIGTERM)
                child.pid, child.started_at, child.node_name = record.pid, record.started_at, record.node
                child.failure_count, child.failure_times = record.failure_count, record.failure_times
            self._replacement = ProcessReplacement(children, start_child, liveness, manager_socket)
            self._reloads.status = msgspec.structs.replace(
                self._reloads.status, request_id=self._inherited.request_id, has_begun=True, is_finished=False
            )
        try:
            self._reloads.write_initial_status()
        except OSError as error:
            self._log.write(
                "warning",
                "settings",
                {"advice": f"{self._run_dir}: `quorate reload` will not work here: {error.strerror}"},
            )

    def advance(self, now: int, blocker: str, are_signals_handled: Callable[[], bool]) -> None:
        """Take the next step of a reload, or begin a requested one.

        `blocker` says why the supervisor cannot hand over now, or is "". `are_signals_handled` returns whether no
        signal is waiting to be handled.
        """
        if self._replacement is not None:
            self._advance_replacement(self._replacement, now)
        elif self._request is not None:
            self._check_trial(self._request, self._children[_TRIAL_CHILD], now, blocker, are_signals_handled)
        elif (reload_request := self._reloads.poll_request()) is not None:
            self._report_status(reload_request.request_id, step="testing the installed version", is_finished=False)
            if blocker:
                self._refuse(reload_request, blocker)
                return
            self._request = reload_request
            options = ["--config", str(self._config), "--format", str(reloading.HANDOVER_FORMAT)]
            program = [reload_request.python, python.interpreter_options(), "-m", "quorate.supervisor.trial", *options]
            self._children[_TRIAL_CHILD] = ChildProcess(_TRIAL_CHILD, program, is_final=True)
            self._start_child(self._children[_TRIAL_CHILD])

    @property
    def is_replacing_engine(self) -> bool:
        return self._replacement is not None and self._replacement.step == "engine"

    @property
    def is_replacing(self) -> bool:
        """Whether processes of the previous supervisor are still being replaced."""
        return self._replacement is not None

    @property
    def is_between_engines(self) -> bool:
        return self._replacement is not None and self._replacement.is_between_engines

    def next_poll_at(self, now: int) -> int | None:
        return now + POLL_NS if self._replacement is not None or self._request is not None else None

    def _check_trial(
        self,
        reload_request: reloading.ReloadRequest,
        trial: ChildProcess,
        now: int,
        blocker: str,
        are_signals_handled: Callable[[], bool],
    ) -> None:
        if trial.pid:
            if now - trial.started_at > _TRIAL_TIMEOUT_NS:
                send_signal(trial.pid, signal.SIGKILL)
            return
        if trial.exit_code == 0 and not blocker:
            if not are_signals_handled():
                return  # Handle the signal first.
            blocker = self._hand_over(reload_request, are_signals_handled)
            if not blocker:
                return
        self._request = None
        del self._children[_TRIAL_CHILD]
        self._refuse(
            reload_request,
            blocker or f"the installed version cannot take over (exit code {trial.exit_code}): the log says why",
        )

    def _hand_over(self, reload_request: reloading.ReloadRequest, are_signals_handled: Callable[[], bool]) -> str:
        """Exec the installed version. This returns only on failure: with the reason, or with "" if a signal must be
        handled first.
        """
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, BLOCKED_SIGNALS)
        try:
            if not are_signals_handled():
                return ""
            self._report_status(
                reload_request.request_id, step="handing over to the installed version", is_finished=False
            )
            children = tuple(
                child_record(child) for child in self._children.values() if child.pid and not child.is_final
            )
            config, notify_socket = str(self._config), self._notify_socket
            handover = Handover(
                config=config,
                lock_fd=self._lock_fd,
                notify_socket=notify_socket,
                request_id=reload_request.request_id,
                children=children,
                listeners=self._listeners.sockets_to_hand_over(),
            )
            hand_over(self._run_dir, reload_request.python, handover)
        except OSError as error:
            return f"{reload_request.python}: cannot be started: {error.strerror}"
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return ""

    def _refuse(self, reload_request: reloading.ReloadRequest, cause: str) -> None:
        self._log.write("warning", "reload-refused", {"cause": cause})
        self._report_status(reload_request.request_id, problems=(cause,))

    def _advance_replacement(self, replacement: ProcessReplacement, now: int) -> None:
        replacement.advance(now)
        request_id, problems = self._reloads.status.request_id, tuple(replacement.problems)
        if not replacement.is_finished:
            self._report_status(
                request_id, step=f"replacing the {replacement.step} process", problems=problems, is_finished=False
            )
            return
        self._replacement = None
        self._report_status(request_id, problems=problems)
        if problems:
            self._log.write("error", "reload-incomplete", {"problems": "; ".join(problems)})
        else:
            self._log.write("notice", "reloaded", {"version": FULL_VERSION})

    def _report_status(
        self, request_id: str, *, step: str = "", problems: tuple[str, ...] = (), is_finished: bool = True
    ) -> None:
        old_status = self._reloads.status
        has_begun = old_status.has_begun and old_status.request_id == request_id
        new_status = msgspec.structs.replace(
            old_status,
            request_id=request_id,
            step=step,
            problems=problems,
            has_begun=has_begun,
            is_finished=is_finished,
        )
        self._reloads.update_status(new_status)
