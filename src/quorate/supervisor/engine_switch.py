"""The engine that a running node is to have: what its manager writes and its supervisor obeys.

The word stands in the run directory, so it is gone with the boot. The manager takes it back when the nodes do not meet on the new
engine. If no manager can, the supervisor does after `UNAGREED_NS`: by then the cluster has agreed on the engine, or the manager has said
again that it is to stay.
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
_LOOK_NS = 100 * MILLISECOND  # while a change is not over
_FILES_NS = SECOND
Programs = list[tuple[str, list[str]]]


def programs(engine: str, config: Path) -> Programs:
    """The engine's, and Corosync's own if it is ours to run, which goes first. Raises PlaceError."""
    corosync = [] if engine == "heartbeat" else corosync_process.children()
    return [*(("corosync", command) for command in corosync), ("engine", engine_program(engine, config))]


def engine_program(engine: str, config: Path) -> list[str]:
    return program("quorate.host.engine.heartbeat" if engine == "heartbeat" else "quorate.host.engine.corosync", config)


def program(module: str, config: Path, *more: str) -> list[str]:
    return python.module(module, "--config", str(config), *more)


class EngineSwitch:
    """Decides when the supervisor changes the engine. Call `is_due` now and then, and when it is, `programs` once the former ones have
    ended. `next_engine`: that may have to run in a moment; "": none."""

    def __init__(self, chosen: settings.Settings, config: Path, log: Log) -> None:
        self.engine = chosen.engine
        self.next_engine = ""
        self._agreed = chosen.engine  # at the last look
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
        self._began = now  # where it cannot be written, once more
        return self._take_back(self._agreed, now) and self.is_due(now)

    def manager_ended(self, now: int) -> None:
        """The next one knows nothing of a change that is not agreed on: it is taken back, and the other nodes miss this one."""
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
        """The program of `next_engine`."""
        return engine_program(self.next_engine, self._config)

    def next_at(self, now: int) -> int | None:
        """The time to look again, while a change is ahead or not over."""
        wanted = self._wanted
        if wanted is None or now > wanted.at + UNAGREED_NS:
            return None
        return wanted.at if now < wanted.at else now + _LOOK_NS

    def programs(self) -> Programs:
        """The programs of the engine that is wanted; where it cannot be started, nothing, and the manager takes its word back."""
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
