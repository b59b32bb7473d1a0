"""The guardian of one node's processes.

It starts the engine (a program of its own, early, so that it stays small; so are the disk processes and the one that feeds
the watchdog), then loads what the others share and forks
the scheduler worker, the manager, the tool server and the courier from itself: they start in milliseconds and share their pages. A
child that ends is started again, at once the first time, then with growing pauses; a manager whose stamp is too old
is killed first. Services go on meanwhile: the new manager adopts them.

When the cluster agrees on other settings, the engine and the manager are told and go on; what else holds them (the disk processes, the
courier) is started again, and every program finds them at its next start. Another engine is started when the former one has ended
(`engine_switch`); the manager lives on.

At a reload the supervisor makes way for the installed one (`succession`), in the same process. The others run on, and are replaced one
after the other.

When the supervisor itself is killed, its children are too (parent-death signal): nothing is left without its guardian.
Only a feeder without a watchdog stays, because nothing else would keep the node's promise to self-fence.
SIGTERM is the clean departure: the manager empties the node, then the engine says good-bye. A second one leaves
services running, a third kills; then an armed watchdog stays armed, and takes the node down.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import sys
import traceback
from collections.abc import Callable, Collection

from quorate import __version__
from quorate.host import clock, last_exit, memory, places, realtime
from quorate.host.log import STANDARD_ERROR, Log
from quorate.host.spare import GO, WAIT
from quorate.host.stamp import StampReader
from quorate.host.stop_signals import STOPS, StopSignals, pass_on
from quorate.host.watchdog.device import ORPHANED
from quorate.model import settings
from quorate.model.entries import StopSignal
from quorate.model.ids import MILLISECOND, SECOND

from . import engine_switch, preloading
from .children import WITHOUT_RIGHTS, Child, holds_settings, send
from .handover import HELD
from .listeners import Listeners
from .notify import Notifier
from .succession import Succession

EXIT_LEFT = 0
EXIT_NOT_EMPTIED = 3  # of a manager: it has left, and services may still run
EXIT_INTERNAL = 70
EXIT_NODE = 75
EXIT_CONFIGURATION = 78

_EXIT_REASONS = {EXIT_INTERNAL: "the manager failed again and again", EXIT_NODE: "the node had to go down"}
_PAUSES_NS = tuple(ms * MILLISECOND for ms in (0, 100, 250, 500, 1000, 2000, 5000))
_STEADY_NS = 30 * SECOND  # a child that lived so long starts afresh in the pauses
_CHECK_NS = 500 * MILLISECOND
_STARTING_NS = 30 * SECOND  # a manager that has not stamped yet
_OOM_SCORE = -900  # of supervisor and engine: when memory runs out, others go first
_LAST_MOMENT_NS = 2 * SECOND  # for the engine's good-bye
_SPARE = "spare engine"
_ENGINES_NS = 800 * MILLISECOND  # for the good-byes of an engine that another one follows
_FORKS_THAT_OPEN_THE_LOG = ("scheduler", "courier", "store")
_OPENING_THE_LOG = ("engine", "manager", "watchdog", *_FORKS_THAT_OPEN_THE_LOG)  # anew, after SIGHUP
_MANAGER_FAILURES_MAX = 5
_MANAGER_FAILURES_NS = 60 * SECOND


class Supervisor:
    """Starts the processes of a node, and starts them again when they end. `renewed`: asked now and then; the children by other settings,
    once the cluster has agreed on some. `switch`: says when this node is to have another engine. `heartbeats`: the addresses and ports of
    the present one."""

    def __init__(
        self,
        chosen: settings.Settings,
        log: Log,
        children: list[Child],
        shared: tuple[str, ...],
        renewed: Callable[[], list[Child] | None] = lambda: None,
        switch: engine_switch.EngineSwitch | None = None,
        notifier: Notifier | None = None,
        succession: Succession | None = None,
        listeners: Listeners | None = None,
        heartbeats: Callable[[], Collection[tuple[str, int]]] = tuple,
    ) -> None:
        self._notifier = notifier or Notifier(None)
        self._succession = succession
        self._heartbeats = heartbeats
        self._listeners = listeners or Listeners(places.places(chosen).run, log)
        self._switch = switch
        self._engines_until: int | None = None  # the former ones have to end before the next begin
        self._renewed = renewed
        self._log = log
        self._shared = shared
        self._run_dir = places.places(chosen).run
        self._stamp = StampReader(places.places(chosen).stamp)
        self._stall_ns = chosen.manager_stall_ms * MILLISECOND
        self._awake_since = clock.now()
        self._checked_at = clock.now()
        self._signals: list[int] = []
        self._stop_signals = StopSignals()
        self._stop_signal: StopSignal | None = None  # the last one
        self._stops = 0
        self._exit: int | None = None
        self._is_emptied = False  # as the manager said last
        self._wakeups, self._waker = socket.socketpair()
        self._children = {child.name: child for child in children}

    def run(self) -> int:
        """Supervise until the node has left or nothing more can be done. Returns the exit code."""
        self._take_signals()
        realtime.set_oom_score(_OOM_SCORE)
        self._log.write("notice", "started", {"process": "The node", "version": __version__})
        if self._succession is not None:  # what the former supervisor has started runs already
            self._succession.begin(self._children, self._start, self._stamp)
        programs = [child.name for child in self._children.values() if isinstance(child.program, list)]
        early = [
            self._children[name] for name in dict.fromkeys(("corosync", "engine", *programs)) if name in self._children
        ]
        for child in early:
            if not child.process:
                self._start(child)
        memory.keep_no_large_blocks()
        preloading.load(self._shared)
        for child in self._children.values():
            if child not in early and not child.process:
                self._start(child)
        while self._exit is None:
            self._turn()
        self._notifier.stops("Ends" if self._exit == EXIT_LEFT else f"Ends with exit code {self._exit}: see the log")
        self._end_all()
        self._record_exit(self._exit)
        return self._exit

    def _record_exit(self, code: int) -> None:
        """Leave the reason for the doctor. A child that could not start has left its own."""
        if code == EXIT_LEFT:
            last_exit.clear(self._run_dir)
        elif code in _EXIT_REASONS or not last_exit.is_recorded(self._run_dir):
            last_exit.record(
                self._run_dir, f"{_EXIT_REASONS.get(code, 'a process could not start')} (exit code {code})"
            )

    def _turn(self) -> None:
        select.select([self._wakeups.fileno(), self._stop_signals.fileno()], [], [], self._timeout())
        try:
            self._wakeups.recv(4096)
        except BlockingIOError:
            pass  # woken by the time
        now = clock.now()
        if now - self._checked_at > 2 * SECOND:
            self._awake_since = now
        while self._signals:
            self._signalled(self._signals.pop(0))
        for received in self._stop_signals.read():
            self._on_stop_signal(received)
        self._reap(now)
        for child in self._children.values():
            if child.start_at is not None and now >= child.start_at:
                self._start(child)
        is_reloaded = self._succession is not None and self._succession.holds_engine
        if self._succession is not None and self._exit is None and (not self._stops or self._succession.is_between):
            self._succession.turn(now, self._objection(), lambda: {*self._signals} <= {signal.SIGCHLD})
        if (
            self._switch is not None
            and self._exit is None
            and not is_reloaded
            and (not self._stops or self._engines_until is not None)
        ):
            self._change_engine(self._switch, now)
        if now - self._checked_at >= _CHECK_NS:
            self._checked_at = now
            self._check_stamp(now)
            self._check_sockets()
            if (children := self._renewed()) is not None and self._exit is None and not self._stops:
                self._renew(children)

    def _timeout(self) -> float:
        now = clock.now()
        due = [child.start_at for child in self._children.values() if child.start_at is not None]
        if self._switch is not None and (look_at := self._switch.next_at(now)) is not None:
            due.append(look_at)
        if self._succession is not None and (look_at := self._succession.next_at(now)) is not None:
            due.append(look_at)
        return max(0, min([self._checked_at + _CHECK_NS, *due]) - now) / SECOND

    def _take_signals(self) -> None:
        for end in (self._wakeups, self._waker):
            end.setblocking(False)
        signal.set_wakeup_fd(self._waker.fileno(), warn_on_full_buffer=False)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD):
            signal.signal(number, lambda received, _: self._signals.append(received))
        signal.pthread_sigmask(
            signal.SIG_BLOCK, STOPS
        )  # They are read with their sender. The handler is for those that came before.
        signal.pthread_sigmask(
            signal.SIG_UNBLOCK, HELD - STOPS
        )  # what came while the former supervisor made way comes now

    def _objection(self) -> str:
        """Why this supervisor cannot make way for the next one now."""
        if self._stops:
            return "this node is leaving the cluster"
        if self._engines_until is not None or (self._switch is not None and self._switch.next_engine):
            return "the engine is being changed; try again when that is over"
        if not self._children["manager"].process:
            return "the manager has ended and is started again; try again in a moment, and see the log"
        return ""

    def _signalled(self, number: int) -> None:
        if number == signal.SIGHUP:
            self._log.reopen()
            for child in self._children.values():
                if child.name in WITHOUT_RIGHTS:
                    WITHOUT_RIGHTS[child.name].give(self._log)
                elif (child.name in _OPENING_THE_LOG or child.name.startswith("disk-")) and not child.waits_for:
                    send(child.process, signal.SIGHUP)
        elif number in STOPS:
            self._on_stop_signal(StopSignal(name=signal.Signals(number).name))

    def _on_stop_signal(self, received: StopSignal) -> None:
        self._stops += 1
        self._stop_signal = received
        manager = self._children["manager"]
        if self._stops < 3 and manager.process:
            pass_on(received, manager.process)
        elif self._stops == 1 and manager.start_at is not None:
            manager.start_at = clock.now()  # between two managers: the next one empties the node
        else:
            self._exit = EXIT_LEFT
        self._log.write("notice", "stopping", {"process": "The node", "cause": received.format()})
        self._notifier.stops("Leaves the cluster: its services go to other nodes")

    def _reap(self, now: int) -> None:
        while True:
            try:
                process, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if not process:
                return
            child = next((child for child in self._children.values() if child.process == process), None)
            if child is not None:
                child.process = 0
                self._ended(child, status, now)

    def _ended(self, child: Child, status: int, now: int) -> None:
        child.code = code = os.waitstatus_to_exitcode(status)
        if child.is_over:
            return
        if child.is_renewed:
            child.is_renewed, child.start_at = False, now
            return
        if child.name == "manager" and self._manager_is_done(code):
            return
        if child.name == "manager" and self._switch is not None:
            self._switch.manager_ended(now)
        first = not child.failed_at and now - child.started_at < _STEADY_NS
        if child.name == "engine" and code == EXIT_CONFIGURATION and first:
            self._exit = EXIT_CONFIGURATION  # it has said why
            return
        if now - child.started_at > _STEADY_NS:
            child.failures = 0
        pause = _PAUSES_NS[min(child.failures, len(_PAUSES_NS) - 1)]
        child.failures += 1
        child.failed_at = [at for at in child.failed_at if now - at < _MANAGER_FAILURES_NS] + [now]
        child.start_at = now + pause
        how = f"exit code {code}" if code >= 0 else f"signal {signal.Signals(-code).name}"
        self._log.write(
            "error", "child-ended", {"child": f"The {child.name}", "how": how, "delay_ms": str(pause // MILLISECOND)}
        )
        if child.name == "engine" and isinstance(child.program, list) and "--tolerant" not in child.program:
            child.program.append("--tolerant")
        if child.name == "manager":
            if "scheduler" in self._children:  # it may be busy for a manager that is gone
                send(self._children["scheduler"].process, signal.SIGKILL)
            if len(child.failed_at) > _MANAGER_FAILURES_MAX:
                self._log.write("critical", "manager-fails", {"times": str(len(child.failed_at))})
                self._exit = EXIT_INTERNAL

    def _manager_is_done(self, code: int) -> bool:
        """The manager's end is the node's."""
        self._is_emptied = code == EXIT_LEFT
        if code in (EXIT_LEFT, EXIT_NOT_EMPTIED) or self._stops > 1:
            self._exit = EXIT_LEFT
        elif code == EXIT_NODE:
            self._exit = EXIT_NODE
        elif code == EXIT_CONFIGURATION and not self._children["manager"].failed_at:
            self._exit = EXIT_CONFIGURATION
        return self._exit is not None

    def _check_stamp(self, now: int) -> None:
        manager = self._children["manager"]
        if not manager.process:
            if not self._stops:
                self._notifier.waits("The manager is started again; services run on")
            return
        read = self._stamp.read_all()
        if read is not None and read[0] == manager.process:
            if not self._stops:
                self._notifier.sees(read[2])
            silent = now - max(read[1], self._awake_since)
            limit = self._stall_ns
        else:
            silent, limit = now - max(manager.started_at, self._awake_since), max(_STARTING_NS, self._stall_ns)
        if silent > limit:
            self._log.write("critical", "manager-killed", {"age_ms": str(silent // MILLISECOND)})
            send(manager.process, signal.SIGKILL)

    def _check_sockets(self) -> None:
        """Bind the ports that are missing. A child whose port was taken by another program is started again when it is free."""
        self._listeners.guard(self._heartbeats())
        if self._succession is not None and self._succession.is_replacing:
            return  # a process of an earlier release has bound its own
        for child in self._children.values():
            if child.process and not child.is_renewed and self._listeners.keep(child.listens):
                child.is_renewed = True
                send(child.process, signal.SIGTERM)

    def _renew(self, children: list[Child]) -> None:
        wanted = {child.name: child for child in children}
        for name, child in list(self._children.items()):
            is_same = name in wanted and child.held == wanted[name].held
            if name in wanted:
                is_renamed = child.node != wanted[name].node
                child.program, child.node, child.held = wanted[name].program, wanted[name].node, wanted[name].held
                child.modules, child.listens = wanted[name].modules, wanted[name].listens
                if is_renamed and child.process:  # the next one takes part under the new name, and adopts what runs
                    child.is_renewed = True
                    send(child.process, signal.SIGKILL)
            elif holds_settings(name):
                del self._children[name]
            if holds_settings(name) and child.process and not is_same:
                child.is_renewed = True
                send(child.process, signal.SIGTERM)
        for name in wanted.keys() - self._children.keys():
            if (
                holds_settings(name) or name == "watchdog"
            ):  # the first arbiter needs a feeder, which stays when the last one goes
                self._children[name] = wanted[name]
                self._start(wanted[name])
        self._listeners.keep_only({name for child in self._children.values() for name in child.listens})

    def _change_engine(self, switch: engine_switch.EngineSwitch, now: int) -> None:
        engines = [self._children[name] for name in ("engine", "corosync") if name in self._children]
        if self._engines_until is None:
            is_due = switch.is_due(now)
            self._keep_spare(switch)
            if not is_due:
                return
            self._engines_until = now + _ENGINES_NS
            for child in engines:
                child.is_over, child.start_at = True, None
                send(child.process, signal.SIGTERM)
        if any(child.process for child in engines):  # they share the links' ports
            if now > self._engines_until:
                for child in engines:
                    send(child.process, signal.SIGKILL)
            return
        self._engines_until = None
        self._listeners.guard(self._heartbeats())
        for child in engines:
            del self._children[child.name]
        spare = self._children.pop(_SPARE, None)
        for name, program in switch.programs():
            if name == "engine" and spare is not None and spare.process and spare.waits_for == switch.engine:
                child, spare = spare, None
                child.program, child.is_over, child.waits_for = [*program, "--tolerant"], False, ""
                child.started_at = now
                self._children[name] = child
                send(child.process, GO)
            else:
                child = self._children[name] = Child(name, [*program, "--tolerant"] if name == "engine" else program)
                self._start(child)
            child.failed_at = [now]  # one that cannot start does not end the node: the former one comes back
        if spare is not None:
            send(spare.process, signal.SIGKILL)

    def _keep_spare(self, switch: engine_switch.EngineSwitch) -> None:
        """A program takes longer to load than a cluster should be without an engine."""
        spare = self._children.get(_SPARE)
        if spare is not None and spare.waits_for != switch.next_engine:
            send(spare.process, signal.SIGKILL)
            del self._children[_SPARE]
            spare = None
        if spare is None and switch.next_engine:
            program = [*switch.spare(), "--tolerant", WAIT]
            spare = self._children[_SPARE] = Child("engine", program, is_over=True, waits_for=switch.next_engine)
            self._start(spare)

    def _start(self, child: Child) -> None:
        child.start_at = None
        child.started_at = clock.now()
        sys.stdout.flush()
        sys.stderr.flush()
        if child.name in WITHOUT_RIGHTS:
            WITHOUT_RIGHTS[child.name].prepare()
        preloading.load_late(child.modules)
        self._listeners.keep(child.listens)
        parent = os.getpid()
        process = os.fork()
        if process == 0:
            self._become(child, parent)
        child.process = process
        if child.name == "manager" and self._stop_signal is not None:
            pass_on(self._stop_signal, process)

    def _become(self, child: Child, parent: int) -> None:
        """Run the child's program in the forked process. Never returns."""
        code = EXIT_INTERNAL
        try:
            signal.set_wakeup_fd(-1)
            for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD):
                signal.signal(number, signal.SIG_DFL)
            if child.name in _FORKS_THAT_OPEN_THE_LOG:
                signal.signal(signal.SIGHUP, signal.SIG_IGN)  # until it has the log open
            if child.waits_for:
                signal.pthread_sigmask(signal.SIG_BLOCK, {GO})
            if child.name != "manager":
                signal.pthread_sigmask(signal.SIG_UNBLOCK, STOPS)
            self._wakeups.close()
            self._waker.close()
            self._stop_signals.close()
            self._listeners.close_others(child.listens)
            self._log.use(STANDARD_ERROR)  # each opens its own, and lets go of it when the file is rotated
            if child.name not in ("corosync", "engine", "watchdog") and not child.name.startswith("disk-"):
                realtime.set_oom_score(0)  # what the manager starts must not outlive everything else
            realtime.end_with_parent(
                parent, ORPHANED if child.name == "watchdog" else signal.SIGKILL
            )  # holds across exec
            if isinstance(child.program, list):
                os.execv(child.program[0], child.program)
            name = {"manager": "quorated"}.get(child.name, f"quorate-{child.name}")
            realtime.name_process(name, *sys.argv[1:])
            if child.name not in (
                "tools",
                *WITHOUT_RIGHTS,
            ):  # before they have threads, it forks again and they are confined
                memory.keep_small()
            code = child.program(self._listeners.of(child.listens)) if child.listens else child.program()
        except BaseException:  # whatever it is, this process ends here and not in the supervisor's code
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)

    def _end_all(self) -> None:
        """The engine says good-bye if the node has left, and the watchdog is disarmed if nothing runs here any more: the others
        count on it. Otherwise the engine is silenced, as a failed node should be, and an armed watchdog strikes. A node that could
        not start may live."""
        polite = [child for child in self._children.values() if child.name in ("corosync", "engine", "watchdog")]
        for child in self._children.values():
            gently = child in polite and self._exit == EXIT_LEFT
            if child.name == "watchdog":
                gently = gently and self._is_emptied or self._exit == EXIT_CONFIGURATION
            if child.name == "watchdog" and not gently:
                send(child.process, ORPHANED)
                child.process = 0
            send(child.process, signal.SIGTERM if gently else signal.SIGKILL)
        until = clock.now() + _LAST_MOMENT_NS
        while any(child.process for child in self._children.values()):
            if clock.now() > until:
                for child in polite:
                    send(child.process, signal.SIGKILL)
                break
            select.select([self._wakeups], [], [], 0.02)
            try:
                process, _ = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                break
            for child in self._children.values():
                if process and child.process == process:
                    child.process = 0
