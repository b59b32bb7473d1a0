"""Switches a running node to another engine (messaging layer). The manager writes a request file, and the supervisor
acts on it.

The file is in the run directory, so it does not survive a reboot. The manager reverts the request if the nodes do not
find each other on the new engine. If no manager can, the supervisor reverts it after `UNAGREED_NS`. By then the cluster
has either agreed on the engine, or the manager has repeated the request.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.host import kept_settings, places
from quorate.host.engine import corosync_process
from quorate.host.log import Log
from quorate.host.wanted_engine import NAME, Wanted, want
from quorate.model import python, settings
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.untrusted import decode_json

UNAGREED_NS = 60 * SECOND
_LOOK_NS = 100 * MILLISECOND  # The poll interval while a switch is in progress.
_FILES_NS = SECOND
Programs = list[tuple[str, list[str]]]


def programs(engine: str, config: Path) -> Programs:
    """Return the name and command line of the engine process, preceded by Corosync's if quorate runs it. Raises
    PlaceError.
    """
    corosync = [] if engine == "heartbeat" else corosync_process.children()
    return [*(("corosync", command) for command in corosync), ("engine", engine_program(engine, config))]


def engine_program(engine: str, config: Path) -> list[str]:
    return program("quorate.host.engine.heartbeat" if engine == "heartbeat" else "quorate.host.engine.corosync", config)


def program(module: str, config: Path, *more: str) -> list[str]:
    return python.module(module, "--config", str(config), *more)


class EngineSwitch:
    """Decides when the supervisor switches the engine.

    Poll `is_due`. When it returns True, stop the old engine processes and then call `programs`.
    """

    def __init__(self, chosen: settings.Settings, config: Path, log: Log) -> None:
        self.engine = chosen.engine
        self.next_engine = ""  # The engine that may have to be started shortly; "" if none.
        self._agreed = chosen.engine  # The engine in the agreed settings at the last check.
        self._files_at = 0
        self._config, self._log = config, log
        self._path = places.places(chosen).run / NAME
        self._path.unlink(missing_ok=True)
        self._wanted: Wanted | None = None
        self._began = 0

    def is_due(self, now: int) -> bool:
        self._read()
        wanted = self._wanted
        if wanted is None:
            return False
        if self.engine != wanted.engine:
            self.next_engine = wanted.engine
            self._began = now
            return now >= wanted.at
        if self.engine != self._agreed and now >= self._files_at:
            self._files_at, self._agreed = now + _FILES_NS, self._of_files()
        self.next_engine = "" if self.engine == self._agreed else self._agreed
        if not self.next_engine or now - max(self._began, wanted.at) < UNAGREED_NS:
            return False
        self._log.write(
            "error",
            "settings",
            {"advice": f"the cluster has not agreed on {self.engine}; {self._agreed} is started again"},
        )
        self._began = now  # If the file cannot be written, try again after another timeout.
        return self._take_back(self._agreed, now) and self.is_due(now)

    def manager_ended(self, now: int) -> None:
        """Revert a switch that is not agreed yet, because the next manager will know nothing of it. The other nodes
        then see this one as missing.
        """
        if self._wanted is not None and self._wanted.engine != (agreed := self._of_files()):
            self._take_back(agreed, now)

    def _take_back(self, agreed: str, now: int) -> bool:
        try:
            want(self._path.parent, Wanted(agreed, now))
        except OSError as error:
            self._log.write("error", "settings", {"advice": f"{self._path} cannot be written: {error}"})
            return False
        return True

    def spare(self) -> list[str]:
        """Return the command line of `next_engine`."""
        return engine_program(self.next_engine, self._config)

    def next_at(self, now: int) -> int | None:
        """Return when to poll again while a switch is scheduled or in progress, otherwise None."""
        wanted = self._wanted
        if wanted is None or now > wanted.at + UNAGREED_NS:
            return None
        return wanted.at if now < wanted.at else now + _LOOK_NS

    def programs(self) -> Programs:
        """Switch to the requested engine, and return its programs. If it cannot be started, return none; the manager
        then reverts its request.
        """
        assert self._wanted is not None
        self.engine = self._wanted.engine
        try:
            if self.engine == "corosync":
                corosync_process.check(
                    msgspec.structs.replace(kept_settings.node_settings(self._config), engine=self.engine)
                )
            return programs(self.engine, self._config)
        except (places.PlaceError, settings.SettingsError) as error:
            self._log.write("error", "settings", {"advice": f"{self.engine} cannot be started: {error}"})
            return []

    def _read(self) -> None:
        try:
            self._wanted = decode_json(self._path.read_bytes(), Wanted)
        except FileNotFoundError:
            self._wanted = None
        except (OSError, msgspec.MsgspecError) as error:
            self._log.write("error", "settings", {"advice": f"{self._path} cannot be read: {error}"})
            self._wanted = None

    def _of_files(self) -> str:
        try:
            return kept_settings.node_settings(self._config).engine
        except (places.PlaceError, settings.SettingsError):
            return self._agreed
