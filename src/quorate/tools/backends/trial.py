"""The backend on which a command tries a change out, to learn what the CIB would be."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.model.cib import Cib

from ..invocation import Invocation
from .offline import OfflineBackend


class TrialBackend(OfflineBackend):
    """A `Backend` whose file is in memory. No ACLs apply, because the cluster checks the real change."""

    def __init__(self, call: Invocation, cib: Cib) -> None:
        super().__init__(replace(call, environ={}), "the copy of the configuration")
        self._data = cib.serialize()

    def _read(self) -> bytes:
        return self._data

    def _write(self, data: bytes) -> None:
        self._data = data
