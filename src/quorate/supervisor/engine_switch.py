"""Switches a running node to another engine (messaging layer): quorate's own ("heartbeat") or Corosync.

The manager, the node's main process, writes a request file, and the supervisor (the parent of all quorate processes)
acts on it. The file is in the run directory, so it does not survive a reboot. The switch becomes final when the nodes
agree on settings that name the new engine.

If the nodes do not find each other on the new engine, the manager reverts the request. The manager may itself have
failed. As a fallback, the supervisor therefore reverts any switch that the cluster has not agreed on within
`AGREEMENT_TIMEOUT_NS`.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.base.shortages import (
    is_shortage,
)
from quorate.host import places
from quorate.host.engine import corosync_process
from quorate.host.log import Log
from quorate.host.state import kept_settings
from quorate.host.state.wanted_engine import FILE_NAME, EngineRequest, request_engine
from quorate.model import python, settings
from quorate.model.encoding.untrusted import decode_json
from quorate.model.ids import MILLISECOND, SECOND

AGREEMENT_TIMEOUT_NS = 60 * SECOND
_POLL_NS = 100 * MILLISECOND  # The poll interval while a switch is in progress.
_SETTINGS_POLL_NS = SECOND
Programs = list[tuple[str, list[str]]]


def engine_programs(engine: str, config: Path) -> Programs:
    """Return the name and command line of the engine process, preceded by Corosync's if quorate runs it. Raises
    PlaceError.
    """
    corosync = [] if engine == "heartbeat" else corosync_process.child_commands()
    return [*(("corosync", command) for command in corosync), ("engine", engine_command(engine, config))]


def engine_command(engine: str, config: Path) -> list[str]:
    module = "quorate.host.engine.heartbeat" if engine == "heartbeat" else "quorate.host.engine.corosync"
    interpreter, *arguments = python.module("quorate.host.process.lean_imports", module, "--config", str(config))
    # The option drops the column numbers of all code. Tracebacks keep their line numbers.
    return [interpreter, "-Xno_debug_ranges", *arguments]


def module_command(module: str, config: Path, *args: str) -> list[str]:
    return python.module(module, "--config", str(config), *args)


class EngineSwitch:
    """Decides when the supervisor switches the engine.

    Poll `is_due`. When it returns True, stop the old engine processes and then call `switch_to_requested_engine`.
    """

    def __init__(self, node_settings: settings.Settings, config: Path, log: Log) -> None:
        self.engine = node_settings.engine
        self.next_engine = ""  # The engine that may have to be started shortly; "" if none.
        self._agreed_engine = node_settings.engine  # The engine in the agreed settings at the last check.
        self._next_settings_check = 0
        self._config, self._log = config, log
        self._path = places.places(node_settings).run / FILE_NAME
        self._path.unlink(missing_ok=True)
        self._request: EngineRequest | None = None
        self._switch_started_at = 0

    def is_due(self, now: int) -> bool:
        self._read_request()
        request = self._request
        if request is None:
            return False
        if self.engine != request.engine:
            self.next_engine = request.engine
            self._switch_started_at = now
            return now >= request.at
        if self.engine != self._agreed_engine and now >= self._next_settings_check:
            self._next_settings_check, self._agreed_engine = now + _SETTINGS_POLL_NS, self._configured_engine()
        self.next_engine = "" if self.engine == self._agreed_engine else self._agreed_engine
        if not self.next_engine or now - max(self._switch_started_at, request.at) < AGREEMENT_TIMEOUT_NS:
            return False
        self._log.write(
            "error",
            "settings",
            {"advice": f"the cluster has not agreed on {self.engine}; {self._agreed_engine} is started again"},
        )
        self._switch_started_at = now  # If the file cannot be written, try again after another timeout.
        return self._revert(self._agreed_engine, now) and self.is_due(now)

    def on_manager_exited(self, now: int) -> None:
        """Revert a switch that is not agreed yet, because the restarted manager will not know about it.

        Nodes that are already on the new engine then see the local node as missing.
        """
        if self._request is not None and self._request.engine != (agreed_engine := self._configured_engine()):
            self._revert(agreed_engine, now)

    def _revert(self, agreed_engine: str, now: int) -> bool:
        try:
            request_engine(self._path.parent, EngineRequest(agreed_engine, now))
        except OSError as error:
            self._log.write("error", "settings", {"advice": f"{self._path} cannot be written: {error}"})
            return False
        return True

    def standby_program(self) -> list[str]:
        """Return the command line of `next_engine`."""
        return engine_command(self.next_engine, self._config)

    def next_poll_at(self, now: int) -> int | None:
        """Return when to poll again while a switch is scheduled or in progress, otherwise None."""
        request = self._request
        if request is None or now > request.at + AGREEMENT_TIMEOUT_NS:
            return None
        return request.at if now < request.at else now + _POLL_NS

    def switch_to_requested_engine(self) -> Programs:
        """Switch to the requested engine, and return its programs. If the engine cannot be started, return an empty
        list. The manager then reverts its request.
        """
        assert self._request is not None
        self.engine = self._request.engine
        try:
            if self.engine == "corosync":
                corosync_process.check_configuration(
                    msgspec.structs.replace(kept_settings.node_settings(self._config), engine=self.engine)
                )
            return engine_programs(self.engine, self._config)
        except (places.PlaceError, settings.SettingsError) as error:
            self._log.write("error", "settings", {"advice": f"{self.engine} cannot be started: {error}"})
            return []

    def _read_request(self) -> None:
        try:
            self._request = decode_json(self._path.read_bytes(), EngineRequest)
        except FileNotFoundError:
            self._request = None
        except (OSError, msgspec.MsgspecError) as error:
            if is_shortage(error):
                return  # The last request stands.
            self._log.write("error", "settings", {"advice": f"{self._path} cannot be read: {error}"})
            self._request = None

    def _configured_engine(self) -> str:
        try:
            return kept_settings.node_settings(self._config).engine
        except (places.PlaceError, settings.SettingsError):
            return self._agreed_engine
