"""The supervisor's part in `quorate reload`.

On a request, the running supervisor tests the installed version (`trial`) and then execs it (`handover`). The new
supervisor continues the reload by replacing the other processes (`Replacement`). Each step is reported to the waiting
command (`reloading`). Any failure before the exec leaves everything unchanged.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Generator
from pathlib import Path

import msgspec

from quorate import __version__
from quorate.host.log import Log
from quorate.host.spare import GO, WAIT, is_ready
from quorate.host.stamp import StampReader
from quorate.host.watchdog.device import HAND_OVER
from quorate.model import python
from quorate.model.ids import MILLISECOND, SECOND

from . import reloading
from .children import Child, send
from .handover import BLOCKED_SIGNALS, Handover, child_record, hand_over
from .listeners import Listeners

# After a reload, the processes of the previous supervisor are replaced one at a time. The engine (messaging) comes
# first, then the manager (the main cluster process) with its scheduler; after each, the node must be back in its view
# (membership). Then come the disk processes and the watchdog feeder, and last the processes that only serve requests. A
# new program must be ready before the old one is stopped. If it does not get ready, that is reported and the old one
# keeps running, fully functional.


POLL_NS = 20 * MILLISECOND  # The interval between two steps.
_SUCCESSOR_PREFIX = "next "
_READY_NS = 120 * SECOND  # How long a program may take to load.
_EXIT_WAIT_NS = {"engine": 800 * MILLISECOND}
_EXIT_WAIT_NS_DEFAULT = 5 * SECOND
_NOTICED_NS = 2 * SECOND  # By then the manager has noticed that its engine is gone.
_REJOIN_NS = 60 * SECOND  # The longest wait for the old view to return; it may have changed for another reason.
_REPLACEMENT_ORDER = ("engine", "manager", "disk-", "watchdog")

_Steps = Generator[None, None, None]


def _replacement_rank(name: str) -> int:
    return next(
        (rank for rank, prefix in enumerate(_REPLACEMENT_ORDER) if name.startswith(prefix)), len(_REPLACEMENT_ORDER)
    )


class Replacement:
    """Replaces the processes of the previous supervisor. Call `advance(now)` every `POLL_NS` until `is_finished`.

    `step` names the process that is being replaced, and `problems` lists what failed. While `is_between_engines` is
    true, the old engine has been stopped and the new one is waiting for its `GO` signal. That step must be completed.
    """

    def __init__(self, children: dict[str, Child], start: Callable[[Child], None], liveness: StampReader) -> None:
        self.step = ""
        self.problems: list[str] = []
        self.is_over = self.is_between_engines = False
        self._children, self._start, self._liveness = children, start, liveness
        self._old_pids = {  # Corosync is not part of this package, so it is not replaced.
            name: child.process
            for name, child in children.items()
            if child.process and not child.is_over and name != "corosync"
        }
        self._now = 0
        self._steps = self._replace_all()

    def advance(self, now: int) -> None:
        self._now = now
        try:
            next(self._steps)
        except StopIteration:
            self.is_over = True

    def _replace_all(self) -> _Steps:
        for name in sorted(self._old_pids, key=_replacement_rank):
            self.step = name
            if name == "engine":
                yield from self._replace_engine()
            elif name in ("manager", "watchdog") and self._lacks_renewals():
                self.problems.append(
                    f"the old {name} process keeps running, because the new one needs the new engine's renewals"
                )
            elif name == "manager":
                yield from self._replace_manager()
            elif name == "watchdog":
                yield from self._replace_program(name, HAND_OVER)
            elif name.startswith("disk-"):
                yield from self._replace_program(name)
            elif name != "scheduler":  # The scheduler is replaced together with the manager.
                yield from self._replace_fork(name)
        self.step = ""

    def _lacks_renewals(self) -> bool:
        """Return whether the node has a watchdog feeder and still runs the old engine.

        That engine may not give the feeder the renewals (proof of contact with other nodes) that it needs.
        """
        return "watchdog" in self._children and "engine" in self._old_pids and not self._is_new("engine")

    def _view(self) -> int:
        """Return the current manager's view, one bit per node; 0 if it has not published one."""
        record = self._liveness.read_all()
        return 0 if record is None or record[0] != self._children["manager"].process else record[2]

    def _wait_until(self, condition: Callable[[], bool], timeout_ns: int) -> _Steps:
        until = self._now + timeout_ns
        while not condition() and self._now < until:
            yield

    def _replace_engine(self) -> _Steps:
        before = self._view()
        yield from self._replace_program("engine")
        if self._is_new("engine"):
            yield from self._wait_until(lambda: not self._view(), _NOTICED_NS)
            yield from self._wait_until(lambda: not before & ~self._view(), _REJOIN_NS)

    def _replace_manager(self) -> _Steps:
        before = self._view()
        for name in ("scheduler", "manager"):
            self._restart(name, signal.SIGKILL)
        yield from self._wait_until(lambda: self._is_new("manager") and not before & ~self._view(), _REJOIN_NS)

    def _is_new(self, name: str) -> bool:
        return self._children[name].process not in (0, self._old_pids[name])

    def _restart(self, name: str, number: signal.Signals) -> None:
        """Send a signal to an old process. When it has exited, the supervisor restarts it from the new files."""
        child = self._children.get(name)
        if child is not None and child.process == self._old_pids.get(name):
            child.is_renewed = True
            send(child.process, number)

    def _replace_fork(self, name: str) -> _Steps:
        self._restart(name, signal.SIGTERM)
        yield from self._wait_until(lambda: name not in self._children or self._is_new(name), _EXIT_WAIT_NS_DEFAULT)
        self._restart(name, signal.SIGKILL)

    def _replace_program(self, name: str, stop_signal: signal.Signals = signal.SIGTERM) -> _Steps:
        """Replace one separately executed program. `stop_signal` asks the old process to exit."""
        old = self._children[name]
        assert isinstance(old.program, list)
        program = [*old.program, "--tolerant"] if name == "engine" else old.program
        successor = Child(name, [*program, WAIT], is_over=True, waits_for=name)
        self._children[_SUCCESSOR_PREFIX + name] = successor
        self._start(successor)
        yield from self._wait_until(lambda: not successor.process or is_ready(successor.process), _READY_NS)
        if self._children.get(name) is not old or old.process != self._old_pids[name]:
            self._discard(successor)  # The old process has exited in the meantime, and has already been restarted.
            return
        if not successor.process or not is_ready(successor.process):
            self._discard(successor)
            self.problems.append(f"the new {name} process does not start, so the old one keeps running")
            return
        self.is_between_engines = name == "engine"
        old.is_over = True
        send(old.process, stop_signal)
        yield from self._wait_until(lambda: not old.process, _EXIT_WAIT_NS.get(name, _EXIT_WAIT_NS_DEFAULT))
        if old.process and stop_signal is HAND_OVER:
            old.is_over = False
            self._discard(successor)
            self.problems.append(f"the old {name} process has not handed over, and keeps running")
            return
        while old.process:
            send(old.process, signal.SIGKILL)
            yield
        del self._children[_SUCCESSOR_PREFIX + name]
        self._children[name] = successor
        successor.program, successor.is_over, successor.waits_for = program, False, ""
        successor.started_at = self._now
        successor.failed_at = [self._now]  # If it fails to start, that must not shut the node down.
        send(successor.process, GO)
        self.is_between_engines = False

    def _discard(self, successor: Child) -> None:
        send(successor.process, signal.SIGKILL)
        self._children.pop(_SUCCESSOR_PREFIX + successor.name, None)


