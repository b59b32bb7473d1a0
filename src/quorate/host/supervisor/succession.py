"""The supervisor's part in a reload: asked for it, it tries the installed files, then makes way for them (`handover`).

The next supervisor goes on with the same object's work: it replaces the other processes (`replacement`). Each step is told to the command
that waits (`reloading`). Until the supervisor has made way, whatever fails leaves all as it was.
"""

from __future__ import annotations

import signal
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate import __version__
from quorate.host.log import Log
from quorate.host.stamp import StampReader
from quorate.model import python
from quorate.model.ids import SECOND

from . import reloading
from .child import Child, send
from .handover import HELD, Handover, hand_over, kept
from .listeners import Listeners
from .replacement import LOOK_NS, Replacement

_TRIAL = "trial"
_TRIAL_NS = 180 * SECOND


class Succession:
    """The supervisor's part in a reload: it makes way for the next one, or takes over from the former. `lock` and `notify`: see `Handover`.
    `former`: what the supervisor before this one has handed over."""

    def __init__(
        self, run: Path, config: Path, lock: int, notify: str, log: Log, listeners: Listeners, former: Handover | None = None
    ) -> None:  # fmt: skip
        self._run, self._config, self._lock, self._notify, self._log = run, config, lock, notify, log
        self._listeners = listeners
        self._former = former
        self._reloads = reloading.Reloads(run)
        self._asked: reloading.ReloadRequest | None = None
        self._replacement: Replacement | None = None
        self._children: dict[str, Child] = {}

    def begin(self, children: dict[str, Child], start: Callable[[Child], None], stamp: StampReader) -> None:
        """Take over from the former supervisor, if there was one. `children`: those that run are the former supervisor's."""
        self._children, self._start = children, start
        if self._former is not None:
            for former in self._former.children:
                child = children.get(former.name)
                if child is None and former.name == "corosync":  # it runs, so it is not to be started, but it is ours
                    child = children[former.name] = Child(former.name, former.program)
                elif child is None:  # of other settings
                    child = children[former.name] = Child(former.name, former.program, is_over=True)
                    send(former.process, signal.SIGTERM)
                child.process, child.started_at, child.node = former.process, former.started_at, former.node
                child.failures, child.failed_at = former.failures, former.failed_at
            self._replacement = Replacement(children, start, stamp)
            self._reloads.told = msgspec.structs.replace(self._reloads.told, request=self._former.request, has_begun=True, is_over=False)
        try:
            self._reloads.begin()
        except OSError as error:
            self._log.write("warning", "settings", {"advice": f"{self._run}: `quorate reload` will not work here: {error.strerror}"})

    def turn(self, now: int, objection: str, is_heard: Callable[[], bool]) -> None:
        """Take the next step of a reload, or begin one that is asked for. `objection`: why the supervisor cannot make way now. `is_heard`:
        whether no signal waits for its answer."""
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
            program = [asked.python, python.options(), "-m", f"{__package__}.trial", *options]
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
        """Processes of the former supervisor still run."""
        return self._replacement is not None

    @property
    def is_between(self) -> bool:
        return self._replacement is not None and self._replacement.is_between

    def next_at(self, now: int) -> int | None:
        return now + LOOK_NS if self._replacement is not None or self._asked is not None else None

    # ---- the former supervisor --------------------------------------------------------------------------------------

    def _try(self, asked: reloading.ReloadRequest, trial: Child, now: int, objection: str, is_heard: Callable[[], bool]) -> None:
        if trial.process:
            if now - trial.started_at > _TRIAL_NS:
                send(trial.process, signal.SIGKILL)
            return
        if trial.code == 0 and not objection:
            if not is_heard():
                return  # first that
            objection = self._make_way(asked, is_heard)
            if not objection:
                return
        self._asked = None
        del self._children[_TRIAL]
        self._refuse(asked, objection or f"the installed version cannot take over (exit code {trial.code}): the log says why")

    def _make_way(self, asked: reloading.ReloadRequest, is_heard: Callable[[], bool]) -> str:
        """Hand over to the installed version. Returns why it was not possible; "": a signal came first."""
        signal.pthread_sigmask(signal.SIG_BLOCK, HELD)
        try:
            if not is_heard():
                return ""
            self._tell(asked.request, step="the installed version takes over", is_over=False)
            children = tuple(kept(child) for child in self._children.values() if child.process and not child.is_over)
            config, notify = str(self._config), self._notify
            listeners = self._listeners.handed() if asked.takes_sockets else ()
            handover = Handover(
                config=config, lock=self._lock, notify=notify, request=asked.request, children=children, listeners=listeners
            )
            hand_over(self._run, asked.python, handover)
        except OSError as error:
            return f"{asked.python}: cannot be started: {error.strerror}"
        finally:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, HELD)
        return ""

    def _refuse(self, asked: reloading.ReloadRequest, cause: str) -> None:
        self._log.write("warning", "reload-refused", {"cause": cause})
        self._tell(asked.request, problems=(cause,))

    # ---- the next one -----------------------------------------------------------------------------------------------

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
        said = msgspec.structs.replace(told, request=request, step=step, problems=problems, has_begun=has_begun, is_over=is_over)
        self._reloads.tell(said)
