"""The file with the restart facts: the state that a restarted manager takes over from its predecessor."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from quorate.host import places


class RestartFactsFile:
    """Stores the restart facts. `report(severity, code, fields)` logs the first of a series of failed writes."""

    def __init__(self, run_directory: Path, report: Callable[[str, str, dict[str, str]], None]) -> None:
        self._file = run_directory / "manager.facts"
        self._report = report
        # The facts of a failed write. The caller must save them again, because the core sends them only once.
        self.unsaved: bytes | None = None

    def load(self) -> bytes:
        return places.load_facts(self._file)

    def save(self, data: bytes) -> None:
        try:
            places.save_facts(self._file, data)
        except OSError as error:
            if self.unsaved is None:
                self._report(
                    "error", "storage-failed", {"what": "What a restart must know", "error": str(error.strerror)}
                )
            self.unsaved = data
        else:
            self.unsaved = None