_TRIAL = "trial"
_TRIAL_NS = 180 * SECOND


class Succession:
    """Runs a reload in the supervisor: it hands over to the next supervisor, or takes over from the previous one.

    For `lock_fd` and `notify_socket`, see `Handover`. `inherited` is the state from the previous supervisor.
    """

    def __init__(
        self,
        run_dir: Path,
        config: Path,
        lock: int,
        notify: str,
        log: Log,
        listeners: Listeners,
        inherited: Handover | None = None,
    ) -> None:
        self._run_dir, self._config, self._lock, self._notify, self._log = run_dir, config, lock, notify, log
        self._listeners = listeners
        self._inherited = inherited
        self._reloads = reloading.Reloads(run_dir)
        self._request: reloading.ReloadRequest | None = None
        self._replacement: Replacement | None = None
        self._children: dict[str, Child] = {}

    def begin(self, children: dict[str, Child], start: Callable[[Child], None], liveness: StampReader) -> None:
        """Take over from the previous supervisor, if there was one, and record its running processes in `children`."""
        self._children, self._start = children, start
        if self._inherited is not None:
            for record in self._inherited.children:
                child = children.get(record.name)
                # It is already running, so it is not in the list, but it is our child.
                if child is None and record.name == "corosync":
                    child = children[record.name] = Child(record.name, record.program)
                elif child is None:  # The current settings do not need it.
                    child = children[record.name] = Child(record.name, record.program, is_over=True)
                    send(record.process, signal.SIGTERM)
                child.process, child.started_at, child.node = record.process, record.started_at, record.node
                child.failures, child.failed_at = record.failures, record.failed_at
            self._replacement = Replacement(children, start, liveness)
            self._reloads.status = msgspec.structs.replace(
                self._reloads.status, request=self._inherited.request, has_begun=True, is_over=False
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
            self._check_trial(self._request, self._children[_TRIAL], now, blocker, are_signals_handled)
        elif (reload_request := self._reloads.poll_request()) is not None:
            self._report_status(reload_request.request, step="testing the installed version", is_over=False)
            if blocker:
                self._refuse(reload_request, blocker)
                return
            self._request = reload_request
            options = ["--config", str(self._config), "--format", str(reloading.FORMAT)]
            # The installed version may be an earlier release, so use the name that all releases have.
            program = [
                reload_request.python,
                python.interpreter_options(),
                "-m",
                "quorate.host.supervisor.trial",
                *options,
            ]
            self._children[_TRIAL] = Child(_TRIAL, program, is_over=True)
            self._start(self._children[_TRIAL])
        else:
            engine = self._children["engine"]
            engine_at = engine.started_at if engine.failed_at else 0
            self._reloads.update_status(msgspec.structs.replace(self._reloads.status, engine_at=engine_at))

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

    def next_at(self, now: int) -> int | None:
        return now + POLL_NS if self._replacement is not None or self._request is not None else None

    def _check_trial(
        self,
        reload_request: reloading.ReloadRequest,
        trial: Child,
        now: int,
        blocker: str,
        are_signals_handled: Callable[[], bool],
    ) -> None:
        if trial.process:
            if now - trial.started_at > _TRIAL_NS:
                send(trial.process, signal.SIGKILL)
            return
        if trial.code == 0 and not blocker:
            if not are_signals_handled():
                return  # Handle the signal first.
            blocker = self._hand_over(reload_request, are_signals_handled)
            if not blocker:
                return
        self._request = None
        del self._children[_TRIAL]
        self._refuse(
            reload_request,
            blocker or f"the installed version cannot take over (exit code {trial.code}): the log says why",
        )

    def _hand_over(self, reload_request: reloading.ReloadRequest, are_signals_handled: Callable[[], bool]) -> str:
        """Exec the installed version. This returns only on failure: with the reason, or with "" if a signal must be
        handled first.
        """
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, BLOCKED_SIGNALS)
        try:
            if not are_signals_handled():
                return ""
            self._report_status(reload_request.request, step="handing over to the installed version", is_over=False)
            children = tuple(
                child_record(child) for child in self._children.values() if child.process and not child.is_over
            )
            config, notify = str(self._config), self._notify
            listeners = self._listeners.handed() if reload_request.takes_sockets else ()
            handover = Handover(
                config=config,
                lock=self._lock,
                notify=notify,
                request=reload_request.request,
                children=children,
                listeners=listeners,
            )
            hand_over(self._run_dir, reload_request.python, handover)
        except OSError as error:
            return f"{reload_request.python}: cannot be started: {error.strerror}"
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return ""

    def _refuse(self, reload_request: reloading.ReloadRequest, cause: str) -> None:
        self._log.write("warning", "reload-refused", {"cause": cause})
        self._report_status(reload_request.request, problems=(cause,))

    def _advance_replacement(self, replacement: Replacement, now: int) -> None:
        replacement.advance(now)
        request, problems = self._reloads.status.request, tuple(replacement.problems)
        if not replacement.is_over:
            self._report_status(
                request, step=f"replacing the {replacement.step} process", problems=problems, is_over=False
            )
            return
        self._replacement = None
        self._report_status(request, problems=problems)
        if problems:
            self._log.write("error", "reload-incomplete", {"problems": "; ".join(problems)})
        else:
            self._log.write("notice", "reloaded", {"version": __version__})

    def _report_status(
        self, request: str, *, step: str = "", problems: tuple[str, ...] = (), is_over: bool = True
    ) -> None:
        current = self._reloads.status
        has_begun = current.has_begun and current.request == request
        updated = msgspec.structs.replace(
            current, request=request, step=step, problems=problems, has_begun=has_begun, is_over=is_over
        )
        self._reloads.update_status(updated)
