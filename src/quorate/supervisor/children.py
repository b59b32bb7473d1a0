"""The supervisor's child processes: which ones the node's settings call for, and how a change of the settings is
detected.

The children are the engine (messaging), the manager (the main cluster process), the scheduler, the tool server, and the
peer RPC service ("courier"). Depending on the settings there are also disk processes, the watchdog feeder, the receiver
of replies to alerts ("answers"), the key-value store and its etcd API, and the web console.
"""

from __future__ import annotations

import gc
import importlib
import os
import signal
import socket
from collections.abc import Callable, Collection, Mapping
from functools import partial
from pathlib import Path

import msgspec

from quorate.host import kept_settings, memory, places
from quorate.host.disk import coming
from quorate.host.listening import ANSWERS, ETCD, METRICS, PAGES
from quorate.host.log import Log
from quorate.host.log_for_others import LogForOthers
from quorate.host.places import change_mark
from quorate.model import settings
from quorate.model.promises import has_feeder
from quorate.model.settings.parts import ConsoleTable

from . import engine_switch, preloading
from .engine_switch import program as _program
from .notify import Notifier

_LOADING_NICE = 10
# Unprivileged children are handed the open log.
WITHOUT_RIGHTS = {"answers": LogForOthers(), "console": LogForOthers(), "etcd": LogForOthers()}


class Child(msgspec.Struct):
    """A process that the supervisor starts.

    If `program` is a list of arguments, it is executed. If it is a function, it is called in a fork and returns the
    exit code. A child with `listens` is passed the bound sockets under the same names.

    The manager is started with the `STOPS` signals blocked, so that they stay pending until it reads them: it may be
    asked to shut down from its first moment.
    """

    name: str
    program: list[str] | Callable[..., int]
    process: int = 0  # Its PID; 0 while it is not running.
    started_at: int = 0
    start_at: int | None = None  # When it is due to be restarted.
    failures: int = 0
    failed_at: list[int] = msgspec.field(default_factory=list)
    code: int | None = None  # Its last exit code.
    # It was terminated so that it restarts with new settings or newly installed files.
    is_renewed: bool = False
    is_over: bool = False  # It is not restarted when it exits.
    # Set for a standby that loads but opens nothing until `GO`: the process or engine that it will become.
    waits_for: str = ""
    node: str = ""  # The node name under which it joins the cluster, if other nodes know it by that name.
    # Modules that the supervisor imports before it forks this child (`preloading`).
    modules: tuple[str, ...] = ()
    # The addresses that it listens on, by the name of the service.
    listens: dict[str, tuple[str, int]] = msgspec.field(default_factory=dict)
    held: object = None  # The settings that it depends on. It must be restarted when they change.


def send(process: int, number: signal.Signals) -> None:
    """Send a signal to a child. Do nothing if `pid` is 0."""
    if process:
        try:
            os.kill(process, number)
        except ProcessLookupError:
            pass  # It has just exited, and will be reaped next.


def children_of(chosen: settings.Settings, config: Path) -> list[Child]:
    """Return the children that these settings call for.

    The engine, Corosync (if quorate runs it), the disk processes and the watchdog feeder are separate programs. The
    others are forks.
    """
    disks = [arbiter.name for arbiter in chosen.arbiters if arbiter.kind == "disk"]
    to_come = [
        each
        for each in coming.noted(places.places(chosen).run)
        if not any(each.is_as(other) for other in chosen.arbiters)
    ]
    all_of_it = msgspec.structs.replace(chosen, source="")
    without_console = msgspec.structs.replace(all_of_it, console=ConsoleTable())
    late = preloading.CONSOLE if chosen.console.is_on else ()
    table = chosen.store
    kept, has_store = (table.nodes, table.listen is not None, chosen.node), chosen.node in table.nodes
    etcd = {ETCD: table.listen} if has_store and table.listen else {}
    shown = {
        name: at for name, at in ((PAGES, chosen.console.listen), (METRICS, chosen.console.metrics)) if at is not None
    }
    answered = {ANSWERS: chosen.alerts.listen} if chosen.alerts.listen else {}
    self_fences = has_feeder(chosen.watchdog.timeout_ms if chosen.watchdog.device else 0, chosen.arbiters)
    return [
        *(Child(name, program) for name, program in engine_switch.programs(chosen.engine, config)),
        *(
            Child(
                f"disk-{name}", _program("quorate.host.disk.service", config, "--arbiter", name), held=without_console
            )
            for name in disks
        ),
        *(
            Child(f"disk-{each.name}", _program("quorate.host.disk.service", config, "--arbiter", each.name), held=each)
            for each in to_come
        ),
        *([Child("watchdog", _program("quorate.host.watchdog.feeder", config))] if self_fences else []),
        Child("scheduler", lambda: _call("quorate.host.scheduler.worker", chosen)),
        Child("manager", lambda: _call("quorate.host.manager.daemon", chosen), node=chosen.node),
        Child("tools", lambda: _serve_tools(config)),
        *([Child("answers", lambda sockets: _take_answers(chosen, sockets), listens=answered)] if answered else []),
        Child("courier", lambda: _carry(chosen, config), held=all_of_it, modules=late),
        *([Child("store", lambda: _store(chosen, config), held=kept, modules=preloading.STORE)] if has_store else []),
        *(
            [
                Child(
                    "etcd",
                    partial(_speak_etcd, chosen),
                    held=(table, chosen.node),
                    modules=preloading.ETCD,
                    listens=etcd,
                )
            ]
            if etcd
            else []
        ),
        *(
            [
                Child(
                    "console",
                    lambda sockets: _show(chosen, config, sockets),
                    held=all_of_it,
                    modules=late,
                    listens=shown,
                )
            ]
            if shown
            else []
        ),
    ]


