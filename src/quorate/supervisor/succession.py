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
from .handover import HELD, Handover, hand_over, kept
from .listeners import Listeners

# After a reload, the processes of the previous supervisor are replaced one at a time.
# The engine comes first, then the manager with its scheduler; after each, the node must be back in its view
# (membership). Then come the
# disk processes and the watchdog feeder, and last the processes that only serve requests.
# A new program must be ready before the old one is stopped. If it does not get ready, that is reported and the old one
# keeps running, fully
# functional.


LOOK_NS = 20 * MILLISECOND  # The interval between two steps.
_NEXT = "next "
_READY_NS = 120 * SECOND  # How long a program may take to load.
_ENDING_NS = {"engine": 800 * MILLISECOND}
_ENDING_NS_DEFAULT = 5 * SECOND
_NOTICED_NS = 2 * SECOND  # By then the manager has noticed that its engine is gone.
_BACK_NS = 60 * SECOND  # The longest wait for the old view to return; it may have changed for another reason.
_FIRST = ("engine", "manager", "disk-", "watchdog")

_Steps = Generator[None, None, None]


def _place(name: str) -> int:
    return next((place for place, first in enumerate(_FIRST) if name.startswith(first)), len(_FIRST))


class Replacement:
    """Replaces the processes of the previous supervisor. Call `advance(now)` every `POLL_NS` until `is_over`.

    `step` names the process that is being replaced, and `problems` lists what failed.

    While `is_between_engines` is true, the old engine has been stopped and the new one is waiting for its `GO` signal.
    That step must be completed.
    """

    def __init__(self, children: dict[str, Child], start: Callable[[Child], None], stamp: StampReader) -> None:
        self.step = ""
        self.problems: list[str] = []
        self.is_over = self.is_between = False
        self._children, self._start, self._stamp = children, start, stamp
        self._former = {  # Corosync is not part of this package, so it is not replaced.
            name: child.process
            for name, child in children.items()
            if child.process and not child.is_over and name != "corosync"
        }
        self._now = 0
        self._steps = self._all()

    def turn(self, now: int) -> None:
        self._now = now
        try:
            next(self._steps)
        except StopIteration:
            self.is_over = True

    def _all(self) -> _Steps:
        for name in sorted(self._former, key=_place):
            self.step = name
            if name == "engine":
                yield from self._engine()
            elif name in ("manager", "watchdog") and self._lacks_renewals():
                self.problems.append(
                    f"the former {name} process goes on, because the new one needs the new engine's renewals"
                )
            elif name == "manager":
                yield from self._manager()
            elif name == "watchdog":
                yield from self._program(name, HAND_OVER)
            elif name.startswith("disk-"):
                yield from self._program(name)
            elif name != "scheduler":  # The scheduler is replaced together with the manager.
                yield from self._fork(name)
        self.step = ""

    def _lacks_renewals(self) -> bool:
        """Return whether the node has a watchdog feeder and still runs the old engine.

        That engine may not give the feeder the renewals (proof of contact with other nodes) that it needs.
        """
        return "watchdog" in self._children and "engine" in self._former and not self._is_new("engine")

    def _view(self) -> int:
        """Return the current manager's view, one bit per node; 0 if it has not published one."""
        read = self._stamp.read_all()
        return 0 if read is None or read[0] != self._children["manager"].process else read[2]

    def _until(self, is_so: Callable[[], bool], longest_ns: int) -> _Steps:
        until = self._now + longest_ns
        while not is_so() and self._now < until:
            yield

    def _engine(self) -> _Steps:
        before = self._view()
        yield from self._program("engine")
        if self._is_new("engine"):
            yield from self._until(lambda: not self._view(), _NOTICED_NS)
            yield from self._until(lambda: not before & ~self._view(), _BACK_NS)

    def _manager(self) -> _Steps:
        before = self._view()
        for name in ("scheduler", "manager"):
            self._renew(name, signal.SIGKILL)
        yield from self._until(lambda: self._is_new("manager") and not before & ~self._view(), _BACK_NS)

    def _is_new(self, name: str) -> bool:
        return self._children[name].process not in (0, self._former[name])

    def _renew(self, name: str, number: signal.Signals) -> None:
        """Send a signal to an old process. When it has exited, the supervisor restarts it from the new files."""
        child = self._children.get(name)
        if child is not None and child.process == self._former.get(name):
            child.is_renewed = True
            send(child.process, number)

    def _fork(self, name: str) -> _Steps:
        self._renew(name, signal.SIGTERM)
        yield from self._until(lambda: name not in self._children or self._is_new(name), _ENDING_NS_DEFAULT)
        self._renew(name, signal.SIGKILL)

    def _program(self, name: str, end: signal.Signals = signal.SIGTERM) -> _Steps:
        """Replace one separately executed program. `stop_signal` asks the old process to exit."""
        former = self._children[name]
        assert isinstance(former.program, list)
        program = [*former.program, "--tolerant"] if name == "engine" else former.program
        following = Child(name, [*program, WAIT], is_over=True, waits_for=name)
        self._children[_NEXT + name] = following
        self._start(following)
        yield from self._until(lambda: not following.process or is_ready(following.process), _READY_NS)
        if self._children.get(name) is not former or former.process != self._former[name]:
            self._drop(following)  # The old process has exited in the meantime, and has already been restarted.
            return
        if not following.process or not is_ready(following.process):
            self._drop(following)
            self.problems.append(f"the new {name} process does not start, and the former one goes on")
            return
        self.is_between = name == "engine"
        former.is_over = True
        send(former.process, end)
        yield from self._until(lambda: not former.process, _ENDING_NS.get(name, _ENDING_NS_DEFAULT))
        if former.process and end is HAND_OVER:
            former.is_over = False
            self._drop(following)
            self.problems.append(f"the former {name} process has not made way, and goes on")
            return
        while former.process:
            send(former.process, signal.SIGKILL)
            yield
        del self._children[_NEXT + name]
        self._children[name] = following
        following.program, following.is_over, following.waits_for = program, False, ""
        following.started_at = self._now
        following.failed_at = [self._now]  # If it fails to start, that must not shut the node down.
        send(following.process, GO)
        self.is_between = False

    def _drop(self, following: Child) -> None:
        send(following.process, signal.SIGKILL)
        self._children.pop(_NEXT + following.name, None)