def holds_settings(name: str) -> bool:
    """Return whether this child is restarted when its settings change. Nothing depends on it during the restart."""
    return name in ("courier", "console", "store", "etcd") or name.startswith("disk-")


class Renewal:
    """Polls for changes that affect the list of children.

    It detects newly agreed cluster settings, an edit of [console] or [store], and a quorum disk that is being added.
    Settings for an engine that does not run here yet are not applied until it does.
    """

    def __init__(
        self, chosen: settings.Settings, config: Path, log: Log, switch: engine_switch.EngineSwitch, notifier: Notifier
    ) -> None:
        self._switch, self._notifier = switch, notifier
        self._chosen, self._config, self._log = chosen, config, log
        self._path = places.places(chosen).state / kept_settings.NAME
        self._run_dir = places.places(chosen).run
        self._seen, self._file_seen = change_mark(self._path), change_mark(config)
        self._coming_seen = change_mark(coming.place_of(self._run_dir))

    def __call__(self) -> list[Child] | None:
        """Return the new list of children if something has changed, otherwise None."""
        if (mark := change_mark(self._path)) != self._seen:
            self._seen = mark
            coming.forget(self._run_dir)
            return self._agreed()
        if (mark := change_mark(coming.place_of(self._run_dir))) != self._coming_seen:
            self._coming_seen = mark
            return children_of(self._chosen, self._config)
        if (mark := change_mark(self._config)) != self._file_seen:
            self._file_seen = mark
            return self._own()
        return None

    def heartbeats(self) -> Collection[tuple[str, int]]:
        """Return the addresses and ports on which this node's engine receives heartbeats."""
        links = [link for link in self._chosen.my_links if not isinstance(link, settings.SerialLink)]
        return (
            {(link.addresses[self._chosen.node], link.port) for link in links}
            if self._switch.engine == "heartbeat"
            else ()
        )

    def _own(self) -> list[Child] | None:
        """Return the children after an edit of the `console` or `store` table in quorate.toml, which takes effect at
        once.

        Return None if both tables are unchanged, or if the file cannot be read.
        """
        try:
            file = places.load_settings(self._config)
        except (places.PlaceError, settings.SettingsError) as error:
            self._log.write("warning", "settings", {"advice": str(error)})
            return None
        if (file.console, file.store) == (self._chosen.console, self._chosen.store):
            return None
        self._chosen = msgspec.structs.replace(self._chosen, console=file.console, store=file.store)
        return children_of(self._chosen, self._config)

    def _agreed(self) -> list[Child] | None:
        try:
            chosen = kept_settings.node_settings(self._config)
        except (places.PlaceError, settings.SettingsError) as error:
            self._log.write("warning", "settings", {"advice": str(error)})
            return None
        if chosen.engine != self._switch.engine:
            return None
        former, self._chosen = self._chosen, chosen
        self._notifier.nodes = names(chosen)
        if msgspec.structs.replace(former, source="") == msgspec.structs.replace(chosen, source=""):
            return None
        return children_of(chosen, self._config)


def names(chosen: settings.Settings) -> list[str]:
    return [node.name for node in chosen.nodes]


def _call(module: str, chosen: settings.Settings, *more: LogForOthers | Mapping[str, socket.socket]) -> int:
    return int(importlib.import_module(module).run(chosen, *more))


def _take_answers(chosen: settings.Settings, sockets: Mapping[str, socket.socket]) -> int:
    return _call("quorate.host.alerts.receiver", chosen, WITHOUT_RIGHTS["answers"], sockets)


def _serve_tools(config: Path) -> int:
    os.environ["QUORATE_CONFIG"] = str(config)
    return int(importlib.import_module("quorate.tools.server").run(os.environ, has_forked=memory.keep_small))


def _carry(chosen: settings.Settings, config: Path) -> int:
    os.environ["QUORATE_CONFIG"] = str(config)
    return int(importlib.import_module("quorate.peer_requests.service").run(chosen, config))


def _store(chosen: settings.Settings, config: Path) -> int:
    return int(importlib.import_module("quorate.store.process").run(chosen, config))


def _speak_etcd(chosen: settings.Settings, sockets: Mapping[str, socket.socket]) -> int:
    return _call("quorate.store.etcd.process", chosen, WITHOUT_RIGHTS["etcd"], sockets)


def _show(chosen: settings.Settings, config: Path, sockets: Mapping[str, socket.socket]) -> int:
    """Run the web console.

    Its startup is expensive and coincides with the manager's first decisions, so it loads at a lower priority.
    """
    os.environ["QUORATE_CONFIG"] = str(config)
    priority = os.getpriority(os.PRIO_PROCESS, 0)
    os.setpriority(os.PRIO_PROCESS, 0, max(priority, _LOADING_NICE))
    gc.disable()  # Until everything is loaded.
    importlib.import_module("quorate.console.process")
    try:
        os.setpriority(os.PRIO_PROCESS, 0, priority)
    except PermissionError:
        pass  # Only root may raise the priority again.
    return _call("quorate.console.process", chosen, WITHOUT_RIGHTS["console"], sockets)