_TRIAL = "trial"
_TRIAL_NS = 180 * SECOND


class Succession:
    """Runs a reload in the supervisor: it hands over to the next supervisor, or takes over from the previous one.

    For `lock` and `notify`, see `Handover`. `inherited` is the state from the previous supervisor.
    """

    def __init__(
        self,
        run: Path,
        config: Path,
        lock: int,
        notify: str,
        log: Log,
        listeners: Listeners,
        former: Handover | None = None,
    ) -> None:
        self._run, self._config, self._lock, self._notify, self._log = run, config, lock, notify, log
        self._listeners = listeners
        self._former = former
        self._reloads = reloading.Reloads(run)
        self._asked: reloading.ReloadRequest | None = None
        self._replacement: Replacement | None = None
        self._children: dict[str, Child] = {}

    def begin(self, children: dict[str, Child], start: Callable[[Child], None], stamp: StampReader) -> None:
        """Take over from the previous supervisor, if there was one, and record its running processes in `children`."""
        self._children, self._start = children, start
        if self._former is not None:
            for former in self._former.children:
                child = children.get(former.name)
                # It is already running, so it is not in the list, but it is our child.
                if child is None and former.name == "corosync":
                    child = children[former.name] = Child(former.name, former.program)
                elif child is None:  # The current settings do not need it.
                    child = children[former.name] = Child(former.name, former.program, is_over=True)
                    send(former.process, signal.SIGTERM)
                child.process, child.started_at, child.node = former.process, former.started_at, former.node
                child.failures, child.failed_at = former.failures, former.failed_at
            self._replacement = Replacement(children, start, stamp)
            self._reloads.told = msgspec.structs.replace(
                self._reloads.told, request=self._former.request, has_begun=True, is_over=False
            )
        try:
            self._reloads.begin()
        except OSError as error:
            self._log.write(
                "warning", "settings", {"advice": f"{self._run}: `quorate reload` will not work here: {error.strerror}"}
            )

    def turn(self, now: int, objection: str, is_heard: Callable[[], bool]) -> None:
        """Take the next step of a reload, or begin a requested one.

        `blocker` says why the supervisor cannot hand over now, or is "". `are_signals_handled` returns whether no
        signal is waiting to be handled.
        """
        if self._replacement is not None:
            self._go_on(self._replacement, now)
        elif self._asked is not None:
            self._try(self._asked, self._children[_TRIAL], now, objection, is_heard)
        elif (asked := self._reloads.asked()) is not None:
            self._tell(asked.request, step="tries the installed version", is_over=False)
            if objection:
                self._refuse(asked, objection)
                return
            self._asked = asked
            options = ["--config", str(self._config), "--format", str(reloading.FORMAT)]
            # The installed version may be an earlier release, so use the name that all releases have.
            program = [asked.python, python.options(), "-m", "quorate.host.supervisor.trial", *options]
            self._children[_TRIAL] = Child(_TRIAL, program, is_over=True)
            self._start(self._children[_TRIAL])
        else:
            engine = self._children["engine"]
            engine_at = engine.started_at if engine.failed_at else 0
            self._reloads.tell(msgspec.structs.replace(self._reloads.told, engine_at=engine_at))

    @property
    def holds_engine(self) -> bool:
        return self._replacement is not None and self._replacement.step == "engine"

    @property
    def is_replacing(self) -> bool:
        """Whether processes of the previous supervisor are still being replaced."""
        return self._replacement is not None

    @property
    def is_between(self) -> bool:
        return self._replacement is not None and self._replacement.is_between

    def next_at(self, now: int) -> int | None:
        return now + LOOK_NS if self._replacement is not None or self._asked is not None else None

    def _try(
        self, asked: reloading.ReloadRequest, trial: Child, now: int, objection: str, is_heard: Callable[[], bool]
    ) -> None:
        if trial.process:
            if now - trial.started_at > _TRIAL_NS:
                send(trial.process, signal.SIGKILL)
            return
        if trial.code == 0 and not objection:
            if not is_heard():
                return  # Handle the signal first.
            objection = self._make_way(asked, is_heard)
            if not objection:
                return
        self._asked = None
        del self._children[_TRIAL]
        self._refuse(
            asked, objection or f"the installed version cannot take over (exit code {trial.code}): the log says why"
        )

    def _make_way(self, asked: reloading.ReloadRequest, is_heard: Callable[[], bool]) -> str:
        """Exec the installed version. This returns only on failure: with the reason, or with "" if a signal must be
        handled first.
        """
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, HELD)
        try:
            if not is_heard():
                return ""
            self._tell(asked.request, step="the installed version takes over", is_over=False)
            children = tuple(kept(child) for child in self._children.values() if child.process and not child.is_over)
            config, notify = str(self._config), self._notify
            listeners = self._listeners.handed() if asked.takes_sockets else ()
            handover = Handover(
                config=config,
                lock=self._lock,
                notify=notify,
                request=asked.request,
                children=children,
                listeners=listeners,
            )
            hand_over(self._run, asked.python, handover)
        except OSError as error:
            return f"{asked.python}: cannot be started: {error.strerror}"
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return ""

    def _refuse(self, asked: reloading.ReloadRequest, cause: str) -> None:
        self._log.write("warning", "reload-refused", {"cause": cause})
        self._tell(asked.request, problems=(cause,))

    def _go_on(self, replacement: Replacement, now: int) -> None:
        replacement.turn(now)
        request, problems = self._reloads.told.request, tuple(replacement.problems)
        if not replacement.is_over:
            self._tell(request, step=f"replaces the {replacement.step} process", problems=problems, is_over=False)
            return
        self._replacement = None
        self._tell(request, problems=problems)
        if problems:
            self._log.write("error", "reload-incomplete", {"problems": "; ".join(problems)})
        else:
            self._log.write("notice", "reloaded", {"version": __version__})

    def _tell(self, request: str, *, step: str = "", problems: tuple[str, ...] = (), is_over: bool = True) -> None:
        told = self._reloads.told
        has_begun = told.has_begun and told.request == request
        said = msgspec.structs.replace(
            told, request=request, step=step, problems=problems, has_begun=has_begun, is_over=is_over
        )
        self._reloads.tell(said)
